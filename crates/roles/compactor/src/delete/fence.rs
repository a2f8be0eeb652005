//! Sets the fence of a delete: the position in each write-ahead log up to which the delete applies.

use flamelake_catalog::delete_objects::LogPositionsAtDeleteStart;
use flamelake_model::TenantId;
use futures::future::join_all;

use super::objects::DeleteFolder;
use crate::Compactor;
use crate::error::ProfileDeletionError;

impl Compactor {
    /// Returns the delete's fence (the log positions up to which it applies). If the fence is not stored yet, makes every ingester flush
    /// and then stores it.
    pub(super) async fn fence(
        &self,
        tenant: &TenantId,
        folder: &DeleteFolder,
    ) -> Result<LogPositionsAtDeleteStart, ProfileDeletionError> {
        if let Some(fence) = folder.fence().await? {
            return Ok(fence);
        }
        // Make sure that the list of ingesters is current. The rows of an ingester that has just joined would otherwise escape the delete.
        self.deps.ingesters.confirm().await.map_err(|(name, error)| ProfileDeletionError::Ingester { name, error })?;
        self.flush_ingesters(tenant).await?;
        // First add any stored blocks that the catalog lacks. The delete request applies to the log positions that the catalog records now,
        // so it would otherwise miss the rows of those blocks.
        let (_, state) = self.deps.catalog.rebuild_from_stored_blocks(tenant).await?;
        // A flush also makes an ingester forget the ids of the tenant's profiles, so that a deleted one can be pushed again. This one covers
        // the profiles that have reached a block since the first.
        self.flush_ingesters(tenant).await?;
        folder
            .put_or_get(&LogPositionsAtDeleteStart::new(self.now_ms(), state.version, state.last_flushed_segments()))
            .await
    }

    /// Makes every ingester write the tenant's rows into blocks, start new symbol tables for it, and forget the ids of its profiles.
    pub(super) async fn flush_ingesters(&self, tenant: &TenantId) -> Result<(), ProfileDeletionError> {
        let members = self.deps.ingesters.all_ingesters();
        let flushed = join_all(members.iter().map(|member| member.api.flush(Some(tenant.clone())))).await;
        for (member, flushed) in members.iter().zip(flushed) {
            flushed.map_err(|error| ProfileDeletionError::Ingester { name: member.name.clone(), error })?;
        }
        Ok(())
    }
}
