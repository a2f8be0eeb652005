//! Finds the time that each sample of stackprof stands for. The interval that was asked for can be far too little, for two reasons:
//!
//! - Ruby records a sample only between two instructions. During a long call of C, the sample stays *pending*, and later ones are missed.
//! - Linux checks timers of CPU time only at each tick of the kernel.

use super::File;
use crate::json::Number;

const NS_PER_US: f64 = 1000.0;
/// The ticks with which Linux can be built, in nanoseconds: 1000, 300, 250 and 100 Hz.
const TICKS_NS: [f64; 4] = [1e6, 1e9 / 300.0, 4e6, 1e7];
/// This quantile of the gaps between samples shows the tick. The longer gaps include waiting, which is not CPU time.
const SHORT_GAPS: f64 = 0.1;
/// A gap can fall short of the tick by this fraction, because the sample before it was recorded late.
const JITTER: f64 = 0.15;

/// The values of the samples of a file, in the unit of its profile.
#[derive(Debug, Default)]
pub(super) struct SampleValues {
    /// The value of a sample that `listed` lacks.
    pub(super) usual: f64,
    /// The values of the samples of `raw` that have not been taken yet.
    listed: std::vec::IntoIter<f64>,
    /// The value of the missed samples that belong to no known stack.
    pub(super) unplaced: f64,
    pub(super) warning: Option<String>,
}

impl SampleValues {
    /// All samples have the same value.
    pub(super) fn even(usual: f64) -> Self {
        Self { usual, ..Self::default() }
    }

    /// A sample stands for the time since the previous one, and for the time that it was pending.
    pub(super) fn of_wall_clock(file: &File<'_>, interval_ns: f64) -> Self {
        let mut values = list_gaps(file);
        let missed_ns = count_missed(file) * interval_ns;
        if values.is_empty() {
            return Self { unplaced: missed_ns, ..Self::even(interval_ns) };
        }
        // Old versions take a sample only when they record it. Their gaps include the missed time, and nothing is pending.
        add_pending(file, missed_ns, &mut values);
        Self { listed: values.into_iter(), ..Self::even(interval_ns) }
    }

    /// A sample stands for one period of the timer, and for the missed periods while it was pending. Timestamps are wall-clock time, and so
    /// are only evidence of the period.
    pub(super) fn of_cpu_time(file: &File<'_>, interval_ns: f64) -> Self {
        let gaps = list_gaps(file);
        let period_ns = find_tick(&gaps).max(interval_ns);
        let missed_ns = count_missed(file) * period_ns;
        let mut values = vec![period_ns; gaps.len()];
        let placed_ns = add_pending(file, missed_ns, &mut values);
        let warning = match gaps.is_empty() {
            true => (interval_ns < TICKS_NS[3]).then(|| {
                "the CPU time can be too low, because the interval may be shorter than the kernel's tick: record with \
                 `raw: true` or `interval: 10000`"
                    .to_owned()
            }),
            false => (period_ns > interval_ns).then(|| {
                format!(
                    "each sample counts as {:.1} ms, because the timestamps show that the kernel's tick is longer than the interval",
                    period_ns / 1e6
                )
            }),
        };
        Self { usual: period_ns, listed: values.into_iter(), unplaced: missed_ns - placed_ns, warning }
    }

    /// Returns the sum of the next `count` samples.
    pub(super) fn take(&mut self, count: u64) -> f64 {
        let listed = count.min(self.listed.len() as u64);
        self.listed.by_ref().take(listed as usize).sum::<f64>() + (count - listed) as f64 * self.usual
    }
}

fn count_missed(file: &File<'_>) -> f64 {
    file.missed_samples.map_or(0.0, |missed| missed.0.max(0.0))
}

/// Lists the nanoseconds before each sample. The list is empty if the file has no stacks or no timestamps.
fn list_gaps(file: &File<'_>) -> Vec<f64> {
    let has_stacks = file.raw.as_ref().is_some_and(|raw| !raw.is_empty());
    let deltas = file.raw_timestamp_deltas.iter().flatten().filter(|_| has_stacks);
    deltas.map(|Number(delta)| delta.max(0.0) * NS_PER_US).collect()
}

/// Returns the longest tick that the gaps between samples allow, or 0.
fn find_tick(gaps: &[f64]) -> f64 {
    // On a busy machine, a late sample shortens the next gap. The mean of two gaps evens that out.
    let mut gaps: Vec<_> = gaps.windows(2).map(|pair| f64::midpoint(pair[0], pair[1])).collect();
    gaps.sort_unstable_by(f64::total_cmp);
    let short = gaps.get((gaps.len() as f64 * SHORT_GAPS) as usize).copied().unwrap_or_default();
    TICKS_NS.into_iter().rfind(|tick| short >= (1.0 - JITTER) * tick).unwrap_or_default()
}

/// Adds to `values` the time for which each sample was pending, and returns the sum. That is at most `missed_ns`, because a pause of the
/// profiler looks like a pending sample too.
fn add_pending(file: &File<'_>, missed_ns: f64, values: &mut [f64]) -> f64 {
    let times = file.raw_sample_timestamps.as_deref().unwrap_or_default();
    let next_gaps = list_gaps(file).into_iter().skip(1);
    let until_next = times.windows(2).map(|pair| (pair[1].0 - pair[0].0) * NS_PER_US);
    let pending: Vec<_> = until_next.zip(next_gaps).map(|(until_next, gap)| (until_next - gap).max(0.0)).collect();
    let pending_ns: f64 = pending.iter().sum();
    let placed_ns = pending_ns.min(missed_ns);
    for (value, pending) in values.iter_mut().zip(pending) {
        *value += pending * (placed_ns / pending_ns.max(1.0));
    }
    placed_ns
}
