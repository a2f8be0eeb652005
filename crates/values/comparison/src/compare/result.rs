//! The response of `POST /api/v1/compare`.

use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::reading::{AggregatedProfileValue, QueryResultCaveat};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::judge::explanation::CostGrowthExplanation;
use crate::judge::objection::RegressionDismissalReason;
use crate::verdict::ReleaseVerdict;

/// The totals of the baseline or of the candidate of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Side")]
pub struct ComparisonSideSummary {
    /// Number of profiles.
    pub profiles: usize,
    /// The sum of all sample values. It wraps around on overflow.
    pub total: i64,
    /// The name under which the baseline or the candidate is displayed, such as its version. It may be empty.
    pub name: String,
    /// The cost of these profiles as a rate (such as CPU cores) or as an average (such as bytes in use).
    pub reading: AggregatedProfileValue,
    /// The cost that was compared. It is that of all processes together, unless the comparison has `per_process` or `per_profile` set.
    pub value: f64,
    /// `value` formatted for display.
    pub text: String,
}

/// The verdict on the candidate of a comparison. It fails if there is a regression, and then names the function that explains it best. It
/// passes if the candidate is a new version without regressions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ReleaseJudgement")]
pub struct RegressionVerdict {
    /// `pass` or `fail`.
    pub verdict: ReleaseVerdict,
    /// The function that best explains the regression. Empty if the verdict is `pass`.
    pub function: String,
    /// A description of the additional cost, written to follow the name of the function in a sentence.
    pub detail: String,
    /// Like `detail`, with only one figure. The headline is written from it.
    #[serde(skip)]
    pub figure: String,
    /// The additional cost as a fraction of the baseline's total.
    pub growth: f64,
    /// The likely cause of the additional cost.
    pub explanation: CostGrowthExplanation,
    /// The names of the functions that cost more but are not regressions. [`Comparison::excused`] gives the reasons.
    pub explained: Vec<String>,
}

/// How the cost of a function changed for the same work, that is, after correcting for more or fewer requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SameWork")]
pub struct TrafficAdjustedCostChange {
    /// The change as a fraction of the baseline's total.
    pub change: f64,
    /// Lower bound of the confidence interval of `change`. The interval holds for this function alone, and is not widened for testing many
    /// functions at once.
    pub low: f64,
    /// Upper bound of the confidence interval of `change`. Without a test, both bounds equal `change`.
    pub high: f64,
    /// The change as a fraction of the function's cost in the baseline, or `None` if it had none.
    pub relative: Option<f64>,
    /// The change as an absolute amount, in the comparison's `value_unit`.
    pub amount: f64,
    /// `amount` formatted for display, with its sign.
    pub text: String,
    /// The function's cost in the baseline, formatted for display.
    pub before: String,
    /// What the function would cost in the candidate with as many requests as in the baseline, formatted for display.
    pub after: String,
}

/// A function whose cost changed, after correcting for more or fewer requests. A share is the function's cost divided by the total cost of
/// the baseline or of the candidate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Change")]
pub struct FunctionCostChange {
    /// Name of the function.
    pub function: String,
    /// The function's share of the baseline's total.
    pub baseline: f64,
    /// The function's share of the candidate's total.
    pub candidate: f64,
    /// The change of the function's share: `candidate` minus `baseline`.
    pub change: f64,
    /// Lower bound of the confidence interval of `change`. The interval holds for this function alone, and is not widened for testing many
    /// functions at once.
    pub change_low: f64,
    /// Upper bound of the confidence interval of `change`.
    pub change_high: f64,
    /// `change` as a fraction of `baseline`, or `None` if `baseline` is 0.
    pub relative: Option<f64>,
    /// The p-value of the change in `same_work`: the probability that chance alone causes a change at least this large.
    pub p: f64,
    /// `p`, corrected for the number of functions tested.
    pub p_adjusted: f64,
    /// The change of the function's cost after correcting for more or fewer requests. The statistical test applies to this change.
    pub same_work: TrafficAdjustedCostChange,
}

/// A function that could not be tested because there are too few profiles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UntestedFunction")]
pub struct FunctionWithTooFewProfiles {
    /// Name of the function.
    pub function: String,
    /// The function's share of the baseline's total.
    pub baseline: f64,
    /// The function's share of the candidate's total.
    pub candidate: f64,
    /// A sentence that explains why the function was not tested.
    pub reason: String,
    /// The change of the function's cost after correcting for more or fewer requests. It is untested, so it may be due to chance.
    pub same_work: TrafficAdjustedCostChange,
}

/// A function's exact share of the total cost in the baseline and in the candidate, and its change without a statistical test.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FunctionShares")]
pub struct FunctionCostShares {
    /// Name of the function.
    pub function: String,
    /// The function's self cost (without callees) as a share of the total, in the baseline and in the candidate.
    #[serde(rename = "self")]
    pub own: [f64; 2],
    /// The share of the function's cost including callees, in the baseline and in the candidate.
    pub total: [f64; 2],
    /// The change of the function's cost after correcting for more or fewer requests. It is untested, so it may be due to chance.
    pub same_work: TrafficAdjustedCostChange,
}

/// A function whose cost grew, and whose growth counts as a regression.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Grown")]
pub struct RegressedFunction {
    /// Name of the function.
    pub function: String,
    /// The growth of the function's self cost or of its cost including callees, as a fraction of the baseline's total cost.
    pub growth: f64,
    /// The likely cause of the growth. Only the first entry of the comparison's `regressions` can have it. It is left out if the
    /// comparison's verdict, `release`, already reports that function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<CostGrowthExplanation>,
}

/// A function that costs more, but is not a regression.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Excused")]
pub struct DismissedRegression {
    /// Name of the function.
    pub function: String,
    /// Why the growth does not count as a regression.
    pub objection: RegressionDismissalReason,
}

/// A kind of request whose cost grew evenly in all its code. The cause can be more requests or slower code.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Doubt")]
pub struct SlowdownOrMoreTraffic {
    /// The function that handles these requests.
    pub function: String,
    /// The additional cost of this kind of request, as a fraction of the baseline's total cost. Growth that the other requests show too is
    /// not counted.
    pub growth: f64,
    /// The additional cost of this kind of request, relative to its expected cost. The expected cost is what it would cost if it had grown
    /// like the other requests.
    pub relative: f64,
}

/// An upper bound on how much the cost may have grown, given the noise in the profiles. All values are fractions of the baseline's total
/// cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Ceiling")]
pub struct CostGrowthUpperBound {
    /// The measured change in cost, to which the margin of error is added to get `high`. If the load is known to be the same, this is the
    /// change of the total cost. Otherwise it is the change of the function whose confidence interval reaches highest.
    pub change: f64,
    /// The upper end of the confidence interval of `change`, at the confidence level of the comparison.
    pub high: f64,
    /// The part of the uncertainty `high - change` that would remain even with many more profiles.
    #[serde(default)]
    pub lasting: f64,
}

/// An estimate of how many more or fewer requests or jobs the candidate handled than the baseline. It is derived from the functions whose
/// costs all changed by the same factor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WorkChange")]
pub struct EstimatedTrafficChange {
    /// The estimated relative change: 0.2 means 20 % more requests or jobs than in the baseline.
    pub change: f64,
    /// Lower bound of the confidence interval of `change`. The interval allows for machines that differ in speed.
    pub low: f64,
    /// Upper bound of the confidence interval of `change`.
    pub high: f64,
}

/// The largest growth of a function's cost that may be a regression, but that the profiles do not prove to be one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Suspicion")]
pub struct SuspectedRegression {
    /// The function whose cost grew.
    pub function: String,
    /// The growth as a fraction of the baseline's total cost. It is corrected for more or fewer requests, unless the comparison's
    /// `work_change` is `None`.
    pub growth: f64,
    /// The growth formatted for display.
    pub text: String,
    /// The likely cause of the growth.
    pub explanation: CostGrowthExplanation,
    /// Whether there were enough profiles for a test.
    pub is_tested: bool,
    /// How many times as many profiles would be needed to confirm or dismiss the growth. `None` if the growth was not tested, or if more
    /// profiles would not help.
    pub profiles_factor: Option<f64>,
}

/// The result of comparing the profiles before a change (the baseline) with those after it (the candidate). In field names, *work* means
/// the number of requests or jobs that were handled.
///
/// Changes are fractions, and they multiply. For example, 20 % more requests (`work_change` 0.2) that each cost 10 % more
/// (`same_work_change` 0.1) give a `total_change` of 0.32.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Comparison {
    /// The result in a few sentences. It contains names from the profiles.
    pub summary: String,
    /// The main result in one sentence with at most one figure. It contains names from the profiles.
    pub headline: String,
    /// Which cost of each function was compared: its self cost (`self`), or its cost including callees (`total`).
    pub by: SelfOrTotal,
    /// The confidence level. With 0.95, the chance of reporting any unchanged function as changed is at most 5 %.
    pub confidence: f64,
    /// Whether the baseline and the candidate are known to have had the same load, as in a benchmark.
    pub same_load: bool,
    /// Whether the costs in this result are averages per process, instead of sums over all processes.
    pub per_process: bool,
    /// Whether the costs in this result are average sums per profile, instead of rates per second.
    pub per_profile: bool,
    /// The unit of the costs in this result (the fields `value` and `amount`), such as `cores`.
    pub value_unit: String,
    /// The profiles before the change.
    pub baseline: ComparisonSideSummary,
    /// The profiles after the change.
    pub candidate: ComparisonSideSummary,
    /// The relative change of the total cost. `None` if the baseline or the candidate has no profiles, or if the baseline has no cost.
    /// `work_change` and `same_work_change` are then `None` too.
    pub total_change: Option<f64>,
    /// The relative change of the total cost that is explained by more, fewer or different requests. It is derived from the estimate in the
    /// field `work`. If that estimate is missing or too uncertain, this field and `same_work_change` are `None`.
    pub work_change: Option<f64>,
    /// The relative change of the total cost that remains after correcting for more or fewer requests.
    pub same_work_change: Option<f64>,
    /// The estimated change in the number of requests or jobs, with its confidence interval. `None` if the profiles do not support an
    /// estimate, or if `same_load` is set.
    pub work: Option<EstimatedTrafficChange>,
    /// How much of `same_work_change` is confirmed: the part that comes from functions whose change is statistically significant.
    pub confirmed_change: Option<f64>,
    /// The fraction of the cost that the query's stack filter has removed, in the baseline or in the candidate, whichever is larger.
    pub filtered_out: f64,
    /// Whether the change of the total cost is statistically significant. That is tested only if `same_load` is set.
    pub total_changed: bool,
    /// Number of functions that were tested.
    pub tested: usize,
    /// The functions with a statistically significant change, truncated to the limit. The largest change comes first, after correcting for
    /// more or fewer requests.
    pub changed: Vec<FunctionCostChange>,
    /// Number of functions that changed, before truncation.
    pub changed_count: usize,
    /// The few largest differences that are not statistically significant, such as those caused by one unusual process
    /// or a burst.
    pub uncertain: Vec<FunctionCostChange>,
    /// The functions that could not be tested, largest difference first, truncated to the limit.
    pub unjudged: Vec<FunctionWithTooFewProfiles>,
    /// Number of functions that could not be tested, before truncation.
    pub unjudged_count: usize,
    /// Number of functions that were skipped because they cost too little.
    pub left_out: usize,
    /// If requested, all functions, largest difference first, truncated to the limit.
    pub functions: Vec<FunctionCostShares>,
    /// The functions whose growth counts as a regression, and so can fail a CI check. The function that explains the most comes first. If
    /// there were too few profiles for a test, their growth may be chance.
    pub regressions: Vec<RegressedFunction>,
    /// The functions that cost more but do not count as regressions, each with the reason. They cannot fail a CI check.
    pub excused: Vec<DismissedRegression>,
    /// The kind of request whose cost grew most, if it is unclear whether its code became slower or there were more such requests.
    pub doubt: Option<SlowdownOrMoreTraffic>,
    /// The largest growth that is not a proven regression, if it is worth mentioning.
    pub suspicion: Option<SuspectedRegression>,
    /// An upper bound on the growth that the noise could hide. `None` if there are too few profiles for a test.
    pub ceiling: Option<CostGrowthUpperBound>,
    /// The pass or fail verdict on the candidate, if there is one. A regression gives `fail`. Outside a check of a release, that verdict is
    /// omitted if the first grown function in `changed` already describes the regression completely. `pass` requires two versions of a
    /// service, and enough older profiles to know how the service normally varies. If a regression is then neither proven nor ruled out,
    /// the verdict is `not_judged`, and names the function in doubt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<RegressionVerdict>,
    /// Caveats that help to interpret the result.
    pub notes: Vec<QueryResultCaveat>,
    /// Whether the candidate is a build whose benchmark took so little time that it has probably not done its work.
    #[serde(skip)]
    pub lacks_work: bool,
    /// If the candidate is a faster build, the function that a comparison in the other direction would blame.
    #[serde(skip)]
    pub improved_function: Option<String>,
}
