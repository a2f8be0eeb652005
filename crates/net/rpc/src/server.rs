//! The listening socket. It accepts connections, serves HTTP/1.1 and HTTP/2 with or without TLS, and drains the connections on shutdown.

mod connection;
mod reading;
mod request;
mod client;
mod unread_body;
mod stream;
mod progress;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use flamelake_model::{ErrorCode, HasErrorCode};
use flamelake_runtime::memory::MemoryPressure;
use futures::future::BoxFuture;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use self::client::{Client, Port};
use crate::bounded_body::BodyBudget;
use crate::connection_limit::ConnectionLimit;
use crate::tls::{ListenerTlsAcceptor, Revocations};
use crate::{CallerAddress, ServerConfig, ServerMetrics};

/// The pause after a failed accept, which usually means that the process is out of file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The length of the listen queue, which the system lowers to its own maximum. A whole fleet connects at once after a restart, and a client
/// that does not fit into the queue tries again only after a second or more.
const BACKLOG: u32 = 65_535;

/// The wildcard addresses of IPv6 and IPv4.
const ALL_INTERFACES: [IpAddr; 2] = [IpAddr::V6(Ipv6Addr::UNSPECIFIED), IpAddr::V4(Ipv4Addr::UNSPECIFIED)];
/// IPv4 comes first, because every machine has it. Some clients resolve `localhost` only to the address of IPv6.
const LOOPBACK: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// A listening port.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    /// A second socket on the same port, for machines where one socket cannot serve both IPv6 and IPv4.
    other_family: Option<TcpListener>,
    address: SocketAddr,
    config: ServerConfig,
    bodies: Arc<BodyBudget>,
    metrics: ServerMetrics,
    tls: Option<Arc<ListenerTlsAcceptor>>,
}

/// Why a port cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The address is in use, does not belong to this machine, or is not permitted.
    #[error("cannot listen on {address}")]
    Bind {
        /// The address as it was given.
        address: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
}

impl HasErrorCode for ServerError {
    fn code(&self) -> ErrorCode {
        ErrorCode::Unavailable
    }
}

impl Server {
    /// Listens on `host:port`. Port 0 selects a free port.
    pub async fn bind(address: &str, config: ServerConfig, metrics: ServerMetrics) -> Result<Self, ServerError> {
        let error = |source| ServerError::Bind { address: address.to_owned(), source };
        let mut listener = Err(io::Error::new(io::ErrorKind::InvalidInput, "the host name has no address"));
        for resolved in tokio::net::lookup_host(address).await.map_err(error)? {
            listener = listener.or_else(|_| listen(resolved));
        }
        let listener = listener.map_err(error)?;
        Self::from_listener(listener, config, metrics).map_err(error)
    }

    /// Listens on `port` of `host`. An empty host or `::` means all interfaces, and `localhost` the loopback interface, each with
    /// both IPv6 and IPv4.
    pub async fn bind_host(
        host: &str,
        port: u16,
        config: ServerConfig,
        metrics: ServerMetrics,
    ) -> Result<Self, ServerError> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        match host {
            "" | "::" => Self::bind_both(ALL_INTERFACES, port, config, metrics),
            "localhost" => Self::bind_both(LOOPBACK, port, config, metrics),
            host if host.contains(':') => Self::bind(&format!("[{host}]:{port}"), config, metrics).await,
            host => Self::bind(&format!("{host}:{port}"), config, metrics).await,
        }
    }

    /// Listens on `port` at both IP addresses. If the machine does not have the first address, listens only at the second.
    ///
    /// A socket on the IPv6 wildcard address usually serves IPv4 too. The second bind then fails, which is ignored. The second socket is
    /// needed if `net.ipv6.bindv6only` is set.
    fn bind_both(
        [first, second]: [IpAddr; 2],
        port: u16,
        config: ServerConfig,
        metrics: ServerMetrics,
    ) -> Result<Self, ServerError> {
        let error = |ip, source| ServerError::Bind { address: SocketAddr::new(ip, port).to_string(), source };
        let listener = match listen((first, port).into()) {
            Ok(listener) => listener,
            Err(source) if source.kind() == io::ErrorKind::AddrInUse => return Err(error(first, source)),
            Err(cause) => {
                debug!(address = %first, %cause, "cannot listen on this address; using only the other IP version");
                let only = listen((second, port).into()).map_err(|source| error(second, source))?;
                return Self::from_listener(only, config, metrics).map_err(|source| error(second, source));
            }
        };
        let server = Self::from_listener(listener, config, metrics).map_err(|source| error(first, source))?;
        let other_family = listen((second, server.address.port()).into()).ok();
        Ok(Self { other_family, ..server })
    }

    /// Serves an existing listener.
    pub(crate) fn from_listener(
        listener: TcpListener,
        config: ServerConfig,
        metrics: ServerMetrics,
    ) -> io::Result<Self> {
        let own_pool = || metrics.new_request_memory_pool(config.bodies_bytes_max, MemoryPressure::disabled());
        let pool = config.request_pool.clone().unwrap_or_else(own_pool);
        let bodies = BodyBudget::new(pool, config.body_idle_timeout, config.body_timeout);
        let address = listener.local_addr()?;
        Ok(Self { address, listener, other_family: None, config, bodies, metrics, tls: None })
    }

    /// Accepts only TLS connections, or only plain text for `None`.
    pub fn with_tls(mut self, tls: Option<Arc<ListenerTlsAcceptor>>) -> Self {
        self.tls = tls;
        self
    }

    /// The address on which the server listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `shutdown`, then lets requests in flight finish for at most [`ServerConfig::drain_timeout`].
    pub fn run(self, app: Router, shutdown: CancellationToken) -> BoxFuture<'static, ()> {
        // Box the future, so that the HTTP stack is not compiled again in each calling crate.
        Box::pin(self.accept_until(app, shutdown))
    }

    /// Closes each new connection at once, and never returns. Clients would otherwise wait in the listen queue until the server runs.
    pub async fn refuse_connections(&self) {
        loop {
            drop(self.next_connection().await);
        }
    }

    async fn accept_until(self, app: Router, shutdown: CancellationToken) {
        let limit = ConnectionLimit::new(&self.config, &self.metrics);
        let mut connections = JoinSet::new();
        let new_port = || {
            Arc::new(Port {
                routes: app.clone(),
                config: self.config.clone(),
                bodies: Arc::clone(&self.bodies),
                tls: self.tls.clone(),
                metrics: self.metrics.clone(),
                shutdown: shutdown.child_token(),
            })
        };
        let mut revocations = self.tls.as_ref().map_or_else(Revocations::none, |tls| tls.revocations());
        let accept_all = async {
            let mut port = new_port();
            loop {
                let (socket, address) = tokio::select! {
                    accepted = self.next_connection() => accepted,
                    () = revocations.next() => {
                        // The open connections end after their running requests, so that their clients must authenticate again.
                        std::mem::replace(&mut port, new_port()).shutdown.cancel();
                        continue;
                    }
                };
                let slot = limit.acquire(connection::idle_bytes(&port)).await;
                let client = Client::new(Arc::clone(&port), CallerAddress::new(address), &socket, slot);
                while connections.try_join_next().is_some() {}
                connections.spawn(connection::serve(Arc::new(client), socket));
            }
        };
        tokio::select! {
            biased;
            () = shutdown.cancelled() => {}
            () = accept_all => {}
        }
        drop((self.listener, self.other_family));
        let drained =
            tokio::time::timeout(self.config.drain_timeout, async { while connections.join_next().await.is_some() {} });
        if drained.await.is_err() {
            warn!(address = %self.address, connections = connections.len(), "requests in flight were cut off at shutdown, because they did not finish in time");
        }
    }

    async fn next_connection(&self) -> (TcpStream, SocketAddr) {
        loop {
            match self.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => {
                    warn!(address = %self.address, %error, "cannot accept a connection; retrying");
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match &self.other_family {
            None => self.listener.accept().await,
            Some(other) => tokio::select! {
                accepted = self.listener.accept() => accepted,
                accepted = other.accept() => accepted,
            },
        }
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv6() { TcpSocket::new_v6() } else { TcpSocket::new_v4() }?;
    // A restarted server can then bind while the connections of its predecessor are still closing.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use flamelake_runtime::clock::SystemClock;

    use super::*;

    const HERE: [IpAddr; 2] = [IpAddr::V6(Ipv6Addr::LOCALHOST), IpAddr::V4(Ipv4Addr::LOCALHOST)];

    fn bound(addresses: [IpAddr; 2], port: u16) -> Result<Server, ServerError> {
        let metrics = ServerMetrics::register(&prometheus::Registry::new(), SystemClock::shared());
        Server::bind_both(addresses, port, ServerConfig::default(), metrics)
    }

    #[tokio::test]
    async fn both_families_are_served_and_one_where_the_other_is_missing() {
        assert_eq!(ALL_INTERFACES.map(|ip| ip.to_string()), ["::", "0.0.0.0"]);
        // This address is reserved for documentation, so no machine has it.
        let server = bound(["2001:db8::1".parse().unwrap(), HERE[1]], 0).unwrap();
        assert_eq!((server.local_addr().ip(), server.other_family.is_none()), (HERE[1], true));
        let taken = bound([HERE[1], HERE[0]], server.local_addr().port()).unwrap_err();
        assert!(taken.to_string().starts_with("cannot listen on 127.0.0.1:"), "{taken}");

        if TcpListener::bind((HERE[0], 0)).await.is_err() {
            flamelake_testkit::report_skipped_test(
                "both_families_are_served",
                flamelake_testkit::MissingTestPrerequisite::Machine,
                "no IPv6 on the loopback interface",
            );
            return;
        }
        let server = bound(HERE, 0).unwrap();
        // Another process may already use this port in the other address family.
        for ip in HERE.into_iter().take(1 + usize::from(server.other_family.is_some())) {
            let client = TcpStream::connect((ip, server.local_addr().port())).await.unwrap();
            assert_eq!(server.accept().await.unwrap().1, client.local_addr().unwrap());
        }
    }
}
