//! Backs up one tenant. The objects are written in such an order that a server could use a copy of the backup as its storage after every
//! step. The backup therefore stays readable even without its manifests.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use anyhow::{Context as _, ensure};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::{DELETE_RECEIPT_FILE_NAME, DELETION_APPLIED_FILE_NAME};
use flamelake_model::TenantId;
use futures::FutureExt as _;
use futures::stream::{self, StreamExt as _};

use super::copies::{BackupObjects, OBJECTS_AT_ONCE};
use super::{BackupRequest, Run};
use crate::ProgressEvent;
use crate::index::{Index, IndexEntry};
use crate::layout::ATTEMPTS_MAX;
use crate::manifest::Part;
use crate::objects::{is_missing_or_damaged, is_not_found};
use crate::place::PlaceKind;
use crate::progress::count;
use crate::stored_block::blocks_folder;

/// Maximum number of versions of a tenant's catalog that one run tries to copy. Without it, a run that is slower than the servers would
/// never end.
const CATALOGS_MAX: u32 = 100;
const FALLS_BEHIND: &str = "objects keep disappearing before they are copied. If the servers merge blocks faster than this run copies them, raise catalog.delete-delay and run the backup again";

/// For each block of a tenant, the key, size and checksum of its `block.json`.
type BlockEntries = BTreeMap<Ulid, IndexEntry>;

/// The newest readable copy of a tenant in the backup.
#[derive(Debug)]
pub(super) struct LastCopy<'a> {
    pub(super) part: &'a Part,
    index: Index,
    pub(super) state: CatalogState,
}

impl LastCopy<'_> {
    /// Counts the profiles in this copy of the tenant. Blocks that the retention was about to delete are left out.
    pub(super) fn count_lasting(&self) -> u64 {
        let lasting = self.state.blocks.values().filter(|meta| !self.index.expiring.contains(&meta.ulid));
        lasting.map(|meta| meta.profile_count()).sum()
    }
}

impl Run<'_> {
    pub(super) async fn copy_tenant(&self, tenant: &TenantId) -> anyhow::Result<Part> {
        ensure!(
            !self.request.backup.catalog.has_commits(tenant).await?,
            "cannot update this backup, because a server was started with the backup location as its storage and has written data there. Start a new backup: point the --backup.* flags to an empty folder, bucket or prefix"
        );
        if self.directory.tenant_settings(tenant).has_unfinished_restore() {
            self.request
                .report
                .note(format!("{tenant}: a restore into this tenant has not finished: run that restore again"));
        }
        let last = self.read_last_copy(tenant).await?;
        // The blocks that this run has stored and verified. No later attempt reads them again.
        let mut stored = BlockEntries::new();
        let mut attempts = 0;
        let mut fruitless_attempts = 0;
        loop {
            let stored_before = stored.len();
            let error = match self.copy_current_state(tenant, last.as_ref(), &mut stored).await {
                // A block was merged and deleted during a long copy, or a document was replaced. Go on with the current catalog.
                Err(error) if is_not_found(&error) => error,
                outcome => return outcome,
            };
            attempts += 1;
            fruitless_attempts = if stored.len() > stored_before { 0 } else { fruitless_attempts + 1 };
            if attempts == CATALOGS_MAX || fruitless_attempts == ATTEMPTS_MAX {
                return Err(error.context(FALLS_BEHIND));
            }
        }
    }

    /// Reads the tenant's newest intact copy in the backup. Damaged copies are skipped, so that they cannot prevent a new snapshot.
    async fn read_last_copy(&self, tenant: &TenantId) -> anyhow::Result<Option<LastCopy<'_>>> {
        let BackupRequest { backup, report, .. } = self.request;
        for part in self.list_earlier_parts(tenant.as_str()) {
            match backup.objects_of(tenant.as_str()).read_index(&part.index).await {
                Ok(index) => return Ok(Some(LastCopy { part, state: index.catalog()?, index })),
                Err(error) if is_missing_or_damaged(&error) => {
                    report.note(format!("{tenant}: a snapshot is damaged: {error:#}"))
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Lists the earlier copies of `owner` from the same installation, newest first. `owner` is a tenant's name, or `@directory` for the
    /// list of tenants and tokens. The result is empty if the previous snapshot does not contain `owner`.
    pub(super) fn list_earlier_parts(&self, owner: &str) -> Vec<&Part> {
        if self.earlier.part(owner).is_none() {
            return Vec::new();
        }
        let versions = self.history.list_versions(owner).into_iter().rev();
        let continued = versions.filter(|version| version.manifest.installation == self.earlier.installation);
        continued.map(|version| version.part).collect()
    }

    async fn copy_current_state(
        &self,
        tenant: &TenantId,
        last: Option<&LastCopy<'_>>,
        stored: &mut BlockEntries,
    ) -> anyhow::Result<Part> {
        let BackupRequest { storage, backup, report, .. } = self.request;
        let (mut state, documents) = storage.read_tenant(tenant, PlaceKind::Storage, *report).await?;
        let copies = self.list_copies(tenant, last.map(|last| (last.part, &last.index))).await?;

        if let Some(last) = last {
            self.check_catalog(tenant, &state, last).await?;
            if !self.directory.was_tenant_erased_since(tenant, &last.part.settings) {
                stored.extend(self.reuse_logged_rows(tenant, &mut state, &last.state, &copies).await?);
            }
        }
        self.store_blocks(tenant, &state, &copies, stored).await?;
        self.spool.write_blocks(tenant, &mut state, backup, *report).await?;
        if let Some(last) = last {
            self.check_profiles(tenant, &state, last)?;
        }
        // Verify the blocks that were just built from the write-ahead logs, and add their index entries.
        self.store_blocks(tenant, &state, &copies, stored).await?;

        // Copy the catalog first, and the objects that mark a delete request as finished afterwards. Otherwise the backup could show a
        // delete as finished while its catalog still lists blocks with the deleted rows.
        let is_end_of_delete = |document: &IndexEntry| {
            document.key.ends_with(DELETION_APPLIED_FILE_NAME) || document.key.ends_with(DELETE_RECEIPT_FILE_NAME)
        };
        let (ends_of_deletes, documents): (Vec<_>, Vec<_>) = documents.into_iter().partition(is_end_of_delete);
        let mut objects = copies.store_documents(&documents).await?;
        if backup.catalog.read_backup_copy(tenant).await?.map(CatalogState::into_backup_copy).as_ref() != Some(&state) {
            backup.catalog.write_backup_copy(tenant, &state).await?;
        }
        objects.extend(copies.store_documents(&ends_of_deletes).await?);
        objects.extend(state.blocks.keys().map(|block| stored[block].clone()));

        let expiring = storage.catalog.list_expiring_blocks(tenant).await?;
        let index = Index { state: String::from_utf8(state.to_checkpoint())?, objects, expiring };
        let intact = last.map(|last| last.part.index.as_str());
        let part = Part {
            index: backup.objects_of(tenant.as_str()).write_index(index, intact).await?,
            at_ms: self.at_ms,
            keep_ms: Some(self.keep_ms_of(tenant.as_str())),
            restored_ms: Some(self.restore_times.get(tenant.as_str()).copied().unwrap_or(0)),
            settings: self.directory.tenant_settings(tenant),
            ..Part::measure(&state)
        };
        (report.listener)(ProgressEvent::Copied {
            tenant: tenant.clone(),
            blocks: state.blocks.len(),
            profiles: part.profiles,
        });
        Ok(part)
    }

    async fn list_copies<'a>(
        &'a self,
        tenant: &'a TenantId,
        last: Option<(&Part, &'a Index)>,
    ) -> anyhow::Result<BackupObjects<'a>> {
        let backup = self.request.backup;
        let mut listed = backup.bucket.list(&blocks_folder(tenant)).await?;
        listed.extend(backup.list_documents(tenant).await?);
        listed.extend(backup.list_deletes(tenant).await?);
        let mut copies = BackupObjects::new(self.request, tenant.as_str(), listed);
        if let Some((part, index)) = last {
            copies.continue_from(part, &index.objects);
        }
        Ok(copies)
    }

    /// Makes sure that the backup has all blocks of `state`, and adds their entries to `stored`. If a block has disappeared from the
    /// storage, the other blocks are still stored before the error is returned.
    async fn store_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        copies: &BackupObjects<'_>,
        stored: &mut BlockEntries,
    ) -> anyhow::Result<()> {
        let BackupRequest { backup, report, .. } = self.request;
        let mut wanted: Vec<_> = state.blocks.keys().copied().filter(|block| !stored.contains_key(block)).collect();
        if wanted.is_empty() {
            return Ok(());
        }
        // Servers merge small blocks soonest, so these must not wait behind the large ones.
        wanted.sort_by_key(|block| state.blocks[block].bytes);
        let missing = &backup.catalog.incomplete_blocks(tenant, state).await?;
        count(&report.progress.bytes_planned, missing.iter().map(|block| state.blocks[block].bytes).sum());
        let store = async |block: Ulid| {
            let found = if missing.contains(&block) { None } else { copies.find_block(tenant, block).await? };
            match found {
                Some(entry) => Ok(entry),
                None => copies.copy_block(tenant, block).await.with_context(|| format!("block {block}")),
            }
        };
        let outcomes = stream::iter(wanted).map(|block| Box::pin(store(block)).map(move |outcome| (block, outcome)));
        let mut outcomes = outcomes.buffer_unordered(OBJECTS_AT_ONCE);
        let mut disappeared = None;
        while let Some((block, outcome)) = outcomes.next().await {
            match outcome {
                Ok(entry) => _ = stored.insert(block, entry),
                Err(error) if is_not_found(&error) => {
                    if missing.contains(&block) {
                        report.progress.bytes_planned.fetch_sub(state.blocks[&block].bytes, Ordering::Relaxed);
                    }
                    disappeared = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        disappeared.map_or(Ok(()), Err)
    }

    /// Reuses blocks that an earlier backup run has built from write-ahead logs. A run builds such blocks for rows that the servers have
    /// not flushed yet. If the rows are still not flushed, this function adds those blocks to `state` and returns their index entries.
    ///
    /// The rows cannot have been deleted in the meantime, because a delete request flushes the logs first.
    async fn reuse_logged_rows(
        &self,
        tenant: &TenantId,
        state: &mut CatalogState,
        earlier: &CatalogState,
        copies: &BackupObjects<'_>,
    ) -> anyhow::Result<BlockEntries> {
        let mut entries = BlockEntries::new();
        // Do not reuse the earlier backup's blocks if the servers have lost data, because that would hide the loss. Do not reuse them after
        // a restore either, because they could contain rows that the restore has left out.
        let is_logged = |log: &str| self.spool.has_log(tenant, log);
        if state.suspected_loss_since_backup(earlier, &is_logged).is_some() || self.was_restored(tenant) {
            return Ok(entries);
        }
        // Reuse a block of the earlier backup only if the storage still knows the write-ahead logs that it was built from. A log is known
        // if the catalog lists it or it still has segments. An unknown log ended long ago, and its rows have since expired or were deleted.
        let continues = |state: &CatalogState, meta: &BlockMeta| {
            let is_known = |log: &String| state.covered.contains_key(log) || is_logged(log);
            !meta.log_ranges.is_empty()
                && state.can_commit_flushed_block(meta)
                && meta.log_ranges.iter().all(|range| is_known(&range.log))
        };
        // The catalog accepts the blocks of a write-ahead log only in the order of their segments. So search again after each added block,
        // which may have made the next one acceptable.
        let mut tried: BTreeSet<Ulid> = self.request.backup.catalog.incomplete_blocks(tenant, earlier).await?;
        while let Some(meta) =
            earlier.blocks.values().find(|meta| !tried.contains(&meta.ulid) && continues(state, meta))
        {
            tried.insert(meta.ulid);
            if let Some(entry) = copies.find_block(tenant, meta.ulid).await? {
                state.add_flushed_block(meta);
                entries.insert(meta.ulid, entry);
            }
        }
        Ok(entries)
    }

    /// Fails unless all objects of the tenant's copy `part` are intact in the backup. It is used for tenants that the servers no longer
    /// have.
    pub(super) async fn verify_part(&self, tenant: &TenantId, part: &Part) -> anyhow::Result<()> {
        let backup = self.request.backup;
        let index = backup.objects_of(tenant.as_str()).read_index(&part.index).await?;
        let state = index.catalog()?;
        let copies = self.list_copies(tenant, Some((part, &index))).await?;
        let missing = backup.catalog.incomplete_blocks(tenant, &state).await?;
        for &block in state.blocks.keys() {
            let is_intact = !missing.contains(&block) && copies.find_block(tenant, block).await?.is_some();
            ensure!(
                is_intact,
                "block {block} is damaged in the backup, and the server's storage no longer has this tenant to repair it from. If you need the tenant, restore it to get its undamaged data. Otherwise rerun with --replace to remove the whole tenant from the backup"
            );
        }
        for document in index.documents() {
            copies.verify_document(document).await?;
        }
        Ok(())
    }
}
