//! An LRU cache of each tenant's last confirmed state, limited in the number of tenants and blocks.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::SharedClock;

use crate::{CatalogError, CatalogState};

/// A point in time on both clocks. The monotonic clock may stand still while the machine is suspended, and the wall clock may jump.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    monotonic: Duration,
    unix_ns: i64,
}

impl Moment {
    pub(crate) fn now(clock: &SharedClock) -> Self {
        Self { monotonic: clock.monotonic(), unix_ns: clock.unix_nanos() }
    }

    /// Returns the elapsed time according to the clock that advanced more.
    pub(crate) fn elapsed(self, clock: &SharedClock) -> Duration {
        let by_unix = clock.unix_nanos().saturating_sub(self.unix_ns);
        let by_unix = Duration::from_nanos(u64::try_from(by_unix).unwrap_or(0));
        clock.monotonic().saturating_sub(self.monotonic).max(by_unix)
    }
}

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

#[derive(Debug)]
pub(crate) struct Cache {
    entries: HashMap<TenantId, Entry>,
    tenants_max: usize,
    blocks_max: usize,
    blocks: usize,
    tick: u64,
}

#[derive(Debug)]
struct Entry {
    confirmed: ConfirmedState,
    used: u64,
}

impl Cache {
    pub(crate) fn new(tenants_max: usize, blocks_max: usize) -> Self {
        Self { entries: HashMap::new(), tenants_max: tenants_max.max(1), blocks_max, blocks: 0, tick: 0 }
    }

    pub(crate) fn get(&mut self, tenant: &TenantId) -> Option<ConfirmedState> {
        self.tick += 1;
        let entry = self.entries.get_mut(tenant)?;
        entry.used = self.tick;
        Some(entry.confirmed.clone())
    }

    /// Caches a state unless a newer one is cached. If the versions are equal, the later confirmation wins.
    pub(crate) fn put(&mut self, tenant: &TenantId, confirmed: ConfirmedState) {
        self.tick += 1;
        let (version, at) = (confirmed.state.version, confirmed.at.monotonic);
        if let Some(old) = self.entries.get(tenant) {
            let (old_version, old_at) = (old.confirmed.state.version, old.confirmed.at.monotonic);
            if (old_version, old_at) > (version, at) && old.confirmed.unstored.is_none() {
                return;
            }
        }
        self.blocks += confirmed.state.blocks.len();
        let entry = Entry { confirmed, used: self.tick };
        if let Some(old) = self.entries.insert(tenant.clone(), entry) {
            self.blocks -= old.confirmed.state.blocks.len();
        }
        while self.entries.len() > self.tenants_max || (self.blocks > self.blocks_max && self.entries.len() > 1) {
            self.evict();
        }
    }

    pub(crate) fn forget(&mut self, tenant: &TenantId) {
        if let Some(entry) = self.entries.remove(tenant) {
            self.blocks -= entry.confirmed.state.blocks.len();
        }
    }

    fn evict(&mut self) {
        let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.used).map(|(tenant, _)| tenant.clone());
        if let Some(tenant) = oldest {
            self.forget(&tenant);
        }
    }
}
