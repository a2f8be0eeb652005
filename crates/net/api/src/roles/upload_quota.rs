//! The limit on what a tenant may upload.

use async_trait::async_trait;
use flamelake_model::{StatusError, TenantId};

/// Decides whether a tenant may store more uploaded files, such as ad hoc profiles and symbols.
#[async_trait]
pub trait UploadQuota: std::fmt::Debug + Send + Sync {
    /// Fails with `resource_exhausted` if `bytes` more would exceed the tenant's `max_stored_bytes`.
    async fn check(&self, tenant: &TenantId, bytes: u64) -> Result<(), StatusError>;
}
