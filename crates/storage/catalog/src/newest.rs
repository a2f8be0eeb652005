//! Finds the blocks with the newest profiles, which are the most likely to be queried next.

use std::cmp::Reverse;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt};

use crate::{CatalogError, CatalogStore};

/// Maximum number of catalogs that are loaded concurrently.
const TENANTS_CONCURRENT: usize = 8;

impl CatalogStore {
    /// Returns up to `blocks_max` live blocks that pass `is_wanted`, from all tenants, with the newest profiles first. Only the first
    /// `catalog.cached-tenants-max` tenants are considered. An unreadable catalog is skipped, because a query of that tenant will report
    /// the error.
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
                    tracing::debug!(%tenant, error = &error as &dyn std::error::Error, "cannot load the tenant's catalog; its blocks are not preloaded");
                    continue;
                }
            };
            let wanted = state.blocks.iter().filter(|(block, _)| is_wanted(**block));
            newest.extend(wanted.map(|(block, meta)| (Reverse(meta.max_time_ns), tenant.clone(), *block)));
            // Truncate only when the list has doubled, because sorting after each tenant would be too slow with many
            // tenants.
            if newest.len() / 2 > blocks_max {
                newest.sort_unstable();
                newest.truncate(blocks_max);
            }
        }
        newest.sort_unstable();
        newest.truncate(blocks_max);
        Ok(newest.into_iter().map(|(_, tenant, block)| (tenant, block)).collect())
    }
}
