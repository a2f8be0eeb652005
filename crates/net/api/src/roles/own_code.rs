//! Access to the rules that classify stack frames as a service's own code or as library code. Tenants write these rules to correct the
//! automatic classification.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::stack_filter::StackFilter;

/// The store of the user-defined rules that say which stack frames are a service's own code.
#[async_trait]
pub trait OwnCodeRuleStore: Send + Sync {
    /// Returns the rules with which a tenant classifies stack frames as its own code or as library code, by service name. A change that was
    /// made through another server process can take some seconds to appear.
    async fn corrections(&self, tenant: &TenantId) -> Result<Arc<BTreeMap<String, StackFilter>>, StatusError>;
}
