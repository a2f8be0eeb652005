//! The table of functions.

use flamelake_call_tree::table::FunctionTable;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{CHEAP_ITEMS_MAX, Merging, Part};
use crate::query::{Query, Reads, SumDetail};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Reads the self value and the total of functions over the whole range.
#[derive(Clone, Debug, Hash)]
pub struct Table {
    /// The functions to list.
    pub functions: FunctionSelector,
    /// Whether each service gets rows of its own.
    pub is_by_service: bool,
}

impl QueryKind for Table {
    type Result = FunctionTable;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Sums(SumDetail::Functions)
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.range.start_ns(), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &[]
    }

    fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query> {
        Some(blocks.clip(selection, filter, self.clone()))
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        FunctionTable::default()
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for FunctionTable {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        Self::merge(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_points_in_function_series(self.count_rows())
    }

    fn memory_bytes(&self) -> usize {
        Self::memory_bytes(self)
    }

    fn is_cheap_to_merge(&self) -> bool {
        self.count_rows() <= CHEAP_ITEMS_MAX
    }

    /// Packed rows are merged into a new array.
    fn estimate_merge_bytes(all_bytes: usize, _: usize) -> usize {
        all_bytes
    }
}
