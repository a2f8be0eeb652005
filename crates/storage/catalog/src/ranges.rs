//! Set operations that show whether two blocks hold the same rows, without reading their tables. A block's metadata describes its rows in
//! two ways. Its log ranges say from which segments of write-ahead logs they come. Its shard says which subset of the services they belong
//! to.

use std::collections::BTreeMap;

use flamelake_block::meta::{BlockMeta, WriteAheadLogRange};
use flamelake_block::shard::Shard;
use flamelake_block::writer::PARTITIONS_MAX;

/// Whether a flush wrote several blocks, and this block is one of them but not the last. Such a block is never merged.
///
/// A flush starts another block only when the current one reaches `PARTITIONS_MAX` partitions, so a non-final block is recognised by its
/// number of partitions. The test requires only more than half of that maximum, because a delete request can remove some partitions later.
pub fn is_non_final_block_of_flush(meta: &BlockMeta) -> bool {
    meta.level == 0 && meta.partition_count() > PARTITIONS_MAX / 2
}

/// A set of profile rows, described by their origin instead of being listed. Each entry pairs a shard, which is a subset of the services,
/// with ranges of write-ahead log segments. It stands for all rows of those services in those segments.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowSet(Vec<(Shard, Vec<WriteAheadLogRange>)>);

impl RowSet {
    pub(crate) fn new(shard: Shard, ranges: &[WriteAheadLogRange]) -> Self {
        Self(if ranges.is_empty() { Vec::new() } else { vec![(shard, ranges.to_vec())] })
    }

    pub(crate) fn from_block(meta: &BlockMeta) -> Self {
        Self::new(meta.shard, &meta.log_ranges)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the log ranges of all shards in the set.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = &WriteAheadLogRange> {
        self.0.iter().flat_map(|(_, ranges)| ranges)
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the rows that are not in `other`.
    pub(crate) fn without(self, other: &Self) -> Self {
        other.0.iter().fold(self, |rest, (shard, ranges)| rest.without_shard(*shard, ranges))
    }

    /// Returns the rows that are in none of the blocks.
    pub(crate) fn without_blocks<'a>(self, blocks: impl IntoIterator<Item = &'a BlockMeta>) -> Self {
        blocks.into_iter().fold(self, |rest, meta| rest.without_shard(meta.shard, &meta.log_ranges))
    }

    fn without_shard(self, hole: Shard, holes: &[WriteAheadLogRange]) -> Self {
        let mut rest = Vec::new();
        for (shard, ranges) in self.0 {
            if !shard.overlaps(hole) || !any_overlap(&ranges, holes) {
                rest.push((shard, ranges));
                continue;
            }
            let common = if hole.contains(shard) { shard } else { hole };
            rest.extend(shard.subtract_shard(common).map(|beside| (beside, ranges.clone())));
            rest.extend(Some((common, subtract(&ranges, holes))).filter(|(_, ranges)| !ranges.is_empty()));
        }
        Self(rest)
    }
}

/// Whether a range in `a` overlaps a range in `b` of the same write-ahead log.
pub(crate) fn any_overlap(a: &[WriteAheadLogRange], b: &[WriteAheadLogRange]) -> bool {
    a.iter().any(|a| b.iter().any(|b| a.overlaps(b)))
}

/// Whether two blocks may contain the same rows. That is the case if they can have a service in common, and their ranges of write-ahead
/// logs overlap.
pub(crate) fn share_rows(a: &BlockMeta, b: &BlockMeta) -> bool {
    a.shard.overlaps(b.shard) && any_overlap(&a.log_ranges, &b.log_ranges)
}

/// Returns the indexes of all pairs of blocks that [may contain the same rows](share_rows). A pair can occur more than once.
///
/// The data of one time range can be split by service into many blocks, which all have the same log ranges. To avoid comparing all of
/// these, a block is compared only with blocks whose subset of the services equals or contains its own.
pub(crate) fn overlapping_block_pairs(blocks: &[&BlockMeta]) -> Vec<(usize, usize)> {
    let mut by_shard: BTreeMap<Shard, Vec<usize>> = BTreeMap::new();
    for (at, meta) in blocks.iter().enumerate() {
        by_shard.entry(meta.shard).or_default().push(at);
    }
    let mut pairs = Vec::new();
    for (shard, own) in &by_shard {
        let members = shard.ancestors().filter_map(|larger| by_shard.get(&larger)).chain([own]).flatten();
        let found = overlapping(members.flat_map(|at| blocks[*at].log_ranges.iter().map(move |range| (*at, range))));
        pairs.extend(found.into_iter().filter(|(a, b)| blocks[*a].shard == *shard || blocks[*b].shard == *shard));
    }
    pairs
}

/// Returns the parts of `ranges` that are outside all `holes`.
pub(crate) fn subtract<'a>(
    ranges: &[WriteAheadLogRange],
    holes: impl IntoIterator<Item = &'a WriteAheadLogRange>,
) -> Vec<WriteAheadLogRange> {
    let mut rest = ranges.to_vec();
    for hole in holes {
        if rest.iter().any(|range| range.overlaps(hole)) {
            rest = rest.into_iter().flat_map(|range| range.subtract_range(hole)).collect();
        }
    }
    rest
}

/// Takes log ranges with the index of their block, and returns all pairs of blocks whose ranges overlap. A pair can
/// occur more than once. After sorting, the scan is nearly linear, because few blocks overlap.
fn overlapping<'a>(ranges: impl Iterator<Item = (usize, &'a WriteAheadLogRange)>) -> Vec<(usize, usize)> {
    let mut sorted: Vec<(usize, &WriteAheadLogRange)> = ranges.collect();
    sorted.sort_by_key(|(_, range)| (&range.log, range.from));
    let mut pairs = Vec::new();
    for (at, (owner, range)) in sorted.iter().enumerate() {
        let later = sorted[at + 1..].iter().take_while(|(_, next)| next.log == range.log && next.from < range.to);
        pairs.extend(
            later.filter(|(other, next)| other != owner && next.overlaps(range)).map(|(other, _)| (*owner, *other)),
        );
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Subtracts `hole` from `range`, both given as `(from, to)` in the same log.
    fn check(range: (u64, u64), hole: (u64, u64), expected: &[(u64, u64)]) {
        let of = |(from, to)| WriteAheadLogRange::new("one/a", from, to);
        let rest: Vec<_> = subtract(&[of(range)], [&of(hole)]).into_iter().map(|rest| (rest.from, rest.to)).collect();
        assert_eq!(rest, expected, "{range:?} without {hole:?}");
    }

    #[test]
    fn what_is_found_is_not_lost() {
        check((5, 10), (5, 10), &[]);
        check((5, 10), (0, 20), &[]);
        check((5, 10), (6, 8), &[(5, 6), (8, 10)]);
        check((5, 10), (0, 7), &[(7, 10)]);
        check((5, 10), (7, 10), &[(5, 7)]);
        check((5, 10), (10, 12), &[(5, 10)]);
        check((5, 10), (0, 5), &[(5, 10)]);
    }
}
