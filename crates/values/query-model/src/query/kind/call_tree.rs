//! The call tree, as the sums that make it up.

use flamelake_call_tree::top_k::{SumSet, TopKDemand};
use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{Merging, Part};
use crate::query::{Query, Reads, SumDetail};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// With fewer blocks than this, merging their sums for a cache does not pay. A flame graph is found as fast in the separate sums.
pub const MERGED_BLOCKS_MIN: usize = 4;

/// Reads the sums of a call tree. The default asks for all nodes.
#[derive(Clone, Debug, Default, Hash)]
pub struct CallTree {
    /// The nodes that another process must send.
    pub demand: TopKDemand,
}

impl QueryKind for CallTree {
    type Result = Box<SumSet>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Sums(SumDetail::Paths)
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.range.start_ns(), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &[]
    }

    fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query> {
        let is_worth = blocks.are_lasting && (blocks.count >= MERGED_BLOCKS_MIN || self.demand.requests_all_nodes());
        // The cache holds all nodes, so it serves any demand.
        is_worth.then(|| blocks.clip(selection, filter, Self::default()))
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        Box::new(SumSet::new(self.demand.clone()))
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for Box<SumSet> {
    fn merge(&mut self, part: Self, merging: &mut Merging<'_>) -> Result<(), StatusError> {
        self.append(*part, merging.limits.tree_bytes);
        Ok(())
    }

    fn check_size(&self, _: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        // Sums are no larger than the symbols from which they were built, and those have fitted into memory.
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        SumSet::memory_bytes(self)
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }
}
