//! The listening socket. It accepts connections, serves HTTP/1.1 and HTTP/2 with or without TLS, and drains the connections on shutdown.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use flamelake_model::{ErrorCode, HasErrorCode};
use flamelake_runtime::memory::MemoryPressure;
use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response, StatusCode, Version, header};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use tracing::{debug, warn};

use crate::bounded_body::{BodyBudget, BoundedBody};
use crate::first_bytes::FirstBytesTimeout;
use crate::request_path::{PathPrefix, PrefixMatch, collapse_slashes};
use crate::tls::ListenerTlsAcceptor;
use crate::{CallerAddress, ServerConfig, ServerMetrics, browser};

/// The pause after a failed accept, which usually means that the process is out of file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The flow-control windows of HTTP/2. They are large enough that a push of a few megabytes does not wait for round trips.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// The trailers of a gRPC response. Over HTTP/1.1, only the trailers that the `Trailer` header declares are sent.
const GRPC_TRAILERS: HeaderValue = HeaderValue::from_static("grpc-status, grpc-message, grpc-status-details-bin");

/// The wildcard addresses of IPv6 and IPv4.
const ALL_INTERFACES: [IpAddr; 2] = [IpAddr::V6(Ipv6Addr::UNSPECIFIED), IpAddr::V4(Ipv4Addr::UNSPECIFIED)];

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
        let listener = TcpListener::bind(address).await.map_err(error)?;
        Self::from_listener(listener, config, metrics).map_err(error)
    }

    /// Listens on `port` of `host`. An empty host means all interfaces, with both IPv6 and IPv4.
    pub async fn bind_host(
        host: &str,
        port: u16,
        config: ServerConfig,
        metrics: ServerMetrics,
    ) -> Result<Self, ServerError> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        match host {
            "" => Self::bind_both(ALL_INTERFACES, port, config, metrics).await,
            host if host.contains(':') => Self::bind(&format!("[{host}]:{port}"), config, metrics).await,
            host => Self::bind(&format!("{host}:{port}"), config, metrics).await,
        }
    }

    /// Listens on `port` at both IP addresses. If the machine does not have the first address, listens only at the second.
    ///
    /// A socket on the IPv6 wildcard address usually serves IPv4 too. The second bind then fails, which is ignored. The second socket is
    /// needed if `net.ipv6.bindv6only` is set.
    async fn bind_both(
        [first, second]: [IpAddr; 2],
        port: u16,
        config: ServerConfig,
        metrics: ServerMetrics,
    ) -> Result<Self, ServerError> {
        let error = |ip, source| ServerError::Bind { address: SocketAddr::new(ip, port).to_string(), source };
        let listener = match TcpListener::bind((first, port)).await {
            Ok(listener) => listener,
            Err(source) if source.kind() == io::ErrorKind::AddrInUse => return Err(error(first, source)),
            Err(cause) => {
                debug!(address = %first, %cause, "cannot listen on this address; using only the other IP version");
                let only = TcpListener::bind((second, port)).await.map_err(|source| error(second, source))?;
                return Self::from_listener(only, config, metrics).map_err(|source| error(second, source));
            }
        };
        let server = Self::from_listener(listener, config, metrics).map_err(|source| error(first, source))?;
        let other_family = TcpListener::bind((second, server.address.port())).await.ok();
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

    async fn accept_until(self, app: Router, shutdown: CancellationToken) {
        let permits = Arc::new(Semaphore::new(self.config.connections_max));
        let mut connections = JoinSet::new();
        while let Some((stream, permit)) = self.next_connection(&permits, &shutdown).await {
            while connections.try_join_next().is_some() {}
            connections.spawn(self.connection(stream, permit, app.clone(), shutdown.clone()));
        }
        drop((self.listener, self.other_family));
        let drained =
            tokio::time::timeout(self.config.drain_timeout, async { while connections.join_next().await.is_some() {} });
        if drained.await.is_err() {
            warn!(address = %self.address, connections = connections.len(), "requests in flight were cut off at shutdown, because they did not finish in time");
        }
    }

    /// Waits for a free connection slot and a client. Returns `None` once shutdown has begun.
    async fn next_connection(
        &self,
        permits: &Arc<Semaphore>,
        shutdown: &CancellationToken,
    ) -> Option<(TcpStream, OwnedSemaphorePermit)> {
        let accept = async {
            let permit = Arc::clone(permits).acquire_owned().await.expect("this semaphore is never closed");
            loop {
                match self.accept().await {
                    Ok((stream, _)) => return (stream, permit),
                    Err(error) => {
                        warn!(address = %self.address, %error, "cannot accept a connection; retrying");
                        tokio::time::sleep(ACCEPT_RETRY).await;
                    }
                }
            }
        };
        shutdown.run_until_cancelled(accept).await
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

    fn connection(
        &self,
        stream: TcpStream,
        permit: OwnedSemaphorePermit,
        app: Router,
        shutdown: CancellationToken,
    ) -> impl Future<Output = ()> + Send + use<> {
        let builder = self.builder();
        let guard = self.metrics.connection();
        let failed = self.metrics.handshakes_failed();
        let bodies = Arc::clone(&self.bodies);
        let tls = self.tls.clone();
        let first_bytes_timeout = self.config.header_read_timeout;
        let caller = stream.peer_addr().ok().map(CallerAddress::new);
        let site = Site { routes: app, prefix: self.config.path_prefix.clone() };
        async move {
            // With Nagle's algorithm, a small response could wait for the client's delayed acknowledgement.
            if let Err(error) = stream.set_nodelay(true) {
                debug!(%error, "cannot set TCP_NODELAY on a connection");
            }
            match tls {
                None => serve_http(stream, caller, first_bytes_timeout, builder, site, bodies, shutdown).await,
                Some(tls) => match shutdown.run_until_cancelled(tls.accept(stream)).await {
                    Some(Ok(stream)) => {
                        serve_http(stream, caller, first_bytes_timeout, builder, site, bodies, shutdown).await
                    }
                    Some(Err(error)) => {
                        debug!(%error, "the TLS handshake with a client failed");
                        failed.inc();
                    }
                    None => {}
                },
            }
            drop((guard, permit));
        }
    }

    fn builder(&self) -> auto::Builder<TokioExecutor> {
        let mut builder = auto::Builder::new(TokioExecutor::new());
        builder.http1().timer(TokioTimer::new()).header_read_timeout(self.config.header_read_timeout);
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_concurrent_streams(self.config.streams_max)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .keep_alive_interval(self.config.keep_alive_interval)
            .keep_alive_timeout(self.config.keep_alive_interval);
        builder
    }
}

/// The routes of a port, and the URL path prefix under which they are also served.
#[derive(Clone)]
struct Site {
    routes: Router,
    prefix: PathPrefix,
}

/// Serves all requests of one connection.
async fn serve_http<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    stream: S,
    caller: Option<CallerAddress>,
    first_bytes_timeout: Duration,
    builder: auto::Builder<TokioExecutor>,
    site: Site,
    bodies: Arc<BodyBudget>,
    shutdown: CancellationToken,
) {
    let service = TowerToHyperService::new(tower::service_fn(move |request: Request<Incoming>| {
        serve(site.clone(), caller, Arc::clone(&bodies), request)
    }));
    let connection =
        builder.serve_connection(TokioIo::new(FirstBytesTimeout::new(stream, first_bytes_timeout)), service);
    let mut connection = std::pin::pin!(connection);
    let served = tokio::select! {
        served = connection.as_mut() => served,
        () = shutdown.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = served {
        debug!(%error, "a client connection ended with an error");
    }
}

/// Serves one request. Its body counts against the memory limit until the request is answered.
async fn serve(
    site: Site,
    caller: Option<CallerAddress>,
    bodies: Arc<BodyBudget>,
    request: Request<Incoming>,
) -> Result<Response<Body>, std::convert::Infallible> {
    let share = bodies.share();
    let memory = share.memory().clone();
    let (mut head, body) = request.into_parts();
    let body = BoundedBody::new(body, Arc::clone(&share), head.version, &head.headers);
    // Attach the state of the body to the request, so that the metrics middleware (`measure`) can see whether reading the body failed.
    head.extensions.insert(share);
    if let Some(uri) = collapse_slashes(&head.uri) {
        head.uri = uri;
    }
    // Remove the path prefix before routing and authorisation, so that both see the same path.
    match site.prefix.strip(&head.uri) {
        PrefixMatch::Stripped(uri) => head.uri = uri,
        PrefixMatch::Redirect(location) => return Ok(permanent_redirect(location)),
        PrefixMatch::NoMatch => {}
    }
    if let Some(caller) = caller {
        head.extensions.insert(caller);
    }
    let is_http1 = head.version < Version::HTTP_2;
    let mut response = memory.scope(site.routes.oneshot(Request::from_parts(head, body))).await?;
    if is_http1 && has_grpc_trailers(&response) {
        response.headers_mut().insert(header::TRAILER, GRPC_TRAILERS);
    }
    browser::add_security_headers(response.headers_mut());
    Ok(response)
}

/// Builds a 308 redirect to `location`. It sends a browser from a path prefix such as `/profiles` to `/profiles/`, which the relative URLs
/// of the web UI require.
fn permanent_redirect(location: HeaderValue) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::PERMANENT_REDIRECT;
    response.headers_mut().insert(header::LOCATION, location);
    browser::add_security_headers(response.headers_mut());
    response
}

/// Whether the response ends with HTTP trailers. gRPC-Web sends its trailers in the body instead.
fn has_grpc_trailers(response: &Response<Body>) -> bool {
    let content_type = response.headers().get(header::CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    content_type.starts_with(b"application/grpc") && !content_type.starts_with(b"application/grpc-web")
}

#[cfg(test)]
mod tests {
    use flamelake_runtime::clock::SystemClock;

    use super::*;

    const HERE: [IpAddr; 2] = [IpAddr::V6(Ipv6Addr::LOCALHOST), IpAddr::V4(Ipv4Addr::LOCALHOST)];

    async fn bound(addresses: [IpAddr; 2], port: u16) -> Result<Server, ServerError> {
        let metrics = ServerMetrics::register(&prometheus::Registry::new(), SystemClock::shared());
        Server::bind_both(addresses, port, ServerConfig::default(), metrics).await
    }

    #[tokio::test]
    async fn both_families_are_served_and_one_where_the_other_is_missing() {
        assert_eq!(ALL_INTERFACES.map(|ip| ip.to_string()), ["::", "0.0.0.0"]);
        // This address is reserved for documentation, so no machine has it.
        let server = bound(["2001:db8::1".parse().unwrap(), HERE[1]], 0).await.unwrap();
        assert_eq!((server.local_addr().ip(), server.other_family.is_none()), (HERE[1], true));
        let taken = bound([HERE[1], HERE[0]], server.local_addr().port()).await.unwrap_err();
        assert!(taken.to_string().starts_with("cannot listen on 127.0.0.1:"), "{taken}");

        if TcpListener::bind((HERE[0], 0)).await.is_err() {
            flamelake_testkit::report_skipped_test(
                "both_families_are_served",
                flamelake_testkit::MissingTestPrerequisite::Machine,
                "no IPv6 on the loopback interface",
            );
            return;
        }
        let server = bound(HERE, 0).await.unwrap();
        // Another process may already use this port in the other address family.
        for ip in HERE.into_iter().take(1 + usize::from(server.other_family.is_some())) {
            let client = TcpStream::connect((ip, server.local_addr().port())).await.unwrap();
            assert_eq!(server.accept().await.unwrap().1, client.local_addr().unwrap());
        }
    }
}
