//! Decodes the rows of small partitions in *windows*, which are ranges of rows that span several partitions.
//!
//! Many small partitions share one Parquet page. Decoding each partition separately would decompress that page again and again, which takes
//! quadratic time in a block with many small services. A small read of prefetched rows therefore also decodes the following rows, and the
//! next reads reuse them. This changes no result and fetches no additional bytes.

use std::collections::VecDeque;
use std::ops::Range;

use arrow_array::RecordBatch;
use parking_lot::Mutex;

/// A window, the range of rows that is decoded at once, has room for this many reads like its first one.
const READS_PER_WINDOW: u64 = 16;
const WINDOW_ROWS_MIN: u64 = 4096;
/// The rows of four pages. A read of more than one page shares little with its neighbours, and decodes only its own rows.
const WINDOW_ROWS_MAX: u64 = 32 * 1024;
/// The number of decoded ranges of rows that are cached per table and CPU core. The cache grows with the number of cores, because each core
/// reads different partitions. Otherwise the cores would evict each other's rows.
const WINDOWS_PER_CORE: usize = 2;

/// Records which rows of one table were prefetched, and caches the ranges of these rows that have been decoded. Each decoded range is a
/// [`Window`].
#[derive(Debug)]
pub(super) struct Windows {
    columns: Vec<&'static str>,
    /// The prefetched ranges of rows, ascending and disjoint.
    rows: Vec<Range<u64>>,
    decoded: Mutex<VecDeque<Window>>,
}

/// Consecutive rows of some columns, which were decoded together for reuse by later reads.
#[derive(Clone, Debug)]
pub(super) struct Window {
    pub(super) columns: Vec<String>,
    pub(super) rows: Range<u64>,
    pub(super) batches: Vec<RecordBatch>,
}

impl Windows {
    pub(super) fn new(columns: Vec<&'static str>, rows: Vec<Range<u64>>) -> Self {
        Self { columns, rows, decoded: Mutex::default() }
    }

    /// Returns the larger range of rows to decode and cache for a read of `rows`. Returns `None` if the read is too large to benefit, or
    /// needs data that was not prefetched.
    pub(super) fn window_for(&self, columns: &[&str], rows: &Range<u64>) -> Option<Range<u64>> {
        let after = self.rows.partition_point(|fetched| fetched.start <= rows.start);
        let fetched = after.checked_sub(1).map(|at| &self.rows[at]).filter(|fetched| rows.end <= fetched.end)?;
        let count = rows.end - rows.start;
        let is_narrow = count <= WINDOW_ROWS_MAX / 4;
        let window_rows = count.saturating_mul(READS_PER_WINDOW).clamp(WINDOW_ROWS_MIN, WINDOW_ROWS_MAX);
        let has_columns = columns.iter().all(|column| self.columns.contains(column));
        (is_narrow && has_columns).then(|| rows.start..fetched.end.min(rows.start + window_rows))
    }

    /// Returns the requested columns and rows if they are within one of the cached ranges of decoded rows.
    pub(super) fn get(&self, columns: &[String], rows: &Range<u64>) -> Option<Vec<RecordBatch>> {
        let windows = self.decoded.lock();
        let holds = |window: &&Window| {
            window.rows.start <= rows.start && rows.end <= window.rows.end && window.columns == columns
        };
        windows.iter().find(holds).map(|window| window.slice(rows))
    }

    /// Caches a range of decoded rows. If the cache is full, the oldest range is evicted.
    pub(super) fn put(&self, window: Window) {
        let mut windows = self.decoded.lock();
        if windows.len() == WINDOWS_PER_CORE * flamelake_runtime::usable_cpu_cores() {
            windows.pop_front();
        }
        windows.push_back(window);
    }
}

impl Window {
    /// Returns some of the window's rows without copying them.
    pub(super) fn slice(&self, rows: &Range<u64>) -> Vec<RecordBatch> {
        let mut skip = (rows.start - self.rows.start) as usize;
        let mut rest = (rows.end - rows.start) as usize;
        let mut found = Vec::new();
        for batch in &self.batches {
            let start = skip.min(batch.num_rows());
            let length = rest.min(batch.num_rows() - start);
            if length > 0 {
                found.push(batch.slice(start, length));
            }
            skip -= start;
            rest -= length;
        }
        found
    }
}
