//! Tracks the shared tenants: large tenants whose merges are divided among all compactors.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use parking_lot::Mutex;

/// The tenants whose responsible compactor has requested help with merging, by putting a marker object into the bucket.
#[derive(Debug, Default)]
pub(crate) struct SharedTenants(pub(crate) Mutex<BTreeMap<TenantId, Option<TakeoverTimer>>>);

/// Measures how long another compactor has left the first planned merge of a tenant undone. If that lasts too long, this process runs the
/// merge itself. The merge is identified by its first source block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TakeoverTimer {
    pub(crate) first_block: Ulid,
    pub(crate) since: Duration,
}

impl SharedTenants {
    pub(crate) fn contains(&self, tenant: &TenantId) -> bool {
        self.0.lock().contains_key(tenant)
    }
}
