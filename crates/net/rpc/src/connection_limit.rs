//! Limits the number and the memory of a port's connections, and decides which one makes room (docs/design/connections.md).
//!
//! Each connection holds a [`Slot`]. Busy connections never get all slots, and any other connection can be evicted. So a new client is
//! always accepted soon, and the server can read its request before it decides whether to serve it.

mod table;
mod idle;

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::StatusError;
use flamelake_runtime::clock::SharedClock;
use http::HeaderValue;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use self::idle::TenantKey;
use self::table::{ConnectionId, Table, Usage};
use crate::metrics::PortMetrics;
use crate::{ServerConfig, ServerMetrics};

/// How long requests wait while the port has no room for another busy connection. After that, they are refused at once, because health
/// checks would otherwise wait behind them in the listen queue.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Who has sent a request, as far as the limit on connections is concerned. The guard stores it in the request's extensions.
#[derive(Clone, Debug)]
pub(crate) enum Requester {
    /// An operator, who is served even if the port is full of busy connections.
    Operator,
    /// Any other client, with its tenant header if the guard has checked one.
    Client(Option<HeaderValue>),
}

/// The connections of one port.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    table: Mutex<Table>,
    /// Signals that a connection has closed or has released memory.
    has_room: Notify,
    /// Signals that a connection is no longer busy.
    has_room_for_work: Notify,
    tenant_hasher: RandomState,
    clock: SharedClock,
    metrics: PortMetrics,
}

impl ConnectionLimit {
    pub(crate) fn new(config: &ServerConfig, metrics: &ServerMetrics) -> Arc<Self> {
        let max = Usage { connections: config.connections_max, bytes: config.connections_bytes_max };
        Arc::new(Self {
            table: Mutex::new(Table::new(max)),
            has_room: Notify::new(),
            has_room_for_work: Notify::new(),
            tenant_hasher: RandomState::new(),
            clock: Arc::clone(&metrics.clock),
            metrics: metrics.of_port(config),
        })
    }

    /// Waits until the port has room for a new connection that takes `bytes` of memory. Only the task that accepts connections calls this.
    pub(crate) async fn acquire(self: &Arc<Self>, bytes: usize) -> Slot {
        if self.table.lock().is_full() {
            self.metrics.waited.inc();
        }
        while self.table.lock().is_full() {
            self.has_room.notified().await;
        }
        let (eviction, is_evicted) = watch::channel(false);
        let id = self.change(|table| table.insert(bytes, eviction));
        Slot { limit: Arc::clone(self), id, is_evicted }
    }

    /// Changes the table, evicts the connections that no longer fit, and wakes those who wait for the room that has become free.
    fn change<T>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        let mut table = self.table.lock();
        let was_full = table.is_full();
        let busy_before = table.busy_connections();
        let result = change(&mut table);
        self.metrics.evicted.inc_by(table.evict_excess());
        self.metrics.memory_bytes.set(table.bytes() as i64);
        if was_full && !table.is_full() {
            self.has_room.notify_one();
        }
        if table.busy_connections() < busy_before {
            self.has_room_for_work.notify_one();
        }
        result
    }
}

/// The place of one connection in its port. Dropping it frees the place.
#[derive(Debug)]
pub(crate) struct Slot {
    limit: Arc<ConnectionLimit>,
    id: ConnectionId,
    is_evicted: watch::Receiver<bool>,
}

impl Slot {
    /// Makes the connection busy, which protects it from eviction until [`end_work`](Self::end_work).
    ///
    /// # Errors
    /// Fails with `unavailable` if too many connections are busy, and stay so for [`WAIT_MAX`].
    pub(crate) async fn begin_work(&self, requester: &Requester) -> Result<(), StatusError> {
        let limit = &self.limit;
        let tenant = match requester {
            Requester::Operator => {
                limit.change(|table| table.make_busy(self.id, TenantKey::NONE));
                return Ok(());
            }
            // Keep only a hash, because a header value would keep the whole buffer of its request alive.
            Requester::Client(Some(header)) => TenantKey(limit.tenant_hasher.hash_one(header)),
            Requester::Client(None) => TenantKey::ANONYMOUS,
        };
        let now = limit.clock.monotonic();
        let Err(saturated_since) = limit.change(|table| table.admit_new_request(self.id, tenant, now)) else {
            return Ok(());
        };
        let wait = (saturated_since + WAIT_MAX).saturating_sub(now);
        if !wait.is_zero() {
            limit.metrics.waited.inc();
            let admitted = async {
                while !limit.change(|table| table.try_make_busy(self.id, tenant)) {
                    limit.has_room_for_work.notified().await;
                }
            };
            if tokio::time::timeout(wait, admitted).await.is_ok() {
                return Ok(());
            }
        }
        limit.metrics.refused.inc();
        Err(StatusError::unavailable(
            "the request was refused, because too many connections of this server are busy: send it again later. The open-file limit and memory.limit set the number of connections",
        ))
    }

    /// Makes the connection idle, as the newest idle one of its tenant.
    pub(crate) fn end_work(&self) {
        self.limit.change(|table| table.make_idle(self.id));
    }

    /// Sets how much memory the connection takes.
    pub(crate) fn set_bytes(&self, bytes: usize) {
        self.limit.change(|table| table.set_bytes(self.id, bytes));
    }

    /// Decides whether the connection may stay open after the current response. Closing it then is better than evicting one later, because
    /// the response tells the client. An eviction can meet a request that is on its way.
    pub(crate) fn may_stay_open(&self) -> bool {
        let may_stay = self.limit.table.lock().may_stay_open(self.id);
        if !may_stay {
            self.limit.metrics.not_kept.inc();
        }
        may_stay
    }

    /// Completes when the connection is evicted, but not before `grace` has passed. If the connection becomes busy in that time, the
    /// eviction is withdrawn.
    pub(crate) async fn wait_for_eviction(&self, grace: Duration) {
        let clock = &self.limit.clock;
        let end_of_grace = clock.monotonic() + grace;
        let mut is_evicted = self.is_evicted.clone();
        // The table keeps the sender for as long as this slot exists.
        while is_evicted.wait_for(|is_evicted| *is_evicted).await.is_ok() {
            let left = end_of_grace.saturating_sub(clock.monotonic());
            if !left.is_zero() {
                clock.sleep(left).await;
            }
            if *is_evicted.borrow() {
                return;
            }
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.limit.change(|table| table.remove(self.id));
    }
}

#[cfg(test)]
mod tests;
