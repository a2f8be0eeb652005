//! Answers whether the code became more expensive between two sets of profiles (docs/comparisons.md). The two sets are called *sides*: the
//! baseline (before) and the candidate (after).
//!
//! A comparison keeps facts and estimates apart. The change of the total cost is measured. The change of the *workload* (how many requests
//! or jobs ran, `work` in the code) is estimated, and can be unknown. Each function's cost is divided by its workload, and then tested for
//! a significant change. The result is a pure function of the [`ComparisonSideCosts`] of both sides and of their [`ComparisonTable`].
//!
//! 1. `totals` chooses the two numbers that are compared.
//! 2. `work` estimates how each kind of request changed in number. `work_change` adds a confidence interval for the whole workload.
//! 3. `function_tests` tests each function twice: its self cost, and its cost including callees.
//! 4. `review` decides which growth is a regression, and `outcome` compares that growth with the threshold of a CI check.
//! 5. `summary`, `headline`, `markdown` and `picture` present the result.

mod observations;
mod result;
mod totals;
mod table;
mod work;
mod work_change;
mod function_tests;
mod review;
mod outcome;
mod summary;
mod headline;
mod markdown;
mod picture;

use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::amount::{add_sign, format_aggregated_value};
pub use flamelake_readings::percent::format_percent_change;
use flamelake_readings::percent::{format_percent, sign};
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod, QueryResultCaveat};

pub use self::function_tests::PROFILES_MIN;
use self::function_tests::{FunctionTest, FunctionTests, Noise, explain_too_few, measure_total};
pub use self::observations::{ComparisonParameters, ComparisonSideCosts, ProcessCost};
pub(crate) use self::outcome::describe_ceiling;
pub use self::outcome::{ExcessiveCostGrowth, RegressionCheckOutcome};
pub use self::result::{
    Comparison, ComparisonSideSummary, CostGrowthUpperBound, DismissedRegression, EstimatedTrafficChange,
    FunctionCostChange, FunctionCostShares, FunctionWithTooFewProfiles, RegressedFunction, RegressionVerdict,
    SlowdownOrMoreTraffic, SuspectedRegression, TrafficAdjustedCostChange,
};
use self::review::{Review, is_release, prepare_contrast};
pub(crate) use self::summary::NEW_BUILD;
pub use self::summary::RegressionCulprit;
use self::summary::WORK_NOTED;
pub use self::table::{ComparisonRowScope, ComparisonTable, TIME_SLICES_MAX};
use self::table::{OWN, TOTAL, position};
use self::totals::compare_totals;
pub use self::work::BEYOND_TRAFFIC;
use self::work::{Estimate, Work, WorkEvidence, WorkLimit};
use self::work_change::state_work;
use crate::judge::call_paths::intersect;
use crate::judge::contrast::Contrast;
pub use crate::judge::explanation::CostGrowthExplanation;
use crate::judge::noise::Variance;
pub use crate::judge::objection::RegressionDismissalReason;
pub use crate::judge::own_code::ApplicationFunctions;
pub use crate::judge::runtime_work::LanguageRuntimeActivity;
use crate::judge::significance::TestResult;
pub use crate::judge::stable_paths::StablePaths;
use crate::verdict::ReleaseVerdict;

/// A large change of a function's cost is listed as uncertain even if it is not statistically significant. To count as large, it must reach
/// two fractions: `UNCERTAIN_OF_TOTAL` of the baseline's total cost, and `UNCERTAIN_OF_FUNCTION` of the function's cost in the baseline.
const UNCERTAIN_OF_TOTAL: f64 = 0.02;
const UNCERTAIN_OF_FUNCTION: f64 = 0.2;
const UNCERTAIN_MAX: usize = 3;
/// Minimum fraction of the cost that must shift between kinds of request before the result gets a note about it. Such a shift occurs when
/// some kinds of request become more frequent relative to others.
const MIX_NOTED: f64 = 0.02;
/// How much of the cost change between two sets of benchmark runs may be blamed on a faster or slower machine. The unit is the standard
/// error of the change in total cost: with an error of 2 %, the limit is about 6 %.
const MACHINE_ERRORS: f64 = 3.0;
/// With too few profiles for a test, a function is left out of the estimate of the traffic only if it grew by this factor. A logger that
/// was switched on does so, and its many callees would look like more traffic.
const OBVIOUS_FACTOR: f64 = 10.0;
/// The result gets a note if a run of a benchmark has fewer samples than this.
const SAMPLES_PER_RUN_NOTED: f64 = 10.0;

/// The parameters of a comparison.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProfileComparisonOptions {
    /// Selects which cost of each function is compared: its self cost, or its total cost including callees.
    pub by: SelfOrTotal,
    /// The confidence level, between 0 and 1. With 0.95, the chance of reporting any unchanged function as changed is at most 5 %.
    pub confidence: f64,
    /// The smallest change of a function's cost that is reported, as a fraction of the baseline's total cost. It applies after the
    /// correction for more or less traffic.
    pub change_min: f64,
    /// Maximum number of functions in each list of the result.
    pub limit: usize,
    /// Whether the baseline and the candidate are known to have had the same load, as in a benchmark. A change in cost is then not
    /// attributed to more or fewer requests.
    pub same_load: bool,
    /// Whether the result also lists functions that did not change significantly, in [`Comparison::functions`].
    pub all_functions: bool,
}

impl Default for ProfileComparisonOptions {
    fn default() -> Self {
        Self {
            by: SelfOrTotal::Own,
            confidence: 0.95,
            change_min: 0.0,
            limit: 50,
            same_load: false,
            all_functions: false,
        }
    }
}

/// Compares the profiles before a change (the baseline, `baseline_and_candidate[0]`) with those after it (the candidate,
/// `baseline_and_candidate[1]`).
pub fn compare_profile_sets(
    baseline_and_candidate: [&ComparisonSideCosts; 2],
    sample_counts: &ComparisonTable,
    parameters: &ComparisonParameters,
    options: &ProfileComparisonOptions,
) -> Comparison {
    let ProfileComparisonOptions { by, confidence, limit, same_load, change_min, .. } = *options;
    let mut found = Comparison { by, confidence, ..compare_totals(baseline_and_candidate, parameters, same_load) };
    let data = DataShape::of(baseline_and_candidate, sample_counts, &found);
    let contrast = (!data.is_state).then(|| prepare_contrast(sample_counts, &found, parameters, data.has_history));
    // If the load is known to be the same, a change of the total cost is meaningful too. Measure its noise, so that it can be tested.
    let total_noise =
        same_load.then(|| measure_total(baseline_and_candidate, sample_counts, parameters.has_paired_runs));

    let work = estimate_work(sample_counts, parameters, &found, data, contrast.as_ref(), total_noise);
    let noise = Noise::measure(baseline_and_candidate, &work, total_noise, data.is_state, parameters.cost.is_some());
    let comparisons = 1.0 + parameters.other_comparisons as f64;
    let tests = [OWN, TOTAL].map(|by| noise.test_all(by, comparisons));

    let whole = if found.baseline.value > 0.0 { found.baseline.value } else { found.candidate.value };
    let rows = RowWriter { work: &work, options, whole, unit: found.value_unit.clone() };
    rows.list_tests(&tests[position(by)], &mut found);
    if options.all_functions {
        found.functions = rows.list_all();
    }
    if let Some(total_change) = found.total_change {
        found.work = state_work(&work, parameters.cost, noise.process_weight, confidence).filter(|_| !same_load);
        let precise_work = found.work.filter(|work| work.is_precise());
        found.work_change =
            if same_load || data.is_state { Some(0.0) } else { precise_work.map(|work| round(work.change)) };
        found.same_work_change = found.work_change.map(|work| (total_change - work) / (1.0 + work));
        if let Some(total_noise) = total_noise.filter(|_| found.tested > 0) {
            test_total(total_noise, comparisons, &mut found);
        }
    }

    let is_cost = parameters.cost.is_some();
    let traced = contrast.as_ref().zip(parameters.traced_resource());
    let contrast = contrast.as_ref().filter(|_| is_cost);
    let can_judge = data.is_testable && contrast.is_some_and(|contrast| contrast.find_obstacle().is_none());
    let is_release = can_judge && is_release(&found, parameters);
    let review = Review { work: &work, tests: &tests, contrast: traced, is_cost, is_release, change_min, whole };
    review.conclude(&mut found);
    let failure = found.release.as_ref().filter(|release| release.verdict == ReleaseVerdict::Fail);
    found.uncertain.retain(|row| failure.is_none_or(|failure| failure.function != row.function));
    found.doubt = contrast.and_then(Contrast::find_doubt).map(|(function, growth)| SlowdownOrMoreTraffic {
        function: function.to_owned(),
        growth: growth.actual_minus_expected() / work.kinds[0].growth / sample_counts.totals[0],
        relative: growth.actual_minus_expected() / growth.expected,
    });

    if let Some(total_change) = found.total_change {
        found.confirmed_change = Some(if same_load { total_change } else { add_up_changes(&tests, &found) });
        found.ceiling = found.ceiling.or_else(|| review.find_ceiling(&found));
        add_notes(&work, &noise, &mut found);
    }
    found.summary = found.summarise(str::to_owned);
    found.headline = found.write_headline();
    found.changed.truncate(limit);
    found.unjudged.truncate(limit);
    found
}

/// Properties of the compared profiles that decide which estimates and tests can be applied.
#[derive(Clone, Copy)]
struct DataShape {
    /// Whether the values are snapshots of a state, such as memory in use, instead of amounts that add up.
    is_state: bool,
    /// Whether both the baseline and the candidate have enough profiles for a statistical test.
    is_testable: bool,
    /// Whether each process has exactly one profile that covers its whole run, as with benchmarks.
    are_runs: bool,
    /// Whether the baseline has enough points in time to show which call paths rise and fall together. Such paths are assumed to serve the
    /// same kind of request.
    has_history: bool,
}

impl DataShape {
    fn of(sides: [&ComparisonSideCosts; 2], table: &ComparisonTable, found: &Comparison) -> Self {
        let is_state = found.baseline.reading.measure == AggregationMethod::Average;
        let is_testable = explain_too_few(sides, table, found.same_load).is_none();
        let are_runs = sides.iter().all(|side| side.has_runs());
        Self { is_state, is_testable, are_runs, has_history: is_testable && !is_state && !found.same_load && !are_runs }
    }
}

/// Returns the candidate's total divided by the baseline's. The ratio is kept above zero, so that callers can divide by
/// it.
fn total_ratio(found: &Comparison) -> f64 {
    found.total_change.map_or(1.0, |change| (1.0 + change).max(1e-9))
}

/// Returns how far the waits of a comparison can be explained by more requests. When a pool or a backend is slow, all waits grow alike, as
/// they do with more requests. Only the CPU time tells the two apart.
fn find_work_limit(setup: &ComparisonParameters, found: &Comparison) -> WorkLimit {
    if !setup.is_waiting || found.same_load || found.per_profile {
        return WorkLimit::Unlimited;
    }
    let level = |cpu: &AggregatedProfileValue| if found.per_process { cpu.per_process } else { cpu.together };
    match setup.cpu_time.as_ref().map(|sides| sides.each_ref().map(level)) {
        Some([before, after]) if before > 0.0 => WorkLimit::CpuGrowth(after / before),
        // Without a profile of CPU time, the wall clock replaces it.
        _ if setup.cost.is_some() => WorkLimit::Unlimited,
        _ => WorkLimit::NoGrowth,
    }
}

fn estimate_work<'a>(
    table: &'a ComparisonTable,
    setup: &ComparisonParameters,
    found: &Comparison,
    data: DataShape,
    contrast: Option<&Contrast<'_>>,
    total_noise: Option<Variance>,
) -> Work<'a> {
    let kinds = match contrast {
        Some(contrast) if data.has_history => &contrast.kinds[..],
        // If the baseline has no usable history, the kinds of request could not be learned from it. The first entry of `kinds` then covers
        // all call paths. Skip it, because `Work` estimates the change of all traffic together anyway.
        Some(contrast) => contrast.kinds.get(1..).unwrap_or_default(),
        None => &[],
    };
    // The change in the number of requests is estimated from the cost of code that did not change. So find the largest regression first,
    // and leave its call paths out of that estimate.
    let leads = contrast.filter(|_| setup.cost.is_some()).and_then(|contrast| contrast.find_leads().ok());
    let lead = leads.iter().flatten().next().map(|lead| lead.measured);
    let is_obvious = lead.is_some_and(|lead| lead.growth.actual >= OBVIOUS_FACTOR * lead.growth.expected);
    let searched = contrast.filter(|_| data.is_testable || is_obvious);
    let lead_paths = lead.map_or(&[][..], |lead| &lead.function.paths);
    let ratio_of_samples = table.totals[1].max(1e-9) / table.totals[0].max(1e-9);
    let evidence = WorkEvidence {
        kinds,
        regression: searched.map(|_| lead_paths),
        unchanged: ratio_of_samples / total_ratio(found),
        is_state: data.is_state,
        limit: find_work_limit(setup, found),
        // The variation between benchmark runs shows how much faster or slower the machine can be by chance. If the profiles are not
        // benchmark runs, assume that the machine's speed did not change.
        machine_reach: total_noise.map(|it| if data.are_runs { MACHINE_ERRORS * it.value.sqrt() } else { 0.0 }),
    };
    let mut work = Work::new(table, &evidence);
    let is_long = |side: usize| table.positions_of(ComparisonRowScope::Slice(side)).count() >= 2 * PROFILES_MIN;
    work.skips_warm_up = data.has_history && setup.has_two_selections && is_long(0) && is_long(1);
    work
}

/// Tests whether the total cost changed significantly. The result goes to `found.total_changed`, and the upper bound of the growth to
/// `found.ceiling`. The test is valid only if the baseline and the candidate had the same load.
fn test_total(noise: Variance, comparisons: f64, found: &mut Comparison) {
    let ratio = total_ratio(found);
    let result = TestResult::from_t_test([1.0, ratio], (noise.value * ratio).sqrt(), noise.freedom);
    // The accepted chance of a false alarm is split in two: one half for this test of the total, and one half for the tests of the
    // functions.
    found.total_changed = result.p * comparisons < (1.0 - found.confidence) / 2.0;
    found.ceiling = Some(CostGrowthUpperBound::from_test(result, 0.0, found.confidence));
}

/// Adds up the changes of the functions whose change is statistically significant.
fn add_up_changes(tests: &[FunctionTests; 2], found: &Comparison) -> f64 {
    let changes = |by: usize| tests[by].list_changed(1.0 - found.confidence).map(|estimate| estimate.change());
    // Sum the self costs only. Total costs include callees, so their sum would count the same samples several times.
    let mut growth: f64 = changes(OWN).filter(|change| *change > 0.0).sum();
    let mut saving: f64 = changes(OWN).filter(|change| *change < 0.0).sum();
    // A regression can be spread over many callees, each with a change that is too small to detect. The sum of significant changes then
    // misses it. So if a regression is reported, the result must be at least as large as its growth.
    growth = growth.max(found.release.as_ref().map_or(0.0, |release| release.growth));
    if found.by == SelfOrTotal::Total {
        growth = changes(TOTAL).fold(growth, f64::max);
        saving = changes(TOTAL).fold(saving, f64::min);
    }
    growth + saving
}

fn add_notes(work: &Work<'_>, noise: &Noise<'_>, found: &mut Comparison) {
    let speed = work.kinds[0].growth / work.unchanged - 1.0;
    if found.same_load && speed.abs() >= WORK_NOTED {
        let text = format!(
            "Most functions changed alike, by {}. The runs differ as much among themselves, so that is taken as the speed of the \
             machine, and does not count for a single function.",
            format_percent_change(speed)
        );
        found.notes.push(QueryResultCaveat::new("machine_speed", text));
    }
    let all: Vec<_> = (0..work.table.functions.len()).map(|function| work.estimate(function, OWN)).collect();
    let mean = all.iter().map(|it| it.before * it.growth).sum::<f64>() / all.iter().map(|it| it.before).sum::<f64>();
    let gain = |it: &Estimate| it.before * (it.growth / mean - 1.0);
    let background = work.table.call_paths.list_background();
    let serves_requests = |estimate: &Estimate| {
        let function = work.table.call_paths.find(&work.table.functions[estimate.function].name);
        function.is_none_or(|function| intersect(&function.paths, &background).is_empty())
    };
    let gainers: Vec<_> = all.iter().copied().filter(|it| gain(it) > 1e-9).filter(serves_requests).collect();
    let moved: f64 = gainers.iter().map(gain).sum();
    let gainer = gainers.into_iter().max_by(|left, right| gain(left).total_cmp(&gain(right)));
    if let Some(estimate) =
        gainer.filter(|_| moved >= MIX_NOTED && found.doubt.is_none() && found.work_change.is_some())
    {
        let text = format!(
            "Some kinds of requests or jobs became more frequent than others, which moved {} of the cost. \
             That does not count as slower code. It explains {} in {:?}.",
            format_percent(moved),
            format_percent_change(estimate.growth / mean - 1.0),
            work.name(estimate).replace('"', "'")
        );
        found.notes.push(QueryResultCaveat::new("mix_changed", text));
    }
    if found.is_traffic_change_unknown() {
        let text =
            "Costs are compared as they were measured. If both sides did the same work, compare for the same load.";
        found.notes.push(QueryResultCaveat::new("work_uncertain", text));
    }
    let samples_per_run = work.table.totals[1] / found.candidate.profiles.max(1) as f64;
    if noise.has_sampled_runs && samples_per_run < SAMPLES_PER_RUN_NOTED {
        let text = format!(
            "A run has only about {samples_per_run:.0} samples, which is too few to judge most functions. Make the runs longer."
        );
        found.notes.push(QueryResultCaveat::new("few_samples", text));
    }
    let has_peers = work.table.rows.iter().any(|row| matches!(row.scope, ComparisonRowScope::Process(_)));
    let are_single = [&found.baseline, &found.candidate].iter().all(|side| side.reading.processes < 1.5);
    if noise.process_weight > 0.0 && !has_peers && are_single && !found.per_profile && found.changed_count > 0 {
        let text = "Each side has one process of its own, so a difference between their machines can look like a change of the code.";
        found.notes.push(QueryResultCaveat::new("single_processes", text));
    }
}

/// Converts the estimated cost changes of functions into the entries of the lists in a [`Comparison`].
struct RowWriter<'a> {
    work: &'a Work<'a>,
    options: &'a ProfileComparisonOptions,
    /// The baseline's total cost in `unit`, or the candidate's if the baseline has no cost. It converts a change that is given as a
    /// fraction of the total into an absolute amount.
    whole: f64,
    unit: String,
}

impl RowWriter<'_> {
    fn list_tests(&self, tests: &FunctionTests, found: &mut Comparison) {
        let mut tested: Vec<&FunctionTest> = tests.tested.iter().collect();
        found.tested = tested.len();
        tested.retain(|one| one.estimate.change().abs() >= self.options.change_min);
        tested.sort_by(|left, right| order(&left.estimate, &right.estimate));
        let (changed, others): (Vec<_>, Vec<_>) =
            tested.into_iter().partition(|one| one.p_adjusted < 1.0 - self.options.confidence);
        found.changed_count = changed.len();
        found.changed = changed.into_iter().map(|one| self.to_change(one)).collect();
        let is_large = |one: &&FunctionTest| {
            one.estimate.change().abs() >= UNCERTAIN_OF_TOTAL.max(UNCERTAIN_OF_FUNCTION * one.estimate.before)
        };
        found.uncertain =
            others.into_iter().filter(is_large).take(UNCERTAIN_MAX).map(|one| self.to_change(one)).collect();
        let mut untested: Vec<_> = tests.untested.iter().collect();
        untested.sort_by(|left, right| order(&left.0, &right.0));
        let to_untested = |(estimate, reason): &(Estimate, String)| {
            let [baseline, candidate] = self.shares(*estimate, self.options.by);
            let function = self.work.name(*estimate);
            let reason = reason.clone();
            FunctionWithTooFewProfiles {
                function,
                baseline,
                candidate,
                reason,
                same_work: self.to_same_work(*estimate),
            }
        };
        found.unjudged_count = untested.len();
        found.unjudged = untested.into_iter().map(to_untested).collect();
        found.left_out = tests.left_out;
    }

    fn list_all(&self) -> Vec<FunctionCostShares> {
        let estimate = |function: usize| self.work.estimate(function, position(self.options.by));
        let mut all: Vec<_> = self.work.table.rank(TOTAL, usize::MAX).0.into_iter().map(estimate).collect();
        if self.options.limit < all.len() {
            all.select_nth_unstable_by(self.options.limit, order);
            all.truncate(self.options.limit);
        }
        all.sort_by(order);
        let to_shares = |estimate: Estimate| FunctionCostShares {
            function: self.work.name(estimate),
            own: self.shares(estimate, SelfOrTotal::Own),
            total: self.shares(estimate, SelfOrTotal::Total),
            same_work: self.to_same_work(estimate),
        };
        all.into_iter().map(to_shares).collect()
    }

    fn shares(&self, estimate: Estimate, by: SelfOrTotal) -> [f64; 2] {
        self.work.table.functions[estimate.function].costs[position(by)].shares.map(round)
    }

    fn to_change(&self, test: &FunctionTest) -> FunctionCostChange {
        let [baseline, candidate] = self.shares(test.estimate, self.options.by);
        let [low, high] = test.result.interval(self.options.confidence);
        let change = candidate - baseline;
        // This entry shows the change in the function's share of the total, but the test's confidence interval is for the change in its
        // cost. Convert the half-width of the interval by multiplying it with the ratio of share to cost.
        let reach = (high - low) / 2.0 * (baseline + candidate) / (test.estimate.before + test.estimate.after);
        FunctionCostChange {
            function: self.work.name(test.estimate),
            baseline,
            candidate,
            change,
            change_low: change - reach,
            change_high: change + reach,
            relative: (baseline > 0.0).then(|| change / baseline),
            p: test.result.p,
            p_adjusted: test.p_adjusted,
            same_work: TrafficAdjustedCostChange { low, high, ..self.to_same_work(test.estimate) },
        }
    }

    fn to_same_work(&self, estimate: Estimate) -> TrafficAdjustedCostChange {
        let format = |fraction: f64| format_aggregated_value(fraction.abs() * self.whole, &self.unit);
        let change = round(estimate.change());
        TrafficAdjustedCostChange {
            change,
            low: change,
            high: change,
            relative: (estimate.before > 0.0).then(|| round(estimate.change() / estimate.before)),
            amount: change * self.whole,
            text: add_sign(sign(change), &format(change)),
            before: format(estimate.before),
            after: format(estimate.after),
        }
    }
}

/// Rounds away floating-point errors, so that a function that did not change shows exactly 0.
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
