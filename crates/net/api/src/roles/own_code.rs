//! What tenants have said about the own code of their services.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::stack_filter::StackFilter;
use flamelake_model::{StatusError, TenantId};

/// The stored corrections of own code.
#[async_trait]
pub trait OwnCodeCorrections: Send + Sync {
    /// Returns a tenant's corrections by service. A change in another process can take some seconds to show.
    async fn corrections(&self, tenant: &TenantId) -> Result<Arc<BTreeMap<String, StackFilter>>, StatusError>;
}
