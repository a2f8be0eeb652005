//! The process's own telemetry: server logs, traces, metrics and build information. Nothing in this crate is specific to profiles.

mod build_info;
mod config;
mod logfmt;
mod logs;
mod spans;
mod exemplars;
mod metrics;
mod tenants;
mod process;

pub use build_info::BuildInfo;
pub use config::TelemetryConfig;
pub use exemplars::{Exemplars, OPEN_METRICS_CONTENT_TYPE};
pub use logs::{TelemetryError, TelemetryGuard, check_config, init};
pub use metrics::{encode, encode_with_hidden_tenants, new_registry};
pub use spans::{EXPORTED_SPAN_TARGET, TraceIds, continue_trace, exported_trace_ids, inject_trace_headers};
pub use tenants::OTHER_TENANTS;
