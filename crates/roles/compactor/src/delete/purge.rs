//! The last step of a delete: waits until the files and logs that held the deleted rows are gone, then writes the receipt (the final report
//! of the delete).

use flamelake_catalog::delete_objects::StoredDeleteRequest;
use flamelake_catalog::{CatalogError, CatalogState, damaged_blocks_folder};
use flamelake_model::TenantId;
use flamelake_wire::deletes::DeletionReceipt;
use futures::future::join_all;
use tracing::info;

use super::objects::{DeleteFolder, Rewritten};
use crate::Compactor;
use crate::error::ProfileDeletionError;

impl Compactor {
    /// Finishes a delete. Returns `true` once its final report (the receipt) is written, and `false` while old block files still await
    /// removal. The blocks that the catalog `state` lists must not contain matching rows.
    pub(super) async fn purge(
        &self,
        tenant: &TenantId,
        folder: &DeleteFolder,
        request: &StoredDeleteRequest,
        rewritten: &Rewritten,
        state: &CatalogState,
    ) -> Result<bool, ProfileDeletionError> {
        let rewritten_ms = u64::try_from(rewritten.at_ms).unwrap_or(0);
        let non_live = self.non_live_blocks(tenant, state).await?;
        // The delete must wait for blocks that are stored but not in the catalog, if they may hold deleted rows. These are the blocks that
        // were already unlisted when the rewriting ended, and uncommitted uploads that began before then. A block that left the catalog
        // afterwards has no matching rows.
        let is_in_the_way = |block: &_| {
            let block: &flamelake_block::meta::Ulid = block;
            rewritten.waiting.contains(block)
                || (!state.removed.contains_key(block) && block.timestamp_ms() <= rewritten_ms)
        };
        if non_live.iter().any(is_in_the_way) {
            return Ok(false);
        }
        // Profiles that were pushed while the fence was being set may have been deleted too. Their names are in the symbol tables that began
        // at the fence, so replace those as well.
        self.flush_ingesters(tenant).await?;
        // Make every ingester purge its write-ahead log, which may still hold the deleted rows.
        let members = self.deps.ingesters.all_ingesters();
        let purged = join_all(members.iter().map(|member| member.api.purge_log())).await;
        for (member, purged) in members.iter().zip(purged) {
            purged.map_err(|error| ProfileDeletionError::Ingester { name: member.name.clone(), error })?;
        }
        let removed = folder.removed().await?;
        let reason = rewritten.remaining.as_ref().map(|remaining| remaining.reason.as_str());
        let damaged = self.describe_damaged_blocks(tenant).await?;
        let recoverable = self.deps.bucket.warning_if_deletes_are_recoverable();
        let kept: Vec<&str> = reason.into_iter().chain(damaged.as_deref()).chain(recoverable).collect();
        let kept = (!kept.is_empty()).then(|| kept.join(" "));
        let receipt = DeletionReceipt { kept, ..rewritten.to_receipt(request, self.now_ms(), &removed) };
        let receipt = folder.put_or_get(&receipt).await?;
        self.metrics.deletes_total.with_label_values(&["done"]).inc();
        info!(%tenant, delete = %folder.id, profiles = receipt.profiles, samples = receipt.samples, bytes = receipt.bytes, kept = receipt.kept, "delete done");
        Ok(true)
    }

    /// Returns a sentence for the receipt if the files of damaged blocks are kept. They cannot be read, so they cannot be rewritten.
    async fn describe_damaged_blocks(&self, tenant: &TenantId) -> Result<Option<String>, CatalogError> {
        let folder = damaged_blocks_folder(tenant);
        let has_files = !self.deps.bucket.list(&folder).await?.is_empty();
        Ok(has_files.then(|| {
            format!("The damaged blocks that a repair has moved to {folder} may still hold matching profiles: the operator can delete them.")
        }))
    }
}
