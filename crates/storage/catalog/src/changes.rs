//! Cheap checks with which background jobs decide whether a tenant needs work. The results are only hints, and no data
//! is deleted on their basis.

use std::sync::Arc;

use flamelake_model::TenantId;

use crate::{CatalogError, CatalogState, CatalogStore, keys};

impl CatalogStore {
    /// Like [`cached_state`](Self::cached_state), but does not count as a use. Background jobs that go through all tenants then do not keep
    /// idle ones in the cache.
    pub fn peek_cached_state(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.cache_for(tenant).peek(tenant)
    }

    /// Whether the catalog has a commit after `version`. This takes one small request, and does not need a cached
    /// state.
    pub async fn has_version_after(&self, tenant: &TenantId, version: u64) -> Result<bool, CatalogError> {
        Ok(self.inner.bucket.get_object_metadata(&keys::commit(tenant, version.saturating_add(1))).await?.is_some())
    }

    /// Whether `version` is still stored. If the newest known version is missing, the catalog was lost or replaced with
    /// an older copy.
    pub async fn is_version_stored(&self, tenant: &TenantId, version: u64) -> Result<bool, CatalogError> {
        let bucket = &self.inner.bucket;
        // Also look for a checkpoint, because the version that a repair creates has a checkpoint but no commit.
        Ok(bucket.get_object_metadata(&keys::commit(tenant, version)).await?.is_some()
            || bucket.get_object_metadata(&keys::checkpoint(tenant, version)).await?.is_some())
    }

    /// Returns the earliest time at which the files of a block that was removed from the catalog may be deleted, in Unix milliseconds.
    pub fn next_block_deletion_ms(&self, state: &CatalogState) -> Option<i64> {
        let delay_ms = i64::try_from(self.inner.config.delete_delay.as_millis()).unwrap_or(i64::MAX);
        state.removed.values().min().map(|at_ms| at_ms.saturating_add(delay_ms))
    }
}
