//! Decides by which time the sums from a profiler of a whole machine are divided (docs/concepts.md#rate).
//!
//! Such a profiler samples all the time, and leaves out what did not run. So its profiles need no weights, and that time is the range.

use flamelake_model::TimeRange;

use super::{ProcessPushHistory, ProfilingPeriod};

/// What is known about the time in which the profilers of machines ran, beyond the selected profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MachineUptime {
    /// The profilers have run since this time, in Unix milliseconds. Before it, a gap is not zero.
    pub since_ms: i64,
    /// The current time. The profiles of the last seconds before it have not arrived.
    pub now_ms: i64,
}

/// Returns the start and the end of the sampled time. Without an `uptime`, it reaches from the first profile to the last.
pub(super) fn find_sampled_time<'a>(
    processes: impl Iterator<Item = &'a ProcessPushHistory> + Clone,
    range: TimeRange,
    uptime: Option<MachineUptime>,
) -> Option<(i64, i64)> {
    let lifetimes = || processes.clone().flat_map(ProcessPushHistory::list_lifetimes);
    let first_ms = lifetimes().map(|(from_ms, _)| from_ms).min()?;
    let Some(MachineUptime { since_ms, now_ms }) = uptime else {
        return Some((first_ms, lifetimes().map(|(_, until_ms)| until_ms).max()?));
    };
    let last_start_ms = processes.clone().filter_map(|process| Some(process.periods.last()?.last_ms)).max()?;
    let report_ms =
        processes.clone().flat_map(|process| &process.periods).map(ProfilingPeriod::mean_duration_ms).max()?;
    let start_ms = range.start().0.max(since_ms).min(first_ms);
    let end_ms = range.end().0.min(now_ms - report_ms).max(last_start_ms);

    // A profile is selected by its start, so the profiles of each machine begin and end a little later than the range. The time is shifted
    // as theirs are on average, which keeps the rate of a short range exact.
    let delays_ms = lifetimes().map(|(from_ms, _)| from_ms - start_ms).filter(|delay_ms| *delay_ms < report_ms);
    let overruns_ms = lifetimes().map(|(_, until_ms)| until_ms - end_ms).filter(|overrun_ms| *overrun_ms > 0);
    let from_ms = (start_ms + mean(delays_ms)).min(last_start_ms);
    Some((from_ms, (end_ms + mean(overruns_ms)).max(from_ms + 1)))
}

/// Returns 0 if there are no values.
fn mean(values: impl Iterator<Item = i64>) -> i64 {
    let (sum, count) = values.fold((0_i64, 0), |(sum, count), value| (sum.saturating_add(value), count + 1));
    sum / count.max(1)
}
