//! Derives a lost `block.json` from the block's tables and its entry in the catalog (docs/design/backup.md#repairing-a-block).
//!
//! The checksums of the tables are lost with that file. So the tables are checked only by their structure, and against the counts in the
//! catalog.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::StringArray;
use arrow_array::types::{Int64Type, UInt16Type};
use bytes::Bytes;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StorageError};
use flamelake_runtime::boxed;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData};

use super::ReadError;
use super::file::BlockFile;
use super::table_reader::{TableReader, catch_panic};
use crate::checksum::{CHUNK_BYTES, chunk_checksums};
use crate::meta::{BLOCK_META_FILE_NAME, BlockMeta, FileMeta, PartitionMeta, PartitionRowRanges, RowRange, Ulid};
use crate::table::{TABLES, Table};
use crate::writer::block_folder;

/// A file is read in pieces of this size, which are whole checksum chunks.
const PIECE_BYTES: u64 = 64 * CHUNK_BYTES;
/// Maximum number of rows that are decoded at once.
const BATCH_ROWS: u64 = 1 << 20;
/// A Parquet file ends with the length of its footer in four bytes, and four magic bytes.
const TAIL_BYTES: u64 = 8;

/// Returns metadata with which the profiles of a block can be read. `entry` is what the catalog lists for the block. The result leaves out
/// the optional tables, so it is meant for a rewrite of the block.
#[boxed]
pub async fn derive_block_meta(bucket: &Bucket, tenant: &TenantId, entry: &BlockMeta) -> Result<BlockMeta, ReadError> {
    // A catalog of format 1 has the whole metadata.
    if !entry.files.is_empty() {
        return Ok(entry.clone());
    }
    let mut partitions: Vec<_> = (0..=u16::MAX).take(entry.partition_count()).map(new_partition).collect();
    let mut files = Vec::new();
    for table in TABLES {
        let file = UnlistedFile { bucket, block: entry.ulid, folder: block_folder(tenant, entry.ulid), table };
        files.push(match file.add_to_partitions(&mut partitions).await {
            // A salvage can do without one of these. It treats an empty file as damaged.
            Err(error) if error.is_missing_or_damaged() && matches!(table, Table::Frames | Table::FunctionStacks) => {
                for partition in &mut partitions {
                    table.set_rows(&mut partition.tables, RowRange::default());
                }
                file.describe_as_empty()
            }
            described => described?,
        });
    }
    for partition in &mut partitions {
        partition.series = partition.tables.series.count;
        partition.profiles = partition.tables.profiles.count;
        partition.samples = partition.tables.samples.count;
    }
    let meta = BlockMeta { partitions, files, summary: None, has_sums: false, ..entry.clone() };
    if (meta.profile_count(), meta.sample_count()) != (entry.profile_count(), entry.sample_count()) {
        let reason = "the tables do not have the numbers of profiles and samples that the catalog lists".to_owned();
        return Err(ReadError::Damaged { file: BLOCK_META_FILE_NAME.to_owned(), block: entry.ulid, reason });
    }
    Ok(meta)
}

fn new_partition(part: u16) -> PartitionMeta {
    PartitionMeta {
        part,
        service_name: String::new(),
        profile_types: Vec::new(),
        min_time_ns: 0,
        max_time_ns: 0,
        series: 0,
        profiles: 0,
        samples: 0,
        native_build_ids: Vec::new(),
        origins: Vec::new(),
        tables: PartitionRowRanges::default(),
    }
}

/// The file of a table, about which no metadata is known.
struct UnlistedFile<'a> {
    bucket: &'a Bucket,
    block: Ulid,
    /// The block's folder, with a slash at the end.
    folder: String,
    table: Table,
}

impl UnlistedFile<'_> {
    /// Adds what the table says about each partition, and returns the metadata of the file.
    async fn add_to_partitions(&self, partitions: &mut [PartitionMeta]) -> Result<FileMeta, ReadError> {
        let meta = self.describe().await?;
        let file = BlockFile::new(self.bucket.clone(), self.block, self.folder.clone(), meta.clone(), None);
        let reader = TableReader::open(Arc::new(file)).await?;
        let counts = count_rows_by_partition(&reader, meta.rows, partitions.len()).await?;
        let mut first = 0;
        for (partition, count) in partitions.iter_mut().zip(counts) {
            self.table.set_rows(&mut partition.tables, RowRange { first, count });
            if self.table == Table::Series {
                describe_series(&reader, first..first + count, partition).await?;
            }
            first += count;
        }
        Ok(meta)
    }

    async fn describe(&self) -> Result<FileMeta, ReadError> {
        let found = self.bucket.get_object_metadata(&self.key()).await.map_err(|source| self.failed(source))?;
        let bytes = found.map_or(0, |found| found.bytes);
        let footer = self.read_footer(bytes).await?;
        let find_end_of_pages = || {
            let columns = footer.row_groups().iter().flat_map(RowGroupMetaData::columns);
            Ok(columns.map(ColumnChunkMetaData::byte_range).map(|(start, length)| start + length).max().unwrap_or(0))
        };
        let footer_start = catch_panic(find_end_of_pages).map_err(|reason| self.damaged(reason))?.min(bytes);
        let mut crc32c = String::new();
        for start in (0..bytes).step_by(PIECE_BYTES as usize) {
            crc32c += &chunk_checksums(&self.read(start..bytes.min(start + PIECE_BYTES)).await?, CHUNK_BYTES);
        }
        let rows = footer.file_metadata().num_rows().unsigned_abs();
        Ok(FileMeta { bytes, rows, footer_start, crc32c, ..self.describe_as_empty() })
    }

    fn describe_as_empty(&self) -> FileMeta {
        FileMeta { name: self.table.file_name(), checksum_chunk_bytes: CHUNK_BYTES, ..FileMeta::default() }
    }

    async fn read_footer(&self, file_bytes: u64) -> Result<ParquetMetaData, ReadError> {
        let truncated = || self.damaged("the file is missing or truncated".to_owned());
        let end = file_bytes.checked_sub(TAIL_BYTES).ok_or_else(truncated)?;
        let length = *self.read(end..file_bytes).await?.first_chunk().ok_or_else(truncated)?;
        let start = end.checked_sub(u32::from_le_bytes(length).into()).filter(|start| *start < end);
        let footer = self.read(start.ok_or_else(truncated)?..end).await?;
        catch_panic(|| ParquetMetaDataReader::decode_metadata(&footer)).map_err(|reason| self.damaged(reason))
    }

    async fn read(&self, range: Range<u64>) -> Result<Bytes, ReadError> {
        let mut pieces = self.bucket.get_ranges(&self.key(), &[range]).await.map_err(|source| self.failed(source))?;
        Ok(pieces.pop().unwrap_or_default())
    }

    fn key(&self) -> String {
        format!("{}{}", self.folder, self.table.file_name())
    }

    fn failed(&self, source: StorageError) -> ReadError {
        ReadError::Storage { file: self.table.file_name(), block: self.block, source }
    }

    fn damaged(&self, reason: String) -> ReadError {
        ReadError::Damaged { file: self.table.file_name(), block: self.block, reason }
    }
}

async fn count_rows_by_partition(table: &TableReader, rows: u64, partitions: usize) -> Result<Vec<u64>, ReadError> {
    let mut counts = vec![0; partitions];
    let mut previous = 0;
    for start in (0..rows).step_by(BATCH_ROWS as usize) {
        let columns = table.read(&["part"], &[start..rows.min(start + BATCH_ROWS)]).await?;
        for part in columns.numbers::<UInt16Type>("part")? {
            let count = counts.get_mut(usize::from(part)).filter(|_| part >= previous);
            *count.ok_or_else(|| table.damaged(format!("partition {part} is unknown or out of order")))? += 1;
            previous = part;
        }
    }
    Ok(counts)
}

/// Fills in the service, the profile types and the times of a partition from its `rows` of the table `series`.
async fn describe_series(
    table: &TableReader,
    rows: Range<u64>,
    partition: &mut PartitionMeta,
) -> Result<(), ReadError> {
    let columns = table.read(&["service_name", "profile_type", "min_time_ns", "max_time_ns"], &[rows]).await?;
    let list_texts = |name| -> Result<Vec<String>, ReadError> {
        let texts = columns.parts::<StringArray>(name)?.into_iter().flat_map(|array| array.iter()).flatten();
        let distinct: BTreeSet<_> = texts.filter(|text| !text.is_empty()).collect();
        Ok(distinct.into_iter().map(str::to_owned).collect())
    };
    partition.service_name = list_texts("service_name")?.pop().unwrap_or_default();
    partition.profile_types = list_texts("profile_type")?;
    partition.min_time_ns = columns.numbers::<Int64Type>("min_time_ns")?.into_iter().min().unwrap_or_default();
    partition.max_time_ns = columns.numbers::<Int64Type>("max_time_ns")?.into_iter().max().unwrap_or_default();
    Ok(())
}
