//! The state that the routes and the background work share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::AdminTargets;
use flamelake_api::roles::inquiry::Inquiries;
use flamelake_api::roles::meter::{Meter, MeteredDay};
use flamelake_auth::Tokens;
use flamelake_catalog::CatalogStore;
use flamelake_model::{DAY_MS, TenantId};
use flamelake_object_storage::Bucket;
use prometheus::Registry;

use crate::directory::Directory;

type OfTenant = Box<dyn Fn(&TenantId) -> bool + Send + Sync>;
/// The keys and times of stored meters, and their sum.
type MeterSum = (Vec<(String, i64)>, Arc<MeteredDay>);

/// The dependencies of [`Admin`].
pub struct AdminDeps {
    /// The tenants and tokens.
    pub directory: Arc<Directory>,
    /// `None` if the server requires no tokens.
    pub token_file: Option<Arc<Tokens>>,
    /// The blocks of each tenant.
    pub catalog: Arc<CatalogStore>,
    /// The ingesters, which hold the rows that are not in blocks yet.
    pub ingesters: Arc<dyn AdminTargets>,
    /// All processes.
    pub members: Arc<dyn Inquiries>,
    /// The meters of this process's roles.
    pub meters: Vec<Arc<Meter>>,
    /// In a compactor, whether it works for a tenant.
    pub owns: Option<OfTenant>,
    /// Drops a tenant from this process's ingester. Returns `false` if it still has rows that are not in blocks.
    pub forget_head: OfTenant,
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
    /// Names the stored meters of this process.
    pub(crate) run_id: String,
    /// Caches the sum of the saved meters of each day. A recount of many tenants would otherwise read them again for each tenant.
    pub(crate) meter_sums: tokio::sync::Mutex<BTreeMap<i64, MeterSum>>,
}

impl Admin {
    /// Does nothing until it is started.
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
