//! Reads the partitions of blocks whose entries have only a summary (docs/design/shards.md#queries).

use std::sync::Arc;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use flamelake_runtime::boxed;

use crate::inventory::StoredMeta;
use crate::{CatalogError, CatalogStore, Roster};

impl CatalogStore {
    /// Returns the partitions of a block, from the cache or with one request. Returns `None` if `block.json` is missing or damaged.
    #[boxed]
    pub async fn roster(&self, tenant: &TenantId, block: Ulid) -> Result<Option<Roster>, CatalogError> {
        if let Some(roster) = self.inner.rosters.lock().get(tenant, block) {
            return Ok(Some(roster));
        }
        let StoredMeta::Read(meta) = self.read_meta(tenant, block).await? else { return Ok(None) };
        let (partitions, now) = (Arc::unwrap_or_clone(meta).partitions, self.inner.clock.monotonic());
        Ok(Some(self.inner.rosters.lock().add(tenant, block, partitions, now)))
    }
}
