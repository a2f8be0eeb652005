//! The registry for the metrics of all roles, and its text encoding.

use flamelake_runtime::metrics::{Metric as _, register_metrics_collector};
use prometheus::{Encoder, IntGaugeVec, Registry, TextEncoder};

use crate::process::ProcessCollector;
use crate::{BuildInfo, tenants};

/// Creates a registry with `flamelake_build_info` and the `process_*` metrics.
pub fn new_registry() -> Registry {
    let registry = Registry::new();
    let build = BuildInfo::current();
    let info = IntGaugeVec::named("flamelake_build_info", "1, with the build as labels.", &["version", "revision"]);
    info.with_label_values(&[build.version, build.revision]).set(1);
    register_metrics_collector(&registry, Box::new(info));
    register_metrics_collector(&registry, Box::new(ProcessCollector::new()));
    registry
}

/// Encodes all metrics in the Prometheus text format.
pub fn encode_metrics_as_text(registry: &Registry) -> Result<String, prometheus::Error> {
    encode_metrics_hiding_tenants(registry, &|_| true)
}

/// Like [`encode_metrics_as_text`], for a caller that may see only the tenants for which `is_tenant_shown` is true. The counters of all
/// other tenants are summed under one label value.
pub fn encode_metrics_hiding_tenants(
    registry: &Registry,
    is_tenant_shown: &dyn Fn(&str) -> bool,
) -> Result<String, prometheus::Error> {
    let mut text = Vec::new();
    let mut families = registry.gather();
    tenants::hide(&mut families, is_tenant_shown);
    TextEncoder::new().encode(&families, &mut text)?;
    String::from_utf8(text).map_err(|error| prometheus::Error::Msg(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_is_measured() {
        let text = encode_metrics_as_text(&new_registry()).unwrap();
        for name in
            ["process_resident_memory_bytes", "process_cpu_seconds_total", "process_open_fds", "flamelake_build_info{"]
        {
            assert!(text.lines().any(|line| line.starts_with(name)), "{name} is missing in\n{text}");
        }
    }
}
