//! Totals over time: sums profiles into buckets, grouped by label values, with exemplars on request.
//!
//! A bucket is identified by its right edge `t` and covers `(t - step, t]`. The first one covers `[start - step, start]`
//! (docs/compatibility/query.md#time-series). Times are compared in whole milliseconds.

mod points;

use std::collections::{HashMap, HashSet};

use flamelake_model::query::{ExemplarKind, PartialTimeSeries, Query, QueryStats, SampleFilter, Selection, kind};
use flamelake_model::rows::{ProfileRow, SeriesLabelsAndTimeRange};
use flamelake_model::{Label, ProfileId, hourly, is_gauge_profile_type, is_gauge_series};
use foldhash::fast::RandomState;

use self::points::GroupPoints;
use crate::bounds::{check_exemplar_candidates, check_points};
use crate::call_site::CallSite;
use crate::grid::TimeGrid;
use crate::labels::sampling_annotation;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select_series};
use crate::stack_filter::function_tree;
use crate::stack_sums::unknown_stack_error;
use crate::{ProfileSource, ProfileSourceError, QueryContext};
use flamelake_runtime::yield_to_other_tasks;

/// Returns one time series for each combination of `group_by` label values, sorted by those values.
pub(crate) async fn query_time_series(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::TimeSeries,
    context: &QueryContext,
    stats: &mut QueryStats,
) -> Result<Vec<PartialTimeSeries>, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let mut buckets = Buckets::new(&query.selection, kind);
    for partition in select_series(source, &filter).await? {
        buckets.start_partition(&partition);
        if query.filter.may_drop_stacks() {
            sum_samples(source, &partition, &filter, &query.filter, context, &mut buckets, stats).await?;
        } else {
            sum_profiles(source, &partition, &filter, &mut buckets, stats).await?;
        }
    }
    Ok(buckets.finish())
}

/// Adds the totals of profiles, without reading samples.
async fn sum_profiles(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SeriesFilter<'_>,
    buckets: &mut Buckets<'_>,
    stats: &mut QueryStats,
) -> Result<(), ProfileSourceError> {
    for series in partition.series.chunks(SERIES_PER_CALL) {
        let mut sink = |series: u32, profiles: &[ProfileRow]| {
            stats.profiles += profiles.len() as u64;
            profiles.iter().for_each(|profile| buckets.add(series, profile, profile.total));
        };
        source.profiles(partition.part, series, filter.from, filter.to, &mut sink).await?;
        buckets.check()?;
        yield_to_other_tasks().await;
    }
    Ok(())
}

/// Adds the samples whose stacks start with the required call path and pass the stack filter. A profile without any such sample is not
/// counted.
async fn sum_samples(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    filter: &SeriesFilter<'_>,
    sample_filter: &SampleFilter,
    context: &QueryContext,
    buckets: &mut Buckets<'_>,
    stats: &mut QueryStats,
) -> Result<(), ProfileSourceError> {
    let symbols = function_tree(source, partition, sample_filter, false, context).await?;
    let site = CallSite::resolve(&*symbols, &sample_filter.call_site);
    if site.rejects_all() {
        return Ok(());
    }
    let rows = RowFilter::new(&SampleFilter::default());
    let stacks = symbols.stack_count();
    let mut in_range = true;
    for series in partition.series.chunks(SERIES_PER_CALL) {
        let mut sink = |batch: flamelake_model::rows::SampleBatch<'_>| {
            for profile in batch.profiles {
                stats.profiles += 1;
                stats.samples += u64::from(profile.samples_end.saturating_sub(profile.samples_start));
                let mut sum = None;
                rows.for_each_sample(&batch, profile, |stack, value| {
                    in_range &= stack < stacks;
                    let node = if stack < stacks { symbols.function_node(stack) } else { 0 };
                    if node != 0 && site.accepts(node) {
                        sum = Some(sum.unwrap_or(0_i64).wrapping_add(value));
                    }
                });
                if let Some(sum) = sum {
                    buckets.add(batch.series, profile, sum);
                }
            }
        };
        source.samples(partition.part, series, filter.from, filter.to, rows.columns(), &mut sink).await?;
        buckets.check()?;
        yield_to_other_tasks().await;
    }
    if in_range { Ok(()) } else { Err(unknown_stack_error(source)) }
}

/// Collects the points of a time series query for each combination of `group_by` label values (a group). It also holds the lookup tables
/// for the series of the current partition.
struct Buckets<'a> {
    query: &'a kind::TimeSeries,
    grid: TimeGrid,
    groups: HashMap<Vec<Option<String>>, usize>,
    points: Vec<GroupPoints>,
    /// The series of the current partition.
    entries: std::sync::Arc<[SeriesLabelsAndTimeRange]>,
    /// For each selected series, the index of its combination of `group_by` label values.
    group_of: HashMap<u32, usize, RandomState>,
    /// For each selected series whose profiles were kept by a sampling rule at ingestion, the annotation that tells clients which rule it
    /// was.
    annotation_of: HashMap<u32, Label>,
    /// Whether the query's profile type measures a state (a gauge, such as memory in use) rather than an amount per period.
    all_states: bool,
    /// The series of the current partition that measure a gauge, such as memory in use. A gauge is averaged, so its profiles must be
    /// counted correctly. One profile can be split into several of these series by labels on its samples, but must be counted only once.
    states: HashSet<u32, RandomState>,
    /// Ensures that a gauge profile, such as memory in use, is counted once even if it is split into several stored series. The key is the
    /// index of a result series and a profile id. The value is the first stored series in which that profile was seen. Only rows of that
    /// series increase the number of profiles.
    ///
    /// If a retried push was stored twice, the profile occurs twice in that series. Both its value and its count are then doubled. One map
    /// per partition is enough, because all series of a profile are in the same partition.
    counted: HashMap<(usize, ProfileId), u32, RandomState>,
    /// Whether each row of the partition is the sum of an hour of profiles. Such a row counts as the number of profiles that it sums, and
    /// is never returned as an exemplar (an example profile).
    is_hourly: bool,
    /// Whether the query requests exemplars.
    exemplars: bool,
}

impl<'a> Buckets<'a> {
    fn new(selection: &Selection, query: &'a kind::TimeSeries) -> Self {
        Self {
            query,
            grid: TimeGrid::new(selection.range, query.step_ms),
            groups: HashMap::new(),
            points: Vec::new(),
            entries: std::sync::Arc::new([]),
            group_of: HashMap::default(),
            annotation_of: HashMap::new(),
            all_states: selection.profile_type.as_ref().is_some_and(|kind| is_gauge_profile_type(&kind.to_string())),
            states: HashSet::default(),
            counted: HashMap::default(),
            is_hourly: false,
            exemplars: query.exemplars == ExemplarKind::Individual,
        }
    }

    /// Prepares for the next partition: clears the lookup tables, and assigns each selected series to a result series by its `group_by`
    /// labels.
    fn start_partition(&mut self, partition: &SelectedPartition) {
        self.entries = partition.entries.clone();
        self.is_hourly = hourly::is_series_of_hourly_sums(&self.entries[0].labels);
        self.group_of.clear();
        self.annotation_of.clear();
        self.states.clear();
        self.counted.clear();
        self.group_of.reserve(partition.series.len());
        for &series in &partition.series {
            let labels = &self.entries[series as usize].labels;
            let key = self.query.group_by.iter().map(|name| labels.get(name).map(str::to_owned)).collect();
            let next = self.groups.len();
            let group = *self.groups.entry(key).or_insert(next);
            if group == next {
                self.points.push(GroupPoints::default());
            }
            self.group_of.insert(series, group);
            if self.all_states || is_gauge_series(labels) {
                self.states.insert(series);
            }
            if let Some(annotation) = sampling_annotation(labels) {
                self.annotation_of.insert(series, annotation);
            }
        }
    }

    fn add(&mut self, series: u32, profile: &ProfileRow, value: i64) {
        let (Some(&group), Some(bucket)) = (self.group_of.get(&series), self.grid.bucket(profile.time_ns)) else {
            return;
        };
        let points = &mut self.points[group];
        let is_new =
            !self.states.contains(&series) || *self.counted.entry((group, profile.id)).or_insert(series) == series;
        points.add(bucket, value, u64::from(is_new) * hourly::summarise_pushes_in_row(profile, self.is_hourly).pushes);
        if let Some(annotation) = self.annotation_of.get(&series) {
            points.annotate(bucket, annotation);
        }
        if self.exemplars && !self.is_hourly {
            points.add_exemplar_candidate(bucket, profile, value, &self.entries[series as usize].labels);
        }
    }

    fn check(&self) -> Result<(), ProfileSourceError> {
        check_points(self.points.iter().map(GroupPoints::len).sum())?;
        check_exemplar_candidates(self.points.iter().map(GroupPoints::candidate_count).sum())
    }

    fn finish(mut self) -> Vec<PartialTimeSeries> {
        let mut series: Vec<PartialTimeSeries> = self
            .groups
            .into_iter()
            .map(|(group, at)| {
                let points = std::mem::take(&mut self.points[at]).finish(&self.grid, &self.query.group_by);
                PartialTimeSeries { group, points }
            })
            .filter(|series| !series.points.is_empty())
            .collect();
        series.sort_by(|left, right| left.group.cmp(&right.group));
        series
    }
}
