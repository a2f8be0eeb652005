//! Set operations on log ranges, which allow blocks to be compared without reading their tables.

use flamelake_block::meta::{BlockMeta, LogRange};
use flamelake_block::writer::PARTITIONS_MAX;

/// Whether the block is one of several blocks of a single flush, other than the last. Such a block is never merged. It starts with
/// `PARTITIONS_MAX` partitions, but a delete can remove some, hence the lower threshold.
pub(crate) fn is_part_of_a_flush(meta: &BlockMeta) -> bool {
    meta.level == 0 && meta.partitions.len() > PARTITIONS_MAX / 2
}

/// Returns the parts of `ranges` that are outside all `holes`.
pub(crate) fn subtract<'a>(ranges: &[LogRange], holes: impl IntoIterator<Item = &'a LogRange>) -> Vec<LogRange> {
    let mut rest = ranges.to_vec();
    for hole in holes {
        if rest.iter().any(|range| range.overlaps(hole)) {
            rest = rest.into_iter().flat_map(|range| without(range, hole)).collect();
        }
    }
    rest
}

/// Returns the parts of `range` that are outside `hole`.
fn without(range: LogRange, hole: &LogRange) -> Vec<LogRange> {
    if !range.overlaps(hole) {
        return vec![range];
    }
    let before = LogRange { to: hole.from.max(range.from), ..range.clone() };
    let after = LogRange { from: hole.to.min(range.to), ..range };
    [before, after].into_iter().filter(|rest| rest.from < rest.to).collect()
}

/// Returns all pairs of owners whose ranges overlap. A pair can occur more than once. After sorting, the scan is nearly linear, because few
/// blocks overlap.
pub(crate) fn overlapping<'a>(ranges: impl Iterator<Item = (usize, &'a LogRange)>) -> Vec<(usize, usize)> {
    let mut sorted: Vec<(usize, &LogRange)> = ranges.collect();
    sorted.sort_by_key(|(_, range)| (&range.log, range.from));
    let mut pairs = Vec::new();
    for (at, (owner, range)) in sorted.iter().enumerate() {
        let later = sorted[at + 1..].iter().take_while(|(_, next)| next.log == range.log && next.from < range.to);
        pairs.extend(later.filter(|(other, _)| other != owner).map(|(other, _)| (*owner, *other)));
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Subtracts `hole` from `range`, both given as `(from, to)` in the same log.
    fn check(range: (u64, u64), hole: (u64, u64), expected: &[(u64, u64)]) {
        let of = |(from, to)| LogRange { log: "one/a".to_owned(), from, to };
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
