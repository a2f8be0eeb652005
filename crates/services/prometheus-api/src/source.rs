//! Reads the samples of PromQL queries from profiles. [`states`] and [`rates`] also use the times at which each process pushed profiles, to
//! fill gaps and to compute rates.

mod by_tenant;
mod functions;
mod value_kinds;
mod pushes;
mod rates;
mod states;

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::process::ProcessFilter;
use flamelake_model::{HOUR_MS, Labels, ProfileType, StatusError, TimeRange, TimestampMs, label_name};
use flamelake_promql::{
    AmountOrState, LabelsToKeep, PointRepresentation, SampleLoadRequest, SeriesSource, SeriesWithSamples,
    check_sample_limit,
};
use flamelake_query_frontend::hourly_sums::without_hourly_sums;
use flamelake_query_frontend::request::Request;
use flamelake_query_model::query::{
    ExemplarKind, PartialTimeSeries, Query, SampleFilter, Selection, TimeSeriesQuery, kind,
};
use parking_lot::Mutex;

use crate::PrometheusApi;
use crate::metrics::{Metric, SelectedMetric, select};

/// The maximum number of different label names among the series that one selector loads.
const LABELS_MAX: usize = 256;

/// The stored profiles of one caller's tenants, as a source of PromQL series.
#[derive(Debug)]
pub(crate) struct ProfileSource<'a> {
    api: &'a PrometheusApi,
    /// It reads only single profiles. PromQL's windows are mostly shorter than the hour of a sum.
    request: Request,
    warnings: Mutex<BTreeSet<String>>,
}

#[async_trait]
impl SeriesSource for ProfileSource<'_> {
    async fn load(&self, load: &SampleLoadRequest) -> Result<Vec<SeriesWithSamples>, StatusError> {
        Box::pin(self.load_by_tenant(load)).await
    }
}

impl<'a> ProfileSource<'a> {
    pub(crate) fn new(api: &'a PrometheusApi, request: &Request) -> Self {
        Self { api, request: request.for_single_profiles(), warnings: Mutex::default() }
    }

    /// Loads the series of a request that has one tenant.
    async fn load_of_tenant(&self, load: &SampleLoadRequest) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let mut all = Vec::new();
        // Rates and gauge-like values, such as memory in use, also need the profiles shortly before and after the range.
        let margin = rates::margin_ms(load).saturating_add(HOUR_MS);
        let mut has_sums = false;
        if let Some(range) = self.visible_range(load.after.saturating_sub(margin), load.until.saturating_add(margin)) {
            let start = range.start().0;
            let end = range.end().0;
            has_sums = self.api.frontend.hourly_sums(&self.request, start).await?.overlap(start, end);
        }
        for mut selected in select(&load.matchers)? {
            if has_sums {
                selected.selector = without_hourly_sums(&selected.selector);
            }
            self.load_types(&selected, load, &mut all).await?;
        }
        Ok(all)
    }

    /// Returns the warnings about the series that were loaded so far, for the field `warnings` of the response.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.warnings.lock().iter().cloned().collect()
    }

    fn warn(&self, warning: String) {
        self.warnings.lock().insert(warning);
    }

    /// Loads the series of one metric for each selected profile type, and adds them to `all`.
    ///
    /// How a type is read depends on the PromQL function that is applied to it. It also depends on whether its values add up over time,
    /// like CPU time, or are gauges, like memory in use.
    async fn load_types(
        &self,
        selected: &SelectedMetric,
        load: &SampleLoadRequest,
        all: &mut Vec<SeriesWithSamples>,
    ) -> Result<(), StatusError> {
        self.request.notices.record_cut(self.request.find_cut(load.after, load.until));
        let margin = if load.usage.is_rate { rates::margin_ms(load) } else { 0 };
        let Some(range) = self.visible_range(load.after - margin, load.until) else { return Ok(()) };
        let mut value_kinds = self.value_kinds(selected, range).await?;
        match load.usage.demand {
            Some(demand) => {
                if let Some(warning) = value_kinds::apply_demand(&mut value_kinds, demand)? {
                    self.warn(warning);
                }
            }
            None if value_kinds.values().all(|value_kind| *value_kind == AmountOrState::Amount) => {
                return self.add(all, self.load_metric(selected, load).await?);
            }
            None => {}
        }
        for (id, value_kind) in value_kinds {
            let selector = selected.selector.clone().with_equal(label_name::PROFILE_TYPE, &id);
            let selected = SelectedMetric { selector, ..selected.clone() };
            let part = match (ProfileType::parse(&id), value_kind) {
                (_, AmountOrState::State)
                    if load.usage.demand.is_some_and(|demand| demand.value_kind == AmountOrState::Amount) =>
                {
                    self.load_metric(&selected, load).await?
                }
                (Ok(kind), AmountOrState::State) => Box::pin(self.states(&selected, &kind, load)).await?,
                (Ok(kind), AmountOrState::Amount) if load.usage.is_rate => {
                    Box::pin(self.rates(&selected, &kind, load)).await?
                }
                (Ok(kind), AmountOrState::Amount) if load.usage.demand.is_some() => {
                    Box::pin(self.increases(&selected, &kind, load)).await?
                }
                _ => self.load_metric(&selected, load).await?,
            };
            self.add(all, part)?;
        }
        Ok(())
    }

    fn add(&self, all: &mut Vec<SeriesWithSamples>, part: Vec<SeriesWithSamples>) -> Result<(), StatusError> {
        all.extend(part);
        check_sample_limit(all.iter().map(|series| series.points.len()).sum(), self.api.samples_max)
    }

    /// Reads the stored values of one metric. The series are chosen by `selected`; the matchers in `load` are ignored.
    pub(super) async fn load_metric(
        &self,
        selected: &SelectedMetric,
        load: &SampleLoadRequest,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        self.load_processes(selected, load, None).await
    }

    /// Like [`Self::load_metric`], but only for the pushes that pass the filter `processes`.
    async fn load_processes(
        &self,
        selected: &SelectedMetric,
        load: &SampleLoadRequest,
        processes: Option<Arc<ProcessFilter>>,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let Some(selection) = self.selection(selected, load) else { return Ok(Default::default()) };
        let names = self.group_by(selected.metric, load, &selection, BTreeSet::new()).await?;
        self.read(selected, load, selection, processes, &names).await
    }

    /// Reads one value per series and time bucket. The first point is dropped, because it only covers the time before the requested range.
    /// `names` lists the labels to group by, each with its name in storage and its name in PromQL.
    async fn read(
        &self,
        selected: &SelectedMetric,
        load: &SampleLoadRequest,
        selection: Selection,
        processes: Option<Arc<ProcessFilter>>,
        names: &[(String, String)],
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let filter = SampleFilter { processes, ..SampleFilter::default() };
        if selected.metric.has_function() {
            return self.functions(selected, load, selection, filter, names).await;
        }
        let query = TimeSeriesQuery {
            selection,
            filter,
            kind: kind::TimeSeries {
                group_by: names.iter().map(|(stored, _)| stored.clone()).collect(),
                step_ms: load.bucket_ms,
                exemplars: ExemplarKind::None,
            },
        };
        let first = query.selection.range.start();
        let answer: Vec<PartialTimeSeries> = self.api.frontend.execute(&self.request, Query::from(query)).await?;
        let series = answer.into_iter().map(|part| series(selected.metric, names, part, first));
        Ok(series.filter(|series| !series.points.is_empty()).collect())
    }

    /// Returns the part of an inclusive range that is within the look-back limit, if there is one.
    fn visible_range(&self, start: i64, end: i64) -> Option<TimeRange> {
        let lookback = self.request.limits.widest.lookback;
        let oldest = if lookback.is_zero() { start } else { self.api.frontend.now().before(lookback).0 };
        TimeRange::new(TimestampMs(start.max(oldest)), TimestampMs(end)).ok()
    }

    /// Returns the selection of profiles to read for `load`. It starts one time bucket early, and the caller discards that bucket. The
    /// reason is that the first bucket of a storage query includes its start time, whereas PromQL buckets do not.
    ///
    /// Buckets that are partly older than the look-back limit are left out. Returns `None` if the whole range is older.
    fn selection(&self, selected: &SelectedMetric, load: &SampleLoadRequest) -> Option<Selection> {
        self.request.notices.record_cut(self.request.find_cut(load.after, load.until));
        let lookback = self.request.limits.widest.lookback;
        let mut after = load.after;
        if !lookback.is_zero() {
            let oldest = self.api.frontend.now().before(lookback).0;
            if oldest > load.until {
                return None;
            }
            let buckets = (load.until - oldest + 1) / load.bucket_ms;
            after = after.max(load.until - buckets * load.bucket_ms);
        }
        let range = TimeRange::new(TimestampMs(after), TimestampMs(load.until)).ok()?;
        Some(selection_of(selected, range))
    }

    /// Returns the labels by which the result must be grouped into series, each with its name in storage and its name in PromQL.
    ///
    /// `known` has stored label names that the caller has already found. Listing the labels here could miss them, because that ignores
    /// profiles without samples.
    async fn group_by(
        &self,
        metric: Metric,
        load: &SampleLoadRequest,
        selection: &Selection,
        known: BTreeSet<String>,
    ) -> Result<Vec<(String, String)>, StatusError> {
        let mut names: Vec<(String, String)> = match &load.labels {
            LabelsToKeep::Only(shown) => {
                let stored = shown.iter().filter(|name| !metric.is_function_label(name));
                let stored = stored.map(|name| (metric.stored_name(name).to_owned(), name.clone()));
                stored.filter(|(stored, _)| metric.exposed_name(stored).is_some()).collect()
            }
            LabelsToKeep::All | LabelsToKeep::AllBut(_) => {
                let found: BTreeSet<String> =
                    self.api.frontend.execute(&self.request, Query::new(selection.clone(), kind::LabelNames)).await?;
                let unwanted = match &load.labels {
                    LabelsToKeep::AllBut(names) => names.as_slice(),
                    _ => &[],
                };
                let shown =
                    found.into_iter().chain(known).filter_map(|stored| Some((metric.exposed_name(&stored)?, stored)));
                let wanted = shown.filter(|(shown, _)| !unwanted.contains(shown));
                wanted.map(|(shown, stored)| (stored, shown)).collect()
            }
        };
        names.sort();
        names.dedup();
        if names.len() > LABELS_MAX {
            return Err(StatusError::resource_exhausted(format!(
                "the series that the query selects have more than {LABELS_MAX} different label names, which is the limit. Select fewer series, or keep only the labels that you need, for example with `sum by (service_name)`"
            )));
        }
        Ok(names)
    }
}

/// Builds the selection of the profiles that a selector matches within a range.
pub(crate) fn selection_of(selected: &SelectedMetric, range: TimeRange) -> Selection {
    let types = selected.selector.matchers().iter().filter(|matcher| matcher.name() == label_name::PROFILE_TYPE);
    let exact = types.filter(|matcher| matcher.op() == flamelake_model::selector::MatchOp::Equal);
    // An exact profile type lets the planner skip the blocks that lack it.
    let profile_type = exact.filter_map(|matcher| ProfileType::parse(matcher.value()).ok()).next();
    Selection { profile_type, selector: selected.selector.clone(), range }
}

/// Converts a time series from ingesters and store-gateways to a PromQL series. Points at or before the timestamp `first` are dropped.
fn series(
    metric: Metric,
    names: &[(String, String)],
    part: PartialTimeSeries,
    first: TimestampMs,
) -> SeriesWithSamples {
    let labels = names.iter().zip(part.group).filter_map(|((_, shown), value)| Some((shown, value?)));
    let points = part.points.into_iter().filter(|point| point.timestamp > first);
    SeriesWithSamples {
        name: Some(metric.name().into()),
        labels: Labels::from_pairs(labels),
        points: points.map(|point| (point.timestamp.0, point.sum as f64)).collect(),
        layout: PointRepresentation::Samples,
    }
}
