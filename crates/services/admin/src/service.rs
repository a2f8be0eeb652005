//! The state that the routes and the background work share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::IngesterDiscoveryForDeletes;
use flamelake_api::roles::broadcast::ClusterBroadcaster;
use flamelake_api::roles::meter::{DailyUsage, UsageMeter};
use flamelake_auth::TokensFile;
use flamelake_catalog::CatalogStore;
use flamelake_model::{DAY_MS, ErrorCode, StatusError, TenantId};
use flamelake_object_storage::Bucket;
use prometheus::Registry;

use crate::accounts::Accounts;
use crate::directory::TenantDirectory;
use crate::known_tenants::KnownTenants;

type TenantPredicate = Box<dyn Fn(&TenantId) -> bool + Send + Sync>;
/// A cached sum of all usage counters that processes saved for one day. The first field lists the objects that were added up, each with its
/// key and modification time.
type MeterSum = (Vec<(String, i64)>, Arc<DailyUsage>);

/// The dependencies of [`AdminService`].
pub struct AdminServiceDeps {
    /// The tenants and tokens.
    pub directory: Arc<TenantDirectory>,
    /// The tokens from `auth.tokens-file`. `None` if the server does not require tokens.
    pub token_file: Option<Arc<TokensFile>>,
    /// The catalogs, which list the blocks of each tenant.
    pub catalog: Arc<CatalogStore>,
    /// The ingesters, which hold the rows that are not in blocks yet.
    pub ingesters: Arc<dyn IngesterDiscoveryForDeletes>,
    /// Sends requests to all processes of the cluster.
    pub members: Arc<dyn ClusterBroadcaster>,
    /// The usage counters of the components that run in this process.
    pub meters: Vec<Arc<UsageMeter>>,
    /// Returns whether this process's compactor is responsible for a tenant. `None` if the process has no compactor.
    pub owns: Option<TenantPredicate>,
    /// Drops a tenant from this process's ingester. Returns `false` if it still has rows that are not in blocks.
    pub forget_head: TenantPredicate,
    /// Lists the tenants of which this process's ingester has rows that are not in blocks.
    pub list_unflushed_tenants: Box<dyn Fn() -> Vec<TenantId> + Send + Sync>,
    /// Whether this process has a role that writes to the bucket. Other processes may lack the permission.
    pub writes_blocks: bool,
    /// The compactor's cleanup interval. It also determines how often the admin service looks for tenants to erase and for usage to count.
    pub cleanup_interval: Duration,
    /// Where metrics are registered.
    pub registry: Registry,
}

flamelake_runtime::metrics! {
    /// The metrics of the admin API.
    pub(crate) struct Metrics {
        readable: IntGauge = "flamelake_directory_readable",
            "1 if this process knows the tenants and tokens of the admin API; 0 if it refuses requests because it cannot read them.";
        failures: IntCounterVec = "flamelake_admin_failures_total", "Failures of work on the directory, usage and removals, which is repeated.", &["work"];
    }
}

/// Serves the admin API.
pub struct AdminService {
    pub(crate) deps: AdminServiceDeps,
    pub(crate) bucket: Bucket,
    pub(crate) metrics: Metrics,
    /// A random id of this process, which is part of the keys of its saved usage counters.
    pub(crate) run_id: String,
    /// Caches the sum of the saved usage counters of each day. Counting the usage of many tenants would otherwise read them again for each
    /// tenant.
    pub(crate) meter_sums: tokio::sync::Mutex<BTreeMap<i64, MeterSum>>,
    pub(crate) known_tenants: KnownTenants,
    pub(crate) accounts: Accounts,
}

impl AdminService {
    /// Creates the service. Call [`load_tenants_and_tokens`](Self::load_tenants_and_tokens) and then
    /// [`run_background_tasks`](Self::run_background_tasks) to begin its work.
    pub fn new(deps: AdminServiceDeps) -> Arc<Self> {
        let bucket = deps.directory.bucket.clone();
        let run_id = format!("{:032x}", deps.directory.clock.random());
        Arc::new(Self {
            metrics: Metrics::register(&deps.registry),
            deps,
            bucket,
            run_id,
            meter_sums: tokio::sync::Mutex::default(),
            known_tenants: KnownTenants::default(),
            accounts: Accounts::default(),
        })
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.deps.directory.now_ms()
    }

    pub(crate) fn today(&self) -> i64 {
        self.now_ms().div_euclid(DAY_MS)
    }

    /// Fails while a member of an earlier release may run, or return through a rollback. It would ignore plans and closed months.
    pub(crate) fn require_format_4(&self, action: &str) -> Result<(), StatusError> {
        if self.deps.catalog.uses_format_4() {
            return Ok(());
        }
        let why = format!(
            "cannot {action} before the switch to storage format 4: upgrade all members, make sure that catalog.format-max allows it, and wait for catalog.upgrade-delay"
        );
        Err(StatusError::new(ErrorCode::FailedPrecondition, why))
    }

    pub(crate) fn owns(&self, tenant: &TenantId) -> bool {
        self.deps.owns.as_ref().is_some_and(|owns| owns(tenant))
    }
}

impl std::fmt::Debug for AdminServiceDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AdminServiceDeps")
    }
}

impl std::fmt::Debug for AdminService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Admin")
    }
}
