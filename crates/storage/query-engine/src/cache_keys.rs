//! The keys of the values that the engine caches.

use flamelake_model::function_selector::FunctionRegex;
use flamelake_query_model::query::Query;
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_symbols::SymbolTableId;

use crate::result_cache::CacheKey;
use crate::source::PartitionContentId;

/// Describes the rows that were added up, and what was done to their stacks.
#[derive(Hash)]
pub(crate) struct PartitionSumKey {
    pub(crate) partition: PartitionContentId,
    /// Uploaded symbols can give the same rows other function names.
    pub(crate) symbols_version: Option<CacheKey>,
    /// Each selected series, with the first and the last nanosecond that was read.
    pub(crate) rows: Vec<(u32, i64, i64)>,
    pub(crate) call_site: Vec<String>,
    pub(crate) leaf_skips: Vec<FunctionRegex>,
    pub(crate) through: Option<String>,
    pub(crate) stacks: Option<(StackFilterKey, FrameGranularity)>,
    pub(crate) joins_addresses: bool,
}

/// Describes the symbols from which a tree was built, and the filter.
#[derive(Debug, Hash)]
pub struct TrieKey {
    pub(crate) symbols: SymbolTableId,
    pub(crate) stacks: Option<StackFilterKey>,
    /// `None` if the tree has no filter, or no names.
    pub(crate) granularity: Option<FrameGranularity>,
}

/// What a stack filter does in one service. Each key that has this adds the granularity if that matters.
#[derive(Debug, Hash)]
pub struct StackFilterKey {
    rules: String,
    /// The tenant's corrections to what counts as the service's own code.
    corrections: Option<String>,
}

impl StackFilterKey {
    pub(crate) fn new(stacks: &StackFilter, service: &str) -> Self {
        Self { rules: stacks.to_string(), corrections: stacks.corrections.get(service).map(ToString::to_string) }
    }
}

/// Describes what was computed from many blocks.
#[derive(Debug, Hash)]
pub struct BlocksKey {
    /// Stands for the blocks, and for the version of the symbols that were uploaded for them.
    pub blocks: CacheKey,
    /// The query, in the form of [`Query::to_cache_key`].
    pub query: Query,
}
