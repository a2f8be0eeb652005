//! Reads rows from the files of a block.
//!
//! Reading is lazy, and every byte is verified against `block.json`. The reader caches footers and each partition's series, profiles and
//! symbols. It can also cache the samples that it has read. A damaged file causes an error that names the file, never a panic.

mod file;
mod downloads;
mod read_counter;
mod table_reader;
mod windows;
mod symbols;
mod index;
mod samples;
mod piece_cache;
mod sample_reads;
mod id_search;
mod rollups;
mod summed;
mod sums;
mod prefetch;
mod sample_prefetch;
mod salvage;
mod lost_meta;
mod unknown;

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::{ErrorCode, HasErrorCode, TenantId, TimestampNs};
use flamelake_object_storage::{Bucket, StorageError};
use flamelake_runtime::boxed;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};
use tokio::sync::OnceCell;

use self::file::BlockFile;
use self::id_search::FilterCache;
pub use self::id_search::{RequiredId, RowsWithIds};
use self::index::{PartitionIndex, ProfileIndex, SERIES_COLUMNS, SeriesIndex, profile_columns};
pub use self::lost_meta::derive_block_meta;
use self::piece_cache::PieceCache;
pub use self::prefetch::{PartitionDataToRead, PrefetchedBuffers, READ_AHEAD_BYTES_MAX, SampleGranularity};
pub use self::read_counter::ReadCounter;
use self::rollups::{ROLLUP_COLUMNS, Rollups};
pub use self::salvage::SalvageLevel;
use self::salvage::{Salvage, SalvagedSymbols};
pub use self::sample_prefetch::{SampleFetchPlan, SampleFetchPlanner};
pub use self::sample_reads::SampleSelection;
use self::symbols::{BlockSymbols, FunctionTree, LocationTable};
use self::table_reader::TableReader;
use crate::meta::{BLOCK_META_FILE_NAME, BlockMeta, FileMeta, PartitionMeta, RowRange, Ulid};
use crate::sums::ProfileTotalsRow;
use crate::table::{OPTIONAL_TABLES, TABLES, Table};
use crate::writer::block_folder;

/// Bloom filters get `1 / FILTER_SHARE` of a reader's cache of samples.
const FILTER_SHARE: usize = 4;
/// Maximum number of uncached samples that are decoded at once.
const BATCH_SAMPLES_MAX: u64 = 1024 * 1024;
/// The columns of the table `frames` that are needed to decode locations.
const FRAME_COLUMNS: [&str; 11] = [
    "location",
    "function",
    "line",
    "address",
    "is_folded",
    "mapping_start",
    "mapping_limit",
    "mapping_offset",
    "mapping_file",
    "mapping_build_id",
    "mapping_flags",
];

/// Why a block cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The object store failed to return the bytes.
    #[error("cannot read {file} of block {block}")]
    Storage {
        /// Name of the file.
        file: String,
        /// Id of the block.
        block: Ulid,
        /// The object store's error.
        #[source]
        source: StorageError,
    },
    /// The file's content does not match its checksum or the format.
    #[error("{file} of block {block} is damaged: {reason}")]
    Damaged {
        /// Name of the file.
        file: String,
        /// Id of the block.
        block: Ulid,
        /// What is wrong with the file.
        reason: String,
    },
}

impl ReadError {
    /// Whether a file is missing or damaged, so that trying again would not help.
    pub fn is_missing_or_damaged(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Storage { source: StorageError::NotFound { .. }, .. })
    }
}

impl HasErrorCode for ReadError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Storage { source, .. } => source.code(),
            Self::Damaged { .. } => ErrorCode::DataLoss,
        }
    }
}

/// An open block, with its metadata and a cache of decoded data. Queries share one reader.
#[derive(Debug)]
pub struct BlockReader {
    meta: Arc<BlockMeta>,
    /// The memory of `meta`, in bytes.
    meta_bytes: usize,
    /// The file and the lazily opened reader of each table: all of [`TABLES`], and those of [`OPTIONAL_TABLES`] that
    /// the block has.
    tables: Vec<(Table, Arc<BlockFile>, OnceCell<TableReader>)>,
    /// The cached data of each partition, indexed by the partition's number. It is allocated on first use, because most queries read few
    /// of a large block's partitions.
    partitions: Vec<OnceLock<Box<PartitionCache>>>,
    /// The size in bytes of the data that this reader has cached, except for `pieces` and `filters`.
    kept_bytes: AtomicUsize,
    /// While the reader uses more memory than this limit, symbols are decoded for each use instead of being cached.
    kept_bytes_max: usize,
    pieces: PieceCache,
    filters: FilterCache,
    /// Set if the reader skips what is damaged, instead of failing.
    salvage: Option<Salvage>,
}

/// The cached, decoded data of one partition.
#[derive(Debug, Default)]
struct PartitionCache {
    series: OnceCell<SeriesIndex>,
    profiles: OnceCell<ProfileIndex>,
    trees: OnceCell<Arc<FunctionTree>>,
    functions: OnceCell<Arc<BlockSymbols>>,
    frames: OnceCell<Arc<BlockSymbols>>,
    locations: OnceCell<Arc<BlockSymbols>>,
    /// The symbols that a salvaging reader has made in place of damaged ones.
    salvaged: OnceCell<SalvagedSymbols>,
    rollups: OnceCell<Rollups>,
    service_rollups: OnceCell<Rollups>,
    /// The cached rows of the table `pushes` (precomputed totals of profiles), with one entry for each of its eight sections. The array is
    /// allocated lazily, because most partitions of a large block do not need it.
    pushes: OnceLock<Box<[PushSection; 8]>>,
}

impl PartitionCache {
    fn has_symbols(&self, detail: SymbolDetailLevel) -> bool {
        match detail {
            SymbolDetailLevel::Functions => self.trees.initialized(),
            SymbolDetailLevel::Frames => self.frames.initialized() || self.locations.initialized(),
            SymbolDetailLevel::Locations => self.locations.initialized(),
        }
    }
}

/// The lazily decoded rows of one section of the table `pushes`.
type PushSection = OnceCell<Box<[ProfileTotalsRow]>>;

impl BlockReader {
    /// Opens a block by reading and validating its `block.json`. The Parquet files are read later, on demand.
    #[boxed]
    pub async fn open(bucket: Bucket, tenant: &TenantId, ulid: Ulid) -> Result<Self, ReadError> {
        let folder = block_folder(tenant, ulid);
        let file = || BLOCK_META_FILE_NAME.to_owned();
        let bytes = bucket.get(&format!("{folder}{BLOCK_META_FILE_NAME}")).await;
        let bytes = bytes.map_err(|source| ReadError::Storage { file: file(), block: ulid, source })?;
        let damaged = |reason: String| ReadError::Damaged { file: file(), block: ulid, reason };
        let meta = BlockMeta::from_json(&bytes).map_err(|error| damaged(error.to_string()))?;
        check_meta(&meta, tenant, ulid).map_err(damaged)?;
        let mut footers = meta.footers(&bytes).map_err(damaged)?;
        let mut open = |table: Table, meta: &FileMeta| {
            let footer = footers.remove(&meta.name);
            let file = BlockFile::new(bucket.clone(), ulid, folder.clone(), meta.clone(), footer);
            (table, Arc::new(file))
        };
        let mut tables = Vec::new();
        for table in TABLES {
            let found = meta.file(&table.file_name());
            tables.push(open(
                table,
                found.ok_or_else(|| damaged(format!("the file {} is not listed in block.json", table.file_name())))?,
            ));
        }
        let optional = OPTIONAL_TABLES.into_iter().filter_map(|table| Some((table, meta.file(&table.file_name())?)));
        tables.extend(optional.map(|(table, meta)| open(table, meta)));
        // Parsed metadata takes about a quarter more memory than its JSON.
        Ok(Self::new(Arc::new(meta), bytes.len() / 4 * 5, tables))
    }

    /// Returns a reader of the same block that has cached nothing, and has no cache of samples. Unlike [`open`](Self::open), this reads
    /// and parses nothing.
    #[must_use]
    pub fn reopen(&self) -> Self {
        let tables = self.tables.iter().map(|(table, file, _)| (*table, Arc::clone(file))).collect();
        Self::new(Arc::clone(&self.meta), self.meta_bytes, tables)
    }

    fn new(meta: Arc<BlockMeta>, meta_bytes: usize, tables: Vec<(Table, Arc<BlockFile>)>) -> Self {
        Self {
            partitions: meta.partitions.iter().map(|_| OnceLock::new()).collect(),
            meta,
            meta_bytes,
            tables: tables.into_iter().map(|(table, file)| (table, file, OnceCell::new())).collect(),
            kept_bytes: AtomicUsize::new(0),
            kept_bytes_max: usize::MAX,
            pieces: PieceCache::new(0),
            filters: FilterCache::new(0),
            salvage: None,
        }
    }

    /// Gives the reader a cache of `bytes_max` bytes for the samples and the Bloom filters that it has read last. That helps a reader that
    /// serves many queries.
    #[must_use]
    pub fn with_sample_cache(self, bytes_max: usize) -> Self {
        let filter_bytes = bytes_max / FILTER_SHARE;
        Self { pieces: PieceCache::new(bytes_max - filter_bytes), filters: FilterCache::new(filter_bytes), ..self }
    }

    /// Stops caching symbols once the reader's cached data exceeds `kept_bytes_max` bytes. Without this limit, one block with many services
    /// could outgrow the cache in which the caller keeps its open readers.
    #[must_use]
    pub fn with_symbol_cache_limit(self, kept_bytes_max: usize) -> Self {
        Self { kept_bytes_max, ..self }
    }

    /// Returns the content of `block.json`.
    pub fn meta(&self) -> &BlockMeta {
        &self.meta
    }

    /// Returns the series of a partition, sorted by labels. They are decoded once and cached.
    #[boxed]
    pub async fn read_partition_series(
        &self,
        partition_number: u16,
    ) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ReadError> {
        Ok(Arc::clone(&self.series_index(partition_number).await?.entries))
    }

    /// Whether the series of a partition are cached, so that [`read_partition_series`](Self::read_partition_series) sends no request.
    pub fn are_series_cached(&self, partition_number: u16) -> bool {
        self.kept(partition_number).is_ok_and(|kept| kept.series.initialized())
    }

    /// Calls `sink` once per requested series, with the index of the series and its profiles within `[from, to]`. A series without such
    /// profiles is skipped. The row numbers of samples in each `ProfileRow` are internal to the block, so the caller must not use them.
    pub async fn read_profile_rows(
        &self,
        partition_number: u16,
        series_indexes: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn FnMut(u32, &[ProfileRow]) + Send),
    ) -> Result<(), ReadError> {
        let index = self.index(partition_number).await?;
        for series in series_indexes {
            let rows = index.profiles(*series, from, to);
            if !rows.is_empty() {
                sink(*series, rows);
            }
        }
        Ok(())
    }

    /// Passes the samples of the requested series within `[from, to]` to `sink`, in batches. A batch holds all samples of the profiles that
    /// it lists, and no others.
    pub async fn read_sample_batches(
        &self,
        partition_number: u16,
        series_indexes: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let selection = SampleSelection { partition_number, series_indexes, from, to, rows_with_ids: None };
        self.read_selected_samples(selection, columns, sink).await
    }

    /// Whether the samples of a partition may have span or trace ids.
    #[boxed]
    pub async fn may_have_span_or_trace_ids(&self, partition_number: u16) -> Result<bool, ReadError> {
        let rows = self.rows(partition_number, Table::Samples)?;
        if rows.is_empty() {
            return Ok(false);
        }
        let table = self.table(Table::Samples).await?;
        Ok(["span_id", "trace_id"].iter().any(|column| table.has_values(column, std::slice::from_ref(&rows))))
    }

    /// Returns the symbols of a partition. Each level of detail is decoded once and cached, unless the reader's cache is full.
    #[boxed]
    pub async fn read_partition_symbols(
        &self,
        partition_number: u16,
        detail: SymbolDetailLevel,
    ) -> Result<Arc<dyn SymbolSource>, ReadError> {
        let kept = self.kept(partition_number)?;
        if let Some(salvage) = &self.salvage
            && let Some(salvaged) = Box::pin(self.salvage_symbols(salvage, partition_number)).await?
        {
            return Ok(Arc::clone(&salvaged.symbols));
        }
        if let Some(more) = kept.locations.get() {
            return Ok(Arc::clone(more) as Arc<dyn SymbolSource>);
        }
        if !kept.has_symbols(detail) && self.memory_bytes() > self.kept_bytes_max {
            return Ok(Arc::new(Box::pin(self.decode_symbols(partition_number, detail)).await?));
        }
        let symbols = match detail {
            SymbolDetailLevel::Functions => {
                kept.functions.get_or_try_init(|| self.read_functions(partition_number)).await?
            }
            SymbolDetailLevel::Frames => {
                kept.frames.get_or_try_init(|| self.read_locations(partition_number, detail)).await?
            }
            SymbolDetailLevel::Locations => {
                kept.locations.get_or_try_init(|| self.read_locations(partition_number, detail)).await?
            }
        };
        Ok(Arc::clone(symbols) as Arc<dyn SymbolSource>)
    }

    /// Calls `sink` with the name and source file of each function of a partition, sorted by name. Reads two columns of one table and does
    /// not cache them.
    #[boxed]
    pub async fn read_function_names_and_files(
        &self,
        partition_number: u16,
        sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
    ) -> Result<(), ReadError> {
        let rows = [self.rows(partition_number, Table::Functions)?];
        let columns = self.table(Table::Functions).await?.read(&["name", "filename"], &rows).await?;
        symbols::each_function(&columns, sink)
    }

    /// Returns the memory of the metadata and the cached data in bytes, which changes as the reader is used. A cache of readers uses it as
    /// the size of this entry.
    pub fn memory_bytes(&self) -> usize {
        self.meta_bytes + self.cached_bytes()
    }

    /// Returns the part of [`memory_bytes`](Self::memory_bytes) that a [reopened](Self::reopen) reader does not have.
    pub fn cached_bytes(&self) -> usize {
        self.kept_bytes.load(Ordering::Relaxed) + self.pieces.memory_bytes() + self.filters.memory_bytes()
    }

    /// Drops the cached data of one partition. Meant for callers that scan a block once.
    pub fn evict_partition(&mut self, partition_number: u16) {
        let Some(kept) = self.partitions.get_mut(partition_number as usize).and_then(OnceLock::take) else { return };
        let location_tables =
            [&kept.frames, &kept.locations].into_iter().filter_map(|symbols| symbols.get()?.location_table.as_ref());
        let location_table: usize = location_tables.map(LocationTable::memory_bytes).sum();
        let trees = kept.trees.get().map_or(0, |trees| trees.memory_bytes());
        let index = kept.series.get().map_or(0, SeriesIndex::memory_bytes)
            + kept.profiles.get().map_or(0, ProfileIndex::memory_bytes)
            + kept.service_rollups.get().map_or(0, Rollups::memory_bytes)
            + kept
                .pushes
                .get()
                .map_or(0, |all| all.iter().filter_map(OnceCell::get).map(|rows| size_of_val(&**rows)).sum())
            + kept.rollups.get().map_or(0, Rollups::memory_bytes);
        *self.kept_bytes.get_mut() -= size_of::<PartitionCache>() + location_table + trees + index;
    }

    fn count_cached(&self, bytes: usize) {
        self.kept_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn damaged_meta(&self, reason: String) -> ReadError {
        ReadError::Damaged { file: BLOCK_META_FILE_NAME.to_owned(), block: self.meta.ulid, reason }
    }

    /// Returns the cached data of a partition.
    fn kept(&self, part: u16) -> Result<&PartitionCache, ReadError> {
        self.partition(part)?;
        Ok(self.partitions[usize::from(part)].get_or_init(|| {
            self.count_cached(size_of::<PartitionCache>());
            Box::default()
        }))
    }

    fn partition(&self, part: u16) -> Result<&PartitionMeta, ReadError> {
        self.meta
            .partitions
            .get(part as usize)
            .ok_or_else(|| self.damaged_meta(format!("the block has no partition {part}")))
    }

    /// Returns the range of rows that a partition has in a table.
    fn rows(&self, part: u16, table: Table) -> Result<Range<u64>, ReadError> {
        let rows = table.rows(&self.partition(part)?.tables);
        Ok(rows.first..rows.first + rows.count)
    }

    /// Returns which part of a partition's time range is within `[from, to]`, from 0 to 1.
    fn share_of_time(&self, part: u16, from: TimestampNs, to: TimestampNs) -> Result<f64, ReadError> {
        let PartitionMeta { min_time_ns, max_time_ns, .. } = *self.partition(part)?;
        let length = |first: i64, last: i64| last.saturating_sub(first).saturating_add(1).max(0) as f64;
        Ok(length(from.0.max(min_time_ns), to.0.min(max_time_ns)) / length(min_time_ns, max_time_ns).max(1.0))
    }

    fn has_table(&self, table: Table) -> bool {
        self.tables.iter().any(|(each, ..)| *each == table)
    }

    fn file(&self, table: Table) -> Result<(&Arc<BlockFile>, &OnceCell<TableReader>), ReadError> {
        let found = self.tables.iter().find(|(each, ..)| *each == table).map(|(_, file, opened)| (file, opened));
        found.ok_or_else(|| self.damaged_meta(format!("the file {} is not listed in block.json", table.file_name())))
    }

    /// Returns the reader of a table. The table's footer is read on first use.
    async fn table(&self, table: Table) -> Result<&TableReader, ReadError> {
        let (file, cell) = self.file(table)?;
        let open = || async {
            let reader = TableReader::open(Arc::clone(file)).await?;
            self.count_cached(reader.memory_bytes());
            Ok(reader)
        };
        cell.get_or_try_init(open).await
    }

    async fn series_index(&self, part: u16) -> Result<&SeriesIndex, ReadError> {
        let read = || async {
            let rows = [self.rows(part, Table::Series)?];
            let columns = self.table(Table::Series).await?.read(&SERIES_COLUMNS, &rows).await?;
            let profiles = self.rows(part, Table::Profiles)?;
            let series = SeriesIndex::decode(&columns, profiles.end - profiles.start)?;
            self.count_cached(series.memory_bytes());
            Ok(series)
        };
        self.kept(part)?.series.get_or_try_init(read).await
    }

    async fn profile_index(&self, part: u16) -> Result<&ProfileIndex, ReadError> {
        let read = || async {
            let rows = [self.rows(part, Table::Profiles)?];
            let read = async { self.table(Table::Profiles).await?.read(profile_columns(&self.meta), &rows).await };
            let (series, columns) = tokio::try_join!(self.series_index(part), read)?;
            let profiles = ProfileIndex::decode(&columns, series, self.rows(part, Table::Samples)?)?;
            self.count_cached(profiles.memory_bytes());
            Ok(profiles)
        };
        self.kept(part)?.profiles.get_or_try_init(read).await
    }

    async fn index(&self, part: u16) -> Result<PartitionIndex<'_>, ReadError> {
        let profiles = self.profile_index(part).await?;
        Ok(PartitionIndex { series: self.series_index(part).await?, profiles })
    }

    async fn rollups(&self, part: u16) -> Result<&Rollups, ReadError> {
        self.kept(part)?.rollups.get_or_try_init(|| self.read_rollups(part)).await
    }

    async fn read_rollups(&self, part: u16) -> Result<Rollups, ReadError> {
        let rows = [self.rows(part, Table::Rollups)?];
        let columns = self.table(Table::Rollups).await?.read(&ROLLUP_COLUMNS, &rows).await?;
        let rollups = Rollups::decode(&columns, self.rows(part, Table::RollupSamples)?)?;
        self.count_cached(rollups.memory_bytes());
        Ok(rollups)
    }

    fn has_rollups(&self, part: u16) -> Result<bool, ReadError> {
        Ok(!self.rows(part, Table::Rollups)?.is_empty())
    }

    async fn trees(&self, part: u16) -> Result<&Arc<FunctionTree>, ReadError> {
        self.kept(part)?.trees.get_or_try_init(|| self.read_trees(part)).await
    }

    /// Decodes symbols without caching them.
    async fn decode_symbols(&self, part: u16, detail: SymbolDetailLevel) -> Result<BlockSymbols, ReadError> {
        let trees = match self.kept(part)?.trees.get() {
            Some(trees) => Arc::clone(trees),
            None => Arc::new(self.decode_trees(part).await?),
        };
        let location_table = if detail >= SymbolDetailLevel::Frames {
            Some(self.decode_location_table(part, detail).await?)
        } else {
            None
        };
        Ok(BlockSymbols::new(trees, location_table))
    }

    async fn read_trees(&self, part: u16) -> Result<Arc<FunctionTree>, ReadError> {
        let trees = self.decode_trees(part).await?;
        self.count_cached(trees.memory_bytes());
        Ok(Arc::new(trees))
    }

    async fn decode_trees(&self, part: u16) -> Result<FunctionTree, ReadError> {
        let tables = tokio::try_join!(
            self.table(Table::Stacks),
            self.table(Table::FunctionStacks),
            self.table(Table::Functions)
        )?;
        let rows = [self.rows(part, Table::Stacks)?];
        let node_rows = [self.rows(part, Table::FunctionStacks)?];
        let function_rows = [self.rows(part, Table::Functions)?];
        let (mut stacks, mut nodes, functions) = tokio::try_join!(
            tables.0.read(&["fnstack"], &rows),
            tables.1.read(&["up", "function"], &node_rows),
            tables.2.read(&["name"], &function_rows),
        )?;
        FunctionTree::decode(&mut stacks, &mut nodes, &functions)
    }

    async fn read_functions(&self, part: u16) -> Result<Arc<BlockSymbols>, ReadError> {
        Ok(Arc::new(BlockSymbols::new(Arc::clone(self.trees(part).await?), None)))
    }

    async fn read_locations(&self, part: u16, detail: SymbolDetailLevel) -> Result<Arc<BlockSymbols>, ReadError> {
        let trees = Arc::clone(self.trees(part).await?);
        let location_table = self.decode_location_table(part, detail).await?;
        self.count_cached(location_table.memory_bytes());
        Ok(Arc::new(BlockSymbols::new(trees, Some(location_table))))
    }

    async fn decode_location_table(&self, part: u16, detail: SymbolDetailLevel) -> Result<LocationTable, ReadError> {
        let tables =
            tokio::try_join!(self.table(Table::Stacks), self.table(Table::Frames), self.table(Table::Functions))?;
        let rows = [self.rows(part, Table::Stacks)?];
        let frame_rows = [self.rows(part, Table::Frames)?];
        let function_rows = [self.rows(part, Table::Functions)?];
        let stacks = async {
            match detail {
                SymbolDetailLevel::Locations => tables.0.read(&["up", "location"], &rows).await.map(Some),
                _ => Ok(None),
            }
        };
        let (mut stacks, frames, functions) = tokio::try_join!(
            stacks,
            tables.1.read(&FRAME_COLUMNS, &frame_rows),
            tables.2.read(&["system_name", "filename", "start_line"], &function_rows),
        )?;
        LocationTable::decode(stacks.as_mut(), &frames, &functions)
    }
}

/// Checks the invariants that the reader relies on. The checksum shows only that the file has not changed since it was written.
fn check_meta(meta: &BlockMeta, tenant: &TenantId, ulid: Ulid) -> Result<(), String> {
    if meta.ulid != ulid || meta.tenant != tenant.as_str() {
        return Err(format!(
            "the metadata belongs to block {} of tenant {:?}, but is stored in the folder of block {ulid} of tenant {tenant}. Restore that folder from a backup",
            meta.ulid, meta.tenant
        ));
    }
    for (at, partition) in meta.partitions.iter().enumerate() {
        if usize::from(partition.part) != at {
            return Err(format!(
                "the list of partitions in block.json is out of order: entry {at} has the partition number {} instead of {at}",
                partition.part
            ));
        }
        if partition.tables.push_sections.into_iter().map(u64::from).sum::<u64>() != partition.tables.pushes.count {
            return Err(format!(
                "block.json is inconsistent: entry {at} of its `partitions` list gives conflicting row counts for pushes.parquet. Restore the block from a backup"
            ));
        }
        for table in TABLES.into_iter().chain(OPTIONAL_TABLES) {
            let RowRange { first, count } = table.rows(&partition.tables);
            let rows = meta.file(&table.file_name()).map_or(0, |file| file.rows);
            if first.checked_add(count).is_none_or(|end| end > rows) {
                return Err(format!(
                    "block.json is inconsistent: partition {at} refers to rows beyond the end of {}",
                    table.file_name()
                ));
            }
        }
    }
    let is_bad = |file: &&FileMeta| file.checksum_chunk_bytes == 0 || file.footer_start > file.bytes;
    meta.files.iter().find(is_bad).map_or(Ok(()), |file| {
        Err(format!("block.json describes the layout of the file {} incorrectly, so that file cannot be read. Restore the block from a backup", file.name))
    })
}
