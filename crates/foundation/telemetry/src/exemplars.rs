//! Stores exemplars. For each histogram bucket, the exemplar is the latest observation that was made during a traced request, with the ID
//! of that trace. It lets a dashboard link a slow request to its trace.
//!
//! The metrics registry does not support exemplars, so they are stored here. The key of an exemplar is the start of its bucket's line in
//! the Prometheus text format. If the scraper accepts OpenMetrics, the exemplar is appended to that line.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex, PoisonError};

use crate::TraceIds;

/// The content type of the output of [`Exemplars::convert_to_open_metrics`].
pub const OPEN_METRICS_CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Maximum number of buckets with an exemplar. Histograms with a fixed set of label values stay far below it.
const LINES_MAX: usize = 10_000;

/// The exemplars of all histograms. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Exemplars(Arc<Mutex<HashMap<String, Exemplar>>>);

#[derive(Clone, Debug)]
struct Exemplar {
    trace: TraceIds,
    value: f64,
    unix_seconds: f64,
}

impl Exemplars {
    /// Records an observation of the histogram `histogram_name`. `labels` must be sorted by name, and `bucket_bounds` are the upper bounds
    /// of its buckets.
    pub fn record_exemplar(
        &self,
        histogram_name: &str,
        labels: &[(&str, &str)],
        bucket_bounds: &[f64],
        value: f64,
        trace: TraceIds,
        unix_seconds: f64,
    ) {
        let line = bucket_line(histogram_name, labels, bucket_bounds.iter().copied().find(|bound| value <= *bound));
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < LINES_MAX || all.contains_key(&line) {
            all.insert(line, Exemplar { trace, value, unix_seconds });
        }
    }

    /// Whether no exemplar has been recorded.
    pub fn is_empty(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Converts the Prometheus text format to OpenMetrics and adds the exemplars. Counters lose `_total` in their `HELP` and `TYPE` lines,
    /// and `# EOF` is appended.
    pub fn convert_to_open_metrics(&self, prometheus_text: &str) -> String {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut out = String::with_capacity(prometheus_text.len() + all.len() * 100);
        let mut help = None;
        for line in prometheus_text.lines() {
            if line.starts_with("# HELP ") {
                // Write the `HELP` line later. The metric name to use in it depends on the `TYPE` line that follows.
                help = Some(line);
                continue;
            }
            if let Some(about) = line.strip_prefix("# TYPE ") {
                let (name, kind) = about.split_once(' ').unwrap_or((about, "unknown"));
                let family = if kind == "counter" { name.strip_suffix("_total") } else { Some(name) };
                // OpenMetrics allows the type `counter` only for names that end in `_total`. Give any other counter the type `unknown`.
                let (family, kind) = family.map_or((name, "unknown"), |family| (family, kind));
                if let Some((_, words)) = help.take().and_then(|help| help["# HELP ".len()..].split_once(' ')) {
                    let _ = writeln!(out, "# HELP {family} {words}");
                }
                let _ = writeln!(out, "# TYPE {family} {kind}");
                continue;
            }
            out.push_str(line);
            if let Some(exemplar) = line.rsplit_once(' ').and_then(|(start, _)| all.get(start)) {
                let Exemplar { trace: TraceIds { trace, span }, value, unix_seconds } = exemplar;
                let _ = write!(out, " # {{trace_id=\"{trace}\",span_id=\"{span}\"}} {value} {unix_seconds:.3}");
            }
            out.push('\n');
        }
        out + "# EOF\n"
    }
}

/// Builds the part of a histogram bucket's line that precedes its count in the Prometheus text format, such as
/// `push_seconds_bucket{le="0.1"}`. A `bound` of `None` is the `+Inf` bucket.
fn bucket_line(name: &str, labels: &[(&str, &str)], bound: Option<f64>) -> String {
    let mut line = format!("{name}_bucket{{");
    for (label, value) in labels {
        let _ = write!(line, "{label}=\"{value}\",");
    }
    let bound = bound.map_or_else(|| "+Inf".to_owned(), |bound| bound.to_string());
    line + &format!("le=\"{bound}\"}}")
}

#[cfg(test)]
mod tests {
    use prometheus::{HistogramOpts, HistogramVec, IntCounter, IntGauge, Registry};

    use super::*;

    #[test]
    fn the_bucket_of_an_observation_names_its_trace() {
        let registry = Registry::new();
        let bounds = [0.5, 1.0];
        let options = HistogramOpts::new("wait_seconds", "How \"long\".").buckets(bounds.to_vec());
        let wait = HistogramVec::new(options, &["method", "route"]).unwrap();
        let served = IntCounter::new("served_total", "Served.").unwrap();
        let odd = IntCounter::new("odd", "Odd.").unwrap();
        let open = IntGauge::new("open_total", "Open.").unwrap();
        registry.register(Box::new(wait.clone())).unwrap();
        registry.register(Box::new(served.clone())).unwrap();
        registry.register(Box::new(odd.clone())).unwrap();
        registry.register(Box::new(open)).unwrap();
        let exemplars = Exemplars::default();
        for (value, trace) in [(0.7, "aa"), (0.8, "bb"), (5.0, "cc")] {
            wait.with_label_values(&["GET", "/x/{*rest}"]).observe(value);
            let ids = TraceIds { trace: trace.to_owned(), span: "01".to_owned() };
            exemplars.record_exemplar(
                "wait_seconds",
                &[("method", "GET"), ("route", "/x/{*rest}")],
                &bounds,
                value,
                ids,
                7.25,
            );
        }
        served.inc();
        let text = exemplars.convert_to_open_metrics(&crate::encode_metrics_as_text(&registry).unwrap());
        assert_eq!(
            text,
            r#"# HELP odd Odd.
# TYPE odd unknown
odd 0
# HELP open_total Open.
# TYPE open_total gauge
open_total 0
# HELP served Served.
# TYPE served counter
served_total 1
# HELP wait_seconds How "long".
# TYPE wait_seconds histogram
wait_seconds_bucket{method="GET",route="/x/{*rest}",le="0.5"} 0
wait_seconds_bucket{method="GET",route="/x/{*rest}",le="1"} 2 # {trace_id="bb",span_id="01"} 0.8 7.250
wait_seconds_bucket{method="GET",route="/x/{*rest}",le="+Inf"} 3 # {trace_id="cc",span_id="01"} 5 7.250
wait_seconds_sum{method="GET",route="/x/{*rest}"} 6.5
wait_seconds_count{method="GET",route="/x/{*rest}"} 3
# EOF
"#
        );
    }
}
