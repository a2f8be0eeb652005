//! The limits and timeouts of a port.

use std::time::Duration;

use crate::{PathPrefix, RequestMemoryPool};

/// The limits and timeouts of a port.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The label `port` of the metrics about connections.
    pub port_name: &'static str,
    /// The maximum number of open connections. Close to it, idle connections make room (docs/design/connections.md).
    pub connections_max: usize,
    /// The maximum memory of all connections, not counting their requests. It has the same effect as `connections_max`.
    pub connections_bytes_max: usize,
    /// The age at which a connection is renewed at the latest, with its next request. `None`: never.
    pub connection_age_max: Option<Duration>,
    /// The maximum number of concurrent requests on one HTTP/2 connection.
    pub streams_max: u32,
    /// The largest HTTP/2 frame that clients may send. A client needs one system call for each frame, and a connection keeps a buffer for
    /// the largest one that it has received.
    pub frame_bytes_max: u32,
    /// How long a connection may take to send the headers of its first or next request, including idle time.
    pub header_read_timeout: Duration,
    /// How long a request may stall in the middle of its body.
    pub body_idle_timeout: Duration,
    /// How long a request may take to send its whole body, even if it never stalls.
    pub body_timeout: Duration,
    /// The memory limit for all requests of the port together, used if `request_pool` is `None`. Above it, requests fail with
    /// `unavailable`.
    pub bodies_bytes_max: usize,
    /// A memory pool that this port shares with other ports.
    pub request_pool: Option<RequestMemoryPool>,
    /// How often an idle HTTP/2 peer is pinged. The connection is closed if the peer does not respond within the same time.
    pub keep_alive_interval: Duration,
    /// How long requests in flight may continue after shutdown has begun.
    pub drain_timeout: Duration,
    /// The maximum size of an RPC message, both before and after decompression, for methods without a limit of their own.
    pub body_bytes_max: usize,
    /// A URL path prefix, such as `/profiles`, under which every route is also served.
    pub path_prefix: PathPrefix,
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self {
            port_name: "public",
            connections_max: 16_384,
            connections_bytes_max: 1 << 30,
            connection_age_max: None,
            streams_max: 1_024,
            frame_bytes_max: 16 << 10,
            header_read_timeout: Duration::from_secs(120),
            body_idle_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(300),
            bodies_bytes_max: 1 << 30,
            request_pool: None,
            keep_alive_interval: Duration::from_secs(30),
            drain_timeout: Duration::from_secs(30),
            body_bytes_max: 1 << 20,
            path_prefix: PathPrefix::default(),
        }
    }
}
