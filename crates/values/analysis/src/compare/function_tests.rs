//! Runs a t-test for each function of a comparison: does its cost for the same work differ by more than its noise?

use super::observations::{Observations, ProcessCost};
use super::outcome::count_profiles_factor;
use super::table::{OWN, Row, Table};
use super::work::{Estimate, Work, WorkSource};
use crate::amount::count_nouns;
use crate::judge::noise::{Rows, Variance, quantile};
use crate::judge::significance::{TestResult, holm};

/// Minimum number of profiles for a test. Both sides need this many, and the function must occur in this many on at least one side.
pub const PROFILES_MIN: usize = 5;
/// Whole runs under the same load are independent and do the same work, so this many show their noise.
const RUNS_MIN: usize = 2;

/// The fraction of the significance level that is held back, because the tests are only approximate.
const RESERVE: f64 = 0.15;
/// The fraction of the significance level that is divided among the functions by their cost. The rest is divided evenly.
const BY_COST: f64 = 0.85;
/// In that division by cost, the share of a function is capped at this. Otherwise one hot function would take most of the significance
/// level.
const COST_CAP: f64 = 0.05;
/// The fraction of the significance level that is spent on growth, because a missed regression costs more than a missed improvement.
const FOR_GROWTH: f64 = 0.7;
/// A function with this share has twice the scatter. Small functions depend on rare requests, and so stray further than others.
const SMALL_SHARE: f64 = 0.003;
/// Pods that share a load can get uneven parts of it, which cancel out in their sum. So only this much of their spread is noise.
const SHARED_SPREAD_MAX: f64 = 0.1;

/// A function with the result of its test.
pub(super) struct FunctionTest {
    pub(super) estimate: Estimate,
    pub(super) result: TestResult,
    /// The p-value, corrected for the number of functions.
    pub(super) p_adjusted: f64,
    /// The part of the standard error that more profiles would not reduce, such as the spread between pods.
    pub(super) lasting_error: f64,
}

impl FunctionTest {
    /// Returns how many times as many profiles would reduce the standard error to `wanted`, if any number would.
    pub(super) fn count_profiles_factor(&self, wanted: f64) -> Option<f64> {
        count_profiles_factor(self.result.error, self.lasting_error, wanted)
    }
}

/// The outcome for all functions of one kind of cost.
#[derive(Default)]
pub(super) struct FunctionTests {
    pub(super) tested: Vec<FunctionTest>,
    /// Each with the reason.
    pub(super) untested: Vec<(Estimate, String)>,
    /// Number of functions that were not chosen for the test.
    pub(super) left_out: usize,
}

impl FunctionTests {
    /// Lists the functions that changed at this significance level. If none could be tested, it lists all.
    pub(super) fn list_changed(&self, level: f64) -> impl Iterator<Item = Estimate> {
        let tested = self.tested.iter().filter(move |test| test.p_adjusted < level).map(|test| test.estimate);
        tested.chain(self.untested.iter().filter(|_| self.tested.is_empty()).map(|untested| untested.0))
    }
}

/// The noise of two sides. All variances are relative to the square of a function's cost.
pub(super) struct Noise<'a> {
    sides: [&'a Observations; 2],
    work: &'a Work<'a>,
    /// States may rise steadily on both sides, which is a change and not slow noise.
    is_state: bool,
    /// See [`Observations::process_weight`]. It is the sum of both sides.
    pub(super) process_weight: f64,
    scatter: Variance,
    /// The relative variance that sampling causes, multiplied by the cost of the function. Jitter alone would miss it in a function that
    /// most profiles lack.
    sampling: f64,
    /// Under the same load, the variance of the difference of the totals.
    of_total: Option<Variance>,
    /// Whether the slices are whole processes.
    are_runs: bool,
}

impl<'a> Noise<'a> {
    pub(super) fn measure(
        sides: [&'a Observations; 2],
        work: &'a Work<'a>,
        of_total: Option<Variance>,
        is_state: bool,
    ) -> Self {
        let process_weight = weigh_processes(sides);
        let scatter = Variance::default();
        let are_runs = sides.iter().all(|side| side.has_runs());
        let mut noise = Self { sides, work, is_state, process_weight, scatter, sampling: 0.0, of_total, are_runs };
        let mut residuals = Vec::new();
        let mut samplings = Vec::new();
        // Controls are presumed unchanged, so whatever they differ by is noise. Only those in most slices of both sides are used.
        for &function in &work.controls {
            let is_common = |rows: &Vec<f64>| noise.count_seen(rows).iter().all(|(seen, of)| seen * 2 > *of);
            if !work.table.functions[function].1[OWN].rows.as_ref().is_some_and(is_common) {
                continue;
            }
            let estimate = work.estimate(function, OWN);
            let [time, ..] = noise.of_function(function, OWN);
            let size = estimate.size().max(f64::MIN_POSITIVE);
            // A few slices can agree by luck, which would make the noise of sampling look like scatter.
            let of_sampling = work.table.totals.iter().map(|total| 1.0 / (size * total)).sum::<f64>();
            residuals.push((estimate.change() / size, time.value.max(of_sampling)));
            samplings.push(time.value * size);
        }
        noise.scatter = Variance::of_scatter(&residuals);
        noise.sampling = quantile(samplings, 0.5);
        noise
    }

    /// Tests all functions that have rows. The chance of a false alarm is shared with other `comparisons`, including this one.
    pub(super) fn test_all(&self, by: usize, comparisons: f64) -> FunctionTests {
        let mut tests = FunctionTests::default();
        let table = self.work.table;
        let too_few = explain_too_few(self.sides, table, self.of_total.is_some());
        for function in table.rank(by) {
            let cost = &table.functions[function].1[by];
            let Some(rows) = cost.rows.as_ref().filter(|_| cost.samples != [0.0; 2]) else {
                tests.left_out += 1;
                continue;
            };
            let estimate = self.work.estimate(function, by);
            if let Some(reason) = too_few.clone().or_else(|| self.explain_rare(rows)) {
                tests.untested.push((estimate, reason));
                continue;
            }
            let size = estimate.size().max(f64::EPSILON);
            let sources = self.of_function(function, by);
            let Variance { value, freedom } = self.combine(sources, size);
            let result = TestResult::of([estimate.before, estimate.after], value.sqrt() * size, freedom);
            // Each further run is another process, so all noise of runs averages out.
            let [time, ..] = sources;
            let lasting = if self.are_runs { 0.0 } else { (value - time.value.max(self.sampling / size)).max(0.0) };
            tests.tested.push(FunctionTest { estimate, result, p_adjusted: 1.0, lasting_error: lasting.sqrt() * size });
        }
        correct_p_values(&mut tests.tested, (by != OWN).then(|| table.count_branchings()));
        tests.tested.iter_mut().for_each(|test| test.p_adjusted = (test.p_adjusted * comparisons).min(1.0));
        tests
    }

    /// Adds up the sources of noise of a function. A few processes give a poor estimate of their spread, so it counts only as far as it
    /// clearly exceeds the other noise.
    fn combine(&self, [time, drift, processes]: [Variance; 3], size: f64) -> Variance {
        let floored = Variance { value: time.value.max(self.sampling / size), ..time };
        let Some(of_total) = self.of_total.filter(|_| self.work.source == WorkSource::SameLoad) else {
            // The spread between whole runs holds all their noise.
            let known = if self.are_runs { floored } else { time.plus(self.scatter.times(1.0 + SMALL_SHARE / size)) };
            return known.plus(processes.beyond(known.value)).plus(drift.beyond(known.value));
        };
        floored.plus(of_total).plus(processes.at_most(limit_spread(self.sides) * self.process_weight))
    }

    /// Returns the variances that a function's slices, their drift and its processes show.
    fn of_function(&self, function: usize, by: usize) -> [Variance; 3] {
        let mut of_work = 0.0;
        let mut hidden = 1.0;
        for (kind, part) in self.work.split(function, by) {
            of_work += part * part * kind.variance;
            // A function is among the controls of its kind, which hides some of its noise.
            hidden += part * 8.0 / kind.controls.max(2).pow(2) as f64;
        }
        let slices = self.work.rows(function, by, Row::Slice, usize::from(self.work.skips_warm_up)).unwrap_or_default();
        let processes = self.work.rows(function, by, Row::Process, 0).filter(|_| !self.are_runs).unwrap_or_default();
        let relative = f64::midpoint(slices[0].mean(), slices[1].mean()).max(1e-100).powi(-2);
        let mut independent = Variance::of_slices(&slices);
        let [old_runs, new_runs] = self.sides.map(|side| side.processes.len());
        if self.are_runs && old_runs == new_runs {
            // If the code is the same, so is the variance of its runs. Student's test then has the degrees of freedom of both sides,
            // whereas Welch's would lose half of them for a new function.
            independent.freedom = slices[0].count_freedom() + slices[1].count_freedom();
        }
        let time = match (self.work.source == WorkSource::SameLoad, self.are_runs) {
            (true, false) => slices[0].jitter().plus(slices[1].jitter()).at_most(independent.value),
            (true, true) => independent,
            (false, _) => independent.times(hidden),
        };
        let drift = Variance::of_drift(&slices).times(if self.is_state { 0.0 } else { relative });
        let time = Variance { value: time.value * relative + of_work, ..time };
        [time, drift, Variance::of_process(&processes).times(relative * self.process_weight)]
    }

    /// In how many of how many slices of each side a function has any cost.
    fn count_seen(&self, rows: &[f64]) -> [(usize, usize); 2] {
        let slices = |side: usize| self.work.table.positions_of(Row::Slice(side));
        [0, 1].map(|side| (slices(side).filter(|at| rows[*at] > 0.0).count(), slices(side).count()))
    }

    /// Returns the reason if a function occurs in too few slices to be tested. Under the same load, even a job that ran once is tested.
    fn explain_rare(&self, rows: &[f64]) -> Option<String> {
        let [(before, of_before), (after, of_after)] = self.count_seen(rows);
        (self.of_total.is_none() && before.max(after) < PROFILES_MIN).then(|| {
            format!("it has cost at {before} of {of_before} and {after} of {of_after} times only, {PROFILES_MIN} are the fewest")
        })
    }
}

/// The noise of the totals under the same load: the jitter of each process, and the spread between processes.
pub(super) fn measure_total(sides: [&Observations; 2], table: &Table) -> Variance {
    let mut total = Variance::default();
    let levels = |process: &ProcessCost| Rows::of_levels(process.levels.iter().copied());
    for side in sides {
        let whole: f64 = side.processes.iter().map(|process| process.cost).sum();
        for (cost, own) in side.processes.iter().map(|it| (it.cost, levels(it))).filter(|it| it.0 * it.1.mean() > 0.0) {
            total = total.plus(own.jitter().times((cost / whole / own.mean()).powi(2)));
        }
    }
    let are_runs = sides.iter().all(|side| side.has_runs());
    let logarithms = [0, 1].map(|side| {
        let own = sides[side].own_processes(sides[1 - side]).into_iter();
        Rows::of_levels(
            own.map(|process| if are_runs { process.sum } else { levels(process).mean() }.ln())
                .filter(|logarithm| logarithm.is_finite()),
        )
    });
    let total =
        total.plus(Variance::of_process(&logarithms).at_most(limit_spread(sides)).times(weigh_processes(sides)));
    if !are_runs || table.totals.contains(&0.0) {
        return total;
    }
    // Short runs can all have the same number of samples by luck. Rounding to whole samples at both ends has a variance of 1/6.
    let of_rounding = |side: usize| sides[side].processes.len() as f64 / 6.0 / table.totals[side].powi(2);
    Variance { value: total.value.max(of_rounding(0) + of_rounding(1)), ..total }
}

fn weigh_processes(sides: [&Observations; 2]) -> f64 {
    sides[0].process_weight(sides[1]) + sides[1].process_weight(sides[0])
}

/// The largest variance between processes that counts as noise under the same load.
fn limit_spread(sides: [&Observations; 2]) -> f64 {
    let shares_load =
        |side: &&Observations| !side.has_runs() && side.reading.as_ref().is_some_and(|reading| reading.processes > 1.5);
    if sides.iter().any(shares_load) { SHARED_SPREAD_MAX.powi(2) } else { f64::INFINITY }
}

/// Returns why no function can be tested, if that is so.
pub(super) fn explain_too_few(sides: [&Observations; 2], table: &Table, same_load: bool) -> Option<String> {
    let least = if same_load && sides.iter().all(|side| side.has_runs()) { RUNS_MIN } else { PROFILES_MIN };
    let count = |side: usize| table.columns_of(Row::Slice(side)).count();
    let (side, name) = (0..).zip(["baseline", "candidate"]).find(|(side, _)| count(*side) < least)?;
    Some(match sides[side].reading.as_ref().map_or(0, |reading| reading.profiles) {
        few if few < least as u64 => format!("the {name} has {}, {least} are the fewest", count_nouns(few, "profile")),
        _ => format!("the {name} has cost at {} different times, {least} are the fewest", count(side)),
    })
}

/// Applies Holm's correction. Dividing the significance level mostly by cost makes changes of expensive functions easier to detect.
///
/// Total costs overlap, so their level is divided among the `branchings` of a stack instead of among all its frames.
fn correct_p_values(tests: &mut [FunctionTest], branchings: Option<f64>) {
    // Both sides are pooled, so that the weight does not depend on the difference that is being tested.
    let cap = if branchings.is_some() { 1.0 } else { COST_CAP };
    let cost = |test: &FunctionTest| test.estimate.size().min(cap);
    let sum = branchings.unwrap_or_else(|| tests.iter().map(cost).sum::<f64>());
    let count = tests.len() as f64;
    let weight = |test: &FunctionTest| {
        // By chance both directions are equally likely, so the mean of this factor is 1.
        let direction = 2.0 * if test.result.difference > 0.0 { FOR_GROWTH } else { 1.0 - FOR_GROWTH };
        (1.0 - RESERVE) * direction * (BY_COST * cost(test) / sum + (1.0 - BY_COST) / count)
    };
    let weights: Vec<f64> = tests.iter().map(weight).collect();
    let adjusted = holm(&tests.iter().map(|test| test.result.p).collect::<Vec<_>>(), &weights);
    tests.iter_mut().zip(adjusted).for_each(|(test, p_adjusted)| test.p_adjusted = p_adjusted);
}
