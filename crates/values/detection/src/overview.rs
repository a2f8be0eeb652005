//! The API responses that guide a user from an alert to a line of code (docs/design/overview.md). They are the overview of a service, the
//! samples of a trace, and the reason for an empty result.
//!
//! The server writes all explanatory sentences in these responses. Each comes with a reference to the profiles that support it. Clients
//! turn these references into links, commands or tool calls.
//!
//! The module [`incident`](crate::incident) finds what an overview reports. `lead` makes a badge of its verdicts, and `deviation` a band in
//! a chart. `spread` says how far an incident reaches, and `grown` lists the functions that cost more during it. `suspects` chooses the
//! services that a request examines.

pub mod lead;
pub mod deviation;
pub mod spread;
pub mod grown;
pub mod suspects;

use flamelake_readings::reading::{AggregatedProfileValue, QueryResultCaveat};
pub use flamelake_readings::report::FunctionWithHottestLine;
use flamelake_readings::report::SourceFileLine;
use flamelake_readings::topic::ProfileCategory;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::deviation::BaselineDeviation;
use self::lead::LeadKind;
pub use crate::destination::ProfileQueryDescription;
use crate::finding::{Finding, FindingState, Harm, Release, ReleaseVerdict};

/// The response of `/api/v1/overview`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Overview")]
pub struct ServiceOverviewResponse {
    /// The value of `service_name`.
    pub service: String,
    /// The start of the range that was read.
    pub from_ms: i64,
    /// The end of the range that was read.
    pub until_ms: i64,
    /// The service's findings that have shown in the range, including those that are now resolved or dismissed.
    pub findings: Vec<Finding>,
    /// The newest releases of the service, each with the result of its regression check.
    pub releases: Vec<Release>,
    /// The versions of those `releases` that are news in the range. The others would only distract, or clear a version that no longer runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notable_versions: Vec<String>,
    /// What differs from usual in the range, lasting changes first. One that goes on is also stored as an incident.
    pub leads: Vec<Lead>,
    /// A sentence that says what was compared with what, or that nothing could be compared.
    #[serde(default)]
    pub compared: String,
    /// Whether anything could be compared. If so, a service without leads and findings is calm.
    #[serde(default)]
    pub is_compared: bool,
    /// One entry for each kind of measurement that the service sends, such as CPU time or memory in use.
    pub kinds: Vec<ProfileTypeOverview>,
    /// The costliest endpoints.
    pub endpoints: Vec<EndpointOrPodCosts>,
    /// The costliest pods. If the profiles have no pod label, instances or hosts are listed instead.
    pub pods: Vec<EndpointOrPodCosts>,
    /// Instructions for enabling the kinds of profile that the service does not send.
    pub missing: Vec<ProfilingSetupHint>,
    /// Caveats that help to interpret the numbers.
    pub notes: Vec<QueryResultCaveat>,
}

impl ServiceOverviewResponse {
    /// Fills in `notable_versions`. A release with a regression in the range is listed as that finding. One that passed is news only if it is
    /// the newest and began within the range, and any other if it ran within the range.
    pub fn choose_notable_versions(&mut self) {
        let begun = || self.releases.iter().filter(|release| release.since_ms <= self.until_ms);
        let is_listed =
            |it: &Finding| it.state == FindingState::Open || self.findings.iter().any(|own| own.id == it.id);
        let is_notable = |release: &&Release| {
            let replaced_ms = begun().map(|other| other.since_ms).filter(|ms| *ms > release.since_ms).min();
            match release.verdict {
                _ if release.finding.as_ref().is_some_and(is_listed) => false,
                ReleaseVerdict::Pass => replaced_ms.is_none() && release.since_ms >= self.from_ms,
                _ => replaced_ms.is_none_or(|ms| ms > self.from_ms),
            }
        };
        self.notable_versions = begun().filter(is_notable).map(|release| release.version.clone()).collect();
    }

    /// Lists the releases that get a row of their own.
    pub fn list_notable_releases(&self) -> impl Iterator<Item = &Release> {
        self.releases.iter().filter(|release| self.notable_versions.contains(&release.version))
    }

    /// Returns the sentences for an overview without leads.
    pub fn describe_calm(&self) -> String {
        let what = if self.findings.is_empty() { "Nothing" } else { "Nothing else" };
        if self.is_compared { format!("{what} is unusual. {}", self.compared) } else { self.compared.clone() }
    }
}

/// A hint for the user to investigate: a notable change in a service's cost, or a place where the service spends time waiting.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Lead {
    /// What was noticed.
    pub kind: LeadKind,
    /// The harm that the profiles prove, while it goes on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harm: Option<Harm>,
    /// A few sentences of plain text that describe what was noticed. They contain the function name from `to.function`.
    pub text: String,
    /// The measurement before and now with its scope, formatted for display, such as `CPU 0.580 → 1.60 cores per pod`. It can be empty.
    #[serde(default)]
    pub change: String,
    /// The id of the open incident that reports the same problem, if there is one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub finding: String,
    /// When it began, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<i64>,
    /// When it ended, if it was over before the end of the range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<i64>,
    /// The costliest line of the function in `to.function`.
    pub place: Option<SourceFileLine>,
    /// A reference to the profiles that show what `text` describes.
    pub to: ProfileQueryDescription,
}

/// The overview of one kind of measurement of a service, such as its CPU time: the total, the time series and the costliest functions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KindOverview")]
pub struct ProfileTypeOverview {
    /// The category of the measurement, such as CPU, waiting or memory.
    pub topic: ProfileCategory,
    /// The display name of the measurement.
    pub title: String,
    /// The rate, average or sum over the whole range.
    pub total: AggregatedProfileValue,
    /// `total` in words that name its scope, such as `mean 16.3 cores for all pods`. For a state, it begins with the latest value.
    #[serde(default)]
    pub summary: String,
    /// The duration of one time step of `series`, in milliseconds.
    pub step_ms: i64,
    /// The start of each time step of `series`, in Unix milliseconds.
    pub timestamps: Vec<i64>,
    /// The value in each time step, or `None` for a step without profiles.
    pub series: Vec<Option<f64>>,
    /// The usual value of `series`: its level in the baseline of the first deviation, or else its median. `None` if there are no profiles.
    pub usual: Option<f64>,
    /// The periods in which the series is unusual. Lasting ones come first.
    pub deviations: Vec<BaselineDeviation>,
    /// The costliest functions of the service's own code, as opposed to libraries and the runtime. Each cost includes the libraries that
    /// the function calls. If no such function is found, all functions are considered.
    pub functions: Vec<FunctionWithHottestLine>,
    /// If the measurement is unusually high, the own functions whose measured cost grew most. Each has its cost in the
    /// unusual period, and in the field `before` its cost in the baseline of that period. If only one pod is unusual, these are its costs.
    #[serde(default)]
    pub grown: Vec<FunctionWithHottestLine>,
    /// The heading of `grown`, which names the scope of its costs, such as `What grew in one pod`. Empty if nothing grew.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub grown_heading: String,
    /// A reference to all profiles of this measurement. For a wait, its stack filter keeps the frames of libraries.
    pub to: ProfileQueryDescription,
}

impl ProfileTypeOverview {
    /// Returns the summary. A server before 0.8.0 sends none.
    pub fn summarise(&self) -> &str {
        if self.summary.is_empty() { &self.total.text } else { &self.summary }
    }

    /// Returns the functions that deserve a look first: those that grew, or else the costliest.
    pub fn choose_functions(&self) -> &[FunctionWithHottestLine] {
        if self.grown.is_empty() { &self.functions } else { &self.grown }
    }
}

/// The costs of one endpoint or pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LabelCosts")]
pub struct EndpointOrPodCosts {
    /// The label value that identifies the endpoint or pod.
    pub value: String,
    /// The cost of the endpoint or pod in each kind of measurement that has samples of it. The order is that of `kinds` in the overview.
    pub costs: Vec<EndpointOrPodCostShare>,
}

/// The cost of an endpoint or a pod in one kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KindCost")]
pub struct EndpointOrPodCostShare {
    /// The cost, in the same unit as the total of its kind of measurement.
    #[serde(default)]
    pub value: f64,
    /// `value` formatted for display.
    pub text: String,
    /// The share of the service's cost, from 0 to 1.
    pub share: f64,
    /// A reference to the profiles that have this cost.
    pub to: ProfileQueryDescription,
}

/// A kind of profile that a service does not send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MissingKind")]
pub struct ProfilingSetupHint {
    /// The value of `service_name`.
    pub service: String,
    /// The category of measurement, such as waiting or memory, for which the service has no profiles.
    pub topic: ProfileCategory,
    /// How to enable these profiles in the service's SDK. Backticks enclose code.
    pub text: String,
}

/// The response of `/api/v1/overview/marks`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MarkList")]
pub struct BadgeList {
    /// The services that have a lead at the end of the range, those with a fault first.
    #[serde(rename = "marks")]
    pub badges: Vec<Badge>,
    /// The faults among the marks that this request has computed, as findings without an id. `/api/v1/findings` lists the stored ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// Caveats, such as services that were not examined.
    pub notes: Vec<QueryResultCaveat>,
}

/// The first lead of a service's overview that lasts and still goes on. The overview may show a finding in its place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Mark")]
pub struct Badge {
    /// The value of `service_name`.
    pub service: String,
    /// The service's tenant, if the request is for several tenants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The kind of the lead, or `pod` for a rise of one pod.
    pub kind: String,
    /// Whether something is wrong. It is false for more work and for a warm-up.
    #[serde(default)]
    pub is_fault: bool,
    /// The harm that the profiles prove for any trouble of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harm: Option<Harm>,
    /// The first sentences of the lead, with the figures and the cause, as plain text. Those of a second fault follow.
    pub text: String,
    /// What has changed, in a few words, such as `more traffic` or `CPU 0.580 → 1.60 cores per pod`.
    #[serde(default)]
    pub change: String,
    /// The function that `text` blames. It can be empty.
    #[serde(default)]
    pub function: String,
}

/// The response of `/api/v1/traces`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TraceReport {
    /// The requested trace, or the trace of the requested span. Empty if it is unknown.
    pub trace_id: String,
    /// The requested span. Empty if a trace was requested.
    pub span_id: String,
    /// A summary of the samples, or the reason why none were found.
    pub summary: String,
    /// The samples of the request, with one entry per service and kind of measurement. Entries for CPU time come first. Within a kind, the
    /// largest entry comes first.
    pub parts: Vec<ServiceTraceSummary>,
    /// What the pods that served the request were waiting for during the request. If the request has no samples, this lists what the
    /// services waited for in the whole range.
    pub waits: Vec<Lead>,
    /// The services among those examined that do not record waiting time.
    pub missing: Vec<ProfilingSetupHint>,
    /// Caveats that help to interpret the result.
    pub notes: Vec<QueryResultCaveat>,
}

impl TraceReport {
    /// Names the id that the report is about: `trace 4bf9…` or `span 00f0…`.
    pub fn describe_id(&self) -> String {
        if self.span_id.is_empty() { format!("trace {}", self.trace_id) } else { format!("span {}", self.span_id) }
    }
}

/// The samples of a request in one endpoint of one pod, for one kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TracePart")]
pub struct ServiceTraceSummary {
    /// The display name of the kind of measurement.
    pub title: String,
    /// The endpoint of the samples. It can be empty.
    pub endpoint: String,
    /// The pod in which the samples were taken. It can be empty.
    pub pod: String,
    /// The span to which the samples belong. It can be empty.
    pub span_id: String,
    /// When the first profile with such samples began.
    pub first_ms: i64,
    /// The sum of the samples, formatted for display.
    pub text: String,
    /// The unit of the values in `functions`, such as `nanoseconds`.
    #[serde(default)]
    pub value_unit: String,
    /// The costliest functions of the service's own code, as opposed to libraries and the runtime.
    pub functions: Vec<FunctionWithHottestLine>,
    /// A reference to the profiles with these samples.
    pub to: ProfileQueryDescription,
}

/// The response of `/api/v1/readings/why-empty`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EmptyReason")]
pub struct EmptyResultReason {
    /// A code for why the query result is empty: `no_type`, `no_label`, `no_match` or `no_samples`. The code is empty in two cases: the
    /// service has no profiles at all in the range, or the query does match profiles.
    pub reason: String,
    /// The reason in a few sentences of plain text. Backticks enclose code.
    pub text: String,
    /// Suggested alternative queries, the best first.
    pub steps: Vec<SuggestedQuery>,
}

/// A suggested query to try after an empty result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NextStep")]
pub struct SuggestedQuery {
    /// The suggestion, as an instruction to the user.
    pub text: String,
    /// A reference to the suggested profiles.
    pub to: ProfileQueryDescription,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_releases_that_are_news_in_the_range_are_notable() {
        let choose = |verdicts: [ReleaseVerdict; 2], from_ms, until_ms| {
            let release = |(since_ms, verdict): (i64, _)| Release {
                version: since_ms.to_string(),
                since_ms,
                verdict,
                ..Release::default()
            };
            let releases = [10, 20].into_iter().zip(verdicts).map(release).collect();
            let mut overview = ServiceOverviewResponse { from_ms, until_ms, releases, ..Default::default() };
            overview.choose_notable_versions();
            overview.notable_versions
        };
        let (pass, fail) = (ReleaseVerdict::Pass, ReleaseVerdict::Fail);
        assert_eq!(choose([pass, fail], 25, 30), ["20"], "the version that passed no longer runs");
        assert_eq!(choose([pass, pass], 5, 30), ["20"]);
        assert_eq!(choose([pass, fail], 5, 15), ["10"], "the second version came after the range");
        assert_eq!(choose([fail, pass], 15, 30), ["10", "20"]);
        assert!(choose([fail, pass], 25, 30).is_empty());
    }
}
