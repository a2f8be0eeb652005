//! Adds up the functions of many call trees in one table.
//!
//! Services share most of their libraries, so the same names come again and again. Each tree lists its functions in sorted order, as a
//! *run*. A run is therefore added by walking through the rows that are already sorted. A hash table would be slower, because each lookup
//! misses the CPU's cache.

use std::cmp::Ordering;

use super::{SelfAndTotalByFunction, SelfAndTotalPair, add};

/// Builds a [`SelfAndTotalByFunction`] from rows in any order. It is fastest if they come in sorted runs.
#[derive(Debug, Default)]
pub struct FunctionSumsBuilder {
    /// The rows in the order in which they came. A name can have several.
    rows: SelfAndTotalByFunction,
    /// The row that holds the sums of each name in `rows[..ordered_rows]`, sorted by name.
    order: Vec<u32>,
    ordered_rows: usize,
    /// The position in `order` at which the search for the next name of the run starts.
    cursor: usize,
    /// In a table by service, the name of the current row. It begins with `prefix_bytes` that name the service.
    key: String,
    prefix_bytes: usize,
}

impl FunctionSumsBuilder {
    /// Keeps the rows that follow apart from those of other services. Their names get the prefix `LENGTH:SERVICE`, which
    /// [`SelfAndTotalByFunction::iter_by_service`] removes again.
    pub fn start_service(&mut self, service: &str) {
        self.key = format!("{}:{service}", service.len());
        self.prefix_bytes = self.key.len();
    }

    /// Announces rows whose names ascend.
    pub fn start_run(&mut self) {
        // Waiting until the rows have doubled keeps the cost of all sorts linear.
        if self.rows.len() - self.ordered_rows > self.order.len() {
            self.sort();
        }
        self.cursor = 0;
    }

    /// Adds to the sums of a function.
    #[inline]
    pub fn add(&mut self, function: &str, sums: SelfAndTotalPair) {
        if self.prefix_bytes == 0 {
            return self.add_row(function, sums);
        }
        let mut key = std::mem::take(&mut self.key);
        key.truncate(self.prefix_bytes);
        key.push_str(function);
        self.add_row(&key, sums);
        self.key = key;
    }

    #[inline]
    fn add_row(&mut self, name: &str, sums: SelfAndTotalPair) {
        match self.seek(name.as_bytes()) {
            Some(row) => self.rows.sums[row] = add(self.rows.sums[row], sums),
            None => self.rows.push(name, sums),
        }
    }

    /// Moves the cursor forward to `name`, and returns its row if it is there. The steps double, so the functions of other services are
    /// skipped with few comparisons.
    #[inline]
    fn seek(&mut self, name: &[u8]) -> Option<usize> {
        let mut end = self.order.len();
        let mut skipped = 0;
        while self.cursor < end {
            let probe = self.cursor + (skipped / 2).min((end - self.cursor) / 2);
            let row = self.order[probe] as usize;
            match self.rows.name_bytes(row).cmp(name) {
                Ordering::Less => {
                    skipped += probe + 1 - self.cursor;
                    self.cursor = probe + 1;
                }
                Ordering::Equal => {
                    self.cursor = probe + 1;
                    return Some(row);
                }
                Ordering::Greater => end = probe,
            }
        }
        None
    }

    /// Brings all rows into `order`, and adds up those that have the same name.
    fn sort(&mut self) {
        let Self { rows, order, ordered_rows, .. } = self;
        order.extend(*ordered_rows as u32..rows.len() as u32);
        *ordered_rows = rows.len();
        // The stable sort makes use of the sorted runs.
        order.sort_by_key(|row| rows.name_bytes(*row as usize));
        order.dedup_by(|later, first| {
            let [later, first] = [*later as usize, *first as usize];
            let is_same = rows.name_bytes(later) == rows.name_bytes(first);
            if is_same {
                rows.sums[first] = add(rows.sums[first], rows.sums[later]);
            }
            is_same
        });
    }

    /// Estimates the peak memory in bytes, which is reached when [`finish`](Self::finish) copies the rows in sorted order.
    pub fn memory_bytes(&self) -> usize {
        2 * (self.rows.memory_bytes() + self.rows.len() * size_of::<u32>())
    }

    /// Returns the table.
    pub fn finish(mut self) -> SelfAndTotalByFunction {
        self.sort();
        let Self { rows, mut order, .. } = self;
        order.retain(|row| rows.sums[*row as usize] != [0; 2]);
        if order.len() == rows.len() && order.is_sorted() {
            return rows;
        }
        let mut sorted = SelfAndTotalByFunction {
            text: String::with_capacity(rows.text.len()),
            ends: Vec::with_capacity(order.len()),
            sums: Vec::with_capacity(order.len()),
        };
        for adjacent in order.chunk_by(|row, next| row + 1 == *next) {
            let first = adjacent[0] as usize;
            sorted.copy_rows(&rows, first..first + adjacent.len());
        }
        sorted
    }
}
