//! Loads gauge-like values, such as memory in use, which are called states here. If a process pushes a profile that has no sample for one
//! of its series, that series gets the value 0 at that time.
//!
//! A series appears in a PromQL window only if it has a real sample in that window. This makes instant and range queries agree. A process
//! without any matching sample in a window gets one series of zeros, provided that the selector determines the labels of that series.
//!
//! If several processes push with the same labels, their series has the sum of the newest snapshot of each.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_model::selector::MatchOp;
use flamelake_model::{ErrorCode, Labels, LabelsBuilder, ProfileType, StatusError};
use flamelake_promql::{
    LabelsToKeep, ObservedTimestamps, PointRepresentation, SampleLoadRequest, SeriesWithSamples, TimedValue,
    check_sample_limit,
};
use flamelake_readings::reading::{ProcessPushHistory, WorkerSnapshots};
use flamelake_rpc::large_answers::run_blocking;

use super::ProfileSource;
use super::pushes::Pushes;
use crate::metrics::{FUNCTION, SelectedMetric};

/// The sum of several workers is complete after one push interval. It is read from this many intervals earlier, to allow for late pushes.
const EARLIER_INTERVALS: i64 = 3;

impl ProfileSource<'_> {
    /// Loads the series of one gauge-like profile type, such as memory in use. A series gets a zero whenever its process pushed a profile
    /// that has no sample for it.
    pub(super) async fn states(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        load: &SampleLoadRequest,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let single = SampleLoadRequest { labels: LabelsToKeep::All, bucket_ms: 1, ..load.clone() };
        match self.filled_states(selected, profile_type, &single).await {
            // There are too many samples to read them one by one, so read their sums instead and insert no zeros. The PromQL expression
            // only adds up the samples, so the zeros would not change its result.
            Err(error) if error.code == ErrorCode::ResourceExhausted && single != *load => {
                self.load_metric(selected, load).await
            }
            result => result,
        }
    }

    async fn filled_states(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        load: &SampleLoadRequest,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let Some(selection) = self.selection(selected, load) else { return Ok(Default::default()) };
        // Read the push times before the values. In the other order, a push that arrives in between would seem to have no values, and would
        // get zeros.
        let count_gaps = || self.request.notices.list_excluded_by_query().len();
        let before = count_gaps();
        let mut pushes = self.pushes(selected, profile_type, selection.range, Some(1)).await?;
        let mut earlier = load.clone();
        if let Some(interval_ms) = find_workers(&pushes).values().map(WorkerSnapshots::longest_interval_ms).max() {
            earlier.after = load.after.saturating_sub(interval_ms.saturating_mul(EARLIER_INTERVALS));
            let range = self.selection(selected, &earlier).map_or(selection.range, |wider| wider.range);
            pushes = self.pushes(selected, profile_type, range, Some(1)).await?;
        }
        let between = count_gaps();
        let series = self.load_metric(selected, &earlier).await?;
        // The push times and the values were read by separate queries. If the query for values had to skip data that the other one could
        // read, insert no zeros. The skipped values would wrongly be reported as 0.
        let has_own_gap = |gaps: &[String]| gaps[between..].iter().any(|gap| !gaps[before..between].contains(gap));
        let after = selection.range.start().0;
        if has_own_gap(&self.request.notices.list_excluded_by_query()) {
            return Ok(series.into_iter().filter_map(|one| keep_after(one, after)).collect());
        }
        let filling = Filling {
            after,
            window_ms: load.window_ms(),
            in_subquery: load.usage.in_subquery,
            samples_max: self.api.samples_max,
        };
        run_blocking(move || filling.fill(&pushes, series)).await?
    }
}

/// The parameters for inserting zeros into gauge-like series, such as memory in use. A series gets a zero whenever its process pushed a
/// profile that has no sample for it.
#[derive(Clone, Copy, Debug)]
struct Filling {
    /// The time, in Unix milliseconds, after which the query's first PromQL window begins. Profiles pushed at or before it are in no
    /// window.
    after: i64,
    window_ms: i64,
    /// Whether the selector is inside a PromQL subquery. A subquery combines the results of many windows, so every push without a sample
    /// must get a zero.
    in_subquery: bool,
    samples_max: usize,
}

/// The push times and series of the processes that PromQL cannot distinguish, because they have the same visible labels. An example is a
/// process that restarts within one pod.
#[derive(Debug, Default)]
struct Sender {
    times: Vec<i64>,
    series: Vec<SeriesWithSamples>,
    /// The labels of a series that is always 0. It is returned for each PromQL window in which the process pushed profiles but has no
    /// matching samples.
    default_series: Option<Labels>,
}

impl Filling {
    fn fill(self, pushes: &Pushes, series: Vec<SeriesWithSamples>) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let name: Arc<str> = pushes.selected.metric.name().into();
        let mut all = Vec::new();
        let mut samples = 0;
        for Sender { times, mut series, default_series } in self.senders(pushes, series).into_values() {
            let default_series = default_series.filter(|_| !self.in_subquery || series.is_empty());
            if let Some(labels) = &default_series
                && !times.is_empty()
                && series.iter().all(|one| one.labels != *labels)
            {
                let name = Some(Arc::clone(&name));
                let labels = labels.clone();
                series.push(SeriesWithSamples {
                    name,
                    labels,
                    points: Arc::new([]),
                    layout: PointRepresentation::Samples,
                });
            }
            for one in &series {
                let unless = (default_series.as_ref() == Some(&one.labels)).then(|| times_of(&series));
                let filled = self.fill_series(one, &times, unless);
                samples += filled.points.len();
                check_sample_limit(samples, self.samples_max)?;
                all.push(filled);
            }
        }
        all.sort_by(|one, other| one.labels.cmp(&other.labels));
        Ok(all)
    }

    fn senders(self, pushes: &Pushes, series: Vec<SeriesWithSamples>) -> BTreeMap<Labels, Sender> {
        let mut senders: BTreeMap<Labels, Sender> = BTreeMap::new();
        for process in &pushes.processes {
            let sender = senders.entry(pushes.exposed(&process.labels)).or_default();
            sender.times.extend(process.periods.iter().map(|period| period.first_ms).filter(|at| *at > self.after));
            sender.default_series = default_series(pushes, &process.labels);
        }
        for sender in senders.values_mut() {
            sender.times.sort_unstable();
            sender.times.dedup();
        }
        let workers = find_workers(pushes);
        for mut one in series {
            let labels = pushes.exposed(&pushes.process_of(&one.labels));
            if let Some(workers) = workers.get(&labels) {
                one.points = workers.add_up(&one.points).into();
            }
            senders.entry(labels).or_default().series.extend(keep_after(one, self.after));
        }
        senders
    }

    /// Returns `series` with a zero at each time in `pushes` at which it has no sample.
    ///
    /// A series normally appears only in the PromQL windows in which it has a real sample. If `unless` is set, it also appears in every
    /// window that contains none of the times in `unless` ([`ObservedTimestamps::unless`]).
    fn fill_series(self, series: &SeriesWithSamples, pushes: &[i64], unless: Option<Arc<[i64]>>) -> SeriesWithSamples {
        let presence = ObservedTimestamps { observed: series.points.iter().map(|(at, _)| *at).collect(), unless };
        // A zero is needed only if a PromQL window can contain both it and a real sample. Leaving out the other zeros keeps the series of
        // rarely seen functions small.
        let is_needed = |at: i64| {
            self.in_subquery
                || presence.unless.is_some()
                || presence.exists_in_window(at - self.window_ms, at + self.window_ms - 1)
        };
        let absent = pushes.iter().filter(|at| presence.observed.binary_search(at).is_err() && is_needed(**at));
        let mut points: Vec<TimedValue> = absent.map(|at| (*at, 0.0)).collect();
        if points.is_empty() {
            return series.clone();
        }
        points.extend_from_slice(&series.points);
        points.sort_by_key(|(at, _)| *at);
        let layout =
            if self.in_subquery { PointRepresentation::Samples } else { PointRepresentation::Filled(presence) };
        SeriesWithSamples { points: points.into(), layout, ..series.clone() }
    }
}

/// Finds the processes that run at once with the same labels in PromQL.
fn find_workers(pushes: &Pushes) -> BTreeMap<Labels, WorkerSnapshots> {
    let mut by_labels = BTreeMap::<Labels, Vec<&ProcessPushHistory>>::new();
    for process in &pushes.processes {
        by_labels.entry(pushes.exposed(&process.labels)).or_default().push(process);
    }
    by_labels.into_iter().filter_map(|(labels, processes)| Some((labels, WorkerSnapshots::new(&processes)?))).collect()
}

/// Drops the samples up to the time `after`. Returns `None` if none is left.
fn keep_after(mut series: SeriesWithSamples, after: i64) -> Option<SeriesWithSamples> {
    let dropped = series.points.partition_point(|(at, _)| *at <= after);
    if dropped > 0 {
        series.points = series.points[dropped..].into();
    }
    (!series.points.is_empty()).then_some(series)
}

/// Returns the labels for the series of zeros that a process gets if it has no matching samples. Returns `None` if the selector does not
/// determine these labels, for example because it matches function names with a regular expression.
fn default_series(pushes: &Pushes, process: &Labels) -> Option<Labels> {
    let SelectedMetric { metric, function, .. } = &pushes.selected;
    let mut labels = LabelsBuilder::from_labels(&pushes.plain_series(process)?);
    if metric.has_function() {
        let name = function.iter().find(|matcher| matcher.op() == MatchOp::Equal)?.value();
        if !function.iter().all(|matcher| matcher.matches_value(name)) {
            return None;
        }
        labels.set(FUNCTION, name);
    }
    Some(labels.build())
}

/// Returns the times at which any of the series has a sample, ascending.
fn times_of(series: &[SeriesWithSamples]) -> Arc<[i64]> {
    let mut times: Vec<i64> = series.iter().flat_map(|one| one.points.iter().map(|(at, _)| *at)).collect();
    times.sort_unstable();
    times.dedup();
    times.into()
}
