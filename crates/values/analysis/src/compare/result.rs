//! The response of `POST /api/v1/compare`.

use flamelake_model::function_series::FunctionValue;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::finding::Verdict;
use crate::judge::explanation::Explanation;
use crate::judge::objection::Objection;
use crate::reading::{Note, Reading};

/// One side of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Side {
    /// Number of profiles.
    pub profiles: usize,
    /// Wrapping sum of all values.
    pub total: i64,
    /// The display name of the side, such as its version. It may be empty.
    pub name: String,
    /// The rate or average of the side.
    pub reading: Reading,
    /// The number that was compared: the value of `reading`, either in total, per process or per profile.
    pub value: f64,
    /// `value` formatted for display.
    pub text: String,
}

/// The verdict of a comparison: a regression with the function that explains it best, or a release that has passed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ReleaseJudgement {
    /// `pass` or `fail`.
    pub verdict: Verdict,
    /// The function that best explains the regression. Empty after a pass.
    pub function: String,
    /// A description of the additional cost, written to follow the name of the function in a sentence.
    pub detail: String,
    /// The additional cost as a fraction of the baseline's total.
    pub growth: f64,
    /// The likely cause of the additional cost.
    pub explanation: Explanation,
    /// The names of the functions in [`Comparison::excused`].
    pub explained: Vec<String>,
}

/// How the cost of a function changed for the same work.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SameWork {
    /// The change as a fraction of the baseline's total.
    pub change: f64,
    /// Lower bound of the confidence interval of `change`. It is not corrected for the number of functions.
    pub low: f64,
    /// Upper bound of the confidence interval of `change`. Without a test, both bounds equal `change`.
    pub high: f64,
    /// The change as a fraction of the function's cost in the baseline, or `None` if it had none.
    pub relative: Option<f64>,
    /// The change in the comparison's `value_unit`.
    pub amount: f64,
    /// `amount` formatted for display, with its sign.
    pub text: String,
    /// The function's cost in the baseline, formatted for display.
    pub before: String,
    /// The function's cost in the candidate, scaled to the baseline's amount of work and formatted for display.
    pub after: String,
}

/// A function whose cost changed for the same work. Shares are fractions of their own side's total.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Change {
    /// Name of the function.
    pub function: String,
    /// The function's share of the baseline's total.
    pub baseline: f64,
    /// The function's share of the candidate's total.
    pub candidate: f64,
    /// `candidate` minus `baseline`.
    pub change: f64,
    /// Lower bound of the confidence interval of `change`. It is not corrected for the number of functions.
    pub change_low: f64,
    /// Upper bound of the confidence interval of `change`.
    pub change_high: f64,
    /// `change` as a fraction of `baseline`, or `None` if `baseline` is 0.
    pub relative: Option<f64>,
    /// The probability that chance alone causes a change for the same work that is at least this large.
    pub p: f64,
    /// `p`, corrected for the number of functions tested.
    pub p_adjusted: f64,
    /// The change for the same amount of work, to which the test was applied.
    pub same_work: SameWork,
}

/// A function that could not be tested because there are too few profiles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct UntestedFunction {
    /// Name of the function.
    pub function: String,
    /// The function's share of the baseline's total.
    pub baseline: f64,
    /// The function's share of the candidate's total.
    pub candidate: f64,
    /// A sentence that explains why the function was not tested.
    pub reason: String,
    /// The function's change for the same work. It is untested, so it may be due to chance.
    pub same_work: SameWork,
}

/// The exact shares of a function on both sides, and its change without a test.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionShares {
    /// Name of the function.
    pub function: String,
    /// The share of the function's own cost in the baseline and in the candidate.
    #[serde(rename = "self")]
    pub own: [f64; 2],
    /// The share of the function's cost including callees, in the baseline and in the candidate.
    pub total: [f64; 2],
    /// The function's change for the same work. It is untested, so it may be due to chance.
    pub same_work: SameWork,
}

/// A function whose cost grew, and whose growth counts as a regression.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Grown {
    /// Name of the function.
    pub function: String,
    /// The growth of the function's own or total cost, as a fraction of the baseline's total.
    pub growth: f64,
    /// The likely cause of the growth. It is set only for the first function of the list, and only if `release` does
    /// not name that function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
}

/// A function that costs more, but is not a regression.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Excused {
    /// Name of the function.
    pub function: String,
    /// Why the growth does not count as a regression.
    pub objection: Objection,
}

/// A kind of request whose cost grew evenly in all its code. The cause can be more requests or slower code.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Doubt {
    /// The function that handles these requests.
    pub function: String,
    /// The growth beyond that of the other work, as a fraction of the baseline's total.
    pub growth: f64,
    /// The growth beyond that of the other work, as a fraction of the handler's expected cost.
    pub relative: f64,
}

/// An upper bound on the growth that could be hidden in the noise. All values are fractions of the baseline's total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Ceiling {
    /// The measured change of the total under the same load, and otherwise that of the function that may have grown
    /// most.
    pub change: f64,
    /// The upper bound of `change` at the comparison's confidence.
    pub high: f64,
    /// The part of the distance between `change` and `high` that more profiles would not reduce.
    #[serde(default)]
    pub lasting: f64,
}

/// An estimate of how much more or less work the candidate did, derived from the functions that changed by the same
/// factor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct WorkChange {
    /// The estimate, as a fraction of the baseline's work.
    pub change: f64,
    /// Lower bound of the confidence interval of `change`. The interval allows for machines that differ in speed.
    pub low: f64,
    /// Upper bound of the confidence interval of `change`.
    pub high: f64,
}

/// The largest growth that is not a proven regression.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Suspicion {
    /// The function whose cost grew.
    pub function: String,
    /// The growth as a fraction of the baseline's total: for the same work, or as measured if `work_change` is `None`.
    pub growth: f64,
    /// The growth formatted for display.
    pub text: String,
    /// The likely cause of the growth.
    pub explanation: Explanation,
    /// Whether there were enough profiles for a test.
    pub is_tested: bool,
    /// If the growth was tested, the factor by which the number of profiles must grow for a decision. `None` if more
    /// profiles would not help.
    pub profiles_factor: Option<f64>,
}

/// The result of a comparison. Changes are fractions, so that `(1 + total) = (1 + work) × (1 + same_work)`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Comparison {
    /// The result in a few sentences. It contains names from the profiles.
    pub summary: String,
    /// Whether the own or the total cost was compared.
    pub by: FunctionValue,
    /// One minus the probability of any false alarm.
    pub confidence: f64,
    /// Whether both sides are known to have done the same work.
    pub same_load: bool,
    /// Whether values and amounts are those of one process.
    pub per_process: bool,
    /// Whether values and amounts are sums per profile.
    pub per_profile: bool,
    /// The unit of values and amounts.
    pub value_unit: String,
    /// The profiles before the change.
    pub baseline: Side,
    /// The profiles after the change.
    pub candidate: Side,
    /// The change of the total. `None` if a side has no profiles or the baseline has no cost; `work_change` and
    /// `same_work_change` are then `None` too.
    pub total_change: Option<f64>,
    /// The part of the change that is explained by more, less or different work. If `work` is unknown or too uncertain,
    /// this field and `same_work_change` are `None`.
    pub work_change: Option<f64>,
    /// The change of the total for the same work.
    pub same_work_change: Option<f64>,
    /// The estimated change of work with its confidence interval. `None` if the profiles do not support an estimate, or
    /// if the load is the same.
    pub work: Option<WorkChange>,
    /// The part of `same_work_change` that is in functions with a statistically significant change.
    pub confirmed_change: Option<f64>,
    /// The fraction of the cost that the stack filter has removed. It is the larger of the two sides' fractions.
    pub filtered_out: f64,
    /// Whether the total changed by more than its noise. That is tested only under the same load.
    pub total_changed: bool,
    /// Number of functions that were tested.
    pub tested: usize,
    /// The functions that changed, largest change for the same work first, truncated to the limit.
    pub changed: Vec<Change>,
    /// Number of functions that changed, before truncation.
    pub changed_count: usize,
    /// The few largest differences that are not statistically significant, such as those caused by one unusual process
    /// or a burst.
    pub uncertain: Vec<Change>,
    /// The functions that could not be tested, largest difference first, truncated to the limit.
    pub unjudged: Vec<UntestedFunction>,
    /// Number of functions that could not be tested, before truncation.
    pub unjudged_count: usize,
    /// Number of functions that were skipped because they cost too little.
    pub left_out: usize,
    /// If requested, all functions, largest difference first, truncated to the limit.
    pub functions: Vec<FunctionShares>,
    /// The functions that fail a gate, the one that explains most first. Without a test, their growth may be chance. Older servers
    /// do not send this list.
    pub regressions: Option<Vec<Grown>>,
    /// The functions that grew, but do not fail a gate.
    pub excused: Vec<Excused>,
    /// The kind of request whose cost grew most, if the cause may simply be more requests.
    pub doubt: Option<Doubt>,
    /// The largest growth that is not a proven regression, if it is worth mentioning.
    pub suspicion: Option<Suspicion>,
    /// An upper bound on the growth that the noise could hide. `None` if there are too few profiles for a test.
    pub ceiling: Option<Ceiling>,
    /// Set for a regression that is not the first entry of `changed`, or that has an explanation. Two versions of a
    /// service with enough history always have a verdict here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<ReleaseJudgement>,
    /// Caveats that help to interpret the result.
    pub notes: Vec<Note>,
}
