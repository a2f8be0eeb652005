//! The rules that are configured for a tenant: relabelling, usage groups with their sampling, and recording rules.
//!
//! The crate `config` reads them, and `distributor` and `recording-rules` apply them.

pub mod relabel;
pub mod usage_group;
pub mod recording_rule;
