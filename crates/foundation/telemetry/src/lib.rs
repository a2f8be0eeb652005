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
pub use exemplars::{Exemplars, OPEN_METRICS};
pub use logs::{TelemetryError, TelemetryGuard, check, init};
pub use metrics::{encode, encode_for, new_registry};
pub use spans::{SPAN, TraceIds, continue_trace, exported_trace_ids, trace_headers};
pub use tenants::OTHER_TENANTS;
