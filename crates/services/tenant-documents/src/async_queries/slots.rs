//! Counts the asynchronous queries that this process runs per tenant, so that it can reject further ones without a request to the bucket.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_model::TenantId;
use parking_lot::Mutex;

type Counts = Arc<Mutex<HashMap<TenantId, usize>>>;

/// The number of running queries of each tenant.
#[derive(Debug, Default)]
pub(super) struct Slots(Counts);

/// Counts as one running query until it is dropped.
#[derive(Debug)]
pub(super) struct Slot {
    counts: Counts,
    tenant: TenantId,
}

impl Slots {
    /// Takes a slot, or returns `None` if the tenant already runs `max` queries.
    pub(super) fn acquire(&self, tenant: &TenantId, max: usize) -> Option<Slot> {
        let mut counts = self.0.lock();
        let own = counts.entry(tenant.clone()).or_default();
        if *own >= max {
            return None;
        }
        *own += 1;
        Some(Slot { counts: Arc::clone(&self.0), tenant: tenant.clone() })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        if let Some(own) = counts.get_mut(&self.tenant) {
            *own -= 1;
            if *own == 0 {
                counts.remove(&self.tenant);
            }
        }
    }
}
