//! Writes one Parquet file in memory. Batches are collected into row groups, and the encodings are chosen for each row group.

use std::io;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use bytes::Bytes;
use parquet::arrow::ArrowSchemaConverter;
use parquet::arrow::arrow_writer::{ArrowColumnChunk, ArrowColumnWriter, ArrowRowGroupWriterFactory, compute_leaves};
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::{ColumnPath, TypePtr};

use super::bloom_filters::BloomFilters;
use super::column::{Column, Run};
use super::numbers::{encode_numbers, is_plain_number};
use super::pages::PageChunk;
use super::pending::PendingRows;
use super::run_pages::{encode_nulls, encode_runs};
use super::spool::Spool;
use crate::checksum::CHUNK_BYTES;
use crate::meta::FileMeta;
use crate::table::{ColumnEncoding, SIZE_COLUMN, SPAN_COLUMN, TRACE_COLUMN, Table};

/// The minimum number of rows for which a partition gets a Parquet row group of its own. Smaller partitions share a row group, so that the
/// file's footer stays small.
const GROUP_ROWS_MIN: u64 = 64 * 1024;
/// Number of rows at which a row group is written. It also limits how much uncompressed data the writer holds.
const GROUP_ROWS_MAX: u64 = 1024 * 1024;
/// A search for a span or a trace reads a whole row group. So samples with such ids are divided into this many row groups per partition.
/// One of them is then about as large as all Bloom filters of the partition, which the search reads first.
const ID_GROUPS_PER_PARTITION: u64 = 32;
/// Samples with ids are not divided into row groups of fewer rows, so that the footer stays small.
const ID_GROUP_ROWS_MIN: u64 = 3 * PAGE_ROWS_MAX as u64;
/// A row group that small partitions share is written once it takes this many bytes of memory. A limit on rows is not enough, because rows
/// with long names or labels can be large.
const GROUP_BYTES_MAX: usize = 16 << 20;
/// Maximum number of rows per page. It is small enough to read a series without its neighbours, and large enough to
/// compress well.
const PAGE_ROWS_MAX: usize = 8192;
/// Maximum number of rows per page for a partition's stack tree, if it has a row group of its own. A tree is always read whole, so it gets
/// larger pages, which compress better.
const TREE_PAGE_ROWS_MAX: usize = 65_536;
/// Minimum average length of runs for a column to be run-length encoded. A column with shorter runs is encoded like any
/// other integer column.
const RUN_ROWS_MIN: usize = 16;
/// Number of rows on which the candidate encodings are tried.
const TRIAL_ROWS: usize = 8192;
/// The encodings to try for a [`ColumnEncoding::Measured`] column. `None` means dictionary encoding. `BYTE_STREAM_SPLIT` is often smaller,
/// but Spark, Trino and DuckDB 1 do not read it for integers.
const CANDIDATES: [Option<Encoding>; 3] = [Some(Encoding::DELTA_BINARY_PACKED), Some(Encoding::PLAIN), None];

pub(super) struct TableWriter {
    table: Table,
    schema: SchemaRef,
    columns: Vec<(String, ColumnEncoding)>,
    parquet_schema: TypePtr,
    file: SerializedFileWriter<Spool>,
    /// The rows of the current row group.
    pending: PendingRows,
    /// Whether the current partition has row groups of its own.
    is_large_partition: bool,
    /// The positions of the columns with span ids and trace ids. Only `samples` has them.
    id_columns: Vec<usize>,
    /// Whether the current row group has ids, and the number of rows at which such a row group is written.
    has_pending_ids: bool,
    id_group_rows: u64,
    filters: BloomFilters,
    rows: u64,
}

impl TableWriter {
    pub(super) fn new(table: Table, has_sizes: bool) -> Result<Self> {
        let mut columns = table.columns();
        columns.retain(|(field, _)| has_sizes || field.name() != SIZE_COLUMN);
        let schema = Arc::new(Schema::new(columns.iter().map(|(field, _)| field.clone()).collect::<Vec<_>>()));
        let parquet_schema = ArrowSchemaConverter::new().convert(&schema)?.root_schema_ptr();
        let properties = Arc::new(base_properties().build());
        let file = SerializedFileWriter::new(Spool::default(), Arc::clone(&parquet_schema), properties)?;
        let columns = columns.into_iter().map(|(field, coding)| (field.name().clone(), coding)).collect();
        let id_columns = [SPAN_COLUMN, TRACE_COLUMN].iter().filter_map(|name| schema.index_of(name).ok()).collect();
        Ok(Self {
            table,
            schema,
            columns,
            parquet_schema,
            file,
            pending: PendingRows::default(),
            is_large_partition: false,
            id_columns,
            has_pending_ids: false,
            id_group_rows: ID_GROUP_ROWS_MIN,
            filters: BloomFilters::default(),
            rows: 0,
        })
    }

    pub(super) fn table(&self) -> Table {
        self.table
    }

    /// Returns the number of rows that have been appended.
    pub(super) fn rows(&self) -> u64 {
        self.rows
    }

    /// Begins a partition with the given number of rows. A large partition gets row groups of its own.
    pub(super) fn start_partition(&mut self, rows: u64) -> Result<()> {
        if rows >= GROUP_ROWS_MIN {
            self.flush()?;
        }
        self.is_large_partition = rows >= GROUP_ROWS_MIN;
        self.id_group_rows = (rows / ID_GROUPS_PER_PARTITION).clamp(ID_GROUP_ROWS_MIN, GROUP_ROWS_MAX);
        Ok(())
    }

    /// Appends rows. The columns must match the schema and have equal lengths.
    pub(super) fn append(&mut self, columns: Vec<Column>) -> Result<()> {
        let rows = columns.first().map_or(0, Column::rows);
        let fields = self.schema.fields();
        let fit = |(column, field): (&Column, &Arc<Field>)| column.rows() == rows && column.matches_field(field);
        if columns.len() != fields.len() || !columns.iter().zip(fields).all(fit) {
            return Err(ParquetError::General(
                "internal error: the block writer was given columns that do not match the schema of the table"
                    .to_owned(),
            ));
        }
        if rows == 0 {
            return Ok(());
        }
        self.rows += rows as u64;
        self.has_pending_ids |= self.id_columns.iter().any(|at| matches!(columns[*at], Column::Values(_)));
        self.pending.push(columns, fields)?;
        let rows_max = if self.has_pending_ids { self.id_group_rows } else { GROUP_ROWS_MAX };
        if self.pending.rows() >= rows_max { self.flush() } else { Ok(()) }
    }

    pub(super) fn end_partition(&mut self) -> Result<()> {
        let is_full = self.pending.rows() >= GROUP_ROWS_MIN || self.pending.bytes() >= GROUP_BYTES_MAX;
        if is_full { self.flush() } else { Ok(()) }
    }

    pub(super) fn finish(mut self) -> Result<(FileMeta, Bytes)> {
        self.flush()?;
        let (content, footer_start) = self.filters.finish_file(self.file)?;
        let (bytes, crc32c, rest) = content.finish();
        let name = self.table.file_name();
        let rows = self.rows;
        let meta = FileMeta { name, bytes, rows, footer_start, checksum_chunk_bytes: CHUNK_BYTES, crc32c };
        Ok((meta, rest))
    }

    /// Takes the finished parts of the file, in order. See [`Spool`].
    pub(super) fn take_parts(&mut self) -> Vec<Bytes> {
        self.file.inner_mut().take_full()
    }

    fn flush(&mut self) -> Result<()> {
        let pending = std::mem::take(&mut self.pending);
        let rows = pending.rows();
        if rows == 0 {
            return Ok(());
        }
        let columns = pending.into_columns(self.schema.fields());
        self.has_pending_ids = false;
        for &at in &self.id_columns {
            self.filters.add(at, self.file.flushed_row_groups().len(), &columns[at])?;
        }
        let chunks = self.encode(columns, rows)?;
        let mut group = self.file.next_row_group()?;
        for chunk in chunks {
            match chunk {
                Chunk::Arrow(chunk) => chunk.append_to_row_group(&mut group)?,
                Chunk::Pages(PageChunk { bytes, close }) => group.append_column(&bytes, close)?,
            }
        }
        group.close()?;
        Ok(())
    }

    /// Chooses the encoding of a column. `None` means dictionary encoding.
    fn choose_encoding(&self, at: usize, pieces: &[ArrayRef]) -> Result<Option<Encoding>> {
        let coding = self.columns[at].1;
        if coding != ColumnEncoding::Measured {
            return Ok(fixed_encoding(coding));
        }
        let sample = middle_rows(pieces);
        let mut chosen = None;
        let mut best = usize::MAX;
        for candidate in CANDIDATES {
            let size = self.trial_size(at, candidate, &sample)?;
            if size < best {
                chosen = candidate;
                best = size;
            }
        }
        Ok(chosen)
    }

    /// Returns the compressed size of some rows of an integer column in the given encoding.
    fn trial_size(&self, at: usize, encoding: Option<Encoding>, sample: &ArrayRef) -> Result<usize> {
        let properties = base_properties().set_statistics_enabled(EnabledStatistics::None);
        let properties = Arc::new(with_encoding(properties, &self.columns[at].0, encoding).build());
        let chunk = encode_numbers(&self.file.schema_descr().column(at), &properties, std::slice::from_ref(sample))?;
        Ok(chunk.close.metadata.compressed_size() as usize)
    }

    fn encode(&self, columns: Vec<Vec<Column>>, rows: u64) -> Result<Vec<Chunk>> {
        let mut properties = base_properties();
        if self.is_large_partition && matches!(self.table, Table::Stacks | Table::FunctionStacks) {
            properties = properties.set_data_page_row_count_limit(TREE_PAGE_ROWS_MAX);
        }
        for (_, column) in WITHOUT_STATISTICS.iter().filter(|(table, _)| *table == self.table) {
            properties = properties.set_column_statistics_enabled(ColumnPath::from(*column), EnabledStatistics::None);
        }
        // Ids are random, so the minimum and maximum of a page say nothing. The count of nulls shows which row groups have no ids.
        for column in [SPAN_COLUMN, TRACE_COLUMN] {
            properties = properties.set_column_statistics_enabled(ColumnPath::from(column), EnabledStatistics::Chunk);
        }
        let mut prepared = Vec::with_capacity(columns.len());
        for (at, pieces) in columns.into_iter().enumerate() {
            let field = self.schema.field(at);
            let pieces = Pieces::new(pieces, field.data_type());
            if let Pieces::Arrays(arrays) = &pieces {
                let (name, coding) = &self.columns[at];
                let encoding = self.choose_encoding(at, arrays)?;
                if *coding != ColumnEncoding::Dictionary {
                    properties = with_encoding(properties, name, encoding);
                }
            }
            prepared.push(pieces);
        }
        // Each row group needs its own encoding properties, but Parquet's factory of column writers can take them only from a file writer.
        // So create a dummy file writer whose output is discarded.
        let properties = Arc::new(properties.build());
        let file = SerializedFileWriter::new(io::sink(), Arc::clone(&self.parquet_schema), Arc::clone(&properties))?;
        let factory = ArrowRowGroupWriterFactory::try_new(&file, Arc::clone(&self.schema))?;
        let mut writers = factory.create_column_writers(0)?.into_iter();
        let mut chunks = Vec::with_capacity(prepared.len());
        for (pieces, field) in prepared.into_iter().zip(self.schema.fields()) {
            let column = || Arc::clone(&self.file.schema_descr().columns()[chunks.len()]);
            match pieces {
                Pieces::Runs(runs) => {
                    chunks.push(Chunk::Pages(encode_runs(&column(), runs.iter().copied())?));
                    writers.next();
                }
                Pieces::Nulls => {
                    chunks.push(Chunk::Pages(encode_nulls(&column(), rows)?));
                    writers.next();
                }
                Pieces::Arrays(arrays) if is_plain_number(field) => {
                    chunks.push(Chunk::Pages(encode_numbers(&column(), &properties, &arrays)?));
                    writers.next();
                }
                Pieces::Arrays(arrays) => {
                    let mut leaves: Vec<ArrowColumnWriter> = Vec::new();
                    for array in arrays {
                        for (leaf, data) in compute_leaves(field, &array)?.into_iter().enumerate() {
                            if leaf == leaves.len() {
                                leaves.extend(writers.next());
                            }
                            leaves[leaf].write(&data)?;
                        }
                    }
                    for leaf in leaves {
                        chunks.push(Chunk::Arrow(leaf.close()?));
                    }
                }
            }
        }
        Ok(chunks)
    }
}

/// An encoded column.
enum Chunk {
    Arrow(ArrowColumnChunk),
    Pages(PageChunk),
}

/// The unencoded data of one column in a row group.
enum Pieces {
    Arrays(Vec<ArrayRef>),
    Runs(Vec<Run>),
    Nulls,
}

impl Pieces {
    fn new(pieces: Vec<Column>, kind: &DataType) -> Self {
        if pieces.iter().all(|piece| matches!(piece, Column::Nulls(_))) {
            return Self::Nulls;
        }
        let rows: usize = pieces.iter().map(Column::rows).sum();
        let runs = |piece: &Column| if let Column::Runs(runs) = piece { Some(runs.len()) } else { None };
        match pieces.iter().map(runs).sum::<Option<usize>>() {
            Some(count) if count.saturating_mul(RUN_ROWS_MIN) <= rows.max(RUN_ROWS_MIN) => {
                let runs = |piece| if let Column::Runs(runs) = piece { runs } else { Vec::new() };
                Self::Runs(pieces.into_iter().flat_map(runs).collect())
            }
            _ => Self::Arrays(pieces.iter().map(|piece| piece.to_array(kind)).collect()),
        }
    }
}

/// Columns that readers never filter by minimum or maximum. Computing their statistics would cost as much as encoding them.
const WITHOUT_STATISTICS: [(Table, &str); 11] = [
    (Table::Stacks, "up"),
    (Table::Stacks, "size"),
    (Table::Stacks, "location"),
    (Table::Stacks, "fnstack"),
    (Table::FunctionStacks, "up"),
    (Table::FunctionStacks, "size"),
    (Table::FunctionStacks, "function"),
    (Table::Samples, "stack"),
    (Table::Samples, "value"),
    (Table::RollupSamples, "stack"),
    (Table::RollupSamples, "value"),
];

fn base_properties() -> WriterPropertiesBuilder {
    let zstd = |level| Compression::ZSTD(ZstdLevel::try_new(level).expect("a zstd level"));
    WriterProperties::builder()
        .set_compression(zstd(1))
        // Only the column `value` benefits from a higher compression level, which saves about a quarter of its size.
        .set_column_compression(ColumnPath::from("value"), zstd(4))
        .set_data_page_row_count_limit(PAGE_ROWS_MAX)
        .set_write_batch_size(PAGE_ROWS_MAX)
        .set_created_by(format!("flamelake block {}", crate::meta::FIRST_BLOCK_VERSION))
}

fn with_encoding(
    properties: WriterPropertiesBuilder,
    column: &str,
    encoding: Option<Encoding>,
) -> WriterPropertiesBuilder {
    let path = ColumnPath::from(column);
    match encoding {
        Some(encoding) => {
            properties.set_column_dictionary_enabled(path.clone(), false).set_column_encoding(path, encoding)
        }
        None => properties.set_column_dictionary_enabled(path, true),
    }
}

fn fixed_encoding(coding: ColumnEncoding) -> Option<Encoding> {
    match coding {
        ColumnEncoding::Dictionary | ColumnEncoding::Measured => None,
        ColumnEncoding::Delta => Some(Encoding::DELTA_BINARY_PACKED),
        ColumnEncoding::DeltaText => Some(Encoding::DELTA_BYTE_ARRAY),
        ColumnEncoding::Plain => Some(Encoding::PLAIN),
    }
}

/// Returns sample rows for trying encodings. They come from the middle of the largest array, because the first rows are the least typical.
fn middle_rows(pieces: &[ArrayRef]) -> ArrayRef {
    let largest = pieces.iter().max_by_key(|piece| piece.len()).expect("the caller has rows");
    let rows = largest.len().min(TRIAL_ROWS);
    largest.slice((largest.len() - rows) / 2, rows)
}
