//! Findings and releases, as `GET /api/v1/findings` and `GET /api/v1/releases` send them (docs/findings.md).
//!
//! The server computes every sentence and number, and clients display them. All times are Unix milliseconds. Names come from profiles, so
//! a client must treat them as text.

mod trouble;
mod harm;
mod life;
mod scope;
pub(crate) mod figures;
pub(crate) mod sentence;
mod row;
mod text;

use std::collections::BTreeMap;

pub use flamelake_comparison::verdict::ReleaseVerdict;
use flamelake_model::Labels;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_readings::money::Prices;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_readings::report::SourceFileLine;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::figures::{IncidentFigures, Restarts, Symptom};
pub use self::harm::Harm;
pub use self::life::{Dismissal, EndedPeriod, Ending, FindingEvent, FindingEventKind};
pub(crate) use self::row::list_path_through;
pub use self::row::{describe_period, list_blamed_path, write_path};
pub use self::scope::CostScope;
pub use self::text::format_utc_minute;
pub use self::trouble::{Trouble, TroubleKind};
use crate::waste::CpuWaste;

/// The category of a finding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// A function costs more than it did, even after correcting for more or fewer requests.
    #[default]
    Regression,
    /// Memory or goroutines keep growing.
    Leak,
    /// One process costs more than its peers.
    Outlier,
    /// A known pattern of wasted CPU time. Advice never triggers an alert.
    Advice,
    /// For some minutes, a function has cost far more than usual, or the service has stopped.
    Incident,
    /// Processes keep restarting, or their profiles keep breaking off.
    Restarts,
}

impl FindingKind {
    /// All categories of finding.
    pub const ALL: [Self; 6] =
        [Self::Incident, Self::Restarts, Self::Regression, Self::Leak, Self::Outlier, Self::Advice];

    /// Whether the check that runs every minute finds this category.
    pub fn is_incident(self) -> bool {
        matches!(self, Self::Incident | Self::Restarts)
    }

    /// Returns the name of the category as it appears in JSON and in metrics, such as `regression`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Regression => "regression",
            Self::Leak => "leak",
            Self::Outlier => "outlier",
            Self::Advice => "advice",
            Self::Incident => "incident",
            Self::Restarts => "restarts",
        }
    }
}

/// Whether a finding still needs attention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FindingState {
    /// The additional cost that the finding reports still shows in the profiles.
    #[default]
    Open,
    /// The trouble is over. The finding's `ending` says why.
    Resolved,
    /// A user has hidden the finding.
    Dismissed,
}

/// One episode of a problem that the server has found in the profiles of a service. If the problem returns, that is a new finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Finding {
    /// Identifies the finding within its tenant. It consists of hexadecimal digits, and never changes.
    pub id: String,
    /// Identifies the problem within its tenant, so all its episodes have the same key. It consists of hexadecimal digits.
    pub key: String,
    /// The tenant of the finding. It is set only if the request is for several tenants, or for a pattern.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// The category of the finding.
    pub kind: FindingKind,
    /// What is wrong. A service has one open finding for each environment, kind of trouble and function.
    pub trouble: TroubleKind,
    /// The harm that the profiles have proved. It stays until the finding is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub harm: Option<Harm>,
    /// Whether the finding still needs attention.
    pub state: FindingState,
    /// The value of `service_name`.
    pub service: String,
    /// The labels that say where the affected pods run, such as `namespace`. Empty if the finding is about the whole service.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// For an incident or for restarts, the number of affected pods. 0 if it is not known.
    pub pods: usize,
    /// For a regression, the release that introduced it. For other findings, the first version in which they were seen.
    /// Empty if the service has no version label.
    pub version: String,
    /// The ID of the profile type in which the problem was found.
    pub profile_type: String,
    /// Labels for routing alerts, such as `namespace`. Only labels that all affected processes share are included.
    pub labels: BTreeMap<String, String>,
    /// The function that best explains the finding. Empty if the cost of all code grew evenly.
    pub function: String,
    /// Up to four frames: where the request entered or what calls `function`, that function, and where the cost is spent. It can be empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub path: Vec<String>,
    /// The line of `function` to look at, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<SourceFileLine>,
    /// The finding's one pair of figures with its scope, formatted for display, such as `CPU 0.580 → 1.60 cores per pod`. It can be empty.
    pub change: String,
    /// Whose cost `change` and `amount` are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<CostScope>,
    /// For an incident or for restarts, the measurement before and during the trouble.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart: Option<FindingChart>,
    /// Whether this is the silence of one service in a tenant whose services have all fallen silent. The cause is then a common one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_part_of_stall: bool,
    /// The ids of the incidents that this finding explains. They are not listed themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
    /// The functions that are involved besides `function`. For a regression, they explain the rest of the growth. For advice, they call the
    /// wasteful code. For an incident, the cost is spent in them.
    pub other_functions: Vec<String>,
    /// For an incident, the callers of `function` that have its cost too. They are stored, and not sent to clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub enclosing: Vec<String>,
    /// For an outlier, the name of the process. For an incident, the names of the affected pods, unless most pods are affected.
    pub process: String,
    /// For advice, the name of the rule that matched.
    pub rule: String,
    /// The name of the affected release, service or process: `checkout 1.42.0`, `sessions`, `web in production` or `search-3`.
    pub title: String,
    /// One sentence of plain text that contains `function`. It does not contain the title, a time of day or a price. An
    /// incident has several sentences.
    pub summary: String,
    /// What the `summary` of an incident is written from, for up to two measurements. It is stored, and not sent to clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub figures: Vec<IncidentFigures>,
    /// How to fix the problem, if it matches a known pattern of wasted CPU time.
    pub remedy: String,
    /// For advice, the details of the waste.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waste: Option<CpuWaste>,
    /// The additional cost in `unit`.
    pub amount: f64,
    /// For an incident, the usual cost in `unit`, to which `amount` has been added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usual: Option<f64>,
    /// The unit of `amount`: `cores`, `seconds/s`, `bytes/s`, `bytes/h`, `goroutines/h` or `goroutines`. The hourly
    /// amounts of leaks are per process. So is the amount of an incident, which has the unit of its measurement.
    pub unit: String,
    /// The additional CPU use of all processes together.
    pub cores: f64,
    /// The memory that a leak holds in all processes together.
    pub memory_bytes: f64,
    /// What `cores` and `memory_bytes` cost per year at the current prices, or `None` if they have no price.
    pub cost_per_year: Option<f64>,
    /// `cost_per_year` formatted for display, such as `about $48 a year`. Empty if there is no price.
    pub cost_text: String,
    /// When the problem first appears in the profiles.
    pub since_ms: i64,
    /// False if the problem is older than `since_ms`, because it is older than the profiles that were read.
    #[serde(default = "is_known_by_default")]
    pub is_onset_known: bool,
    /// The end of the newest profiles that show the problem.
    pub seen_ms: i64,
    /// When the server created the finding.
    pub found_ms: i64,
    /// When the profiles show the end of the trouble.
    pub resolved_ms: Option<i64>,
    /// Why it ended, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<Ending>,
    /// The times in which the trouble showed before `since_ms`, the oldest first. Only findings that release 0.8.0 has stored have them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier_periods: Vec<EndedPeriod>,
    /// The dismissal that hides the finding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dismissal: Option<Dismissal>,
    /// What has happened to the finding, the oldest event first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<FindingEvent>,
    /// The queries that show the problem.
    pub evidence: FindingEvidence,
}

/// Lists the names of the labels by which teams route alerts.
pub fn list_routing_label_names() -> impl Iterator<Item = &'static str> {
    WellKnownLabelKind::list_label_names(&WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS).chain(["team", "owner"])
}

/// Returns those of the `labels` by which teams route alerts.
pub fn keep_routing_labels(labels: &Labels) -> BTreeMap<String, String> {
    list_routing_label_names().filter_map(|name| Some((name.to_owned(), labels.get(name)?.to_owned()))).collect()
}

/// Returns those of the routing `labels` that say where pods run. Of several names with one meaning, it keeps the preferred one.
pub fn keep_environment_labels(labels: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let find = |kind: WellKnownLabelKind| kind.label_names().iter().find_map(|name| labels.get_key_value(*name));
    let found = WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS.into_iter().filter_map(find);
    found.map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn is_known_by_default() -> bool {
    true
}

/// The values of a small chart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FindingChart {
    /// The start of the first time step.
    pub from_ms: i64,
    /// The duration of one time step.
    pub step_ms: i64,
    /// The value in each time step, or `None` for a step without profiles.
    pub values: Vec<Option<f64>>,
    /// The unit of the values, such as `cores`.
    pub unit: String,
}

/// The selectors and time ranges with which a client can display a finding. They apply to the finding's `profile_type`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Evidence")]
pub struct FindingEvidence {
    /// The profiles without the problem: the version before a regression, the early part of a leak, or the peers of an outlier. Advice and
    /// blocked goroutines have no baseline.
    pub baseline: Option<SelectorWithTimeRange>,
    /// The profiles with the problem: the new version, the late part of a leak, the outlier process, or the profiles that contain the
    /// waste.
    pub candidate: SelectorWithTimeRange,
    /// For a leak, an outlier or an incident: the profiles to draw as one line per process.
    pub timeline: Option<SelectorWithTimeRange>,
    /// The stack filter under which a comparison of `baseline` and `candidate` shows the problem. It can be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub stacks: String,
    /// The labels that distinguish the processes. Empty if there is only one series.
    pub process_labels: Vec<String>,
    /// The restarts within `timeline`.
    pub restarts: Vec<ProcessRestart>,
    /// For a regression or an outlier, the measurements on which the finding is based, in a few sentences of plain
    /// text. It can be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub basis: String,
}

/// The profiles of a selector in a time range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Scope")]
pub struct SelectorWithTimeRange {
    /// A display name for these profiles, such as `1.41.0`, `early` or `peers`.
    pub name: String,
    /// A label selector, such as `{service_name="checkout",version="1.42.0"}`.
    pub selector: String,
    /// The start of the time range, in Unix milliseconds.
    pub from_ms: i64,
    /// The end of the time range, in Unix milliseconds.
    pub until_ms: i64,
}

/// A restart of a process, inferred from a sudden drop in its memory or goroutines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Restart")]
pub struct ProcessRestart {
    /// The name of the process that restarted. It consists of the values of the labels in `process_labels`, joined by `/`.
    pub process: String,
    /// When the process restarted.
    pub at_ms: i64,
}

/// The response of `GET /api/v1/findings` and of `POST /api/v1/findings/refresh`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FindingList {
    /// Open findings come first. Within a state, the order is harm, restarts, incidents, leaks, regressions, outliers and advice, each by cost.
    pub findings: Vec<Finding>,
    /// Number of matching findings before the limit was applied.
    pub total: usize,
    /// How many services and releases the server has checked for findings so far.
    pub checked: FindingScanProgress,
    /// A sentence that states the prices assumed for `cost_per_year`.
    pub price_note: String,
    /// The prices assumed for `cost_per_year`.
    pub prices: Prices,
    /// The dismissals of whole services that are in force.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dismissals: Vec<Dismissal>,
    /// Warnings, such as one of the kind `receiver_failing` for each receiver that does not get its findings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<QueryResultCaveat>,
}

/// What the server has checked so far. It shows whether an empty list of findings means "no problems" or "not checked
/// yet".
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Checked")]
pub struct FindingScanProgress {
    /// Whether the background checks for findings are enabled for the tenant.
    pub enabled: bool,
    /// The end of the newest profiles that were checked for regressions and leaks, or `None` before the first such check.
    pub until_ms: Option<i64>,
    /// When the server last restarted, or refused pushes for a limit of the tenant. Earlier gaps in profiles are not incidents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listening_since_ms: Option<i64>,
    /// Number of services that are checked for incidents every minute. It is 0 before the first check, and in an idle tenant.
    pub services_for_incidents: usize,
    /// Number of services in `services_for_incidents` whose last check failed.
    pub services_for_incidents_failed: usize,
    /// Number of services that the server checks for findings in the background.
    pub services: usize,
    /// Number of services that are checked in the background and have a version label.
    pub services_with_versions: usize,
    /// Number of services that are checked in the background and have profiles of memory in use or of goroutines.
    pub services_with_memory: usize,
    /// Number of releases of the last seven days that passed or failed.
    pub releases_judged: usize,
    /// Number of releases of the last seven days that could not be judged.
    pub releases_not_judged: usize,
    /// Number of releases whose verdict is pending, because they have not yet run for long enough.
    pub releases_too_early: usize,
    /// When all releases in `releases_too_early` will have run for long enough.
    pub releases_ready_ms: Option<i64>,
    /// Number of services that have enough profiles to show a leak, and that were checked for leaks.
    pub leaks_checked: usize,
    /// Number of services in `leaks_checked` whose profiles cover so little time that only a fast-growing leak would be detected.
    pub leaks_only_steep: usize,
    /// Number of services that have too few hours of profiles to show a leak.
    pub leaks_too_early: usize,
    /// When all services in `leaks_too_early` will have enough profiles.
    pub leaks_ready_ms: Option<i64>,
    /// The other fields, except `until_ms`, summarised in a few sentences.
    pub summary: String,
    /// One sentence that says how recent each check is. Empty before the first check.
    pub recency: String,
    /// The times that `summary` and `recency` have in UTC, each as its text and in Unix milliseconds. A client can show them in another time zone.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub summary_times: BTreeMap<String, i64>,
}

/// The verdict on a release in one environment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "EnvironmentVerdict")]
pub struct ReleaseVerdictInEnvironment {
    /// The name of the environment: the values of the labels that identify it, joined by `/`. It can be empty.
    pub name: String,
    /// When the release's first profile was taken in this environment.
    pub since_ms: i64,
    /// The verdict in this environment.
    pub verdict: ReleaseVerdict,
    /// A sentence that explains the verdict, as in [`Release::reason`].
    pub reason: String,
    /// How sensitive the check was, if the release passed. It is the smallest regression that would have been detected in most functions,
    /// as a fraction of the service's cost.
    pub detectable: Option<f64>,
}

/// A release of a service, which is detected as a new value of its version label.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Release {
    /// The tenant of the release. It is set only if the request is for several tenants, or for a pattern.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// The value of `service_name`.
    pub service: String,
    /// The value of the version label.
    pub version: String,
    /// The name of the version label.
    pub version_label: String,
    /// The version that this release was compared with. Empty if it was not compared.
    pub previous_version: String,
    /// Whether this is the first version that the server knows of the service, so that there was nothing to judge. Lists for people leave it out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_first_version: bool,
    /// When the release's first profile was taken.
    pub since_ms: i64,
    /// The verdict on the release across all environments.
    pub verdict: ReleaseVerdict,
    /// One sentence of plain text: the regression, what was compared, why the release was not judged, or what it is waiting for.
    pub reason: String,
    /// The verdict in each environment that the release has reached.
    pub environments: Vec<ReleaseVerdictInEnvironment>,
    /// The IDs of the profile types that were compared.
    pub profile_types: Vec<String>,
    /// The selectors and time ranges of the baseline and the candidate, if they were compared. They apply to the first of `profile_types`.
    pub evidence: Option<FindingEvidence>,
    /// The regression, if the verdict is `fail`.
    pub finding: Option<Finding>,
    /// The verdict in Markdown, for a comment on a pull request. It is only filled if the request names a version.
    pub markdown: String,
}

impl Release {
    /// Sets the tenant of this release, and that of its finding.
    pub fn set_tenant(&mut self, tenant: &str) {
        tenant.clone_into(&mut self.tenant);
        if let Some(finding) = &mut self.finding {
            tenant.clone_into(&mut finding.tenant);
        }
    }
}

/// The response of `GET /api/v1/releases?service=&version=&limit=`.
///
/// If the request names a service and a version, the list has exactly one entry. For a version that the server has not seen, the entry is
/// `pending`. It is `not_judged` instead if the service has no version label, or is not checked for findings in the background.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ReleaseList")]
pub struct ReleasesResponse {
    /// The newest release comes first.
    pub releases: Vec<Release>,
    /// Number of matching releases before the limit was applied.
    pub total: usize,
}

/// The findings and releases that the overview of a service shows.
#[derive(Clone, Debug, Default)]
pub struct FindingsOverview {
    /// The service's findings, the most urgent first.
    pub findings: Vec<Finding>,
    /// The service's newest releases that were compared with a previous version.
    pub newest_releases: Vec<Release>,
    /// The last time at which the server is known to have missed or refused profiles. Earlier gaps are not blamed on the service.
    pub listening_since_ms: Option<i64>,
}
