//! Lets the tenants take turns in the check for incidents, so that a small tenant does not wait until the large ones are done.

use flamelake_model::TenantId;
use flamelake_runtime::fair::{FairPermit, FairSemaphore};
use parking_lot::Mutex;

/// Allows one tenant's check to run. Dropping it ends the turn.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    turns: &'a FairSemaphore<TenantId>,
    tenant: &'a TenantId,
    permit: Mutex<Option<FairPermit<TenantId>>>,
}

impl<'a> Turn<'a> {
    pub(super) async fn take(turns: &'a FairSemaphore<TenantId>, tenant: &'a TenantId) -> Self {
        let permit = turns.acquire(tenant).await;
        Self { turns, tenant, permit: Mutex::new(Some(permit)) }
    }

    /// Ends this turn, and waits for the next one. The tenants that have had fewer turns come first.
    pub(crate) async fn let_others_run(&self) {
        drop(self.permit.lock().take());
        let permit = self.turns.acquire(self.tenant).await;
        *self.permit.lock() = Some(permit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_small_tenant_waits_for_one_batch_of_each_large_one() {
        let turns = &FairSemaphore::new(2);
        let order = &Mutex::new(Vec::new());
        let check = |(name, batches): (&'static str, usize)| async move {
            let tenant = TenantId::parse(name).unwrap();
            let turn = Turn::take(turns, &tenant).await;
            for _ in 0..batches {
                order.lock().push(name);
                tokio::task::yield_now().await;
                turn.let_others_run().await;
            }
        };
        futures::future::join_all([("a", 9), ("b", 9), ("c", 9), ("small", 1)].map(check)).await;
        assert_eq!(order.lock()[..4], ["a", "b", "c", "small"]);
        assert_eq!(order.lock().len(), 28);
    }
}
