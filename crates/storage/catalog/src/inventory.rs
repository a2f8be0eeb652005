//! Lists which block files exist. It lists files instead of folders, because some object stores keep listing a folder after it was emptied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BLOCK_META_FILE_NAME, BlockMeta, FileMeta, Ulid};
use flamelake_model::TenantId;
use flamelake_object_storage::{DISK_PAGE_BYTES, StorageError};
use flamelake_runtime::boxed;
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::ranges::share_rows;
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// Maximum number of `block.json` files that are read concurrently.
const CONCURRENT_READS: usize = 16;

/// The pages of a disk that a block takes beyond its tables: those of `block.json`, and the unused ends of its files.
const EXTRA_PAGES: u64 = 4;

/// Estimates the space that a block takes on a disk.
pub fn estimate_disk_bytes(meta: &BlockMeta) -> u64 {
    meta.bytes + EXTRA_PAGES * DISK_PAGE_BYTES
}

/// The block files that exist in the bucket, with their sizes, by block id and file name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inventory {
    files: BTreeMap<Ulid, BTreeMap<String, u64>>,
    /// Blocks that were added to the catalog while the bucket was being listed. They count as complete, even if the listing missed some of
    /// their files.
    fresh: BTreeSet<Ulid>,
}

/// The result of reading the metadata file `block.json` in the folder of a block.
#[derive(Clone, Debug)]
pub(crate) enum StoredMeta {
    Read(Arc<BlockMeta>),
    Absent,
    /// The file exists but cannot be used. The string gives the reason.
    Unreadable(String),
}

impl StoredMeta {
    pub(crate) fn read(&self) -> Option<&Arc<BlockMeta>> {
        match self {
            Self::Read(meta) => Some(meta),
            Self::Absent | Self::Unreadable(_) => None,
        }
    }
}

impl Inventory {
    /// Builds an inventory from the metadata of blocks that this process has written, without listing the bucket.
    pub(crate) fn from_blocks(blocks: &[Arc<BlockMeta>]) -> Self {
        let files = |meta: &BlockMeta| meta.files.iter().map(|file| (file.name.clone(), file.bytes)).collect();
        Self { files: blocks.iter().map(|meta| (meta.ulid, files(meta))).collect(), ..Self::default() }
    }

    pub(crate) fn blocks(&self) -> impl Iterator<Item = Ulid> + '_ {
        self.files.keys().copied()
    }

    /// Returns the names of a block's files.
    pub(crate) fn files(&self, block: Ulid) -> impl Iterator<Item = &str> {
        self.files.get(&block).into_iter().flat_map(BTreeMap::keys).map(String::as_str)
    }

    pub(crate) fn bytes(&self, block: Ulid) -> u64 {
        self.files.get(&block).map_or(0, |files| files.values().sum())
    }

    /// Corrects the file listing for catalog changes that happened while it ran. `before` and `after` are the catalog states at its start
    /// and end. The listing may lack files of blocks that were added meanwhile, and may show files that another process has deleted.
    pub(crate) fn catch_up(&mut self, before: &CatalogState, after: &CatalogState) {
        self.files.retain(|block, _| after.lists_block(*block) || !before.removed.contains_key(block));
        for meta in after.blocks.values().filter(|meta| !before.blocks.contains_key(&meta.ulid)) {
            self.files.entry(meta.ulid).or_default();
            self.fresh.insert(meta.ulid);
        }
    }

    /// Whether all files of the block exist with their full size. The presence of `block.json` is not enough, because a copy in progress
    /// may have started with it.
    pub(crate) fn is_complete(&self, meta: &BlockMeta) -> bool {
        let is_listed = |files: &BTreeMap<String, u64>| {
            // A catalog entry may omit the list of the block's files. In that case, compare the total size of the stored Parquet files with
            // the block's size in the entry.
            let tables = files.iter().filter(|(name, _)| name.ends_with(".parquet"));
            let has_all_bytes = !meta.files.is_empty() || tables.map(|(_, bytes)| bytes).sum::<u64>() >= meta.bytes;
            let has_file = |file: &FileMeta| files.get(&file.name) == Some(&file.bytes);
            files.contains_key(BLOCK_META_FILE_NAME) && has_all_bytes && meta.files.iter().all(has_file)
        };
        self.fresh.contains(&meta.ulid) || self.files.get(&meta.ulid).is_some_and(is_listed)
    }
}

impl CatalogStore {
    /// Returns the blocks that have at least one file, whether the catalog lists them or not.
    #[boxed]
    pub async fn stored_blocks(&self, tenant: &TenantId) -> Result<BTreeSet<Ulid>, CatalogError> {
        Ok(self.take_inventory(tenant).await?.blocks().collect())
    }

    /// Returns the blocks that `state` lists for queries, but that have a missing or truncated file in this bucket.
    pub async fn incomplete_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<BTreeSet<Ulid>, CatalogError> {
        let inventory = self.take_inventory(tenant).await?;
        Ok(state.blocks.values().filter(|meta| !inventory.is_complete(meta)).map(|meta| meta.ulid).collect())
    }

    /// Returns the stored blocks that are not live and share rows with `block`, newest first. These are mostly the blocks from which it was
    /// merged or rewritten. They may also hold other rows, including deleted ones.
    #[boxed]
    pub async fn list_other_copies(
        &self,
        tenant: &TenantId,
        block: &BlockMeta,
    ) -> Result<Vec<Arc<BlockMeta>>, CatalogError> {
        let inventory = self.take_inventory(tenant).await?;
        let state = self.load(tenant).await?;
        let others = inventory.blocks().filter(|other| !state.blocks.contains_key(other)).collect();
        let metas = self.read_metas(tenant, others).await?;
        let is_copy = |other: &&Arc<BlockMeta>| other.ulid != block.ulid && share_rows(other, block);
        Ok(metas.values().rev().filter_map(StoredMeta::read).filter(is_copy).cloned().collect())
    }

    /// Lists all block files of a tenant.
    pub(crate) async fn take_inventory(&self, tenant: &TenantId) -> Result<Inventory, CatalogError> {
        let folder = keys::blocks_folder(tenant);
        let mut inventory = Inventory::default();
        for entry in self.inner.bucket.list(&folder).await? {
            let path = entry.key.strip_prefix(&folder).and_then(|path| path.split_once('/'));
            // Skip objects with an empty name, which are folder markers.
            if let Some((block, name)) = path.filter(|(_, name)| !name.is_empty())
                && let Ok(block) = Ulid::from_string(block)
            {
                inventory.files.entry(block).or_default().insert(name.to_owned(), entry.bytes);
            }
        }
        Ok(inventory)
    }

    /// Reads the `block.json` files of several blocks concurrently.
    pub(crate) async fn read_metas(
        &self,
        tenant: &TenantId,
        blocks: Vec<Ulid>,
    ) -> Result<BTreeMap<Ulid, StoredMeta>, CatalogError> {
        let read_meta = |block| async move { Ok((block, self.read_meta(tenant, block).await?)) };
        stream::iter(blocks).map(read_meta).buffered(CONCURRENT_READS).try_collect().await
    }

    pub(crate) async fn read_meta(&self, tenant: &TenantId, block: Ulid) -> Result<StoredMeta, CatalogError> {
        let bytes = match self
            .inner
            .bucket
            .get(&format!("{}{block}/{BLOCK_META_FILE_NAME}", keys::blocks_folder(tenant)))
            .await
        {
            Ok(bytes) => bytes,
            Err(StorageError::NotFound { .. }) => return Ok(StoredMeta::Absent),
            Err(error) => return Err(error.into()),
        };
        Ok(match BlockMeta::from_json(&bytes) {
            Ok(meta) if meta.ulid == block && meta.tenant == tenant.as_str() => StoredMeta::Read(Arc::new(meta)),
            Ok(meta) => StoredMeta::Unreadable(format!(
                "the metadata belongs to block {} of tenant {:?}",
                meta.ulid, meta.tenant
            )),
            Err(error) => StoredMeta::Unreadable(error.to_string()),
        })
    }
}
