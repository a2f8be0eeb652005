//! Lets a comparison state the amount of a finding, although this crate does not depend on the watch.

use async_trait::async_trait;
use flamelake_analysis::finding::{Finding, Scope};
use flamelake_model::TenantId;

/// The findings of tenants.
#[async_trait]
pub trait StoredFindings: Send + Sync {
    /// Returns the regressions whose evidence has this candidate.
    async fn find_by_evidence(&self, tenant: &TenantId, candidate: &Scope) -> Vec<Finding>;
}
