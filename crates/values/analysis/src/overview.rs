//! The API responses that guide a user from an alert to a line of code: the overview of a service, the samples of a
//! trace, and the reason for an empty result (docs/design/overview.md).
//!
//! The server writes every sentence, and includes a reference to the profiles that support it. Clients turn these
//! references into links, commands or tool calls.

pub mod level;
pub mod request_id;
pub mod sdk;
pub mod topic;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::level::Deviation;
use self::topic::Topic;
use crate::finding::{Finding, Release};
use crate::reading::{Note, Reading};
use crate::report::Place;

/// The response of `/api/v1/overview`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Overview {
    /// The value of `service_name`.
    pub service: String,
    /// The start of the range that was read.
    pub from_ms: i64,
    /// The end of the range that was read.
    pub until_ms: i64,
    /// The open findings of the service, regardless of the range.
    pub findings: Vec<Finding>,
    /// The newest releases of the service, with their verdicts.
    pub releases: Vec<Release>,
    /// Notable changes in the range that are not findings. Unlike findings, they have not passed a statistical test.
    pub leads: Vec<Lead>,
    /// Each kind of measurement that the service sends.
    pub kinds: Vec<KindOverview>,
    /// The costliest endpoints.
    pub endpoints: Vec<LabelCosts>,
    /// The costliest pods, or else instances or hosts.
    pub pods: Vec<LabelCosts>,
    /// Instructions for enabling the kinds of profile that the service does not send.
    pub missing: Vec<MissingKind>,
    /// Caveats that help to interpret the numbers.
    pub notes: Vec<Note>,
}

/// A reference to a set of profiles, which a client turns into a link or a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Destination {
    /// The value of `service_name`. Empty for all services.
    pub service: String,
    /// The name of the kind of measurement.
    pub kind: String,
    /// Additional label matchers, without braces.
    pub labels: String,
    /// Label matchers that select a baseline when used in place of `labels`. Empty if no comparison is intended.
    pub baseline: String,
    /// The stack filter to apply.
    pub stacks: String,
    /// The function to look at. It can be empty.
    pub function: String,
    /// Start of the range.
    pub from_ms: i64,
    /// End of the range.
    pub until_ms: i64,
}

/// A notable change or wait that is worth investigating.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Lead {
    /// `spike`, `rise`, `growth`, `waiting` or `release`.
    pub kind: String,
    /// One sentence of plain text, which contains the name in `to.function`.
    pub text: String,
    /// The costliest line of the function in `to.function`.
    pub place: Option<Place>,
    /// The profiles that support the sentence.
    pub to: Destination,
}

/// One kind of measurement of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct KindOverview {
    /// The topic to which the measurement belongs.
    pub topic: Topic,
    /// The display name of the measurement.
    pub title: String,
    /// The rate, average or sum over the whole range.
    pub total: Reading,
    /// The length of a step.
    pub step_ms: i64,
    /// The start of each step.
    pub timestamps: Vec<i64>,
    /// The value in each step, or `None` for a step without profiles.
    pub series: Vec<Option<f64>>,
    /// The median of the same range a day earlier, or else of the first third of this range. `None` with too few profiles.
    pub usual: Option<f64>,
    /// The periods in which the series differs from `usual`, the largest difference first.
    pub deviations: Vec<Deviation>,
    /// The costliest functions of the service's own code, each including the libraries that it calls. If no own code is
    /// found, all functions are considered.
    pub functions: Vec<PlacedFunction>,
    /// A reference to all profiles of this measurement.
    pub to: Destination,
}

/// A function with its own cost and its costliest source line.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlacedFunction {
    /// The name of the function.
    pub function: String,
    /// The costliest line of the function.
    pub place: Option<Place>,
    /// The cost of the function, in the unit of the reading.
    pub value: f64,
    /// `value` formatted for display.
    pub text: String,
}

/// The costs of one endpoint or pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LabelCosts {
    /// The label value that identifies the endpoint or pod.
    pub value: String,
    /// The cost in each kind of measurement in which the endpoint or pod occurs, in the order of `kinds`.
    pub costs: Vec<KindCost>,
}

/// The cost of an endpoint or a pod in one kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct KindCost {
    /// The cost formatted for display.
    pub text: String,
    /// The share of the service's cost, from 0 to 1.
    pub share: f64,
    /// A reference to the profiles that have this cost.
    pub to: Destination,
}

/// A kind of profile that a service does not send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissingKind {
    /// The value of `service_name`.
    pub service: String,
    /// The topic for which the service has no profiles.
    pub topic: Topic,
    /// How to enable these profiles in the service's SDK. Backticks enclose code.
    pub text: String,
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
    /// The samples of the request, by service and kind of measurement. CPU time comes first, and within a kind the
    /// largest part.
    pub parts: Vec<TracePart>,
    /// What the request's pods were waiting for at that time. If the request has no samples, what services waited for
    /// in the whole range.
    pub waits: Vec<Lead>,
    /// The services among those examined that do not record waiting time.
    pub missing: Vec<MissingKind>,
    /// Caveats that help to interpret the result.
    pub notes: Vec<Note>,
}

/// The samples of a request in one service and one kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TracePart {
    /// The display name of the kind of measurement.
    pub title: String,
    /// The endpoint of most of the samples. It can be empty.
    pub endpoint: String,
    /// The pod in which the samples were taken. It can be empty.
    pub pod: String,
    /// The span to which the samples belong. It can be empty.
    pub span_id: String,
    /// When the first profile with such samples began.
    pub first_ms: i64,
    /// The sum of the samples, formatted for display.
    pub text: String,
    /// The costliest functions of the service's own code.
    pub functions: Vec<PlacedFunction>,
    /// A reference to the profiles with these samples.
    pub to: Destination,
}

/// The response of `/api/v1/readings/why-empty`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EmptyReason {
    /// `no_type`, `no_label`, `no_match` or `no_samples`. Empty if the service has no profiles in the range, or the selection has some.
    pub reason: String,
    /// The reason in a few sentences of plain text. Backticks enclose code.
    pub text: String,
    /// Suggested alternative queries, the best first.
    pub steps: Vec<NextStep>,
}

/// A suggested query to try after an empty result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NextStep {
    /// The suggestion, as an instruction to the user.
    pub text: String,
    /// A reference to the suggested profiles.
    pub to: Destination,
}
