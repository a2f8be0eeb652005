//! A *contrast* holds two sets of profiles, the baseline and the candidate. It finds the functions that grew more than
//! their *controls*, the call paths that serve the same requests and are presumed unchanged.
//!
//! Such a function is a regression only if no [`RegressionDismissalReason`] applies to its additional cost.

use std::cell::LazyCell;

use flamelake_frame_kinds::package::origin_of;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_readings::amount::format_count_with_noun;
use flamelake_readings::percent::format_percent_change;

use super::call_paths::{CallPaths, CostColumn, Function, complement, contains, intersect};
use super::controls::{ExpectedCost, KindPart};
use super::explanation::CostGrowthExplanation;
use super::growth::{AverageProcessUsage, CostGrowth, NoVerdictReason, format_rate, tolerated_growth};
use super::handlers::{Handlers, NEW_CODE_SHARE_MIN};
use super::kinds::{CostHistory, WorkKind, learn_kinds};
use super::lead::{LeadFinder, LeadFunction, OWN_CODE_SHARE_MIN, SuspectFunction};
use super::moved::MovedCost;
use super::noise::{Variance, WeightedLevels, quantile};
use super::objection::RegressionDismissalReason;
use super::own_code::ApplicationFunctions;
use super::replaced::Replacements;
use super::runtime_work::{COLLECTOR, LanguageRuntimeActivity};
use super::subject::MeasuredResource;

/// The number of samples that the baseline and the candidate each need for a verdict.
pub const SAMPLES_MIN: f64 = 500.0;
/// The number of time slices that the earlier profiles need for a verdict. The first slice of each version is not counted.
pub const DEGREES_OF_FREEDOM_MIN: usize = 4;
/// A growth is reported only if the function's cost exceeds its expected cost by at least this many standard errors.
pub const STANDARD_ERRORS_MIN: f64 = 4.0;
/// The minimum noise that is assumed between processes, as a relative standard deviation of a function's share of the cost. That share
/// differs even between processes that run the same code. A lower measured value is not trusted, because only a few processes are measured.
/// The constant comes from recorded runs of Go programs, and a test below checks it.
pub(super) const PROCESS_NOISE: f64 = 0.07;
/// The quantile for a second, deliberately high estimate of the growth in traffic. The normal estimate is the median growth of the call
/// paths that are presumed unchanged. A function is a regression only if at least half of its additional cost remains with the high
/// estimate.
const GENEROUS: f64 = 0.8;
/// A regression must be lasting and widespread. Each period of the candidate's time range must show at least this fraction of the
/// function's overall growth. So must three out of four of the processes that were read.
pub const SHOWN_FRACTION_MIN: f64 = 1.0 / 3.0;
/// The candidate's time is cut into this many periods, to check that a growth lasts.
pub const PERIOD_COUNT: usize = 3;
/// A function's growth is measured against reference code that is presumed unchanged. If a single function has at least this fraction of
/// the cost of that code, the measurement is doubtful. That reference function may simply have become faster.
pub(crate) const DOMINANT_SHARE: f64 = 0.7;
/// At most this many functions are tested for a regression. The costliest in the candidate are chosen.
const FUNCTIONS_MAX: usize = 2000;
/// Thresholds for mentioning a request handler whose code all grew evenly, which can mean either more requests or slower code. The
/// handler's cost must have grown by the factor `DOUBT_FACTOR`. Its additional cost must also be at least the fraction `DOUBT_SHARE` of the
/// total cost.
const DOUBT_FACTOR: f64 = 1.25;
const DOUBT_SHARE: f64 = 0.02;

/// Why a baseline and a candidate are compared. The purpose selects the thresholds for reporting a growth.
#[derive(Clone, Copy, Debug)]
pub enum ContrastPurpose {
    /// The first hour of a release is compared with the previous version.
    Release {
        /// Only the first minutes of the release are available.
        is_early: bool,
        /// The profiles of the two versions are close in time.
        is_close: bool,
        /// Both versions run at the same time, as with a canary.
        is_beside: bool,
    },
    /// The profiles before a point in time are compared with those after it, to find a sudden change that no release caused.
    Step,
    /// The first and the last hours of several days are compared, to find slow growth.
    Drift,
    /// One process is compared with its peers.
    Outlier,
    /// A comparison that a user has requested. Its verdict comes from separate t-tests, which need an estimate of the change in traffic.
    /// This module only finds the most regressed function first, so that it does not distort that estimate.
    Comparison {
        /// Both sides are known to have done the same work.
        same_load: bool,
        /// The profiles measure waiting time.
        are_waits: bool,
    },
}

/// The thresholds that a growth must pass to be reported.
#[derive(Clone, Copy)]
pub(super) struct Bar {
    /// The smallest additional cost, as a fraction of the candidate's total.
    pub(super) of_total: f64,
    /// The smallest additional cost, as a fraction of the function's expected cost.
    of_function: f64,
    /// The smallest additional cost, in standard errors.
    errors: f64,
}

const EARLY: Bar = Bar { of_total: 0.06, of_function: 0.5, errors: STANDARD_ERRORS_MIN };
pub(super) const OUTLIER: Bar = Bar { of_total: 0.1, of_function: 1.5, errors: STANDARD_ERRORS_MIN };
const RELEASE: Bar = Bar { of_total: 0.0, of_function: 0.15, errors: STANDARD_ERRORS_MIN };
/// The lowest thresholds that the server's background check for regressions uses. They also apply to comparisons that users request: a
/// growth that passes them can be mentioned there as a suspected regression.
const LOWEST: Bar = Bar { errors: STANDARD_ERRORS_MIN - 1.0, ..RELEASE };

impl ContrastPurpose {
    /// Returns the thresholds that a function's growth must pass to be reported in this kind of comparison. They are higher if the
    /// comparison has less data, or if it is repeated more often.
    fn bar(self) -> Bar {
        match self {
            Self::Release { is_early: true, .. } => EARLY,
            Self::Release { .. } => RELEASE,
            Self::Step => Bar { of_total: 0.015, of_function: 0.5, errors: 6.0 },
            Self::Drift => Bar { of_total: 0.015, of_function: 0.4, errors: STANDARD_ERRORS_MIN },
            Self::Outlier => OUTLIER,
            Self::Comparison { .. } => Bar { of_total: 0.015, of_function: 0.15, errors: 0.0 },
        }
    }
}

/// A regression that was found by comparing a candidate with its baseline.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DetectedRegression {
    /// The function to name as the cause.
    pub function: String,
    /// The name of the function in which the growth was measured. Usually that is the blamed function, `function`. It can also be a related
    /// one, such as a library function that `function` calls.
    pub measured: String,
    /// The actual and the expected cost of the function `measured`, in the profile's unit per second, such as CPU nanoseconds per second.
    pub growth: CostGrowth,
    /// The names of the other functions that grew and help to explain the regression, besides `function`.
    pub others: Vec<String>,
    /// Where the growth is spent.
    pub explanation: CostGrowthExplanation,
    /// The measurements on which the verdict is based, in a few sentences.
    pub basis: String,
}

/// One of the two sets of profiles that are compared: the baseline or the candidate.
#[expect(missing_debug_implementations, reason = "it holds callbacks that read profiles")]
pub struct ContrastSide<'a> {
    /// The sample counts of all processes together.
    pub column: CostColumn,
    /// What a process used on average.
    pub usage: AverageProcessUsage,
    /// The additional uncertainty of the costs because processes are still warming up after their start, as a relative variance.
    pub warm_up_variance: f64,
    /// The sample counts of a few individual processes. The list can be empty. It is loaded only if a function is suspected of a
    /// regression.
    pub processes: LazyCell<Vec<CostColumn>, Box<dyn FnOnce() -> Vec<CostColumn> + 'a>>,
    /// The functions that the program's authors wrote, as opposed to libraries. They are loaded only for the candidate, and only if a
    /// function is suspected of a regression.
    pub own_code: LazyCell<ApplicationFunctions, Box<dyn FnOnce() -> ApplicationFunctions + 'a>>,
}

impl<'a> ContrastSide<'a> {
    /// Creates a baseline or a candidate from its total sample counts, without the samples of individual processes.
    pub fn new(
        column: &CostColumn,
        usage: AverageProcessUsage,
        read_own_code: impl FnOnce() -> ApplicationFunctions + 'a,
    ) -> Self {
        Self {
            column: column.clone(),
            usage,
            warm_up_variance: 0.0,
            processes: LazyCell::new(Box::new(Vec::new)),
            own_code: LazyCell::new(Box::new(read_own_code)),
        }
    }
}

/// A baseline and a candidate, prepared for finding the functions that became more expensive.
#[expect(missing_debug_implementations, reason = "it holds callbacks that read profiles")]
pub struct Contrast<'a> {
    call_paths: &'a CallPaths,
    sides: [ContrastSide<'a>; 2],
    /// The candidate's samples, split into periods of equal length.
    periods: Vec<CostColumn>,
    history: CostHistory<'a>,
    pub(crate) kinds: Vec<WorkKind>,
    pub(crate) handlers: Handlers,
    /// The request handlers in which all code grew by a similar factor. Each entry is the handler's node in the call tree and its growth.
    grown: Vec<(usize, CostGrowth)>,
    replaced: Replacements,
    moved: MovedCost<'a>,
    occasion: ContrastPurpose,
    subject: MeasuredResource,
}

impl<'a> Contrast<'a> {
    /// Prepares a baseline and a candidate (`sides`) for the search for regressions. `slices` are the time slices of the candidate, oldest
    /// first.
    pub fn new(
        call_paths: &'a CallPaths,
        subject: MeasuredResource,
        sides: [ContrastSide<'a>; 2],
        slices: &[&CostColumn],
        history: CostHistory<'a>,
        occasion: ContrastPurpose,
    ) -> Self {
        let count = PERIOD_COUNT.min(slices.len());
        let length = slices.len();
        let period =
            |at: usize| CostColumn::sum(slices[length * at / count..length * (at + 1) / count].iter().copied());
        let periods = (0..count).map(period).collect();
        let mut kinds = learn_kinds(call_paths, &history);
        let columns = sides.each_ref().map(|side| &side.column);
        let handlers = Handlers::find(call_paths, columns[0]);
        let are_waits = matches!(occasion, ContrastPurpose::Comparison { are_waits: true, .. });
        let replaced = Replacements::find(call_paths, columns, are_waits);
        let grown = match occasion {
            // In these three cases, the baseline and the candidate get the same mix of requests. A request handler that costs more must
            // then be slower, so do not attribute its growth to more traffic.
            ContrastPurpose::Release { is_beside: true, .. }
            | ContrastPurpose::Outlier
            | ContrastPurpose::Comparison { same_load: true, .. } => Vec::new(),
            _ => handlers.separate_grown(call_paths, columns, &replaced, &mut kinds),
        };
        let moved = MovedCost::new(call_paths, &kinds, columns);
        Self { call_paths, sides, periods, history, kinds, handlers, grown, replaced, moved, occasion, subject }
    }

    /// Returns how many additional samples a function needs for its growth to be reported. It is the highest of three thresholds. Two are
    /// shares of the total cost: `bar.of_total`, and a fixed share such as 0.75 % for CPU time. The third is a fixed rate, such as 0.005
    /// cores.
    fn count_least(&self, bar: Bar) -> f64 {
        let candidate = &self.sides[1];
        let share_of_rate_min = self.subject.rate_min() / candidate.usage.total_of_all_processes();
        self.subject.share_min().max(share_of_rate_min).max(bar.of_total) * candidate.column.total()
    }

    /// Returns the reason why the baseline and the candidate cannot be compared at all, or `None` if they can.
    pub(crate) fn find_obstacle(&self) -> Option<NoVerdictReason> {
        if self.columns().iter().any(|side| side.total() < SAMPLES_MIN) {
            return Some(NoVerdictReason::TooFewSamples);
        }
        (self.moved.vanished > 0.5).then_some(NoVerdictReason::OtherNames)
    }

    /// Lists the functions whose growth passes the thresholds in `bar`, and is at least `least` samples.
    fn list_suspects(&self, bar: Bar, least: f64) -> Vec<SuspectFunction<'a>> {
        self.list_large(least).filter_map(|function| self.test(function, bar, least).ok()).collect()
    }

    /// Returns the regressions, the most important first.
    pub(crate) fn find_leads(&self) -> Result<Vec<LeadFunction<'a>>, NoVerdictReason> {
        if let Some(obstacle) = self.find_obstacle() {
            return Err(obstacle);
        }
        let bar = self.occasion.bar();
        let least = self.count_least(bar);
        let leads = self.choose_leads(self.list_suspects(bar, least));
        // Application code that allocates more also makes the garbage collector busier. The growth of the runtime may then be large enough
        // to be reported, while that of the responsible application function is not. So search again with a lower minimum growth.
        if let Some(runtime) = leads.first().filter(|lead| lead.is_side_effect()) {
            let least_of_cause = least.min(OWN_CODE_SHARE_MIN * runtime.measured.growth.actual_minus_expected());
            let leads_with_cause = self.choose_leads(self.list_suspects(bar, least_of_cause));
            if leads_with_cause.first().is_some_and(|lead| lead.is_own) {
                return Ok(leads_with_cause);
            }
        }
        Ok(leads)
    }

    /// Lists the functions whose growth the background check for findings could report, at its lowest thresholds.
    pub(crate) fn list_reportable(&self) -> Vec<SuspectFunction<'a>> {
        if self.find_obstacle().is_some() { Vec::new() } else { self.list_suspects(LOWEST, self.count_least(LOWEST)) }
    }

    /// Chooses which functions to report as the causes, the most important first. `suspects` are all functions that cost more than
    /// expected, which includes the callers and callees of the real causes.
    pub(crate) fn choose_leads(&self, suspects: Vec<SuspectFunction<'a>>) -> Vec<LeadFunction<'a>> {
        if suspects.is_empty() {
            return Vec::new();
        }
        let expect = |function: &Function| self.expect(function);
        let own_code = &*self.sides[1].own_code;
        let finder = LeadFinder {
            call_paths: self.call_paths,
            sides: self.columns(),
            replaced: &self.replaced,
            own_code,
            unlisted_libraries: own_code.find_unlisted_libraries(self.call_paths, &self.sides[1].column),
            may_wait: self.subject == MeasuredResource::Wall,
            expect: &expect,
        };
        let mut leads = finder.choose(suspects);
        for lead in leads.iter_mut().filter(|lead| lead.function.name == COLLECTOR) {
            let largest_part = self.name_in_profiles(lead.function);
            lead.explanation.spent_in = if largest_part == COLLECTOR { String::new() } else { largest_part };
        }
        leads
    }

    /// Returns the most important regression, if any. The error is the reason why the baseline and the candidate cannot
    /// be compared.
    pub fn judge(&self) -> Result<Option<DetectedRegression>, NoVerdictReason> {
        // The mix of requests changes over time. If the baseline and the candidate are from different times, enough earlier profiles are
        // needed to measure how much.
        if !matches!(self.occasion, ContrastPurpose::Outlier) && self.history.count_freedom() < DEGREES_OF_FREEDOM_MIN {
            return Err(NoVerdictReason::TooLittleHistory);
        }
        let leads = self.find_leads()?;
        let Some(lead) = leads.first() else { return Ok(None) };
        let function = self.name_in_profiles(lead.function);
        let mut others = Vec::new();
        for other in leads.iter().flat_map(|lead| [lead.function, lead.source.function]) {
            let name = self.name_in_profiles(other);
            if name != function && !others.contains(&name) {
                others.push(name);
            }
        }
        let candidate = &self.sides[1];
        Ok(Some(DetectedRegression {
            function,
            measured: self.name_in_profiles(lead.measured.function),
            growth: lead.measured.growth.times(candidate.usage.total_of_all_processes() / candidate.column.total()),
            others,
            explanation: lead.explanation.clone(),
            basis: self.describe_basis(&lead.measured),
        }))
    }

    /// Returns a name that occurs in the profiles, so that a finding can link to it. The combined entry for the garbage
    /// collector gets the name of its costliest function.
    fn name_in_profiles(&self, function: &Function) -> String {
        let cost = |collector: &&Function| self.sides[1].column.cost_of_paths(&collector.paths) as i64;
        let collectors = self.call_paths.list_collectors().filter(|_| function.name == COLLECTOR);
        collectors.max_by_key(cost).unwrap_or(function).name.clone()
    }

    /// Describes the evidence that a function became more expensive. The text gives its measured costs first, and then the cost that the
    /// change in traffic would explain.
    fn describe_basis(&self, suspect: &SuspectFunction<'_>) -> String {
        let [baseline, candidate] = &self.sides;
        let per_pod = |side: &ContrastSide<'_>, samples: f64| samples / side.column.total() * side.usage.per_process;
        let before = per_pod(baseline, baseline.column.cost_of_paths(&suspect.function.paths));
        let after = per_pod(candidate, suspect.growth.actual);
        let expected = per_pod(candidate, suspect.growth.expected);
        let format = |per_second: f64| format_rate(self.subject, per_second);
        let measured = format!(
            "Measured per pod: {} cost {} in the baseline, and {} in the candidate.",
            suspect.function.name,
            format(before),
            format(after)
        );
        let estimated = match before > 0.0 {
            true => format!(
                " The functions beside it changed by {}, which explains {}.",
                format_percent_change(expected / before - 1.0),
                format(expected)
            ),
            false => String::new(),
        };
        let pods = format_count_with_noun(candidate.usage.processes.round().max(1.0), "pod");
        let traffic = match self.occasion {
            ContrastPurpose::Outlier => "",
            _ => {
                " That is at the traffic of the compared time, whereas the finding gives the mean over its whole duration."
            }
        };
        format!("{measured}{estimated} That leaves +{} per pod, with {pods}.{traffic}", format(after - expected))
    }

    /// Finds a request handler whose growth is ambiguous. All its code grew evenly, so it either got more requests or became slower.
    /// Returns its name and its growth in samples. If there are several, the one with the largest additional cost is returned.
    pub fn find_doubt(&self) -> Option<(&'a str, CostGrowth)> {
        let least = DOUBT_SHARE * self.sides[1].column.total();
        let background = self.call_paths.list_background();
        let requests = self.grown.iter().filter(|(node, _)| !contains(&background, *node));
        let large = requests.filter(|(_, growth)| {
            growth.actual >= DOUBT_FACTOR * growth.expected && growth.actual_minus_expected() >= least
        });
        let (node, growth) =
            large.max_by(|left, right| left.1.actual_minus_expected().total_cmp(&right.1.actual_minus_expected()))?;
        Some((self.call_paths.name(*node), *growth))
    }

    /// Whether some code grew by more than a pass tolerates, and only noise or new names keep that from counting as a regression.
    pub fn has_unexplained_growth(&self) -> bool {
        let after = &self.sides[1].column;
        let bar = self.occasion.bar();
        let least = self.count_least(bar);
        let is_unexplained = |function: &'a Function| {
            let expectation = self.expect(function);
            self.is_intolerable(expectation.growth_in(&expectation.judged, after))
                && matches!(self.test(function, bar, least), Err(RegressionDismissalReason::Noise))
        };
        self.find_costly_replacement().is_some() || self.list_large(least).any(is_unexplained)
    }

    /// Returns a new function that costs more than a pass tolerates, compared with the functions that it replaces. Normally their caller
    /// is judged instead. But a caller such as a thread pool runs all the code, so that nothing is left to compare it with.
    pub(crate) fn find_costly_replacement(&self) -> Option<&'a str> {
        let [before, after] = self.columns();
        let kept = complement(&self.replaced.paths, before.count_nodes());
        let traffic = after.cost_of_paths(&kept) / before.cost_of_paths(&kept).max(1.0);
        let (new, _) = self.replaced.groups.iter().find(|(_, paths)| {
            let expected = traffic * before.cost_of_paths(paths);
            self.is_intolerable(CostGrowth { actual: after.cost_of_paths(paths), expected })
        })?;
        Some(self.call_paths.name(*new))
    }

    fn is_intolerable(&self, growth: CostGrowth) -> bool {
        let total = self.sides[1].column.total();
        let tolerated = tolerated_growth(growth.expected / total) * total;
        growth.actual_minus_expected() > tolerated.max(self.count_least(self.occasion.bar()))
    }

    /// Estimates how large a regression could have gone unnoticed, as a fraction of the total cost. The smallest detectable growth differs
    /// between functions. A growth of the returned size would be detected in three out of four functions.
    pub fn estimate_detectable_growth(&self) -> Option<f64> {
        let after = &self.sides[1].column;
        let bar = self.occasion.bar();
        let least = self.count_least(bar);
        let limit = |function| {
            let expectation = self.expect(function);
            let cost = after.cost_of_paths(&expectation.judged);
            let rise = || STANDARD_ERRORS_MIN * self.estimate_variance(&expectation, cost, 0.0).sqrt();
            // `rise` is a growth relative to the mean of the old and the new cost, but the threshold `bar.of_function` is relative to the
            // old cost. Convert it: for example, a doubled cost has a `rise` of 2/3, which is converted to 1 (+100 %).
            let part = |rise: f64| (rise / (1.0 - rise / 2.0).max(0.1)).max(bar.of_function);
            (least..=after.total() / 2.0).contains(&cost).then(|| (cost * part(rise())).max(least) / after.total())
        };
        Some(quantile(self.list_large(least).filter_map(limit), 0.75)).filter(|limit| *limit > 0.0)
    }

    /// Returns the actual and the expected samples of `function` in `column`, which can be any set of profiles and not only the candidate.
    /// The expected samples are those of the baseline, scaled to the traffic in `column`.
    pub fn measure(&self, function: &str, column: &CostColumn) -> CostGrowth {
        self.call_paths
            .find(function)
            .map(|found| self.expect(found).growth_in(&found.paths, column))
            .unwrap_or_default()
    }

    fn columns(&self) -> [&CostColumn; 2] {
        self.sides.each_ref().map(|side| &side.column)
    }

    fn list_large(&self, least: f64) -> impl Iterator<Item = &'a Function> {
        let cost = |function: &Function| self.sides[1].column.cost_of_paths(&function.paths);
        let mut large: Vec<&Function> =
            self.call_paths.functions.iter().filter(|function| cost(function) >= least).collect();
        large.sort_by(|left, right| cost(right).total_cmp(&cost(left)));
        large.into_iter().take(FUNCTIONS_MAX)
    }

    fn expect(&self, function: &Function) -> ExpectedCost {
        // If a kind of request has too little unchanged code, its traffic can be estimated from similar kinds of request. Different kinds
        // drift apart over time, so allow this only if the baseline and the candidate are close in time.
        let may_borrow = match self.occasion {
            ContrastPurpose::Release { is_close, .. } => is_close,
            // Garbage collection serves no particular kind of request, so its expected cost must be estimated from the other code.
            ContrastPurpose::Comparison { .. } => function.work == Some(LanguageRuntimeActivity::GarbageCollection),
            _ => false,
        };
        ExpectedCost::new(&function.paths, &self.kinds, self.columns(), may_borrow)
    }

    /// Estimates the noise of a function's growth: how far its cost can deviate from the expected cost by chance, as a relative variance.
    /// `size` is the function's number of samples. `of_process` is the variance that was measured between individual processes.
    fn estimate_variance(&self, expectation: &ExpectedCost, size: f64, of_process: f64) -> f64 {
        let of_process = of_process.max(PROCESS_NOISE.powi(2));
        let of_processes: f64 =
            self.sides.iter().map(|side| of_process / side.usage.processes.max(1.0) + side.warm_up_variance).sum();
        // The last two terms of the result are sampling noise: that of the function, and that of the unchanged code it is compared with.
        // Both terms cover the baseline and the candidate. The candidate has `growth` times as many samples as the baseline.
        let controls = expectation.main_part().map_or(f64::INFINITY, |part| part.controls.cost());
        let growth = self.sides[1].column.total() / self.sides[0].column.total();
        expectation.variance_in(&self.history) + of_processes + (1.0 + growth) / size + (1.0 + 1.0 / growth) / controls
    }

    /// Tests whether a function became more expensive. Returns its growth, or else the first reason why it is not a regression. Expensive
    /// checks come last, because they read the profiles of single processes.
    fn test(
        &self,
        function: &'a Function,
        bar: Bar,
        least: f64,
    ) -> Result<SuspectFunction<'a>, RegressionDismissalReason> {
        let after = &self.sides[1].column;
        let expectation = self.expect(function);
        let growth_in = |column: &CostColumn| expectation.growth_in(&expectation.judged, column);
        let growth @ CostGrowth { actual, expected } = growth_in(after);
        let excess = growth.actual_minus_expected();
        // Some of the function's call paths have no unchanged code to be compared with. They are assumed not to have grown.
        let whole = after.cost_of_paths(&function.paths);
        let suspect =
            SuspectFunction { function, growth: CostGrowth { actual: whole, expected: (whole - excess).max(0.0) } };
        // For a release, lower the significance threshold by one standard error if the function has few samples but grew very much. "Very
        // much" means that it passes the size thresholds in `EARLY`. This rarely causes a false alarm, because very few functions grow that
        // much. Also, the noise of few samples is mostly sampling noise, which has fewer extreme values than noise from traffic.
        let is_large = matches!(self.occasion, ContrastPurpose::Release { is_early: false, .. })
            && actual < 4.0 * SAMPLES_MIN
            && excess >= (EARLY.of_total * after.total()).max(EARLY.of_function * expected);
        let is_noise = |of_process: f64| {
            let variance = self.estimate_variance(&expectation, f64::midpoint(actual, expected), of_process);
            growth.rise() < (bar.errors - f64::from(is_large)) * variance.sqrt()
        };
        let of_process = || {
            let rises = |side: &ContrastSide<'_>| {
                WeightedLevels::from_levels(side.processes.iter().map(|process| growth_in(process).rise()))
            };
            // Subtract the sampling noise from the variance between processes, because `estimate_variance` adds it separately.
            Variance::from_processes(&self.sides.each_ref().map(rises)).value - self.sides[1].usage.processes / actual
        };
        let shows = |column: &&CostColumn| {
            // Check whether the growth also shows in `column`, which holds the samples of one period or one process. A new function has an
            // expected cost of zero, so a single sample would already pass the first condition. Therefore its share of `column` must also
            // be at least a tenth of its share of the whole candidate.
            let own = growth_in(column);
            own.rise() >= SHOWN_FRACTION_MIN * growth.rise()
                && own.actual / column.total() * 10.0 >= actual / after.total()
        };
        // Detect background work, such as timers or exporting metrics, which costs the same in a busy and in an idle process. Its share
        // rises when the load falls, so compare its absolute cost per process instead.
        let per_process = |side: &ContrastSide<'_>| {
            side.column.cost_of_paths(&expectation.judged) / side.column.total() * side.usage.per_process
        };
        let is_constant = || {
            (per_process(&self.sides[1]) / per_process(&self.sides[0])).ln().abs() < (actual / expected).ln() / 2.0
                && self.history.is_constant(&expectation.judged)
        };
        // A growth that fades over time is only a warm-up. After a start, a just-in-time compiler is busy for minutes, and cold code and
        // cold caches cost extra.
        let level = |period: Option<&CostColumn>| {
            period.map_or(0.0, |column| growth_in(column).actual_minus_expected() / column.total())
        };
        let fades = || level(self.periods.last()) < (1.0 - SHOWN_FRACTION_MIN) * level(self.periods.first());
        let is_early = matches!(self.occasion, ContrastPurpose::Release { is_early: true, .. });
        let processes = &self.sides[1].processes;
        let objections: [(RegressionDismissalReason, &dyn Fn() -> bool); 11] = [
            (RegressionDismissalReason::TooSmall, &|| excess < least.max(bar.of_function * suspect.growth.expected)),
            (RegressionDismissalReason::Replaced, &|| self.is_replaced(&suspect)),
            (RegressionDismissalReason::ConstantWork, &is_constant),
            (RegressionDismissalReason::UnclearWork, &|| {
                actual - expectation.cost_at_quantile(after, GENEROUS) < excess / 2.0
            }),
            (RegressionDismissalReason::NotLasting, &|| !self.periods.iter().all(|period| shows(&period))),
            (RegressionDismissalReason::Moved, &|| {
                self.moved.moved_into(function, &expectation.judged, after) > excess / 2.0
            }),
            (RegressionDismissalReason::WarmUp, &|| {
                is_early && (origin_of(&function.name) == CodeOrigin::Runtime || fades())
            }),
            (RegressionDismissalReason::Noise, &|| is_noise(0.0)),
            (RegressionDismissalReason::FasterNeighbour, &|| {
                self.has_faster_neighbour(function, actual / expected, DOMINANT_SHARE)
            }),
            (RegressionDismissalReason::OddProcess, &|| {
                processes.iter().filter(shows).count() * 4 < processes.len() * 3
            }),
            (RegressionDismissalReason::Noise, &|| is_noise(of_process())),
        ];
        objections.into_iter().find(|(_, applies)| applies()).map_or(Ok(suspect), |(objection, _)| Err(objection))
    }

    /// Whether functions that clearly do not occur in the baseline have a notable share of the candidate's cost.
    pub(crate) fn has_new_code(&self) -> bool {
        let after = &self.sides[1].column;
        let new_cost: f64 =
            self.replaced.new.iter().map(|(node, _)| after.cost_of(&self.call_paths.subtree(*node))).sum();
        new_cost >= NEW_CODE_SHARE_MIN * after.total()
    }

    /// Whether a function is application code (not a library) that is called by other application code. Unlike `main`, such a function
    /// narrows down where to look.
    pub(crate) fn is_inner_own_code(&self, function: &Function) -> bool {
        let own_code = &self.sides[1].own_code;
        let is_caller = |other: &Function| {
            other.name != function.name && function.paths.iter().any(|path| contains(&other.paths, path.start))
        };
        own_code.contains(function)
            && self.call_paths.functions.iter().any(|other| own_code.contains(other) && is_caller(other))
    }

    /// Whether most of a function's additional cost is in new callees that replace old ones, as after a rename.
    pub(crate) fn is_replaced(&self, suspect: &SuspectFunction<'_>) -> bool {
        let inside = suspect.function.paths.iter().filter(|path| contains(&self.replaced.paths, path.start));
        suspect.is_mostly_in(&inside.cloned().collect::<Vec<_>>(), self.columns())
    }

    /// Whether most of a function's additional cost has only moved there from other call paths.
    pub(crate) fn has_moved(&self, SuspectFunction { function, growth }: &SuspectFunction<'_>) -> bool {
        self.moved.moved_into(function, &function.paths, &self.sides[1].column) > growth.actual_minus_expected() / 2.0
    }

    /// Whether `function` may only seem to have grown by `factor`, because the reference code that it is compared with became faster. Two
    /// conditions must hold:
    ///
    /// - A single function has at least the fraction `dominant` of the cost of the reference code.
    /// - The reference code became so much cheaper per process that only a clear drop in load could otherwise explain it.
    pub(crate) fn has_faster_neighbour(&self, function: &Function, factor: f64, dominant: f64) -> bool {
        let expectation = self.expect(function);
        let Some(KindPart { cost, controls, .. }) = expectation.main_part() else { return false };
        let [before, after] = self.columns();
        let paths = controls.paths();
        let per_sample = |side: usize| self.sides[side].usage.per_process / self.sides[side].column.total();
        // `function` grew by `factor` relative to the code that it is compared with, which has two explanations. Either `function` became
        // slower, and the load per process changed by the factor `load`. Or the other code became faster, and the load changed by `load *
        // factor`.
        let load = controls.growth(after, 0.5) * per_sample(1) / per_sample(0);
        let is_dominant = |other: &Function| {
            let shared = |paths: &[_]| before.cost_of_paths(&intersect(&other.paths, paths));
            before.cost_of_paths(&other.paths) >= dominant * controls.cost()
                && shared(&paths) >= dominant * controls.cost()
                && shared(&function.paths) < cost / 2.0
        };
        load < factor.powf(-1.0 / 3.0) && self.call_paths.functions.iter().any(is_dominant)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use flamelake_testkit::recorded_runs::read_runs;

    use super::*;

    /// Uses only the Go recordings, because only they measure CPU time. The others include waiting times that the busy
    /// machine caused.
    #[test]
    fn the_noise_of_processes_is_that_of_recorded_runs() {
        const SAMPLE: f64 = 4e6;
        // Pearson's statistic exceeds its degrees of freedom in proportion to the variance that sampling does not explain.
        let mut excess = 0.0;
        let mut leverage = 0.0;
        for build in ["base", "moved", "replaced", "slower", "collector", "mix"] {
            let runs = read_runs(&format!("go-{build}"));
            let mut totals = vec![0.0; runs.len()];
            let mut functions = BTreeMap::new();
            for (at, (stack, value)) in runs.iter().enumerate().flat_map(|(at, run)| run.iter().map(move |it| (at, it)))
            {
                totals[at] += *value as f64 / SAMPLE;
                for name in stack.split(';').collect::<BTreeSet<_>>() {
                    functions.entry(name).or_insert_with(|| vec![0.0; runs.len()])[at] += *value as f64 / SAMPLE;
                }
            }
            let whole: f64 = totals.iter().sum();
            let shares = functions.values().map(|counts| (counts, counts.iter().sum::<f64>() / whole));
            for (counts, share) in shares.filter(|(_, share)| (0.02..0.5).contains(share)) {
                for (count, total) in counts.iter().zip(&totals) {
                    let of_sampling = total * share * (1.0 - share);
                    excess += (count - total * share).powi(2) / of_sampling;
                    leverage += of_sampling * (1.0 - total / whole);
                }
                excess -= runs.len() as f64 - 1.0;
            }
        }
        let spread = (excess / leverage).sqrt();
        assert!((spread - PROCESS_NOISE).abs() < 0.005, "the recordings give {spread:.3}");
    }
}
