//! Divides the partitions of a block between the cores. A compacted day is a single block, so reading blocks concurrently is not enough.

/// The minimum amount of work, in samples, that justifies a separate task. It takes a few milliseconds.
const SHARE_WORK_MIN: u64 = 512 * 1024;

/// Splits the partition numbers in `parts` into consecutive groups, roughly one per CPU core. `work` estimates the cost of reading a
/// partition, and all groups get about the same cost.
pub(crate) fn split_by_work(parts: &[u16], work: impl Fn(u16) -> u64, cores: usize) -> Vec<&[u16]> {
    let all = parts.iter().copied().map(&work).fold(0, u64::saturating_add);
    let each = (all / cores.max(1) as u64).max(SHARE_WORK_MIN);
    let mut shares = Vec::new();
    let mut start = 0;
    let mut sum = 0_u64;
    for (at, part) in parts.iter().enumerate() {
        let more = work(*part);
        // End the current group of partitions if it has enough work for one core. Also end it if adding the next partition would exceed
        // that amount by more than half.
        if at > start && (sum >= each || sum.saturating_add(more) > each.saturating_add(each / 2)) {
            shares.push(&parts[start..at]);
            start = at;
            sum = 0;
        }
        sum = sum.saturating_add(more);
    }
    shares.extend(parts.get(start..).filter(|rest| !rest.is_empty()));
    shares
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `work` is the size of each partition in millions of samples. `expected` lists these sizes grouped by share.
    fn check(work: &[u64], cores: usize, expected: &[&[u64]]) {
        let of = |part: u16| work[usize::from(part)];
        let parts: Vec<u16> = (0..work.len() as u16).collect();
        let shares = split_by_work(&parts, |part| of(part).saturating_mul(1_000_000), cores);
        let shares: Vec<Vec<u64>> = shares.iter().map(|parts| parts.iter().copied().map(of).collect()).collect();
        assert_eq!(shares, expected, "{work:?} for {cores}");
    }

    #[test]
    fn each_core_has_its_share_and_small_queries_are_not_cut() {
        check(&[1, 1, 1, 1], 2, &[&[1, 1], &[1, 1]]);
        check(&[9, 1, 1, 1], 2, &[&[9], &[1, 1, 1]]);
        check(&[1, 1, 1, 9], 2, &[&[1, 1, 1], &[9]]);
        check(&[0, 0, 0], 8, &[&[0, 0, 0]]);
        check(&[5, 5], 1, &[&[5, 5]]);
        check(&[u64::MAX, u64::MAX], 2, &[&[u64::MAX], &[u64::MAX]]);
        check(&[], 4, &[]);
    }
}
