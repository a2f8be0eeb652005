//! The metrics of ports and their requests.

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_telemetry::Exemplars;
use prometheus::{HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

use crate::RequestPool;

pub(crate) const DURATION_SECONDS: [f64; 14] =
    [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0];

/// The metrics of all ports of a process. Clones share them.
#[derive(Clone, Debug)]
pub struct ServerMetrics {
    pub(crate) clock: SharedClock,
    pub(crate) exemplars: Exemplars,
    pub(crate) duration: HistogramVec,
    pub(crate) request_bytes: HistogramVec,
    pub(crate) response_bytes: HistogramVec,
    pub(crate) inflight: IntGaugeVec,
    pub(crate) connections: IntGauge,
    pub(crate) panics: IntCounter,
    pub(crate) handshakes_failed: IntCounter,
    pub(crate) request_memory: IntGauge,
    pub(crate) request_memory_max: IntGauge,
    pub(crate) memory_refusals: IntCounterVec,
}

impl ServerMetrics {
    /// Registers the metrics. Fails if one of them is already registered.
    pub fn register(registry: &Registry, clock: SharedClock) -> Result<Self, prometheus::Error> {
        let bytes = prometheus::exponential_buckets(1024.0, 4.0, 10)?;
        let metrics = Self {
            clock,
            exemplars: Exemplars::default(),
            duration: HistogramVec::new(
                HistogramOpts::new(
                    "flamelake_request_duration_seconds",
                    "Time until the response to a request begins.",
                )
                .buckets(DURATION_SECONDS.to_vec()),
                &["method", "route", "status_code"],
            )?,
            request_bytes: HistogramVec::new(
                HistogramOpts::new("flamelake_request_message_bytes", "Size of request bodies as sent.")
                    .buckets(bytes.clone()),
                &["method", "route"],
            )?,
            response_bytes: HistogramVec::new(
                HistogramOpts::new("flamelake_response_message_bytes", "Size of response bodies as sent.")
                    .buckets(bytes),
                &["method", "route"],
            )?,
            inflight: IntGaugeVec::new(
                Opts::new("flamelake_inflight_requests", "Requests that have not been answered yet."),
                &["method", "route"],
            )?,
            connections: IntGauge::new("flamelake_tcp_connections", "Open connections.")?,
            panics: IntCounter::new("flamelake_panics_total", "Requests whose handler panicked.")?,
            handshakes_failed: IntCounter::new(
                "flamelake_tls_handshakes_failed_total",
                "Connections to a port with TLS that were closed before a request: no TLS, no trusted certificate, or too slow.",
            )?,
            request_memory: IntGauge::new(
                "flamelake_request_memory_bytes",
                "Memory used by requests: their bodies, decompressed data and decoded messages.",
            )?,
            request_memory_max: IntGauge::new(
                "flamelake_request_memory_bytes_max",
                "Limit of flamelake_request_memory_bytes (server.request-bodies-bytes-max).",
            )?,
            memory_refusals: IntCounterVec::new(
                Opts::new(
                    "flamelake_memory_refusals_total",
                    "Requests refused because of memory, by limit: request = this request alone is too large, requests = all requests together are, process = the process is close to memory.limit.",
                ),
                &["bound"],
            )?,
        };
        for bound in ["request", "requests", "process"] {
            metrics.memory_refusals.with_label_values(&[bound]);
        }
        registry.register(Box::new(metrics.duration.clone()))?;
        registry.register(Box::new(metrics.request_bytes.clone()))?;
        registry.register(Box::new(metrics.response_bytes.clone()))?;
        registry.register(Box::new(metrics.inflight.clone()))?;
        registry.register(Box::new(metrics.connections.clone()))?;
        registry.register(Box::new(metrics.panics.clone()))?;
        registry.register(Box::new(metrics.handshakes_failed.clone()))?;
        registry.register(Box::new(metrics.request_memory.clone()))?;
        registry.register(Box::new(metrics.request_memory_max.clone()))?;
        registry.register(Box::new(metrics.memory_refusals.clone()))?;
        Ok(metrics)
    }

    /// Records the trace IDs of requests in `exemplars`.
    pub fn with_exemplars(mut self, exemplars: Exemplars) -> Self {
        self.exemplars = exemplars;
        self
    }

    /// Creates a memory pool for the requests of one or several ports. It grants nothing while the process is under `pressure`.
    pub fn request_pool(&self, bytes_max: usize, pressure: MemoryPressure) -> RequestPool {
        self.request_memory_max.set(i64::try_from(bytes_max).unwrap_or(i64::MAX));
        RequestPool::new(bytes_max, pressure, self.request_memory.clone(), self.memory_refusals.clone())
    }

    pub(crate) fn panics(&self) -> IntCounter {
        self.panics.clone()
    }

    pub(crate) fn handshakes_failed(&self) -> IntCounter {
        self.handshakes_failed.clone()
    }

    pub(crate) fn connection(&self) -> GaugeGuard {
        GaugeGuard::new(self.connections.clone())
    }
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
