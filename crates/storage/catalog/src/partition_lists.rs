//! Reads the list of partitions for a block whose catalog entry has only a summary (docs/design/shards.md#queries).

use std::sync::Arc;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use flamelake_runtime::boxed;

use crate::inventory::StoredMeta;
use crate::{CatalogError, CatalogStore, PartitionList};

impl CatalogStore {
    /// Returns the partitions of a block, from the cache or with one request. Returns `None` if `block.json` is missing or damaged.
    #[boxed]
    pub async fn partition_list(&self, tenant: &TenantId, block: Ulid) -> Result<Option<PartitionList>, CatalogError> {
        if let Some(partition_list) = self.inner.partition_lists.lock().get(tenant, block, self.inner.clock.monotonic())
        {
            return Ok(Some(partition_list));
        }
        let StoredMeta::Read(meta) = self.read_meta(tenant, block).await? else { return Ok(None) };
        let partitions = Arc::unwrap_or_clone(meta).partitions;
        Ok(Some(self.inner.partition_lists.lock().add(tenant, block, partitions)))
    }

    /// Drops the cached partition lists of a tenant that was removed.
    pub fn forget_partition_lists(&self, tenant: &TenantId) {
        self.inner.partition_lists.lock().forget_tenant(tenant);
    }
}
