//! Which files of blocks exist. It lists files and not folders, because some object stores keep listing a folder that was emptied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, META_FILE, Ulid};
use flamelake_model::TenantId;
use flamelake_object_storage::StorageError;
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// `block.json` files that are read at once.
const CONCURRENT_READS: usize = 16;

/// The size of each file, by block and name.
#[derive(Debug, Default)]
pub(crate) struct Inventory(BTreeMap<Ulid, BTreeMap<String, u64>>);

/// What `block.json` of a folder says.
#[derive(Clone, Debug)]
pub(crate) enum Description {
    Read(Arc<BlockMeta>),
    Absent,
    /// With the reason.
    Unreadable(String),
}

impl Inventory {
    pub(crate) fn blocks(&self) -> impl Iterator<Item = Ulid> + '_ {
        self.0.keys().copied()
    }

    /// The names of a block's files.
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

    /// Do all files of the block exist, each with its full size? A copy that is under way can begin with `block.json`.
    pub(crate) fn is_complete(&self, meta: &BlockMeta) -> bool {
        self.0.get(&meta.ulid).is_some_and(|files| {
            files.contains_key(META_FILE) && meta.files.iter().all(|file| files.get(&file.name) == Some(&file.bytes))
        })
    }
}

impl CatalogStore {
    /// The blocks of which at least one file exists, whether the catalog lists them or not.
    pub async fn stored_blocks(&self, tenant: &TenantId) -> Result<BTreeSet<Ulid>, CatalogError> {
        Ok(self.take_inventory(tenant).await?.blocks().collect())
    }

    pub(crate) async fn take_inventory(&self, tenant: &TenantId) -> Result<Inventory, CatalogError> {
        let folder = keys::blocks_folder(tenant);
        let mut inventory = Inventory::default();
        for entry in self.inner.bucket.list(&folder).await? {
            let path = entry.key.strip_prefix(&folder).and_then(|path| path.split_once('/'));
            // An object without a name stands for its folder.
            if let Some((block, name)) = path.filter(|(_, name)| !name.is_empty())
                && let Ok(block) = Ulid::from_string(block)
            {
                inventory.0.entry(block).or_default().insert(name.to_owned(), entry.bytes);
            }
        }
        Ok(inventory)
    }

    pub(crate) async fn describe_all(
        &self,
        tenant: &TenantId,
        blocks: Vec<Ulid>,
    ) -> Result<BTreeMap<Ulid, Description>, CatalogError> {
        let describe = |block| async move { Ok((block, self.describe(tenant, block).await?)) };
        stream::iter(blocks).map(describe).buffered(CONCURRENT_READS).try_collect().await
    }

    async fn describe(&self, tenant: &TenantId, block: Ulid) -> Result<Description, CatalogError> {
        let bytes = match self.inner.bucket.get(&format!("{}{block}/{META_FILE}", keys::blocks_folder(tenant))).await {
            Ok(bytes) => bytes,
            Err(StorageError::NotFound { .. }) => return Ok(Description::Absent),
            Err(error) => return Err(error.into()),
        };
        Ok(match BlockMeta::from_json(&bytes) {
            Ok(meta) if meta.ulid == block && meta.tenant == tenant.as_str() => Description::Read(Arc::new(meta)),
            Ok(meta) => {
                Description::Unreadable(format!("it describes block {} of tenant {:?}", meta.ulid, meta.tenant))
            }
            Err(error) => Description::Unreadable(error.to_string()),
        })
    }
}
