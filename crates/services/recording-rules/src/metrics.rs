//! The metrics of recording rules.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        evaluations: IntCounterVec = "flamelake_rules_evaluations_total",
            "Recording rules evaluated for a window, by outcome: samples, empty, failed.", &["outcome"];
        samples: IntCounterVec = "flamelake_rules_samples_total", "Samples of recording rules, by outcome: sent, refused.", &["outcome"];
        retries: IntCounter = "flamelake_rules_retries_total",
            "Attempts to evaluate or send a window of recording rules that failed and are repeated.";
        skipped_windows: IntCounter = "flamelake_rules_skipped_windows_total",
            "Windows of recording rules that were skipped because they were too old (recording-rules.catch-up).";
        lag_seconds: Gauge = "flamelake_rules_lag_seconds",
            "How long the oldest window of recording rules that this process has not sent is overdue.";
    }
}
