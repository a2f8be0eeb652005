//! The reference by which a lead or a change points to the profiles that show it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A reference to a set of profiles, which a client turns into a link or a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Destination")]
pub struct ProfileQueryDescription {
    /// The value of `service_name`. Empty for all services.
    pub service: String,
    /// The name of the kind of measurement, such as `cpu` or `memory`.
    pub kind: String,
    /// Additional label matchers, without braces.
    pub labels: String,
    /// Label matchers for the baseline of a comparison. The baseline is the same query with these matchers in place of `labels`. Empty if
    /// the reference is not to a comparison of labels.
    pub baseline: String,
    /// The start of the baseline's time range, if the reference is to a comparison of two times. The baseline then has the same `labels`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline_from_ms: Option<i64>,
    /// The end of the baseline's time range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline_until_ms: Option<i64>,
    /// The stack filter to apply: an expression that selects or trims call stacks, such as `own` for the service's own code.
    pub stacks: String,
    /// The name of the function that the client should point the user to. Empty if the reference is not about one function.
    pub function: String,
    /// The start of the time range, in Unix milliseconds.
    pub from_ms: i64,
    /// The end of the time range, in Unix milliseconds.
    pub until_ms: i64,
}

impl ProfileQueryDescription {
    /// Whether the reference is to a comparison, of labels or of times.
    pub fn is_comparison(&self) -> bool {
        !self.baseline.is_empty() || self.baseline_from_ms.is_some()
    }
}
