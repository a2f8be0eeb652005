//! Adds up the functions of many call trees in one table.
//!
//! Services share most of their libraries, so the same names come again and again. Each tree lists its functions in sorted order, as a
//! *run*. A run is therefore added by walking through the rows that are already sorted. A hash table would be slower, because each lookup
//! misses the CPU's cache.

use std::cmp::Ordering;
use std::ops::Range;

use super::{PackedRows, SelfAndTotalPair, UnpackedRows, add};

/// Builds a table of functions from sorted runs of rows.
#[derive(Debug, Default)]
pub struct RowsBuilder {
    /// The rows in the order in which they came. A name can have several.
    rows: UnpackedRows,
    /// The rows of the earlier runs, in lists that are sorted by name. Each list is more than twice as long as the next.
    lists: Vec<Vec<u32>>,
    /// The first row of the current run.
    run_start: usize,
    /// The position in the first list at which the search for the run's next name starts.
    cursor: usize,
}

impl RowsBuilder {
    /// Ends the current run, so that the next name may be any.
    pub fn start_run(&mut self) {
        let mut list: Vec<_> = (self.run_start as u32..self.rows.len() as u32).collect();
        while let Some(earlier) = self.lists.pop_if(|earlier| earlier.len() <= 2 * list.len()) {
            list = self.merge_lists(&earlier, &list);
        }
        self.lists.extend(Some(list).filter(|list| !list.is_empty()));
        self.run_start = self.rows.len();
        self.cursor = 0;
    }

    /// Adds to the sums of a function. Within a run, the names must ascend.
    #[inline]
    pub fn add(&mut self, name: &str, sums: SelfAndTotalPair) {
        let Self { rows, lists, cursor, .. } = self;
        let known = lists.first().map_or(&[][..], Vec::as_slice);
        match seek(*cursor..known.len(), name.as_bytes(), |at| rows.name_bytes(known[at] as usize)) {
            Ok(at) => {
                let row = known[at] as usize;
                rows.sums[row] = add(rows.sums[row], sums);
                *cursor = at + 1;
            }
            Err(at) => {
                rows.push(name, sums);
                *cursor = at;
            }
        }
    }

    /// Merges two sorted lists of rows. Of two rows with the same name, one gets the sums of both, and the other is left out.
    fn merge_lists<'a>(&mut self, mut left: &'a [u32], mut right: &'a [u32]) -> Vec<u32> {
        let rows = &mut self.rows;
        let mut merged = Vec::with_capacity(left.len() + right.len());
        while let Some((&next, later)) = right.split_first() {
            let found = seek(0..left.len(), rows.name_bytes(next as usize), |at| rows.name_bytes(left[at] as usize));
            let (Ok(count) | Err(count)) = found;
            merged.extend_from_slice(&left[..count]);
            merged.push(next);
            if found.is_ok() {
                rows.sums[next as usize] = add(rows.sums[next as usize], rows.sums[left[count] as usize]);
            }
            // The lists take turns, so that many adjacent rows of either are skipped in one search.
            (left, right) = (later, &left[count + usize::from(found.is_ok())..]);
        }
        merged.extend_from_slice(left);
        merged
    }

    /// Estimates the peak memory in bytes, which is reached when [`finish`](Self::finish) packs the rows. Packing may save nothing.
    pub fn memory_bytes(&self) -> usize {
        2 * (self.rows.memory_bytes() + self.rows.len() * size_of::<u32>())
    }

    /// Returns the table.
    pub fn finish(mut self) -> PackedRows {
        self.start_run();
        let lists = std::mem::take(&mut self.lists);
        let order = lists.iter().rev().fold(Vec::new(), |later, list| self.merge_lists(list, &later));
        let read_row = |row: &u32| (self.rows.name_bytes(*row as usize), self.rows.sums[*row as usize]);
        PackedRows::from_sorted(order.iter().map(read_row))
    }
}

/// Like a binary search for `name` among the sorted names at `positions`, but fastest if it is near the start. The steps grow, so the
/// functions of other services are skipped with few comparisons.
#[inline]
fn seek<'a>(mut positions: Range<usize>, name: &[u8], name_at: impl Fn(usize) -> &'a [u8]) -> Result<usize, usize> {
    let first = positions.start;
    while !positions.is_empty() {
        let probe = positions.start + (positions.start - first).min(positions.len()) / 2;
        match name_at(probe).cmp(name) {
            Ordering::Less => positions.start = probe + 1,
            Ordering::Equal => return Ok(probe),
            Ordering::Greater => positions.end = probe,
        }
    }
    Err(positions.start)
}
