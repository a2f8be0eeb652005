//! The sweeper, which is the garbage collector of the bucket (docs/design/catalog.md#deleting-files). It deletes blocks that commits have
//! removed, unneeded blocks that the catalog does not list, and old commits. Every block is deleted through `destroy`, which writes a log
//! message for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{BLOCK_META_FILE_NAME, BlockMeta, Ulid};
use flamelake_model::{ErrorCode, HasErrorCode, TenantId};
use flamelake_runtime::boxed;
use tracing::{info, warn};

use crate::audit::{Audit, GarbageReason};
use crate::commit::Commit;
use crate::inventory::Inventory;
use crate::keys::{self, CatalogListing};
use crate::{
    BlockRemovalCondition, CatalogCommitOutcome, CatalogError, CatalogState, CatalogStore, CleanupOnset,
    GracePeriodProgress, RemovalReason,
};

/// Number of checkpoints that are kept regardless of their age.
const CHECKPOINTS_KEPT: usize = 2;
/// Maximum number of blocks whose files are deleted together. Their keys usually fit into one request.
const BLOCKS_PER_BATCH: usize = 100;

/// The result of one garbage collection of a tenant's blocks and catalog objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GarbageCollectionReport {
    /// Number of deleted blocks that the catalog did not list.
    pub orphans: usize,
    /// Number of blocks whose files were deleted, because a commit removed them from the catalog long enough ago.
    pub removed: usize,
    /// Commits and checkpoints that were deleted because no reader needs them.
    pub commits: usize,
    /// Number of blocks that queries do not read, but that are not safe to delete either. An operator must inspect them.
    pub kept: usize,
    /// Blocks that the catalog does not list, and that still contain rows which a user asked to delete. Each block is paired with the id of
    /// that delete request. Once a block is rewritten without those rows, it can be added to the catalog.
    pub to_rewrite: Vec<(Arc<BlockMeta>, Ulid)>,
}

impl CatalogStore {
    /// Deletes the block files and the old catalog objects that a tenant no longer needs. It is safe to run at any time, and in several
    /// processes at once.
    #[boxed]
    pub async fn sweep_garbage(&self, tenant: &TenantId) -> Result<GarbageCollectionReport, CatalogError> {
        let mut report = Box::pin(self.sweep_blocks(tenant)).await?;
        report.commits = self.sweep_commits(tenant).await?;
        for (kind, count) in [("orphan", report.orphans), ("removed", report.removed), ("commit", report.commits)] {
            self.inner.metrics.swept.with_label_values(&[kind]).inc_by(count as u64);
        }
        Ok(report)
    }

    /// Removes expired blocks from the catalog and deletes their files immediately, to free a nearly full disk. Queries do not read expired
    /// blocks, so the usual delay is not needed. Returns the number of removed blocks.
    #[boxed]
    pub async fn delete_expired_blocks_now(
        &self,
        tenant: &TenantId,
        expired_blocks: &[Ulid],
    ) -> Result<usize, CatalogError> {
        let inventory = self.take_inventory(tenant).await?;
        let commit =
            Commit { remove: expired_blocks.to_vec(), reason: Some(RemovalReason::Expired), ..Commit::default() };
        let mut intact = expired_blocks.iter();
        let outcome = loop {
            match self.commit(tenant, commit.clone()).await {
                Ok(outcome) => break outcome,
                // The disk has no room even for a commit, so delete the files of one block first. If the process stops before the commit,
                // the catalog lists that block without files until the next cleanup.
                Err(error) if error.code() == ErrorCode::ResourceExhausted => match intact.next() {
                    Some(block) => {
                        self.destroy(tenant, &inventory, &[(*block, reason_name(RemovalReason::Expired))]).await?
                    }
                    None => return Err(error),
                },
                Err(error) => return Err(error),
            }
        };
        let state = outcome.state();
        let destroyed = &expired_blocks[..expired_blocks.len() - intact.len()];
        let forget: Vec<Ulid> = state
            .removed
            .keys()
            .copied()
            .filter(|block| state.removal_reason(*block) == RemovalReason::Expired)
            .collect();
        let left = forget.iter().filter(|block| !destroyed.contains(block));
        let left: Vec<_> = left.map(|block| (*block, reason_name(RemovalReason::Expired))).collect();
        self.destroy(tenant, &inventory, &left).await?;
        self.inner.metrics.swept.with_label_values(&["removed"]).inc_by(forget.len() as u64);
        self.commit(tenant, Commit { forget, ..Commit::default() }).await?;
        // The commit is invalid if a merge has replaced one of the blocks. It has then removed none of them.
        Ok(if matches!(outcome, CatalogCommitOutcome::Invalid { .. }) { 0 } else { expired_blocks.len() })
    }

    /// Deletes the files of the blocks that commits have removed, without waiting for `catalog.delete-delay`, to free space. A query that still needs
    /// one of the blocks is planned again.
    ///
    /// This is safe only on a single server. In a cluster, a suspended process could wake up and still use an old catalog state.
    #[boxed]
    pub async fn delete_obsolete_block_files_now(&self, tenant: &TenantId) -> Result<(), CatalogError> {
        let (state, audit) = self.audit_newest(tenant).await?;
        let may_go = |block: &Ulid| !is_needed(&audit, *block);
        let forget: Vec<Ulid> = state.removed.keys().copied().filter(may_go).collect();
        let removed: Vec<_> = forget.iter().map(|block| (*block, reason_name(state.removal_reason(*block)))).collect();
        self.destroy(tenant, &audit.inventory, &removed).await?;
        self.inner.metrics.swept.with_label_values(&["removed"]).inc_by(forget.len() as u64);
        self.commit(tenant, Commit { forget, ..Commit::default() }).await?;
        Ok(())
    }

    /// Replaces the input blocks of a merge or rewrite (`input_blocks`) with its output blocks (`output_blocks`), in one commit.
    ///
    /// If another commit has already replaced one of the inputs, the outputs are deleted immediately. They may contain rows that the other
    /// commit has deleted.
    #[boxed]
    pub async fn replace_blocks(
        &self,
        tenant: &TenantId,
        input_blocks: &[Ulid],
        output_blocks: Vec<Arc<BlockMeta>>,
        reason: RemovalReason,
    ) -> Result<CatalogCommitOutcome, CatalogError> {
        let commit = Commit {
            add: output_blocks.clone(),
            remove: input_blocks.to_vec(),
            reason: Some(reason),
            ..Commit::default()
        };
        let outcome = self.commit(tenant, commit).await?;
        // If the commit was rejected, delete the output blocks, but only if the catalog still knows all inputs, as live or removed. An
        // unknown input can mean that an earlier attempt succeeded and the catalog later lost that commit. The outputs may then be the only
        // copy of the rows.
        if let CatalogCommitOutcome::Invalid { state, .. } = &outcome
            && input_blocks.iter().all(|block| state.lists_block(*block))
            && !output_blocks.iter().any(|meta| state.lists_block(meta.ulid))
        {
            let blocks: Vec<_> =
                output_blocks.iter().map(|meta| (meta.ulid, garbage_name(GarbageReason::Duplicate))).collect();
            self.destroy(tenant, &Inventory::from_blocks(&output_blocks), &blocks).await?;
        }
        Ok(outcome)
    }

    async fn sweep_blocks(&self, tenant: &TenantId) -> Result<GarbageCollectionReport, CatalogError> {
        let (mut state, mut audit) = self.audit_newest(tenant).await?;
        let waits = self.observe_unlisted(tenant, &state, &audit).await?;
        let seen_for = |block: Ulid| waits.get(&block).copied().unwrap_or_default().elapsed();
        let is_overdue = audit.adoptable.iter().any(|meta| self.is_commit_overdue(meta.ulid, seen_for(meta.ulid)));
        // Repair the catalog before any block is deleted. If the catalog has lost commits, blocks that are still needed look like garbage.
        if audit.proof_of_loss(&state).is_some() || is_overdue {
            self.rebuild_from_stored_blocks(tenant).await?;
            (state, audit) = self.audit_newest(tenant).await?;
        }
        let has_waited = |block: Ulid| waits.contains_key(&block) && seen_for(block) >= self.inner.config.orphan_grace;
        self.confirm_duplicates(tenant, &mut audit, has_waited).await?;
        for (block, reason) in audit.kept.iter().filter(|(block, _)| waits.contains_key(block)) {
            warn!(%tenant, %block, %reason, "garbage collection kept an unused block, because deleting it could lose data: see docs/runbooks/compactor.md#flamelakeblockskept");
        }
        // Delete no garbage while the audit, which compares the catalog with the stored blocks, still has corrections for the catalog. For
        // example, block A may count as garbage because block B holds the same rows. A must then stay until B has been added to the
        // catalog.
        let is_due = |(block, garbage): &(&Ulid, &GarbageReason)| {
            !audit.changes_state() && (**garbage == GarbageReason::Deleted || has_waited(**block))
        };
        let orphans: BTreeMap<Ulid, GarbageReason> =
            audit.garbage.iter().filter(is_due).map(|(block, garbage)| (*block, *garbage)).collect();
        let forget = self.removed_long_ago(&state, &audit, &waits);
        let removed: Vec<_> = forget.iter().map(|block| (*block, reason_name(state.removal_reason(*block)))).collect();
        self.destroy(tenant, &audit.inventory, &removed).await?;
        let mut report = GarbageCollectionReport {
            removed: forget.len(),
            kept: audit.kept.len(),
            to_rewrite: audit.to_rewrite,
            ..GarbageCollectionReport::default()
        };
        // A catalog rejects blocks whose id is at or below a limit, called its floor. Before deleting uncommitted blocks, raise that limit
        // to the newest of their ids. A delayed commit then cannot add a block whose files are deleted.
        let floor = orphans.keys().last().map(|last| state.floor.max(*last));
        if let CatalogCommitOutcome::Committed(newest) =
            self.commit(tenant, Commit { floor, forget, ..Commit::default() }).await?
        {
            let unlisted = orphans.iter().filter(|(block, _)| !newest.lists_block(**block));
            let unlisted: Vec<_> = unlisted.map(|(block, garbage)| (*block, garbage_name(*garbage))).collect();
            self.destroy(tenant, &audit.inventory, &unlisted).await?;
            report.orphans = unlisted.len();
        }
        Ok(report)
    }

    async fn observe_unlisted(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        audit: &Audit,
    ) -> Result<BTreeMap<Ulid, GracePeriodProgress>, CatalogError> {
        let unlisted = audit.inventory.blocks().filter(|block| !state.lists_block(*block));
        // Some removed blocks have a removal time in the future, because the process that removed them had a clock that was ahead. For such
        // a block, count the waiting time before deletion from when this process first saw it.
        let now_ms = self.now_ms();
        let postdated = state.removed.iter().filter(|(_, at_ms)| **at_ms > now_ms).map(|(block, _)| *block);
        let due = unlisted.chain(postdated).chain(audit.kept.keys().copied());
        let seen = due.map(|block| (block, CleanupOnset::Normal)).collect();
        self.track_grace_periods(tenant, BlockRemovalCondition::Unlisted, seen, self.inner.config.orphan_grace).await
    }

    /// Returns the removed blocks that neither a running query nor a repair can still need.
    fn removed_long_ago(
        &self,
        state: &CatalogState,
        audit: &Audit,
        waits: &BTreeMap<Ulid, GracePeriodProgress>,
    ) -> Vec<Ulid> {
        let delay = self.inner.config.delete_delay;
        let before_ms = self.unix_ms_ago(delay);
        let has_waited = |block: &Ulid| waits.get(block).is_some_and(|wait| wait.elapsed() >= delay);
        let due = state.removed.iter().filter(|(block, at_ms)| **at_ms <= before_ms || has_waited(block));
        due.map(|(block, _)| *block).filter(|block| !is_needed(audit, *block)).collect()
    }

    /// Deletes the files of blocks, and logs each block with its reason. In each batch, all `block.json` files are
    /// deleted first, so that the remaining files are not mistaken for a complete block.
    async fn destroy(
        &self,
        tenant: &TenantId,
        inventory: &Inventory,
        blocks: &[(Ulid, &'static str)],
    ) -> Result<(), CatalogError> {
        let bucket = &self.inner.bucket;
        let folder = keys::blocks_folder(tenant);
        let stored: Vec<_> =
            blocks.iter().copied().filter(|(block, _)| inventory.files(*block).next().is_some()).collect();
        for batch in stored.chunks(BLOCKS_PER_BATCH) {
            let mut metas = Vec::new();
            let mut files = Vec::new();
            for (block, _) in batch {
                metas.push(format!("{folder}{block}/{BLOCK_META_FILE_NAME}"));
                let others = inventory.files(*block).filter(|name| *name != BLOCK_META_FILE_NAME);
                files.extend(others.map(|name| format!("{folder}{block}/{name}")));
            }
            let deleted = match bucket.delete_all(&metas).await {
                Ok(()) => bucket.delete_all(&files).await,
                failed => failed,
            };
            if let Err(error) = deleted {
                // Log the ids of the whole batch now. Some of these blocks may have no files left, so the next cleanup would neither find
                // nor log them.
                let blocks: Vec<String> = batch.iter().map(|(block, reason)| format!("{block} ({reason})")).collect();
                warn!(%tenant, blocks = blocks.join(", "), "cannot delete all files of these blocks; some files may already be deleted");
                return Err(error.into());
            }
            for &(block, reason) in batch {
                self.inner.metrics.destroyed_blocks.with_label_values(&[reason]).inc();
                info!(%tenant, %block, reason, bytes = inventory.bytes(block), "block destroyed");
            }
        }
        Ok(())
    }

    /// Deletes old commits and checkpoints. The two newest checkpoints stay, with all commits above the older of the two.
    async fn sweep_commits(&self, tenant: &TenantId) -> Result<usize, CatalogError> {
        let CatalogListing { commits, checkpoints } = self.list_catalog(tenant).await?;
        let Some(oldest_kept) = checkpoints.len().checked_sub(CHECKPOINTS_KEPT).map(|at| checkpoints[at].0) else {
            return Ok(0);
        };
        let delay = self.inner.config.delete_delay;
        let old_commits = commits.into_iter().filter(|(version, _)| *version <= oldest_kept);
        let old_checkpoints = checkpoints.into_iter().filter(|(version, _)| *version < oldest_kept);
        let old = old_commits
            .chain(old_checkpoints)
            .filter(|(_, entry)| self.inner.store_time.is_object_older_than(entry, delay));
        let keys: Vec<String> = old.map(|(_, entry)| entry.key).collect();
        self.inner.bucket.delete_all(&keys).await?;
        Ok(keys.len())
    }
}

/// Whether the files of a removed block must stay, because an operator has to inspect them or a catalog repair may add the block again.
fn is_needed(audit: &Audit, block: Ulid) -> bool {
    audit.kept.contains_key(&block) || audit.adoptable.iter().any(|meta| meta.ulid == block)
}

fn reason_name(removal: RemovalReason) -> &'static str {
    match removal {
        RemovalReason::Merged => "merged",
        RemovalReason::Expired => "expired",
        RemovalReason::Deleted => "deleted",
        RemovalReason::Unknown => "removed",
    }
}

fn garbage_name(garbage: GarbageReason) -> &'static str {
    match garbage {
        GarbageReason::Unfinished => "unfinished",
        GarbageReason::Duplicate => "duplicate",
        GarbageReason::Deleted => "deleted",
    }
}
