//! Finds the functions whose share of the total changed between two sets of profiles. Each profile is one observation.
//!
//! The values of a profile are divided by its own total, so that changes in load do not matter. The shares of each function before and
//! after are compared with Welch's t-test, and also with a permutation test where Welch's assumptions are doubtful. Holm's correction keeps
//! the probability of any false alarm among all functions below `1 - confidence`.
//!
//! The test assumes that profiles are independent. If a program's workload drifts within one side, it appears steadier than it is.

mod student;
mod welch;
mod shuffle;
mod markdown;
mod picture;

use std::collections::BTreeMap;

use flamelake_model::TimestampMs;
use flamelake_model::function_series::{FunctionSeries, FunctionValue};
use serde::{Deserialize, Serialize};

use self::shuffle::{Shuffles, is_doubtful};
use self::welch::{Sample, TestResult, holm};

/// Minimum number of profiles for a test. Both sides need this many, and the function must occur in this many on at least one side.
pub const PROFILES_MIN: usize = 5;

/// The fraction of the significance level that is held back, because the tests are only approximate.
const RESERVE: f64 = 0.2;

/// The parameters of a comparison.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompareOptions {
    /// Whether the own or the total cost of each function is compared.
    pub by: FunctionValue,
    /// One minus the accepted probability of reporting any function that did not change. It is between 0 and 1.
    pub confidence: f64,
    /// The smallest change of a share that is reported, as a fraction of the total.
    pub change_min: f64,
    /// Maximum number of functions in each list of the result.
    pub limit: usize,
}

/// One side of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Side {
    /// Number of timestamps that have profiles. Each is one observation in the test.
    pub profiles: usize,
    /// Wrapping sum of all values.
    pub total: i64,
}

/// A function whose share changed. Shares are fractions of the total.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// Name of the function.
    pub function: String,
    /// Mean share before.
    pub baseline: f64,
    /// Mean share after.
    pub candidate: f64,
    /// `candidate` minus `baseline`.
    pub change: f64,
    /// Lower bound of the confidence interval of the change. It is not corrected for the number of functions.
    pub change_low: f64,
    /// Upper bound of that interval.
    pub change_high: f64,
    /// The change as a fraction of `baseline`, or `None` if `baseline` is 0.
    pub relative: Option<f64>,
    /// The probability of a change at least this large by chance.
    pub p: f64,
    /// `p`, corrected for the number of functions tested.
    pub p_adjusted: f64,
}

/// A function that could not be tested because there are too few profiles.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UntestedFunction {
    /// Name of the function.
    pub function: String,
    /// Mean share before.
    pub baseline: f64,
    /// Mean share after.
    pub candidate: f64,
    /// A sentence that explains why the function was not tested.
    pub reason: String,
}

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// Whether the own or the total cost was compared.
    pub by: FunctionValue,
    /// One minus the probability of any false alarm.
    pub confidence: f64,
    /// The profiles before the change.
    pub baseline: Side,
    /// The profiles after the change.
    pub candidate: Side,
    /// Number of functions that were tested.
    pub tested: usize,
    /// The functions that changed, largest difference first, truncated to the limit.
    pub changed: Vec<Change>,
    /// Number of functions that changed, before truncation.
    pub changed_count: usize,
    /// The functions that could not be tested, largest difference first, truncated to the limit.
    pub unjudged: Vec<UntestedFunction>,
    /// Number of functions that could not be tested, before truncation.
    pub unjudged_count: usize,
    /// Number of functions that were skipped because they cost too little.
    pub left_out: usize,
}

/// Compares two ungrouped query results. Each time bucket should hold a single profile, or as few as possible.
pub fn compare(baseline: &FunctionSeries, candidate: &FunctionSeries, options: &CompareOptions) -> Comparison {
    let sides = [baseline, candidate].map(|series| Shares::of(series, options.by));
    let mut functions: BTreeMap<&str, [&[f64]; 2]> = BTreeMap::new();
    for (side, shares) in sides.iter().enumerate() {
        for (function, values) in &shares.functions {
            functions.entry(function).or_insert([&[]; 2])[side] = values;
        }
    }
    let (mut judged, mut unjudged) = (Vec::new(), Vec::new());
    for (function, values) in functions {
        match test_function(values, &sides, options.confidence) {
            Ok((samples, result)) => judged.push(TestedFunction { function, values, samples, result }),
            Err(reason) => unjudged.push(to_unjudged(function, values, &sides, reason)),
        }
    }
    let adjusted = correct_p_values(&mut judged, 1.0 - options.confidence);
    let tested = judged.len();
    let mut changed: Vec<Change> = judged
        .into_iter()
        .zip(adjusted)
        .map(|(judged, p_adjusted)| change(&judged, p_adjusted))
        .filter(|change| change.p_adjusted < 1.0 - options.confidence && change.change.abs() >= options.change_min)
        .collect();
    // The sort is stable, so ties stay sorted by name.
    changed.sort_by(|left, right| right.change.abs().total_cmp(&left.change.abs()));
    let difference = |unjudged: &UntestedFunction| (unjudged.candidate - unjudged.baseline).abs();
    unjudged.sort_by(|left, right| difference(right).total_cmp(&difference(left)));
    let (changed_count, unjudged_count) = (changed.len(), unjudged.len());
    changed.truncate(options.limit);
    unjudged.truncate(options.limit);
    let [baseline, candidate] = sides.map(|shares| shares.side);
    let CompareOptions { by, confidence, .. } = *options;
    Comparison {
        by,
        confidence,
        baseline,
        candidate,
        tested,
        changed,
        changed_count,
        unjudged,
        unjudged_count,
        left_out: 0,
    }
}

fn test_function(
    values: [&[f64]; 2],
    sides: &[Shares<'_>; 2],
    confidence: f64,
) -> Result<([Sample; 2], TestResult), String> {
    for (name, side) in ["baseline", "candidate"].into_iter().zip(sides) {
        if side.side.profiles < PROFILES_MIN {
            return Err(format!("the {name} has {} profiles, {PROFILES_MIN} are the fewest", side.side.profiles));
        }
    }
    let seen = values.map(<[f64]>::len);
    if seen.iter().all(|seen| *seen < PROFILES_MIN) {
        let of = [0, 1].map(|side| format!("{} of {}", seen[side], sides[side].side.profiles));
        return Err(format!("it is in {} and {} profiles only, {PROFILES_MIN} are the fewest", of[0], of[1]));
    }
    let samples = [0, 1].map(|side| Sample::of(values[side], sides[side].side.profiles));
    let result = welch::test(&samples[0], &samples[1], confidence);
    Ok((samples, result))
}

/// A function with the result of its test.
struct TestedFunction<'a> {
    function: &'a str,
    /// The non-zero shares of each side.
    values: [&'a [f64]; 2],
    samples: [Sample; 2],
    result: TestResult,
}

/// Returns the p-values, corrected for multiple testing. If a function is significant at `level` but Welch's test is doubtful for it, it is
/// first tested again by permutation.
fn correct_p_values(judged: &mut [TestedFunction<'_>], level: f64) -> Vec<f64> {
    let weights = weights(judged);
    let corrected = |judged: &[TestedFunction<'_>]| {
        holm(&judged.iter().map(|judged| judged.result.p).collect::<Vec<_>>(), &weights)
    };
    let adjusted = corrected(judged);
    let mut shuffles = None;
    for (TestedFunction { values, samples, result, .. }, p_adjusted) in judged.iter_mut().zip(adjusted) {
        if p_adjusted < level && is_doubtful(*values, samples, result.p) {
            let counts = samples.map(|sample| sample.count);
            let shuffles = shuffles.get_or_insert_with(|| Shuffles::new(counts));
            result.p = result.p.max(shuffles.probability(*values, samples));
        }
    }
    corrected(judged)
}

/// Divides the significance level among the functions: one half evenly, and the other half by cost. This makes changes of expensive
/// functions easier to detect.
fn weights(judged: &[TestedFunction<'_>]) -> Vec<f64> {
    // Pool both sides, so that the weight does not depend on the difference that is being tested.
    let share = |judged: &TestedFunction<'_>| judged.values.iter().copied().flatten().sum::<f64>();
    let shares: Vec<f64> = judged.iter().map(share).collect();
    let sum: f64 = shares.iter().sum();
    shares.iter().map(|share| (1.0 - RESERVE) / 2.0 * (share / sum + 1.0 / judged.len() as f64)).collect()
}

fn change(judged: &TestedFunction<'_>, p_adjusted: f64) -> Change {
    let TestedFunction { function, samples: [before, after], result, .. } = judged;
    Change {
        function: (*function).to_owned(),
        baseline: before.mean,
        candidate: after.mean,
        change: result.difference,
        change_low: result.interval[0],
        change_high: result.interval[1],
        relative: (before.mean > 0.0).then(|| result.difference / before.mean),
        p: result.p,
        p_adjusted,
    }
}

fn to_unjudged(function: &str, values: [&[f64]; 2], sides: &[Shares<'_>; 2], reason: String) -> UntestedFunction {
    let [baseline, candidate] =
        [0, 1].map(|side| values[side].iter().sum::<f64>() / sides[side].side.profiles.max(1) as f64);
    UntestedFunction { function: function.to_owned(), baseline, candidate, reason }
}

/// For one side, the share of each function in every profile that contains it.
struct Shares<'a> {
    side: Side,
    functions: BTreeMap<&'a str, Vec<f64>>,
}

impl<'a> Shares<'a> {
    fn of(series: &'a FunctionSeries, by: FunctionValue) -> Self {
        let mut totals: BTreeMap<TimestampMs, i64> = BTreeMap::new();
        for point in series.totals.iter().flat_map(|totals| &totals.points).filter(|point| point.value > 0) {
            let total = totals.entry(point.timestamp).or_default();
            *total = total.wrapping_add(point.value);
        }
        let mut functions: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for function in &series.functions {
            let share = |point| {
                let (value, total) = (by.of(point), *totals.get(&point.timestamp)?);
                (value > 0 && total > 0).then(|| value as f64 / total as f64)
            };
            let shares: Vec<f64> = function.points.iter().filter_map(share).collect();
            if !shares.is_empty() {
                functions.entry(&function.function).or_default().extend(shares);
            }
        }
        let total = totals.values().fold(0_i64, |sum, total| sum.wrapping_add(*total));
        Self { side: Side { profiles: totals.len(), total }, functions }
    }
}

#[cfg(test)]
mod tests;
