//! Metrics of the write-ahead log.

use flamelake_runtime::metrics::exponential_buckets;

flamelake_runtime::metrics! {
    /// The log's metrics.
    pub struct JournalMetrics {
        append_seconds: Histogram = "flamelake_journal_append_seconds", "Time until a push is durable in the log and visible to queries.",
            buckets exponential_buckets(0.000_25, 2.0, 16);
        fsync_seconds: Histogram = "flamelake_journal_fsync_seconds", "Time of one sync of the log to disk.",
            buckets exponential_buckets(0.000_1, 2.0, 16);
        replay_seconds: Histogram = "flamelake_journal_replay_seconds", "Time to replay one older log.",
            buckets exponential_buckets(0.01, 2.0, 16);
        segments: IntCounter = "flamelake_journal_segments_total", "Segments written to the log.";
        bytes: IntCounter = "flamelake_journal_bytes_total", "Bytes written to the log, compressed.";
        damaged_records: IntCounter = "flamelake_journal_damaged_records_total",
            "Records of the log that were acknowledged and cannot be read.";
        uncovered_bytes: IntGauge = "flamelake_journal_uncovered_bytes", "Bytes of the log that are not yet in blocks.";
        uncovered_bytes_max: IntGauge = "flamelake_journal_uncovered_bytes_max", "Limit of flamelake_journal_uncovered_bytes.";
    }
}
