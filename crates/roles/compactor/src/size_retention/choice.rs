//! Chooses the blocks that make room. This module does no I/O.

use flamelake_catalog::Ulid;
use flamelake_model::TenantId;
use flamelake_object_storage::SizeLimit;

/// Hourly sums are displaced after single profiles, as long as they take at most `1 / SUMS_SHARE` of the limit.
const SUMS_SHARE: u64 = 2;

/// A live block that could make room.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) tenant: TenantId,
    pub(super) block: Ulid,
    pub(super) newest_ns: i64,
    pub(super) bytes: u64,
    pub(super) is_hourly: bool,
}

/// Returns the blocks that may make room, oldest first. The retention plays no part, because it may be mistyped.
///
/// The newest blocks are left out. Other files that fill the storage could otherwise displace all profiles.
pub(super) fn line_up(mut candidates: Vec<Candidate>, limit: SizeLimit) -> Vec<Candidate> {
    // A year of sums can be smaller than a day of single profiles, so displacing sums first would cost much history for little room.
    candidates.sort_by_key(|candidate| std::cmp::Reverse((candidate.newest_ns, candidate.block)));
    let mut sums_bytes = 0;
    let mut newer_bytes = 0;
    let mut ranked = Vec::new();
    for candidate in candidates {
        let is_among_newest = newer_bytes < limit.free_bytes();
        newer_bytes += candidate.bytes;
        sums_bytes += if candidate.is_hourly { candidate.bytes } else { 0 };
        let is_spared_sum = candidate.is_hourly && sums_bytes <= limit.bytes_max / SUMS_SHARE;
        if !is_among_newest {
            ranked.push((is_spared_sum, candidate));
        }
    }
    ranked.sort_by_key(|(is_spared_sum, candidate)| (*is_spared_sum, candidate.newest_ns, candidate.block));
    ranked.into_iter().map(|(_, candidate)| candidate).collect()
}

/// Returns how many blocks of the `line` it takes to free `bytes`.
pub(super) fn count_needed(line: &[Candidate], mut bytes: u64) -> usize {
    let must_go = |candidate: &&Candidate| {
        let is_needed = bytes > 0;
        bytes = bytes.saturating_sub(candidate.bytes);
        is_needed
    };
    line.iter().take_while(must_go).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a block of 10 bytes. Its `kind` is `single` or `sums`.
    fn candidate((newest_ns, kind): (i64, &str)) -> Candidate {
        Candidate {
            tenant: TenantId::parse(if newest_ns % 2 == 0 { "a" } else { "b" }).unwrap(),
            block: Ulid(newest_ns as u128),
            newest_ns,
            bytes: 10,
            is_hourly: kind == "sums",
        }
    }

    fn order(blocks: &[(i64, &str)], bytes_max: u64) -> Vec<i64> {
        let line = line_up(blocks.iter().copied().map(candidate).collect(), SizeLimit { bytes_max });
        line.iter().map(|candidate| candidate.newest_ns).collect()
    }

    #[test]
    fn the_oldest_blocks_go_first_and_the_newest_never() {
        let blocks = [(5, "single"), (1, "single"), (2, "single"), (3, "single"), (4, "single")];
        assert_eq!(order(&blocks, 10), [1, 2, 3, 4]);
        assert_eq!(order(&blocks, 250), [1, 2]);
        assert_eq!(order(&blocks, 350), [1]);
        let line = blocks.map(candidate);
        assert_eq!([0, 10, 21, 1000].map(|bytes| count_needed(&line, bytes)), [0, 1, 3, 5]);
    }

    #[test]
    fn sums_go_last_unless_they_take_more_than_half() {
        let blocks = [(1, "sums"), (2, "sums"), (3, "sums"), (4, "single"), (5, "single"), (6, "single")];
        assert_eq!(order(&blocks, 60), [4, 5, 1, 2, 3]);
        assert_eq!(order(&blocks, 40), [1, 4, 5, 2, 3]);
    }
}
