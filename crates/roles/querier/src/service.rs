//! Runs the queries of the public API. Every query takes the same steps, and each step has its own module:
//!
//! 1. **Plan** (`plan`): choose the blocks and the recent rows to read, at one version of the catalog.
//! 2. **Fan out** (`fan_out`): query ingesters and store-gateways. Retry at a newer version if data has moved in the meantime.
//! 3. **Merge** (`merge`): combine the partial results exactly, within the size limits.
//!
//! `running` adds what a request has around its queries: the queue, the deadline, and its entry in the `tracker`.

mod running;
mod stack_filter;
mod sums;

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::meter::UsageMeter;
use flamelake_api::roles::{
    OwnCodeRuleStore, ProfileAbsenceQuery, QuerierRequest, QueryExecutor, QueryIngesterLocator, RequestOrigin,
    StoreGatewayApi,
};
use flamelake_catalog::CatalogStore;
use flamelake_config::LimitsSource;
use flamelake_model::TenantId;
use flamelake_runtime::admission::Admission;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

use self::running::RunningRequest;
use crate::absence::is_silent;
use crate::config::QuerierConfig;
use crate::failover::failover_timeout;
use crate::fan_out::FanOut;
use crate::metering::RequestMeter;
use crate::metrics::Metrics;
use crate::plan::Catalog;
use crate::request::RequestState;
use crate::tracker::QueryTracker;
use crate::trie_cache::TrieCache;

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
    tracker: Arc<QueryTracker>,
    meter: Arc<UsageMeter>,
    tries: TrieCache,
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
            seen_ring: Arc::default(),
            copies: Arc::default(),
            metrics,
        };
        let tries = TrieCache::new(config.cache_bytes_max.as_usize());
        Self {
            shared: Arc::new(Shared {
                meter: Arc::new(UsageMeter::new(limits.lives())),
                tracker: Arc::new(QueryTracker::new(Arc::clone(&clock), limits.lives(), registry)),
                config,
                admission,
                fan_out,
                limits,
                clock,
                tries,
            }),
            own_code: None,
        }
    }

    /// Returns the meter that counts the query work of each tenant.
    pub fn usage_meter(&self) -> &Arc<UsageMeter> {
        &self.shared.meter
    }

    /// Returns the handler of the broadcast requests that list and cancel queries.
    pub fn tracker(&self) -> &Arc<QueryTracker> {
        &self.shared.tracker
    }

    /// Drops the cached data of a tenant that was removed.
    pub fn evict_tenant_caches(&self, tenant: &TenantId) {
        self.shared.tries.forget(tenant);
        self.shared.tracker.forget(tenant);
    }
}

#[async_trait]
impl QueryExecutor for Querier {
    fn begin_request(&self, tenants: &[TenantId], origin: RequestOrigin) -> Arc<dyn QuerierRequest> {
        let Shared { config, clock, meter, .. } = &*self.shared;
        let meter = || Arc::new(RequestMeter::new(Arc::clone(meter), clock.unix_nanos() / 1_000_000));
        let state = RequestState {
            tenants: tenants.into(),
            shows_tenant: tenants.len() > 1,
            deadline: (!config.timeout.is_zero()).then(|| clock.monotonic().saturating_add(config.timeout)),
            is_background: origin == RequestOrigin::Background,
            view: Arc::default(),
            meter: (origin == RequestOrigin::Client).then(meter),
            read: Arc::default(),
        };
        Arc::new(RunningRequest { querier: self.clone(), state })
    }

    async fn is_silent(&self, query: &ProfileAbsenceQuery) -> bool {
        is_silent(&self.shared.fan_out, query).await.unwrap_or(false)
    }

    fn is_idle(&self) -> bool {
        self.shared.admission.is_idle()
    }
}
