//! Runs a t-test for each function of a comparison: does its cost for the same work differ by more than its noise?

use flamelake_readings::amount::format_count_with_noun;

use super::observations::{ComparisonSideCosts, ProcessCost};
use super::outcome::count_profiles_factor;
use super::table::{ComparisonRowScope, ComparisonTable, OWN, TESTED_MAX};
use super::work::{Estimate, Work, WorkSource};
use crate::judge::noise::{Variance, WeightedLevels, quantile};
use crate::judge::scatter::{Residual, Scatter};
use crate::judge::significance::{TestResult, adjust_by_holm};

/// Minimum number of profiles for a test. Both sides need this many, and the function must occur in this many on at least one side.
pub const PROFILES_MIN: usize = 5;
/// Minimum number of runs per side for a test under the same load. Whole runs are independent and do the same work, so
/// a few are enough to measure their noise.
const RUNS_MIN: usize = 2;
/// With fewer pairs of runs, a paired test loses more by its few degrees of freedom than it gains.
const PAIRS_MIN: usize = 5;
/// A function of a benchmark is never blamed if both builds together have fewer samples of it. So few appear and vanish by chance.
const FUNCTION_SAMPLES_MIN: f64 = 12.0;

/// The fraction of the significance level that is held back, because the tests are only approximate.
const RESERVE: f64 = 0.15;
/// The fraction of the significance level that is divided among the functions by their cost. The rest is divided evenly.
const BY_COST: f64 = 0.85;
/// When the significance level is divided by cost, a function's share of the cost is capped at this value. Otherwise
/// one hot function would take most of the level.
const COST_CAP: f64 = 0.05;
/// The fraction of the significance level that is spent on growth, because a missed regression costs more than a missed improvement.
const FOR_GROWTH: f64 = 0.7;
/// The largest relative spread between pods that counts as noise if the pods share one load. Uneven parts of the load
/// cancel out in the sum of the pods.
const SHARED_SPREAD_MAX: f64 = 0.1;
/// If all slices and processes of one side exceed all of the other side by this factor, the difference is not chance.
const FAR_ABOVE: f64 = 3.0;

/// A function with the result of its test.
pub(super) struct FunctionTest {
    pub(super) estimate: Estimate,
    pub(super) result: TestResult,
    /// The p-value, corrected for the number of functions.
    pub(super) p_adjusted: f64,
    /// The part of the standard error that more profiles would not reduce, such as the spread between pods.
    pub(super) lasting_error: f64,
    /// Whether the function has so few samples that any change of it counts as noise.
    pub(super) has_few_samples: bool,
}

impl FunctionTest {
    /// Returns the factor by which the number of profiles must grow to reduce the standard error to `wanted`, or `None`
    /// if no number of profiles is enough.
    pub(super) fn count_profiles_factor(&self, wanted: f64) -> Option<f64> {
        count_profiles_factor(self.result.error, self.lasting_error, wanted)
    }
}

/// The test results of all functions, for either their own or their total cost.
#[derive(Default)]
pub(super) struct FunctionTests {
    pub(super) tested: Vec<FunctionTest>,
    /// The functions that could not be tested, each with the reason.
    pub(super) untested: Vec<(Estimate, String)>,
    /// Number of functions that were not chosen for the test.
    pub(super) left_out: usize,
}

impl FunctionTests {
    /// Lists the functions that changed at the significance level `level`. If no function could be tested, lists all
    /// functions.
    pub(super) fn list_changed(&self, level: f64) -> impl Iterator<Item = Estimate> {
        let tested = self.tested.iter().filter(move |test| test.p_adjusted < level).map(|test| test.estimate);
        tested.chain(self.untested.iter().filter(|_| self.tested.is_empty()).map(|untested| untested.0))
    }
}

/// Estimates of the random variation between the two sides of a comparison. All variances are relative to the square of
/// a function's cost.
pub(super) struct Noise<'a> {
    sides: [&'a ComparisonSideCosts; 2],
    work: &'a Work<'a>,
    /// Whether the values are snapshots, such as memory in use. A steady rise on both sides is then a real change, not
    /// slow noise.
    is_state: bool,
    /// The sum of [`ComparisonSideCosts::process_weight`] over both sides.
    pub(super) process_weight: f64,
    scatter: Scatter,
    /// The relative variance that sampling causes, multiplied by the cost of the function. The variation between time
    /// slices would underestimate this noise for a function that most profiles lack.
    sampling: f64,
    /// Under the same load, the variance of the difference of the totals.
    of_total: Option<Variance>,
    /// Whether each slice is a whole run of a process, as in a benchmark.
    are_runs: bool,
    /// Whether the values are the samples of repeated benchmark runs, as opposed to exact counts or a single pair of profiles.
    pub(super) has_sampled_runs: bool,
}

impl<'a> Noise<'a> {
    pub(super) fn measure(
        sides: [&'a ComparisonSideCosts; 2],
        work: &'a Work<'a>,
        of_total: Option<Variance>,
        is_state: bool,
        is_sampled: bool,
    ) -> Self {
        let process_weight = weigh_processes(sides);
        let scatter = Scatter::default();
        let are_runs = sides.iter().all(|side| side.has_runs());
        let are_repeated = sides.iter().all(|side| side.processes.len() >= RUNS_MIN);
        let has_sampled_runs = is_sampled && are_runs && are_repeated && of_total.is_some();
        let sampling = 0.0;
        let mut noise =
            Self { sides, work, is_state, process_weight, scatter, sampling, of_total, are_runs, has_sampled_runs };
        let mut residuals = Vec::new();
        let mut samplings = Vec::new();
        // Control functions are presumed unchanged, so their differences between the sides measure the noise. Only
        // controls that occur in most slices of both sides are used.
        for &function in &work.controls {
            let is_common = |rows: &[f64]| noise.count_seen(rows).iter().all(|(seen, of)| seen * 2 > *of);
            if !work.table.samples_in_rows(function, OWN).is_some_and(is_common) {
                continue;
            }
            let estimate = work.estimate(function, OWN);
            let [time, ..] = noise.of_function(function, OWN);
            let size = estimate.size().max(f64::MIN_POSITIVE);
            // A few slices can agree by chance. Assume at least the theoretical sampling noise, or it would be mistaken
            // for scatter between functions.
            let of_sampling = work.table.totals.iter().map(|total| 1.0 / (size * total)).sum::<f64>();
            residuals.push(Residual { change: estimate.change() / size, known: time.value.max(of_sampling), size });
            samplings.push(time.value * size);
        }
        noise.scatter = Scatter::fit(&residuals);
        noise.sampling = quantile(samplings, 0.5);
        noise
    }

    /// Tests all functions whose cost was recorded per slice. `comparisons` is the number of comparisons, including
    /// this one, that share the accepted chance of a false alarm.
    pub(super) fn test_all(&self, by: usize, comparisons: f64) -> FunctionTests {
        let mut tests = FunctionTests::default();
        let table = self.work.table;
        let too_few = explain_too_few(self.sides, table, self.of_total.is_some());
        let (ranked, found) = table.rank(by, TESTED_MAX);
        tests.left_out = found - ranked.len();
        for function in ranked {
            let cost = &table.functions[function].costs[by];
            let Some(rows) = table.samples_in_rows(function, by).filter(|_| cost.samples != [0.0; 2]) else {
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
            let combined = self.combine(sources, size);
            let apart = self.measure_sides_far_apart(estimate, by).filter(|apart| apart.value < combined.value);
            let Variance { value, freedom } = apart.unwrap_or(combined);
            let has_few_samples = self.has_sampled_runs && cost.samples[0] + cost.samples[1] < FUNCTION_SAMPLES_MIN;
            let error = if has_few_samples { value.sqrt().max(2.0) } else { value.sqrt() };
            let result = TestResult::from_t_test([estimate.before, estimate.after], error * size, freedom);
            // Each additional run is a new process, so more runs reduce all of the noise and no lasting error remains.
            let [time, ..] = sources;
            let lasting = if self.are_runs { 0.0 } else { (value - time.value.max(self.sampling / size)).max(0.0) };
            let lasting_error = lasting.sqrt() * size;
            tests.tested.push(FunctionTest { estimate, result, p_adjusted: 1.0, lasting_error, has_few_samples });
        }
        correct_p_values(&mut tests.tested, (by != OWN).then(|| table.count_branchings()));
        for test in &mut tests.tested {
            test.p_adjusted = (test.p_adjusted * comparisons).min(1.0);
        }
        tests
    }

    /// Returns the noise of a function whose two sides are far apart. Only the variation between its own slices counts. The other sources
    /// are fractions of its size, and so would grow with the very change that is tested. Benchmarks have their own measure of noise.
    fn measure_sides_far_apart(&self, estimate: Estimate, by: usize) -> Option<Variance> {
        let [low, high] = if estimate.change() > 0.0 { [0, 1] } else { [1, 0] };
        let costs = [estimate.before, estimate.after];
        if self.are_runs || self.of_total.is_some() || costs[high] <= FAR_ABOVE * costs[low] {
            return None;
        }
        let slices =
            self.work.rows(estimate.function, by, ComparisonRowScope::Slice, usize::from(self.work.skips_warm_up))?;
        let processes = self.work.rows(estimate.function, by, ComparisonRowScope::Process, 0)?;
        let are_apart = [&slices, &processes].iter().all(|rows| rows[high].lie_above(&rows[low], FAR_ABOVE));
        let between = Variance::from_slices(&slices).times(f64::midpoint(slices[0].mean(), slices[1].mean()).powi(-2));
        let of_sampling = self.work.table.totals.iter().map(|total| 1.0 / (estimate.size() * total)).sum::<f64>();
        are_apart.then_some(Variance { value: between.value.max(of_sampling), ..between })
    }

    /// Adds up the sources of noise of a function. A few processes give a poor estimate of their spread, so it counts only as far as it
    /// clearly exceeds the other noise.
    fn combine(&self, [time, drift, processes]: [Variance; 3], size: f64) -> Variance {
        let floored = Variance { value: time.value.max(self.sampling / size), ..time };
        let Some(of_total) = self.of_total.filter(|_| self.work.source == WorkSource::SameLoad) else {
            // The variance between whole runs already includes every source of noise.
            let known = if self.are_runs { floored } else { time.plus(self.scatter.at_size(size)) };
            return known.plus(processes.excess_over(known.value)).plus(drift.excess_over(known.value));
        };
        floored.plus(of_total).plus(processes.at_most(limit_spread(self.sides) * self.process_weight))
    }

    /// Returns three variances of a function's cost: between time slices, from slow drift, and between processes.
    fn of_function(&self, function: usize, by: usize) -> [Variance; 3] {
        let mut of_work = 0.0;
        let mut hidden = 1.0;
        for (kind, part) in self.work.split(function, by) {
            of_work += part * part * kind.variance;
            // The function is itself one of the controls for its kind of work, which makes its measured noise too
            // small.
            hidden += part * 8.0 / kind.controls.max(2).pow(2) as f64;
        }
        let slices = self
            .work
            .rows(function, by, ComparisonRowScope::Slice, usize::from(self.work.skips_warm_up))
            .unwrap_or_default();
        let processes =
            self.work.rows(function, by, ComparisonRowScope::Process, 0).filter(|_| !self.are_runs).unwrap_or_default();
        let relative = f64::midpoint(slices[0].mean(), slices[1].mean()).max(1e-100).powi(-2);
        let mut independent = Variance::from_slices(&slices);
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
        let drift = Variance::from_drift(&slices).times(if self.is_state { 0.0 } else { relative });
        let time = Variance { value: time.value * relative + of_work, ..time };
        [time, drift, Variance::from_processes(&processes).times(relative * self.process_weight)]
    }

    /// Returns, for each side, the number of slices in which a function has any cost, and the number of all slices.
    fn count_seen(&self, rows: &[f64]) -> [(usize, usize); 2] {
        let slices = |side: usize| self.work.table.positions_of(ComparisonRowScope::Slice(side));
        [0, 1].map(|side| (slices(side).filter(|at| rows[*at] > 0.0).count(), slices(side).count()))
    }

    /// Returns the reason if a function occurs in too few slices to be tested. Under the same load, even a job that ran once is tested.
    fn explain_rare(&self, rows: &[f64]) -> Option<String> {
        let [(before, of_before), (after, of_after)] = self.count_seen(rows);
        (self.of_total.is_none() && before.max(after) < PROFILES_MIN).then(|| {
            format!("it has cost at {before} of {of_before} and {after} of {of_after} times only, and a test needs {PROFILES_MIN}")
        })
    }
}

/// Estimates the variance of the totals under the same load, from the jitter of each process and the spread between
/// processes.
pub(super) fn measure_total(sides: [&ComparisonSideCosts; 2], table: &ComparisonTable, are_paired: bool) -> Variance {
    let mut total = Variance::default();
    let levels = |process: &ProcessCost| WeightedLevels::from_levels(process.levels.iter().copied());
    for side in sides {
        let whole: f64 = side.processes.iter().map(|process| process.cost).sum();
        for (cost, own) in side.processes.iter().map(|it| (it.cost, levels(it))).filter(|it| it.0 * it.1.mean() > 0.0) {
            total = total.plus(own.jitter().times((cost / whole / own.mean()).powi(2)));
        }
    }
    let are_runs = sides.iter().all(|side| side.has_runs());
    let logarithms = [0, 1].map(|side| {
        let own = sides[side].own_processes(sides[1 - side]).into_iter();
        WeightedLevels::from_levels(
            own.map(|process| if are_runs { process.sum } else { levels(process).mean() }.ln())
                .filter(|logarithm| logarithm.is_finite()),
        )
    });
    let total =
        total.plus(Variance::from_processes(&logarithms).at_most(limit_spread(sides)).times(weigh_processes(sides)));
    if !are_runs || table.totals.contains(&0.0) {
        return total;
    }
    let total = if are_paired && sides[0].processes.len() >= PAIRS_MIN { measure_pairs(sides) } else { total };
    // Short runs can all have the same number of samples by luck. Rounding to whole samples at both ends has a variance of 1/6.
    let of_rounding = |side: usize| sides[side].processes.len() as f64 / 6.0 / table.totals[side].powi(2);
    Variance { value: total.value.max(of_rounding(0) + of_rounding(1)), ..total }
}

/// Estimates the variance of the ratio of the totals from pairs of runs. What slows down both runs of a pair cancels out.
fn measure_pairs(sides: [&ComparisonSideCosts; 2]) -> Variance {
    let [old_runs, new_runs] = sides.map(|side| &side.processes);
    let [old_total, new_total] = [old_runs, new_runs].map(|runs| runs.iter().map(|run| run.sum).sum::<f64>());
    let differences = old_runs.iter().zip(new_runs).map(|(old, new)| new.sum / new_total - old.sum / old_total);
    let count = old_runs.len() as f64;
    let squares: f64 = differences.map(|difference| difference * difference).sum();
    Variance { value: squares * count / (count - 1.0), freedom: count - 1.0 }
}

fn weigh_processes(sides: [&ComparisonSideCosts; 2]) -> f64 {
    sides[0].process_weight(sides[1]) + sides[1].process_weight(sides[0])
}

/// The largest variance between processes that counts as noise under the same load.
fn limit_spread(sides: [&ComparisonSideCosts; 2]) -> f64 {
    let shares_load = |side: &&ComparisonSideCosts| {
        !side.has_runs() && side.reading.as_ref().is_some_and(|reading| reading.processes > 1.5)
    };
    if sides.iter().any(shares_load) { SHARED_SPREAD_MAX.powi(2) } else { f64::INFINITY }
}

/// Returns the reason if a side has too few profiles for any function to be tested.
pub(super) fn explain_too_few(
    sides: [&ComparisonSideCosts; 2],
    table: &ComparisonTable,
    same_load: bool,
) -> Option<String> {
    let least = if same_load && sides.iter().all(|side| side.has_runs()) { RUNS_MIN } else { PROFILES_MIN };
    let count = |side: usize| table.columns_of(ComparisonRowScope::Slice(side)).count();
    let (side, name) = (0..).zip(["baseline", "candidate"]).find(|(side, _)| count(*side) < least)?;
    Some(match sides[side].reading.as_ref().map_or(0, |reading| reading.profiles) {
        few if few < least as u64 => {
            format!("the {name} has {}, and a test needs {least}", format_count_with_noun(few, "profile"))
        }
        _ => format!("the {name} has cost at {} different times, and a test needs {least}", count(side)),
    })
}

/// Applies Holm's correction. Dividing the significance level mostly by cost makes changes of expensive functions easier to detect.
///
/// The total costs of callers and callees overlap. For them, the significance level is divided by `branchings`, the
/// number of places at which the average stack branches, instead of by the number of its frames.
fn correct_p_values(tests: &mut [FunctionTest], branchings: Option<f64>) {
    // Both sides are pooled, so that the weight does not depend on the difference that is being tested.
    let cap = if branchings.is_some() { 1.0 } else { COST_CAP };
    let cost = |test: &FunctionTest| test.estimate.size().min(cap);
    let sum = branchings.unwrap_or_else(|| tests.iter().map(cost).sum::<f64>());
    let count = tests.len() as f64;
    let weight = |test: &FunctionTest| {
        // Without a real change, growth and savings are equally likely, so this factor is 1 on average.
        let direction = 2.0 * if test.result.difference > 0.0 { FOR_GROWTH } else { 1.0 - FOR_GROWTH };
        (1.0 - RESERVE) * direction * (BY_COST * cost(test) / sum + (1.0 - BY_COST) / count)
    };
    let weights: Vec<f64> = tests.iter().map(weight).collect();
    let adjusted = adjust_by_holm(&tests.iter().map(|test| test.result.p).collect::<Vec<_>>(), &weights);
    for (test, p_adjusted) in tests.iter_mut().zip(adjusted) {
        test.p_adjusted = p_adjusted;
    }
}
