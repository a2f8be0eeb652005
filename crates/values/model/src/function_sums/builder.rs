//! Adds up the functions of many call trees in one table.
//!
//! Services share most of their libraries, so the same names come again and again. Each name is therefore stored once and found by its
//! hash, and the table is sorted only at the end.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::{SelfAndTotalByFunction, SelfAndTotalPair, add};

/// Builds a [`SelfAndTotalByFunction`] from rows in any order. It is fastest if they come in sorted runs.
#[derive(Debug, Default)]
pub struct FunctionSumsBuilder {
    /// The rows in the order in which their names first came.
    rows: SelfAndTotalByFunction,
    /// Finds a row by the hash of its name, which is stored beside it. It stays empty while the names come in ascending order.
    index: HashTable<(u32, u32)>,
    hasher: RandomState,
    /// For each row, the row that was added after it last time. It often follows again, which saves hashing the name.
    followers: Vec<u32>,
    last_row: usize,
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

    /// Adds to the sums of a function.
    #[inline]
    pub fn add(&mut self, function: &str, sums: SelfAndTotalPair) {
        let row = if self.prefix_bytes == 0 { self.find_or_append(function) } else { self.find_in_service(function) };
        self.rows.sums[row] = add(self.rows.sums[row], sums);
        self.followers[self.last_row] = row as u32;
        self.last_row = row;
    }

    fn find_in_service(&mut self, function: &str) -> usize {
        let mut key = std::mem::take(&mut self.key);
        key.truncate(self.prefix_bytes);
        key.push_str(function);
        let row = self.find_or_append(&key);
        self.key = key;
        row
    }

    fn find_or_append(&mut self, name: &str) -> usize {
        if self.index.is_empty() {
            if self.rows.is_empty() || self.rows.name(self.rows.len() - 1) < name {
                return self.append(name);
            }
            (0..self.rows.len()).for_each(|row| self.insert_in_index(self.hash(self.rows.name(row)), row));
        }
        let follower = self.followers[self.last_row] as usize;
        if self.rows.name(follower) == name {
            return follower;
        }
        let hash = self.hash(name);
        let is_same = |&(known, row): &(u32, u32)| known == hash && self.rows.name(row as usize) == name;
        if let Some((_, row)) = self.index.find(widen(hash), is_same) {
            return *row as usize;
        }
        self.insert_in_index(hash, self.rows.len());
        self.append(name)
    }

    fn hash(&self, name: &str) -> u32 {
        self.hasher.hash_one(name) as u32
    }

    fn insert_in_index(&mut self, hash: u32, row: usize) {
        self.index.insert_unique(widen(hash), (hash, row as u32), |(hash, _)| widen(*hash));
    }

    fn append(&mut self, name: &str) -> usize {
        let SelfAndTotalByFunction { text, ends, sums } = &mut self.rows;
        text.push_str(name);
        ends.push(text.len());
        sums.push([0; 2]);
        self.followers.push(self.followers.len() as u32);
        sums.len() - 1
    }

    /// Estimates the peak memory in bytes, which is reached when [`finish`](Self::finish) copies the rows in sorted order.
    pub fn memory_bytes(&self) -> usize {
        2 * (self.rows.memory_bytes() + size_of_val(&self.followers[..])) + self.index.allocation_size()
    }

    /// Returns the table.
    pub fn finish(self) -> SelfAndTotalByFunction {
        let Self { rows, index, .. } = self;
        if index.is_empty() && !rows.sums.contains(&[0; 2]) {
            return rows;
        }
        drop(index);
        let mut order = Vec::from_iter(0..rows.len() as u32);
        // The stable sort makes use of the sorted runs.
        order.sort_by_key(|row| rows.name(*row as usize));
        let mut sorted = SelfAndTotalByFunction {
            text: String::with_capacity(rows.text.len()),
            ends: Vec::with_capacity(rows.len()),
            sums: Vec::with_capacity(rows.len()),
        };
        order.into_iter().for_each(|row| sorted.push(rows.name(row as usize), rows.sums[row as usize]));
        sorted
    }
}

/// The hash table takes a position from the low bits of a hash, and a tag from the high bits.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}
