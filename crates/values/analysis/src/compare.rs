//! Answers whether the code became more expensive between two sets of profiles (docs/comparisons.md).
//!
//! A comparison states three things apart: the change of the total, the part of it that work explains, and the change of each function for
//! the same work. It is a pure function of the [`Observations`] of both sides and of their [`Table`]. The method is that of `judge`.
//!
//! 1. `totals` chooses the two numbers that are compared.
//! 2. `release` looks for a regression, as the watch does.
//! 3. `work` and `verdicts` give every function its size and its test, with the same kinds of work.
//! 4. `summary`, `markdown` and `picture` present the result.

mod observations;
mod result;
mod totals;
mod table;
mod work;
mod verdicts;
mod release;
mod summary;
mod markdown;
mod picture;

use flamelake_model::function_series::FunctionValue;

pub use self::observations::{Observations, ProcessCost, Subject};
pub use self::release::ReleaseJudgement;
use self::release::prepare_contrast;
pub use self::result::{Change, Comparison, FunctionShares, Regression, SameWork, Side, UntestedFunction};
use self::summary::WORK_NOTED;
use self::table::{OWN, TOTAL, position};
pub use self::table::{Row, SLICES_MAX, Table};
use self::totals::compare_totals;
pub use self::verdicts::PROFILES_MIN;
use self::verdicts::{Noise, Verdict, Verdicts, explain_too_few};
use self::work::{Estimate, Work};
use crate::amount::format_reading;
use crate::finding;
use crate::judge::contrast::{Contrast, SHOWN};
use crate::judge::growth::Growth;
use crate::judge::names::stable_name;
use crate::judge::significance::TestResult;
pub use crate::percent::format_change;
use crate::percent::{format_percent, sign};
use crate::reading::{Measure, Note};

/// A difference within the noise is listed if it is this fraction of the total, and this fraction of the function's own cost.
const UNCERTAIN_OF_TOTAL: f64 = 0.02;
const UNCERTAIN_OF_FUNCTION: f64 = 0.2;
const UNCERTAIN_MAX: usize = 3;
/// A note says so if the mix of work moved this fraction of the cost.
const MIX_NOTED: f64 = 0.02;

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
    let has_kinds = !is_state && explain_too_few(sides, table).is_none();
    let (contrast, is_release) = has_kinds.then(|| prepare_contrast(sides, table, subject)).unzip();
    let judged = subject.cost.and(contrast.as_ref()).and_then(|contrast| contrast.judge().ok());
    let release = contrast.as_ref().filter(|_| is_release == Some(true) && judged.is_some());
    let lead = judged.flatten().and_then(|lead| table.call_paths.find(&lead.function));
    let unchanged = table.totals[1].max(1e-9) / table.totals[0].max(1e-9) / ratio;
    let kinds = contrast.as_ref().map_or(&[][..], |contrast| &contrast.kinds);
    let mut work = Work::new(table, kinds, lead.map_or(&[], |lead| &lead.paths), unchanged, same_load);
    let is_long = |side: usize| table.positions_of(Row::Slice(side)).count() >= 2 * PROFILES_MIN;
    work.skips_warm_up = has_kinds && !same_load && subject.has_two_selections && is_long(0) && is_long(1);
    let noise = Noise::measure(sides, &work, same_load, is_state);
    let verdicts = noise.test_all(position(by));
    let whole = if found.baseline.value > 0.0 { found.baseline.value } else { found.candidate.value };
    let rows = RowWriter { work: &work, options, whole, unit: found.value_unit.clone() };
    rows.list_verdicts(&verdicts, &mut found);
    if options.all_functions {
        found.functions = rows.list_all();
    }
    found.release = rows.state_release(subject, lead.map(|lead| &*lead.name), release, &found.changed);
    found.uncertain.retain(|row| found.release.as_ref().is_none_or(|release| release.function != row.function));
    if let Some(total) = found.total_change {
        let lead = found.release.as_ref().map_or(0.0, |release| release.growth);
        let same_work = if same_load { total } else { add_up_changes(&noise, &verdicts, lead, options) };
        found.same_work_change = Some(same_work);
        found.work_change = Some(if same_load { 0.0 } else { (1.0 + total) / (1.0 + same_work).max(1e-9) - 1.0 });
        found.total_changed = noise.of_total.filter(|_| found.tested > 0).is_some_and(|it| {
            TestResult::of([1.0, ratio], it.value.sqrt() * f64::midpoint(1.0, ratio), it.freedom).p < 1.0 - confidence
        });
        add_notes(&work, &noise, &mut found);
    }
    found.summary = found.summarise(str::to_owned);
    found.changed.truncate(limit);
    found.unjudged.truncate(limit);
    found
}

/// The change of the total for the same work. Differences within the noise are not a part of it. `lead` is the size of a regression.
fn add_up_changes(noise: &Noise<'_>, verdicts: &Verdicts, lead: f64, options: &CompareOptions) -> f64 {
    let level = 1.0 - options.confidence;
    let changes = |verdicts: &Verdicts| -> Vec<f64> {
        if verdicts.tested.is_empty() {
            return verdicts.untested.iter().map(|(_, estimate, _)| estimate.change()).collect();
        }
        verdicts.tested.iter().filter(|one| one.p_adjusted < level).map(|one| one.estimate.change()).collect()
    };
    // Only own costs add up. But a function can show a change that is too small in each of its callees.
    let (own, totals) = match options.by {
        FunctionValue::Own => (changes(verdicts), Vec::new()),
        FunctionValue::Total => (changes(&noise.test_all(OWN)), changes(verdicts)),
    };
    let add = |pick: fn(f64, f64) -> f64| {
        totals.iter().copied().fold(pick(lead, own.iter().map(|it| pick(*it, 0.0)).sum()), pick)
    };
    add(f64::max) + add(f64::min)
}

fn add_notes(work: &Work<'_>, noise: &Noise<'_>, found: &mut Comparison) {
    let functions = work.table.functions.iter().enumerate();
    let all: Vec<(&String, Estimate)> = functions.map(|(at, (name, _))| (name, work.estimate(at, OWN))).collect();
    let mean =
        all.iter().map(|(_, it)| it.before * it.growth).sum::<f64>() / all.iter().map(|(_, it)| it.before).sum::<f64>();
    let gain = |it: &Estimate| it.before * (it.growth / mean - 1.0);
    let moved: f64 = all.iter().map(|(_, it)| gain(it).max(0.0)).sum();
    let gainer = all.iter().max_by(|left, right| gain(&left.1).total_cmp(&gain(&right.1)));
    if let Some((function, estimate)) = gainer.filter(|_| moved >= MIX_NOTED) {
        let text = format!(
            "Some kinds of requests or jobs became more frequent than others, which moved {} of the cost. \
             That does not count as slower code. It explains {} in {:?}.",
            format_percent(moved),
            format_change(estimate.growth / mean - 1.0),
            function.replace('"', "'")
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
        tested.sort_by(|left, right| order((left.function, left.estimate), (right.function, right.estimate)));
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
        untested.sort_by(|left, right| order((left.0, left.1), (right.0, right.1)));
        let to_untested = |(function, estimate, reason): &(usize, Estimate, String)| {
            let [baseline, candidate] = self.shares(*function, self.options.by);
            let (function, reason) = (self.name(*function), reason.clone());
            UntestedFunction { function, baseline, candidate, reason, same_work: self.to_same_work(*estimate) }
        };
        found.unjudged_count = untested.len();
        found.unjudged = untested.into_iter().map(to_untested).collect();
        found.left_out = verdicts.left_out;
    }

    fn list_all(&self) -> Vec<FunctionShares> {
        let estimate = |at: usize| (at, self.work.estimate(at, position(self.options.by)));
        let mut all: Vec<_> = self.work.table.rank(TOTAL).into_iter().map(estimate).collect();
        all.sort_by(|left, right| order(*left, *right));
        let to_shares = |(at, estimate): (usize, Estimate)| FunctionShares {
            function: self.name(at),
            own: self.shares(at, FunctionValue::Own),
            total: self.shares(at, FunctionValue::Total),
            same_work: self.to_same_work(estimate),
        };
        all.into_iter().take(self.options.limit).map(to_shares).collect()
    }

    /// States a regression with the amount of its function's row. Only the contrast of a `release` can pass, or explain a growth.
    fn state_release(
        &self,
        subject: &Subject,
        lead: Option<&str>,
        release: Option<&Contrast<'_>>,
        changed: &[Change],
    ) -> Option<ReleaseJudgement> {
        let grown = || changed.iter().filter(|it| it.same_work.change > 0.0);
        let is_explained = |it: &&Change| {
            release
                .and_then(|own| own.measure_unexplained(&it.function))
                .is_some_and(|left| left < SHOWN * it.same_work.change)
        };
        let explained = grown().filter(is_explained).map(|it| it.function.clone()).collect();
        let functions = self.work.table.functions.iter().enumerate();
        let namesakes = functions.filter(|(_, (name, _))| lead.is_some_and(|lead| stable_name(name) == lead));
        // Under the same load, a function whose neighbours became faster has not grown.
        let lead = namesakes
            .map(|(at, _)| (self.name(at), self.work.estimate(at, TOTAL)))
            .max_by(|a, b| a.1.change().total_cmp(&b.1.change()));
        let Some((function, estimate)) = lead.filter(|(_, it)| it.change() > WORK_NOTED * it.before) else {
            return release.map(|_| ReleaseJudgement {
                verdict: finding::Verdict::Pass,
                explained,
                ..Default::default()
            });
        };
        let (growth, sizes) = (estimate.change(), Growth { actual: estimate.after, expected: estimate.before });
        let detail = sizes.describe_amount(subject.cost?, &format_reading(growth * self.whole, &self.unit));
        let is_listed = |it: &Change| it.function == function && it.same_work.change >= (1.0 - WORK_NOTED) * growth;
        (release.is_some() || !grown().next().is_some_and(is_listed)).then_some(ReleaseJudgement {
            verdict: finding::Verdict::Fail,
            function,
            detail,
            growth,
            explained,
        })
    }

    fn name(&self, function: usize) -> String {
        self.work.table.functions[function].0.clone()
    }

    fn shares(&self, function: usize, by: FunctionValue) -> [f64; 2] {
        self.work.table.functions[function].1[position(by)].shares.map(round)
    }

    fn to_change(&self, verdict: &Verdict) -> Change {
        let [baseline, candidate] = self.shares(verdict.function, self.options.by);
        let [low, high] = verdict.result.interval(self.options.confidence);
        let change = candidate - baseline;
        // The interval is as wide in proportion to the share as it is in proportion to the cost.
        let reach = (high - low) / 2.0 * (baseline + candidate) / (verdict.estimate.before + verdict.estimate.after);
        Change {
            function: self.name(verdict.function),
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
fn order(left: (usize, Estimate), right: (usize, Estimate)) -> std::cmp::Ordering {
    let size = |estimate: Estimate| round(estimate.change()).abs();
    size(right.1).total_cmp(&size(left.1)).then(left.0.cmp(&right.0))
}

#[cfg(test)]
mod tests;
