//! A cache of each tenant's last confirmed state, limited in bytes, tenants and blocks
//! (docs/design/catalog.md#the-cache).
//!
//! Background work visits all tenants in turn. If they do not all fit, plain LRU would evict each tenant just before it
//! is needed. The cache is therefore segmented: a tenant starts as a *newcomer* in a small segment. It becomes
//! *settled*, in the main segment, only if there is room or if it was used twice since a settled tenant was last used.

mod traces;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::Moment;

use self::traces::EvictedCatalogs;
use crate::footprint::{state_bytes, state_bytes_after};
use crate::{CatalogConfig, CatalogError, CatalogState};

/// The segment for newly cached tenants gets `1 / NEWCOMERS_SHARE` of each cache limit.
const NEWCOMERS_SHARE: usize = 32;
/// The records of evicted catalogs (see `traces`) may use `1 / TRACES_SHARE` of the cache's bytes.
const TRACES_SHARE: usize = 8;
/// If the state of a tenant in the main segment has not been confirmed for this duration, any newly cached tenant may
/// evict it.
const IDLE: Duration = Duration::from_secs(3600);

/// A catalog state, with the time at which it was last known to be the newest. That time is taken just before the
/// confirming request is sent.
#[derive(Clone, Debug)]
pub(crate) struct ConfirmedState {
    pub(crate) state: Arc<CatalogState>,
    pub(crate) at: Moment,
    /// When a listing of the bucket last confirmed that the stored chain of commits ends at this state.
    pub(crate) listed_at: Moment,
    /// The error that prevented a repaired state from being stored. If it is set, queries can use the state, but
    /// commits cannot build on it.
    pub(crate) store_error: Option<CatalogError>,
}

impl ConfirmedState {
    /// Wraps a state that was read after a listing at the time `at`.
    pub(crate) fn listed(state: CatalogState, at: Moment) -> Self {
        Self { state: Arc::new(state), at, listed_at: at, store_error: None }
    }
}

/// The size of cache content, in each of the three units in which the cache is limited.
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

    /// Whether the size exceeds `1 / share` of `max` in any unit.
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
    /// The logical time of the tenant's last use before it was evicted, or 0 if that is unknown.
    used_before: u64,
    is_settled: bool,
}

impl Entry {
    /// Returns the size that counts against the limits. It is capped at three quarters of the byte limit, so that one
    /// huge catalog stays cached and still leaves room for small catalogs.
    fn size(&self, max: Size) -> Size {
        Size { tenants: 1, blocks: self.confirmed.state.blocks.len(), bytes: self.bytes.min(max.bytes / 4 * 3) }
    }

    /// Whether this newly cached tenant may evict `settled`. It may if it was used twice since `settled` was last used,
    /// or if `settled` has been idle for a long time.
    fn displaces(&self, settled: &Self) -> bool {
        self.used_before > settled.used || self.confirmed.at.monotonic > settled.confirmed.at.monotonic + IDLE
    }
}

#[derive(Debug)]
pub(crate) struct Cache {
    entries: HashMap<TenantId, Entry>,
    newcomers: Queue,
    settled: Queue,
    traces: EvictedCatalogs,
    /// For each tenant name, how often a tenant of that name had been erased when its state was last used. A higher
    /// count now means that the cached state belongs to an erased tenant.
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
            bytes: bytes - bytes / TRACES_SHARE,
        };
        Self {
            entries: HashMap::new(),
            newcomers: Queue::default(),
            settled: Queue::default(),
            endings: HashMap::new(),
            traces: EvictedCatalogs::new(bytes / TRACES_SHARE),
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

    /// Returns the newest stored state that this process has seen. If the state was evicted, the result has only the
    /// version and the watermarks.
    pub(crate) fn last_seen(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        match self.entries.get(tenant) {
            Some(Entry { confirmed, .. }) => confirmed.store_error.is_none().then(|| Arc::clone(&confirmed.state)),
            None => self.traces.get(tenant).map(|trace| Arc::new(trace.to_state())),
        }
    }

    /// Caches a state unless a newer one was seen. If the versions are equal, the later confirmation wins.
    pub(crate) fn put(&mut self, tenant: &TenantId, confirmed: ConfirmedState) {
        let is_outdated = match self.entries.get(tenant) {
            Some(Entry { confirmed: old, .. }) => {
                let age = |of: &ConfirmedState| (of.state.version, of.at.monotonic);
                age(old) > age(&confirmed) && old.store_error.is_none()
            }
            None => self.traces.get(tenant).is_some_and(|trace| trace.version > confirmed.state.version),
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
                let used_before = self.traces.remove(tenant).map_or(0, |trace| trace.used);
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
        self.traces.remove(tenant);
    }

    /// Drops the cached state if the tenant has been erased since it was cached. The old state would make the catalog
    /// of a new tenant with the same name look as if it had lost commits.
    pub(crate) fn forget_if_erased(&mut self, tenant: &TenantId, endings: u64) {
        if endings > 0 && self.endings.insert(tenant.clone(), endings) != Some(endings) {
            self.forget(tenant);
        }
    }

    /// Moves the oldest newly cached tenants to the main segment, or evicts them, until the rest fit in their segment.
    /// The newest tenant always stays.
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
            self.traces.insert(tenant, &entry.confirmed.state, entry.used);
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
