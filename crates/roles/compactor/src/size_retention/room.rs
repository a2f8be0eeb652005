//! Finds room for merges and rewrites, which store a result beside its sources for a moment.

use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_object_storage::{SpacePurpose, SpaceReservation, StorageError};
use tracing::debug;

use crate::Compactor;
use crate::plan::MergeTask;

impl Compactor {
    /// Claims room for a copy of `bytes`. If that fails, it first deletes the files of replaced blocks. Returns `None` if that is not
    /// enough.
    pub(crate) async fn reserve_space(&self, bytes: u64) -> Result<Option<SpaceReservation>, CatalogError> {
        let try_claim = async || match self.deps.bucket.reserve_space(bytes, SpacePurpose::Replacement).await {
            Err(StorageError::NoRoom { .. }) => Ok(None),
            claimed => claimed.map(Some),
        };
        if let Some(claim) = try_claim().await? {
            return Ok(Some(claim));
        }
        self.destroy_replaced_blocks().await?;
        Ok(try_claim().await?)
    }

    /// Claims room for the result of a merge. Hourly sums need none, because they only free space.
    pub(crate) async fn reserve_space_for_merge(
        &self,
        state: &CatalogState,
        task: &MergeTask,
    ) -> Result<Option<SpaceReservation>, CatalogError> {
        let sources = task.job.blocks.iter().filter_map(|block| state.blocks.get(block));
        let bytes = if task.hourly_labels.is_some() { 0 } else { sources.map(|meta| meta.bytes).sum() };
        self.reserve_space(bytes).await
    }

    /// Deletes the files of the blocks that the catalogs have removed. This frees space, and loses no history.
    pub(super) async fn destroy_replaced_blocks(&self) -> Result<(), CatalogError> {
        let catalog = &self.deps.catalog;
        for tenant in self.owned_tenants().await? {
            let destroy = async {
                if !catalog.load_without_periodic_listing(&tenant).await?.removed.is_empty() {
                    catalog.delete_obsolete_block_files_now(&tenant).await?;
                }
                Ok::<_, CatalogError>(())
            };
            // One tenant's failure must not keep the files of the others. The tenant's own cleanup reports it.
            if let Err(error) = destroy.await {
                debug!(%tenant, error = &error as &dyn std::error::Error, "cannot delete the files of replaced blocks");
            }
        }
        Ok(())
    }

    /// Whether the result of a merge would be small enough for `compactor.retention-size`. The merge needs room beside its sources, and
    /// its result can only be destroyed as a whole. All blocks in the merge's time range count, because they are displaced together.
    pub(crate) fn fits_size_retention(&self, state: &CatalogState, task: &MergeTask) -> bool {
        let Some(limit) = self.deps.bucket.size_limit().filter(|_| task.hourly_labels.is_none()) else { return true };
        let sources = || task.job.blocks.iter().filter_map(|block| state.blocks.get(block));
        let from_ns = sources().map(|meta| meta.min_time_ns).min().unwrap_or_default();
        let to_ns = sources().map(|meta| meta.max_time_ns).max().unwrap_or_default();
        let within = state.blocks.values().filter(|meta| meta.min_time_ns >= from_ns && meta.max_time_ns <= to_ns);
        within.map(|meta| meta.bytes).sum::<u64>() <= limit.merge_bytes()
    }
}
