//! Removes the names of tenants from the metrics if the caller may not see those tenants. How much data a tenant sends is confidential. The
//! totals over all tenants stay correct.

use prometheus::proto::{Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType};

/// The label that holds the tenant.
const TENANT: &str = "tenant";
/// The metric label with the name of a usage group, a group of series that is counted separately. These names must be hidden too, because
/// tenants often name their groups after their services.
const USAGE_GROUP: &str = "usage_group";
/// The label value for all tenants that are not listed by name.
pub const OTHER_TENANTS_LABEL_VALUE: &str = "other";
/// The gauges that count problems. Their alerts must fire even if the tenant is hidden. Other gauges, such as limits, have no useful sum.
const SUMMED_GAUGES: [&str; 4] = [
    "flamelake_compactor_blocks_aside",
    "flamelake_compactor_blocks_kept",
    "flamelake_compactor_sudden_expiry_tenants",
    "flamelake_ingester_flush_failing_tenants",
];

/// Sums the counters, histograms and [`SUMMED_GAUGES`] of hidden tenants under the tenant [`OTHER_TENANTS_LABEL_VALUE`], and drops their
/// other gauges.
pub(crate) fn hide(families: &mut Vec<MetricFamily>, is_shown: &dyn Fn(&str) -> bool) {
    for family in families.iter_mut() {
        let kind = family.get_field_type();
        if kind == MetricType::GAUGE && !SUMMED_GAUGES.contains(&family.name()) {
            family.mut_metric().retain(|metric| tenant_of(metric).is_none_or(is_shown));
        }
        let (hidden, mut kept): (Vec<Metric>, Vec<Metric>) =
            family.take_metric().into_iter().partition(|metric| tenant_of(metric).is_some_and(|name| !is_shown(name)));
        for mut metric in hidden {
            let labels = metric.take_label().into_iter().map(anonymise).collect::<Vec<_>>();
            let same = kept.iter_mut().find(|kept| kept.get_label() == labels);
            match (kind, same) {
                (MetricType::COUNTER, Some(sum)) => {
                    let mut counter = Counter::default();
                    counter.set_value(sum.get_counter().get_value() + metric.get_counter().get_value());
                    sum.set_counter(counter);
                }
                (MetricType::HISTOGRAM, Some(sum)) => {
                    let merged = add_histograms(sum.get_histogram(), metric.get_histogram());
                    sum.set_histogram(merged);
                }
                (MetricType::GAUGE, Some(sum)) => {
                    let mut gauge = Gauge::default();
                    gauge.set_value(sum.get_gauge().get_value() + metric.get_gauge().get_value());
                    sum.set_gauge(gauge);
                }
                (MetricType::COUNTER | MetricType::GAUGE | MetricType::HISTOGRAM, None) => {
                    metric.set_label(labels);
                    kept.push(metric);
                }
                _ => {}
            }
        }
        family.set_metric(kept);
    }
    families.retain(|family| !family.get_metric().is_empty());
}

/// For Prometheus, an empty label is the same as a missing one.
fn tenant_of(metric: &Metric) -> Option<&str> {
    metric.get_label().iter().find(|label| label.name() == TENANT).map(LabelPair::value).filter(|name| !name.is_empty())
}

fn anonymise(mut label: LabelPair) -> LabelPair {
    if [TENANT, USAGE_GROUP].contains(&label.name()) {
        label.set_value(OTHER_TENANTS_LABEL_VALUE.to_owned());
    }
    label
}

/// Adds two histograms. Histograms of one family have the same buckets.
fn add_histograms(a: &Histogram, b: &Histogram) -> Histogram {
    let buckets = a.get_bucket().iter().zip(b.get_bucket()).map(|(a, b)| {
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(a.upper_bound());
        bucket.set_cumulative_count(a.cumulative_count() + b.cumulative_count());
        bucket
    });
    let mut sum = Histogram::default();
    sum.set_bucket(buckets.collect());
    sum.set_sample_count(a.get_sample_count() + b.get_sample_count());
    sum.set_sample_sum(a.get_sample_sum() + b.get_sample_sum());
    sum
}

#[cfg(test)]
mod tests {
    use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts, Registry};

    use crate::{encode_metrics_as_text, encode_metrics_hiding_tenants};

    #[test]
    fn the_usage_groups_of_hidden_tenants_are_hidden() {
        let registry = Registry::new();
        let bytes = IntCounterVec::new(Opts::new("bytes_total", "x"), &["tenant", "usage_group"]).unwrap();
        for (tenant, group) in [("a", "shop"), ("b", "merger"), ("b", "layoffs")] {
            bytes.with_label_values(&[tenant, group]).inc();
        }
        registry.register(Box::new(bytes)).unwrap();
        let shown = encode_metrics_hiding_tenants(&registry, &|tenant| tenant == "a").unwrap();
        let lines: Vec<&str> = shown.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            lines,
            [r#"bytes_total{tenant="a",usage_group="shop"} 1"#, r#"bytes_total{tenant="other",usage_group="other"} 2"#]
        );
    }

    #[test]
    fn the_problems_of_hidden_tenants_still_count() {
        let registry = Registry::new();
        let problems = IntGaugeVec::new(Opts::new(super::SUMMED_GAUGES[0], "x"), &["tenant"]).unwrap();
        for (tenant, count) in [("a", 1), ("b", 2)] {
            problems.with_label_values(&[tenant]).set(count);
        }
        registry.register(Box::new(problems)).unwrap();
        let shown = encode_metrics_hiding_tenants(&registry, &|_| false).unwrap();
        assert!(shown.ends_with("gauge\nflamelake_compactor_blocks_aside{tenant=\"other\"} 3\n"), "{shown}");
    }

    #[test]
    fn hidden_tenants_are_added_up() {
        let registry = Registry::new();
        let pushed = IntCounterVec::new(Opts::new("pushed_total", "x"), &["reason", "tenant"]).unwrap();
        let took = HistogramVec::new(HistogramOpts::new("took", "x").buckets(vec![1.0]), &["tenant"]).unwrap();
        let limit = IntGaugeVec::new(Opts::new("limit", "x"), &["tenant"]).unwrap();
        let up = IntGaugeVec::new(Opts::new("up", "x"), &["role"]).unwrap();
        up.with_label_values(&["all"]).set(1);
        for (tenant, number) in [("a", 1), ("b", 2), ("c", 4)] {
            pushed.with_label_values(&["late", tenant]).inc_by(number);
            took.with_label_values(&[tenant]).observe(number as f64);
            limit.with_label_values(&[tenant]).set(7);
        }
        pushed.with_label_values(&["early", "b"]).inc_by(8);
        registry.register(Box::new(pushed)).unwrap();
        registry.register(Box::new(took)).unwrap();
        registry.register(Box::new(limit)).unwrap();
        registry.register(Box::new(up)).unwrap();
        let lines = |text: String| text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>().join("\n");
        let expected = r#"limit{tenant="a"} 7
pushed_total{reason="late",tenant="a"} 1
pushed_total{reason="early",tenant="other"} 8
pushed_total{reason="late",tenant="other"} 6
took_bucket{tenant="a",le="1"} 1
took_bucket{tenant="a",le="+Inf"} 1
took_sum{tenant="a"} 1
took_count{tenant="a"} 1
took_bucket{tenant="other",le="1"} 0
took_bucket{tenant="other",le="+Inf"} 2
took_sum{tenant="other"} 6
took_count{tenant="other"} 2
up{role="all"} 1"#;
        assert_eq!(lines(encode_metrics_hiding_tenants(&registry, &|tenant| tenant == "a").unwrap()), expected);
        assert_eq!(
            encode_metrics_hiding_tenants(&registry, &|_| true).unwrap(),
            encode_metrics_as_text(&registry).unwrap()
        );
        let nobody = encode_metrics_hiding_tenants(&registry, &|_| false).unwrap();
        assert!(
            !nobody.contains("limit") && nobody.contains(r#"pushed_total{reason="late",tenant="other"} 7"#),
            "{nobody}"
        );
    }
}
