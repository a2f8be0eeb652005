//! A cache of each tenant's last confirmed state, limited in bytes, tenants and blocks (docs/design/catalog.md#the-cache).
//!
//! Background work visits all tenants in turn. If they do not all fit, evicting the least recently used one would evict each tenant just
//! before it is needed. So a tenant is first a *newcomer*, in a small part of the cache. It *settles* in the rest only if there is room, or
//! if it was used twice since a settled tenant was last used.

mod traces;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::Moment;

use self::traces::Traces;
use crate::footprint::{state_bytes, state_bytes_after};
use crate::{CatalogConfig, CatalogError, CatalogState};

/// Newcomers get `1 / NEWCOMERS_SHARE` of each limit.
const NEWCOMERS_SHARE: usize = 32;
/// What is remembered of evicted catalogs (see `traces`) may use `1 / TRACES_SHARE` of the bytes.
const TRACES_SHARE: usize = 8;
/// A settled tenant whose state was not confirmed for this long gives way to any newcomer.
const IDLE: Duration = Duration::from_secs(3600);

/// A state, and when it was last known to be the newest. That time is taken just before the confirming request is sent.
#[derive(Clone, Debug)]
pub(crate) struct ConfirmedState {
    pub(crate) state: Arc<CatalogState>,
    pub(crate) at: Moment,
    /// When a listing last showed that the chain in the bucket still ends where this one does.
    pub(crate) listed_at: Moment,
    /// Set if this is the result of a repair that could not be stored. Queries can use the state, but commits cannot.
    pub(crate) unstored: Option<CatalogError>,
}

impl ConfirmedState {
    /// Wraps a state that was read after a listing at the time `at`.
    pub(crate) fn listed(state: CatalogState, at: Moment) -> Self {
        Self { state: Arc::new(state), at, listed_at: at, unstored: None }
    }
}

/// An amount in each of the units in which the cache is limited.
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

    /// Whether any unit is above `1 / share` of `max`.
    fn exceeds(self, max: Self, share: usize) -> bool {
        self.tenants > max.tenants / share || self.blocks > max.blocks / share || self.bytes > max.bytes / share
    }
}

/// The tenants of one part of the cache, by the tick of their last use.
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
    /// The last use before the tenant was evicted, or 0 if none is known.
    used_before: u64,
    is_settled: bool,
}

impl Entry {
    /// A huge catalog counts as three quarters of the limit. One such catalog thus stays cached, and leaves room for small ones.
    fn size(&self, max: Size) -> Size {
        Size { tenants: 1, blocks: self.confirmed.state.blocks.len(), bytes: self.bytes.min(max.bytes / 4 * 3) }
    }

    /// Whether this newcomer may evict a settled tenant: it was used twice since that one was last used, or that one has long been idle.
    fn displaces(&self, settled: &Self) -> bool {
        self.used_before > settled.used || self.confirmed.at.monotonic > settled.confirmed.at.monotonic + IDLE
    }
}

#[derive(Debug)]
pub(crate) struct Cache {
    entries: HashMap<TenantId, Entry>,
    newcomers: Queue,
    settled: Queue,
    traces: Traces,
    /// For each name, how many of its lives had ended when its state was last used. A higher count means that the tenant was erased since.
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
        let (entries, newcomers, settled, endings) = Default::default();
        Self { entries, newcomers, settled, endings, traces: Traces::new(bytes / TRACES_SHARE), max, tick: 0 }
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

    /// Returns the newest stored state that this process has seen. Of an evicted state, only the version and the watermarks are left.
    pub(crate) fn last_seen(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        match self.entries.get(tenant) {
            Some(Entry { confirmed, .. }) => confirmed.unstored.is_none().then(|| Arc::clone(&confirmed.state)),
            None => self.traces.get(tenant).map(|trace| Arc::new(trace.to_state())),
        }
    }

    /// Caches a state unless a newer one was seen. If the versions are equal, the later confirmation wins.
    pub(crate) fn put(&mut self, tenant: &TenantId, confirmed: ConfirmedState) {
        let is_outdated = match self.entries.get(tenant) {
            Some(Entry { confirmed: old, .. }) => {
                let age = |of: &ConfirmedState| (of.state.version, of.at.monotonic);
                age(old) > age(&confirmed) && old.unstored.is_none()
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

    /// Forgets the state of an earlier life, which would otherwise be evidence that the new catalog has lost commits.
    pub(crate) fn forget_ended(&mut self, tenant: &TenantId, endings: u64) {
        if endings > 0 && self.endings.insert(tenant.clone(), endings) != Some(endings) {
            self.forget(tenant);
        }
    }

    /// Settles or evicts the oldest newcomers until the others fit their share. The newest one always stays.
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
        // The version of an unstored repair was never in the bucket, so it is not evidence of a loss.
        if let Some(entry) = self.remove(tenant).filter(|entry| entry.confirmed.unstored.is_none()) {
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
