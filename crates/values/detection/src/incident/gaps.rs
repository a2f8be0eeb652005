//! Measures how the profiles of a pod join each other. Those of one process follow without a pause, so a restart leaves a gap.

use flamelake_model::sender::SenderKind;
use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::reading::{ProcessPushHistory, ProfilingPeriod};

use super::grid::Gap;
use super::minutes::median;
use super::{GAP_SLACK_MS, RECENT};

/// Returns a pod's gaps, one for each minute. A profiler of a machine sends nothing while a process is idle, so it has none.
pub(super) fn measure_gaps(span: TimeRange, processes: &[&ProcessPushHistory]) -> Vec<Gap> {
    let mut gaps = vec![Gap::default(); (span.length_ms() / MINUTE_MS) as usize];
    let to_minute = |at_ms: i64| (at_ms - span.from_ms).div_euclid(MINUTE_MS) as usize;
    let processes = processes.iter().filter(|process| process.sender == SenderKind::Process);
    let mut periods: Vec<_> = processes.flat_map(|process| &process.periods).collect();
    periods.sort_by_key(|period| period.first_ms);
    let interval_ms = measure_interval_ms(&periods);

    let mut last_start_ms = periods.first().map_or(0, |period| period.first_ms);
    let mut profiled_until_ms = last_start_ms;
    for period in &periods {
        let end_ms = period.end_ms.max(profiled_until_ms);
        if let Some(gap) = gaps.get_mut(to_minute(period.first_ms)) {
            // Overlaps count as negative, so that jitter cancels out, and several processes in one pod leave no gap.
            gap.unprofiled_ms += end_ms - profiled_until_ms - period.duration_ns / 1_000_000;
            let elapsed = [period.first_ms - last_start_ms, period.last_ms - period.first_ms];
            gap.has_shifted |= elapsed.into_iter().any(|elapsed_ms| is_out_of_rhythm(elapsed_ms, interval_ms));
        }
        last_start_ms = period.last_ms;
        profiled_until_ms = end_ms;
    }
    gaps
}

/// Returns the usual time from the start of one profile to that of the next.
fn measure_interval_ms(periods: &[&ProfilingPeriod]) -> i64 {
    let between = periods.windows(2).map(|pair| (pair[1].first_ms - pair[0].last_ms) as f64);
    median(between).unwrap_or_default() as i64
}

/// Whether the time between two starts is not a whole number of intervals. Over a long pause, any rhythm drifts.
fn is_out_of_rhythm(elapsed_ms: i64, interval_ms: i64) -> bool {
    let rest_ms = elapsed_ms.checked_rem(interval_ms).unwrap_or_default();
    elapsed_ms < RECENT as i64 * MINUTE_MS && rest_ms.min(interval_ms - rest_ms) > GAP_SLACK_MS
}
