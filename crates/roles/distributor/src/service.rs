//! The `Distributor` type, which is built once and then shared by the handlers of all ingest protocols.

use std::sync::Arc;

use flamelake_api::roles::meter::UsageMeter;
use flamelake_api::roles::{Budget, IngesterAppendApi, SourceMaps};
use flamelake_config::LimitsSource;
use flamelake_runtime::clock::SharedClock;
use flamelake_tenant_rules::relabel::RelabelRules;
use prometheus::Registry;

use crate::active_series::ActiveSeries;
use crate::distributors::DistributorCountFn;
use crate::inflight::InflightBytes;
use crate::metrics::Metrics;
use crate::prepare::Preparer;
use crate::rate_limit::RateLimiter;
use crate::refusals::Refusals;
use crate::workers::Workers;
use crate::{DistributorConfig, relabel};

/// The dependencies of a distributor.
#[derive(Clone)]
pub struct DistributorDeps {
    /// The source of time for rate limits, timeouts and the ingestion window.
    pub clock: SharedClock,
    /// Limits of each tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// Receives the encoded profiles: a local ingester, or the router to the ingesters of a cluster.
    pub ingester: Arc<dyn IngesterAppendApi>,
    /// The number of distributors that share a tenant's rate limit.
    pub distributors: DistributorCountFn,
    /// Where metrics are registered.
    pub registry: Registry,
    /// Finds the original function names of bundled JavaScript in uploaded source maps, unless uploads are disabled.
    pub source_maps: Option<Arc<dyn SourceMaps>>,
    /// The cores and the memory that the roles of this process share.
    pub budget: Budget,
}

impl std::fmt::Debug for DistributorDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DistributorDeps").finish_non_exhaustive()
    }
}

/// Accepts profiles through [`push`](Self::push). Share it in an `Arc`. It has no background task.
pub struct Distributor {
    pub(crate) config: DistributorConfig,
    pub(crate) clock: SharedClock,
    pub(crate) limits: Arc<dyn LimitsSource>,
    pub(crate) ingester: Arc<dyn IngesterAppendApi>,
    pub(crate) metrics: Metrics,
    pub(crate) workers: Workers,
    pub(crate) series: Arc<ActiveSeries>,
    pub(crate) inflight: InflightBytes,
    pub(crate) default_rules: RelabelRules,
}

impl Distributor {
    /// Creates a distributor.
    pub fn new(config: DistributorConfig, deps: DistributorDeps) -> Arc<Self> {
        let DistributorDeps { clock, limits, ingester, distributors, registry, source_maps, budget } = deps;
        let refusals = Refusals::new(Arc::clone(&clock), limits.lives());
        let metrics = Metrics::register(&registry, refusals, config.tenant_metrics_max);
        let limiter = RateLimiter::new(Arc::clone(&clock), distributors);
        let series = Arc::new(ActiveSeries::new(Arc::clone(&clock), limits.lives()));
        let preparer = Preparer::new(limiter, Arc::clone(&series), Arc::clone(&clock), metrics.clone());
        let workers = Workers::new(budget, config.decode_threads, preparer, source_maps);
        // If `distributor.inflight-bytes-max` is 0 (no limit), export the limit as `i64::MAX` instead of 0, because an alert divides by
        // this gauge.
        let limit = i64::try_from(config.inflight_bytes_max.0).ok().filter(|max| *max > 0);
        metrics.counters.inflight_bytes_max.set(limit.unwrap_or(i64::MAX));
        let inflight = InflightBytes::new(config.inflight_bytes_max.0, metrics.counters.inflight_bytes.clone());
        let default_rules = relabel::default_rules().expect("the default relabelling rules are valid");
        Arc::new(Self { config, clock, limits, ingester, metrics, workers, series, inflight, default_rules })
    }

    /// Returns the usage meter, which counts what each tenant has pushed.
    pub fn usage_meter(&self) -> &Arc<UsageMeter> {
        &self.metrics.refusals.meter
    }
}

impl std::fmt::Debug for Distributor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Distributor").field("config", &self.config).finish_non_exhaustive()
    }
}
