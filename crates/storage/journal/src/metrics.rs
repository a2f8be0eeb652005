//! Metrics of the write-ahead log.

use prometheus::core::Collector;
use prometheus::{Histogram, HistogramOpts, IntCounter, IntGauge, Registry};

/// The log's metrics. Clones share their values.
#[derive(Clone, Debug)]
pub struct JournalMetrics {
    pub(crate) append_seconds: Histogram,
    pub(crate) fsync_seconds: Histogram,
    pub(crate) replay_seconds: Histogram,
    pub(crate) segments: IntCounter,
    pub(crate) bytes: IntCounter,
    pub(crate) damaged_records: IntCounter,
    pub(crate) uncovered_bytes: IntGauge,
    pub(crate) uncovered_bytes_max: IntGauge,
}

impl JournalMetrics {
    /// Creates and registers the metrics. If the registry already has them, the new ones work but are not exported.
    pub fn register(registry: &Registry) -> Self {
        let metrics = Self {
            append_seconds: histogram(
                "flamelake_journal_append_seconds",
                "Time until a push is durable in the log and visible to queries.",
                0.000_25,
            ),
            fsync_seconds: histogram(
                "flamelake_journal_fsync_seconds",
                "Time of one sync of the log to disk.",
                0.000_1,
            ),
            replay_seconds: histogram("flamelake_journal_replay_seconds", "Time to replay one older log.", 0.01),
            segments: counter("flamelake_journal_segments_total", "Segments written to the log."),
            bytes: counter("flamelake_journal_bytes_total", "Bytes written to the log, compressed."),
            damaged_records: counter(
                "flamelake_journal_damaged_records_total",
                "Records of the log that were acknowledged and cannot be read.",
            ),
            uncovered_bytes: gauge("flamelake_journal_uncovered_bytes", "Bytes of the log that are not yet in blocks."),
            uncovered_bytes_max: gauge(
                "flamelake_journal_uncovered_bytes_max",
                "Limit of flamelake_journal_uncovered_bytes.",
            ),
        };
        let all: [Box<dyn Collector>; 8] = [
            Box::new(metrics.append_seconds.clone()),
            Box::new(metrics.fsync_seconds.clone()),
            Box::new(metrics.replay_seconds.clone()),
            Box::new(metrics.segments.clone()),
            Box::new(metrics.bytes.clone()),
            Box::new(metrics.damaged_records.clone()),
            Box::new(metrics.uncovered_bytes.clone()),
            Box::new(metrics.uncovered_bytes_max.clone()),
        ];
        for collector in all {
            // Only "already registered" can happen here.
            let _ = registry.register(collector);
        }
        metrics
    }
}

fn histogram(name: &str, help: &str, first: f64) -> Histogram {
    let buckets = prometheus::exponential_buckets(first, 2.0, 16).expect("positive start and factor");
    Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets)).expect("the name is valid")
}

fn counter(name: &str, help: &str) -> IntCounter {
    IntCounter::new(name, help).expect("the name is valid")
}

fn gauge(name: &str, help: &str) -> IntGauge {
    IntGauge::new(name, help).expect("the name is valid")
}
