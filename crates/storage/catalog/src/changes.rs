//! Cheap checks with which background jobs decide whether a tenant needs work. The results are only hints, and no data
//! is deleted on their basis.

use std::sync::Arc;

use flamelake_model::TenantId;

use crate::{CatalogError, CatalogState, CatalogStore, keys};

impl CatalogStore {
    /// Like [`cached`](Self::cached), but does not count as a use, so that rounds over all tenants do not keep idle ones in the cache.
    pub fn peek(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.cache_for(tenant).peek(tenant)
    }

    /// Whether the catalog has a commit after `version`. This takes one small request, and does not need a cached
    /// state.
    pub async fn has_version_after(&self, tenant: &TenantId, version: u64) -> Result<bool, CatalogError> {
        Ok(self.inner.bucket.head(&keys::commit(tenant, version.saturating_add(1))).await?.is_some())
    }

    /// Whether `version` is still stored. If the newest known version is missing, the catalog was lost or replaced with
    /// an older copy.
    pub async fn has_version(&self, tenant: &TenantId, version: u64) -> Result<bool, CatalogError> {
        let bucket = &self.inner.bucket;
        // The result of a repair is a checkpoint without a commit.
        Ok(bucket.head(&keys::commit(tenant, version)).await?.is_some()
            || bucket.head(&keys::checkpoint(tenant, version)).await?.is_some())
    }

    /// Returns when a sweep can destroy the first of the removed blocks, in Unix milliseconds.
    pub fn next_destruction_ms(&self, state: &CatalogState) -> Option<i64> {
        let delay_ms = i64::try_from(self.inner.config.delete_delay.as_millis()).unwrap_or(i64::MAX);
        state.removed.values().min().map(|at_ms| at_ms.saturating_add(delay_ms))
    }
}
