//! Applies a tenant's `max_stored_bytes` to its uploads. The distributor applies it to pushes.

use std::sync::Arc;

use flamelake_api::roles::UploadQuota;
use flamelake_catalog::CatalogStore;
use flamelake_compactor::measure_uploads;
use flamelake_config::{ByteSize, LimitsSource};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;

/// Compares the size of a tenant's blocks and uploaded files with its limit.
#[derive(Debug)]
pub(crate) struct StoredBytesQuota {
    pub(crate) bucket: Bucket,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) limits: Arc<dyn LimitsSource>,
}

#[async_trait::async_trait]
impl UploadQuota for StoredBytesQuota {
    async fn check(&self, tenant: &TenantId, bytes: u64) -> Result<(), StatusError> {
        let limit = self.limits.for_tenant(tenant).max_stored_bytes;
        if limit.0 == 0 {
            return Ok(());
        }
        let state = self.catalog.load(tenant).await.map_err(|error| StatusError::from_error_with_code(&error))?;
        let uploads = measure_uploads(&self.bucket, tenant).await;
        let upload_bytes = uploads.map_err(|error| StatusError::from_error_with_code(&error))?;
        let stored_bytes = upload_bytes + state.blocks.values().map(|meta| meta.bytes).sum::<u64>();
        if stored_bytes.saturating_add(bytes) <= limit.0 {
            return Ok(());
        }
        let [needed, stored] = [bytes, stored_bytes].map(|bytes| ByteSize(bytes).to_rounded_text());
        Err(StatusError::resource_exhausted(format!(
            "the upload needs {needed}, but the tenant already stores {stored} of its limit of {limit} (max_stored_bytes): ask the operator to raise it, or delete profiles or uploaded files"
        )))
    }
}
