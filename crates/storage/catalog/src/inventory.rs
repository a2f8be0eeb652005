//! Lists which block files exist. It lists files instead of folders, because some object stores keep listing a folder after it was emptied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, META_FILE, Ulid};
use flamelake_model::TenantId;
use flamelake_object_storage::StorageError;
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// Maximum number of `block.json` files that are read concurrently.
const CONCURRENT_READS: usize = 16;

/// The size of each file, by block and name.
#[derive(Debug, Default)]
pub(crate) struct Inventory(BTreeMap<Ulid, BTreeMap<String, u64>>);

/// The result of reading a folder's `block.json`.
#[derive(Clone, Debug)]
pub(crate) enum StoredMeta {
    Read(Arc<BlockMeta>),
    Absent,
    /// The file exists but cannot be used, for this reason.
    Unreadable(String),
}

impl Inventory {
    pub(crate) fn blocks(&self) -> impl Iterator<Item = Ulid> + '_ {
        self.0.keys().copied()
    }

    /// Returns the names of a block's files.
    pub(crate) fn files(&self, block: Ulid) -> impl Iterator<Item = &str> {
        self.0.get(&block).into_iter().flat_map(BTreeMap::keys).map(String::as_str)
    }

    pub(crate) fn bytes(&self, block: Ulid) -> u64 {
        self.0.get(&block).map_or(0, |files| files.values().sum())
    }

    /// Corrects a listing that was taken between two states. It may have missed files of the blocks that became live meanwhile, and
    /// may show files that another sweeper has destroyed.
    pub(crate) fn catch_up(&mut self, before: &CatalogState, after: &CatalogState) {
        self.0.retain(|block, _| after.lists(*block) || !before.removed.contains_key(block));
        for meta in after.blocks.values().filter(|meta| !before.blocks.contains_key(&meta.ulid)) {
            let files = meta.files.iter().map(|file| (file.name.clone(), file.bytes));
            let listed = self.0.entry(meta.ulid).or_default();
            listed.extend(files);
            listed.entry(META_FILE.to_owned()).or_default();
        }
    }

    /// Whether all files of the block exist with their full size. The presence of `block.json` is not enough, because a copy in progress
    /// may have started with it.
    pub(crate) fn is_complete(&self, meta: &BlockMeta) -> bool {
        self.0.get(&meta.ulid).is_some_and(|files| {
            files.contains_key(META_FILE) && meta.files.iter().all(|file| files.get(&file.name) == Some(&file.bytes))
        })
    }
}

impl CatalogStore {
    /// Returns the blocks that have at least one file, whether the catalog lists them or not.
    pub async fn stored_blocks(&self, tenant: &TenantId) -> Result<BTreeSet<Ulid>, CatalogError> {
        Ok(self.take_inventory(tenant).await?.blocks().collect())
    }

    pub(crate) async fn take_inventory(&self, tenant: &TenantId) -> Result<Inventory, CatalogError> {
        let folder = keys::blocks_folder(tenant);
        let mut inventory = Inventory::default();
        for entry in self.inner.bucket.list(&folder).await? {
            let path = entry.key.strip_prefix(&folder).and_then(|path| path.split_once('/'));
            // Skip objects with an empty name, which are folder markers.
            if let Some((block, name)) = path.filter(|(_, name)| !name.is_empty())
                && let Ok(block) = Ulid::from_string(block)
            {
                inventory.0.entry(block).or_default().insert(name.to_owned(), entry.bytes);
            }
        }
        Ok(inventory)
    }

    pub(crate) async fn read_metas(
        &self,
        tenant: &TenantId,
        blocks: Vec<Ulid>,
    ) -> Result<BTreeMap<Ulid, StoredMeta>, CatalogError> {
        let read_meta = |block| async move { Ok((block, self.read_meta(tenant, block).await?)) };
        stream::iter(blocks).map(read_meta).buffered(CONCURRENT_READS).try_collect().await
    }

    async fn read_meta(&self, tenant: &TenantId, block: Ulid) -> Result<StoredMeta, CatalogError> {
        let bytes = match self.inner.bucket.get(&format!("{}{block}/{META_FILE}", keys::blocks_folder(tenant))).await {
            Ok(bytes) => bytes,
            Err(StorageError::NotFound { .. }) => return Ok(StoredMeta::Absent),
            Err(error) => return Err(error.into()),
        };
        Ok(match BlockMeta::from_json(&bytes) {
            Ok(meta) if meta.ulid == block && meta.tenant == tenant.as_str() => StoredMeta::Read(Arc::new(meta)),
            Ok(meta) => StoredMeta::Unreadable(format!("it describes block {} of tenant {:?}", meta.ulid, meta.tenant)),
            Err(error) => StoredMeta::Unreadable(error.to_string()),
        })
    }
}
