//! Configuration from one YAML file and flags: typed, self-documenting keys, and per-tenant limits.
//!
//! Each crate declares its keys with [`section!`], and the binary combines the sections. This crate does not depend on roles or the network
//! and starts no thread, so the caller must run [`TenantLimits::reload_if_changed`] periodically.

mod key;
mod section;
mod parse;
mod relabel;
mod usage_group;
mod recording_rules;
mod blocked_queries;
mod receivers;
mod receiver_hosts;
mod encryption;
mod byte_size;
mod duration;
mod secret;
mod text_file;
mod word;
mod values;
mod flags;
mod document;
mod yaml;
mod environment;
mod nearest;
mod pyroscope;
mod advice;
mod reference;
mod tenant_prefix;
mod limits;
mod limits_file;
mod tenant_limits;
mod max_nodes;
mod error;

pub use advice::KeyAdvice;
pub use blocked_queries::BlockedQueries;
pub use byte_size::ByteSize;
pub use duration::{format_duration, parse_duration};
pub use encryption::{KmsKeyId, SseType};
pub use environment::EnvVariableSource;
pub use error::{ConfigError, UnknownKey};
pub use flags::{CommandLineFlags, flag_name};
pub use key::{ConfigKeySpec, normalise_key};
pub use limits::{Limits, LimitsSource, SHORTEST_PLAUSIBLE_RETENTION_PERIOD};
pub use max_nodes::FlameGraphNodeLimit;
pub use nearest::find_most_similar;
pub use parse::ConfigValueType;
pub use receiver_hosts::ReceiverHosts;
pub use receivers::ReceiverConfig;
pub use reference::{ConfigOutputMode, render_config_as_yaml, render_config_help, render_config_reference_markdown};
pub use relabel::BuiltInRelabelRulesPosition;
pub use secret::{Secret, mask_url_credentials};
pub use section::ConfigSection;
pub use tenant_limits::{EffectiveLimit, LimitShortName, TenantLimits};
pub use tenant_prefix::TenantPrefix;
pub use text_file::{read_text, trim_blank_lines};
pub use values::{ConfiguredValues, NumberSpellings};
pub use word::CaseInsensitiveKeyword;

/// Helpers for the expansion of [`section!`].
#[doc(hidden)]
pub mod __private {
    pub use crate::section::{join_doc_comment_lines, list_config_key_aliases};
}

#[cfg(test)]
mod tests;
