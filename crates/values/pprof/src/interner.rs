//! A hash index from the content of items to their ids. The items themselves are stored elsewhere.

use std::fmt;
use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// Finds the id of an item by its content. The hash seed is random, but the ids are still deterministic, because they are assigned in order
/// of insertion.
#[derive(Clone, Default)]
pub struct Interner {
    ids: HashTable<Entry>,
    hasher: RandomState,
}

/// Stores the hash with the id, so that the table can grow without reading the items.
#[derive(Clone, Copy)]
struct Entry {
    hash: u32,
    id: u32,
}

impl Interner {
    /// Hashes the content of an item.
    #[inline]
    pub fn hash(&self, key: impl std::hash::Hash) -> u64 {
        self.hasher.hash_one(key)
    }

    /// Returns the id of the item whose key has this hash and for which `is_same(id)` is true.
    #[inline]
    pub fn find(&self, hash: u64, mut is_same: impl FnMut(u32) -> bool) -> Option<u32> {
        let short = (hash >> 32) as u32;
        self.ids.find(spread(short), |entry| entry.hash == short && is_same(entry.id)).map(|entry| entry.id)
    }

    /// Adds the id of a new item, given the hash of its content. Call this only if [`find`](Self::find) did not find the item.
    #[inline]
    pub fn insert(&mut self, hash: u64, id: u32) {
        let short = (hash >> 32) as u32;
        self.ids.insert_unique(spread(short), Entry { hash: short, id }, |entry| spread(entry.hash));
    }

    /// The memory of the index, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.ids.allocation_size()
    }
}

/// Expands a 32-bit hash to 64 bits. The hash table needs both ends to vary: it picks the slot by the low bits, and compares the high bits
/// to skip mismatches.
#[inline]
fn spread(short: u32) -> u64 {
    u64::from(short).wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

impl fmt::Debug for Interner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Interner").field("ids", &self.ids.len()).finish()
    }
}

/// Compares two texts. It avoids `memcmp` for empty ones: their pointers may dangle, which makes its masked loads very slow on some CPUs.
#[inline]
pub fn is_same_text(one: &str, other: &str) -> bool {
    one.len() == other.len() && (one.is_empty() || std::ptr::eq(one, other) || one == other)
}
