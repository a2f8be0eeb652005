//! Answers whether the code became more expensive between two sets of profiles (docs/comparisons.md).
//!
//! A comparison states three things apart: the change of the total, the part of it that work explains, and the change of each function for
//! the same work. It is a pure function of the [`Observations`] of both sides and of their [`Table`]. The method is that of `judge`.
//!
//! 1. `totals` chooses the two numbers that are compared.
//! 2. `work` and `verdicts` give every function one size and one test, for its own cost and for that with its callees.
//! 3. `release` decides which growth is a regression, and `outcome` applies the bound of a gate.
//! 4. `summary`, `markdown` and `picture` present the result.

mod observations;
mod result;
mod totals;
mod table;
mod work;
mod verdicts;
mod release;
mod outcome;
mod summary;
mod markdown;
mod picture;

use flamelake_model::function_series::FunctionValue;

pub use self::observations::{Observations, ProcessCost, Subject};
pub use self::outcome::{Outcome, Regression};
use self::release::{Review, is_release, prepare_contrast};
pub use self::result::{
    Ceiling, Change, Comparison, Doubt, Excused, FunctionShares, Grown, ReleaseJudgement, SameWork, Side,
    UntestedFunction,
};
use self::summary::WORK_NOTED;
use self::table::{OWN, TOTAL, position};
pub use self::table::{Row, SLICES_MAX, Table};
use self::totals::compare_totals;
pub use self::verdicts::PROFILES_MIN;
use self::verdicts::{Noise, Verdict, Verdicts, explain_too_few, measure_total, to_ceiling};
use self::work::{Estimate, Work};
use crate::amount::format_reading;
pub use crate::judge::lead::Explanation;
pub use crate::judge::objection::Objection;
pub use crate::judge::runtime_work::RuntimeWork;
use crate::judge::significance::TestResult;
use crate::judge::subject::Subject as Watched;
pub use crate::percent::format_change;
use crate::percent::{format_percent, sign};
use crate::reading::{Measure, Note};

/// A difference within the noise is listed if it is this fraction of the total, and this fraction of the function's own cost.
const UNCERTAIN_OF_TOTAL: f64 = 0.02;
const UNCERTAIN_OF_FUNCTION: f64 = 0.2;
const UNCERTAIN_MAX: usize = 3;
/// A note says so if the mix of work moved this fraction of the cost.
const MIX_NOTED: f64 = 0.02;
/// The speed of a machine differs between two sets of runs by up to this many standard errors of their totals.
const MACHINE_ERRORS: f64 = 3.0;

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
pub fn compare(sides: [&Observations; 2], table: &Table, subject: &Subject, options: &CompareOptions) -> Comparison {
    let CompareOptions { by, confidence, limit, same_load, .. } = *options;
    let mut found = Comparison { by, confidence, ..compare_totals(sides, subject, same_load) };
    // A candidate that costs nothing is as good as one that costs next to nothing.
    let ratio = found.total_change.map_or(1.0, |change| (1.0 + change).max(1e-9));
    let is_state = found.baseline.reading.measure == Measure::Average;
    let is_testable = explain_too_few(sides, table, same_load).is_none();
    let are_runs = sides.iter().all(|side| side.has_runs());
    let has_history = is_testable && !is_state && !same_load && !are_runs;

    // The judge finds the kinds of work, and the function that outgrew its controls most. That function must not be a control itself.
    let watched = subject.cost.unwrap_or(Watched::Cpu);
    let contrast = (!is_state).then(|| prepare_contrast(table, &found, watched, has_history));
    let leads = contrast.as_ref().filter(|_| is_testable && subject.cost.is_some()).and_then(|it| it.find_leads().ok());
    let outgrown = leads.iter().flatten().next().map_or(&[][..], |lead| &lead.function.paths);
    // Without a history, the first kind is all work together, which `Work` measures anyway.
    let kinds = contrast.as_ref().map_or(&[][..], |it| &it.kinds[usize::from(!has_history).min(it.kinds.len())..]);

    // Under the same load, the totals are tested too. The noise of whole runs also limits how far the machine's speed can differ.
    let of_total = same_load.then(|| measure_total(sides));
    let total = of_total.map(|it| TestResult::of([1.0, ratio], it.value.sqrt() * ratio.sqrt(), it.freedom));
    let machine = of_total.map(|it| if are_runs { MACHINE_ERRORS * it.value.sqrt() } else { 0.0 });

    // Each function gets one estimate and one test for its own cost, and likewise for its total cost.
    let unchanged = table.totals[1].max(1e-9) / table.totals[0].max(1e-9) / ratio;
    let mut work = Work::new(table, kinds, (is_testable && !is_state).then_some(outgrown), unchanged, machine);
    let is_long = |side: usize| table.positions_of(Row::Slice(side)).count() >= 2 * PROFILES_MIN;
    work.skips_warm_up = has_history && subject.has_two_selections && is_long(0) && is_long(1);
    let noise = Noise::measure(sides, &work, of_total, is_state);
    let verdicts = [OWN, TOTAL].map(|by| noise.test_all(by));
    let whole = if found.baseline.value > 0.0 { found.baseline.value } else { found.candidate.value };
    let rows = RowWriter { work: &work, options, whole, unit: found.value_unit.clone() };
    rows.list_verdicts(&verdicts[position(by)], &mut found);
    if options.all_functions {
        found.functions = rows.list_all();
    }

    // A function that grew is a regression unless there is an objection.
    let is_release = leads.is_some() && is_release(&found, subject);
    let review = Review { work: &work, contrast: contrast.as_ref().zip(subject.cost), is_release, whole };
    review.conclude(&verdicts, options.change_min, &mut found);
    found.uncertain.retain(|row| found.release.as_ref().is_none_or(|release| release.function != row.function));
    found.doubt = review.contrast.and_then(|(contrast, _)| contrast.find_doubt()).map(|(function, growth)| Doubt {
        function: function.to_owned(),
        growth: growth.excess() / work.kinds[0].growth / table.totals[0],
        relative: growth.excess() / growth.expected,
    });
    if let Some(change) = found.total_change {
        let same_work = if same_load { change } else { add_up_changes(&verdicts, 1.0 - confidence, &found) };
        found.same_work_change = Some(same_work);
        found.work_change = Some(if same_load { 0.0 } else { (1.0 + change) / (1.0 + same_work).max(1e-9) - 1.0 });
        let total = total.filter(|_| found.tested > 0);
        // The functions are tested too, so the total gets half of the significance level.
        found.total_changed = total.is_some_and(|total| total.p < (1.0 - confidence) / 2.0);
        found.ceiling = total.map(|it| to_ceiling(it, confidence)).or_else(|| verdicts[TOTAL].find_ceiling(confidence));
        add_notes(&work, &noise, unchanged, &mut found);
    }
    found.summary = found.summarise(str::to_owned);
    found.changed.truncate(limit);
    found.unjudged.truncate(limit);
    found
}

/// The change of the total for the same work. Differences within the noise are not a part of it.
fn add_up_changes(verdicts: &[Verdicts; 2], level: f64, found: &Comparison) -> f64 {
    let changes = |by: usize| verdicts[by].list_changed(level).map(|it| it.change());
    let lead = found.release.as_ref().map_or(0.0, |release| release.growth);
    // Only own costs add up. But a function can show a change that is too small in each of its callees.
    let add = |pick: fn(f64, f64) -> f64| {
        let totals = changes(TOTAL).filter(|_| found.by == FunctionValue::Total);
        totals.fold(pick(lead, changes(OWN).map(|it| pick(it, 0.0)).sum()), pick)
    };
    add(f64::max) + add(f64::min)
}

fn add_notes(work: &Work<'_>, noise: &Noise<'_>, unchanged: f64, found: &mut Comparison) {
    let speed = work.kinds[0].growth / unchanged - 1.0;
    if found.same_load && speed.abs() >= WORK_NOTED {
        let text = format!(
            "Most functions changed alike, by {}. The runs differ as much among themselves, so that is taken as the speed of the \
             machine, and does not count for a single function.",
            format_change(speed)
        );
        found.notes.push(Note::new("machine_speed", text));
    }
    let all = Vec::from_iter((0..work.table.functions.len()).map(|function| work.estimate(function, OWN)));
    let mean = all.iter().map(|it| it.before * it.growth).sum::<f64>() / all.iter().map(|it| it.before).sum::<f64>();
    let gain = |it: &Estimate| it.before * (it.growth / mean - 1.0);
    let moved: f64 = all.iter().map(|it| gain(it).max(0.0)).sum();
    let gainer = all.into_iter().max_by(|left, right| gain(left).total_cmp(&gain(right)));
    if let Some(estimate) = gainer.filter(|_| moved >= MIX_NOTED && found.doubt.is_none()) {
        let text = format!(
            "Some kinds of requests or jobs became more frequent than others, which moved {} of the cost. \
             That does not count as slower code. It explains {} in {:?}.",
            format_percent(moved),
            format_change(estimate.growth / mean - 1.0),
            work.name(estimate).replace('"', "'")
        );
        found.notes.push(Note::new("mix_changed", text));
    }
    let claims = [found.work_change, found.same_work_change].map(Option::unwrap_or_default);
    if !found.same_load && work.kinds[0].controls < 2 && claims.iter().any(|claim| claim.abs() >= WORK_NOTED) {
        let text = "No two functions changed alike, so the work is a guess. If both sides did the same work, compare for the same load.";
        found.notes.push(Note::new("work_uncertain", text));
    }
    let has_peers = work.table.rows.iter().any(|row| matches!(row.0, Row::Process(_)));
    if noise.process_weight > 0.0 && !has_peers && found.changed_count > 0 {
        let text = "Each side has one process of its own, so a difference between their machines can look like a change of the code.";
        found.notes.push(Note::new("single_processes", text));
    }
}

/// Turns estimates into the rows of the result.
struct RowWriter<'a> {
    work: &'a Work<'a>,
    options: &'a CompareOptions,
    /// The amount that a fraction of 1 stands for.
    whole: f64,
    unit: String,
}

impl RowWriter<'_> {
    fn list_verdicts(&self, verdicts: &Verdicts, found: &mut Comparison) {
        let mut tested: Vec<&Verdict> = verdicts.tested.iter().collect();
        found.tested = tested.len();
        tested.retain(|one| one.estimate.change().abs() >= self.options.change_min);
        tested.sort_by(|left, right| order(&left.estimate, &right.estimate));
        let (changed, others): (Vec<_>, Vec<_>) =
            tested.into_iter().partition(|one| one.p_adjusted < 1.0 - self.options.confidence);
        found.changed_count = changed.len();
        found.changed = changed.into_iter().map(|one| self.to_change(one)).collect();
        let is_large = |one: &&Verdict| {
            one.estimate.change().abs() >= UNCERTAIN_OF_TOTAL.max(UNCERTAIN_OF_FUNCTION * one.estimate.before)
        };
        found.uncertain =
            others.into_iter().filter(is_large).take(UNCERTAIN_MAX).map(|one| self.to_change(one)).collect();
        let mut untested: Vec<_> = verdicts.untested.iter().collect();
        untested.sort_by(|left, right| order(&left.0, &right.0));
        let to_untested = |(estimate, reason): &(Estimate, String)| {
            let [baseline, candidate] = self.shares(*estimate, self.options.by);
            let (function, reason) = (self.work.name(*estimate), reason.clone());
            UntestedFunction { function, baseline, candidate, reason, same_work: self.to_same_work(*estimate) }
        };
        found.unjudged_count = untested.len();
        found.unjudged = untested.into_iter().map(to_untested).collect();
        found.left_out = verdicts.left_out;
    }

    fn list_all(&self) -> Vec<FunctionShares> {
        let estimate = |function: usize| self.work.estimate(function, position(self.options.by));
        let mut all: Vec<Estimate> = self.work.table.rank(TOTAL).into_iter().map(estimate).collect();
        all.sort_by(order);
        let to_shares = |estimate: Estimate| FunctionShares {
            function: self.work.name(estimate),
            own: self.shares(estimate, FunctionValue::Own),
            total: self.shares(estimate, FunctionValue::Total),
            same_work: self.to_same_work(estimate),
        };
        all.into_iter().take(self.options.limit).map(to_shares).collect()
    }

    fn shares(&self, estimate: Estimate, by: FunctionValue) -> [f64; 2] {
        self.work.table.functions[estimate.function].1[position(by)].shares.map(round)
    }

    fn to_change(&self, verdict: &Verdict) -> Change {
        let [baseline, candidate] = self.shares(verdict.estimate, self.options.by);
        let [low, high] = verdict.result.interval(self.options.confidence);
        let change = candidate - baseline;
        // The interval is as wide in proportion to the share as it is in proportion to the cost.
        let reach = (high - low) / 2.0 * (baseline + candidate) / (verdict.estimate.before + verdict.estimate.after);
        Change {
            function: self.work.name(verdict.estimate),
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
fn order(left: &Estimate, right: &Estimate) -> std::cmp::Ordering {
    let size = |estimate: &Estimate| round(estimate.change()).abs();
    size(right).total_cmp(&size(left)).then(left.function.cmp(&right.function))
}

#[cfg(test)]
mod tests;
