//! The search for functions by name.

use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::function_index::FunctionSearchResult;
use crate::query::result::{LABELS_BYTES, Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Finds the functions whose names match, and the services that run them.
#[derive(Clone, Debug, Hash)]
pub struct FunctionSearch {
    /// The pattern that the names must match.
    pub functions: FunctionRegex,
    /// The number of functions to return. The first ones by name are kept.
    pub limit: usize,
}

impl QueryKind for FunctionSearch {
    type Result = FunctionSearchResult;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::FunctionNames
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

    fn empty_result(&self, limits: &ResultSizeLimits) -> Self::Result {
        FunctionSearchResult::with_occurrence_limit(self.limit, limits.function_occurrences)
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for FunctionSearchResult {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        Self::merge(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, is_final: bool) -> Result<(), StatusError> {
        // A part can still shrink. Merging may replace its names by earlier ones that fewer services run.
        if is_final { limits.check_function_places(self.count_function_service_pairs()) } else { Ok(()) }
    }

    fn memory_bytes(&self) -> usize {
        self.count_function_service_pairs() * LABELS_BYTES
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }
}
