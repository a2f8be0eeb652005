//! What will most likely be queried next: the blocks with the newest profiles.

use std::cmp::Reverse;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt};

use crate::{CatalogError, CatalogStore};

/// Catalogs read at the same time.
const TENANTS_CONCURRENT: usize = 8;

impl CatalogStore {
    /// At most `blocks_max` live blocks of all tenants that `is_wanted`, the newest profiles first. A catalog that cannot be read is left out:
    /// whoever queries it is told why. Of more tenants than are kept in memory only so many are looked at.
    pub async fn newest_blocks(
        &self,
        blocks_max: usize,
        is_wanted: impl Fn(Ulid) -> bool,
    ) -> Result<Vec<(TenantId, Ulid)>, CatalogError> {
        let tenants = self.tenants().await?.into_iter().take(self.inner.config.cached_tenants_max);
        let load = |tenant: TenantId| async move { (self.load(&tenant).await, tenant) };
        let mut states = stream::iter(tenants).map(load).buffered(TENANTS_CONCURRENT);
        let mut newest = Vec::new();
        while let Some((state, tenant)) = states.next().await {
            let state = match state {
                Ok(state) => state,
                Err(error) => {
                    tracing::debug!(%tenant, error = &error as &dyn std::error::Error, "catalog is not read ahead");
                    continue;
                }
            };
            let wanted = state.blocks.iter().filter(|(block, _)| is_wanted(**block));
            newest.extend(wanted.map(|(block, meta)| (Reverse(meta.max_time_ns), tenant.clone(), *block)));
            newest.sort_unstable();
            newest.truncate(blocks_max);
        }
        Ok(newest.into_iter().map(|(_, tenant, block)| (tenant, block)).collect())
    }
}
