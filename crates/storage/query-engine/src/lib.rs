//! The query engine. It runs a query on one source of profiles: a block, or the rows in an ingester's memory. It selects series, filters
//! rows, aggregates by integer ids, and resolves names last.
//!
//! The engine does no I/O of its own, and does not know the API's message types. For each source it returns an exact partial result, as
//! `query-model` defines it. The merged result therefore does not depend on how rows are spread over sources.
//!
//! The time for a query grows with the number of rows in its range, and with the size of the function trees that it touches. Deep stacks do
//! not add a cost per sample. Label queries never read rows (docs/design/queries.md#a-query).

mod source;
mod result_cache;
mod cache_keys;
mod context;
mod block_source;
mod block_plan;
mod id_search;
mod execute;
mod select;
mod groups;
mod labels;
mod sample_filter;
mod id_filter;
mod process_filter;
mod copy_filter;
mod stack_filter;
mod call_site;
mod leaves;
mod stack_sums;
mod partition_sum;
mod shown_functions;
mod tree;
mod table;
mod service_sum;
mod shown_stacks;
mod pprof;
mod grid;
mod service_series;
mod whole_profiles;
mod time_series;
mod coverage;
mod function_series;
mod functions;
mod heatmap;
mod heatmap_cells;
mod row_list;
mod bounds;

pub use block_plan::{BlockReadPlan, PartitionSubsetView, PrefetchedData, query_needs_symbols};
pub use cache_keys::BlocksKey;
pub use context::QueryContext;
pub use execute::{execute_query, execute_query_in_context};
pub use flamelake_query_model::merge::QueryResultMerger as PartialAnswerMerger;
pub use partition_sum::partitions_with_cached_call_trees;
pub use result_cache::{
    CacheKey, CacheLookupCounts, CacheableQueryResult, Keyed, QueryCacheHandle, SharedQueryResultCache,
};
pub use service_sum::{BuiltServiceSum, ServiceSum, ServiceSumBuilder};
pub use shown_functions::query_needs_location_trees;
pub use source::{
    BlockReader, PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError, for_each_function,
};

#[cfg(test)]
mod tests;
