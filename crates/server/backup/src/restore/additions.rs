//! Adds the profiles that a tenant lacks, while servers may be running (docs/design/backup.md#into-a-running-installation).
//!
//! Each block is committed as if an ingester had flushed one segment of a write-ahead log. That log is fictitious and has no objects. So
//! the catalog's usual rules apply:
//!
//! - The commit fails if another restore has committed the same segment first.
//! - The servers' regular cleanup of uncommitted blocks also cleans up after an interrupted restore.
//! - Earlier delete requests leave the rows alone, because each applies only to the log positions that existed when it began.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{anyhow, bail, ensure};
use flamelake_admin::RestoreBillingExempter;
use flamelake_block::meta::{BlockMeta, Ulid, WriteAheadLogRange};
use flamelake_block::writer::block_folder;
use flamelake_catalog::delete_objects::{
    DELETE_REQUEST_FILE_NAME, DELETION_APPLIED_FILE_NAME, LogPositionsAtDeleteStart,
};
use flamelake_catalog::{BACKUP_RESTORE_LOG_NAME_PREFIX, CatalogCommitOutcome, Commit};
use futures::stream::{self, StreamExt as _};

use super::census::{Census, is_near};
use super::deletes::{delete_key, parse_delete_key};
use super::plan::Scope;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, RestoreRequest};
use crate::objects::is_missing_or_damaged;
use crate::progress::count;
use crate::stored_block::{BlockAddress, StoredBlock, block_json_key};

const RIVAL: &str = "another restore of this tenant is running: run the command again when it has ended";

/// A block whose Parquet files have been copied to the storage, but whose `block.json` has not been written yet.
#[derive(Debug)]
struct Upload {
    source: LocatedBlock,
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
        let census = Census::new(self, BTreeSet::new()).await?;
        // Queries would count a profile twice if it were added beside a damaged block that still lists it.
        let wanted = census.list_blocks();
        let may_share_profiles = |stored: &BlockMeta| wanted.iter().any(|block| is_near(&block.meta, stored));
        Box::pin(self.repair_blocks(&census, &may_share_profiles)).await?;
        self.check_room_for_missing(&census).await?;
        // Restore settings, rules and findings (analysis results, such as regressions) before the blocks. As soon as the tenant has
        // profiles, running servers start to write new findings. The restore does not write to a folder that has new objects, so it could
        // then no longer restore the old findings.
        if self.plan.scope == Scope::All {
            self.add_documents().await?;
        }
        self.commit_missing_rows(&census).await?;
        self.check_no_new_delete().await?;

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

    async fn commit_missing_rows(&self, census: &Census<'_>) -> anyhow::Result<()> {
        let log = self.name_log();
        let first = self.run.request.storage.catalog.load(&self.target.tenant).await?.last_flushed_segment(&log);
        let own_flushes = WriteAheadLogRange::new(&log, first, u64::MAX);
        let upload = async |block: &LocatedBlock| {
            (block.meta.ulid, Box::pin(self.upload_missing_rows(block, census, &own_flushes)).await)
        };
        let mut blocks = census.list_blocks();
        blocks.retain(|block| !self.displaced_blocks.borrow().contains(&block.meta.ulid));
        let mut uploads = stream::iter(blocks).map(upload).buffered(OBJECTS_AT_ONCE);

        let mut flushes = Flushes { log, watermark: first, credit: self.new_restore_credit() };
        while let Some((source, outcome)) = uploads.next().await {
            match outcome {
                Ok(Some(upload)) => Box::pin(self.commit(upload, &mut flushes)).await?,
                Ok(None) => {}
                Err(error) if is_missing_or_damaged(&error) => self.faults.add_block(source, &error),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns a block with the rows of `block` that the target lacks, or `None` if the target already has all of them.
    pub(super) async fn extract_missing_rows(
        &self,
        block: &LocatedBlock,
        census: &Census<'_>,
        own_flushes: Option<&WriteAheadLogRange>,
    ) -> anyhow::Result<Option<LocatedBlock>> {
        let comparison = census.compare(block, own_flushes).await?;
        match comparison.missing {
            missing if missing.is_empty() => Ok(None),
            _ if comparison.are_all_missing => Ok(Some(block.clone())),
            missing => self.keep_only(block, missing).await,
        }
    }

    /// Uploads a block with the rows of `block` that the target lacks. Returns `None` if the target already has all of them.
    async fn upload_missing_rows(
        &self,
        block: &LocatedBlock,
        census: &Census<'_>,
        own_flushes: &WriteAheadLogRange,
    ) -> anyhow::Result<Option<Upload>> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let target = &self.target.tenant;
        let Some(source) = self.extract_missing_rows(block, census, Some(own_flushes)).await? else { return Ok(None) };

        count(&report.progress.bytes_planned, source.meta.bytes);
        let stored = source.open().await?;
        let id = storage.catalog.generate_block_id(&*storage.catalog.load(target).await?);
        stored.copy_tables(&storage.bucket, &block_folder(target, id), *report).await?;
        // Build the metadata of the copied block in order to verify its Parquet files. `to_flush` requires a range of log segments, which
        // does not matter here, so pass an empty one.
        let address = BlockAddress { bucket: &storage.bucket, tenant: target, id };
        let written = stored.to_flush(address, WriteAheadLogRange::new("", 0, 0))?;
        // Convert the error to plain text, so that it is not treated as damage in the backup: a failed write can succeed in the next run.
        written.verify().await.map_err(|error| anyhow!("cannot verify the block after restoring it: {error:#}"))?;
        self.verified_blocks.borrow_mut().insert(id);
        Ok(Some(Upload { source, stored, id }))
    }

    /// Adds an uploaded block to the catalog.
    async fn commit(&self, Upload { source, stored, id }: Upload, flushes: &mut Flushes) -> anyhow::Result<()> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let target = &self.target.tenant;
        self.check_life().await?;
        self.check_no_new_delete().await?;
        let state = storage.catalog.load(target).await?;
        // Fail if another restore has added a block in the meantime. Restores commit their blocks as segments of a fictitious write-ahead
        // log, so the last segment number of that log would have changed. Accept 0 too: a compactor of release 0.3.0 forgets a log once all
        // its blocks have expired.
        let first = state.last_flushed_segment(&flushes.log);
        ensure!(first == flushes.watermark || first == 0, RIVAL);

        flushes.credit.exempt_block_from_billing(&source.place.bucket, &source.tenant, &source.meta, &state).await?;
        flushes.watermark = first + 1;
        let range = WriteAheadLogRange::new(&flushes.log, first, flushes.watermark);
        let flush = stored.to_flush(BlockAddress { bucket: &storage.bucket, tenant: target, id }, range)?;
        // If this restore is interrupted after the block is complete, the servers' regular cleanup adds the block to the catalog.
        flush.write_description(*report).await?;
        let covered = [(flushes.log.clone(), (first, flushes.watermark))].into();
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
