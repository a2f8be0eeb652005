//! The process's own telemetry: server logs, traces, metrics and build information. Nothing in this crate is specific to profiles.

mod build_info;
mod config;
mod logfmt;
mod logs;
mod spans;
mod exemplars;
mod metrics;
mod tenants;
mod tenant_labels;
mod problem_gauges;
mod process;

pub use build_info::BuildInfo;
pub use config::TelemetryConfig;
pub use exemplars::{Exemplars, OPEN_METRICS_CONTENT_TYPE};
pub use logs::{TelemetryError, TelemetryGuard, check_config, init_logs_and_traces};
pub use metrics::{encode_metrics_as_text, encode_metrics_hiding_tenants, new_registry};
pub use problem_gauges::set_problems_by_tenant;
pub use spans::{
    EXPORTED_SPAN_TARGET, TraceIds, continue_trace_from_headers, ids_of_span_if_sampled, inject_trace_headers,
};
pub use tenant_labels::{TenantLabels, remove_tenant_series};
pub use tenants::OTHER_TENANTS_LABEL_VALUE;
