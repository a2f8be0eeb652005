//! Totals over time: sums profiles into buckets, grouped by label values, with exemplars on request.
//!
//! A bucket is identified by its right edge `t` and covers `(t - step, t]`. The first one covers `[start - step, start]`
//! (docs/compatibility/query.md#time-series). Times are compared in whole milliseconds.

mod points;

use std::collections::HashMap;

use flamelake_model::rows::{ProfileRow, SeriesLabelsAndTimeRange};
use flamelake_model::{ProfileId, hourly};
use flamelake_query_model::query::{ExemplarKind, PartialTimeSeries, Query, QueryStats, SampleFilter, Selection, kind};
use flamelake_runtime::yield_to_other_tasks;
use foldhash::fast::RandomState;

use self::points::GroupPoints;
use crate::bounds::{check_exemplar_candidates, check_points};
use crate::call_site::CallSite;
use crate::grid::TimeGrid;
use crate::groups::{Groups, NumberBySeries};
use crate::labels::sampling_annotation;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select_series};
use crate::stack_filter::function_tree;
use crate::stack_sums::unknown_stack_error;
use crate::{ProfileSource, ProfileSourceError, QueryContext};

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
            buckets.add(series, profiles.iter().map(|profile| (profile, profile.total)));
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
                    buckets.add(batch.series, [(profile, sum)]);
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
    groups: Groups<'a>,
    points: Vec<GroupPoints>,
    /// The series of the current partition.
    entries: std::sync::Arc<[SeriesLabelsAndTimeRange]>,
    group_of: NumberBySeries,
    /// Ensures that a gauge profile, such as memory in use, is counted once even if it is split into several stored series. The key is the
    /// index of a result series and a profile id. The value is the first stored series in which that profile was seen. Only rows of that
    /// series increase the number of profiles.
    ///
    /// If a retried push was stored twice, the profile occurs twice in that series. Both its value and its count are then doubled. One map
    /// per partition is enough, because all series of a profile are in the same partition.
    counted: HashMap<(u32, ProfileId), u32, RandomState>,
    /// Whether the query requests exemplars.
    exemplars: bool,
}

impl<'a> Buckets<'a> {
    fn new(selection: &Selection, query: &'a kind::TimeSeries) -> Self {
        Self {
            query,
            grid: TimeGrid::new(selection.range, query.step_ms),
            groups: Groups::new(&query.group_by),
            points: Vec::new(),
            entries: std::sync::Arc::new([]),
            group_of: NumberBySeries::default(),
            counted: HashMap::default(),
            exemplars: query.exemplars == ExemplarKind::Individual,
        }
    }

    fn start_partition(&mut self, partition: &SelectedPartition) {
        self.entries = partition.entries.clone();
        self.group_of = self.groups.resolve(partition);
        self.points.resize_with(self.groups.count(), GroupPoints::default);
        self.counted.clear();
    }

    /// Adds profiles of one series, each with its value.
    fn add<'r>(&mut self, series: u32, profiles: impl IntoIterator<Item = (&'r ProfileRow, i64)>) {
        let Some(group) = self.group_of.get(series) else { return };
        let SeriesLabelsAndTimeRange { labels, properties, .. } = &self.entries[series as usize];
        let points = &mut self.points[group as usize];
        let annotation = properties.has_sampling_rule.then(|| sampling_annotation(labels)).flatten();
        for (profile, value) in profiles {
            let Some(bucket) = self.grid.bucket(profile.time_ns) else { continue };
            let is_new = !properties.is_gauge || *self.counted.entry((group, profile.id)).or_insert(series) == series;
            let pushes = hourly::summarise_pushes_in_row(profile, properties.is_hourly).pushes;
            points.add(bucket, value, u64::from(is_new) * pushes);
            if let Some(annotation) = &annotation {
                points.annotate(bucket, annotation);
            }
            // The sum of an hour is not an example of a profile.
            if self.exemplars && !properties.is_hourly {
                points.add_exemplar_candidate(bucket, profile, value, labels);
            }
        }
    }

    fn check(&self) -> Result<(), ProfileSourceError> {
        check_points(self.points.iter().map(GroupPoints::len).sum())?;
        check_exemplar_candidates(self.points.iter().map(GroupPoints::candidate_count).sum())
    }

    fn finish(self) -> Vec<PartialTimeSeries> {
        let finish = |(group, points): (_, GroupPoints)| PartialTimeSeries {
            group,
            points: points.finish(&self.grid, &self.query.group_by),
        };
        let mut series: Vec<_> = self.groups.into_values().into_iter().zip(self.points).map(finish).collect();
        series.retain(|series| !series.points.is_empty());
        series.sort_by(|left, right| left.group.cmp(&right.group));
        series
    }
}
