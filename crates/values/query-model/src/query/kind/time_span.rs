//! The times of the first and the last profile.

use flamelake_model::{StatusError, TimeRange, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Finds the times of the first and the last profile. The selection may be applied only roughly, if that is cheaper.
#[derive(Clone, Copy, Debug, Hash)]
pub struct TimeSpan;

impl QueryKind for TimeSpan {
    type Result = Option<TimeRange>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Metadata
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.range.start_ns(), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &[]
    }

    fn to_cache_key(&self, _: &Selection, _: &SampleFilter, _: CachedBlocks) -> Option<Query> {
        None
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        None
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for Option<TimeRange> {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        *self = TimeRange::covering_both(*self, part);
        Ok(())
    }

    fn check_size(&self, _: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    fn is_cheap_to_merge(&self) -> bool {
        true
    }
}
