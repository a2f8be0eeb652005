//! Compares a catalog state with the stored blocks, and classifies each block (docs/design/catalog.md#deleting-files). The sweeper, the
//! repair and `catalog verify` all act on this one classification. An audit writes nothing.
//!
//! An example with one log, whose watermark is 9. The steps are those of [`CatalogStore::audit`].
//!
//! | Block | Segments | Step | Result |
//! |---|---|---|---|
//! | A, live | 1 to 9 | 4: it is selected first | stays live |
//! | B | unknown | 1: it has no `block.json` | garbage, unfinished |
//! | C | 6 to 12 | 2: its flush came too late, and the log still has segment 12 | left alone until that is flushed |
//! | D | 1 to 9 | 3: a delete matches some of its rows, and A has the others | garbage, deleted |
//! | E | 1 to 5 | 4: A has all of its rows | garbage, duplicate |
//! | F | 10 to 11 | 4: no other block has its rows | adoptable, and its commit may be on the way |
//!
//! If files of A were missing, step 5 would also select among the blocks from which A was merged.

mod classify;
mod late_flushes;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_model::TenantId;
use futures::future::BoxFuture;

use self::classify::AuditInput;
pub use self::classify::OrphanBlockKeepReason;
pub(crate) use self::classify::{Audit, GarbageReason};
use crate::inventory::{Inventory, StoredMeta};
use crate::ranges::{is_non_final_block_of_flush, share_rows};
use crate::{CatalogError, CatalogState, CatalogStore, RemovalReason};

/// What is known about damage to the sequence of commits from which a catalog state was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChainHealth {
    /// The sequence of commits shows no sign of damage.
    Intact,
    /// The stored commits are valid, but newer commits may have been lost.
    Behind,
    /// Commits in the middle of the sequence are lost, so even two blocks that the catalog lists may contain the same rows.
    Damaged,
}

impl CatalogStore {
    /// Compares `state` with the stored blocks, and classifies each block. The listing of block files (the inventory) must be recent enough
    /// to contain the files of all blocks in `state`.
    pub(crate) fn audit<'a>(
        &'a self,
        tenant: &'a TenantId,
        state: &'a CatalogState,
        inventory: Inventory,
        health: ChainHealth,
    ) -> BoxFuture<'a, Result<Audit, CatalogError>> {
        Box::pin(async move {
            let unlisted: Vec<Ulid> = inventory.blocks().filter(|block| !state.lists_block(*block)).collect();
            let is_whole = state.blocks.values().all(|meta| inventory.is_complete(meta));
            // In the usual case, the catalog and the files agree, and nothing more needs to be read.
            if unlisted.is_empty() && is_whole && health == ChainHealth::Intact {
                return Ok(Audit { inventory, ..Audit::default() });
            }
            // 1. Read the metadata of the blocks that the catalog does not list, and the records of delete requests.
            let (found, erasures) =
                futures::try_join!(self.read_metas(tenant, unlisted), self.read_stored_deletes(tenant))?;
            let state = &*self.with_services_of_flushes(tenant, state, &found).await?;
            let mut evidence =
                AuditInput { state, inventory, found, erasures, trusts_live: health != ChainHealth::Damaged };
            // 2. Ignore blocks that were uploaded too late to be committed, because an ingester will flush their rows again.
            if health == ChainHealth::Intact {
                self.leave_out_late_flushes(&mut evidence).await?;
            }
            // 3. Find the blocks with deleted rows.
            self.check_deletes(tenant, &mut evidence).await?;
            // 4. Select blocks so that each row counts once.
            let audit = Audit::new(&evidence, &[]);
            // 5. If some rows are in no selected block, try again with the input blocks of earlier merges as further
            // candidates.
            self.undo_merges(tenant, evidence, audit).await
        })
    }

    /// Finds the stored blocks that contain rows which a user has deleted. It checks the blocks that the catalog does not list. A listed
    /// block is checked only if it shares rows with an unlisted one, or if the catalog has lost commits.
    async fn check_deletes(&self, tenant: &TenantId, evidence: &mut AuditInput<'_>) -> Result<(), CatalogError> {
        if evidence.erasures.deletes.is_empty() {
            return Ok(());
        }
        let mut blocks: Vec<_> = evidence.found.values().filter_map(StoredMeta::read).cloned().collect();
        let mut live: Vec<_> = evidence.state.blocks.values().cloned().collect();
        live.retain(|live| !evidence.trusts_live || blocks.iter().any(|other| share_rows(live, other)));
        blocks.extend(live);
        blocks.retain(|meta| evidence.inventory.is_complete(meta) && !meta.log_ranges.is_empty());
        self.find_deleted_rows(tenant, &mut evidence.erasures, blocks).await
    }

    /// Tries to improve `audit`, a comparison of the catalog with the stored blocks, by putting the input blocks of a merge in place of the
    /// merged block. Returns the better of the old and the new result.
    ///
    /// This helps if files of the merged block are missing. It also helps if the merged block shares some rows with a block that the
    /// catalog does not list.
    async fn undo_merges(
        &self,
        tenant: &TenantId,
        mut evidence: AuditInput<'_>,
        audit: Audit,
    ) -> Result<Audit, CatalogError> {
        let state = evidence.state;
        let has_all_rows = audit.incomplete.is_empty() && audit.left_out.is_empty();
        let unusable = if has_all_rows {
            audit.overlapping_merged_blocks(state, &evidence.found)
        } else if audit.incomplete.is_empty() {
            audit.displaced.clone()
        } else {
            Vec::new()
        };
        if has_all_rows && unusable.is_empty() {
            return Ok(audit);
        }
        let mut sources: Vec<Ulid> =
            evidence.inventory.blocks().filter(|block| state.removed.contains_key(block)).collect();
        sources.retain(|block| matches!(state.removal_reason(*block), RemovalReason::Merged | RemovalReason::Unknown));
        evidence.found.extend(self.read_metas(tenant, sources).await?);
        self.check_deletes(tenant, &mut evidence).await?;
        let unmerged = Audit::new(&evidence, &unusable);
        Ok(if !has_all_rows || unmerged.rescues_more_than(&audit) { unmerged } else { audit })
    }

    /// Returns the catalog state, with the full list of services loaded for blocks that may come from a large flush.
    ///
    /// A large flush divides its services among several blocks, which all record the same ranges of write-ahead logs. Without their lists
    /// of services, these blocks would look like duplicates of each other.
    async fn with_services_of_flushes<'a>(
        &self,
        tenant: &TenantId,
        state: &'a CatalogState,
        found: &BTreeMap<Ulid, StoredMeta>,
    ) -> Result<Cow<'a, CatalogState>, CatalogError> {
        let all = state.blocks.values().chain(found.values().filter_map(StoredMeta::read));
        let parts: Vec<_> = all.filter(|meta| is_non_final_block_of_flush(meta)).collect();
        let is_beside =
            |meta: &&Arc<BlockMeta>| meta.summary.is_some() && parts.iter().any(|part| share_rows(meta, part));
        let beside = state.blocks.values().filter(is_beside).map(|meta| meta.ulid).collect();
        let mut state = Cow::Borrowed(state);
        for meta in self.read_metas(tenant, beside).await?.values().filter_map(StoredMeta::read) {
            state.to_mut().blocks.insert(meta.ulid, Arc::clone(meta));
        }
        Ok(state)
    }
}
