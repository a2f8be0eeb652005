//! Adds the profiles that a tenant lacks, while servers may be running (docs/design/backup.md#into-a-running-installation).
//!
//! Each block is committed as if an ingester had flushed one segment of a write-ahead log. That log is fictitious and has no objects. So
//! the catalog's usual rules apply:
//!
//! - The commit fails if another restore has committed the same segment first.
//! - The servers' regular cleanup of uncommitted blocks also cleans up after an interrupted restore.
//! - Earlier delete requests leave the rows alone, because each applies only to the log positions that existed when it began.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use anyhow::{anyhow, bail, ensure};
use flamelake_admin::RestoreBillingExempter;
use flamelake_block::meta::{BlockMeta, Ulid, WriteAheadLogRange};
use flamelake_catalog::delete_objects::{
    DELETE_REQUEST_FILE_NAME, DELETION_APPLIED_FILE_NAME, LogPositionsAtDeleteStart,
};
use flamelake_catalog::{BACKUP_RESTORE_LOG_NAME_PREFIX, CatalogCommitOutcome, Commit};
use flamelake_object_storage::{SpacePurpose, StorageError};
use futures::stream::{self, StreamExt as _};

use super::comparison::Comparison;
use super::deletes::{delete_key, parse_delete_key};
use super::divided_pushes::DividedPushes;
use super::plan::Scope;
use super::reconciler::{Reconciler, is_near};
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, RestoreRequest};
use crate::objects::{is_disk_full, is_missing_or_damaged};
use crate::progress::count;
use crate::stored_block::{BlockAddress, StoredBlock, block_json_key};

const RIVAL: &str = "another restore of this tenant is running: run the command again when it has ended";

/// A block with rows that the target lacks.
#[derive(Debug)]
pub(super) struct MissingRows {
    pub(super) block: LocatedBlock,
    /// The target's block that has the other series of the same pushes, if there are any.
    host: Option<Arc<BlockMeta>>,
}

/// A block whose Parquet files have been copied to the storage, but whose `block.json` has not been written yet.
#[derive(Debug)]
struct Upload {
    source: MissingRows,
    stored: StoredBlock,
    id: Ulid,
}

/// The commits of one restore, which count as flushes of the fictitious log.
#[derive(Debug)]
struct Flushes {
    log: String,
    /// The last segment that has been committed.
    watermark: u64,
    credit: RestoreBillingExempter,
}

impl Transfer<'_> {
    pub(super) async fn add_missing(&self) -> anyhow::Result<()> {
        self.check_undone_deletes_have_ended().await?;
        self.adopt_interrupted_commit().await?;
        let reconciler = Reconciler::new(self, BTreeSet::new()).await?;
        // Queries would count a profile twice if it were added beside a damaged block that still lists it.
        let wanted = reconciler.list_blocks();
        let may_share_profiles = |stored: &BlockMeta| wanted.iter().any(|block| is_near(&block.meta, stored));
        Box::pin(self.repair_blocks(&reconciler, &may_share_profiles)).await?;
        self.check_room_for_missing(&reconciler).await?;
        // Restore settings, rules and findings (analysis results, such as regressions) before the blocks. As soon as the tenant has
        // profiles, running servers start to write new findings. The restore does not write to a folder that has new objects, so it could
        // then no longer restore the old findings.
        if self.plan.scope == Scope::All {
            self.add_documents().await?;
        }
        self.commit_missing_rows(&reconciler).await?;
        self.check_no_new_delete().await?;
        Box::pin(self.join_divided_pushes(&reconciler)).await?;

        // Store the delete requests that the restore has already applied by leaving out their rows. The compactor then also deletes the
        // analysis results (findings, such as regressions) that came from those rows. Each request is stored with a cutoff that covers no
        // write-ahead log, so it deletes no further rows.
        let applied = self.plan.deletes.iter().filter(|delete| delete.is_applied());
        for delete in applied.filter(|delete| !self.plan.target.deletes.contains(&delete.id)) {
            self.store_delete(
                &delete.request,
                &LogPositionsAtDeleteStart::new(delete.request.at_ms, 0, BTreeMap::new()),
            )
            .await?;
        }
        Ok(())
    }

    /// Fails while a delete request that `--undo` names is still rewriting blocks. The restore would find the affected rows still present
    /// and not add them, and the delete would then remove them.
    async fn check_undone_deletes_have_ended(&self) -> anyhow::Result<()> {
        let bucket = &self.run.request.storage.bucket;
        let undone = self.plan.deletes.iter().filter(|delete| delete.is_named);
        for id in undone.map(|delete| delete.id).filter(|id| self.plan.target.deletes.contains(id)) {
            ensure!(
                bucket
                    .get_object_metadata(&delete_key(&self.target.tenant, id, DELETION_APPLIED_FILE_NAME))
                    .await?
                    .is_some(),
                "cannot undo the delete request {id} yet, because it is still deleting profiles. \
                 Wait until `flamelake admin delete show {id}` reports the state `purging`, and then run the restore again"
            );
        }
        Ok(())
    }

    /// Adds a block to the catalog if an interrupted restore has uploaded it completely but not committed it. Otherwise this run would
    /// restore the same rows again. The servers' regular cleanup would later commit the first block too, which would duplicate the rows.
    pub(super) async fn adopt_interrupted_commit(&self) -> anyhow::Result<()> {
        let catalog = &self.run.request.storage.catalog;
        let tenant = &self.target.tenant;
        let adopted = catalog.preview_repair(tenant).await?.state;
        let committed = catalog.load(tenant).await?;
        let mut logs = adopted.covered.iter().filter(|(log, _)| log.starts_with(BACKUP_RESTORE_LOG_NAME_PREFIX));
        if logs.any(|(log, watermark)| committed.last_flushed_segment(log) < *watermark) {
            catalog.rebuild_from_stored_blocks(tenant).await?;
        }
        Ok(())
    }

    /// Returns the ids of the delete requests that the target tenant had when the restore was planned, and of those that are restored from
    /// the snapshot.
    fn list_expected_deletes(&self) -> BTreeSet<Ulid> {
        let of_snapshot =
            self.plan.snapshot.documents.iter().filter_map(|document| Some(parse_delete_key(&document.key)?.0));
        of_snapshot.chain(self.plan.target.deletes.iter().copied()).collect()
    }

    /// Returns the name of a fictitious write-ahead log for the restored blocks. The catalog accepts a new block only if it comes from a
    /// log.
    ///
    /// The name is derived from the ids of all known delete requests. Two concurrent restores therefore get the same name, and only one of
    /// them can commit. After a new delete request, a restore gets a new name. That request does not cover the new log, so it cannot delete
    /// the rows that are restored later.
    fn name_log(&self) -> String {
        let mut deletes = self.list_expected_deletes();
        deletes.extend(self.plan.deletes.iter().map(|delete| delete.id));
        format!("{BACKUP_RESTORE_LOG_NAME_PREFIX}d/{}", Ulid(deletes.iter().fold(0, |digest, id| digest ^ id.0)))
    }

    async fn commit_missing_rows(&self, reconciler: &Reconciler<'_>) -> anyhow::Result<()> {
        let storage = self.run.request.storage;
        let tenant = &self.target.tenant;
        let log = self.name_log();
        let first = storage.catalog.load(tenant).await?.last_flushed_segment(&log);
        let own_flushes = WriteAheadLogRange::new(&log, first, u64::MAX);
        let unfinished = RefCell::default();
        let failure = RefCell::new(None);
        let upload = async |block: &LocatedBlock| {
            (block.meta.ulid, Box::pin(self.upload_missing_rows(block, reconciler, &own_flushes, &unfinished)).await)
        };
        let mut blocks = reconciler.list_blocks();
        blocks.retain(|block| !self.displaced_blocks.borrow().contains(&block.meta.ulid));
        // After a failure, the running uploads still end, so that their files can be deleted.
        let blocks = blocks.into_iter().take_while(|_| failure.borrow().is_none());
        let mut uploads = stream::iter(blocks).map(upload).buffered(OBJECTS_AT_ONCE);

        let mut flushes = Flushes { log, watermark: first, credit: self.new_restore_credit() };
        while let Some((source, outcome)) = uploads.next().await {
            let committed = match outcome {
                _ if failure.borrow().is_some() => continue,
                Ok(uploads) => Box::pin(self.commit_all(uploads, &mut flushes, &unfinished)).await,
                Err(error) if is_missing_or_damaged(&error) => {
                    self.faults.add_block(source, &error);
                    continue;
                }
                Err(error) => Err(error),
            };
            failure.replace(committed.err());
        }
        // The disk may be full, and the servers' cleanup would leave these files for a day.
        for id in unfinished.take() {
            _ = BlockAddress { bucket: &storage.bucket, tenant, id }.discard().await;
        }
        failure.take().map_or(Ok(()), Err)
    }

    /// Returns blocks with the rows of `block` that the target lacks. There is one for each block of the target that has the rest of their
    /// pushes, and one for the other rows.
    pub(super) async fn extract_missing_rows(
        &self,
        block: &LocatedBlock,
        reconciler: &Reconciler<'_>,
        own_flushes: Option<&WriteAheadLogRange>,
    ) -> anyhow::Result<Vec<MissingRows>> {
        let Comparison { mut missing, are_all_missing, .. } = reconciler.compare(block, own_flushes).await?;
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        if are_all_missing {
            return Ok(vec![MissingRows { block: block.clone(), host: None }]);
        }
        let mut parts = Vec::new();
        for DividedPushes { host, profiles } in reconciler.find_hosts(block, Some(&missing)).await? {
            for (series, ids) in &profiles {
                let ids: HashSet<_> = ids.iter().collect();
                missing.entry(series.clone()).or_default().retain(|id| !ids.contains(id));
            }
            parts.extend(self.keep_only(block, profiles).await?.map(|block| MissingRows { block, host: Some(host) }));
        }
        if missing.values().any(|ids| !ids.is_empty()) {
            parts.extend(self.keep_only(block, missing).await?.map(|block| MissingRows { block, host: None }));
        }
        Ok(parts)
    }

    /// Uploads the rows of `block` that the target lacks. Adds the ids of the new blocks to `unfinished` before it writes them.
    async fn upload_missing_rows(
        &self,
        block: &LocatedBlock,
        reconciler: &Reconciler<'_>,
        own_flushes: &WriteAheadLogRange,
        unfinished: &RefCell<BTreeSet<Ulid>>,
    ) -> anyhow::Result<Vec<Upload>> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let target = &self.target.tenant;
        let mut uploads = Vec::new();
        for source in self.extract_missing_rows(block, reconciler, Some(own_flushes)).await? {
            count(&report.progress.bytes_planned, source.block.meta.bytes);
            let id = storage.catalog.generate_block_id(&*storage.catalog.load(target).await?);
            let address = BlockAddress { bucket: &storage.bucket, tenant: target, id };
            unfinished.borrow_mut().insert(id);
            let built = source.block.open().await?;
            built.upload_tables(address, SpacePurpose::Addition, *report).await?;
            // Only blocks of the same shard can be merged.
            let stored = built.to_shard_of(address, source.host.as_deref().unwrap_or(&built.meta))?;
            // Convert the error to plain text, so that it is not treated as damage in the backup: a failed write can succeed in the next run.
            stored.verify().await.map_err(|error| anyhow!("cannot verify the block after restoring it: {error:#}"))?;
            self.verified_blocks.borrow_mut().insert(id);
            uploads.push(Upload { source, stored, id });
        }
        Ok(uploads)
    }

    async fn commit_all(
        &self,
        uploads: Vec<Upload>,
        flushes: &mut Flushes,
        unfinished: &RefCell<BTreeSet<Ulid>>,
    ) -> anyhow::Result<()> {
        for upload in uploads {
            let id = upload.id;
            let flush = self.prepare_flush(upload, flushes).await?;
            let outcome = self.commit(id, flush, flushes).await;
            // Once a block may be complete, the servers may add it to the catalog, so it must not be deleted. After a timeout, its
            // `block.json` can still arrive. After other uploads have filled the disk, it cannot.
            let is_incomplete = outcome.as_ref().is_err_and(is_disk_full) && self.lacks_description(id).await;
            if !is_incomplete {
                unfinished.borrow_mut().remove(&id);
            }
            outcome?;
        }
        Ok(())
    }

    async fn lacks_description(&self, block: Ulid) -> bool {
        let key = block_json_key(&self.target.tenant, block);
        matches!(self.run.request.storage.bucket.get(&key).await, Err(StorageError::NotFound { .. }))
    }

    /// Returns an uploaded block as the next flush, if it may still be added.
    async fn prepare_flush(
        &self,
        Upload { source, stored, id }: Upload,
        flushes: &mut Flushes,
    ) -> anyhow::Result<StoredBlock> {
        let storage = self.run.request.storage;
        let target = &self.target.tenant;
        self.check_life().await?;
        self.check_no_new_delete().await?;
        let state = storage.catalog.load(target).await?;
        // Fail if another restore has added a block in the meantime. Restores commit their blocks as segments of a fictitious write-ahead
        // log, so the last segment number of that log would have changed. Accept 0 too: a compactor of release 0.3.0 forgets a log once all
        // its blocks have expired.
        let first = state.last_flushed_segment(&flushes.log);
        ensure!(first == flushes.watermark || first == 0, RIVAL);

        // Usage counts pushes, and those with a host are counted already.
        if let MissingRows { block, host: None } = &source {
            flushes.credit.exempt_block_from_billing(&block.place.bucket, &block.tenant, &block.meta, &state).await?;
        }
        flushes.watermark = first + 1;
        let range = WriteAheadLogRange::new(&flushes.log, first, flushes.watermark);
        stored.to_flush(BlockAddress { bucket: &storage.bucket, tenant: target, id }, range)
    }

    /// Completes the block `id`, which is the last of the `flushes`, and adds it to the catalog.
    async fn commit(&self, id: Ulid, flush: StoredBlock, flushes: &Flushes) -> anyhow::Result<()> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let target = &self.target.tenant;
        // If this restore is interrupted after the block is complete, the servers' regular cleanup adds the block to the catalog.
        flush.write_description(*report).await?;
        let covered = [(flushes.log.clone(), (flushes.watermark - 1, flushes.watermark))].into();
        let commit = Commit { add: vec![Arc::new(flush.meta)], covered, ..Commit::default() };
        let outcome = storage.catalog.commit(target, commit).await?;
        let after = outcome.state();
        let is_listed = after.blocks.contains_key(&id) || after.removed.contains_key(&id);
        if is_listed || matches!(outcome, CatalogCommitOutcome::Committed(_)) {
            return Ok(());
        }

        // The commit has failed, so delete `block.json`. The block then counts as an unfinished upload, which the servers' regular cleanup
        // deletes.
        storage.bucket.delete(&block_json_key(target, id)).await?;
        match outcome {
            CatalogCommitOutcome::Invalid { why, .. } => {
                bail!("cannot add a restored block to the tenant's catalog: {why}. Run the command again")
            }
            _ => bail!(RIVAL),
        }
    }

    /// Fails if the tenant has received a new delete request since the restore was planned. That request does not apply to blocks that are
    /// restored from now on, and the restore does not know it. The matching rows would therefore survive.
    pub(super) async fn check_no_new_delete(&self) -> anyhow::Result<()> {
        let expected = self.list_expected_deletes();
        for entry in self.run.request.storage.list_deletes(&self.target.tenant).await? {
            if let Some((id, DELETE_REQUEST_FILE_NAME)) =
                parse_delete_key(&entry.key).filter(|(id, _)| !expected.contains(id))
            {
                bail!(
                    "the restore of this tenant stopped, because the delete request {id} arrived meanwhile and may have missed some restored profiles. \
                     First send the same delete request again to delete those profiles. Then rerun the restore to finish it"
                );
            }
        }
        Ok(())
    }
}
