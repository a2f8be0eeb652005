//! The state that the routes and the background work share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::AdminTargets;
use flamelake_api::roles::inquiry::Inquiries;
use flamelake_api::roles::meter::{DailyUsage, Meter};
use flamelake_auth::Tokens;
use flamelake_catalog::CatalogStore;
use flamelake_model::{DAY_MS, TenantId};
use flamelake_object_storage::Bucket;
use prometheus::Registry;

use crate::directory::Directory;

type TenantPredicate = Box<dyn Fn(&TenantId) -> bool + Send + Sync>;
/// The cached sum of the usage counters that were saved for one day. The list has the key and modification time of each object in the sum.
type MeterSum = (Vec<(String, i64)>, Arc<DailyUsage>);

/// The dependencies of [`Admin`].
pub struct AdminDeps {
    /// The tenants and tokens.
    pub directory: Arc<Directory>,
    /// The tokens from `auth.tokens-file`. `None` if the server does not require tokens.
    pub token_file: Option<Arc<Tokens>>,
    /// The blocks of each tenant.
    pub catalog: Arc<CatalogStore>,
    /// The ingesters, which hold the rows that are not in blocks yet.
    pub ingesters: Arc<dyn AdminTargets>,
    /// Sends requests to all processes of the cluster.
    pub members: Arc<dyn Inquiries>,
    /// The usage counters of this process's roles.
    pub meters: Vec<Arc<Meter>>,
    /// Returns whether this process's compactor is responsible for a tenant. `None` if the process has no compactor.
    pub owns: Option<TenantPredicate>,
    /// Drops a tenant from this process's ingester. Returns `false` if it still has rows that are not in blocks.
    pub forget_head: TenantPredicate,
    /// How often a compactor looks for work.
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
pub struct Admin {
    pub(crate) deps: AdminDeps,
    pub(crate) bucket: Bucket,
    pub(crate) metrics: Metrics,
    /// A random id of this process, which is part of the keys of its saved usage counters.
    pub(crate) run_id: String,
    /// Caches the sum of the saved usage counters of each day. Counting the usage of many tenants would otherwise read them again for each
    /// tenant.
    pub(crate) meter_sums: tokio::sync::Mutex<BTreeMap<i64, MeterSum>>,
}

impl Admin {
    /// Creates the service. Call [`start`](Self::start) and then [`run`](Self::run) to begin its work.
    pub fn new(deps: AdminDeps) -> Arc<Self> {
        let bucket = deps.directory.bucket.clone();
        let run_id = format!("{:032x}", deps.directory.clock.random());
        Arc::new(Self {
            metrics: Metrics::register(&deps.registry),
            deps,
            bucket,
            run_id,
            meter_sums: tokio::sync::Mutex::default(),
        })
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.deps.directory.now_ms()
    }

    pub(crate) fn today(&self) -> i64 {
        self.now_ms().div_euclid(DAY_MS)
    }

    pub(crate) fn owns(&self, tenant: &TenantId) -> bool {
        self.deps.owns.as_ref().is_some_and(|owns| owns(tenant))
    }
}

impl std::fmt::Debug for AdminDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AdminDeps")
    }
}

impl std::fmt::Debug for Admin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Admin")
    }
}
