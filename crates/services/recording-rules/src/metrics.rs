//! The metrics of recording rules.

use prometheus::{Gauge, IntCounter, IntCounterVec, Opts, Registry};

#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    /// Labelled by outcome.
    pub(crate) evaluations: IntCounterVec,
    /// Labelled by outcome.
    pub(crate) samples: IntCounterVec,
    pub(crate) retries: IntCounter,
    pub(crate) skipped_windows: IntCounter,
    pub(crate) lag_seconds: Gauge,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counters = |name: &str, help: &str| {
            let counters = IntCounterVec::new(Opts::new(name, help), &["outcome"])?;
            registry.register(Box::new(counters.clone()))?;
            Ok::<_, prometheus::Error>(counters)
        };
        let counter = |name: &str, help: &str| {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok::<_, prometheus::Error>(counter)
        };
        let lag_seconds = Gauge::new(
            "flamelake_rules_lag_seconds",
            "How long the oldest window of recording rules that this process has not sent is overdue.",
        )?;
        registry.register(Box::new(lag_seconds.clone()))?;
        Ok(Self {
            evaluations: counters(
                "flamelake_rules_evaluations_total",
                "Recording rules evaluated for a window, by outcome: samples, empty, failed.",
            )?,
            samples: counters(
                "flamelake_rules_samples_total",
                "Samples of recording rules, by outcome: sent, refused.",
            )?,
            retries: counter(
                "flamelake_rules_retries_total",
                "Attempts to evaluate or send a window of recording rules that failed and are repeated.",
            )?,
            skipped_windows: counter(
                "flamelake_rules_skipped_windows_total",
                "Windows of recording rules that were skipped because they were too old (recording-rules.catch-up).",
            )?,
            lag_seconds,
        })
    }
}
