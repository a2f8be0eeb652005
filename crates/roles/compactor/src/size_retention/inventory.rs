//! Finds out what a server with `compactor.retention-size` stores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::writer::block_folder;
use flamelake_catalog::{BlockMeta, CatalogError, CatalogState, estimate_disk_bytes};
use flamelake_model::TenantId;
use flamelake_object_storage::SizeLimit;
use tracing::warn;

use super::choice::{Candidate, line_up};
use crate::Compactor;
use crate::size_account::CatalogFailures;

/// The catalogs of all tenants, and the size of what the server stores for good.
#[derive(Debug)]
pub(super) struct StorageInventory {
    /// The catalogs that can be read.
    pub(super) states: BTreeMap<TenantId, Arc<CatalogState>>,
    /// The size of all files, except the blocks that are being written or have been replaced.
    pub(super) lasting_bytes: u64,
}

impl StorageInventory {
    /// Lists the blocks of all tenants in the order in which they make room.
    pub(super) fn line_up_blocks(&self, limit: SizeLimit) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for (tenant, state) in &self.states {
            candidates.extend(state.blocks.values().map(|meta| Candidate {
                tenant: tenant.clone(),
                block: meta.ulid,
                newest_ns: meta.max_time_ns,
                bytes: estimate_disk_bytes(meta),
                is_hourly: meta.is_hourly,
            }));
        }
        line_up(candidates, limit)
    }
}

impl Compactor {
    pub(super) async fn take_inventory(
        &self,
        failures: &mut CatalogFailures,
    ) -> Result<StorageInventory, CatalogError> {
        let states = self.load_catalogs(failures).await?;
        // The folders are measured second, so that each live block is complete.
        let sizes = self.deps.bucket.measure_folders().await?;
        let mut lasting_bytes = 0;
        for (tenant, state) in &states {
            // The files of a block are missing here if a merge has just replaced it.
            let size_of =
                |meta: &Arc<BlockMeta>| sizes.get(&block_folder(tenant, meta.ulid)).copied().unwrap_or(meta.bytes);
            lasting_bytes += state.blocks.values().map(size_of).sum::<u64>();
        }
        let counted_tenants: BTreeSet<_> = states.keys().map(TenantId::as_str).collect();
        for (folder, bytes) in &sizes {
            let mut names = folder.split('/').skip(1);
            let is_counted_tenant = names.next().is_some_and(|tenant| counted_tenants.contains(tenant));
            if !(is_counted_tenant && names.next() == Some("blocks")) {
                lasting_bytes += bytes;
            }
        }
        Ok(StorageInventory { states, lasting_bytes })
    }

    /// Loads the catalog of each tenant. A tenant whose catalog fails again and again is left out, so it keeps its blocks.
    async fn load_catalogs(
        &self,
        failures: &mut CatalogFailures,
    ) -> Result<BTreeMap<TenantId, Arc<CatalogState>>, CatalogError> {
        let mut states = BTreeMap::new();
        for tenant in self.owned_tenants().await? {
            match self.deps.catalog.load_without_periodic_listing(&tenant).await {
                Ok(state) => {
                    failures.reset(&tenant);
                    states.insert(tenant, state);
                }
                // The failure may be transient. Retry later, so that other tenants do not lose history in place of this tenant.
                Err(error) if !failures.may_skip(&tenant) => {
                    failures.record(&tenant);
                    return Err(error);
                }
                // One damaged catalog must not cause the disk to fill up for all tenants.
                Err(error) => {
                    self.metrics.cleanup_failures_total.inc();
                    warn!(%tenant, error = &error as &dyn std::error::Error, "cannot delete this tenant's oldest profiles, because its list of blocks cannot be read or updated. Until you fix this error, other tenants may lose more of their old profiles to keep storage below compactor.retention-size");
                }
            }
        }
        Ok(states)
    }
}
