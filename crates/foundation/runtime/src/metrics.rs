//! Declares and registers Prometheus metrics.
//!
//! Metric names are literals, so an invalid name is a bug and panics. A failed registration does not stop the process: a metric whose name
//! is already registered still works but is not exported, and a warning is logged.

use prometheus::core::Collector;
use prometheus::{
    Counter, Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
    Registry,
};

/// Declares a struct of metrics, with a function `register` that creates it. Label names and buckets are optional.
///
/// ```text
/// metrics! {
///     pub(crate) struct Metrics {
///         seconds: HistogramVec = "push_seconds", "Time of a push.", &["outcome"], buckets vec![0.1, 1.0];
///     }
/// }
/// ```
#[macro_export]
macro_rules! metrics {
    ($(#[$doc:meta])* $vis:vis struct $set:ident {
        $($field:ident: $kind:ident = $name:literal, $help:literal $(, &[$($label:literal),*])? $(, buckets $buckets:expr)?;)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        $vis struct $set {
            $(pub(crate) $field: prometheus::$kind,)*
        }

        impl $set {
            /// Creates the metrics and adds them to `registry`. Clones of the returned struct update the same metrics.
            $vis fn register(registry: &prometheus::Registry) -> Self {
                Self {
                    $($field: {
                        let options = prometheus::HistogramOpts::new($name, $help)$(.buckets($buckets))?;
                        $crate::metrics::Metric::exported_to($crate::metrics::Metric::from_options(options, &[$($($label),*)?]), registry)
                    },)*
                }
            }
        }
    };
}

/// A counter, gauge or histogram, with or without labels.
pub trait Metric: Collector + Clone + 'static {
    /// Creates the metric. It ignores buckets and labels if its kind does not have them.
    fn from_options(options: HistogramOpts, labels: &[&str]) -> Self;

    /// Creates a metric that is not exported yet.
    fn named(name: &str, help: &str, labels: &[&str]) -> Self {
        Self::from_options(HistogramOpts::new(name, help), labels)
    }

    /// Adds the metric to `registry`, so that it appears in `/metrics`, and returns it.
    fn exported_to(self, registry: &Registry) -> Self {
        register_metrics_collector(registry, Box::new(self.clone()));
        self
    }
}

macro_rules! create {
    ($($kind:ty),* => |$options:ident, $labels:pat_param| $create:expr) => {
        $(impl Metric for $kind {
            fn from_options($options: HistogramOpts, $labels: &[&str]) -> Self {
                $create.expect("the literal name, labels and buckets of a metric are valid")
            }
        })*
    };
}

create!(Counter, IntCounter, Gauge, IntGauge => |options, _| Self::with_opts(options.common_opts));
create!(IntCounterVec, GaugeVec, IntGaugeVec => |options, labels| Self::new(options.common_opts, labels));
create!(Histogram => |options, _| Self::with_opts(options));
create!(HistogramVec => |options, labels| Self::new(options, labels));

/// Adds a collector to `registry`, so that its metrics appear in `/metrics`. If that fails, it logs a warning.
pub fn register_metrics_collector(registry: &Registry, collector: Box<dyn Collector>) {
    let metric = collector.desc().first().map(|desc| desc.fq_name.clone());
    if let Err(error) = registry.register(collector) {
        tracing::warn!(metric, %error, "cannot export a metric, so it is missing from /metrics");
    }
}

/// Returns the upper bounds of `count` buckets, of which each is `factor` times the one before.
pub fn exponential_buckets(first: f64, factor: f64, count: usize) -> Vec<f64> {
    std::iter::successors(Some(first), |bound| Some(bound * factor)).take(count).collect()
}

/// Initialises the counter to 0 for each of these values of its only label, so that Prometheus sees the first event as an increase.
pub fn init_counters_to_zero(counters: &IntCounterVec, label_values: &[&str]) {
    for value in label_values {
        drop(counters.with_label_values(&[value]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    metrics! {
        struct Metrics {
            pushes: IntCounter = "pushes_total", "Pushes.";
            seconds: HistogramVec = "push_seconds", "Time.", &["outcome"], buckets exponential_buckets(0.5, 4.0, 2);
        }
    }

    #[test]
    fn the_first_registration_of_a_name_is_exported() {
        let registry = Registry::new();
        let [first, second] = [(); 2].map(|()| Metrics::register(&registry));
        first.pushes.inc();
        second.pushes.inc_by(5);
        first.seconds.with_label_values(&["ok"]).observe(1.0);
        let text = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        for line in ["pushes_total 1", r#"push_seconds_bucket{outcome="ok",le="2"} 1"#] {
            assert!(text.lines().any(|found| found == line), "{text}");
        }
    }
}
