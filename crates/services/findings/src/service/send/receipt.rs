//! Has the tenant's writer store what a receiver has accepted, or why it has not.

use flamelake_model::TenantId;
use tracing::warn;

use super::receiver::Receiver;
use crate::service::FindingsService;
use crate::service::keep::change::Change;
use crate::service::keep::delivery::{Delivery, Receipt};

/// The result of posting one tenant's notifications, until it is stored.
#[derive(Clone, Debug)]
pub(super) struct TenantReceipt {
    pub(super) tenant: TenantId,
    receipt: Receipt,
}

impl TenantReceipt {
    pub(super) fn new(tenant: TenantId, receiver: Receiver, outcome: Result<Vec<Delivery>, String>) -> Self {
        Self { tenant, receipt: Receipt { name: receiver.name, title: receiver.title, outcome } }
    }

    /// Returns whether the receipt could be stored.
    pub(super) async fn store(&self, service: &FindingsService) -> bool {
        let stored = Box::pin(service.submit(&self.tenant, Change::Receipt(self.receipt.clone()))).await;
        if let Err(error) = &stored {
            warn!(tenant = %self.tenant, %error, "cannot store which findings were sent; will retry");
        }
        stored.is_ok()
    }
}
