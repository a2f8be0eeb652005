//! What a query brings along to the engine.

use flamelake_runtime::query_memory::QueryMemoryAccount;

use crate::result_cache::QueryCacheHandle;

/// The cache and the memory of one query. The default caches nothing, and has no limit.
#[derive(Clone, Debug, Default)]
pub struct QueryContext {
    /// Where intermediate results are looked up and stored.
    pub cache: QueryCacheHandle,
    /// The account to which large results are charged.
    pub memory: QueryMemoryAccount,
}
