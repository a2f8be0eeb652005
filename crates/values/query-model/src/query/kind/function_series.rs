//! The values of functions over time.

use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::{StatusError, TimeRange, TimestampMs, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::function_series::FunctionSeriesResult;
use crate::query::result::{ITEM_BYTES, LABELS_BYTES, Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Reads the self value and the total of functions in time buckets.
#[derive(Clone, Debug, Hash)]
pub struct FunctionSeries {
    /// The functions that get a series. The total over all functions is not restricted by this.
    pub functions: FunctionSelector,
    /// The labels to group by, each once, in the order of the request.
    pub group_by: Vec<String>,
    /// The width of a time bucket, at least 1. The buckets are those of a [`TimeSeries`](super::TimeSeries).
    pub step_ms: i64,
}

impl FunctionSeries {
    /// Returns the time of the series' point, if it has only one.
    pub fn find_only_point(&self, selection: &Selection) -> Option<TimestampMs> {
        Some(selection.last_point_time(self.step_ms)).filter(|last| *last == selection.range.start())
    }
}

impl QueryKind for FunctionSeries {
    type Result = FunctionSeriesResult;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::SumsOverTime(self)
    }

    fn scan_time_range(&self, selection: &Selection, filter: &SampleFilter) -> (TimestampNs, TimestampNs) {
        let from = selection.first_bucket_start(self.step_ms);
        let to = selection.last_point_time(self.step_ms).last_ns_of_millisecond();
        filter.within.map_or((from, to), |within| (from.max(within.start_ns()), to.min(within.end_ns())))
    }

    fn group_by(&self) -> &[String] {
        &self.group_by
    }

    fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query> {
        // A dashboard whose range moves by whole steps keeps its key. Only the step and the offset of the points within it affect the answer,
        // and for a single point not even these.
        let step_ms = if self.find_only_point(selection).is_some() { 0 } else { self.step_ms };
        let phase_ms = selection.range.start().0.rem_euclid(step_ms.max(1));
        // A first profile on the boundary of two buckets belongs to one or the other, depending on the start that the key omits.
        if step_ms > 0 && blocks.range.start().0.rem_euclid(step_ms) == phase_ms {
            return None;
        }
        let mut key = blocks.clip(selection, filter, Self { step_ms, ..self.clone() });
        key.selection.range = TimeRange::since(TimestampMs(phase_ms));
        key.filter.within = Some(blocks.range);
        Some(key)
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        FunctionSeriesResult::default()
    }

    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>) {
        tenant.fill_groups(&self.group_by, result.functions.iter_mut().map(|series| &mut series.group));
        tenant.fill_groups(&self.group_by, result.totals.iter_mut().map(|series| &mut series.group));
    }
}

impl Part for FunctionSeriesResult {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        Self::merge(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_points_in_function_series(self.count_points())
    }

    fn memory_bytes(&self) -> usize {
        self.functions.len() * LABELS_BYTES + self.count_points() * ITEM_BYTES / 2
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }
}

impl Query<FunctionSeries> {
    /// Returns the timestamp of the last point. Points are `step_ms` apart, from the start of the time range to at most its end.
    pub fn last_point_time(&self) -> TimestampMs {
        self.selection.last_point_time(self.kind.step_ms)
    }

    /// Returns a copy of this query with one time bucket that spans all the original buckets. For example, a query from 100 to 130 with a
    /// step of 10 gets one bucket from 90 to 130. It starts at 90 because the first original bucket ends at 100.
    #[must_use]
    pub fn with_steps_merged_into_one(&self) -> Self {
        let last = self.last_point_time();
        let length = last.0.saturating_sub(self.selection.range.start().0);
        self.over(last, last, length.saturating_add(self.kind.step_ms))
    }

    /// Returns a query whose time buckets are `step_ms` long and entirely inside the time range. If the range is shorter than `step_ms`, it
    /// becomes one bucket.
    ///
    /// Buckets are aligned to the end of the range, so the newest profiles always count. A remainder of less than one bucket at the start
    /// is left out.
    #[must_use]
    pub fn with_time_steps_inside_range(&self, step_ms: i64) -> Self {
        let start = self.selection.range.start();
        let end = self.selection.range.end();
        let length = end.0.saturating_sub(start.0).max(1);
        let step_ms = step_ms.clamp(1, length);
        let first = end.0.saturating_sub((length / step_ms - 1) * step_ms);
        self.over(TimestampMs(first), end, step_ms)
    }

    /// Returns a query that sums exactly the profiles of this query's time range into a single time bucket.
    #[must_use]
    pub fn with_one_step_covering_range(&self) -> Self {
        let start = self.selection.range.start();
        let end = self.selection.range.end();
        self.clipped(end, end.0.saturating_sub(start.0).max(1))
    }

    /// Returns a query that reads exactly the profiles of this query's time range. Its time buckets start at multiples of `step_ms`. The
    /// timestamp of a point is the last millisecond of its bucket.
    #[must_use]
    pub fn with_aligned_buckets(&self, step_ms: i64) -> Self {
        let start = self.selection.range.start().0;
        let step_ms = step_ms.max(1);
        self.clipped(TimestampMs(start.saturating_add(step_ms - 1 - start.rem_euclid(step_ms))), step_ms)
    }

    /// Returns a copy of this query that reads exactly the profiles in the requested time range, with the same bucket boundaries. For
    /// example, a query from 100 to 135 with a step of 10 no longer reads profiles before 100. It also gains a point at 140, for the
    /// profiles between 130 and 135.
    ///
    /// A query whose start equals its end is returned unchanged, because it can only mean the one bucket that ends at that time.
    #[must_use]
    pub fn clipped_to_time_range(&self) -> Self {
        let range = self.selection.range;
        if range.start() == range.end() { self.clone() } else { self.clipped(range.start(), self.kind.step_ms) }
    }

    /// Returns a query that reads only the profiles of this query's time range. Its time buckets end at `first`, `first + step_ms` and so
    /// on.
    fn clipped(&self, first: TimestampMs, step_ms: i64) -> Self {
        let rest = u64::try_from(self.selection.range.end().0.saturating_sub(first.0)).unwrap_or(0);
        let step = step_ms.max(1).unsigned_abs();
        let last = first.0.saturating_add_unsigned(rest.div_ceil(step) * step);
        let mut query = self.over(first, TimestampMs(last), step_ms);
        query.filter.within = Some(self.selection.range);
        query
    }

    fn over(&self, start: TimestampMs, end: TimestampMs, step_ms: i64) -> Self {
        let range = TimeRange::new(start, end).unwrap_or(self.selection.range);
        let mut query = self.clone();
        query.selection.range = range;
        query.kind.step_ms = step_ms;
        query
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::selector::Selector;

    use super::*;
    use crate::query::FunctionSeriesQuery;

    #[test]
    fn grids_of_the_same_question() {
        let range = |start, end| TimeRange::new(TimestampMs(start), TimestampMs(end)).unwrap();
        let query = |start, end, step_ms| FunctionSeriesQuery {
            selection: Selection { profile_type: None, selector: Selector::all(), range: range(start, end) },
            filter: SampleFilter::default(),
            kind: FunctionSeries { functions: FunctionSelector::All, group_by: Vec::new(), step_ms },
        };
        let text = |query: FunctionSeriesQuery| {
            let (from, to) = Query::from(query.clone()).scan_time_range();
            format!("{}..{} by {}", from.to_ms(), to.to_ms(), query.kind.step_ms)
        };
        assert_eq!(text(query(100, 135, 10)), "90..130 by 10");
        assert_eq!(text(query(100, 135, 10).with_steps_merged_into_one()), "90..130 by 40");
        assert_eq!(query(100, 135, 10).with_steps_merged_into_one().last_point_time(), TimestampMs(130));
        assert_eq!(text(query(100, 135, 7).with_time_steps_inside_range(10)), "105..135 by 10");
        assert_eq!(text(query(100, 135, 7).with_time_steps_inside_range(i64::MAX)), "100..135 by 35");
        assert_eq!(text(query(100, 100, 7).with_time_steps_inside_range(5)), "99..100 by 1");
        let points =
            |query: FunctionSeriesQuery| (query.selection.range.start().0, query.last_point_time().0, text(query));
        assert_eq!(points(query(100, 135, 10).clipped_to_time_range()), (100, 140, "100..135 by 10".to_owned()));
        assert_eq!(points(query(100, 130, 10).clipped_to_time_range()), (100, 130, "100..130 by 10".to_owned()));
        assert_eq!(points(query(100, 100, 10).clipped_to_time_range()), (100, 100, "90..100 by 10".to_owned()));
        assert_eq!(points(query(103, 130, 7).with_aligned_buckets(10)), (109, 139, "103..130 by 10".to_owned()));
        assert_eq!(points(query(103, 103, 7).with_one_step_covering_range()), (103, 103, "103..103 by 1".to_owned()));
    }
}
