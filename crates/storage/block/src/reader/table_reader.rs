//! Reads rows of one table by row number: finds the bytes that hold them, and decodes the requested columns.

use std::any::Any;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};

use arrow_array::{Array, RecordBatch};
use flamelake_model::rows::OptionalSampleColumns;
use flamelake_runtime::boxed;
use parking_lot::Mutex;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder, RowSelection, RowSelectionPolicy,
};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, PageIndexPolicy, ParquetMetaDataReader};

use super::ReadError;
use super::file::{BlockFile, FetchedBytes, Prefetch};
use super::windows::{Window, Windows};
use crate::meta::WHOLE_FILE_BYTES_MAX;

/// Number of rows that the Parquet reader decodes per batch. Most reads fit in one, which [`Columns::take_numbers`] need not copy.
const BATCH_ROWS: usize = 1024 * 1024;
/// Maximum number of rows that are decoded on the caller's thread. Larger reads run on the blocking thread pool.
const INLINE_ROWS_MAX: u64 = 128 * 1024;

/// A table whose footer has been read.
#[derive(Debug)]
pub(super) struct TableReader {
    file: Arc<BlockFile>,
    metadata: ArrowReaderMetadata,
    /// The first row of each row group, followed by the total number of rows.
    group_starts: Vec<u64>,
    whole: Option<FetchedBytes>,
    /// Caches of rows that were decoded together with an earlier small read. There is one cache for each prefetch that is in use. See
    /// [`Windows`].
    windows: Mutex<Vec<Weak<Windows>>>,
}

/// The row groups, rows, columns and byte ranges that a read touches.
struct Plan {
    groups: Vec<usize>,
    selection: RowSelection,
    mask: ProjectionMask,
    bytes: Vec<Range<u64>>,
    rows: u64,
}

impl TableReader {
    #[boxed]
    pub(super) async fn open(file: Arc<BlockFile>) -> Result<Self, ReadError> {
        let is_kept = file.meta.bytes <= WHOLE_FILE_BYTES_MAX;
        let fetched = if is_kept { file.fetch([0..file.meta.bytes]).await? } else { file.footer().await? };
        let metadata = catch_panic(|| parse_footer(&fetched)).map_err(|reason| file.damaged(reason))?;
        let mut group_starts = vec![0_u64];
        for group in metadata.metadata().row_groups() {
            let rows = u64::try_from(group.num_rows())
                .map_err(|_| file.damaged("a row group has a negative number of rows".to_owned()))?;
            group_starts.push(group_starts[group_starts.len() - 1].saturating_add(rows));
        }
        if group_starts.last() != Some(&file.meta.rows) {
            return Err(file.damaged(format!(
                "block.json lists {} rows, but the Parquet footer lists {:?}",
                file.meta.rows,
                group_starts.last()
            )));
        }
        Ok(Self { file, metadata, group_starts, whole: is_kept.then_some(fetched), windows: Mutex::default() })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.metadata.metadata().memory_size() + self.whole.as_ref().map_or(0, FetchedBytes::memory_bytes)
    }

    pub(super) fn column_names(&self) -> impl Iterator<Item = &str> {
        self.metadata.schema().fields().iter().map(|field| field.name().as_str())
    }

    pub(super) fn damaged(&self, reason: impl Into<String>) -> ReadError {
        self.file.damaged(reason.into())
    }

    /// Prefetches the bytes that [`read`](Self::read) needs for these rows or any subset of them.
    #[boxed]
    pub(super) async fn fetch_ahead(
        &self,
        columns: &[&str],
        rows: &[Range<u64>],
    ) -> Result<Option<Arc<Prefetch>>, ReadError> {
        if self.whole.is_some() || rows.is_empty() {
            return Ok(None);
        }
        self.file.fetch_ahead(self.locate(columns, rows)?).await
    }

    /// Returns how many bytes of a large file [`fetch_ahead`](Self::fetch_ahead) would hold in memory.
    pub(super) fn bytes_to_fetch(&self, columns: &[&str], rows: &[Range<u64>]) -> Result<u64, ReadError> {
        self.file.bytes_to_fetch(self.locate(columns, rows)?)
    }

    /// Returns the byte ranges that a read of these columns and rows needs.
    pub(super) fn locate(&self, columns: &[&str], rows: &[Range<u64>]) -> Result<Vec<Range<u64>>, ReadError> {
        catch_panic(|| self.plan(columns, rows)).map(|plan| plan.bytes).map_err(|reason| self.damaged(reason))
    }

    /// Makes small reads of the prefetched `rows` also decode and cache the rows that follow them. This lasts as long as the caller holds
    /// the result. See [`Windows`].
    pub(super) fn hold_windows(&self, columns: &[&'static str], rows: &[Range<u64>]) -> Arc<Windows> {
        let windows = Arc::new(Windows::new(columns.to_vec(), rows.to_vec()));
        let mut known = self.windows.lock();
        known.retain(|windows| windows.strong_count() > 0);
        known.push(Arc::downgrade(&windows));
        windows
    }

    /// Reads some columns of some rows, given as ascending, disjoint ranges. The result has exactly the requested rows, in order.
    #[boxed]
    pub(super) async fn read<'a>(&'a self, columns: &[&str], rows: &[Range<u64>]) -> Result<Columns<'a>, ReadError> {
        let names: Vec<String> = columns.iter().map(|name| (*name).to_owned()).collect();
        let wanted: u64 = rows.iter().map(|range| range.end - range.start).sum();
        if wanted == 0 {
            return Ok(Columns { reader: self, names, batches: Vec::new() });
        }
        let batches = match rows {
            [rows] => self.read_in_window(columns, &names, rows).await?,
            _ => None,
        };
        let batches = match batches {
            Some(batches) => batches,
            None => {
                let plan = catch_panic(|| self.plan(columns, rows)).map_err(|reason| self.damaged(reason))?;
                self.run(plan).await?
            }
        };
        let got: u64 = batches.iter().map(|batch| batch.num_rows() as u64).sum();
        if got != wanted {
            return Err(self.damaged(format!("expected to decode {wanted} rows, but got {got}")));
        }
        Ok(Columns { reader: self, names, batches })
    }

    /// Serves a small read from a larger range of rows that is decoded once and cached. If no cached range has the rows, a new one is
    /// decoded that begins with them. Returns `None` if the read is too large, or its rows were not prefetched.
    async fn read_in_window(
        &self,
        columns: &[&str],
        names: &[String],
        rows: &Range<u64>,
    ) -> Result<Option<Vec<RecordBatch>>, ReadError> {
        let known: Vec<Arc<Windows>> = self.windows.lock().iter().filter_map(Weak::upgrade).collect();
        let of_rows = |windows: Arc<Windows>| Some((windows.window_for(columns, rows)?, windows));
        let Some((window_rows, windows)) = known.into_iter().find_map(of_rows) else { return Ok(None) };
        if let Some(found) = windows.get(names, rows) {
            return Ok(Some(found));
        }
        let plan = catch_panic(|| self.plan(columns, std::slice::from_ref(&window_rows)));
        let batches = self.run(plan.map_err(|reason| self.damaged(reason))?).await?;
        let window = Window { columns: names.to_vec(), rows: window_rows, batches };
        let found = window.slice(rows);
        windows.put(window);
        Ok(Some(found))
    }

    async fn run(&self, plan: Plan) -> Result<Vec<RecordBatch>, ReadError> {
        let bytes = match &self.whole {
            Some(whole) => whole.clone(),
            None => self.file.fetch(plan.bytes.iter().cloned()).await?,
        };
        let metadata = self.metadata.clone();
        let batches = if plan.rows <= INLINE_ROWS_MAX {
            catch_panic(|| decode(bytes, metadata, plan))
        } else {
            let decoding = flamelake_runtime::spawn_blocking(move || catch_panic(|| decode(bytes, metadata, plan)));
            decoding.await.map_err(|_| self.damaged("the task that decodes the file was cancelled"))?
        };
        batches.map_err(|reason| self.damaged(reason))
    }

    /// Narrows the optional sample columns to those that may have values in these rows.
    pub(super) fn present_columns(&self, columns: OptionalSampleColumns, rows: &[Range<u64>]) -> OptionalSampleColumns {
        OptionalSampleColumns {
            spans: columns.spans && self.has_values("span_id", rows),
            traces: columns.traces && self.has_values("trace_id", rows),
        }
    }

    /// Whether the column may have a non-null value in these rows, according to the statistics in the footer.
    pub(super) fn has_values(&self, column: &str, rows: &[Range<u64>]) -> bool {
        rows.iter().flat_map(|range| self.groups_with(range)).any(|group| self.group_has_values(group, column))
    }

    /// Like [`has_values`](Self::has_values), for one row group.
    pub(super) fn group_has_values(&self, group: usize, column: &str) -> bool {
        let chunk = self.column_chunk(group, column);
        let nulls = chunk.and_then(|chunk| Some((chunk.statistics()?.null_count_opt()?, chunk.num_values())));
        nulls.is_none_or(|(nulls, values)| i64::try_from(nulls) != Ok(values))
    }

    /// Returns the numbers of the row groups that hold some of these rows.
    pub(super) fn groups_with(&self, rows: &Range<u64>) -> Range<usize> {
        let first = self.group_starts[1..].partition_point(|end| *end <= rows.start);
        let end = self.group_starts[..self.group_starts.len() - 1].partition_point(|start| *start < rows.end);
        if rows.is_empty() { 0..0 } else { first..end }
    }

    pub(super) fn group_rows(&self, group: usize) -> Range<u64> {
        self.group_starts[group]..self.group_starts[group + 1]
    }

    /// Returns what the footer says about one column of a row group.
    pub(super) fn column_chunk(&self, group: usize, column: &str) -> Option<&ColumnChunkMetaData> {
        let mut chunks = self.metadata.metadata().row_group(group).columns().iter();
        chunks.find(|chunk| chunk.column_path().parts().first().is_some_and(|name| name == column))
    }

    /// Determines the row groups, rows and byte ranges that a read of these columns and rows needs.
    fn plan(&self, columns: &[&str], rows: &[Range<u64>]) -> Result<Plan, ParquetError> {
        let metadata = self.metadata.metadata();
        let schema = self.metadata.parquet_schema();
        let roots = schema.root_schema().get_fields();
        let indexes = columns.iter().map(|name| {
            roots
                .iter()
                .position(|field| field.name() == *name)
                .ok_or_else(|| ParquetError::General(format!("column {name} is missing from the Parquet file")))
        });
        let mask = ProjectionMask::roots(schema, indexes.collect::<Result<Vec<_>, _>>()?);
        let mut plan =
            Plan { groups: Vec::new(), selection: RowSelection::default(), mask, bytes: Vec::new(), rows: 0 };
        let mut selected = Vec::new();
        let mut total = 0_usize;
        for group in 0..metadata.num_row_groups() {
            let start = self.group_starts[group];
            let end = self.group_starts[group + 1];
            let local: Vec<Range<usize>> = rows[rows.partition_point(|range| range.end <= start)..]
                .iter()
                .take_while(|range| range.start < end)
                .map(|range| range.start.max(start)..range.end.min(end))
                .filter(|range| range.start < range.end)
                .map(|range| (range.start - start) as usize..(range.end - start) as usize)
                .collect();
            if local.is_empty() {
                continue;
            }
            let group_rows = (end - start) as usize;
            self.plan_bytes(
                group,
                &RowSelection::from_consecutive_ranges(local.iter().cloned(), group_rows),
                &mut plan,
            );
            plan.groups.push(group);
            plan.rows += local.iter().map(|range| range.len() as u64).sum::<u64>();
            selected.extend(local.into_iter().map(|range| range.start + total..range.end + total));
            total += group_rows;
        }
        plan.selection = RowSelection::from_consecutive_ranges(selected.into_iter(), total);
        Ok(plan)
    }

    /// Adds the byte ranges of the dictionaries, and of the pages that hold selected rows, to the plan.
    fn plan_bytes(&self, group: usize, selection: &RowSelection, plan: &mut Plan) {
        let metadata = self.metadata.metadata();
        let mask = &plan.mask;
        for (leaf, chunk) in
            metadata.row_group(group).columns().iter().enumerate().filter(|(leaf, _)| mask.leaf_included(*leaf))
        {
            let (start, length) = chunk.byte_range();
            let index = metadata.page_index().and_then(|index| index.offset_index(group, leaf));
            let Some(pages) = index.map(|index| index.page_locations()).filter(|pages| !pages.is_empty()) else {
                plan.bytes.push(start..start.saturating_add(length));
                continue;
            };
            let first = u64::try_from(pages[0].offset).unwrap_or(start);
            plan.bytes.push(start..first.max(start));
            plan.bytes.extend(selection.scan_ranges(pages));
        }
    }
}

fn parse_footer(bytes: &FetchedBytes) -> Result<ArrowReaderMetadata, ParquetError> {
    let reader = ParquetMetaDataReader::new()
        .with_offset_index_policy(PageIndexPolicy::Optional)
        .with_column_index_policy(PageIndexPolicy::Skip);
    let metadata = reader.parse_and_finish(bytes)?;
    ArrowReaderMetadata::try_new(Arc::new(metadata), ArrowReaderOptions::new().with_skip_arrow_metadata(true))
}

fn decode(bytes: FetchedBytes, metadata: ArrowReaderMetadata, plan: Plan) -> Result<Vec<RecordBatch>, ParquetError> {
    let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(bytes, metadata)
        .with_row_groups(plan.groups)
        .with_projection(plan.mask)
        .with_row_selection(plan.selection)
        // Parquet's other policy for selecting rows, a bit mask, would decode the skipped rows and then discard them.
        .with_row_selection_policy(RowSelectionPolicy::Selectors)
        .with_batch_size(BATCH_ROWS.min(plan.rows as usize))
        .build()?;
    reader.map(|batch| batch.map_err(ParquetError::from)).collect()
}

/// Runs Parquet code and turns a panic into an error. The library can panic on a malformed footer, which counts as damage too.
pub(super) fn catch_panic<T>(act: impl FnOnce() -> Result<T, ParquetError>) -> Result<T, String> {
    match catch_unwind(AssertUnwindSafe(act)) {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(panic) => Err(format!("the Parquet decoder panicked: {}", panic_text(&*panic))),
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message")
}

/// The decoded columns that a read returns.
pub(super) struct Columns<'a> {
    reader: &'a TableReader,
    names: Vec<String>,
    batches: Vec<RecordBatch>,
}

impl Columns<'_> {
    /// Returns the total number of rows.
    pub(super) fn rows(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    /// Whether the column was read.
    pub(super) fn has(&self, name: &str) -> bool {
        self.names.iter().any(|each| each == name)
    }

    /// Returns the arrays of one column, one per batch. Fails unless the column has the type `A`.
    pub(super) fn parts<A: Array + 'static>(&self, name: &str) -> Result<Vec<&A>, ReadError> {
        debug_assert!(self.names.iter().any(|each| each == name), "column {name} was not read");
        let part = |batch| -> Option<&A> { RecordBatch::column_by_name(batch, name)?.as_any().downcast_ref() };
        let parts: Option<Vec<&A>> = self.batches.iter().map(part).collect();
        parts.ok_or_else(|| self.reader.damaged(format!("column {name} has an unexpected data type")))
    }

    /// Returns a numeric column as one vector. Fails if it contains nulls.
    pub(super) fn numbers<P: arrow_array::ArrowPrimitiveType>(&self, name: &str) -> Result<Vec<P::Native>, ReadError> {
        let parts = self.parts::<arrow_array::PrimitiveArray<P>>(name)?;
        let mut out = Vec::with_capacity(self.rows());
        for part in parts {
            if part.null_count() > 0 {
                return Err(self.reader.damaged(format!("column {name} contains unexpected null values")));
            }
            out.extend_from_slice(part.values());
        }
        Ok(out)
    }

    /// Like [`numbers`](Self::numbers), but hands over the decoder's own array if it can. The column cannot be read again.
    pub(super) fn take_numbers<P: arrow_array::ArrowPrimitiveType>(
        &mut self,
        name: &str,
    ) -> Result<Vec<P::Native>, ReadError> {
        let values = match self.parts::<arrow_array::PrimitiveArray<P>>(name)?[..] {
            [only] if only.null_count() == 0 => only.values().clone(),
            _ => return self.numbers::<P>(name),
        };
        // The array becomes a vector without a copy only if nothing else refers to it.
        let batch = &mut self.batches[0];
        if let Ok(column) = batch.schema_ref().index_of(name) {
            batch.remove_column(column);
        }
        Ok(values.into())
    }

    /// Returns a numeric column as one vector, with nulls replaced by `none`. The vector is empty if all values are null.
    pub(super) fn numbers_or<P: arrow_array::ArrowPrimitiveType>(
        &self,
        name: &str,
        none: P::Native,
    ) -> Result<Vec<P::Native>, ReadError> {
        let parts = self.parts::<arrow_array::PrimitiveArray<P>>(name)?;
        if parts.iter().all(|part| part.null_count() == part.len()) {
            return Ok(Vec::new());
        }
        Ok(parts.into_iter().flat_map(|part| part.iter()).map(|value| value.unwrap_or(none)).collect())
    }

    pub(super) fn damaged(&self, reason: impl Into<String>) -> ReadError {
        self.reader.damaged(reason)
    }
}
