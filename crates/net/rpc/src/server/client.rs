//! What the task of a connection shares with the connection's requests.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::progress::SharedProgress;
use crate::bounded_body::BodyBudget;
use crate::caller::LoopbackConnection;
use crate::connection_limit::Slot;
use crate::tls::ListenerTlsAcceptor;
use crate::{CallerAddress, ServerConfig, ServerMetrics};

/// How long an evicted connection is spared after it was opened or used. A request that is on its way arrives in this time.
pub(super) const EVICTION_GRACE: Duration = Duration::from_millis(200);
/// How much longer it is spared for a TLS handshake, a health check, or a request that waits to be admitted.
const EVICTION_GRACE_IN_USE: Duration = Duration::from_secs(3);

/// What all connections of a port share.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) routes: Router,
    pub(super) config: ServerConfig,
    pub(super) bodies: Arc<BodyBudget>,
    pub(super) tls: Option<Arc<ListenerTlsAcceptor>>,
    pub(super) metrics: ServerMetrics,
    /// Ends these connections, each after its running requests.
    pub(super) shutdown: CancellationToken,
}

/// The client of one connection.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) port: Arc<Port>,
    pub(super) address: CallerAddress,
    pub(super) loopback: Option<Arc<LoopbackConnection>>,
    pub(super) slot: Arc<Slot>,
    pub(super) progress: SharedProgress,
    /// Tells an HTTP/2 connection to send GOAWAY.
    pub(super) go_away: Notify,
    /// The monotonic time after which the next request is the last one. `None` if connections are not renewed.
    renew_at: Option<Duration>,
}

impl Client {
    pub(super) fn new(port: Arc<Port>, address: CallerAddress, socket: &TcpStream, slot: Slot) -> Self {
        let clock = &port.metrics.clock;
        let renew_at = port.config.connection_age_max.map(|age_max| {
            // Between half of the age and all of it, so that clients which connected together do not reconnect together.
            let thousandths = 500 + (clock.random() % 501) as u32;
            clock.monotonic().saturating_add(age_max / 1000 * thousandths)
        });
        let loopback = LoopbackConnection::new(address, socket);
        Self {
            port,
            address,
            loopback,
            slot: Arc::new(slot),
            progress: Arc::default(),
            go_away: Notify::new(),
            renew_at,
        }
    }

    pub(super) fn is_due_for_renewal(&self) -> bool {
        self.renew_at.is_some_and(|renew_at| self.port.metrics.clock.monotonic() >= renew_at)
    }

    /// Completes when the connection must be dropped to make room. It gets more time if `is_in_use` says so.
    pub(super) async fn wait_for_eviction(&self, is_in_use: impl Fn() -> bool) {
        self.slot.wait_for_eviction(EVICTION_GRACE).await;
        if is_in_use() {
            self.slot.wait_for_eviction(EVICTION_GRACE_IN_USE).await;
        }
    }
}
