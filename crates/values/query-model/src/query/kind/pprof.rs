//! The export as one pprof profile.

use std::sync::Arc;

use flamelake_call_tree::top_k::PartialTopK;
use flamelake_model::{StatusError, TimestampNs};
pub use flamelake_pprof::{GoPgoOptions, PartialProfile};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{Merging, Part};
use crate::query::{Query, Reads, SumDetail};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Merges the selected profiles into one with a single sample type. The default keeps all stacks whole.
#[derive(Clone, Debug, Default, Hash)]
pub struct Pprof {
    /// How to trim the stacks for Go's profile-guided optimisation. If it is set, the filter's `call_site` is ignored.
    pub go_pgo: Option<GoPgoOptions>,
    /// The call paths that the final profile keeps. The rest of a stack may be replaced by a placeholder.
    pub shown: Option<Arc<PartialTopK>>,
}

impl QueryKind for Pprof {
    type Result = PartialProfile;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Sums(SumDetail::Locations)
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.range.start_ns(), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &[]
    }

    fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query> {
        // The shown paths change whenever the range moves.
        self.shown.is_none().then(|| blocks.clip(selection, filter, self.clone()))
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        PartialProfile::default()
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for PartialProfile {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        Self::merge(self, part).map_err(|why| {
            StatusError::internal(format!("internal error: the query failed because one part of its result could not be merged as a pprof profile; please report this. Cause: {why}"))
        })
    }

    fn check_size(&self, _: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        // A profile is no larger than the symbols from which it was built, and those have fitted into memory.
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        Self::memory_bytes(self)
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }
}
