//! Remembers the copies that were found among blocks. Blocks never change, so an entry is never outdated.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_catalog::Ulid;
use flamelake_query_model::copies::{ListedRows, RowSpan};
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope};
use parking_lot::Mutex;

/// Enough for two million copies. Most entries have none.
const BYTES_MAX: usize = 32 << 20;
/// The estimated size of an entry in a map.
const ENTRY_BYTES: usize = 256;

/// What was compared. It has only hashes and ids, and no two tenants have a block with the same id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Comparison {
    pub(super) blocks: Vec<Ulid>,
    pub(super) profile_type: Option<String>,
    pub(super) spans: Vec<RowSpan>,
}

struct Entry {
    key_bytes: usize,
    copies: BTreeMap<Ulid, Vec<ListedRows>>,
}

impl CacheValue for Entry {
    fn own_bytes(&self) -> usize {
        let rows = self.copies.values().flatten();
        let bytes = rows.map(|rows| size_of::<ListedRows>() + size_of_val(rows.ids.as_slice()));
        // The cache holds the key twice.
        ENTRY_BYTES + 2 * self.key_bytes + bytes.sum::<usize>()
    }
}

pub(crate) struct CopyCache(Mutex<Cache<Comparison, Entry>>);

impl Default for CopyCache {
    fn default() -> Self {
        Self(Mutex::new(Cache::new(BYTES_MAX)))
    }
}

impl CopyCache {
    pub(super) fn get(&self, comparison: &Comparison) -> Option<BTreeMap<Ulid, Vec<ListedRows>>> {
        let entry = self.0.lock().get(comparison)?;
        Some(entry.copies.clone())
    }

    pub(super) fn insert(&self, comparison: &Comparison, copies: BTreeMap<Ulid, Vec<ListedRows>>) {
        let key_bytes = size_of_val(comparison.blocks.as_slice()) + size_of_val(comparison.spans.as_slice());
        let mut cache = self.0.lock();
        cache.insert(comparison, Arc::new(Entry { key_bytes, copies }), EvictionScope::Anything, 0);
        cache.take_evicted();
    }
}
