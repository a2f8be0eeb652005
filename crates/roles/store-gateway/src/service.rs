//! The store-gateway's public type and its dependencies. It runs no background tasks.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{Budget, StoreGatewayApi, StoreGatewayQuery};
use flamelake_block::meta::Ulid;
use flamelake_debuginfo::Symboliser;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_query_engine::SharedQueryResultCache;
use flamelake_query_model::query::PartialAnswer;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::memory::MemoryPressure;
use parking_lot::Mutex;
use prometheus::Registry;

use crate::answer_cache::AnswerCache;
use crate::block_cache::BlockCache;
use crate::config::StoreGatewayConfig;
use crate::metrics::Metrics;
use crate::permits::BlockPermits;
use crate::shared::GatewayState;
use crate::{query, warm_up};

/// Up to this size, `store-gateway.cache-bytes-max` is used mostly for open blocks. See [`size_block_cache`].
const SMALL_CACHE_BYTES: u64 = 144 << 20;

/// Returns how many of the `cache_bytes` go to the cache of open blocks. The cache of query results gets the rest.
///
/// Open blocks get 5/9 of the first `SMALL_CACHE_BYTES`. They come first because a query over many days needs the index of each day's
/// block, even if its result is cached. Of any further memory they get only 3/8, because cached results then save more work per byte.
fn size_block_cache(cache_bytes: u64) -> u64 {
    let small_part = cache_bytes.min(SMALL_CACHE_BYTES);
    small_part / 9 * 5 + (cache_bytes - small_part) / 8 * 3
}

/// The dependencies of a [`StoreGateway`].
#[derive(Clone, Debug)]
pub struct StoreGatewayDeps {
    /// The bucket that holds the blocks.
    pub bucket: Bucket,
    /// Resolves addresses to function names. With `None`, addresses stay unresolved.
    pub symboliser: Option<Symboliser>,
    /// Reports the free memory of the process. When it is low, a query reads fewer blocks at the same time.
    pub memory: MemoryPressure,
    /// The clock that measures the duration of queries.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
    /// The cores and the memory that the roles of this process share.
    pub budget: Budget,
}

/// Runs queries on committed blocks. Cheap to clone.
#[derive(Clone, Debug)]
pub struct StoreGateway {
    shared: Arc<GatewayState>,
}

impl StoreGateway {
    /// Creates a store-gateway and registers its metrics.
    pub fn new(config: StoreGatewayConfig, deps: StoreGatewayDeps) -> Self {
        let metrics = Metrics::register(&deps.registry);
        // The series without a tenant stays 0, so that a sum over all tenants always has a value.
        for counter in [&metrics.blocks_excluded, &metrics.blocks_missing] {
            flamelake_runtime::metrics::init_counters_to_zero(counter, &[""]);
        }
        let block_bytes = size_block_cache(config.cache_bytes_max.0);
        let result_bytes = config.cache_bytes_max.0 - block_bytes;
        let answers = AnswerCache::new(result_bytes);
        let cache = BlockCache::new(deps.bucket, block_bytes, metrics.clone());
        let permits = BlockPermits::new(config.blocks_concurrent_max, deps.memory, Arc::clone(&deps.clock));
        let logged_damage = Mutex::default();
        let clock = deps.clock;
        let symboliser = deps.symboliser;
        let budget = deps.budget;
        Self {
            shared: Arc::new(GatewayState {
                config,
                cache,
                results: SharedQueryResultCache::new(result_bytes),
                answers,
                permits,
                symboliser,
                budget,
                metrics,
                clock,
                logged_damage,
            }),
        }
    }

    /// Removes the cached blocks and results of a tenant that has been removed.
    pub async fn evict_tenant_caches(&self, tenant: &TenantId) {
        self.shared.results.forget_tenant(tenant);
        self.shared.metrics.result_cache_bytes.set(self.shared.results.memory_bytes() as i64);
        self.shared.cache.evict_tenant(tenant).await;
    }

    /// Preloads the indexes of blocks that are likely to be queried, in the given order, until they fill a quarter of
    /// `store-gateway.cache-bytes-max`. Returns the number loaded. Call it after startup, and after blocks have moved between
    /// store-gateways.
    #[boxed]
    pub async fn preload_block_indexes(&self, blocks: Vec<(TenantId, Ulid)>) -> usize {
        warm_up::warm_up(&self.shared, blocks).await
    }
}

#[async_trait]
impl StoreGatewayApi for StoreGateway {
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        let started = self.shared.clock.monotonic();
        let answer = query::query(&self.shared, request).await;
        let took = self.shared.clock.monotonic().saturating_sub(started);
        self.shared.metrics.query_seconds.observe(took.as_secs_f64());
        answer
    }
}
