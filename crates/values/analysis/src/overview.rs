//! The documents that lead from an alert to a line of code: the overview of a service, the samples of a trace, and the reason for an
//! empty result (docs/design/overview.md).
//!
//! The server writes every sentence, and names the profiles that show it. Clients turn these into links, commands or tool calls.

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
    /// The end of that range.
    pub until_ms: i64,
    /// The open findings of the service, whatever the range.
    pub findings: Vec<Finding>,
    /// Its newest releases, with their verdicts.
    pub releases: Vec<Release>,
    /// What stands out in the range and is not a finding. Unlike findings, these are measured but not tested.
    pub leads: Vec<Lead>,
    /// Each kind of measurement that the service sends.
    pub kinds: Vec<KindOverview>,
    /// The costliest endpoints.
    pub endpoints: Vec<LabelCosts>,
    /// The costliest pods, or else instances or hosts.
    pub pods: Vec<LabelCosts>,
    /// How to turn on what the service does not send.
    pub missing: Vec<MissingKind>,
    /// What a person must know to read the numbers correctly.
    pub notes: Vec<Note>,
}

/// The profiles that show something.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Destination {
    /// The value of `service_name`. Empty for all services.
    pub service: String,
    /// The name of the kind of measurement.
    pub kind: String,
    /// Further matchers, without braces.
    pub labels: String,
    /// If not empty, the profiles are to be compared with those that have these matchers in place of `labels`.
    pub baseline: String,
    /// The filter of stacks.
    pub stacks: String,
    /// The function to look at. It can be empty.
    pub function: String,
    /// Start of the range.
    pub from_ms: i64,
    /// End of the range.
    pub until_ms: i64,
}

/// Something that stands out.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Lead {
    /// `spike`, `rise`, `growth`, `waiting` or `release`.
    pub kind: String,
    /// One sentence of plain text, which contains the function of `to`.
    pub text: String,
    /// The costliest line of that function.
    pub place: Option<Place>,
    /// The profiles that show it.
    pub to: Destination,
}

/// One kind of measurement of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct KindOverview {
    /// What it is about.
    pub topic: Topic,
    /// Its name for people.
    pub title: String,
    /// Its reading over the whole range.
    pub total: Reading,
    /// The length of a step.
    pub step_ms: i64,
    /// The start of each step.
    pub timestamps: Vec<i64>,
    /// The value in each step, or `None` for a step without profiles.
    pub series: Vec<Option<f64>>,
    /// The median of the same range a day earlier, or else of the first third of this range. `None` with too few profiles.
    pub usual: Option<f64>,
    /// Where it differs from that level, the largest difference first.
    pub deviations: Vec<Deviation>,
    /// The costliest own functions, each with the libraries that it calls. Without own code, any functions.
    pub functions: Vec<PlacedFunction>,
    /// All its profiles.
    pub to: Destination,
}

/// A function with its own cost.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlacedFunction {
    /// Its name.
    pub function: String,
    /// Its costliest line.
    pub place: Option<Place>,
    /// Its cost, in the unit of the reading.
    pub value: f64,
    /// `value` for people.
    pub text: String,
}

/// An endpoint or a pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LabelCosts {
    /// The value of its label.
    pub value: String,
    /// Its cost in each kind that has it, in the order of `kinds`.
    pub costs: Vec<KindCost>,
}

/// The cost of an endpoint or a pod in one kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct KindCost {
    /// The cost for people.
    pub text: String,
    /// Its part of the service's cost, from 0 to 1.
    pub share: f64,
    /// Its profiles.
    pub to: Destination,
}

/// Something that a service does not send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissingKind {
    /// The value of `service_name`.
    pub service: String,
    /// What is missing.
    pub topic: Topic,
    /// How to turn it on in the service's SDK. Backticks enclose code.
    pub text: String,
}

/// The response of `/api/v1/traces`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TraceReport {
    /// The trace that was asked for, or that of the span. Empty if it is unknown.
    pub trace_id: String,
    /// The span that was asked for. Empty for a trace.
    pub span_id: String,
    /// What was found, or why nothing was.
    pub summary: String,
    /// Its samples, by service and kind of measurement. CPU time comes first, and within it the largest.
    pub parts: Vec<TracePart>,
    /// What its pods waited for at that moment. Without samples, what services waited for in the whole range.
    pub waits: Vec<Lead>,
    /// Those of these services that do not record waiting.
    pub missing: Vec<MissingKind>,
    /// What a person must know to read the result correctly.
    pub notes: Vec<Note>,
}

/// The samples of a request in one service and one kind of measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TracePart {
    /// The name of the kind for people.
    pub title: String,
    /// The endpoint of most of the samples. It can be empty.
    pub endpoint: String,
    /// Their pod. It can be empty.
    pub pod: String,
    /// Their span. It can be empty.
    pub span_id: String,
    /// When the first profile with such samples began.
    pub first_ms: i64,
    /// The sum of the samples for people.
    pub text: String,
    /// The costliest own functions.
    pub functions: Vec<PlacedFunction>,
    /// The samples.
    pub to: Destination,
}

/// The response of `/api/v1/readings/why-empty`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EmptyReason {
    /// `no_type`, `no_label`, `no_match` or `no_samples`. Empty if the service has no profiles in the range, or the selection has some.
    pub reason: String,
    /// The reason in a few sentences of plain text. Backticks enclose code.
    pub text: String,
    /// What to look at instead, the best first.
    pub steps: Vec<NextStep>,
}

/// A way out of an empty result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NextStep {
    /// What it shows, in the imperative.
    pub text: String,
    /// Its profiles.
    pub to: Destination,
}
