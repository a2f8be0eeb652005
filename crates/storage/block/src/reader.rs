//! Block files to rows.
//!
//! Nothing is read before it is asked for, and every byte is checked against `block.json`. Kept once decoded: footers, series and profiles of a
//! partition, its symbols, and its stacks and values if they are small. A damaged file is an error that names it, never a panic.

mod file;
mod table_reader;
mod windows;
mod symbols;
mod index;
mod samples;
mod kept_samples;
mod piece_cache;
mod rollups;
mod summed;
mod ahead;
mod samples_ahead;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use flamelake_model::rows::{ProfileRow, SampleBatch, SampleColumns, SeriesEntry};
use flamelake_model::{Coded, ErrorCode, TenantId, TimestampNs};
use flamelake_object_storage::Bucket;
use flamelake_runtime::{STEPS_BETWEEN_PAUSES, pause};
use flamelake_symbols::{SymbolDetail, SymbolSource};
use tokio::sync::OnceCell;

pub use self::ahead::{AHEAD_BYTES_MAX, Needs, ReadAhead, SampleNeeds};
use self::file::BlockFile;
use self::index::{PROFILE_COLUMNS, PartitionIndex, ProfileIndex, SERIES_COLUMNS, SeriesIndex};
use self::kept_samples::KeptSamples;
use self::piece_cache::PieceCache;
use self::rollups::{ROLLUP_COLUMNS, Rollups};
use self::samples::{Piece, Samples, batches, column_names, pieces, places};
pub use self::samples_ahead::SamplePlan;
use self::symbols::{BlockSymbols, Places, Trees};
use self::table_reader::TableReader;
use crate::meta::{BlockMeta, FileMeta, META_FILE, PartitionMeta, RowRange, Ulid};
use crate::table::{OPTIONAL_TABLES, TABLES, Table};
use crate::writer::block_folder;

/// Decoded samples of complete profile types that one reader keeps at most, all partitions together.
const KEPT_SAMPLE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Samples decoded at once when they are not kept.
const BATCH_SAMPLES_MAX: u64 = 1024 * 1024;
/// Columns of `frames`.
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

/// A block that cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The store did not give the bytes.
    #[error("read {file} of block {block}")]
    Storage {
        /// Which file.
        file: String,
        /// Which block.
        block: Ulid,
        /// Why.
        #[source]
        source: flamelake_object_storage::StorageError,
    },
    /// The bytes are not what the format says: damage.
    #[error("{file} of block {block} is damaged: {reason}")]
    Damaged {
        /// Which file.
        file: String,
        /// Which block.
        block: Ulid,
        /// What is wrong.
        reason: String,
    },
}

impl Coded for ReadError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Storage { source, .. } => source.code(),
            Self::Damaged { .. } => ErrorCode::DataLoss,
        }
    }
}

/// An open block: its meta and decoded parts that are kept. Shared by queries.
#[derive(Debug)]
pub struct BlockReader {
    meta: BlockMeta,
    /// Those of [`TABLES`], and of [`OPTIONAL_TABLES`] if it has them.
    tables: Vec<(Table, Arc<BlockFile>, OnceCell<TableReader>)>,
    /// In order of `part`.
    partitions: Vec<Kept>,
    /// Memory of all that is kept, and of kept samples alone.
    kept_bytes: AtomicUsize,
    kept_sample_bytes: AtomicUsize,
    kept_sample_bytes_max: usize,
    /// Above this, symbols are decoded for each use and not kept.
    kept_bytes_max: usize,
    pieces: PieceCache,
}

/// Decoded parts of one partition.
#[derive(Debug, Default)]
struct Kept {
    series: OnceCell<SeriesIndex>,
    profiles: OnceCell<ProfileIndex>,
    trees: OnceCell<Arc<Trees>>,
    functions: OnceCell<Arc<BlockSymbols>>,
    locations: OnceCell<Arc<BlockSymbols>>,
    samples: KeptSamples,
    rollups: OnceCell<Rollups>,
    /// Stacks and values of rollups.
    sums: KeptSamples,
}

impl BlockReader {
    /// Reads `block.json` and checks it.
    pub async fn open(bucket: Bucket, tenant: &TenantId, ulid: Ulid) -> Result<Self, ReadError> {
        let folder = block_folder(tenant, ulid);
        let file = || META_FILE.to_owned();
        let bytes = bucket.get(&format!("{folder}{META_FILE}")).await;
        let bytes = bytes.map_err(|source| ReadError::Storage { file: file(), block: ulid, source })?;
        let damaged = |reason: String| ReadError::Damaged { file: file(), block: ulid, reason };
        let meta = BlockMeta::from_json(&bytes).map_err(|error| damaged(error.to_string()))?;
        check_meta(&meta, tenant, ulid).map_err(damaged)?;
        let mut footers = meta.footers(&bytes).map_err(damaged)?;
        let mut open = |table: Table, meta: &FileMeta| {
            let footer = footers.remove(&meta.name);
            let file = BlockFile::new(bucket.clone(), ulid, folder.clone(), meta.clone(), footer);
            (table, Arc::new(file), OnceCell::new())
        };
        let mut tables = Vec::new();
        for table in TABLES {
            let found = meta.file(&table.file_name());
            tables.push(open(table, found.ok_or_else(|| damaged(format!("no file {}", table.file_name())))?));
        }
        let optional = OPTIONAL_TABLES.into_iter().filter_map(|table| Some((table, meta.file(&table.file_name())?)));
        tables.extend(optional.map(|(table, meta)| open(table, meta)));
        let partitions = meta.partitions.iter().map(|_| Kept::default()).collect();
        let kept_bytes = AtomicUsize::new(bytes.len() * 2);
        let (kept_sample_bytes, kept_sample_bytes_max) = (AtomicUsize::new(0), KEPT_SAMPLE_BYTES_MAX);
        let pieces = PieceCache::default();
        Ok(Self {
            meta,
            tables,
            partitions,
            kept_bytes,
            kept_sample_bytes,
            kept_sample_bytes_max,
            kept_bytes_max: usize::MAX,
            pieces,
        })
    }

    /// Sets the memory for decoded samples, for a reader that answers many queries. Complete profile types get up to three quarters. The
    /// rest caches the single profiles and rollups that [`summed`](Self::summed) has read most recently.
    #[must_use]
    pub fn keeping(self, bytes_max: usize) -> Self {
        let kept_sample_bytes_max = (bytes_max / 4 * 3).min(KEPT_SAMPLE_BYTES_MAX);
        Self { kept_sample_bytes_max, pieces: PieceCache::new(bytes_max - kept_sample_bytes_max), ..self }
    }

    /// Stops keeping symbols once the reader holds this much. A block of many services can decode to more than the whole cache.
    #[must_use]
    pub fn keeping_symbols_up_to(self, kept_bytes_max: usize) -> Self {
        Self { kept_bytes_max, ..self }
    }

    /// What `block.json` says.
    pub fn meta(&self) -> &BlockMeta {
        &self.meta
    }

    /// Series of a partition in order of labels; decoded once and kept.
    pub async fn series(&self, part: u16) -> Result<Arc<[SeriesEntry]>, ReadError> {
        Ok(Arc::clone(&self.series_index(part).await?.entries))
    }

    /// Profiles of some series within `[from, to]` ns: calls `sink(series, rows)` per series; sample ranges are the block's own row
    /// numbers, not meaningful to the caller.
    pub async fn profiles(
        &self,
        part: u16,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn FnMut(u32, &[ProfileRow]) + Send),
    ) -> Result<(), ReadError> {
        let index = self.index(part).await?;
        for series in series {
            let rows = index.profiles(*series, from, to);
            if !rows.is_empty() {
                sink(*series, rows);
            }
        }
        Ok(())
    }

    /// Samples of some series within `[from, to]` ns, in batches. Each batch holds exactly the samples of its profiles.
    pub async fn samples(
        &self,
        part: u16,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: SampleColumns,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let index = self.index(part).await?;
        let wanted = pieces(index, series, from, to);
        if wanted.is_empty() {
            return Ok(());
        }
        if columns == SampleColumns::default() {
            return self.emit_samples(part, index, &wanted, sink).await;
        }
        for batch in batches(&wanted, BATCH_SAMPLES_MAX) {
            self.read_batch(part, Table::Samples, index, &batch, columns, sink).await?;
        }
        Ok(())
    }

    /// Whether samples of a partition may have spans or traces.
    pub async fn has_ids(&self, part: u16) -> Result<bool, ReadError> {
        let rows = self.rows(part, Table::Samples)?;
        if rows.is_empty() {
            return Ok(false);
        }
        let table = self.table(Table::Samples).await?;
        Ok(["span_id", "trace_id"].iter().any(|column| table.has_values(column, std::slice::from_ref(&rows))))
    }

    /// Symbols of a partition; decoded once per detail and kept, unless the reader is full.
    pub async fn symbols(&self, part: u16, detail: SymbolDetail) -> Result<Arc<dyn SymbolSource>, ReadError> {
        let kept = self.kept(part)?;
        if let Some(more) = kept.locations.get() {
            return Ok(Arc::clone(more) as Arc<dyn SymbolSource>);
        }
        let is_kept = detail == SymbolDetail::Functions && kept.trees.initialized();
        if !is_kept && self.memory_bytes() > self.kept_bytes_max {
            return Ok(Arc::new(Box::pin(self.decode_symbols(part, detail)).await?));
        }
        let symbols = match detail {
            SymbolDetail::Functions => kept.functions.get_or_try_init(|| self.read_functions(part)).await?,
            SymbolDetail::Locations => kept.locations.get_or_try_init(|| self.read_locations(part)).await?,
        };
        Ok(Arc::clone(symbols) as Arc<dyn SymbolSource>)
    }

    /// Name and source file of each function of a partition, in order of names. Reads two columns of one table, and keeps nothing.
    pub async fn functions(
        &self,
        part: u16,
        sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
    ) -> Result<(), ReadError> {
        let rows = [self.rows(part, Table::Functions)?];
        let columns = self.table(Table::Functions).await?.read(&["name", "filename"], &rows).await?;
        symbols::each_function(&columns, sink)
    }

    /// Memory that the kept decoded parts hold, for a cache's weigher. Changes with use.
    pub fn memory_bytes(&self) -> usize {
        self.kept_bytes.load(Ordering::Relaxed) + self.pieces.memory_bytes()
    }

    /// Lets go of what is kept of one partition, for a caller that goes through a block once.
    pub fn forget(&mut self, part: u16) {
        let Some(kept) = self.partitions.get_mut(part as usize).map(std::mem::take) else { return };
        let samples = kept.samples.memory_bytes() + kept.sums.memory_bytes();
        let places = kept.locations.get().and_then(|symbols| symbols.places.as_ref()).map_or(0, Places::memory_bytes);
        let trees = kept.trees.get().map_or(0, |trees| trees.memory_bytes());
        let index = kept.series.get().map_or(0, SeriesIndex::memory_bytes)
            + kept.profiles.get().map_or(0, ProfileIndex::memory_bytes)
            + kept.rollups.get().map_or(0, Rollups::memory_bytes);
        *self.kept_sample_bytes.get_mut() -= samples;
        *self.kept_bytes.get_mut() -= samples + places + trees + index;
    }

    fn keep(&self, bytes: usize) {
        self.kept_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn damaged_meta(&self, reason: String) -> ReadError {
        ReadError::Damaged { file: META_FILE.to_owned(), block: self.meta.ulid, reason }
    }

    fn kept(&self, part: u16) -> Result<&Kept, ReadError> {
        self.partitions.get(part as usize).ok_or_else(|| self.damaged_meta(format!("no partition {part}")))
    }

    fn partition(&self, part: u16) -> Result<&PartitionMeta, ReadError> {
        self.meta.partitions.get(part as usize).ok_or_else(|| self.damaged_meta(format!("no partition {part}")))
    }

    fn rows(&self, part: u16, table: Table) -> Result<Range<u64>, ReadError> {
        let rows = table.rows(&self.partition(part)?.tables);
        Ok(rows.first..rows.first + rows.count)
    }

    fn has_table(&self, table: Table) -> bool {
        self.tables.iter().any(|(each, ..)| *each == table)
    }

    fn file(&self, table: Table) -> Result<(&Arc<BlockFile>, &OnceCell<TableReader>), ReadError> {
        let found = self.tables.iter().find(|(each, ..)| *each == table).map(|(_, file, opened)| (file, opened));
        found.ok_or_else(|| self.damaged_meta(format!("no file {}", table.file_name())))
    }

    async fn table(&self, table: Table) -> Result<&TableReader, ReadError> {
        let (file, cell) = self.file(table)?;
        let open = || async {
            let reader = TableReader::open(Arc::clone(file)).await?;
            self.keep(reader.memory_bytes());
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
            self.keep(series.memory_bytes());
            Ok(series)
        };
        self.kept(part)?.series.get_or_try_init(read).await
    }

    async fn profile_index(&self, part: u16) -> Result<&ProfileIndex, ReadError> {
        let read = || async {
            let rows = [self.rows(part, Table::Profiles)?];
            let read = async { self.table(Table::Profiles).await?.read(&PROFILE_COLUMNS, &rows).await };
            let (series, columns) = tokio::try_join!(self.series_index(part), read)?;
            let profiles = ProfileIndex::decode(&columns, series, self.rows(part, Table::Samples)?)?;
            self.keep(profiles.memory_bytes());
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
        self.keep(rollups.memory_bytes());
        Ok(rollups)
    }

    fn has_rollups(&self, part: u16) -> Result<bool, ReadError> {
        Ok(!self.rows(part, Table::Rollups)?.is_empty())
    }

    async fn trees(&self, part: u16) -> Result<&Arc<Trees>, ReadError> {
        self.kept(part)?.trees.get_or_try_init(|| self.read_trees(part)).await
    }

    /// Keeps nothing.
    async fn decode_symbols(&self, part: u16, detail: SymbolDetail) -> Result<BlockSymbols, ReadError> {
        let trees = match self.kept(part)?.trees.get() {
            Some(trees) => Arc::clone(trees),
            None => Arc::new(self.decode_trees(part).await?),
        };
        let places = if detail == SymbolDetail::Locations { Some(self.decode_places(part).await?) } else { None };
        Ok(BlockSymbols { trees, places })
    }

    async fn read_trees(&self, part: u16) -> Result<Arc<Trees>, ReadError> {
        let trees = self.decode_trees(part).await?;
        self.keep(trees.memory_bytes());
        Ok(Arc::new(trees))
    }

    async fn decode_trees(&self, part: u16) -> Result<Trees, ReadError> {
        let tables = tokio::try_join!(
            self.table(Table::Stacks),
            self.table(Table::FunctionStacks),
            self.table(Table::Functions)
        )?;
        let rows = [self.rows(part, Table::Stacks)?];
        let node_rows = [self.rows(part, Table::FunctionStacks)?];
        let function_rows = [self.rows(part, Table::Functions)?];
        let (stacks, nodes, functions) = tokio::try_join!(
            tables.0.read(&["up", "fnstack"], &rows),
            tables.1.read(&["up", "function"], &node_rows),
            tables.2.read(&["name"], &function_rows),
        )?;
        Trees::decode(&stacks, &nodes, &functions)
    }

    async fn read_functions(&self, part: u16) -> Result<Arc<BlockSymbols>, ReadError> {
        Ok(Arc::new(BlockSymbols { trees: Arc::clone(self.trees(part).await?), places: None }))
    }

    async fn read_locations(&self, part: u16) -> Result<Arc<BlockSymbols>, ReadError> {
        let trees = Arc::clone(self.trees(part).await?);
        let places = self.decode_places(part).await?;
        self.keep(places.memory_bytes());
        Ok(Arc::new(BlockSymbols { trees, places: Some(places) }))
    }

    async fn decode_places(&self, part: u16) -> Result<Places, ReadError> {
        let tables =
            tokio::try_join!(self.table(Table::Stacks), self.table(Table::Frames), self.table(Table::Functions))?;
        let rows = [self.rows(part, Table::Stacks)?];
        let frame_rows = [self.rows(part, Table::Frames)?];
        let function_rows = [self.rows(part, Table::Functions)?];
        let (stacks, frames, functions) = tokio::try_join!(
            tables.0.read(&["location"], &rows),
            tables.1.read(&FRAME_COLUMNS, &frame_rows),
            tables.2.read(&["system_name", "filename", "start_line"], &function_rows),
        )?;
        Places::decode(&stacks, &frames, &functions)
    }

    fn keep_samples(&self, samples: &Samples) {
        self.keep(samples.memory_bytes());
        self.kept_sample_bytes.fetch_add(samples.memory_bytes(), Ordering::Relaxed);
    }

    /// Bytes of samples that can still be kept.
    fn sample_room(&self) -> usize {
        self.kept_sample_bytes_max.saturating_sub(self.kept_sample_bytes.load(Ordering::Relaxed))
    }

    async fn read_of(
        &self,
        part: u16,
        table: Table,
        rows: &[Range<u64>],
        columns: SampleColumns,
    ) -> Result<Samples, ReadError> {
        let stacks = self.rows(part, Table::Stacks)?;
        let stack_count = u32::try_from(stacks.end - stacks.start).unwrap_or(u32::MAX);
        let table = self.table(table).await?;
        let columns = table.present(columns, rows);
        let read = table.read(&column_names(columns), rows).await?;
        Samples::decode(&read, columns, stack_count)
    }

    /// Reads some pieces and hands them on. Returns their samples.
    async fn read_batch(
        &self,
        part: u16,
        table: Table,
        index: PartitionIndex<'_>,
        batch: &[Piece<'_>],
        columns: SampleColumns,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<Samples, ReadError> {
        let first = self.rows(part, table)?.start;
        let in_file = |piece: &Piece<'_>| first + piece.rows().start..first + piece.rows().end;
        let rows: Vec<Range<u64>> = batch.iter().map(in_file).collect();
        let mut samples = self.read_of(part, table, &rows, columns).await?;
        let mut since_pause = 0;
        for (piece, rows) in places(batch) {
            since_pause += rows.len();
            samples.multiply(rows.clone(), index.scale(piece.series));
            samples.emit(piece.series, piece.profiles, rows, sink);
            if since_pause >= STEPS_BETWEEN_PAUSES {
                pause().await;
                since_pause = 0;
            }
        }
        Ok(samples)
    }
}

/// What the rest relies on; the checksum has told that the text is as it was written.
fn check_meta(meta: &BlockMeta, tenant: &TenantId, ulid: Ulid) -> Result<(), String> {
    if meta.ulid != ulid || meta.tenant != tenant.as_str() {
        return Err(format!("it is of block {} of tenant {:?}", meta.ulid, meta.tenant));
    }
    for (at, partition) in meta.partitions.iter().enumerate() {
        if usize::from(partition.part) != at {
            return Err(format!("partition {at} has the number {}", partition.part));
        }
        for table in TABLES.into_iter().chain(OPTIONAL_TABLES) {
            let RowRange { first, count } = table.rows(&partition.tables);
            let rows = meta.file(&table.file_name()).map_or(0, |file| file.rows);
            if first.checked_add(count).is_none_or(|end| end > rows) {
                return Err(format!("partition {at} lies outside of {}", table.file_name()));
            }
        }
    }
    let is_bad = |file: &&FileMeta| file.checksum_chunk_bytes == 0 || file.footer_start > file.bytes;
    meta.files.iter().find(is_bad).map_or(Ok(()), |file| Err(format!("sizes of {} contradict each other", file.name)))
}
