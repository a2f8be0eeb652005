//! The state of each connection of a port, and the three thresholds that apply to their sums. No waiting and no I/O.

use std::collections::HashMap;
use std::time::Duration;

use tokio::sync::watch;

use super::idle::{IdleConnections, IdleSince, TenantKey};

/// An eighth of the port is not available to busy connections, nor to those that a response could close.
const SPARE_DIVISOR: usize = 8;
/// Evictions keep a sixteenth of the port free. They take a moment, and new clients should not have to wait for them.
const FREE_DIVISOR: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ConnectionId(u64);

/// A number of connections and their memory, or a limit on both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) connections: usize,
    pub(super) bytes: usize,
}

impl Usage {
    fn add(&mut self, bytes: usize) {
        self.connections += 1;
        self.bytes += bytes;
    }

    fn subtract(&mut self, bytes: usize) {
        self.connections -= 1;
        self.bytes -= bytes;
    }

    fn without_one_part_in(self, divisor: usize) -> Self {
        let rest = |whole: usize| whole - whole.div_ceil(divisor);
        Self { connections: rest(self.connections), bytes: rest(self.bytes) }
    }

    /// One connection always fits, however small the limit is.
    fn has_reached(self, limit: Self) -> bool {
        self.connections > 0 && (self.connections >= limit.connections || self.bytes >= limit.bytes)
    }

    fn exceeds(self, limit: Self) -> bool {
        self.connections > limit.connections || self.bytes > limit.bytes
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The connection has no request, or only one that is answered at once: a health check or a refusal.
    Idle(IdleSince),
    /// A request of the connection has been admitted.
    Busy,
    /// The connection was told to close.
    Evicted,
}

#[derive(Debug)]
struct Entry {
    phase: Phase,
    tenant: TenantKey,
    bytes: usize,
    eviction: watch::Sender<bool>,
}

/// What is derived from all entries.
#[derive(Debug)]
struct Sums {
    open: Usage,
    /// The open connections that are not evicted.
    staying: Usage,
    busy: Usage,
    idle: IdleConnections<ConnectionId>,
}

impl Sums {
    fn add(&mut self, id: ConnectionId, entry: &Entry) {
        self.open.add(entry.bytes);
        match entry.phase {
            Phase::Idle(since) => self.idle.insert(entry.tenant, since, id),
            Phase::Busy => self.busy.add(entry.bytes),
            Phase::Evicted => return,
        }
        self.staying.add(entry.bytes);
    }

    fn subtract(&mut self, entry: &Entry) {
        self.open.subtract(entry.bytes);
        match entry.phase {
            Phase::Idle(since) => self.idle.remove(entry.tenant, since),
            Phase::Busy => self.busy.subtract(entry.bytes),
            Phase::Evicted => return,
        }
        self.staying.subtract(entry.bytes);
    }
}

#[derive(Debug)]
pub(super) struct Table {
    max: Usage,
    entries: HashMap<ConnectionId, Entry>,
    sums: Sums,
    /// The source of ids and of [`IdleSince`].
    counter: u64,
    /// Since when every new request has found too many busy connections.
    saturated_since: Option<Duration>,
}

impl Table {
    pub(super) fn new(max: Usage) -> Self {
        let none = Usage::default();
        let sums = Sums { open: none, staying: none, busy: none, idle: IdleConnections::new() };
        Self { max, entries: HashMap::new(), sums, counter: 0, saturated_since: None }
    }

    pub(super) fn is_full(&self) -> bool {
        self.sums.open.has_reached(self.max)
    }

    pub(super) fn bytes(&self) -> usize {
        self.sums.open.bytes
    }

    pub(super) fn busy_connections(&self) -> usize {
        self.sums.busy.connections
    }

    /// Adds an idle connection. `eviction` tells it whether it is evicted.
    pub(super) fn insert(&mut self, bytes: usize, eviction: watch::Sender<bool>) -> ConnectionId {
        let number = self.next_number();
        let id = ConnectionId(number);
        let entry = Entry { phase: Phase::Idle(IdleSince(number)), tenant: TenantKey::NONE, bytes, eviction };
        self.sums.add(id, &entry);
        self.entries.insert(id, entry);
        id
    }

    pub(super) fn remove(&mut self, id: ConnectionId) {
        if let Some(entry) = self.entries.remove(&id) {
            self.sums.subtract(&entry);
        }
    }

    /// Like [`try_make_busy`](Self::try_make_busy), for a request's first attempt. On failure, returns since when such attempts have
    /// failed.
    pub(super) fn admit_new_request(
        &mut self,
        id: ConnectionId,
        tenant: TenantKey,
        now: Duration,
    ) -> Result<(), Duration> {
        if self.has_room_for_work() {
            self.saturated_since = None;
        }
        if self.try_make_busy(id, tenant) { Ok(()) } else { Err(*self.saturated_since.get_or_insert(now)) }
    }

    /// Makes the connection busy, unless that would take a spare slot.
    pub(super) fn try_make_busy(&mut self, id: ConnectionId, tenant: TenantKey) -> bool {
        let is_busy = self.entries.get(&id).is_some_and(|entry| entry.phase == Phase::Busy);
        let fits = is_busy || self.has_room_for_work();
        if fits {
            self.make_busy(id, tenant);
        }
        fits
    }

    pub(super) fn make_busy(&mut self, id: ConnectionId, tenant: TenantKey) {
        self.update(id, |entry| {
            entry.phase = Phase::Busy;
            entry.tenant = tenant;
        });
    }

    /// An evicted connection stays evicted.
    pub(super) fn make_idle(&mut self, id: ConnectionId) {
        let since = IdleSince(self.next_number());
        self.update(id, |entry| {
            if entry.phase != Phase::Evicted {
                entry.phase = Phase::Idle(since);
            }
        });
    }

    pub(super) fn set_bytes(&mut self, id: ConnectionId, bytes: usize) {
        self.update(id, |entry| entry.bytes = bytes);
    }

    /// In a crowded port, a connection may stay only if another tenant has more idle ones to give up.
    pub(super) fn may_stay_open(&self, id: ConnectionId) -> bool {
        let Some(entry) = self.entries.get(&id).filter(|entry| entry.phase != Phase::Evicted) else { return false };
        let is_crowded = self.sums.staying.exceeds(self.max.without_one_part_in(SPARE_DIVISOR));
        !(is_crowded && self.sums.idle.would_have_most(entry.tenant))
    }

    /// Evicts idle connections until the others leave some room. Returns how many it has evicted.
    pub(super) fn evict_excess(&mut self) -> u64 {
        let mut count = 0;
        while self.sums.staying.exceeds(self.max.without_one_part_in(FREE_DIVISOR))
            && let Some(id) = self.sums.idle.first()
        {
            self.update(id, |entry| entry.phase = Phase::Evicted);
            count += 1;
        }
        count
    }

    fn has_room_for_work(&self) -> bool {
        !self.sums.busy.has_reached(self.max.without_one_part_in(SPARE_DIVISOR))
    }

    fn update(&mut self, id: ConnectionId, change: impl FnOnce(&mut Entry)) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        self.sums.subtract(entry);
        change(entry);
        self.sums.add(id, entry);
        let is_evicted = entry.phase == Phase::Evicted;
        entry.eviction.send_if_modified(|was_evicted| std::mem::replace(was_evicted, is_evicted) != is_evicted);
    }

    fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }
}
