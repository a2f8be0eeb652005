//! Takes a damaged block apart in a temporary folder, and keeps track of which of its profiles are still wanted.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, RowTimeBounds, Ulid};
use flamelake_block::reader::{BlockReader, ReadError, SalvageLevel, derive_block_meta};
use flamelake_block::writer::block_folder;
use flamelake_catalog::CatalogState;
use flamelake_compactor::BlockRewrite;
use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, TenantId, TimestampNs, label_name};

use super::profile_set::ProfileSet;
use super::reconciler::{Window, period_of, read_rows};
use super::rewrite::ROWS_BYTES_MAX;
use super::snapshot::LocatedBlock;
use crate::index::IndexEntry;
use crate::objects::{is_missing_or_damaged, is_not_found};
use crate::stored_block::{BlockAddress, block_json_key};
use crate::{ProgressCounters, ProgressReporter, StorageOrBackup};

/// Some profiles of a damaged block, known only by their number and their times.
#[derive(Clone, Debug)]
pub(super) struct ProfileGroup {
    /// `None` if even the block's list of services cannot be read.
    pub(super) service: Option<String>,
    pub(super) period: RowTimeBounds,
    pub(super) count: u64,
}

impl ProfileGroup {
    fn may_have(&self, service: &str, time_ns: i64) -> bool {
        self.service.as_ref().is_none_or(|own| own == service)
            && (self.period.first_ns..=self.period.last_ns).contains(&time_ns)
    }
}

/// A copy of a damaged block in a temporary folder, and the intact blocks that have been made of its profiles.
#[derive(Debug)]
pub(super) struct Salvage {
    folder: StorageOrBackup,
    tenant: TenantId,
    pub(super) damaged: Arc<BlockMeta>,
    /// The tenant's catalog, which determines the format and the ids of new blocks.
    catalog: Arc<CatalogState>,
    /// The profiles of the damaged block that are not in `pieces` yet.
    pub(super) wanted: ProfileSet,
    /// The profiles in `pieces`.
    kept: ProfileSet,
    /// Further profiles of the damaged block, whose ids cannot be read.
    pub(super) unlisted: Vec<ProfileGroup>,
    /// The new blocks. They all claim the damaged block's shard and log ranges, and name it as their source.
    pub(super) pieces: Vec<LocatedBlock>,
}

impl Salvage {
    /// Copies the files of the block `damaged` from the folder `files` of the storage, and lists its profiles.
    pub(super) async fn begin(
        storage: &StorageOrBackup,
        tenant: &TenantId,
        damaged: Arc<BlockMeta>,
        files: &str,
    ) -> anyhow::Result<Self> {
        let folder = StorageOrBackup::temporary(&storage.clock)?;
        let progress = ProgressCounters::default();
        for file in storage.bucket.list(files).await?.into_iter().map(IndexEntry::from_listing) {
            let copy = file.key.replacen(files, &block_folder(tenant, damaged.ulid), 1);
            let source = file.source_at(&storage.bucket, &file.key);
            match source.copy_to(&folder.bucket, &copy, ProgressReporter::silent(&progress)).await {
                Err(error) if is_not_found(&error) => {}
                copied => drop(copied?),
            }
        }
        let mut salvage = Self {
            folder,
            tenant: tenant.clone(),
            damaged,
            catalog: storage.catalog.load(tenant).await?,
            wanted: ProfileSet::default(),
            kept: ProfileSet::default(),
            unlisted: Vec::new(),
            pieces: Vec::new(),
        };
        salvage.list_profiles().await?;
        Ok(salvage)
    }

    /// Opens the copy of the damaged block. If its `block.json` cannot be read, the copy gets one that is derived from the tables.
    async fn open_copy(&self) -> anyhow::Result<BlockReader> {
        let Self { folder: StorageOrBackup { bucket, .. }, tenant, damaged, .. } = self;
        match BlockReader::open(bucket.clone(), tenant, damaged.ulid).await {
            Err(error) if error.is_missing_or_damaged() => {}
            opened => return Ok(opened?),
        }
        let derived = derive_block_meta(bucket, tenant, damaged).await?;
        bucket.put(&block_json_key(tenant, damaged.ulid), derived.to_json().into()).await?;
        Ok(BlockReader::open(bucket.clone(), tenant, damaged.ulid).await?)
    }

    async fn list_profiles(&mut self) -> anyhow::Result<()> {
        let mut reader = match self.open_copy().await {
            Err(error) if is_missing_or_damaged(&error) => {
                let count = self.damaged.profile_count();
                self.unlisted.push(ProfileGroup { service: None, period: period_of(&self.damaged), count });
                return Ok(());
            }
            opened => opened?,
        };
        for partition in reader.meta().partitions.clone() {
            match self.list_partition(&reader, partition.part).await {
                Err(error) if error.is_missing_or_damaged() => self.unlisted.push(ProfileGroup {
                    service: Some(partition.service_name),
                    period: RowTimeBounds { first_ns: partition.min_time_ns, last_ns: partition.max_time_ns },
                    count: partition.profiles,
                }),
                listed => listed?,
            }
            reader.evict_partition(partition.part);
        }
        Ok(())
    }

    async fn list_partition(&mut self, reader: &BlockReader, part: u16) -> Result<(), ReadError> {
        let entries = reader.read_partition_series(part).await?;
        let series: Vec<_> = (0..entries.len() as u32).collect();
        let wanted = &mut self.wanted;
        let mut add = |number: u32, rows: &[ProfileRow]| wanted.extend(&entries[number as usize].labels, rows);
        reader.read_profile_rows(part, &series, TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut add).await
    }

    /// Makes a piece of the wanted profiles that can be read at `level`. Returns their number.
    pub(super) async fn keep_readable(&mut self, level: SalvageLevel) -> anyhow::Result<u64> {
        let is_unopened = self.unlisted.iter().any(|group| group.service.is_none());
        if is_unopened || self.wanted.is_empty() {
            return Ok(0);
        }
        let ids = self.wanted.to_ids();
        match self.prepare_rewrite(&self.damaged).salvage_profiles(&ids, level).await? {
            Some(meta) => self.add_piece(&meta).await,
            None => Ok(0),
        }
    }

    /// Whether every profile of the damaged block is in a piece.
    pub(super) fn is_complete(&self) -> bool {
        self.wanted.is_empty() && self.unlisted.iter().all(|group| group.count == 0)
    }

    /// Makes a profile of another copy wanted, if it may be one of the unlisted ones.
    pub(super) fn identify(&mut self, series: &Labels, row: &ProfileRow) {
        let service = series.value_or_empty(label_name::SERVICE_NAME);
        let groups = self.unlisted.iter_mut().filter(|group| group.may_have(service, row.time_ns));
        if let Some(group) = groups.max_by_key(|group| group.count)
            && !self.kept.contains(series, row)
            && !self.wanted.contains(series, row)
        {
            self.wanted.extend(series, std::slice::from_ref(row));
            group.count = group.count.saturating_sub(1);
        }
    }

    /// Makes a piece of an intact block that has only wanted profiles. Returns their number.
    pub(super) async fn keep_block(&mut self, block: &LocatedBlock) -> anyhow::Result<u64> {
        let progress = ProgressCounters::default();
        let silent = ProgressReporter::silent(&progress);
        let id = self.generate_id();
        let stored = block.open().await?;
        stored.copy_tables(&self.folder.bucket, &block_folder(&self.tenant, id), silent).await?;
        let address = BlockAddress { bucket: &self.folder.bucket, tenant: &self.tenant, id };
        let piece = stored.to_rewrite_of(address, &self.damaged)?;
        piece.write_description(silent).await?;
        self.add_piece(&Arc::new(piece.meta)).await
    }

    /// Makes an intact block that has all rows of the damaged one the only piece. Returns their number.
    pub(super) async fn keep_whole_copy(&mut self, block: &LocatedBlock) -> anyhow::Result<u64> {
        self.pieces.clear();
        self.unlisted.clear();
        self.wanted = ProfileSet::default();
        self.keep_block(block).await
    }

    async fn add_piece(&mut self, meta: &Arc<BlockMeta>) -> anyhow::Result<u64> {
        let piece = LocatedBlock::new(&self.folder, &self.tenant, meta);
        let services = self.wanted.list_services();
        let rows = read_rows(&piece, Window { services: &services, period: period_of(meta) }, &|_| true).await?;
        self.wanted.remove(&rows);
        for (series, rows) in &rows {
            self.kept.extend(series, rows);
        }
        self.pieces.push(piece);
        Ok(meta.profile_count())
    }

    /// Merges the pieces into one block. Returns `None` if no profile was saved.
    pub(super) async fn merge_pieces(&self) -> anyhow::Result<Option<LocatedBlock>> {
        let Some((first, others)) = self.pieces.split_first() else { return Ok(None) };
        if others.is_empty() {
            return Ok(Some(first.clone()));
        }
        let others: Vec<_> = others.iter().map(|piece| piece.meta.ulid).collect();
        let merged = self.prepare_rewrite(&first.meta).merge_with(&others).await?;
        Ok(merged.map(|meta| LocatedBlock::new(&self.folder, &self.tenant, &meta)))
    }

    /// Returns the profiles that are in no piece, with one group per service.
    pub(super) fn list_lost(&self) -> Vec<ProfileGroup> {
        let listed = self.wanted.list_times().map(|(service, time_ns)| ProfileGroup {
            service: Some(service.to_owned()),
            period: RowTimeBounds { first_ns: time_ns, last_ns: time_ns },
            count: 1,
        });
        let mut services = BTreeMap::<_, ProfileGroup>::new();
        for more in listed.chain(self.unlisted.iter().filter(|group| group.count > 0).cloned()) {
            let group =
                services.entry(more.service.clone()).or_insert_with(|| ProfileGroup { count: 0, ..more.clone() });
            group.count += more.count;
            group.period.first_ns = group.period.first_ns.min(more.period.first_ns);
            group.period.last_ns = group.period.last_ns.max(more.period.last_ns);
        }
        services.into_values().collect()
    }

    fn prepare_rewrite<'b>(&'b self, source: &'b BlockMeta) -> BlockRewrite<'b> {
        BlockRewrite {
            bucket: &self.folder.bucket,
            tenant: &self.tenant,
            source,
            result: self.generate_id(),
            is_format_2: self.catalog.supports_sharded_blocks(),
            rows_bytes_max: ROWS_BYTES_MAX,
        }
    }

    fn generate_id(&self) -> Ulid {
        self.folder.catalog.generate_block_id(&self.catalog)
    }
}
