//! Exports the default limits and each tenant's overrides as metrics. They are read at every scrape, so they follow a reloaded file.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use flamelake_config::{ByteSize, ConfigKeySpec, ConfigSection as _, ConfigValueType as _, Limits, TenantLimits};
use flamelake_runtime::metrics::{Metric as _, register_metrics_collector};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, Registry};

struct LimitGauges {
    limits: Arc<TenantLimits>,
    defaults: GaugeVec,
    overrides: GaugeVec,
}

/// Registers a gauge for each numeric limit. Durations are in seconds, and switches are 0 or 1.
pub(crate) fn register(limits: &Arc<TenantLimits>, registry: &Registry) {
    let gauges = LimitGauges {
        limits: Arc::clone(limits),
        defaults: GaugeVec::named(
            "flamelake_limits_defaults",
            "Limits of tenants without overrides. Durations are in seconds, switches are 0 or 1.",
            &["limit_name"],
        ),
        overrides: GaugeVec::named(
            "flamelake_limits_overrides",
            "Limits of tenants that differ from the defaults. The tenant can be a pattern, such as `~ns-*`.",
            &["limit_name", "tenant"],
        ),
    };
    register_metrics_collector(registry, Box::new(gauges));
}

/// Returns the name and the value of each numeric limit.
fn numeric_limits(limits: &Limits) -> Vec<(&'static str, f64)> {
    let number = |kind: &str, text: &str| match kind {
        Duration::KIND => Duration::from_text(text).map(|duration| duration.as_secs_f64()),
        bool::KIND => bool::from_text(text).map(|on| f64::from(u8::from(on))),
        ByteSize::KIND => ByteSize::from_text(text).map(|size| size.0 as f64),
        _ => text.parse().ok(),
    };
    static KEYS: LazyLock<Vec<ConfigKeySpec>> = LazyLock::new(Limits::keys);
    let named = KEYS.iter().zip(limits.texts());
    named.filter_map(|(spec, text)| Some((spec.field, number(spec.kind, &text)?))).collect()
}

impl Collector for LimitGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.defaults.desc().into_iter().chain(self.overrides.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let defaults = numeric_limits(self.limits.defaults());
        for (name, number) in &defaults {
            self.defaults.with_label_values(&[*name]).set(*number);
        }
        self.overrides.reset();
        for (tenant, limits) in &self.limits.list_overrides_and_patterns() {
            for own in numeric_limits(limits).into_iter().filter(|own| !defaults.contains(own)) {
                self.overrides.with_label_values(&[own.0, tenant.as_str()]).set(own.1);
            }
        }
        self.defaults.collect().into_iter().chain(self.overrides.collect()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_show_what_differs_from_the_defaults() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "overrides: {a: {ingestion_rate_mb: 20, retention_period: 1h}, b: {ingestion_rate_mb: 4}}";
        std::fs::write(file.path(), text).unwrap();
        let limits = Arc::new(TenantLimits::open(Limits::default(), Some(file.path().to_owned())).unwrap());
        let registry = Registry::new();
        register(&limits, &registry);
        let shown = || {
            let text = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
            let lines = text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned);
            lines.filter(|line| line.contains("ingestion_rate_mb") || line.contains("overrides")).collect::<Vec<_>>()
        };
        let default = r#"flamelake_limits_defaults{limit_name="ingestion_rate_mb"} 4"#;
        let rate = r#"flamelake_limits_overrides{limit_name="ingestion_rate_mb",tenant="a"} 20"#;
        let retention = r#"flamelake_limits_overrides{limit_name="retention_period",tenant="a"} 3600"#;
        assert_eq!(shown(), [default, rate, retention]);
        std::fs::write(file.path(), "overrides: {}").unwrap();
        limits.reload_if_changed().unwrap();
        assert_eq!(shown(), [default]);
    }
}
