//! The totals of profiles over time.

use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{CHEAP_ITEMS_MAX, ITEM_BYTES, LABELS_BYTES, Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};
use crate::time_series::{ExemplarKind, PartialTimeSeries, add_time_series, count_exemplars, count_points};

/// Adds up the totals of profiles in time buckets. Of the filter, only `call_site`, `stacks` and `within` apply.
#[derive(Clone, Debug, Hash)]
pub struct TimeSeries {
    /// The labels to group by, each once, in the order of the request.
    pub group_by: Vec<String>,
    /// The width of a time bucket, at least 1. The first bucket ends at the start of the range, and no bucket ends after the range. A bucket
    /// includes its end time. Only the first one also includes its start time.
    pub step_ms: i64,
    /// The exemplars to return.
    pub exemplars: ExemplarKind,
}

impl QueryKind for TimeSeries {
    type Result = Vec<PartialTimeSeries>;

    fn reads(&self, filter: &SampleFilter) -> Reads<'_> {
        if filter.may_drop_stacks() { Reads::StacksOfEachProfile } else { Reads::Totals }
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.first_bucket_start(self.step_ms), selection.last_point_time(self.step_ms).last_ns_of_millisecond())
    }

    fn group_by(&self) -> &[String] {
        &self.group_by
    }

    fn to_cache_key(&self, _: &Selection, _: &SampleFilter, _: CachedBlocks) -> Option<Query> {
        None
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        Vec::new()
    }

    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>) {
        tenant.fill_groups(&self.group_by, result.iter_mut().map(|series| &mut series.group));
        let exemplars = result.iter_mut().flat_map(|series| &mut series.points).flat_map(|point| &mut point.exemplar);
        tenant.add_to_exemplars(&self.group_by, exemplars.map(|exemplar| &mut exemplar.labels));
    }
}

impl Part for Vec<PartialTimeSeries> {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        add_time_series(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_time_series_point_count(count_points(self))?;
        limits.check_exemplar_count(count_exemplars(self))
    }

    fn memory_bytes(&self) -> usize {
        self.len() * LABELS_BYTES + (count_points(self) + count_exemplars(self)) * ITEM_BYTES
    }

    fn is_cheap_to_merge(&self) -> bool {
        let points = self.iter().flat_map(|series| &series.points).take(CHEAP_ITEMS_MAX + 1);
        points.map(|point| 1 + usize::from(point.exemplar.is_some())).sum::<usize>() <= CHEAP_ITEMS_MAX
    }
}
