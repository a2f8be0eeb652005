//! Writes rows to the files of a block, one partition at a time.
//!
//! A *partition* holds the rows of one service together with the symbols that they use. A *rollup* is a precomputed sum of the samples in
//! a time bucket, which a query reads instead of the individual profiles.

mod bloom_filters;
mod column;
mod numbers;
mod pages;
mod pending;
mod run_pages;
mod spool;
mod preorder;
mod symbols;
mod rows;
mod rollups;
mod service_rollups;
mod pushes;
mod table_writer;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flamelake_model::row_origin::RowOrigin;
use flamelake_model::rows::ProfilesOfOneSeries;
use flamelake_model::{ErrorCode, HasErrorCode, TenantId, label_name};
use flamelake_symbols::SymbolSource;

use self::column::Column;
use self::pushes::summarise_pushes;
use self::rollups::RollupWriter;
use self::rows::SeriesWriter;
use self::service_rollups::ServiceRollups;
pub use self::spool::UPLOAD_PART_BYTES;
use self::symbols::UsedSymbols;
use self::table_writer::TableWriter;
use crate::meta::{
    BLOCK_META_FILE_NAME, BLOCK_VERSION_WITH_HOURLY_SUMS, BLOCK_VERSION_WITH_SHARDS, BLOCK_VERSION_WITH_SIZES,
    BlockMeta, FIRST_BLOCK_VERSION, PartitionMeta, PartitionRowRanges, RowRange, Ulid, WriteAheadLogRange,
};
use crate::partition::StreamingPartition;
use crate::shard::Shard;
use crate::sums::PROFILES_MIN_FOR_PRECOMPUTED_SUMS;
use crate::table::{TABLES, Table};

/// The metadata of a block that cannot be derived from its rows.
#[derive(Clone, Debug)]
pub struct BlockProvenance {
    /// Id of the block.
    pub ulid: Ulid,
    /// The tenant that owns the block.
    pub tenant: TenantId,
    /// Compaction level.
    pub level: u32,
    /// The ranges of write-ahead logs that the block covers.
    pub log_ranges: Vec<WriteAheadLogRange>,
    /// The blocks that were merged into this one.
    pub sources: Vec<Ulid>,
}

/// The metadata that only blocks of format version 2 or later have. It says which of the tenant's services the block holds. It also says
/// whether the merge that wrote the block split its input, or reduced it to hourly sums.
#[derive(Clone, Debug)]
pub struct ShardMetadata {
    /// The subset of the tenant's services that the block holds.
    pub shard: Shard,
    /// Whether the rows of the source blocks were divided among several blocks. See [`BlockMeta::is_split`].
    pub is_split: bool,
    /// Whether the rows are hourly sums instead of individual profiles. See [`BlockMeta::is_hourly`].
    pub is_hourly: bool,
    /// The labels that the block's hourly sums keep in addition to the standard ones. See [`BlockMeta::hourly_labels`].
    pub hourly_labels: Option<Vec<String>>,
    /// The timestamp that the block gets if it has no profiles, in Unix nanoseconds. Without it, an empty block would have no time range.
    /// With it, the block is merged and expires together with the blocks of the tenant's other services from that time.
    pub empty_time_ns: i64,
}

/// A finished block: its files in memory, with `block.json` last, and its metadata.
#[derive(Debug)]
pub struct FinishedBlock {
    /// The content of `block.json`.
    pub meta: BlockMeta,
    /// Name and content of each file, in upload order. Parts that were already [taken](BlockWriter::take_upload_parts) are not included.
    pub files: Vec<(String, Bytes)>,
}

/// Why a block cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The Parquet library returned an error.
    #[error("cannot write table {table} of block {block}")]
    Table {
        /// Name of the table.
        table: &'static str,
        /// Id of the block.
        block: Ulid,
        /// The library's error.
        #[source]
        source: parquet::errors::ParquetError,
    },
    /// The block has more partitions or rows than the format allows. The caller should split it.
    #[error("block {block} is too large: {what}")]
    TooLarge {
        /// Id of the block.
        block: Ulid,
        /// The limit that was exceeded.
        what: &'static str,
    },
}

impl HasErrorCode for WriteError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Table { .. } => ErrorCode::Internal,
            Self::TooLarge { .. } => ErrorCode::ResourceExhausted,
        }
    }
}

/// Maximum number of partitions in a block. Partition numbers have 16 bits.
pub const PARTITIONS_MAX: usize = 65_535;

/// Encodes a block. This is CPU-bound, so do not call it on an async thread. Partitions are consumed one at a time, so the caller can build
/// them lazily. A block has at most [`PARTITIONS_MAX`] partitions, with fewer than 2³² samples each.
pub fn write_block<'a>(
    provenance: BlockProvenance,
    partitions: impl Iterator<Item = impl Into<StreamingPartition<'a>>>,
) -> Result<FinishedBlock, WriteError> {
    let mut writer = BlockWriter::new(provenance.ulid)?;
    for partition in partitions {
        writer.write_partition(partition)?;
    }
    writer.finish(provenance)
}

/// Returns the folder of a block in the bucket: `tenants/<tenant>/blocks/<ulid>/`.
pub fn block_folder(tenant: &TenantId, ulid: Ulid) -> String {
    format!("tenants/{tenant}/blocks/{ulid}/")
}

/// The incremental form of [`write_block`], for callers that produce partitions one after another. The encoded bytes stay in memory until
/// the caller collects them with [`take_upload_parts`](Self::take_upload_parts) or finishes the block. Do not use the writer after an
/// error.
pub struct BlockWriter {
    block: Ulid,
    /// One writer per table: first those of [`TABLES`] in order, then the optional tables that are in use.
    tables: Vec<TableWriter>,
    with_rollups: bool,
    with_long_rollups: bool,
    with_sizes: bool,
    partitions: Vec<PartitionMeta>,
}

impl std::fmt::Debug for BlockWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { block, partitions, .. } = self;
        f.debug_struct("BlockWriter").field("block", block).field("partitions", &partitions.len()).finish()
    }
}

/// One part of the multipart upload of a block's file.
#[derive(Debug)]
pub struct UploadPart {
    /// Name of the file in the block's folder.
    pub file_name: String,
    /// The next [`UPLOAD_PART_BYTES`] bytes of the file.
    pub bytes: Bytes,
}

/// A partition whose symbols have been written, and to which series can be added.
pub struct PartitionInProgress {
    rows: SeriesWriter,
    /// Maps each stack id of the input symbols to its row in the table `stacks`.
    new_stacks: Vec<u32>,
    types: BTreeSet<String>,
    /// The partition's first row in each table.
    first_rows: Vec<u64>,
    native_build_ids: Vec<String>,
}

impl std::fmt::Debug for PartitionInProgress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionInProgress").field("types", &self.types).finish_non_exhaustive()
    }
}

impl BlockWriter {
    /// Starts an empty block.
    pub fn new(block_id: Ulid) -> Result<Self, WriteError> {
        let mut writer = Self {
            block: block_id,
            tables: Vec::new(),
            with_rollups: false,
            with_long_rollups: false,
            with_sizes: false,
            partitions: Vec::new(),
        };
        writer.open(&TABLES)?;
        Ok(writer)
    }

    /// Makes the writer compute rollups, which are sums of each series' samples over fixed time intervals. Call it before anything is
    /// written.
    pub fn with_rollups(mut self) -> Result<Self, WriteError> {
        self.open(&[Table::RollupSamples, Table::Rollups])?;
        self.with_rollups = true;
        Ok(self)
    }

    /// Makes the writer also precompute the sums of each series over 6 hours and over a day, and the [sums over whole
    /// services](crate::sums). A release that supports only block version 1 treats such long intervals as damage.
    #[must_use]
    pub fn with_daily_and_service_rollups(self) -> Self {
        Self { with_long_rollups: true, ..self }
    }

    /// Makes the writer store the size in which each profile was pushed, which requires block version 4. Call it before anything is written.
    pub fn with_sizes(mut self) -> Result<Self, WriteError> {
        self.with_sizes = true;
        let tables: Vec<_> = self.tables.drain(..).map(|writer| writer.table()).collect();
        self.open(&tables)?;
        Ok(self)
    }

    fn open(&mut self, tables: &[Table]) -> Result<(), WriteError> {
        for table in tables {
            if self.tables.iter().any(|writer| writer.table() == *table) {
                continue;
            }
            let failed = |source| WriteError::Table { table: table.name(), block: self.block, source };
            self.tables.push(TableWriter::new(*table, self.with_sizes).map_err(failed)?);
        }
        Ok(())
    }

    fn table(&mut self, table: Table) -> &mut TableWriter {
        self.tables.iter_mut().find(|writer| writer.table() == table).expect("opened before its first use")
    }

    fn on_table(
        &mut self,
        table: Table,
        act: impl FnOnce(&mut TableWriter) -> parquet::errors::Result<()>,
    ) -> Result<(), WriteError> {
        let block = self.block;
        act(self.table(table)).map_err(|source| WriteError::Table { table: table.name(), block, source })
    }

    /// Adds a partition. This is CPU-bound, so do not call it on an async thread.
    pub fn write_partition<'a>(&mut self, partition: impl Into<StreamingPartition<'a>>) -> Result<(), WriteError> {
        self.write_stream(partition.into())
    }

    fn write_stream(&mut self, partition: StreamingPartition<'_>) -> Result<(), WriteError> {
        let StreamingPartition { service_name, symbols, used_stacks, samples, series } = partition;
        let mut open = self.begin_partition(service_name, &*symbols, &used_stacks, samples)?;
        for series in series {
            self.write_series(&mut open, series)?;
        }
        self.end_partition(open)
    }

    /// Starts a partition and writes its symbols. Then add its series with `write_series`, and finish it with `end_partition`. The fields
    /// of [`StreamingPartition`] describe the arguments.
    pub fn begin_partition(
        &mut self,
        service_name: String,
        symbols: &dyn SymbolSource,
        used_stacks: &[bool],
        sample_count: u64,
    ) -> Result<PartitionInProgress, WriteError> {
        let too_large = |what| WriteError::TooLarge { block: self.block, what };
        if self.partitions.len() >= PARTITIONS_MAX {
            return Err(too_large("more than 65,535 partitions"));
        }
        let part = self.partitions.len() as u16;
        u32::try_from(sample_count).map_err(|_| too_large("more than 2^32 samples in a partition"))?;
        let first_rows: Vec<u64> = self.tables.iter().map(TableWriter::rows).collect();
        let used = UsedSymbols::new(symbols, used_stacks);
        let native_build_ids = used.native_build_ids();
        let new_stacks = self.write_symbols(part, used)?;
        self.on_table(Table::Samples, |table| table.start_partition(sample_count))?;
        let first_sample = self.table(Table::Samples).rows();
        let rollups = self
            .with_rollups
            .then(|| RollupWriter::new(self.table(Table::RollupSamples).rows(), self.with_long_rollups));
        let mut rows = SeriesWriter::new(part, service_name, first_sample, sample_count, rollups);
        rows.service_rollups = self.with_long_rollups.then(|| ServiceRollups::new(sample_count));
        let types = BTreeSet::new();
        Ok(PartitionInProgress { rows, new_stacks, types, first_rows, native_build_ids })
    }

    /// Adds the next series to a partition. Series must be added in the order of their labels.
    pub fn write_series(
        &mut self,
        partition: &mut PartitionInProgress,
        series: ProfilesOfOneSeries,
    ) -> Result<(), WriteError> {
        partition.types.insert(series.labels.value_or_empty(label_name::PROFILE_TYPE).to_owned());
        // The callback cannot return an error, so keep the first one and skip the remaining writes.
        let mut failed = Ok(());
        partition.rows.write(series, &partition.new_stacks, &mut |columns| {
            if failed.is_ok() {
                failed = self.on_table(Table::Samples, |table| table.append(columns));
            }
        });
        failed
    }

    /// Finishes a partition by writing its profiles, series and sums. Call this before beginning the next partition.
    pub fn end_partition(&mut self, partition: PartitionInProgress) -> Result<(), WriteError> {
        let PartitionInProgress { rows, types, first_rows, native_build_ids, .. } = partition;
        let meta = self.write_rows(rows, types)?;
        for table in self.tables.iter().map(TableWriter::table).collect::<Vec<_>>() {
            self.on_table(table, TableWriter::end_partition)?;
        }
        let mut tables = meta.tables;
        // An optional table may have been created while this partition was written. It then has no entry in `first_rows`, and the
        // partition's rows start at row 0.
        for (writer, first) in self.tables.iter().zip(first_rows.into_iter().chain(std::iter::repeat(0))) {
            // `block.json` leaves out an optional table without rows.
            if writer.rows() > first || TABLES.contains(&writer.table()) {
                writer.table().set_rows(&mut tables, RowRange { first, count: writer.rows() - first });
            }
        }
        self.partitions.push(PartitionMeta { tables, native_build_ids, ..meta });
        Ok(())
    }

    /// Returns the new id of each old stack.
    fn write_symbols(&mut self, part: u16, mut used: UsedSymbols<'_>) -> Result<Vec<u32>, WriteError> {
        // Build and write one table at a time, because the columns of a large tree take a lot of memory.
        self.write_table(Table::Functions, used.function_columns(part))?;
        self.write_table(Table::Frames, used.frame_columns(part))?;
        self.write_table(Table::FunctionStacks, used.take_function_stack_columns(part))?;
        let (stack_columns, new_stacks) = used.into_stack_columns(part);
        self.write_table(Table::Stacks, stack_columns)?;
        Ok(new_stacks)
    }

    /// Writes all rows that a partition has in a table.
    fn write_table(&mut self, table: Table, columns: Vec<Column>) -> Result<(), WriteError> {
        self.on_table(table, |writer| {
            writer.start_partition(columns[0].rows() as u64)?;
            writer.append(columns)?;
            writer.end_partition()
        })
    }

    fn write_rows(&mut self, mut rows: SeriesWriter, types: BTreeSet<String>) -> Result<PartitionMeta, WriteError> {
        let part = self.partitions.len() as u16;
        if let Some(rollups) = rows.take_rollups() {
            let (rollups, samples) = rollups.finish(part);
            self.on_table(Table::RollupSamples, |table| table.append(samples))?;
            self.on_table(Table::Rollups, |table| table.append(rollups))?;
        }
        let tables = self.write_sums(part, &mut rows)?;
        let (last_samples, mut profiles, series) = rows.finish();
        profiles.columns.extend(self.with_sizes.then_some(profiles.sizes));
        self.on_table(Table::Samples, |table| table.append(last_samples))?;
        self.on_table(Table::Profiles, |table| table.append(profiles.columns))?;
        self.on_table(Table::Series, |table| table.append(series.columns))?;
        Ok(PartitionMeta {
            part,
            service_name: series.service_name,
            profile_types: types.into_iter().filter(|id| !id.is_empty()).collect(),
            min_time_ns: profiles.min_time_ns,
            max_time_ns: profiles.max_time_ns,
            series: series.count,
            profiles: profiles.count,
            samples: profiles.samples,
            native_build_ids: Vec::new(),
            origins: Vec::new(),
            tables,
        })
    }

    /// Writes the tables that sum up the whole service, if the partition has enough profiles. Their files are created only when a
    /// partition needs them, so a small tenant causes no extra requests to the bucket.
    fn write_sums(&mut self, part: u16, rows: &mut SeriesWriter) -> Result<PartitionRowRanges, WriteError> {
        let mut tables = PartitionRowRanges::default();
        let Some(rollups) = rows.service_rollups.take() else { return Ok(tables) };
        let profiles = rows.profiles();
        if profiles.iter().map(|(_, own)| own.len() as u64).sum::<u64>() < PROFILES_MIN_FOR_PRECOMPUTED_SUMS {
            return Ok(tables);
        }
        if let Some((rollups, step_s)) = rollups.finish() {
            self.open(&[Table::ServiceSamples, Table::ServiceRollups])?;
            let (rollups, samples) = rollups.into_columns(part, self.table(Table::ServiceSamples).rows());
            self.write_table(Table::ServiceSamples, samples)?;
            self.write_table(Table::ServiceRollups, rollups)?;
            tables.service_step_s = step_s;
        }
        if let Some((columns, sections)) = summarise_pushes(part, &profiles) {
            self.open(&[Table::Pushes])?;
            self.write_table(Table::Pushes, columns)?;
            tables.push_sections = sections;
        }
        Ok(tables)
    }

    /// Records the origins of the partitions that have been written. Those of a service must describe all its rows, and may describe more.
    pub fn set_origins(&mut self, by_service: &BTreeMap<&str, Vec<RowOrigin>>) {
        for partition in &mut self.partitions {
            let range = partition.time_range();
            let origins = by_service.get(partition.service_name.as_str()).into_iter().flatten();
            let within = origins.filter(|origin| origin.range.intersects(range));
            partition.origins =
                within.map(|origin| RowOrigin { range: origin.range.intersection(range), ..*origin }).collect();
            if partition.origins == [RowOrigin::unknown(range)] {
                partition.origins = Vec::new();
            }
        }
    }

    /// Whether no partition has been written.
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Takes the parts of files that are ready for a multipart upload. The parts of each file are in order.
    pub fn take_upload_parts(&mut self) -> Vec<UploadPart> {
        let of_table = |writer: &mut TableWriter| {
            let name = writer.table().file_name();
            writer.take_parts().into_iter().map(move |bytes| UploadPart { file_name: name.clone(), bytes })
        };
        self.tables.iter_mut().flat_map(of_table).collect()
    }

    /// Finishes all files. `provenance` must have the id that was passed to [`new`](Self::new).
    pub fn finish(self, provenance: BlockProvenance) -> Result<FinishedBlock, WriteError> {
        self.finish_with_optional_shard(provenance, None)
    }

    /// Like [`finish`](Self::finish), but can mark the block as a shard, which holds only a subset of the tenant's services. Such a block
    /// has at least format version 2, so releases that do not support shards refuse to read it.
    pub fn finish_with_optional_shard(
        self,
        provenance: BlockProvenance,
        shard: Option<ShardMetadata>,
    ) -> Result<FinishedBlock, WriteError> {
        let shard = shard.as_ref();
        let empty_time_ns = shard.map_or(0, |shard| shard.empty_time_ns);
        let block = self.block;
        let mut files = Vec::new();
        let mut metas = Vec::new();
        for writer in self.tables {
            let table = writer.table().name();
            let (meta, bytes) = writer.finish().map_err(|source| WriteError::Table { table, block, source })?;
            files.push((meta.name.clone(), bytes));
            metas.push(meta);
        }
        // A partition without profiles has no time range.
        let timed = || self.partitions.iter().filter(|partition| partition.profiles > 0);
        let meta = BlockMeta {
            // Use the lowest version that can describe the block, so that older releases can read as many blocks as possible.
            version: match shard {
                _ if self.with_sizes => BLOCK_VERSION_WITH_SIZES,
                _ if provenance.log_ranges.iter().any(|range| !range.period.is_unbounded()) => {
                    BLOCK_VERSION_WITH_HOURLY_SUMS
                }
                Some(ShardMetadata { is_hourly: true, .. }) => BLOCK_VERSION_WITH_HOURLY_SUMS,
                Some(_) => BLOCK_VERSION_WITH_SHARDS,
                None => FIRST_BLOCK_VERSION,
            },
            ulid: provenance.ulid,
            tenant: provenance.tenant.to_string(),
            min_time_ns: timed().map(|partition| partition.min_time_ns).min().unwrap_or(empty_time_ns),
            max_time_ns: timed().map(|partition| partition.max_time_ns).max().unwrap_or(empty_time_ns),
            bytes: metas.iter().map(|file| file.bytes).sum(),
            level: provenance.level,
            log_ranges: provenance.log_ranges.into(),
            shard: shard.map_or(Shard::ALL_SERVICES, |shard| shard.shard),
            is_split: shard.is_some_and(|shard| shard.is_split),
            has_sums: self.with_long_rollups,
            is_hourly: shard.is_some_and(|shard| shard.is_hourly),
            hourly_labels: shard.and_then(|shard| shard.hourly_labels.clone()),
            summary: None,
            sources: provenance.sources,
            partitions: self.partitions,
            files: metas,
        };
        let json = meta.to_json_with_footers(&files);
        // `block.json` goes last, because its presence in the bucket marks the block as complete.
        files.push((BLOCK_META_FILE_NAME.to_owned(), Bytes::from(json)));
        Ok(FinishedBlock { meta, files })
    }
}
