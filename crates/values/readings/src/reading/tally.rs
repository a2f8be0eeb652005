//! Adds up the periods of a process, and those of a group, in one pass. A large cluster has millions of periods, and every number of a
//! report would otherwise go through them again.

use std::collections::BTreeSet;

use super::ProfilingPeriod;

/// The sums over all periods of one process.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProcessTally {
    pub(super) pushes: u64,
    /// The pushes that have a value, but represent no time.
    pub(super) untimed_pushes: u64,
    pub(super) profiled_seconds: f64,
    pub(super) represented_ms: i64,
    /// See [`ProfilingPeriod::process_ms`].
    pub(super) process_ms: f64,
    pub(super) sum: f64,
    pub(super) extrapolated_sum: f64,
}

impl ProcessTally {
    pub(super) fn new(periods: &[ProfilingPeriod]) -> Self {
        let mut tally = Self::default();
        for period in periods {
            let is_untimed = period.represented_duration_ms() == 0 && period.sum != 0;
            tally.pushes += period.pushes;
            tally.untimed_pushes += if is_untimed { period.pushes } else { 0 };
            tally.profiled_seconds += period.duration_ns as f64 / 1e9;
            tally.represented_ms += period.represented_duration_ms();
            tally.process_ms += period.process_ms();
            tally.sum += period.sum as f64;
            tally.extrapolated_sum += period.sum_extrapolated_over_gaps();
        }
        tally
    }
}

/// The processes and sums that contribute to one group of a group-by query, or to the total.
#[derive(Debug, Default)]
pub(super) struct GroupTally {
    /// Locates the sums that belong to this group. In each pair, the first index selects a process in `ProfileAggregator::profiled_processes`.
    /// The second selects an entry in that process's `groups`.
    pub(super) members: Vec<(usize, usize)>,
    /// The indexes of the [cohorts](super::Cohort) that contribute.
    pub(super) cohorts: BTreeSet<usize>,
    pub(super) sum: i64,
    pub(super) weighted_sum: f64,
    /// The values of the profiles that have a duration, less those of the others. The sign shows which make up most of the sum.
    pub(super) timed_balance: i128,
    /// When the first and the last profile began.
    pub(super) times: Option<(i64, i64)>,
}

impl GroupTally {
    pub(super) const fn new() -> Self {
        Self { members: Vec::new(), cohorts: BTreeSet::new(), sum: 0, weighted_sum: 0.0, timed_balance: 0, times: None }
    }

    /// Adds the group's `sum` in one period, which counts `weight` times.
    pub(super) fn add(&mut self, period: &ProfilingPeriod, sum: i64, weight: f64) {
        self.sum = self.sum.wrapping_add(sum);
        self.weighted_sum += sum as f64 * weight;
        self.timed_balance += i128::from(sum).abs() * if period.represented_duration_ms() > 0 { 1 } else { -1 };
        let (first_ms, last_ms) = self.times.unwrap_or((period.first_ms, period.last_ms));
        self.times = Some((first_ms.min(period.first_ms), last_ms.max(period.last_ms)));
    }
}
