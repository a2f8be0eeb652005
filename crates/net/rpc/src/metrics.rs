//! The metrics of ports and their requests.

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::metrics::{exponential_buckets, init_counters_to_zero};
use flamelake_telemetry::Exemplars;
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Registry};

use crate::{RequestMemoryPool, ServerConfig};

pub(crate) const DURATION_SECONDS: [f64; 14] =
    [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0];

flamelake_runtime::metrics! {
    pub(crate) struct Values {
        duration: HistogramVec = "flamelake_request_duration_seconds",
            "Time until the response to a request begins. A request that its client has abandoned has the status 499.",
            &["method", "route", "status_code"], buckets DURATION_SECONDS.to_vec();
        request_bytes: HistogramVec = "flamelake_request_message_bytes", "Size of request bodies as sent.",
            &["method", "route"], buckets exponential_buckets(1024.0, 4.0, 10);
        response_bytes: HistogramVec = "flamelake_response_message_bytes", "Size of response bodies as sent.",
            &["method", "route"], buckets exponential_buckets(1024.0, 4.0, 10);
        inflight: IntGaugeVec = "flamelake_inflight_requests", "Requests that have not been answered yet.", &["method", "route"];
        connections: IntGauge = "flamelake_tcp_connections", "Open connections.";
        connections_max: IntGaugeVec = "flamelake_tcp_connections_max",
            "Maximum number of connections of a port, which follows from the open-file limit.", &["port"];
        connection_memory: IntGaugeVec = "flamelake_tcp_connections_memory_bytes",
            "Memory that is counted for the connections of a port, without their requests.", &["port"];
        connection_memory_max: IntGaugeVec = "flamelake_tcp_connections_memory_bytes_max",
            "Limit of flamelake_tcp_connections_memory_bytes, which follows from memory.limit.", &["port"];
        connections_limited: IntCounterVec = "flamelake_tcp_connections_limited_total",
            "Effects of a port's limits on connections: not_kept = a connection was closed with its response, evicted = an idle one was told to close, waited = a client waited for room, refused = a request got 503.",
            &["port", "effect"];
        panics: IntCounter = "flamelake_panics_total", "Requests whose handler panicked.";
        handshakes_failed: IntCounter = "flamelake_tls_handshakes_failed_total",
            "Connections to a port with TLS that were closed before a request: no TLS, no trusted certificate, or too slow.";
        request_memory: IntGauge = "flamelake_request_memory_bytes",
            "Memory used by requests: their bodies, decompressed data and decoded messages.";
        request_memory_max: IntGauge = "flamelake_request_memory_bytes_max",
            "Limit of flamelake_request_memory_bytes (server.request-bodies-bytes-max).";
        memory_refusals: IntCounterVec = "flamelake_memory_refusals_total",
            "Requests refused because of memory, by limit: request = this request alone is too large, requests = all requests together are, process = the process is close to memory.limit.",
            &["bound"];
    }
}

/// The metrics of all ports of a process. Clones share them.
#[derive(Clone, Debug)]
pub struct ServerMetrics {
    pub(crate) clock: SharedClock,
    pub(crate) exemplars: Exemplars,
    pub(crate) values: Values,
}

impl ServerMetrics {
    /// Registers the metrics.
    pub fn register(registry: &Registry, clock: SharedClock) -> Self {
        let values = Values::register(registry);
        init_counters_to_zero(&values.memory_refusals, &["request", "requests", "process"]);
        Self { clock, exemplars: Exemplars::default(), values }
    }

    /// Records the trace IDs of requests in `exemplars`.
    pub fn with_exemplars(mut self, exemplars: Exemplars) -> Self {
        self.exemplars = exemplars;
        self
    }

    /// Creates a memory pool for the requests of one or several ports. The pool refuses all reservations while `pressure` reports that the
    /// process is close to its memory limit.
    pub fn new_request_memory_pool(&self, bytes_max: usize, pressure: MemoryPressure) -> RequestMemoryPool {
        self.values.request_memory_max.set(i64::try_from(bytes_max).unwrap_or(i64::MAX));
        RequestMemoryPool::new(
            bytes_max,
            pressure,
            self.values.request_memory.clone(),
            self.values.memory_refusals.clone(),
        )
    }

    /// Exports the limits of a port, and returns its other metrics.
    pub(crate) fn of_port(&self, config: &ServerConfig) -> PortMetrics {
        let port = config.port_name;
        let export = |gauges: &IntGaugeVec, max: usize| {
            gauges.with_label_values(&[port]).set(i64::try_from(max).unwrap_or(i64::MAX));
        };
        export(&self.values.connections_max, config.connections_max);
        export(&self.values.connection_memory_max, config.connections_bytes_max);
        let effect = |name| self.values.connections_limited.with_label_values(&[port, name]);
        PortMetrics {
            memory_bytes: self.values.connection_memory.with_label_values(&[port]),
            not_kept: effect("not_kept"),
            evicted: effect("evicted"),
            waited: effect("waited"),
            refused: effect("refused"),
        }
    }

    pub(crate) fn panics(&self) -> IntCounter {
        self.values.panics.clone()
    }

    pub(crate) fn handshakes_failed(&self) -> IntCounter {
        self.values.handshakes_failed.clone()
    }

    pub(crate) fn connection(&self) -> GaugeGuard {
        GaugeGuard::new(self.values.connections.clone())
    }
}

/// The metrics about the connections of one port.
#[derive(Debug)]
pub(crate) struct PortMetrics {
    pub(crate) memory_bytes: IntGauge,
    pub(crate) not_kept: IntCounter,
    pub(crate) evicted: IntCounter,
    pub(crate) waited: IntCounter,
    pub(crate) refused: IntCounter,
}

/// Increments a gauge, and decrements it again when dropped.
#[derive(Debug)]
pub(crate) struct GaugeGuard(IntGauge);

impl GaugeGuard {
    pub(crate) fn new(gauge: IntGauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
