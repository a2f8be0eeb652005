//! Numbers the functions of many tables, so that their values can be weighted and ranked in plain arrays.

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_128;

use super::{PackedRows, SelfAndTotalPair, UnpackedRows};

/// Gives each function name a number, counting from 0. A name is recognised by a hash of 128 bits, as call tries are between processes.
/// Comparing the text too would miss the CPU's cache for each name.
#[derive(Debug, Default)]
pub struct FunctionNumbering {
    /// The rows of each table whose names were new.
    sources: Vec<UnpackedRows>,
    functions: Vec<Function>,
    /// The low bits of each function's hash, and its number.
    index: HashTable<(u32, u32)>,
    table_bytes: usize,
}

#[derive(Debug)]
struct Function {
    hash: [u64; 2],
    source: u32,
    /// The row in that source.
    name: u32,
}

impl FunctionNumbering {
    /// Calls `sink` with the number and the sums of each function of `table`.
    #[inline]
    pub fn add_table(&mut self, table: &PackedRows, mut sink: impl FnMut(usize, SelfAndTotalPair)) {
        let known = self.functions.len();
        let new_at_least = table.len().saturating_sub(known);
        self.index.reserve(new_at_least, |(tag, _)| widen(*tag));
        self.functions.reserve(new_at_least);
        let new_rows = table.unpack_where(|name, sums| {
            let next_number = self.functions.len();
            let number = self.number(xxh3_128(name), (next_number - known) as u32);
            sink(number, sums);
            number == next_number
        });
        if !new_rows.is_empty() {
            self.table_bytes += new_rows.memory_bytes();
            self.sources.push(new_rows);
        }
    }

    /// `id` says where the source that is being added has the name.
    #[inline(always)]
    fn number(&mut self, hash: u128, id: u32) -> usize {
        let tag = hash as u32;
        let hash = [hash as u64, (hash >> 64) as u64];
        let is_same = |&(known, number): &(u32, u32)| known == tag && self.functions[number as usize].hash == hash;
        if let Some((_, number)) = self.index.find(widen(tag), is_same) {
            return *number as usize;
        }
        let number = self.functions.len();
        self.index.insert_unique(widen(tag), (tag, number as u32), |(tag, _)| widen(*tag));
        self.functions.push(Function { hash, source: self.sources.len() as u32, name: id });
        number
    }

    /// Returns the name of the function with this number.
    #[inline]
    pub fn name(&self, number: usize) -> &str {
        let Function { source, name, .. } = self.functions[number];
        self.sources[source as usize].row(name as usize).0
    }

    /// The memory in bytes.
    pub fn memory_bytes(&self) -> usize {
        let lists = size_of_val(&self.functions[..]) + size_of_val(&self.sources[..]);
        self.table_bytes + lists + self.index.allocation_size()
    }
}

/// The hash table takes a position from the low bits of a hash, and a tag from the high bits.
#[inline]
fn widen(tag: u32) -> u64 {
    u64::from(tag) << 32 | u64::from(tag)
}
