//! Detects snapshots whose time came from a wrong clock. It does no I/O.
//!
//! The sequence numbers of the manifests give the true order. If one run's clock is a year ahead, the other snapshots must not expire
//! early, and that run's snapshot must not be retained for an extra year.

use flamelake_model::DAY_MS;

/// An unusually long gap before the newest backup run can mean that the clock has jumped. Gaps up to this length are always accepted as
/// real.
const PAUSE_DOUBTED_MS: i64 = 2 * DAY_MS;

/// Returns for each time whether it is out of order. `times` must be in the order of the runs.
///
/// The longest non-decreasing subsequence is taken to be correct. If several are equally long, the one with the later runs is chosen.
pub(crate) fn find_misdated(times: &[i64]) -> Vec<bool> {
    // For each run, the length of the longest non-decreasing subsequence that ends with that run.
    let mut lengths: Vec<usize> = Vec::new();
    for &time in times {
        let earlier = lengths.iter().zip(times).filter(|(_, earlier)| **earlier <= time);
        let longest = earlier.map(|(length, _)| *length).max().unwrap_or(0);
        lengths.push(longest + 1);
    }
    let mut is_misdated = vec![true; times.len()];
    let mut wanted_length = lengths.iter().copied().max().unwrap_or(0);
    let mut next_time = i64::MAX;
    for run in (0..times.len()).rev() {
        if lengths[run] == wanted_length && times[run] <= next_time {
            is_misdated[run] = false;
            wanted_length -= 1;
            next_time = times[run];
        }
    }
    is_misdated
}

/// How old each snapshot was at the time of the newest snapshot.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SnapshotAges {
    /// The age of each snapshot, in the order of the runs. If a time is unreliable, the age is underestimated.
    pub(crate) ages_ms: Vec<u64>,
    /// Whether the time of the newest run was ignored, because it is inconsistent with the earlier runs.
    pub(crate) is_clock_suspect: bool,
}

pub(crate) fn measure_ages(times: &[i64]) -> SnapshotAges {
    let is_misdated = find_misdated(times);
    let right: Vec<_> =
        times.iter().zip(&is_misdated).filter(|(_, is_wrong)| !**is_wrong).map(|(time, _)| *time).collect();
    let mut now_ms = right.last().copied().unwrap_or_default();
    // After an unusually long gap between backup runs, ignore the time of the newest run. Only the next run can show whether backups were
    // paused or the clock has jumped.
    if let [.., before_last, last, newest] = right[..]
        && newest - last > PAUSE_DOUBTED_MS.max(2 * (last - before_last))
    {
        now_ms = last;
    }

    let mut ages_ms = vec![0; times.len()];
    let mut next_right_ms = now_ms;
    for run in (0..times.len()).rev() {
        // A snapshot with a wrong time was taken no later than the next snapshot with a correct time.
        if !is_misdated[run] {
            next_right_ms = times[run].min(now_ms);
        }
        ages_ms[run] = now_ms.abs_diff(next_right_ms);
    }
    SnapshotAges { ages_ms, is_clock_suspect: times.last().is_some_and(|newest| *newest != now_ms) }
}

/// The time of a snapshot, and whether that time is known to be wrong.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotTime {
    pub(crate) at_ms: i64,
    pub(crate) is_misdated: bool,
}

/// Returns the index of the newest snapshot taken at or before `at_ms`. Snapshots whose time came from a wrong clock are skipped, unless
/// `at_ms` names such a time to within one second.
pub(crate) fn select(dates: &[SnapshotTime], at_ms: i64) -> Option<usize> {
    let is_named = |date: &SnapshotTime| date.is_misdated && (0..1000).contains(&at_ms.saturating_sub(date.at_ms));
    let is_early_enough = |date: &SnapshotTime| !date.is_misdated && date.at_ms <= at_ms;
    dates.iter().rposition(is_named).or_else(|| dates.iter().rposition(is_early_enough))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(days: &[i64], ages_days: &[u64], is_clock_suspect: bool) {
        let times: Vec<_> = days.iter().map(|day| day * DAY_MS).collect();
        let ages_ms = ages_days.iter().map(|days| days * DAY_MS as u64).collect();
        assert_eq!(measure_ages(&times), SnapshotAges { ages_ms, is_clock_suspect });
    }

    #[test]
    fn regular_runs_are_trusted() {
        check(&[], &[], false);
        check(&[5], &[0], false);
        check(&[0, 1, 2, 3], &[3, 2, 1, 0], false);
        check(&[0, 7, 14], &[14, 7, 0], false);
    }

    #[test]
    fn one_wrong_clock_makes_no_snapshot_older() {
        check(&[0, 1, 2, 365], &[2, 1, 0, 0], true);
        check(&[0, 1, 2, 365, 4, 5], &[5, 4, 3, 1, 1, 0], false);
        check(&[0, 1, 2, -365], &[2, 1, 0, 0], true);
        check(&[0, 1, 2, -365, 4], &[4, 3, 2, 0, 0], false);
    }

    #[test]
    fn the_second_run_after_a_long_pause_is_trusted() {
        check(&[0, 1, 30], &[1, 0, 0], true);
        check(&[0, 1, 30, 31], &[31, 30, 1, 0], false);
    }

    #[test]
    fn a_misdated_snapshot_is_selected_only_by_its_own_time() {
        let times = [10_000, 20_000, -5_000, 30_000, 900_000, 40_000];
        let dated = times.iter().zip(find_misdated(&times));
        let dates: Vec<_> = dated.map(|(&at_ms, is_misdated)| SnapshotTime { at_ms, is_misdated }).collect();
        let selected = [5_000, 25_000, -5_000, 900_000, 950_000].map(|at_ms| select(&dates, at_ms));
        assert_eq!(selected, [None, Some(1), Some(2), Some(4), Some(5)]);
    }
}
