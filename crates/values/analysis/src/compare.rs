//! Answers whether the code became more expensive between two sets of profiles (docs/comparisons.md).
//!
//! A comparison states three things apart: the change of the total, the part of it that work explains, and the change of each function for
//! the same work. It is a pure function of the [`Observations`] of both sides:
//!
//! 1. `totals` chooses the two numbers that are compared, and `series` puts the functions of both sides on one scale.
//! 2. `mix` learns which functions rise and fall together, and `work` estimates the candidate's work from those that did not change.
//! 3. `spread` measures the noise over time and between processes, and `judge` tests each function against it.
//! 4. `summary`, `markdown` and `picture` present the result. For two versions of a service, `release` adds the verdict of their history.

mod observations;
mod result;
mod totals;
mod algebra;
mod series;
mod mix;
mod work;
mod student;
mod welch;
mod shuffle;
mod noise;
mod spread;
mod judge;
mod release;
mod summary;
mod markdown;
mod picture;

use flamelake_model::function_series::FunctionValue;

pub use self::judge::PROFILES_MIN;
use self::judge::{Estimate, Judge, Verdict, Verdicts};
pub use self::observations::{Observations, ProcessCost, Sums, Table};
pub use self::release::{ReleaseJudgement, ReleaseQuestion};
pub use self::result::{Change, Comparison, FunctionShares, Regression, SameWork, Side, UntestedFunction};
pub use self::totals::Subject;
use self::totals::compare_totals;
use crate::amount::format_reading;
pub use crate::percent::format_change;
use crate::percent::{format_percent, sign};
use crate::reading::{Measure, Note};

/// A difference within the noise is listed if it is this fraction of the total, and this fraction of the function's own cost.
const UNCERTAIN_OF_TOTAL: f64 = 0.02;
const UNCERTAIN_OF_FUNCTION: f64 = 0.2;
const UNCERTAIN_MAX: usize = 3;
/// A note says so if the mix of work moved this fraction of the cost.
const MIX_NOTED: f64 = 0.02;
/// A note says so if the work is said to have changed by this fraction, or a function to have changed, on the word of a single function.
const WORK_NOTED: f64 = 0.05;

/// The parameters of a comparison.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompareOptions {
    /// Whether the own or the total cost of each function is compared.
    pub by: FunctionValue,
    /// One minus the accepted probability of reporting any function that did not change. It is between 0 and 1.
    pub confidence: f64,
    /// The smallest change for the same work that is reported, as a fraction of the baseline's total.
    pub change_min: f64,
    /// Maximum number of functions in each list of the result.
    pub limit: usize,
    /// Whether both sides did the same work, so that cost itself counts.
    pub same_load: bool,
    /// Whether [`Comparison::functions`] is filled.
    pub all_functions: bool,
}

impl Default for CompareOptions {
    fn default() -> Self {
        Self {
            by: FunctionValue::Own,
            confidence: 0.95,
            change_min: 0.0,
            limit: 50,
            same_load: false,
            all_functions: false,
        }
    }
}

/// Compares the baseline, which is the first side, with the candidate.
pub fn compare(sides: [&Observations; 2], subject: &Subject, options: &CompareOptions) -> Comparison {
    let CompareOptions { by, confidence, limit, same_load, .. } = *options;
    let mut found = Comparison { by, confidence, ..compare_totals(sides, subject, same_load) };
    // A candidate that costs nothing is as good as one that costs next to nothing.
    let ratio = found.total_change.map_or(1.0, |change| (1.0 + change).max(1e-9));
    let is_state = found.baseline.reading.measure == Measure::Average;
    let judge = Judge::new(sides, ratio, same_load, is_state);
    let verdicts = judge.test_all(by, 1.0 - confidence);
    let whole = if found.baseline.value > 0.0 { found.baseline.value } else { found.candidate.value };
    let rows = RowWriter { sides, options, whole, unit: found.value_unit.clone() };
    rows.list_verdicts(&verdicts, &mut found);
    if options.all_functions {
        found.functions = rows.list_all(&judge);
    }
    if let Some(total) = found.total_change {
        let same_work = if same_load { total } else { add_up_changes(&judge, &verdicts, options) };
        found.same_work_change = Some(same_work);
        found.work_change = Some(if same_load { 0.0 } else { (1.0 + total) / (1.0 + same_work).max(1e-9) - 1.0 });
        found.total_changed = found.tested > 0 && judge.test_total(ratio).is_some_and(|p| p < 1.0 - confidence);
        add_notes(&judge, &mut found);
    }
    found.summary = found.summarise(str::to_owned);
    found.changed.truncate(limit);
    found.unjudged.truncate(limit);
    found
}

/// The change of the total for the same work. Differences within the noise are not a part of it.
fn add_up_changes(judge: &Judge<'_>, verdicts: &Verdicts<'_>, options: &CompareOptions) -> f64 {
    let level = 1.0 - options.confidence;
    let changes = |verdicts: &Verdicts<'_>| -> Vec<f64> {
        if verdicts.tested.is_empty() {
            return verdicts.untested.iter().map(|(_, estimate, _)| estimate.change()).collect();
        }
        verdicts.tested.iter().filter(|one| one.p_adjusted < level).map(|one| one.estimate.change()).collect()
    };
    if options.by == FunctionValue::Own {
        return changes(verdicts).iter().sum();
    }
    // Only own costs add up. But a function can show a change that is too small in each of its callees.
    let own: f64 = changes(&judge.test_all(FunctionValue::Own, level)).iter().sum();
    let totals = changes(verdicts);
    let net = totals.iter().copied().fold(0.0, f64::max) + totals.iter().copied().fold(0.0, f64::min);
    if net.abs() > own.abs() && net * own >= 0.0 { net } else { own }
}

fn add_notes(judge: &Judge<'_>, found: &mut Comparison) {
    if let Some((function, gain)) = judge.mix_gainer.filter(|_| judge.mix_change >= MIX_NOTED) {
        let text = format!(
            "The mix of work changed: {} of the cost moved between groups of functions that also rise and fall together over time. \
             That counts as work. It explains {} in {:?}.",
            format_percent(judge.mix_change),
            format_change(gain),
            function.replace('"', "'")
        );
        found.notes.push(Note::new("mix_changed", text));
    }
    let claims = [found.work_change, found.same_work_change].map(Option::unwrap_or_default);
    if !found.same_load && judge.count_witnesses() < 2 && claims.iter().any(|claim| claim.abs() >= WORK_NOTED) {
        let text = "No two functions changed alike, so the work is a guess. If both sides did the same work, compare for the same load.";
        found.notes.push(Note::new("work_uncertain", text));
    }
    if judge.lacks_peers() && found.changed_count > 0 {
        let text = "Each side has one process of its own, so a difference between their machines can look like a change of the code.";
        found.notes.push(Note::new("single_processes", text));
    }
}

/// Turns estimates into the rows of the result.
struct RowWriter<'a> {
    sides: [&'a Observations; 2],
    options: &'a CompareOptions,
    /// The amount that a fraction of 1 stands for.
    whole: f64,
    unit: String,
}

impl RowWriter<'_> {
    fn list_verdicts(&self, verdicts: &Verdicts<'_>, found: &mut Comparison) {
        let mut tested: Vec<&Verdict<'_>> = verdicts.tested.iter().collect();
        found.tested = tested.len();
        tested.retain(|one| one.estimate.change().abs() >= self.options.change_min);
        tested.sort_by(|left, right| order((left.function, left.estimate), (right.function, right.estimate)));
        let (changed, others): (Vec<_>, Vec<_>) =
            tested.into_iter().partition(|one| one.p_adjusted < 1.0 - self.options.confidence);
        found.changed_count = changed.len();
        found.changed = changed.into_iter().map(|one| self.to_change(one)).collect();
        let is_large = |one: &&Verdict<'_>| {
            one.estimate.change().abs() >= UNCERTAIN_OF_TOTAL.max(UNCERTAIN_OF_FUNCTION * one.estimate.before)
        };
        found.uncertain =
            others.into_iter().filter(is_large).take(UNCERTAIN_MAX).map(|one| self.to_change(one)).collect();
        let mut untested: Vec<_> = verdicts.untested.iter().collect();
        untested.sort_by(|left, right| order((left.0, left.1), (right.0, right.1)));
        let to_untested = |(function, estimate, reason): &(&str, Estimate, String)| {
            let [baseline, candidate] = self.shares(function, self.options.by);
            let (function, reason) = ((*function).to_owned(), reason.clone());
            UntestedFunction { function, baseline, candidate, reason, same_work: self.to_same_work(*estimate) }
        };
        found.unjudged_count = untested.len();
        found.unjudged = untested.into_iter().map(to_untested).collect();
        found.left_out = verdicts.left_out;
    }

    fn list_all(&self, judge: &Judge<'_>) -> Vec<FunctionShares> {
        let names = Sums::rank(self.sides.map(|side| &side.sums), FunctionValue::Total);
        let mut all: Vec<_> = names.into_iter().map(|name| (name, judge.estimate(name, self.options.by))).collect();
        all.sort_by(|left, right| order(*left, *right));
        let to_shares = |(name, estimate): (&str, Estimate)| FunctionShares {
            function: name.to_owned(),
            own: self.shares(name, FunctionValue::Own),
            total: self.shares(name, FunctionValue::Total),
            same_work: self.to_same_work(estimate),
        };
        all.into_iter().take(self.options.limit).map(to_shares).collect()
    }

    fn shares(&self, function: &str, by: FunctionValue) -> [f64; 2] {
        self.sides.map(|side| side.sums.share(function, by))
    }

    fn to_change(&self, verdict: &Verdict<'_>) -> Change {
        let [baseline, candidate] = self.shares(verdict.function, self.options.by);
        let [low, high] = verdict.result.interval(self.options.confidence);
        let change = candidate - baseline;
        // The interval is as wide in proportion to the share as it is in proportion to the cost.
        let reach = (high - low) / 2.0 * (baseline + candidate) / (verdict.estimate.before + verdict.estimate.after);
        Change {
            function: verdict.function.to_owned(),
            baseline,
            candidate,
            change,
            change_low: change - reach,
            change_high: change + reach,
            relative: (baseline > 0.0).then(|| change / baseline),
            p: verdict.result.p,
            p_adjusted: verdict.p_adjusted,
            same_work: SameWork { low, high, ..self.to_same_work(verdict.estimate) },
        }
    }

    fn to_same_work(&self, estimate: Estimate) -> SameWork {
        let format = |fraction: f64| format_reading(fraction.abs() * self.whole, &self.unit);
        let change = round(estimate.change());
        SameWork {
            change,
            low: change,
            high: change,
            relative: (estimate.before > 0.0).then(|| round(estimate.change() / estimate.before)),
            amount: change * self.whole,
            text: format!("{}{}", sign(change), format(change)),
            before: format(estimate.before),
            after: format(estimate.after),
        }
    }
}

/// Removes the errors of floating point, so that a function that did not change shows exactly 0.
fn round(fraction: f64) -> f64 {
    (fraction * 1e12).round() / 1e12 + 0.0
}

/// Orders functions by the size of their change, and then by name.
fn order(left: (&str, Estimate), right: (&str, Estimate)) -> std::cmp::Ordering {
    let size = |estimate: Estimate| round(estimate.change()).abs();
    size(right.1).total_cmp(&size(left.1)).then(left.0.cmp(right.0))
}

#[cfg(test)]
mod tests;
