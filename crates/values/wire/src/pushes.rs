//! Responses that report whether pushed profiles were stored, and how many resources they used.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The response to a successful push. It has a body only if the server skipped some data or has a warning.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IngestResponse {
    /// The number of stored profiles.
    pub stored: usize,
    /// Messages about skipped profiles and skipped parts of profiles.
    pub skipped: Vec<String>,
    /// Warnings about profiles that were stored, but whose values or times may not mean what the sender expects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusalList<Reason = String> {
    /// The last 100 cases in which profiles were refused, dropped or changed, newest first.
    pub discarded: Vec<Refusal<Reason>>,
    /// The refusals of the last hour, summarised by service and reason, newest first.
    #[serde(default)]
    pub recent: Vec<RefusedProfileTally>,
    /// The number of distributors that did not respond. Their refusals are missing from the lists.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distributors_missing: usize,
}

/// A record of pushed profiles that the server refused, dropped or changed, with the time and the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refusal<Reason = String> {
    pub time_ms: i64,
    /// The reason, as in the metric `flamelake_discarded_profiles_total`.
    pub reason: Reason,
    pub service_name: String,
    pub profiles: u64,
    pub bytes: u64,
    pub message: String,
}

/// A summary of one service's recently refused profiles that have the same reason. The time and the message are those of the latest
/// refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RefusalSummary")]
pub struct RefusedProfileTally {
    pub time_ms: i64,
    pub reason: String,
    /// The service that sent the profiles. Empty if the server could not determine it.
    pub service_name: String,
    pub outcome: PushOutcome,
    pub profiles: u64,
    pub message: String,
    pub remedy: String,
}

/// Whether pushed profiles were refused, dropped or stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PushOutcome {
    /// The push failed.
    Refused,
    /// The push succeeded, but the profiles were not stored.
    Dropped,
    /// The profiles were stored, but the server changed them or left parts out.
    Stored,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CostList")]
pub struct IngestionTotalsByService {
    /// The ingestion totals of each service, sorted by bytes with the largest first. Services beyond the first 10,000 are added up under
    /// the name `other`.
    pub services: Vec<ServiceIngestionTotals>,
    /// The number of distributors that did not respond. Their counts are missing from the list.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distributors_missing: usize,
}

/// The ingestion totals of one service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cost")]
pub struct ServiceIngestionTotals {
    pub service_name: String,
    /// Profiles that ingesters have stored.
    pub profiles: u64,
    /// Uncompressed bytes, including labels.
    pub bytes: u64,
    /// Samples after normalisation.
    pub samples: u64,
    /// Decoding time, summed over all threads.
    pub decode_seconds: f64,
}

/// The numbers of services, series and label values that tenants are currently pushing.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cardinality")]
pub struct IngestionCardinalityReport {
    pub services: CardinalityUsage,
    pub series: CardinalityUsage,
    /// The number of active series that have a per-thread or similar label, such as `thread.id`. The count in `series` ignores such labels.
    pub thread_series: usize,
    /// The number of series whose profiles have no samples, such as those of idle processes.
    pub empty_series: usize,
    /// Up to 256 label names, those with the most values first.
    pub labels: Vec<DistinctLabelValueCount>,
    /// The number of distributors that did not respond. Their counts are missing from the result.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distributors_missing: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ActiveCount")]
pub struct CardinalityUsage {
    pub active: usize,
    /// The tenant's limit for `active`, which counts either its active services or its active series. 0 means no limit, in which case the
    /// server stops counting at 2,000,000.
    pub limit: usize,
}

/// The number of distinct values of one label, including values that were refused or left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LabelCount")]
pub struct DistinctLabelValueCount {
    pub name: String,
    pub values: u64,
    /// Whether `values` is an estimate. Numbers above 10,000 are estimates, typically within 2 %.
    pub is_estimate: bool,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// When the distributors last got profiles of one tenant, whatever times these profiles state. All times are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Arrivals {
    /// For each service, when a profile was last accepted.
    pub accepted_ms: BTreeMap<String, i64>,
    /// For each service, when a rule last dropped a profile.
    pub dropped_ms: BTreeMap<String, i64>,
    /// For each service, when a profile was last refused.
    pub refused_ms: BTreeMap<String, i64>,
    /// For each service, when the server last failed to store a valid profile.
    pub failed_ms: BTreeMap<String, i64>,
    /// When a limit of the whole tenant last refused a push.
    pub limited_ms: Option<i64>,
    /// For each service, the late profiles that were accepted in the last half hour.
    pub late: BTreeMap<String, Vec<LateProfiles>>,
}

/// The profiles that arrived in one minute, and had begun more than [`LateProfiles::AFTER_MS`] before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateProfiles {
    /// The start of that minute.
    pub arrived_ms: i64,
    /// When the oldest of them began.
    pub oldest_ms: i64,
}

impl LateProfiles {
    /// A profile that arrives within this time after its start is not late.
    pub const AFTER_MS: i64 = 60_000;
}

impl Arrivals {
    /// Keeps the later of each two times, and all late profiles.
    pub fn merge(&mut self, other: Self) {
        for (service, late) in other.late {
            self.late.entry(service).or_default().extend(late);
        }
        let own = [&mut self.accepted_ms, &mut self.dropped_ms, &mut self.refused_ms, &mut self.failed_ms];
        for (own, other) in
            own.into_iter().zip([other.accepted_ms, other.dropped_ms, other.refused_ms, other.failed_ms])
        {
            for (service, at_ms) in other {
                own.entry(service).and_modify(|known_ms| *known_ms = at_ms.max(*known_ms)).or_insert(at_ms);
            }
        }
        self.limited_ms = self.limited_ms.max(other.limited_ms);
    }
}
