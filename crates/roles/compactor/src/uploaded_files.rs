//! Measures the files that a tenant has uploaded, and deletes its ad hoc profiles when they pass the retention.

use std::collections::BTreeMap;

use flamelake_catalog::{BlockRemovalCondition, CatalogError, CleanupOnset, Ulid};
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StorageError};
use tracing::info;

use crate::Compactor;
use crate::retention::time_past_retention;

/// Returns the size of a tenant's ad hoc profiles, symbols and source maps, including unfinished uploads.
pub async fn measure_uploads(bucket: &Bucket, tenant: &TenantId) -> Result<u64, StorageError> {
    let mut bytes = 0;
    for folder in ["adhoc", "debuginfo"] {
        bytes += bucket.list(&format!("tenants/{tenant}/{folder}/")).await?.iter().map(|file| file.bytes).sum::<u64>();
    }
    Ok(bytes)
}

impl Compactor {
    /// Records the size of the tenant's uploads, which count towards `max_stored_bytes`. Tenants without that limit cost no request.
    pub(crate) async fn measure_uploads_if_limited(&self, tenant: &TenantId) -> Result<(), CatalogError> {
        if self.deps.limits.for_tenant(tenant).max_stored_bytes.0 == 0 {
            self.upload_bytes.lock().remove(tenant);
            return Ok(());
        }
        let bytes = measure_uploads(&self.deps.bucket, tenant).await?;
        self.upload_bytes.lock().insert(tenant.clone(), bytes);
        Ok(())
    }

    /// Deletes the tenant's uploaded profile files that have passed the retention. To save requests, it lists the files in only two cases.
    /// Either the cleanup of unused files is running (`is_sweeping`), or an expired upload is still in its grace period.
    pub(crate) async fn expire_uploads(&self, tenant: &TenantId, is_sweeping: bool) -> Result<(), CatalogError> {
        let limits = self.deps.limits.for_tenant(tenant);
        let condition = BlockRemovalCondition::ExpiredUpload;
        let grace = self.config.retention_grace;
        if !((is_sweeping && limits.retention_includes_uploads)
            || self.deps.catalog.grace_periods_need_update(tenant, condition))
        {
            return Ok(());
        }
        let folder = format!("tenants/{tenant}/adhoc/");
        let if_expired = |key: String| {
            let id: Ulid = key.strip_prefix(&folder)?.get(..ulid::ULID_LEN)?.parse().ok()?;
            // The name of a file begins with its id, which contains the time of the upload.
            let uploaded_ns = (id.timestamp_ms() as i64).saturating_mul(1_000_000);
            time_past_retention(uploaded_ns, limits.retention_period, self.deps.clock.unix_nanos())?;
            limits.retention_includes_uploads.then_some((id, key))
        };
        let mut expired: BTreeMap<_, _> =
            self.deps.bucket.list(&folder).await?.into_iter().filter_map(|entry| if_expired(entry.key)).collect();
        let waits = self
            .deps
            .catalog
            .track_grace_periods(
                tenant,
                condition,
                expired.keys().map(|id| (*id, CleanupOnset::Normal)).collect(),
                grace,
            )
            .await?;
        expired.retain(|id, _| waits[id].elapsed() >= grace);
        for key in expired.values() {
            self.deps.bucket.delete(key).await?;
            info!(%tenant, key, "an uploaded file past its retention was deleted");
        }
        Ok(())
    }
}
