//! The request of `/api/v1/compare`.

use flamelake_query_model::function_series::SelfOrTotal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompareRequest {
    /// A profile type ID, or the short name of a kind of profile, such as `memory`.
    pub profile_type: String,
    pub baseline: ComparisonSideRequest,
    pub candidate: ComparisonSideRequest,
    #[serde(default)]
    pub by: SelfOrTotal,
    /// The confidence level of the statistical test. With 0.95, the probability of reporting any change that is only noise is 5 %.
    pub confidence: Option<f64>,
    /// The smallest change to report, as a fraction of the baseline's total.
    pub min_change: Option<f64>,
    /// Maximum number of rows in each list: at most 1,000, or 100,000 with `all_functions`.
    pub limit: Option<usize>,
    /// Whether the baseline and the candidate handled the same load, as in a benchmark. If true, costs are compared directly, without
    /// adjusting for a difference in load.
    #[serde(default)]
    pub same_load: bool,
    /// Whether the response also lists all functions, including those without a statistically significant change.
    #[serde(default)]
    pub all_functions: bool,
    /// The stack filter to apply to both the baseline and the candidate.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub stacks: String,
}

/// Selects the profiles of either the baseline or the candidate of a comparison.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SideRequest")]
pub struct ComparisonSideRequest {
    /// A label selector such as `{version="1"}`. Empty selects all profiles.
    #[serde(default)]
    pub query: String,
    /// Overrides the request's `profile_type` for only the baseline or only the candidate. Both profile types must have the same unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile_type: Option<String>,
    pub from: TimestampOrTimeExpression,
    /// The end of the range. Default: now.
    pub until: Option<TimestampOrTimeExpression>,
    /// Further time ranges to include, after the one given by `from` and `until`. Ranges must not overlap, and at most 400 are allowed in
    /// all. The limit on a query's length applies to each range separately, so you can compare a longer period in pieces.
    #[serde(default)]
    pub more: Vec<TimeRange>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TimeRange {
    pub from: TimestampOrTimeExpression,
    pub until: TimestampOrTimeExpression,
}

/// A time such as `now-1h` or `2026-11-22T15:00:00Z`, or a Unix timestamp.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "Moment")]
pub enum TimestampOrTimeExpression {
    Number(u64),
    Text(String),
}
