//! The handle of the findings service, and the dependencies that its modules share.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{ProfileQueryRunner, QueryPriority};
use flamelake_catalog::CatalogStore;
use flamelake_config::LimitsSource;
use flamelake_detection::finding::Finding;
use flamelake_detection::overview::trouble::{FindServiceFn, TenantTrouble};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_readings::money::Prices;
use flamelake_runtime::clock::SharedClock;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::Registry;

use crate::config::FindingsConfig;
use crate::document::FindingsDocument;
use crate::error::FindingsConfigError;
use crate::metrics::Metrics;
use crate::reader::{ProfileReader, is_watched};
use crate::requests::Prometheus;
use crate::store::FindingStore;
use crate::webhook::Webhook;

/// A callback that returns whether this process should check a tenant for findings. If it returns `true` in two processes at once, both do
/// the work, but no chat message is sent twice.
pub type ShouldCheckTenantFn = Arc<dyn Fn(&TenantId) -> bool + Send + Sync>;

/// A callback that returns some tenants.
pub type ListTenantsFn = Arc<dyn Fn() -> BoxFuture<'static, BTreeSet<TenantId>> + Send + Sync>;

/// Runs the detector of incidents, which the overviews use too.
#[async_trait]
pub trait IncidentFinder: Send + Sync {
    /// Judges the last whole minute of each service of a tenant.
    async fn search(&self, tenant: &TenantId, find: FindServiceFn<'_>) -> Result<TenantTrouble, StatusError>;

    /// Frees what is cached of the tenants that `keep` refuses.
    fn retain_tenants(&self, keep: &dyn Fn(&TenantId) -> bool);
}

/// The dependencies of [`FindingsService`].
#[derive(Clone)]
pub struct FindingsServiceDeps {
    /// Runs the profile queries that the checks for findings need.
    pub querier: Arc<dyn ProfileQueryRunner>,
    /// Finds the incidents.
    pub incidents: Arc<dyn IncidentFinder>,
    /// Lists the tenants whose newest profiles are not in blocks yet. A new tenant has no folder in the bucket before that.
    pub list_unflushed_tenants: ListTenantsFn,
    /// The bucket that stores findings and releases.
    pub bucket: Bucket,
    /// Provides each tenant's settings for findings: whether they are enabled, the version labels, the prices and the retention.
    pub limits: Arc<dyn LimitsSource>,
    /// Measures the grace periods of expired findings and releases.
    pub catalog: Arc<CatalogStore>,
    /// How long findings and releases stay stored after they have passed the retention.
    pub retention_grace: Duration,
    /// Decides which tenants this process checks for findings.
    pub owns: ShouldCheckTenantFn,
    /// The source of time.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl fmt::Debug for FindingsServiceDeps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FindingsServiceDeps").finish_non_exhaustive()
    }
}

/// The findings service: the HTTP routes for findings and releases, and the periodic checks that produce them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct FindingsService {
    pub(crate) deps: FindingsServiceDeps,
    pub(crate) interval: Duration,
    pub(crate) store: FindingStore,
    pub(crate) metrics: Metrics,
    prometheus: Option<Prometheus>,
    pub(crate) webhook: Arc<Webhook>,
    /// The tenants for which this process is currently running a refresh.
    pub(crate) refreshing: Arc<Mutex<BTreeSet<TenantId>>>,
}

impl FindingsService {
    /// Creates the service. No periodic checks run until you call [`run`](Self::run) and
    /// [`run_incident_job`](Self::run_incident_job).
    pub fn new(config: &FindingsConfig, deps: FindingsServiceDeps) -> Result<Self, FindingsConfigError> {
        Ok(Self {
            interval: config.interval,
            store: FindingStore::new(deps.bucket.clone(), Arc::clone(&deps.clock)),
            metrics: Metrics::register(&deps.registry).started_at_zero(),
            prometheus: Prometheus::new(config)?,
            webhook: Arc::new(Webhook::new(config)?),
            refreshing: Arc::default(),
            deps,
        })
    }

    /// Validates the configuration as [`new`](Self::new) would, without sending a request.
    pub fn validate_config(config: &FindingsConfig) -> Result<(), FindingsConfigError> {
        Prometheus::new(config)?;
        Webhook::new(config).map(drop)
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.deps.clock.unix_nanos() / 1_000_000
    }

    /// Lists the tenants that may have findings enabled.
    pub(crate) async fn list_tenants_to_check(&self) -> Result<Vec<TenantId>, StatusError> {
        let limits = &self.deps.limits;
        match limits.limits_of_unlisted_tenants().iter().any(|shared| shared.findings_enabled) {
            true => self.store.list_tenants().await,
            false => Ok(limits.tenants_with_overrides()),
        }
    }

    pub(crate) fn reader(&self, tenant: &TenantId, urgency: QueryPriority) -> ProfileReader {
        let querier = Arc::clone(&self.deps.querier);
        let limits = self.deps.limits.for_tenant(tenant);
        let prometheus = self.prometheus.clone();
        let webhook = Arc::clone(&self.webhook);
        ProfileReader { prometheus, webhook, querier, tenant: tenant.clone(), limits, urgency, now_ms: self.now_ms() }
    }

    pub(crate) fn prices(&self, tenant: &TenantId) -> Prices {
        let limits = self.deps.limits.for_tenant(tenant);
        Prices::new(limits.price_per_core_hour, limits.price_per_gib_hour, &limits.price_currency)
    }

    /// Sets the gauge of open findings. Only the querier that owns the tenant exports it, so that a sum over all
    /// queriers counts each finding once.
    pub(crate) fn update_open_gauge(&self, tenant: &TenantId, document: &FindingsDocument) {
        let limits = self.deps.limits.for_tenant(tenant);
        let is_owner = (self.deps.owns)(tenant);
        let document = self.without_expired(tenant, document.clone());
        // Users alert on this gauge, so it has the incidents only if the tenant has asked for them.
        let is_wanted = |it: &Finding| limits.findings_notify_incidents || !it.kind.is_incident();
        self.metrics
            .set_open(tenant, document.count_open(|it| is_owner && is_watched(&limits, &it.service) && is_wanted(it)));
    }
}
