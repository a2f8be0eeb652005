//! Which build ids of a tenant have a table: listed at times, and remembered in between.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SharedClock;
use hashbrown::HashMap;
use parking_lot::Mutex;

use crate::build_id::BuildId;
use crate::store::Store;

/// Tenants whose build ids are remembered.
const TENANTS_MAX: usize = 10_000;

/// Build ids of a tenant that have a table.
pub(crate) type Known = Arc<BTreeSet<BuildId>>;

/// See the module. Clones share what they remember.
#[derive(Clone, Debug)]
pub(crate) struct KnownIds {
    store: Store,
    clock: SharedClock,
    refresh_interval: Duration,
    tenants: Arc<Mutex<HashMap<TenantId, (Duration, Known)>>>,
}

impl KnownIds {
    pub(crate) fn new(store: Store, clock: SharedClock, refresh_interval: Duration) -> Self {
        Self { store, clock, refresh_interval, tenants: Arc::default() }
    }

    /// The next query lists the tenant's build ids again.
    pub(crate) fn look_again(&self, tenant: &TenantId) {
        self.tenants.lock().remove(tenant);
    }

    /// Those of a tenant.
    pub(crate) async fn of(&self, tenant: &TenantId) -> Result<Known, StatusError> {
        let now = self.clock.monotonic();
        if let Some((at, known)) = self.tenants.lock().get(tenant)
            && now.saturating_sub(*at) < self.refresh_interval
        {
            return Ok(Arc::clone(known));
        }
        let listed = self.store.list(tenant).await?;
        let with_table = listed.into_iter().filter(|(_, listed)| listed.has_table).map(|(id, _)| id);
        let known: Known = Arc::new(with_table.collect());
        let mut tenants = self.tenants.lock();
        if tenants.len() >= TENANTS_MAX {
            tenants.clear();
        }
        tenants.insert(tenant.clone(), (now, Arc::clone(&known)));
        Ok(known)
    }
}
