//! What became of pushes, and what they cost.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of a successful request. The response has a body only if something was skipped or needs a warning.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IngestResponse {
    /// The number of stored profiles.
    pub stored: usize,
    /// Messages about skipped profiles and skipped parts of profiles.
    pub skipped: Vec<String>,
    /// Messages about stored profiles whose values or times are easily misread.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusalList<R = String> {
    /// The last 100, newest first.
    pub discarded: Vec<Refusal<R>>,
    /// Those of the last hour by service and reason, newest first.
    #[serde(default)]
    pub recent: Vec<RefusalSummary>,
    /// How many distributors did not answer, so that their part is missing.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distributors_missing: usize,
}

/// Profiles that were not stored as they were sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refusal<R = String> {
    pub time_ms: i64,
    /// That of the metric `flamelake_discarded_profiles_total`.
    pub reason: R,
    pub service_name: String,
    pub profiles: u64,
    pub bytes: u64,
    pub message: String,
}

/// The recent refusals of one service for one reason, with the time and message of the latest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusalSummary {
    pub time_ms: i64,
    pub reason: String,
    /// Empty if the server could not tell.
    pub service_name: String,
    pub outcome: PushOutcome,
    pub profiles: u64,
    pub message: String,
    pub remedy: String,
}

/// What became of the profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PushOutcome {
    /// The push failed.
    Refused,
    /// The push succeeded, but the profiles were not stored.
    Dropped,
    /// The profiles were stored, but not entirely as they were sent.
    Stored,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CostList {
    /// Most bytes first. Those beyond 10,000 are added up as `other`.
    pub services: Vec<Cost>,
    /// How many distributors did not answer, so that their part is missing.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distributors_missing: usize,
}

/// The totals of one service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    pub service_name: String,
    /// Profiles that were passed on to ingesters.
    pub profiles: u64,
    /// Uncompressed bytes, including labels.
    pub bytes: u64,
    /// Samples after normalisation.
    pub samples: u64,
    /// Decoding time, summed over all threads.
    pub decode_seconds: f64,
}

/// What tenants push at present.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Cardinality {
    pub services: ActiveCount,
    pub series: ActiveCount,
    /// Further series that differ only by labels of threads and details, such as `thread.id`.
    pub thread_series: usize,
    /// Series that have only empty profiles.
    pub empty_series: usize,
    /// The first 256 names of labels, most values first.
    pub labels: Vec<LabelCount>,
    /// How many distributors did not answer, so that their part is missing.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distributors_missing: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActiveCount {
    pub active: usize,
    /// If it is 0, there is no limit, and counting stops at 2,000,000.
    pub limit: usize,
}

/// The number of values of one label, with those that were refused or left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LabelCount {
    pub name: String,
    pub values: u64,
    /// Numbers above 10,000 are estimates, typically within 2 %.
    pub is_estimate: bool,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}
