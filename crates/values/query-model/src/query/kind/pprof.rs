//! The export as one pprof profile.

use std::sync::Arc;

use flamelake_call_tree::top_k::PartialTopK;
use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{Merging, Part};
use crate::query::{Query, Reads, SumDetail};
use crate::result_limits::{ResultSizeLimits, estimate_pprof_merge_bytes};
use crate::selection::{SampleFilter, Selection};

/// Merges the selected profiles into one with a single sample type. The default keeps all stacks whole.
#[derive(Clone, Debug, Default, Hash)]
pub struct Pprof {
    /// How to trim the stacks for Go's profile-guided optimisation. If it is set, the filter's `call_site` is ignored.
    pub go_pgo: Option<GoPgoOptions>,
    /// The call paths that the final profile keeps. The rest of a stack may be replaced by a placeholder.
    pub shown: Option<Arc<PartialTopK>>,
}

/// Options for trimming a pprof result for Go's profile-guided optimisation (PGO), from `StackTraceSelector.go_pgo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GoPgoOptions {
    /// Number of locations to keep at the leaf end of each stack; 0 = all.
    pub keep_locations: u32,
    /// If true, clears the line number of each leaf, so that samples in the same callee are merged.
    pub aggregate_callees: bool,
}

impl QueryKind for Pprof {
    type Result = Vec<u8>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Sums(SumDetail::Locations)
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
        Vec::new()
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for Vec<u8> {
    fn merge(&mut self, part: Self, merging: &mut Merging<'_>) -> Result<(), StatusError> {
        (merging.add_profile)(self, part)
    }

    fn check_size(&self, _: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        // A profile is no larger than the symbols from which it was built, and those have fitted into memory.
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.len()
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }

    /// A lone profile is not decoded.
    fn estimate_merge_bytes(all_bytes: usize, largest_bytes: usize) -> usize {
        if all_bytes > largest_bytes { estimate_pprof_merge_bytes(all_bytes) } else { 0 }
    }
}
