//! Rows of small partitions, decoded a stretch at a time.
//!
//! Partitions of a few rows lie in one page. Decoding each alone would unpack that page again and again, so that a block with many small services
//! took time by their square. Of rows that were fetched ahead, a read of few decodes those behind them as well, and the next reads find theirs. No
//! answer changes, and nothing more is fetched.

use std::collections::VecDeque;
use std::ops::Range;

use arrow_array::RecordBatch;
use parking_lot::Mutex;

/// Rows decoded at once.
const WINDOW_ROWS: u64 = 4096;
/// A read of more rows is worth a decoder of its own.
const NARROW_ROWS_MAX: u64 = 512;
/// Windows of one table that are kept for each core. Each core reads other partitions, and must not evict the window of another.
const WINDOWS_PER_CORE: usize = 2;

/// What was fetched ahead of one table, and the windows of it.
#[derive(Debug)]
pub(super) struct Windows {
    columns: Vec<&'static str>,
    /// Ascending, apart from each other.
    rows: Vec<Range<u64>>,
    decoded: Mutex<VecDeque<Window>>,
}

/// Decoded rows of some columns.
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

    /// The rows to decode for a read of these; `None` if it is not worth it, or more would have to be fetched.
    pub(super) fn stretch(&self, columns: &[&str], rows: &Range<u64>) -> Option<Range<u64>> {
        let after = self.rows.partition_point(|fetched| fetched.start <= rows.start);
        let fetched = after.checked_sub(1).map(|at| &self.rows[at]).filter(|fetched| rows.end <= fetched.end)?;
        let is_narrow = rows.end - rows.start <= NARROW_ROWS_MAX;
        let has_columns = columns.iter().all(|column| self.columns.contains(column));
        (is_narrow && has_columns).then(|| rows.start..fetched.end.min(rows.start + WINDOW_ROWS))
    }

    /// These rows, if they are decoded.
    pub(super) fn get(&self, columns: &[String], rows: &Range<u64>) -> Option<Vec<RecordBatch>> {
        let windows = self.decoded.lock();
        let holds = |window: &&Window| {
            window.rows.start <= rows.start && rows.end <= window.rows.end && window.columns == columns
        };
        windows.iter().find(holds).map(|window| window.slice(rows))
    }

    /// Keeps a window instead of the oldest one.
    pub(super) fn put(&self, window: Window) {
        let mut windows = self.decoded.lock();
        if windows.len() == WINDOWS_PER_CORE * flamelake_runtime::cores() {
            windows.pop_front();
        }
        windows.push_back(window);
    }
}

impl Window {
    /// Some of its rows. Nothing is copied.
    pub(super) fn slice(&self, rows: &Range<u64>) -> Vec<RecordBatch> {
        let (mut skip, mut rest) = ((rows.start - self.rows.start) as usize, (rows.end - rows.start) as usize);
        let mut found = Vec::new();
        for batch in &self.batches {
            let start = skip.min(batch.num_rows());
            let length = rest.min(batch.num_rows() - start);
            if length > 0 {
                found.push(batch.slice(start, length));
            }
            (skip, rest) = (skip - start, rest - length);
        }
        found
    }
}
