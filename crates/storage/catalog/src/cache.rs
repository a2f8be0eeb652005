//! A cache of each tenant's newest known catalog state, limited in bytes, tenants and blocks (docs/design/catalog.md#the-cache).
//!
//! Background jobs go through all tenants in turn. If they do not all fit, plain LRU would evict each tenant just before it is needed. The
//! cache therefore has two segments. A tenant starts as a *newcomer* in the small segment, and moves to the main segment of *settled*
//! tenants if there is room.
//!
//! If the main segment is full, newcomer A evicts settled tenant B only if A was used twice since B's last use, or if B has long been idle.

mod ghosts;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::MonotonicAndWallTime;

use self::ghosts::EvictedCatalogs;
use crate::footprint::{state_bytes, state_bytes_after};
use crate::{CatalogConfig, CatalogError, CatalogState};

/// Newly cached tenants are kept in a separate, small part of the cache. That part gets the fraction `1 / NEWCOMERS_SHARE` of each cache
/// limit.
const NEWCOMERS_SHARE: usize = 32;
/// The cache keeps a small record of each evicted catalog, with its version and the last flushed segment of each write-ahead log. These
/// records may use the fraction `1 / TRACES_SHARE` of the cache's bytes.
const GHOSTS_SHARE: usize = 8;
/// A tenant in the cache's main segment counts as idle if its catalog has not been checked against the bucket for this long. Any newly
/// cached tenant may then evict it.
const IDLE: Duration = Duration::from_secs(3600);

/// A catalog state, with the time at which it was last known to be the newest. That time is taken just before the
/// confirming request is sent.
#[derive(Clone, Debug)]
pub(crate) struct ConfirmedState {
    pub(crate) state: Arc<CatalogState>,
    pub(crate) at: MonotonicAndWallTime,
    /// When a listing of the bucket last confirmed that this state includes the newest stored commit.
    pub(crate) listed_at: MonotonicAndWallTime,
    /// The error that prevented a repaired state from being stored. If it is set, queries can use the state, but
    /// commits cannot build on it.
    pub(crate) store_error: Option<CatalogError>,
}

impl ConfirmedState {
    /// Wraps a catalog state that was read from a listing of the bucket. `at` is the time of that listing.
    pub(crate) fn listed(state: CatalogState, at: MonotonicAndWallTime) -> Self {
        Self { state: Arc::new(state), at, listed_at: at, store_error: None }
    }
}

/// An amount of cached data, as numbers of tenants, blocks and bytes. The cache has a limit on each of the three.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Size {
    tenants: usize,
    blocks: usize,
    bytes: usize,
}

impl Size {
    fn combine(self, other: Self, with: fn(usize, usize) -> usize) -> Self {
        Self {
            tenants: with(self.tenants, other.tenants),
            blocks: with(self.blocks, other.blocks),
            bytes: with(self.bytes, other.bytes),
        }
    }

    /// Whether the number of tenants, blocks or bytes exceeds its limit in `max` divided by `share`.
    fn exceeds(self, max: Self, share: usize) -> bool {
        self.tenants > max.tenants / share || self.blocks > max.blocks / share || self.bytes > max.bytes / share
    }
}

/// The tenants in one segment of the cache, ordered by the logical time of their last use.
#[derive(Debug, Default)]
struct Queue {
    tenants: BTreeMap<u64, TenantId>,
    size: Size,
}

#[derive(Debug)]
struct Entry {
    confirmed: ConfirmedState,
    bytes: usize,
    used: u64,
    /// When the tenant was last used before its previous eviction, by the cache's logical clock. 0 if no eviction is on record. With this,
    /// the cache can tell a tenant that keeps returning from one that is used only once.
    used_before: u64,
    is_settled: bool,
}

impl Entry {
    /// Returns the size that counts against the limits. It is capped at three quarters of the byte limit, so that one
    /// huge catalog stays cached and still leaves room for small catalogs.
    fn size(&self, max: Size) -> Size {
        Size { tenants: 1, blocks: self.confirmed.state.blocks.len(), bytes: self.bytes.min(max.bytes / 4 * 3) }
    }

    /// Whether this newly cached tenant may evict `settled`, a tenant in the cache's main segment. It may if it was used twice since
    /// `settled` was last used, or if `settled` has been idle for a long time.
    fn displaces(&self, settled: &Self) -> bool {
        self.used_before > settled.used || self.confirmed.at.monotonic > settled.confirmed.at.monotonic + IDLE
    }
}

#[derive(Debug)]
pub(crate) struct Cache {
    entries: HashMap<TenantId, Entry>,
    newcomers: Queue,
    settled: Queue,
    ghosts: EvictedCatalogs,
    /// For each tenant name, how often a tenant of that name had been erased when its catalog was last used. If the number is higher now,
    /// the cached catalog belongs to an erased tenant and must be dropped.
    endings: HashMap<TenantId, u64>,
    max: Size,
    tick: u64,
}

impl Cache {
    pub(crate) fn new(config: &CatalogConfig) -> Self {
        let bytes = config.cache_bytes_max.as_usize();
        let max = Size {
            tenants: config.cached_tenants_max,
            blocks: config.cached_blocks_max,
            bytes: bytes - bytes / GHOSTS_SHARE,
        };
        Self {
            entries: HashMap::new(),
            newcomers: Queue::default(),
            settled: Queue::default(),
            endings: HashMap::new(),
            ghosts: EvictedCatalogs::new(bytes / GHOSTS_SHARE),
            max,
            tick: 0,
        }
    }

    pub(crate) fn get(&mut self, tenant: &TenantId) -> Option<ConfirmedState> {
        let entry = self.remove(tenant)?;
        let confirmed = entry.confirmed.clone();
        self.tick += 1;
        self.insert(tenant, Entry { used: self.tick, ..entry });
        Some(confirmed)
    }

    /// Returns the cached state without counting that as a use.
    pub(crate) fn peek(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.entries.get(tenant).map(|entry| Arc::clone(&entry.confirmed.state))
    }

    /// Returns the newest stored catalog state that this process has seen. If the state was evicted from the cache, the result has no
    /// blocks. It then has only the version, and the last flushed segment of each write-ahead log.
    pub(crate) fn last_seen(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        match self.entries.get(tenant) {
            Some(Entry { confirmed, .. }) => confirmed.store_error.is_none().then(|| Arc::clone(&confirmed.state)),
            None => self.ghosts.get(tenant).map(|ghost| Arc::new(ghost.to_state())),
        }
    }

    /// Caches a catalog state, unless this process has seen a newer one. Of two states with the same version, the one that was checked
    /// against the bucket later is kept.
    pub(crate) fn put(&mut self, tenant: &TenantId, confirmed: ConfirmedState) {
        let is_outdated = match self.entries.get(tenant) {
            Some(Entry { confirmed: old, .. }) => {
                let age = |of: &ConfirmedState| (of.state.version, of.at.monotonic);
                age(old) > age(&confirmed) && old.store_error.is_none()
            }
            None => self.ghosts.get(tenant).is_some_and(|ghost| ghost.version > confirmed.state.version),
        };
        if is_outdated {
            return;
        }
        self.tick += 1;
        let state = &confirmed.state;
        let used = self.tick;
        let entry = match self.remove(tenant) {
            Some(old) if Arc::ptr_eq(&old.confirmed.state, state) => Entry { confirmed, used, ..old },
            Some(old) => {
                let bytes = state_bytes_after(state, &old.confirmed.state, old.bytes);
                Entry { confirmed, bytes, used, ..old }
            }
            None => {
                let used_before = self.ghosts.remove(tenant).map_or(0, |ghost| ghost.used);
                Entry { bytes: state_bytes(state), confirmed, used, used_before, is_settled: false }
            }
        };
        self.insert(tenant, entry);
        self.settle_newcomers();
        self.make_room();
    }

    /// Removes everything that is known about a tenant, so that the next load relies on the bucket alone.
    pub(crate) fn forget(&mut self, tenant: &TenantId) {
        self.remove(tenant);
        self.ghosts.remove(tenant);
    }

    /// Drops the cached state if the tenant has been erased since it was cached. The old state would make the catalog
    /// of a new tenant with the same name look as if it had lost commits.
    pub(crate) fn forget_if_erased(&mut self, tenant: &TenantId, endings: u64) {
        if endings > 0 && self.endings.insert(tenant.clone(), endings) != Some(endings) {
            self.forget(tenant);
        }
    }

    /// Shrinks the cache's small segment for newly cached tenants until it fits its limits. Its oldest tenants move to the main segment, or
    /// are evicted. The newest tenant always stays.
    fn settle_newcomers(&mut self) {
        while self.newcomers.tenants.len() > 1
            && self.newcomers.size.exceeds(self.max, NEWCOMERS_SHARE)
            && let Some(newcomer) = self.newcomers.tenants.values().next().cloned()
        {
            while self.is_overfull()
                && let Some(oldest) = self.settled.tenants.values().next().cloned()
                && self.entries[&newcomer].displaces(&self.entries[&oldest])
            {
                self.evict(&oldest);
            }
            if self.is_overfull() {
                self.evict(&newcomer);
            } else if let Some(entry) = self.remove(&newcomer) {
                self.insert(&newcomer, Entry { is_settled: true, ..entry });
            }
        }
    }

    /// Evicts tenants until the limits hold. The tenant that was just used stays, because its caller usually needs it again.
    fn make_room(&mut self) {
        while self.is_overfull() {
            let mut all = self.settled.tenants.iter().chain(&self.newcomers.tenants);
            let Some((_, oldest)) = all.find(|(used, _)| **used != self.tick) else { return };
            let oldest = oldest.clone();
            self.evict(&oldest);
        }
    }

    fn is_overfull(&self) -> bool {
        self.settled.size.combine(self.newcomers.size, usize::saturating_add).exceeds(self.max, 1)
    }

    fn evict(&mut self, tenant: &TenantId) {
        // A repaired state that could not be stored has a version that never existed in the bucket. Do not record that
        // version, or it would look like a lost commit.
        if let Some(entry) = self.remove(tenant).filter(|entry| entry.confirmed.store_error.is_none()) {
            self.ghosts.insert(tenant, &entry.confirmed.state, entry.used);
        }
    }

    fn insert(&mut self, tenant: &TenantId, entry: Entry) {
        let queue = if entry.is_settled { &mut self.settled } else { &mut self.newcomers };
        queue.tenants.insert(entry.used, tenant.clone());
        queue.size = queue.size.combine(entry.size(self.max), usize::saturating_add);
        self.entries.insert(tenant.clone(), entry);
    }

    fn remove(&mut self, tenant: &TenantId) -> Option<Entry> {
        let entry = self.entries.remove(tenant)?;
        let queue = if entry.is_settled { &mut self.settled } else { &mut self.newcomers };
        queue.tenants.remove(&entry.used);
        queue.size = queue.size.combine(entry.size(self.max), usize::saturating_sub);
        Some(entry)
    }
}

#[cfg(test)]
mod tests;
