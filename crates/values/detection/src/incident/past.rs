//! Chooses the earlier moments of a range at which the test is repeated, so that an overview also reports incidents that have ended.

use std::ops::Range;

use flamelake_comparison::judge::noise::quantile;
use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::totals::FilteredProfileAggregates;

use super::minutes::{Minutes, highest, list_known, list_runs, median};
use super::{CLEAR, FALL, MOST, RECENT, RISE};

/// The test is repeated for this many peaks of a chart.
const PEAKS_MAX: usize = 2;

/// The cost of the costliest pod in each step of a range.
#[derive(Debug)]
pub struct Chart {
    from_ms: i64,
    step_ms: i64,
    values: Minutes,
}

impl Chart {
    /// `read` is grouped by pod.
    pub fn new(read: &FilteredProfileAggregates) -> Self {
        let timestamps = read.readings.timestamps();
        let mut values = vec![None; timestamps.len()];
        for (pod, _) in read.list_groups() {
            for (highest, own) in values.iter_mut().zip(read.unbroken_values_by_time_step(pod.as_ref())) {
                *highest = own.into_iter().chain(*highest).reduce(f64::max);
            }
        }
        Self { from_ms: timestamps[0], step_ms: read.readings.step_ms(), values }
    }

    /// Lists the highest peaks that end `within` a time. Of several that are alike, the last one has the longest past and stands for all.
    pub fn list_peaks(&self, least: f64, within: TimeRange) -> Vec<TimeRange> {
        let usual = quantile(list_known(&self.values), 1.0 - MOST);
        let high = (RISE * usual).max(usual + least);
        let mut peaks = Vec::<(f64, Range<usize>)>::new();
        for run in list_runs(self.values.iter().map(|value| value.is_some_and(|it| it >= high))).into_iter().rev() {
            let height = highest(&list_known(&self.values[run.clone()]));
            if peaks.iter().all(|(later, _)| !(height / CLEAR..height * CLEAR).contains(later)) {
                peaks.push((height, run));
            }
        }
        peaks.retain(|(_, run)| self.ends_within(run, within));
        peaks.sort_by(|left, right| right.0.total_cmp(&left.0));
        // A peak ends where it has lost half of its excess.
        let trim = |(_, run): (f64, Range<usize>)| {
            let half = f64::midpoint(usual, quantile(list_known(&self.values[run.clone()]), MOST));
            let mut steps = run.filter(|step| self.values[*step].is_some_and(|value| value >= half));
            let first = steps.next()?;
            Some(self.to_span(first..steps.next_back().unwrap_or(first) + 1))
        };
        peaks.into_iter().take(PEAKS_MAX).filter_map(trim).collect()
    }

    /// Finds the last time in which the service did almost nothing, and after which it went on `within` a time.
    pub fn find_pause(&self, within: TimeRange) -> Option<TimeRange> {
        let usual = median(list_known(&self.values))?;
        let pauses = list_runs(self.values.iter().map(|value| value.is_none_or(|value| FALL * value < usual)));
        let inner = pauses
            .into_iter()
            .filter(|pause| pause.start > 0 && pause.end < self.values.len() && self.ends_within(pause, within));
        inner.map(|pause| self.to_span(pause)).rfind(|span| span.length_ms() >= RECENT as i64 * MINUTE_MS)
    }

    fn ends_within(&self, steps: &Range<usize>, time: TimeRange) -> bool {
        self.to_span(steps.end - 1..steps.end).intersects(time)
    }

    fn to_span(&self, steps: Range<usize>) -> TimeRange {
        TimeRange::half_open(steps.start as i64 * self.step_ms, steps.end as i64 * self.step_ms).shifted(self.from_ms)
    }
}
