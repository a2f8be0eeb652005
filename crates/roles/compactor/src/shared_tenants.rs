//! What this process knows about the tenants whose merges all compactors share.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use parking_lot::Mutex;

/// The tenants that have a notice.
#[derive(Debug, Default)]
pub(crate) struct SharedTenants(pub(crate) Mutex<BTreeMap<TenantId, Option<Wait>>>);

/// Since when this process has had nothing to do while the same job of another compactor came first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wait {
    pub(crate) first_block: Ulid,
    pub(crate) since: Duration,
}

impl SharedTenants {
    pub(crate) fn contains(&self, tenant: &TenantId) -> bool {
        self.0.lock().contains_key(tenant)
    }
}
