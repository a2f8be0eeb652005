//! Calls between Flamelake processes: channels to peers, the version handshake and deadlines.
//!
//! During a rolling upgrade, adjacent versions call each other. The caller states its protocol version, and the server refuses a version
//! that it does not support before it uses the message.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flamelake_config::ByteSize;
use flamelake_model::{ErrorCode, StatusError};
use parking_lot::Mutex;
use tonic::body::Body;
use tonic::metadata::{Ascii, MetadataKey, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tower::util::MapRequest;

use crate::code::{from_grpc_status, to_grpc_status};
use crate::peer_bodies::SentBody;
use crate::tls::{PeerTlsConfig, PeerTlsConnector};

/// The largest HTTP/2 frame between members. Most pushes fit into one, and are then sent with one system call.
pub const PEER_FRAME_BYTES_MAX: u32 = 256 << 10;
/// The protocol version that this program sends.
const PROTOCOL: u32 = 1;
/// The oldest protocol version that this program accepts.
const PROTOCOL_OLDEST: u32 = 1;
const PROTOCOL_HEADER: &str = "flamelake-protocol";

flamelake_config::section! {
    /// Calls between processes: timeouts and limits for the calls within a cluster.
    pub struct PeerConfig {
        /// Timeout for connecting to another process.
        "rpc.connect-timeout" => pub connect_timeout: Duration = Duration::from_secs(2),
        /// How often an idle connection is checked. If there is no answer for the same time again, it is closed.
        "rpc.keep-alive-interval" => pub keep_alive_interval: Duration = Duration::from_secs(10),
        /// Number of connections to each other process.
        "rpc.connections-per-peer" => pub connections_per_peer: usize = 2,
        /// Maximum size of a message between processes. Partial results are sent in pieces of 1 MiB; the limit applies to all pieces
        /// together.
        "rpc.message-bytes-max" => pub message_bytes_max: ByteSize = ByteSize(256 << 20),
        /// Timeout of a push to an ingester.
        "rpc.append-timeout" => pub append_timeout: Duration = Duration::from_secs(30),
        /// Timeout of a query to an ingester or a store-gateway.
        "rpc.query-timeout" => pub query_timeout: Duration = Duration::from_secs(60),
        /// Not needed, because the members of a cluster always authenticate each other. It is accepted so that a cluster can be upgraded
        /// from release 0.8.0, which needs it, with one configuration.
        // Remove in 0.10.0: only members of 0.8.0 read this key.
        "rpc.allow-insecure" => pub allow_insecure: bool = false,
        nested {
            /// The TLS settings for calls between the processes of a cluster.
            pub tls: PeerTlsConfig,
        }
    }
}

/// A channel to another process, for the clients that tonic generates.
pub type PeerChannel = MapRequest<Channel, fn(http::Request<Body>) -> http::Request<Body>>;

/// Channels to other processes by address. Each is opened on first use. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PeerChannels {
    config: Arc<PeerConfig>,
    tls: Option<Arc<PeerTlsConnector>>,
    channels: Arc<Mutex<HashMap<String, Arc<ChannelPool>>>>,
}

#[derive(Debug)]
struct ChannelPool {
    channels: Vec<Channel>,
    next: AtomicUsize,
}

impl PeerChannels {
    /// Creates an empty set of channels. Calls use plain text unless [`with_tls`](Self::with_tls) is called.
    pub fn new(config: PeerConfig) -> Self {
        Self { config: Arc::new(config), tls: None, channels: Arc::default() }
    }

    /// Makes calls use TLS, or plain text for `None`.
    pub fn with_tls(mut self, tls: Option<Arc<PeerTlsConnector>>) -> Self {
        self.tls = tls;
        self
    }

    /// The timeouts and limits of calls.
    pub fn config(&self) -> &PeerConfig {
        &self.config
    }

    /// Returns a channel to `host:port`, which connects lazily and reconnects after a failure. Fails with `invalid_argument` for a
    /// malformed address.
    pub fn channel(&self, address: &str) -> Result<PeerChannel, StatusError> {
        let mut channels = self.channels.lock();
        let pool = match channels.get(address) {
            Some(known) => Arc::clone(known),
            None => {
                let pool = Arc::new(self.open(address)?);
                channels.insert(address.to_owned(), Arc::clone(&pool));
                pool
            }
        };
        let index = pool.next.fetch_add(1, Ordering::Relaxed);
        let channel = pool.channels[index % pool.channels.len()].clone();
        Ok(PeerChannel::new(channel, |request| request.map(|body| Body::new(SentBody::new(body)))))
    }

    /// Closes the channels to all addresses for which `is_member` returns false, because their processes have left the cluster.
    pub fn retain_peers(&self, is_member: impl Fn(&str) -> bool) {
        self.channels.lock().retain(|address, _| is_member(address));
    }

    fn open(&self, address: &str) -> Result<ChannelPool, StatusError> {
        let config = &self.config;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| {
                StatusError::invalid_argument(format!("invalid address {address:?} of another cluster member: {error}"))
            })?
            .connect_timeout(config.connect_timeout)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(config.keep_alive_interval)
            .keep_alive_timeout(config.keep_alive_interval)
            .keep_alive_while_idle(true)
            .max_frame_size(PEER_FRAME_BYTES_MAX)
            .initial_stream_window_size(1 << 20)
            .initial_connection_window_size(4 << 20);
        let channel = |_| match &self.tls {
            None => endpoint.connect_lazy(),
            Some(tls) => {
                let tls = Arc::clone(tls);
                endpoint.connect_with_connector_lazy(tower::service_fn(move |uri| {
                    let tls = Arc::clone(&tls);
                    async move { tls.connect(uri).await }
                }))
            }
        };
        let channels = (0..config.connections_per_peer.clamp(1, 64)).map(channel).collect();
        Ok(ChannelPool { channels, next: AtomicUsize::new(0) })
    }
}

/// Wraps a message in a request with the protocol version, the timeout and the trace context. A zero timeout means no deadline.
pub fn build_peer_request<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(PROTOCOL_HEADER, MetadataValue::from(PROTOCOL));
    if !timeout.is_zero() {
        request.set_timeout(timeout);
    }
    flamelake_telemetry::inject_trace_headers(|name, value| {
        let name = MetadataKey::<Ascii>::from_bytes(name.as_bytes());
        if let (Ok(name), Ok(value)) = (name, MetadataValue::try_from(value)) {
            request.metadata_mut().insert(name, value);
        }
    });
    request
}

/// A request from another Flamelake process whose protocol version is supported.
#[derive(Debug)]
pub struct PeerRequest<T> {
    /// The decoded message.
    pub message: T,
    /// How long the caller waits for the response. `None` if the caller sent no valid `grpc-timeout`.
    pub timeout: Option<Duration>,
}

/// Checks the caller's protocol version, and returns the message and the caller's timeout.
pub fn unpack_peer_request<T>(request: Request<T>) -> Result<PeerRequest<T>, Status> {
    let header = request.metadata().get(PROTOCOL_HEADER).and_then(|value| value.to_str().ok());
    match header.and_then(|text| text.parse::<u32>().ok()) {
        Some(protocol) if (PROTOCOL_OLDEST..=PROTOCOL).contains(&protocol) => {}
        Some(protocol) => {
            return Err(Status::failed_precondition(format!(
                "internal protocol {protocol} is not supported by this process (supported: {PROTOCOL_OLDEST} to {PROTOCOL}): upgrade one version at a time"
            )));
        }
        None => {
            return Err(Status::failed_precondition(format!(
                "header {PROTOCOL_HEADER} is missing: only Flamelake processes call this port"
            )));
        }
    }
    let timeout = request.metadata().get("grpc-timeout").and_then(|value| parse_timeout(value.to_str().ok()?));
    Ok(PeerRequest { message: request.into_inner(), timeout })
}

/// Parses `grpc-timeout`, which the gRPC specification defines as `<digits><unit>`.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number = digits.parse::<u64>().ok().filter(|_| digits.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

/// Runs `work`, and cancels it when the caller's timeout has passed.
pub async fn with_deadline<T>(
    timeout: Option<Duration>,
    work: impl Future<Output = Result<T, StatusError>>,
) -> Result<T, Status> {
    let done = match timeout {
        None => work.await,
        Some(timeout) => tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| {
            Err(StatusError::new(
                ErrorCode::DeadlineExceeded,
                format!("the request did not finish within the caller's timeout of {timeout:?}"),
            ))
        }),
    };
    done.map_err(|error| to_grpc_status(&error))
}

/// Whether the call certainly never left this process, because no connection could be established.
pub fn is_connect_error(call_error: &Status) -> bool {
    use std::io::ErrorKind as Kind;
    let mut cause = std::error::Error::source(call_error);
    while let Some(error) = cause {
        // This includes a name that does not resolve, and a connection or a handshake that times out.
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        if let Some(io) = error.downcast_ref::<std::io::Error>() {
            let kinds =
                [Kind::ConnectionRefused, Kind::HostUnreachable, Kind::NetworkUnreachable, Kind::AddrNotAvailable];
            return kinds.contains(&io.kind());
        }
        cause = error.source();
    }
    false
}

/// Converts the status of a failed call to an error that names the peer. An unreachable peer gives `unavailable`.
pub fn error_from_peer_status(peer_name: &str, status: &Status) -> StatusError {
    let mut error = from_grpc_status(status);
    let is_transport = std::error::Error::source(status).is_some();
    if is_transport && matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal | ErrorCode::Canceled) {
        error.code = ErrorCode::Unavailable;
    }
    error.message = format!("{peer_name}: {}", error.message);
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        let table = [("5S", 5_000), ("250m", 250), ("2M", 120_000), ("1H", 3_600_000), ("3000u", 3)];
        for (text, millis) in table {
            assert_eq!(parse_timeout(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for bad in ["", "S", "5", "5x", "123456789S", "-1S", "é"] {
            assert_eq!(parse_timeout(bad), None, "{bad}");
        }
    }

    #[test]
    fn other_protocols_are_refused_with_the_remedy() {
        let ours = build_peer_request((), Duration::from_secs(3));
        assert_eq!(unpack_peer_request(ours).unwrap().timeout, Some(Duration::from_secs(3)));
        let mut newer = build_peer_request((), Duration::ZERO);
        newer.metadata_mut().insert(PROTOCOL_HEADER, MetadataValue::from(99));
        assert!(unpack_peer_request(newer).unwrap_err().message().contains("one version at a time"));
        assert_eq!(unpack_peer_request(Request::new(())).unwrap_err().code(), tonic::Code::FailedPrecondition);
    }
}
