//! Totals over time: sums profiles into buckets, grouped by label values, with exemplars on request.
//!
//! A bucket is identified by its right edge `t` and covers `(t - step, t]`. The first one covers `[start - step, start]`
//! (docs/compatibility/query.md#time-series). Times are compared in whole milliseconds.

mod points;
mod values;

use std::cmp::Reverse;
use std::collections::HashMap;

use flamelake_model::rows::{ProfileRow, SeriesLabelsAndTimeRange};
use flamelake_model::{ProfileId, hourly};
use flamelake_query_model::query::{ExemplarKind, PartialTimeSeries, Query, QueryStats, kind};
use flamelake_runtime::boxed;
use foldhash::fast::RandomState;

use self::points::GroupPoints;
use self::values::ProfileValues;
use crate::bounds::{check_exemplars, check_points};
use crate::grid::TimeGrid;
use crate::groups::Groups;
use crate::labels::sampling_annotation;
use crate::select::{SERIES_PER_CALL, SeriesFilter, select_series};
use crate::service_series::{GroupedPartition, ServiceSeries, TimeSlice};
use crate::whole_profiles::WholeProfiles;
use crate::{ProfileSource, ProfileSourceError, QueryContext};

/// A query that reads samples uses slices that are this many times as large, because each slice decodes pages of every series.
const SAMPLES_SLICE_FACTOR: usize = if cfg!(test) { 1 } else { 16 };

/// Returns one time series for each combination of `group_by` label values, sorted by those values.
#[boxed]
pub(crate) async fn query_time_series(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::TimeSeries,
    context: &QueryContext,
    stats: &mut QueryStats,
) -> Result<Vec<PartialTimeSeries>, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let mut groups = Groups::new(&kind.group_by);
    let services = ServiceSeries::list(select_series(source, &filter).await?, &mut groups);
    let mut scan = Scan {
        source,
        query,
        filter: &filter,
        context,
        buckets: Buckets::new(TimeGrid::new(query.selection.range, kind.step_ms), groups.count()),
        stats,
    };
    for service in &services {
        match kind.exemplars {
            ExemplarKind::None => scan.sum(service).await?,
            ExemplarKind::Individual => scan.sum_with_exemplars(service, &kind.group_by).await?,
        }
    }
    Ok(scan.buckets.finish(groups))
}

/// One query on one source.
struct Scan<'a> {
    source: &'a dyn ProfileSource,
    query: &'a Query,
    filter: &'a SeriesFilter<'a>,
    context: &'a QueryContext,
    buckets: Buckets,
    stats: &'a mut QueryStats,
}

impl Scan<'_> {
    async fn sum(&mut self, service: &ServiceSeries) -> Result<(), ProfileSourceError> {
        let slice = service.find_whole_slice(self.filter);
        for partition in &service.partitions {
            let mut values =
                ProfileValues::new(self.source, &partition.selected, &self.query.filter, self.context).await?;
            self.read_slice(partition, &mut values, slice, None).await?;
        }
        Ok(())
    }

    async fn sum_with_exemplars(
        &mut self,
        service: &ServiceSeries,
        group_by: &[String],
    ) -> Result<(), ProfileSourceError> {
        let Self { source, query, filter, context, .. } = *self;
        let mut values = Vec::new();
        for partition in &service.partitions {
            values.push(ProfileValues::new(source, &partition.selected, &query.filter, context).await?);
        }
        let factor = if query.filter.may_drop_stacks() { SAMPLES_SLICE_FACTOR } else { 1 };
        let rows_max = WholeProfiles::choose_slice_rows(service) * factor;
        let slices = service.plan_slices(source, filter, <[ProfileRow]>::len, rows_max).await?;
        let largest = slices.iter().map(|slice| slice.size).max().unwrap_or(0);
        let _charge = context.memory.reserve(largest * WholeProfiles::ROW_BYTES).await;
        let mut profiles = WholeProfiles::default();
        for slice in slices {
            profiles.start_slice(slice.size);
            for (partition, values) in service.partitions.iter().zip(&mut values) {
                self.read_slice(partition, values, slice, Some(&mut profiles)).await?;
            }
            self.buckets.offer_exemplars(&profiles, group_by);
            self.buckets.check()?;
        }
        Ok(())
    }

    /// Adds the rows of a slice to the buckets, and to `profiles`.
    async fn read_slice<'s>(
        &mut self,
        partition: &'s GroupedPartition,
        values: &mut ProfileValues,
        slice: TimeSlice,
        mut profiles: Option<&mut WholeProfiles<'s>>,
    ) -> Result<(), ProfileSourceError> {
        let Self { source, buckets, stats, .. } = self;
        let selected = &partition.selected;
        buckets.counted.clear();
        for some in selected.series.chunks(SERIES_PER_CALL) {
            let mut sink = |number: u32, rows: &[ProfileRow]| {
                let Some(series) = partition.find(number) else { return };
                let entry = &selected.entries[number as usize];
                buckets.add(series.group, number, entry, rows);
                // The sum of an hour is not an example of a profile.
                if let Some(profiles) = profiles.as_mut().filter(|_| !entry.properties.is_hourly) {
                    profiles.add(series, rows);
                }
            };
            values.read(*source, some, slice, stats, &mut sink).await?;
            buckets.check()?;
        }
        Ok(())
    }
}

/// Collects the points of a time series query for each combination of `group_by` label values (a group).
struct Buckets {
    grid: TimeGrid,
    points: Vec<GroupPoints>,
    point_count: usize,
    exemplar_count: usize,
    /// Ensures that a gauge profile, such as memory in use, is counted once even if it is split into several stored series. The key is the
    /// index of a result series and a profile id. The value is the first stored series in which that profile was seen. Only rows of that
    /// series increase the number of profiles.
    ///
    /// If a retried push was stored twice, the profile occurs twice in that series. Both its value and its count are then doubled. The map
    /// covers one slice of one partition.
    counted: HashMap<(u32, ProfileId), u32, RandomState>,
}

impl Buckets {
    fn new(grid: TimeGrid, groups: usize) -> Self {
        let points = (0..groups).map(|_| GroupPoints::default()).collect();
        Self { grid, points, point_count: 0, exemplar_count: 0, counted: HashMap::default() }
    }

    /// Adds the totals of some profiles of one series.
    fn add(&mut self, group: u32, series: u32, entry: &SeriesLabelsAndTimeRange, profiles: &[ProfileRow]) {
        let SeriesLabelsAndTimeRange { labels, properties, .. } = entry;
        let points = &mut self.points[group as usize];
        let points_before = points.len();
        let annotation = properties.has_sampling_rule.then(|| sampling_annotation(labels)).flatten();
        for (bucket, run) in self.grid.split_by_bucket(profiles) {
            let mut sum = 0_i64;
            let mut pushes = 0;
            for profile in run {
                sum = sum.wrapping_add(profile.total);
                if !properties.is_gauge || *self.counted.entry((group, profile.id)).or_insert(series) == series {
                    pushes += hourly::summarise_pushes_in_row(profile, properties.is_hourly).pushes;
                }
            }
            points.add(bucket, sum, pushes);
            if let Some(annotation) = &annotation {
                points.annotate(bucket, annotation);
            }
        }
        self.point_count += points.len() - points_before;
    }

    /// Offers the profiles of a slice to their points. Neighbours mostly belong to the same point, so only the best of them is looked up.
    fn offer_exemplars(&mut self, profiles: &WholeProfiles<'_>, group_by: &[String]) {
        let mut rest = profiles.list();
        while let Some(first) = rest.first() {
            let Some(bucket) = self.grid.bucket(first.time_ns) else {
                rest = &rest[1..];
                continue;
            };
            let (from, to) = self.grid.bucket_bounds(bucket);
            let followers =
                rest[1..].iter().take_while(|it| it.group == first.group && (from.0..=to.0).contains(&it.time_ns));
            let run;
            (run, rest) = rest.split_at(1 + followers.count());
            let best = run
                .iter()
                .min_by_key(|it| (Reverse(it.value), u128::from_be_bytes(it.id.0), it.time_ns))
                .unwrap_or(first);
            let points = &mut self.points[best.group as usize];
            let is_first = points.offer_exemplar(bucket, best, || profiles.find_labels(best, group_by));
            self.exemplar_count += usize::from(is_first);
        }
    }

    fn check(&self) -> Result<(), ProfileSourceError> {
        check_points(self.point_count)?;
        check_exemplars(self.exemplar_count)
    }

    fn finish(self, groups: Groups<'_>) -> Vec<PartialTimeSeries> {
        let finish = |(group, points): (_, GroupPoints)| PartialTimeSeries { group, points: points.finish(&self.grid) };
        let mut series: Vec<_> = groups.into_values().into_iter().zip(self.points).map(finish).collect();
        series.retain(|series| !series.points.is_empty());
        series.sort_by(|left, right| left.group.cmp(&right.group));
        series
    }
}
