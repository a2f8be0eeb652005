//! Reads the samples of PromQL queries from profiles.

mod functions;

use async_trait::async_trait;
use flamelake_model::query::{ExemplarKind, PartialQuery, PartialTimeSeries, SampleFilter, Selection, TimeSeriesQuery};
use flamelake_model::{Labels, ProfileType, StatusError, TimeRange, TimestampMs, label_name};
use flamelake_promql::{LabelProjection, LoadRequest, RangeSeries, SeriesSource, check_samples};

use super::metrics::{FUNCTION, Metric, SelectedMetric, select};
use crate::Querier;
use crate::service::{Answer, Caller};

/// The maximum number of labels that distinguish the series of one selector.
const LABELS_MAX: usize = 256;

/// The stored profiles of one caller's tenants, as a source of PromQL series.
#[derive(Debug)]
pub(crate) struct ProfileSource<'a> {
    pub(crate) querier: &'a Querier,
    pub(crate) caller: &'a Caller,
}

#[async_trait]
impl SeriesSource for ProfileSource<'_> {
    async fn load(&self, load: &LoadRequest) -> Result<Answer<Vec<RangeSeries>>, StatusError> {
        let (mut all, mut samples) = (Answer::<Vec<RangeSeries>>::default(), 0_usize);
        for selected in select(&load.matchers)? {
            let Answer { value, set_aside } = self.load_metric(&selected, load).await?;
            samples += value.iter().map(|series| series.points.len()).sum::<usize>();
            check_samples(samples, self.querier.promql_samples_max())?;
            all.value.extend(value);
            all.set_aside.extend(set_aside);
        }
        Ok(all)
    }
}

impl ProfileSource<'_> {
    /// Reads one metric. `selected` replaces the matchers of `load`.
    pub(super) async fn load_metric(
        &self,
        selected: &SelectedMetric,
        load: &LoadRequest,
    ) -> Result<Answer<Vec<RangeSeries>>, StatusError> {
        let Some(selection) = self.selection(selected, load) else { return Ok(Answer::default()) };
        let names = self.group_by(selected.metric, load, &selection).await?;
        if selected.metric.has_function() {
            let mut answer = self.functions(selected, load, selection, &names.value).await?;
            answer.set_aside.extend(names.set_aside);
            return Ok(answer);
        }
        let query = TimeSeriesQuery {
            selection,
            filter: SampleFilter::default(),
            group_by: names.value.iter().map(|(stored, _)| stored.clone()).collect(),
            step_ms: load.bucket_ms,
            exemplars: ExemplarKind::None,
        };
        let first = query.selection.range.start();
        let answer = self.querier.time_series(self.caller, query).await?;
        let series = answer.value.into_iter().map(|part| series(selected.metric, &names.value, part, first));
        let value = series.filter(|series| !series.points.is_empty()).collect();
        Ok(Answer { value, set_aside: answer.set_aside.into_iter().chain(names.set_aside).collect() })
    }

    /// Returns the profiles to read. The range starts one bucket early, because the first bucket of a grid is closed at both ends and has
    /// to be discarded.
    ///
    /// Buckets that are partly older than the look-back limit are left out. Returns `None` if the whole range is older.
    fn selection(&self, selected: &SelectedMetric, load: &LoadRequest) -> Option<Selection> {
        let lookback = self.querier.limits(self.caller).lookback;
        let mut after = load.after;
        if !lookback.is_zero() {
            let oldest = self.querier.now().before(lookback).0;
            if oldest > load.until {
                return None;
            }
            let buckets = (load.until - oldest + 1) / load.bucket_ms;
            after = after.max(load.until - buckets * load.bucket_ms);
        }
        let range = TimeRange::new(TimestampMs(after), TimestampMs(load.until)).ok()?;
        Some(selection_of(selected, range))
    }

    /// Returns the stored and the exposed name of each label that distinguishes the series.
    async fn group_by(
        &self,
        metric: Metric,
        load: &LoadRequest,
        selection: &Selection,
    ) -> Result<Answer<Vec<(String, String)>>, StatusError> {
        let mut names = Answer::<Vec<(String, String)>>::default();
        match &load.labels {
            LabelProjection::Only(shown) => {
                let stored = shown.iter().filter(|name| !(metric.has_function() && *name == FUNCTION));
                let stored = stored.map(|name| (metric.stored(name).to_owned(), name.clone()));
                names.value = stored.filter(|(stored, _)| metric.shown(stored).is_some()).collect();
            }
            LabelProjection::All | LabelProjection::AllBut(_) => {
                let found = self.querier.strings(self.caller, PartialQuery::LabelNames(selection.clone())).await?;
                names.set_aside = found.set_aside;
                let unwanted = match &load.labels {
                    LabelProjection::AllBut(names) => names.as_slice(),
                    _ => &[],
                };
                let shown = found.value.into_iter().filter_map(|stored| Some((metric.shown(&stored)?, stored)));
                let wanted = shown.filter(|(shown, _)| !unwanted.contains(shown));
                names.value = wanted.map(|(shown, stored)| (stored, shown)).collect();
            }
        }
        names.value.sort();
        names.value.dedup();
        if names.value.len() > LABELS_MAX {
            return Err(StatusError::resource_exhausted(format!(
                "the series have more than {LABELS_MAX} different labels: add matchers, or sum by some of them"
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

/// Converts one group to a series with its points after `first`.
fn series(metric: Metric, names: &[(String, String)], part: PartialTimeSeries, first: TimestampMs) -> RangeSeries {
    let labels = names.iter().zip(part.group).filter_map(|((_, shown), value)| Some((shown, value?)));
    let points = part.points.into_iter().filter(|point| point.timestamp > first);
    RangeSeries {
        name: Some(metric.name().into()),
        labels: Labels::from_pairs(labels),
        points: points.map(|point| (point.timestamp.0, point.sum as f64)).collect(),
    }
}
