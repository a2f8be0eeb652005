//! Writes a tenant into a storage that no server uses: its blocks under their own ids, its documents, and last its catalog as one checkpoint.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::writer::block_folder;
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::Fence;
use futures::stream::{self, StreamExt as _};

use super::deletes::delete_of;
use super::plan::restoring_key;
use super::rewrite::Rest;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, Restore};
use crate::index::Object;
use crate::manifest::Part;
use crate::objects::{is_lost, put};
use crate::progress::count;
use crate::stored_block::{StoredBlock, block_of, blocks_folder};

/// What the storage has got for one block of the snapshot.
#[derive(Debug, Default)]
struct Stored {
    /// The entry for the catalog. `None` if no row is left.
    meta: Option<Arc<BlockMeta>>,
    /// What the deletes have recorded for their receipts, by key.
    records: Vec<(String, Bytes)>,
    is_damaged: bool,
}

impl Transfer<'_> {
    /// Writes the tenant's blocks, documents and catalog. Returns the blocks that are damaged in the backup, and so in the storage too.
    pub(super) async fn write_checkpoint(&self, is_billed_already: bool) -> anyhow::Result<BTreeSet<Ulid>> {
        let Restore { storage, report, .. } = self.run.request;
        let snapshot = &self.plan.snapshot;
        let tenant = &snapshot.tenant;
        // If this run is interrupted, the marker tells the next one that it may overwrite what it finds of this tenant.
        storage.bucket.put(&restoring_key(tenant), Bytes::new()).await?;
        count(&report.progress.bytes_planned, Part::measure(&snapshot.catalog).bytes);

        let mut catalog = snapshot.catalog.clone();
        let mut damaged = BTreeSet::new();
        let mut written = BTreeSet::new();
        let mut credit = self.open_credit();
        let store = async |block: &LocatedBlock| (block.meta.ulid, Box::pin(self.store_block(block)).await);
        let mut blocks = stream::iter(&snapshot.blocks).map(store).buffered(OBJECTS_AT_ONCE);
        while let Some((source, outcome)) = blocks.next().await {
            let Stored { meta, records, is_damaged } = outcome?;
            if meta.as_ref().is_none_or(|meta| meta.ulid != source) {
                catalog.replace_block(source, meta.as_ref());
            }
            if is_damaged {
                damaged.insert(source);
            } else if let Some(meta) = meta.filter(|_| !is_billed_already) {
                credit.announce(&storage.bucket, tenant, &meta, &CatalogState::default()).await?;
            }
            for (key, content) in records {
                put(&storage.bucket, &key, content, *report).await?;
                written.insert(key);
            }
        }
        written.extend(self.write_documents(&catalog).await?);

        storage.catalog.write_copy(tenant, &catalog).await?;
        let stored = storage.catalog.read_copy(tenant).await?;
        ensure!(stored.as_ref() == Some(&catalog), "its catalog differs after it was written");
        self.remove_leftovers(&catalog, &written).await?;
        Ok(damaged)
    }

    async fn store_block(&self, block: &LocatedBlock) -> anyhow::Result<Stored> {
        let Restore { storage, report, .. } = self.run.request;
        let id = block.meta.ulid;
        let error = match self.copy_without_deleted_rows(block).await {
            Err(error) if is_lost(&error) => error,
            outcome => return outcome.with_context(|| format!("block {id}")),
        };
        if self.list_deletes_of(&block.meta).next().is_some() {
            self.faults.add_block(id, &error.context("it is left out, because deleted rows cannot be taken out of it"));
            return Ok(Stored::default());
        }
        // Copy whatever is left of the damaged block. Queries then report the damage and name the block.
        self.faults.add_block(id, &error);
        let bucket = &block.place.bucket;
        for file in bucket.list(&block_folder(&block.tenant, id)).await?.into_iter().map(Object::listed) {
            file.at(bucket, &file.key).copy_to(&storage.bucket, &file.key, *report).await?;
        }
        Ok(Stored { meta: Some(Arc::clone(&block.meta)), records: Vec::new(), is_damaged: true })
    }

    async fn copy_without_deleted_rows(&self, block: &LocatedBlock) -> anyhow::Result<Stored> {
        let Rest { block, records } = self.apply_deletes(block).await?;
        if let Some(block) = &block {
            self.copy_under_own_id(block).await?;
        }
        Ok(Stored { meta: block.map(|block| block.meta), records, is_damaged: false })
    }

    /// Makes sure that the storage has every byte of the block. It may have some or all of them already.
    pub(super) async fn copy_under_own_id(&self, block: &LocatedBlock) -> anyhow::Result<()> {
        let Restore { storage, report, .. } = self.run.request;
        let verify = async || StoredBlock::open(&storage.bucket, &block.tenant, block.meta.ulid).await?.verify().await;
        match verify().await {
            Err(error) if is_lost(&error) => {
                block.open().await?.copy_to(&storage.bucket, *report).await?;
                verify().await.map(drop).context("read the copy back")
            }
            verified => verified.map(drop),
        }
    }

    /// Writes the snapshot's documents and the later deletes, and returns their keys.
    async fn write_documents(&self, catalog: &CatalogState) -> anyhow::Result<Vec<String>> {
        let deletes = &self.plan.deletes;
        let is_undone = |id: Ulid| deletes.iter().any(|delete| delete.id == id && !delete.is_applied());
        let mut documents = Vec::from_iter(&self.plan.snapshot.documents);
        documents.retain(|document| delete_of(&document.key).is_none_or(|(id, _)| !is_undone(id)));
        self.copy_documents(&documents).await?;

        let mut keys = Vec::from_iter(documents.iter().map(|document| document.key.clone()));
        for delete in deletes.iter().filter(|delete| delete.is_applied() && delete.fence.is_none()) {
            let fence = Fence::new(delete.request.at_ms, catalog.version, catalog.log_ends());
            keys.extend(self.store_delete(&delete.request, &fence).await?);
        }
        Ok(keys)
    }

    /// Deletes the tenant's objects that this run did not write. An interrupted run may have restored another snapshot, or rewritten blocks
    /// under other ids.
    async fn remove_leftovers(&self, catalog: &CatalogState, written: &BTreeSet<String>) -> anyhow::Result<()> {
        let Restore { storage, report, .. } = self.run.request;
        let tenant = &self.target.tenant;
        let mut left = [storage.list_documents(tenant).await?, storage.list_deletes(tenant).await?].concat();
        left.retain(|entry| !written.contains(&entry.key));
        let files = storage.bucket.list(&blocks_folder(tenant)).await?.into_iter();
        left.extend(
            files.filter(|entry| block_of(&entry.key).is_some_and(|block| !catalog.blocks.contains_key(&block))),
        );
        count(&report.progress.removed, left.len() as u64);
        Ok(storage.bucket.delete_all(&Vec::from_iter(left.into_iter().map(|entry| entry.key))).await?)
    }
}
