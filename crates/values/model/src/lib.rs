//! The basic types that all parts of Flamelake share: tenants, labels, selectors, profile types, time, rows and errors.
//!
//! An edit here rebuilds nearly every crate, so a type that only some crates need belongs elsewhere. This crate has no I/O and no async
//! code. The types for network messages and stored data are in the crates `api`, `block` and `journal`.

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
pub mod quotes;
pub mod text_repair;
pub mod json_repair;
pub mod selector;
pub mod sample_ids;
pub mod rows;
pub mod row_origin;
pub mod process;
pub mod sender;
pub mod series_properties;
mod answer;
pub mod reported_cpu_time;
pub mod push_summary;
pub mod hourly;
pub mod function_selector;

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
