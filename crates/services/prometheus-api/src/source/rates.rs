//! Loads values that add up over time, such as CPU time, for PromQL's `rate`. As in all other APIs, a profile that covers 10 seconds of
//! every minute counts six times (docs/concepts.md#rate).
//!
//! Values are read per process and per *cell*, which is a time bucket of fixed length. Cells are aligned to the Unix epoch, so queries
//! with different steps see the same cells. This module reads only plain sums. [`RateWindows`] weighs them, and distributes them over the
//! windows of the query, such as `[5m]`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_model::{
    ErrorCode, HOUR_MS, Labels, MINUTE_MS, ProfileType, SECOND_MS, StatusError, TimeRange, TimestampMs, label_name,
};
use flamelake_promql::{
    DurationMsDisplay, PointRepresentation, SampleLoadRequest, SeriesWithSamples, TimedValue, check_sample_limit,
};
use flamelake_readings::reading::{ProcessPushHistory, ProfilingPeriod, RateWindows, TimeBucketWeights};
use flamelake_rpc::large_answers::run_blocking;

use super::pushes::Pushes;
use super::{ProfileSource, selection_of};
use crate::metrics::SelectedMetric;

/// If a `rate` query's time range is at most this long, each pushed profile is read individually. For longer ranges, profiles are summed
/// per time bucket.
const SINGLE_PUSHES_MS: i64 = 3 * HOUR_MS;
/// The possible lengths of the time buckets (cells) in which values are summed for `rate`. The longer ones match the periods for which
/// blocks have precomputed sums.
const CELLS_MS: [i64; 10] = [
    SECOND_MS,
    5 * SECOND_MS,
    15 * SECOND_MS,
    30 * SECOND_MS,
    MINUTE_MS,
    5 * MINUTE_MS,
    15 * MINUTE_MS,
    HOUR_MS,
    6 * HOUR_MS,
    24 * HOUR_MS,
];
/// The number of time buckets (cells) to aim for in each PromQL window, such as `[5m]`.
const CELLS_PER_WINDOW: i64 = 12;
/// The preferred maximum number of time buckets (cells) in the range of a `rate` query. Above it, longer buckets are used, but none longer
/// than the PromQL window.
const CELLS_MAX: i64 = 3000;
/// PromQL's `increase` returns a warning if the profiler was measuring for less than this fraction of the time. The result then
/// underestimates the real usage.
const MEASURED_MIN: f64 = 0.9;

/// Returns how much extra time PromQL's `rate` must read before its first window and after its last one. A profile that began earlier can
/// extend into the first window. The last profile counts until the next push, so the time of that push is needed too.
pub(super) fn margin_ms(load: &SampleLoadRequest) -> i64 {
    load.window_ms().clamp(15 * MINUTE_MS, HOUR_MS)
}

/// The resolution at which the values for a rate are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Resolution {
    cell_ms: i64,
    /// If true, each process is read and weighted separately. If false, the processes that belong to the same result series are read as one
    /// sum.
    by_process: bool,
}

impl Resolution {
    /// Returns the preferred resolution, and a coarser fallback for when the first one exceeds a size limit.
    fn choices(load: &SampleLoadRequest) -> [Self; 2] {
        let window = load.window_ms();
        let length = load.until - load.after;
        let at_most = |ms: i64| CELLS_MS.into_iter().rfind(|cell| *cell <= ms).unwrap_or(SECOND_MS);
        let few_enough = CELLS_MS.into_iter().find(|cell| length / cell <= CELLS_MAX).unwrap_or(i64::MAX);
        let fine = at_most(window / CELLS_PER_WINDOW).max(few_enough).min(at_most(window));
        let coarse = at_most(load.ends.step.max(window / 4)).max(fine);
        let cell_ms = if length <= SINGLE_PUSHES_MS { 1 } else { fine };
        [Self { cell_ms, by_process: true }, Self { cell_ms: coarse, by_process: false }]
    }
}

impl ProfileSource<'_> {
    /// Loads the total of one profile type, such as the CPU time, in each PromQL window, extrapolated over the gaps between profiles. If
    /// the durations or push times of the profiles are unknown, it loads plain sums instead.
    pub(super) async fn rates(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        load: &SampleLoadRequest,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        for resolution in Resolution::choices(load) {
            match self.window_amounts(selected, profile_type, load, resolution).await {
                Ok(Some(answer)) => {
                    if !resolution.by_process {
                        self.warn(format!(
                            "rate() is approximate, because there are too many values to weigh each one: they are averaged over {}",
                            DurationMsDisplay(resolution.cell_ms)
                        ));
                    }
                    return Ok(answer);
                }
                Ok(None) => return self.load_metric(selected, load).await,
                Err(error) if error.code == ErrorCode::ResourceExhausted => {}
                Err(error) => return Err(error),
            }
        }
        self.warn(
            "rate() is the plain sum divided by the window, because there are too many profiles to read their durations: add \
             matchers, or use a larger step"
                .to_owned(),
        );
        self.load_metric(selected, load).await
    }

    /// Loads the plain sums for `increase`, in which a process with two profilers counts once. Warns if they underestimate the real usage
    /// because the profiles have gaps between them. It looks for both only in the last hour of the range.
    pub(super) async fn increases(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        load: &SampleLoadRequest,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let Some(range) = self.visible_range(load.after.max(load.until - HOUR_MS), load.until) else {
            return Ok(Vec::new());
        };
        let readings = self.read_coverage(selected, profile_type, range, None).await?;
        if let Some(fraction) = readings.profiled_fraction_of_time().filter(|fraction| *fraction < MEASURED_MIN) {
            self.warn(format!(
                "increase() adds up what the profiles measured, and they cover only {:.0} % of the time: multiply rate() by the \
                 seconds of the window to estimate the whole",
                100.0 * fraction
            ));
        }
        let mut counted = readings.filter_out_duplicates().map(Arc::new);
        if counted.is_some()
            && let Some(whole) =
                self.visible_range(load.after, load.until).filter(|whole| whole.start() < range.start())
        {
            counted = self.pushes(selected, profile_type, whole, None).await?.counted;
        }
        self.load_processes(selected, load, counted).await
    }

    /// Computes the amount in each PromQL window, with each profile weighted by the time that it stands for. Returns `None` if no profile
    /// is known to have a duration.
    async fn window_amounts(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        load: &SampleLoadRequest,
        resolution: Resolution,
    ) -> Result<Option<Vec<SeriesWithSamples>>, StatusError> {
        let cell_ms = resolution.cell_ms;
        let margin = margin_ms(load);
        // The values will be read in whole time buckets of `cell_ms`. The push times must cover the same profiles, so align their range to
        // these buckets too.
        let visible = self.visible_range(load.after - margin - cell_ms, cell_end(load.until + margin, cell_ms));
        let whole =
            |range: TimeRange| TimeRange::new(TimestampMs(cell_end(range.start().0 - 1, cell_ms) + 1), range.end());
        let Some(range) = visible.and_then(|range| whole(range).ok()) else { return Ok(None) };
        let pushes = self.pushes(selected, profile_type, range, Some(cell_ms)).await?;
        if pushes.processes.iter().flat_map(|process| &process.periods).all(|period| period.duration_ns <= 0) {
            return Ok(None);
        }
        let now = self.api.frontend.now().0.0;
        let ends: Vec<_> = load.ends.iter().collect();
        let window_ms = load.window_ms();
        let (pushes, windows) = run_blocking(move || {
            let windows = RateWindows::new(&pushes.processes, &ends, window_ms, now);
            (pushes, windows)
        })
        .await?;
        let Some(push_times_ms) = windows.needed_profile_times_ms() else {
            return Ok(Some(Vec::new()));
        };
        let (first_ms, last_ms) = push_times_ms.into_inner();

        let after = cell_end(first_ms, cell_ms) - cell_ms;
        let until = cell_end(last_ms, cell_ms);
        let Ok(range) = TimeRange::new(TimestampMs(after), TimestampMs(until)) else { return Ok(None) };
        let metric = selected.metric;
        let selection = selection_of(selected, range);
        let known = pushes.label_names().into_iter().chain([label_name::PROFILE_TYPE]).map(str::to_owned).collect();
        let names = self.group_by(metric, load, &selection, known).await?;
        let sample_labels = pushes.sample_labels.names();
        // The query for when each process pushed profiles has also returned the totals of these profiles. Read samples only if the PromQL
        // query needs more: the costs of functions, or labels of single samples.
        let has_totals =
            !metric.has_function() && names.iter().all(|(stored, _)| !sample_labels.contains(stored.as_str()));
        let keys = cohort_names(&pushes, &names, resolution.by_process || has_totals);
        let mut values = Vec::new();
        if !has_totals {
            let group_by: BTreeSet<_> = names.iter().chain(&keys).cloned().collect();
            let cells = SampleLoadRequest { bucket_ms: cell_ms, ..load.clone() };
            values = self
                .read(selected, &cells, selection, pushes.counted.clone(), &group_by.into_iter().collect::<Vec<_>>())
                .await?;
        }

        let unwanted = keys.iter().filter(|key| !names.contains(key)).map(|(_, shown)| shown.clone()).collect();
        let builder = SeriesBuilder {
            keys: keys.into_iter().map(|(stored, _)| stored).collect(),
            wanted: names.into_iter().map(|(_, shown)| shown).collect(),
            unwanted,
            has_totals,
            cell_ms,
            samples_max: self.api.samples_max,
        };
        let value = run_blocking(move || builder.build(&pushes, &windows, values)).await??;
        Ok(Some(value))
    }
}

/// Returns the last millisecond of the time bucket that contains `time_ms`. Buckets are `cell_ms` long.
fn cell_end(time_ms: i64, cell_ms: i64) -> i64 {
    (time_ms.div_euclid(cell_ms) + 1) * cell_ms - 1
}

/// Returns the labels by which processes are grouped into cohorts, each with its name in storage and its name in PromQL. A cohort is a set
/// of processes whose values are read as one sum.
fn cohort_names(pushes: &Pushes, wanted: &[(String, String)], by_process: bool) -> Vec<(String, String)> {
    // Always group by the service name, because a label's role depends on the service. A label can be fixed per process in one service, and
    // differ from sample to sample in another.
    let is_key = |name: &&str| {
        by_process || *name == label_name::SERVICE_NAME || wanted.iter().any(|(stored, _)| stored == name)
    };
    let named = |stored: &str| {
        let shown =
            if stored.starts_with("__") { stored.to_owned() } else { pushes.selected.metric.exposed_name(stored)? };
        Some((stored.to_owned(), shown))
    };
    pushes.label_names().into_iter().filter(is_key).filter_map(named).collect()
}

/// Builds the PromQL series of a rate. It matches the values that were read per time bucket to the processes that sent them.
#[derive(Debug)]
struct SeriesBuilder {
    /// The labels by which processes are grouped, under their names in storage. Processes with equal values of these labels form a cohort,
    /// whose profiles are read as one sum.
    keys: Vec<String>,
    /// The PromQL names of the labels that the result must have, except `function`.
    wanted: Vec<String>,
    /// The PromQL names of the labels that were read only to find out which processes sent a series. They are removed from the result.
    unwanted: Vec<String>,
    /// If true, the values are the totals of whole profiles, and no samples were read. The query for when each process pushed profiles has
    /// already returned these totals.
    has_totals: bool,
    cell_ms: i64,
    samples_max: usize,
}

/// The part of a series that comes from one set of processes: their weights, and the sum of their values in each time bucket. The
/// timestamp of a value is the end of its bucket.
type Contribution<'a> = (&'a TimeBucketWeights, Arc<[TimedValue]>);

impl SeriesBuilder {
    fn build(
        &self,
        pushes: &Pushes,
        windows: &RateWindows,
        values: Vec<SeriesWithSamples>,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let mut members: BTreeMap<Labels, Vec<usize>> = BTreeMap::new();
        for (index, process) in pushes.processes.iter().enumerate() {
            members.entry(process.labels.only(&self.keys)).or_default().push(index);
        }
        let cohorts: BTreeMap<Labels, TimeBucketWeights> =
            members.into_iter().map(|(key, members)| (key, windows.bucket_weights(&members, self.cell_ms))).collect();
        let mut contributions: BTreeMap<Labels, Vec<Contribution<'_>>> = BTreeMap::new();
        for series in values {
            // A series belongs to no known process if that process began to push after the push times were read. Such a series is skipped.
            if let Some(cohort) = cohorts.get(&pushes.process_of(&series.labels).only(&self.keys)) {
                contributions.entry(series.labels.without(&self.unwanted)).or_default().push((cohort, series.points));
            }
        }
        for process in pushes.processes.iter().filter(|_| !pushes.selected.metric.has_function()) {
            let points = self.totals(pushes, process);
            if let Some(cohort) = cohorts.get(&process.labels.only(&self.keys)).filter(|_| !points.is_empty()) {
                let labels = pushes.exposed(&process.labels).only(&self.wanted);
                contributions.entry(labels).or_default().push((cohort, points));
            }
        }
        let name: Arc<str> = pushes.selected.metric.name().into();
        let mut all = Vec::new();
        let mut samples = 0;
        for (labels, parts) in contributions {
            let cells = parts.iter().flat_map(|(cohort, points)| points.iter().map(move |point| (*cohort, *point)));
            let points = windows.total_per_window(cells);
            samples += points.len();
            check_sample_limit(samples, self.samples_max)?;
            if !points.is_empty() {
                let name = Some(Arc::clone(&name));
                all.push(SeriesWithSamples {
                    name,
                    labels,
                    points: points.into(),
                    layout: PointRepresentation::WindowAmounts,
                });
            }
        }
        Ok(all)
    }

    /// Returns the totals of one process's profiles as points of a series, with one point per run of consecutive pushes.
    ///
    /// A total of 0 is included if the selector matches the process, so that an idle process gets the rate 0. A total other than 0 is
    /// included only if no samples were read (`has_totals`). Otherwise the samples already contain that value, and it would count twice.
    fn totals(&self, pushes: &Pushes, process: &ProcessPushHistory) -> Arc<[TimedValue]> {
        let keeps_zeros = pushes.plain_series(&process.labels).is_some();
        let is_needed = |period: &&ProfilingPeriod| if period.sum == 0 { keeps_zeros } else { self.has_totals };
        let periods = process.periods.iter().filter(is_needed);
        periods.map(|period| (cell_end(period.first_ms, self.cell_ms), period.sum as f64)).collect()
    }
}

#[cfg(test)]
mod tests {
    use flamelake_promql::{EvaluationTimes, LabelsToKeep, SelectorUsage};

    use super::*;

    #[test]
    fn cells_grow_with_the_range_but_not_beyond_the_window_unless_they_must() {
        const DAY: i64 = 24 * HOUR_MS;
        for (length, step, window, expected) in [
            (0, 1, 5 * MINUTE_MS, [1, MINUTE_MS]),
            (HOUR_MS, 15 * SECOND_MS, 5 * MINUTE_MS, [1, MINUTE_MS]),
            (6 * HOUR_MS, MINUTE_MS, 5 * MINUTE_MS, [15 * SECOND_MS, MINUTE_MS]),
            (0, 1, DAY, [HOUR_MS, 6 * HOUR_MS]),
            (30 * DAY, HOUR_MS, HOUR_MS, [15 * MINUTE_MS, HOUR_MS]),
            (30 * DAY, HOUR_MS, 5 * MINUTE_MS, [5 * MINUTE_MS, HOUR_MS]),
        ] {
            let load = SampleLoadRequest {
                matchers: Vec::new(),
                labels: LabelsToKeep::All,
                after: -window,
                until: length,
                bucket_ms: 1,
                ends: EvaluationTimes::new(0, length, step),
                usage: SelectorUsage::default(),
            };
            assert_eq!(Resolution::choices(&load).map(|choice| choice.cell_ms), expected, "{length} {step} {window}");
        }
    }
}
