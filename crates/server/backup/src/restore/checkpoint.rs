//! Restores a tenant into a storage that no server uses. The blocks are written first and keep their ids. Then follow the other objects,
//! such as settings, and last the whole catalog as one file (a checkpoint).

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::writer::block_folder;
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::LogPositionsAtDeleteStart;
use futures::stream::{self, StreamExt as _};

use super::deletes::parse_delete_key;
use super::plan::restoring_key;
use super::rewrite::DeleteResult;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, RestoreRequest};
use crate::index::IndexEntry;
use crate::manifest::Part;
use crate::objects::{is_missing_or_damaged, put};
use crate::progress::count;
use crate::stored_block::{StoredBlock, blocks_folder, parse_block_key};

/// The result of copying one block of the snapshot into the storage.
#[derive(Debug, Default)]
struct CopiedBlock {
    /// The block's catalog entry, or `None` if deletes have removed all of its rows.
    meta: Option<Arc<BlockMeta>>,
    /// The keys and contents of the objects that record which rows each delete request has removed from this block. The request's final
    /// report (its receipt) is built from them.
    records: Vec<(String, Bytes)>,
    is_damaged: bool,
}

impl Transfer<'_> {
    /// Writes the tenant's blocks, its catalog, and its other objects such as settings. Returns the ids of the blocks that were copied
    /// although they are damaged in the backup. `is_billed_already` says that the restored usage records already include these profiles.
    pub(super) async fn write_checkpoint(&self, is_billed_already: bool) -> anyhow::Result<BTreeSet<Ulid>> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let snapshot = &self.plan.snapshot;
        let tenant = &snapshot.tenant;
        // The marker allows the next restore to overwrite this tenant's objects if this run is interrupted.
        storage.bucket.put(&restoring_key(tenant), Bytes::new()).await?;
        count(&report.progress.bytes_planned, Part::measure(&snapshot.catalog).bytes);

        let mut catalog = snapshot.catalog.clone();
        let mut damaged = BTreeSet::new();
        let mut written = BTreeSet::new();
        let mut credit = self.new_restore_credit();
        let store = async |block: &LocatedBlock| (block.meta.ulid, Box::pin(self.store_block(block)).await);
        let mut blocks = stream::iter(&snapshot.blocks).map(store).buffered(OBJECTS_AT_ONCE);
        while let Some((source, outcome)) = blocks.next().await {
            let CopiedBlock { meta, records, is_damaged } = outcome?;
            if meta.as_ref().is_none_or(|meta| meta.ulid != source) {
                catalog.replace_block(source, meta.as_ref());
            }
            if is_damaged {
                damaged.insert(source);
            } else if let Some(meta) = meta.filter(|_| !is_billed_already) {
                credit.exempt_block_from_billing(&storage.bucket, tenant, &meta, &CatalogState::default()).await?;
            }
            for (key, content) in records {
                put(&storage.bucket, &key, content, *report).await?;
                written.insert(key);
            }
        }
        written.extend(self.write_documents(&catalog).await?);

        storage.catalog.write_backup_copy(tenant, &catalog).await?;
        let stored = storage.catalog.read_backup_copy(tenant).await?;
        ensure!(
            stored.as_ref() == Some(&catalog),
            "verification failed: the restore wrote the tenant's catalog (its list of blocks), but read back different content. \
             Make sure that no other process writes to the destination storage, and run the restore again"
        );
        self.remove_leftovers(&catalog, &written).await?;
        Ok(damaged)
    }

    async fn store_block(&self, block: &LocatedBlock) -> anyhow::Result<CopiedBlock> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let id = block.meta.ulid;
        let error = match self.copy_without_deleted_rows(block).await {
            Err(error) if is_missing_or_damaged(&error) => error,
            outcome => return outcome.with_context(|| format!("block {id}")),
        };
        if self.list_deletes_of(&block.meta).next().is_some() {
            self.faults.add_block(
                id,
                &error
                    .context("the block is not restored: it is damaged and may contain profiles that a user has since deleted, which cannot be filtered out of a damaged block"),
            );
            return Ok(CopiedBlock::default());
        }
        // Copy whatever is left of the damaged block. Queries then report the damage and name the block.
        self.faults.add_block(id, &error);
        let bucket = &block.place.bucket;
        for file in bucket.list(&block_folder(&block.tenant, id)).await?.into_iter().map(IndexEntry::from_listing) {
            file.source_at(bucket, &file.key).copy_to(&storage.bucket, &file.key, *report).await?;
        }
        Ok(CopiedBlock { meta: Some(Arc::clone(&block.meta)), records: Vec::new(), is_damaged: true })
    }

    async fn copy_without_deleted_rows(&self, block: &LocatedBlock) -> anyhow::Result<CopiedBlock> {
        let DeleteResult { block, records } = self.apply_deletes(block).await?;
        if let Some(block) = &block {
            self.copy_under_own_id(block).await?;
        }
        Ok(CopiedBlock { meta: block.map(|block| block.meta), records, is_damaged: false })
    }

    /// Copies the block to the storage under the same id, unless an intact copy is already there.
    pub(super) async fn copy_under_own_id(&self, block: &LocatedBlock) -> anyhow::Result<()> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let verify = async || StoredBlock::open(&storage.bucket, &block.tenant, block.meta.ulid).await?.verify().await;
        match verify().await {
            Err(error) if is_missing_or_damaged(&error) => {
                block.open().await?.copy_to(&storage.bucket, *report).await?;
                verify().await.context("cannot verify the block after restoring it")?;
            }
            verified => drop(verified?),
        }
        self.verified_blocks.borrow_mut().insert(block.meta.ulid);
        Ok(())
    }

    /// Writes the snapshot's objects other than blocks, such as settings, and the delete requests that were made after the snapshot.
    /// Returns the keys that it wrote.
    async fn write_documents(&self, catalog: &CatalogState) -> anyhow::Result<Vec<String>> {
        let deletes = &self.plan.deletes;
        let is_undone = |id: Ulid| deletes.iter().any(|delete| delete.id == id && !delete.is_applied());
        let mut documents: Vec<_> = self.plan.snapshot.documents.iter().collect();
        documents.retain(|document| parse_delete_key(&document.key).is_none_or(|(id, _)| !is_undone(id)));
        self.copy_documents(&documents).await?;

        let mut keys: Vec<_> = documents.iter().map(|document| document.key.clone()).collect();
        for delete in deletes.iter().filter(|delete| delete.is_applied() && delete.fence.is_none()) {
            let fence =
                LogPositionsAtDeleteStart::new(delete.request.at_ms, catalog.version, catalog.last_flushed_segments());
            keys.extend(self.store_delete(&delete.request, &fence).await?);
        }
        Ok(keys)
    }

    /// Deletes the tenant's objects that this run did not write. An interrupted run may have restored another snapshot, or rewritten blocks
    /// under other ids.
    async fn remove_leftovers(&self, catalog: &CatalogState, written: &BTreeSet<String>) -> anyhow::Result<()> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let tenant = &self.target.tenant;
        let mut left = [storage.list_documents(tenant).await?, storage.list_deletes(tenant).await?].concat();
        left.retain(|entry| !written.contains(&entry.key));
        let files = storage.bucket.list(&blocks_folder(tenant)).await?.into_iter();
        left.extend(
            files.filter(|entry| parse_block_key(&entry.key).is_some_and(|block| !catalog.blocks.contains_key(&block))),
        );
        count(&report.progress.removed, left.len() as u64);
        Ok(storage.bucket.delete_all(&left.into_iter().map(|entry| entry.key).collect::<Vec<_>>()).await?)
    }
}
