//! Runs the queries of the public API. Every query takes the same steps, and each step has its own module:
//!
//! 1. **Plan** (`plan`): choose the blocks and the recent rows to read, at one version of the catalog.
//! 2. **Fan out** (`fan_out`): query ingesters and store-gateways. Retry at a newer version if data has moved in the meantime.
//! 3. **Merge** (`merge`): combine the partial results exactly, within the size limits.
//!
//! This file adds what all requests share: the queue, the timeout and the metrics.

mod path_cache;
mod stack_filter;
mod sums;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::meter::UsageMeter;
use flamelake_api::roles::{
    ComparedPaths, OwnCodeRuleStore, ProfileAbsenceQuery, QueryExecutor, QueryIngesterLocator, RequestWork,
    StoreGatewayApi,
};
use flamelake_catalog::CatalogStore;
use flamelake_config::LimitsSource;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::query::{PartialQuery, PartialResult, PartialResultWithStats};
use flamelake_model::top_k::UnprunedResponseOptions;
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::admission::{Admission, QueueFull};
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;
use tracing::Instrument as _;

use self::path_cache::PathCache;
use crate::config::QuerierConfig;
use crate::error::QuerierError;
use crate::failover::failover_timeout;
use crate::fan_out::FanOut;
use crate::metering::run_metered;
use crate::metrics::Metrics;
use crate::plan::Catalog;
use crate::request_view::share_view;
use crate::silence::is_silent;

/// The dependencies of a [`Querier`].
#[derive(Clone)]
pub struct QuerierDeps {
    /// The source of recent rows, which are not in blocks yet.
    pub ingesters: Arc<dyn QueryIngesterLocator>,
    /// The source of the rows in committed blocks.
    pub gateways: Arc<dyn StoreGatewayApi>,
    /// Lists each tenant's current blocks, and up to which segment each write-ahead log is stored in them.
    pub catalog: Arc<CatalogStore>,
    /// The limits of each tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// The clock for timeouts and for the age of data.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl std::fmt::Debug for QuerierDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QuerierDeps").finish_non_exhaustive()
    }
}

/// Plans queries, sends them to ingesters and store-gateways, and merges their answers. Cheap to clone.
#[derive(Clone)]
pub struct Querier {
    shared: Arc<Shared>,
    own_code: Option<Arc<dyn OwnCodeRuleStore>>,
}

struct Shared {
    config: QuerierConfig,
    admission: Admission,
    fan_out: FanOut,
    limits: Arc<dyn LimitsSource>,
    clock: SharedClock,
    metrics: Metrics,
    meter: Arc<UsageMeter>,
    paths: PathCache,
}

impl std::fmt::Debug for Querier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Querier").field("config", &self.shared.config).finish_non_exhaustive()
    }
}

impl Querier {
    /// Creates a querier and registers its metrics.
    pub fn new(config: QuerierConfig, deps: QuerierDeps) -> Self {
        let QuerierDeps { ingesters, gateways, catalog, limits, clock, registry } = deps;
        Self::with_catalog(config, ingesters, gateways, catalog, limits, clock, &registry)
    }

    /// Like [`Self::new`], but accepts any [`Catalog`], so that tests can pass a fake.
    pub(crate) fn with_catalog(
        config: QuerierConfig,
        ingesters: Arc<dyn QueryIngesterLocator>,
        gateways: Arc<dyn StoreGatewayApi>,
        catalog: Arc<dyn Catalog>,
        limits: Arc<dyn LimitsSource>,
        clock: SharedClock,
        registry: &Registry,
    ) -> Self {
        let metrics = Metrics::register(registry);
        let admission = Admission::new(config.max_concurrent, config.max_queued);
        let partial = config.partial_results;
        let failover_timeout = failover_timeout(config.timeout);
        let own_clock = Arc::clone(&clock);
        let fan_out = FanOut {
            catalog,
            ingesters,
            gateways,
            partial,
            clock: own_clock,
            failover_timeout,
            metrics: metrics.clone(),
        };
        let paths = PathCache::new(config.cache_bytes_max.as_usize());
        Self {
            shared: Arc::new(Shared {
                meter: Arc::new(UsageMeter::new(limits.lives())),
                config,
                admission,
                fan_out,
                limits,
                clock,
                metrics,
                paths,
            }),
            own_code: None,
        }
    }

    /// Returns the meter that counts the query work of each tenant.
    pub fn usage_meter(&self) -> &Arc<UsageMeter> {
        &self.shared.meter
    }

    /// Drops the cached data of a tenant that was removed.
    pub fn evict_tenant_caches(&self, tenant: &TenantId) {
        self.shared.paths.forget(tenant);
    }

    async fn within_timeout<T>(&self, call: impl Future<Output = Result<T, StatusError>>) -> Result<T, StatusError> {
        let timeout = self.shared.config.timeout;
        if timeout == Duration::ZERO {
            return call.await;
        }
        tokio::select! {
            // If the call and the timer are both ready, the finished answer wins.
            biased;
            result = call => result,
            () = self.shared.clock.sleep(timeout) => Err(StatusError::from_error_with_code(&QuerierError::Timeout { timeout })),
        }
    }

    /// Returns a copy of a query for call trees that names the call paths which are already cached here. Other processes then send only
    /// the values of those paths. Returns `None` for any other kind of query.
    fn with_known_tries(&self, tenants: &[TenantId], query: &PartialQuery) -> Option<PartialQuery> {
        let PartialQuery::TreeSet { selection, filter, demand } = query else { return None };
        // Limit the size of the complete call trees in the answer, so that they all fit into this querier's cache. The ingesters together
        // may fill half of the cache, and the store-gateways the other half.
        let bytes_max = self.shared.config.cache_bytes_max.as_usize() / 2 / tenants.len().max(1);
        let known = Arc::new(self.shared.paths.known_tries(tenants));
        let mut demand = demand.clone();
        demand.whole = Some(UnprunedResponseOptions { bytes_max, known });
        Some(PartialQuery::TreeSet { selection: selection.clone(), filter: filter.clone(), demand })
    }
}

#[async_trait]
impl QueryExecutor for Querier {
    async fn run_in_turn(
        &self,
        tenants: &[TenantId],
        method: &'static str,
        concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError> {
        let started = self.shared.clock.monotonic();
        let _removal_watch = self.shared.paths.watch_for_removal(self.shared.limits.lives(), tenants);
        let queue_key = Vec::from_iter(tenants.iter().map(TenantId::as_str)).join("|");
        // The wait in the queue is inside this future, so it counts towards the timeout.
        let in_turn = async {
            let _turn = self.shared.admission.enter(&queue_key, concurrency_max).await.map_err(
                |QueueFull { waiting, waiting_max }| {
                    StatusError::from_error_with_code(&QuerierError::TooManyQueries { waiting, waiting_max })
                },
            )?;
            run_metered(&self.shared.meter, &self.shared.clock, tenants, method, share_view(work)).await
        };
        let span = tracing::trace_span!(target: "flamelake::span", "query", method, tenants = tenants.len());
        let result = self.within_timeout(in_turn).instrument(span).await;
        let outcome = result.as_ref().map_or_else(|error| error.code.name(), |_| "ok");
        let took = self.shared.clock.monotonic().saturating_sub(started);
        self.shared.metrics.query_seconds.with_label_values(&[method, outcome]).observe(took.as_secs_f64());
        result
    }

    async fn execute(
        &self,
        tenants: &[TenantId],
        query: &PartialQuery,
        samples_max: u64,
    ) -> Result<PartialResultWithStats, StatusError> {
        let corrections = self.prepare_stack_filter(tenants, query).await?;
        let with_tries = self.with_known_tries(tenants, query);
        let query = with_tries.as_ref().unwrap_or(query);
        let answer = self.shared.fan_out.query(tenants, query, &corrections, samples_max).await?;
        if let PartialResult::TreeSet(trees) = &answer.result {
            self.shared.paths.insert_from(tenants, trees);
        }
        Ok(answer)
    }

    async fn load_hourly_sums(
        &self,
        tenants: &[TenantId],
        start_ms: i64,
    ) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError> {
        let catalogs = Vec::from_iter(tenants.iter().map(|tenant| self.catalog_with_current_sums(tenant, start_ms)));
        let catalogs = futures::future::try_join_all(catalogs).await?;
        Ok(sums::list_hourly_blocks(catalogs.into_iter().flatten()))
    }

    fn cached_hourly_sums(&self, tenants: &[TenantId]) -> Vec<Arc<dyn HourlySumsBlock>> {
        sums::list_hourly_blocks(tenants.iter().filter_map(|tenant| self.shared.fan_out.catalog.cached_state(tenant)))
    }

    fn take_compared_paths(&self, tenants: &[TenantId], subject: &str) -> Option<ComparedPaths> {
        self.shared.paths.take_compared(tenants, subject)
    }

    fn keep_compared_paths(&self, tenants: &[TenantId], paths: ComparedPaths) {
        self.shared.paths.insert_compared(tenants, paths);
    }

    async fn is_silent(&self, query: &ProfileAbsenceQuery) -> bool {
        is_silent(&self.shared.fan_out, query).await.unwrap_or(false)
    }

    fn is_idle(&self) -> bool {
        self.shared.admission.is_idle()
    }
}
