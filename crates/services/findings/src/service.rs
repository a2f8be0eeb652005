//! The handle of the findings service, and the dependencies that its four steps share.

pub(crate) mod check;
pub(crate) mod keep;
mod answer;
pub(crate) mod send;
pub(crate) mod serve;
pub(crate) mod peer_handler;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::broadcast::ClusterBroadcaster;
use flamelake_api::roles::{ProfileQueryRunner, QueryPriority};
use flamelake_catalog::CatalogStore;
use flamelake_config::LimitsSource;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_readings::money::Prices;
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::pushes::Arrivals;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::Registry;

use self::answer::RankingSchedule;
use self::check::minute::MinuteCheck;
use self::check::minute_schedule::MinuteSchedule;
use self::check::progress::CheckProgress;
use self::check::reader::ProfileReader;
use self::check::requests::Prometheus;
use self::check::sharing::Peers;
use self::check::tenants::TenantListing;
use self::keep::store::FindingStore;
use self::keep::writer::WriteQueues;
use self::peer_handler::PeerHandler;
use self::send::Outbox;
use self::serve::directories::Directories;
use crate::client::SharedClient;
use crate::config::FindingsConfig;
use crate::error::FindingsConfigError;
use crate::metrics::Metrics;

/// The wall clock can jump, so a task that waits for a time of day reads it this often.
pub(crate) const CLOCK_POLL: Duration = Duration::from_millis(250);

/// A callback that returns whether this process should check a tenant for findings. If it returns `true` in two processes at once, both do
/// the work, but no chat message is sent twice.
pub type ShouldCheckTenantFn = Arc<dyn Fn(&TenantId) -> bool + Send + Sync>;

/// Like [`ShouldCheckTenantFn`], for the incidents of one service.
pub type ShouldCheckServiceFn = Arc<dyn Fn(&TenantId, &str) -> bool + Send + Sync>;

/// A callback that returns some tenants.
pub type ListTenantsFn = Arc<dyn Fn() -> BoxFuture<'static, BTreeSet<TenantId>> + Send + Sync>;

/// A callback that returns what the distributors have received from a tenant.
pub type ReadArrivalsFn = Arc<dyn Fn(TenantId) -> BoxFuture<'static, Arrivals> + Send + Sync>;

/// This querier's place among the members of its cluster.
#[async_trait]
pub trait FindingsPeers: Send + Sync {
    /// Returns this member's name.
    fn own_name(&self) -> &str;

    /// Sends a request to the [`PeerHandler`] of the tenant's owner. Returns `None` if no other querier owns the tenant.
    async fn ask_owner(&self, tenant: &TenantId, request: Vec<u8>) -> Option<Result<Vec<u8>, StatusError>>;

    /// Remove in 0.10.0: whether a member of release 0.8.0 is running.
    fn has_previous_member(&self) -> bool;

    /// Remove in 0.10.0: whether such a member is a querier.
    fn has_previous_querier(&self) -> bool;
}

/// The dependencies of [`FindingsService`].
#[derive(Clone)]
pub struct FindingsServiceDeps {
    /// Runs the profile queries that the checks for findings need.
    pub querier: Arc<dyn ProfileQueryRunner>,
    /// Finds the incidents, and ranks the changes for alerts.
    pub incidents: MinuteCheck,
    /// Lists the tenants whose newest profiles are not in blocks yet. A new tenant has no folder in the bucket before that.
    pub list_unflushed_tenants: ListTenantsFn,
    /// Tells a service that is silent from one whose profiles are late or refused.
    pub read_arrivals: ReadArrivalsFn,
    /// The bucket that stores findings and releases.
    pub bucket: Bucket,
    /// Provides each tenant's settings for findings: whether they are enabled, the version labels, the prices and the retention.
    pub limits: Arc<dyn LimitsSource>,
    /// Measures the grace periods of expired findings and releases.
    pub catalog: Arc<CatalogStore>,
    /// How long findings and releases stay stored after they have passed the retention.
    pub retention_grace: Duration,
    /// Whether multi-tenancy is on.
    pub has_tenants: bool,
    /// Decides which tenants this process *owns*: it writes and sends their findings, and runs their rounds.
    pub owns: ShouldCheckTenantFn,
    /// Decides which tenants are checked at all.
    pub is_active: ShouldCheckTenantFn,
    /// Decides which services this process checks for incidents.
    pub owns_service: ShouldCheckServiceFn,
    /// Reaches the other queriers.
    pub members: Arc<dyn ClusterBroadcaster>,
    /// Reaches the owner of a tenant.
    pub peers: Arc<dyn FindingsPeers>,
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
    pub(crate) started_ms: i64,
    pub(crate) store: FindingStore,
    pub(crate) write_queues: Arc<WriteQueues>,
    /// The cluster holds the handler only weakly. `None` in the handler's own copy of the service, which would otherwise never be freed.
    peer_handler: Option<Arc<PeerHandler>>,
    pub(crate) metrics: Metrics,
    prometheus: Option<Prometheus>,
    pub(crate) http: SharedClient,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) rankings: Arc<RankingSchedule>,
    pub(crate) minutes: Arc<MinuteSchedule>,
    pub(crate) progress: Arc<CheckProgress>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) listing: Arc<TenantListing>,
    pub(crate) directories: Arc<Directories>,
    /// The tenants for which this process is currently running a refresh.
    pub(crate) refreshing: Arc<Mutex<BTreeSet<TenantId>>>,
}

impl FindingsService {
    /// Creates the service. Nothing is checked or sent until you call [`run`](Self::run), [`run_incident_job`](Self::run_incident_job),
    /// [`run_answers`](Self::run_answers) and [`run_senders`](Self::run_senders).
    pub fn new(config: &FindingsConfig, deps: FindingsServiceDeps) -> Result<Self, FindingsConfigError> {
        let service = Self {
            interval: config.interval,
            started_ms: deps.clock.unix_nanos() / 1_000_000,
            store: FindingStore::new(deps.bucket.clone(), Arc::clone(&deps.clock)),
            write_queues: Arc::default(),
            peer_handler: None,
            metrics: Metrics::register(&deps.registry).started_at_zero(),
            prometheus: Prometheus::new(config)?,
            http: SharedClient::default(),
            outbox: Arc::new(Outbox::new(config, deps.has_tenants)?),
            rankings: Arc::default(),
            minutes: Arc::default(),
            progress: Arc::new(CheckProgress::new(Arc::clone(&deps.limits), Arc::clone(&deps.clock))),
            peers: Arc::default(),
            listing: Arc::default(),
            directories: Arc::default(),
            refreshing: Arc::default(),
            deps,
        };
        Ok(Self { peer_handler: Some(Arc::new(PeerHandler(service.clone()))), ..service })
    }

    /// Validates the configuration as [`new`](Self::new) would, without sending a request.
    pub fn validate_config(config: &FindingsConfig) -> Result<(), FindingsConfigError> {
        Prometheus::new(config)?;
        Outbox::new(config, false).map(drop)
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.deps.clock.unix_nanos() / 1_000_000
    }

    /// Returns what answers the other queriers. It must be registered for the topic `Checks` of [`FindingsServiceDeps::members`].
    pub fn peer_handler(&self) -> Option<&Arc<PeerHandler>> {
        self.peer_handler.as_ref()
    }

    /// Makes the background queries that follow see all blocks and deletes that are stored now.
    pub(crate) async fn refresh_catalog(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let loaded = self.deps.catalog.load_without_periodic_listing(tenant).await;
        loaded.map(drop).map_err(|error| StatusError::from_error_with_code(&error))
    }

    pub(crate) fn reader(&self, tenant: &TenantId, urgency: QueryPriority) -> ProfileReader {
        let querier = Arc::clone(&self.deps.querier);
        let limits = self.deps.limits.for_tenant(tenant);
        let prometheus = self.prometheus.clone();
        let http = self.http.clone();
        ProfileReader {
            prometheus,
            http,
            querier,
            tenant: tenant.clone(),
            limits,
            urgency,
            now_ms: self.now_ms(),
            measured_twice: Arc::default(),
        }
    }

    pub(crate) fn prices(&self, tenant: &TenantId) -> Prices {
        let limits = self.deps.limits.for_tenant(tenant);
        Prices::new(limits.price_per_core_hour, limits.price_per_gib_hour, &limits.price_currency)
    }
}
