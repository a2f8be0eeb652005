//! Remembers the version and the watermarks of evicted catalogs. A watermark is the last position of a write-ahead log that is stored in
//! blocks. Such a record is called a *trace*.
//!
//! If a stored catalog ends below a version that this process has seen, it has lost commits, and its repair must not lower a watermark.
//! Traces keep this information when the cache has no room for the list of blocks.

use std::collections::{BTreeMap, HashMap};

use flamelake_model::TenantId;

use crate::CatalogState;
use crate::footprint::text_bytes;

/// Estimated bytes of memory per remembered evicted catalog, including the tenant's name and the map entries that index the record. The
/// record's positions in write-ahead logs are counted separately.
const GHOST_BYTES: usize = 192;

/// What is remembered of a catalog that was evicted from the cache: its version, and the last flushed segment of each write-ahead log.
#[derive(Debug)]
pub(super) struct GhostEntry {
    pub(super) version: u64,
    /// The logical time at which the catalog was last used.
    pub(super) used: u64,
    covered: Vec<(String, u64)>,
}

impl GhostEntry {
    /// Returns a catalog state without blocks, which has only the remembered version and log positions. It may only be used to detect and
    /// repair lost commits.
    pub(super) fn to_state(&self) -> CatalogState {
        CatalogState { version: self.version, covered: self.covered.iter().cloned().collect(), ..Default::default() }
    }

    fn bytes(&self) -> usize {
        GHOST_BYTES + self.covered.iter().map(|mark| size_of_val(mark) + text_bytes(&mark.0)).sum::<usize>()
    }
}

/// The records of evicted catalogs, limited in bytes. The least recently used records are dropped first.
#[derive(Debug, Default)]
pub(super) struct EvictedCatalogs {
    ghosts: HashMap<TenantId, GhostEntry>,
    by_use: BTreeMap<u64, TenantId>,
    bytes: usize,
    bytes_max: usize,
}

impl EvictedCatalogs {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    pub(super) fn get(&self, tenant: &TenantId) -> Option<&GhostEntry> {
        self.ghosts.get(tenant)
    }

    /// Records an evicted catalog. The tenant must not have a record yet.
    pub(super) fn insert(&mut self, tenant: &TenantId, state: &CatalogState, used: u64) {
        let ghost = GhostEntry { version: state.version, used, covered: state.covered.clone().into_iter().collect() };
        self.bytes += ghost.bytes();
        self.by_use.insert(used, tenant.clone());
        self.ghosts.insert(tenant.clone(), ghost);
        while self.bytes > self.bytes_max
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.remove(&oldest);
        }
    }

    pub(super) fn remove(&mut self, tenant: &TenantId) -> Option<GhostEntry> {
        let ghost = self.ghosts.remove(tenant)?;
        self.by_use.remove(&ghost.used);
        self.bytes -= ghost.bytes();
        Some(ghost)
    }
}
