//! Access to the rules with which tenants correct which stack frames count as a service's own code, as opposed to libraries.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::stack_filter::StackFilter;
use flamelake_model::{StatusError, TenantId};

/// The store of the rules that correct which stack frames count as a service's own code.
#[async_trait]
pub trait OwnCodeCorrections: Send + Sync {
    /// Returns a tenant's corrections by service. A change in another process can take some seconds to show.
    async fn corrections(&self, tenant: &TenantId) -> Result<Arc<BTreeMap<String, StackFilter>>, StatusError>;
}
