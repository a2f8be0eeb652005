//! The value types that all parts of Flamelake share: tenants, labels, selectors, profile types, time, trees, series and queries.
//!
//! This crate has no I/O and no async code. The types for network messages and stored data are in the crates `api`, `block` and `journal`.

mod excerpt;
mod decimal;
mod integers;
pub mod varint;
mod private_details;
mod error_code;
mod tenant;
mod name_pattern;
mod life;
mod time;
mod labels;
pub mod label_meaning;
mod profile_type;
pub mod empty_profile;
mod profile_id;
mod sorted;
pub mod quotes;
pub mod text_repair;
pub mod json_repair;
pub mod selector;
pub mod sample_ids;
pub mod relabel;
pub mod usage_group;
pub mod recording_rule;
pub mod rows;
pub mod tree;
pub mod flamegraph;
pub mod flamegraph_diff;
pub mod top_k;
pub mod process;
pub mod sender;
pub mod series_traits;
pub mod frame_kind;
pub mod package;
pub mod unnamed_frame;
pub mod frame_name;
pub mod java_name;
pub mod source_map;
pub mod dwz;
pub mod stack_filter;
mod selection;
mod result_limits;
pub mod query;
pub mod service_list;
mod answer;
pub mod time_series;
pub mod coverage;
pub mod cpu_claim;
pub mod hourly;
mod function_regex;
pub mod function_series;
pub mod table;
pub mod function_index;
pub mod heatmap;
pub mod merge;

pub use answer::PossiblyIncompleteAnswer;
pub use decimal::multiply_decimal_floor;
pub use error_code::{ErrorCode, HasErrorCode, StatusError};
pub use integers::{FastDivisorForMultiples, greatest_common_divisor};
pub use labels::{Label, LabelInterner, LabelText, Labels, LabelsBuilder, label_name};
pub use life::{TenantLife, TenantLives};
pub use name_pattern::{NamePattern, TenantSelector, TenantSelectorError};
pub use private_details::{error_for_client, hide_private_details, private, text_for_client};
pub use profile_id::ProfileId;
pub use profile_type::{ProfileType, ProfileTypeError, is_gauge_profile_type, is_gauge_series};
pub use tenant::{TenantId, TenantIdError};
pub use time::{
    DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS, SECOND_NS, TimeRange, TimeRangeError, TimestampMs, TimestampNs,
    format_duration_in_words,
};
