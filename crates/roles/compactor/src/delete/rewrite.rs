//! Removes the rows that match a delete request by rewriting their blocks, until no block in the catalog contains a match.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::delete_objects::LogPositionsAtDeleteStart;
use flamelake_catalog::{CatalogCommitOutcome, CatalogState, DeletePredicate, RemovalReason};
use flamelake_model::TenantId;
use tracing::info;

use super::block_rewrite::BlockRewrite;
use super::objects::{DeleteFolder, RemovedRows, Rewritten};
use crate::Compactor;
use crate::error::{MergeError, ProfileDeletionError};
use crate::removals::describe_blocks_to_remove;

/// Maximum number of passes over a tenant's blocks in one round. If concurrent commits keep changing the blocks, the next round continues
/// the work.
const PASSES_MAX: usize = 100;

impl Compactor {
    /// Rewrites blocks without the rows that match the delete request, until a freshly loaded catalog has no block with a match. Then
    /// stores a `Rewritten` object in the bucket, which records that this step is done.
    pub(super) async fn rewrite_blocks(
        &self,
        tenant: &TenantId,
        folder: &DeleteFolder,
        fence: &LogPositionsAtDeleteStart,
        predicate: &DeletePredicate,
    ) -> Result<Rewritten, ProfileDeletionError> {
        let list_below_fence = |state: &CatalogState| {
            state.blocks.values().filter(|meta| fence.may_cover_any_rows(&meta.log_ranges)).cloned().collect::<Vec<_>>()
        };
        let candidates = list_below_fence(&*self.deps.catalog.load(tenant).await?);
        let leaving =
            describe_blocks_to_remove(candidates.iter().map(Arc::as_ref).filter(|meta| predicate.may_match(meta)));
        self.begin_removal(tenant, &leaving).await;
        let rewritten = self.rewrite_until_clean(tenant, folder, predicate, list_below_fence).await;
        self.end_removal(tenant, &leaving).await;
        let state = rewritten?;
        // A querier without the bucket plans with its cached catalog, and learns from the ingesters that this one may list deleted rows.
        self.flush_ingesters(tenant).await?;
        let remaining = self.find_remaining(tenant, &state, fence, predicate).await?;
        let waiting = self.non_live_blocks(tenant, &state).await?;
        info!(%tenant, delete = %folder.id, version = state.version, "the delete has finished rewriting: no live block contains matching rows");
        folder.put_or_get(&Rewritten::new(self.now_ms(), state.version, waiting, remaining)).await
    }

    /// Rewrites the blocks that `select` returns until none of them contains a match. Returns the catalog state for which that is true.
    pub(super) async fn rewrite_until_clean(
        &self,
        tenant: &TenantId,
        folder: &DeleteFolder,
        predicate: &DeletePredicate,
        select: impl Fn(&CatalogState) -> Vec<Arc<BlockMeta>>,
    ) -> Result<Arc<CatalogState>, ProfileDeletionError> {
        // Blocks are immutable, so a block without a match never needs to be checked again.
        let mut clean = BTreeSet::new();
        for _ in 0..PASSES_MAX {
            let mut state = self.deps.catalog.load(tenant).await?;
            let mut found = false;
            for meta in select(&state) {
                // Skip blocks that cannot match, and blocks that another compactor has replaced. The next pass checks the replacement.
                if clean.contains(&meta.ulid) || !predicate.may_match(&meta) || !state.blocks.contains_key(&meta.ulid) {
                    continue;
                }
                match self.holds_match(tenant, meta.ulid, predicate).await {
                    Ok(false) => drop(clean.insert(meta.ulid)),
                    Ok(true) => {
                        found = true;
                        state = self.rewrite_block(tenant, folder, &state, &meta, predicate).await?;
                    }
                    // Since the catalog state was loaded, the block may have been removed from the catalog and its files deleted.
                    Err(error) if error.missing_block().is_some() => {
                        if self.deps.catalog.load(tenant).await?.blocks.contains_key(&meta.ulid) {
                            return Err(error.into());
                        }
                        found = true;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            if !found {
                return Ok(state);
            }
        }
        Err(ProfileDeletionError::Contention)
    }

    async fn holds_match(
        &self,
        tenant: &TenantId,
        block: Ulid,
        predicate: &DeletePredicate,
    ) -> Result<bool, MergeError> {
        let found = self.deps.catalog.block_has_matching_rows(tenant, block, predicate).await;
        found.map_err(|source| MergeError::Read { block, source })
    }

    /// Removes the rows that match a delete request from a block that is stored but not listed in the catalog. The other rows go into a new
    /// block, which a catalog repair can then add to the catalog.
    pub(crate) async fn rewrite_unlisted(
        &self,
        tenant: &TenantId,
        source: &BlockMeta,
        delete: Ulid,
    ) -> Result<(), ProfileDeletionError> {
        let folder = DeleteFolder::new(&self.deps.bucket, tenant, delete);
        let (_, predicate) =
            folder.predicate().await?.ok_or_else(|| folder.damaged("request.json", "the object is missing"))?;
        let state = self.deps.catalog.load(tenant).await?;
        let (_, removed) = self.write_rest(tenant, &folder, &state, source, &predicate).await?;
        info!(%tenant, %delete, block = %source.ulid, profiles = removed.profiles, "removed deleted rows from a block that is not listed in the catalog");
        Ok(())
    }

    /// Uploads a new block with the rows that do not match the delete. If all rows match, records that the block was emptied.
    async fn write_rest(
        &self,
        tenant: &TenantId,
        folder: &DeleteFolder,
        state: &CatalogState,
        source: &BlockMeta,
        predicate: &DeletePredicate,
    ) -> Result<(Option<Arc<BlockMeta>>, RemovedRows), ProfileDeletionError> {
        let rewrite = BlockRewrite {
            bucket: &self.deps.bucket,
            tenant,
            source,
            result: self.deps.catalog.generate_replacement_block_id(state, &[source.ulid]),
            is_format_2: state.supports_sharded_blocks(),
            rows_bytes_max: self.config.rows_bytes_max(),
        };
        rewrite.remove_matches(folder, predicate).await
    }

    /// Replaces a block in the catalog with a copy that lacks the matching rows, unless a concurrent commit has already removed the block.
    /// Returns the newest catalog state.
    async fn rewrite_block(
        &self,
        tenant: &TenantId,
        folder: &DeleteFolder,
        state: &CatalogState,
        source: &BlockMeta,
        predicate: &DeletePredicate,
    ) -> Result<Arc<CatalogState>, ProfileDeletionError> {
        // With `compactor.retention-size`, this deletes the blocks that earlier steps have replaced. A delete goes on even if no room is
        // left, because it frees space, and needs only one block's worth at a time.
        let _room = self.reserve_space(source.bytes).await?;
        let (rest, removed) = self.write_rest(tenant, folder, state, source, predicate).await?;
        // Store the counts of removed rows before the commit. In the opposite order, a crash in between would leave these rows out of the
        // delete's final report.
        folder.put_removed(&removed).await?;
        let outcome = self
            .deps
            .catalog
            .replace_blocks(tenant, &[source.ulid], rest.into_iter().collect::<Vec<_>>(), RemovalReason::Deleted)
            .await?;
        let RemovedRows { block, profiles, samples, bytes, .. } = removed;
        match outcome {
            CatalogCommitOutcome::Committed(_) => {
                for (kind, count) in [("profile", profiles), ("sample", samples)] {
                    self.metrics.deleted_rows_total.with_label_values(&[kind]).inc_by(count);
                }
                info!(%tenant, delete = %folder.id, %block, profiles, samples, bytes, "block rewritten");
            }
            CatalogCommitOutcome::AlreadyDone(_) => {}
            CatalogCommitOutcome::Invalid { .. } | CatalogCommitOutcome::Rebuild { .. } => {
                self.metrics.lost_races_total.inc()
            }
        }
        Ok(Arc::clone(outcome.state()))
    }

    /// Returns the blocks that have files in the bucket, but that the catalog `state` does not list as current.
    pub(super) async fn non_live_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<BTreeSet<Ulid>, ProfileDeletionError> {
        let mut blocks = self.deps.catalog.stored_blocks(tenant).await?;
        blocks.retain(|block| !state.blocks.contains_key(block));
        Ok(blocks)
    }
}
