//! What a store-gateway is made of. It has no work of its own between questions.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{StoreGatewayApi, StoreGatewayQuery};
use flamelake_block::meta::Ulid;
use flamelake_debuginfo::Symboliser;
use flamelake_model::query::PartialAnswer;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::fair::FairTurns;
use flamelake_runtime::memory::MemoryPressure;
use parking_lot::Mutex;
use prometheus::Registry;

use crate::block_cache::BlockCache;
use crate::config::StoreGatewayConfig;
use crate::metrics::Metrics;
use crate::read_budget::ReadBudget;
use crate::shared::Shared;
use crate::{query, warm_up};

/// What a store-gateway works with.
#[derive(Clone, Debug)]
pub struct StoreGatewayDeps {
    /// Where blocks lie.
    pub bucket: Bucket,
    /// Names addresses; `None`: they stay as they are.
    pub symboliser: Option<Symboliser>,
    /// With little memory left, a query reads fewer blocks at the same time.
    pub memory: MemoryPressure,
    /// Time, for the duration of queries.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

/// The committed-read side. Cheap to clone.
#[derive(Clone, Debug)]
pub struct StoreGateway {
    shared: Arc<Shared>,
}

impl StoreGateway {
    /// A store-gateway over a bucket. Registers its metrics.
    pub fn new(config: StoreGatewayConfig, deps: StoreGatewayDeps) -> Self {
        let metrics = Metrics::register(&deps.registry);
        let cache = BlockCache::new(deps.bucket, config.cache_bytes_max.0, metrics.clone());
        let (turns, cores) = (FairTurns::new(config.blocks_concurrent_max), FairTurns::one_a_core());
        let told = Mutex::default();
        let (clock, symboliser) = (deps.clock, deps.symboliser);
        let budget = ReadBudget::new(deps.memory, Arc::clone(&clock));
        Self { shared: Arc::new(Shared { config, cache, turns, cores, symboliser, budget, metrics, clock, told }) }
    }

    /// Loads the indexes of blocks that will most likely be asked for, these first, until half of the cache is full. Tells how many it has
    /// loaded. Meant for the time after a start, and after blocks have moved to other store-gateways.
    pub async fn warm_up(&self, blocks: Vec<(TenantId, Ulid)>) -> usize {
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
