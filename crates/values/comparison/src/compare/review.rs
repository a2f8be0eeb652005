//! Decides which of the functions that cost more in the candidate than in the baseline are regressions, and which one to report as the
//! cause.
//!
//! A t-test per function gives the size and the p-value of its growth. A [`Contrast`], which compares the call trees of the baseline and
//! the candidate, does the rest. It finds reasons why a growth is not a regression, chooses the function to report, and explains that
//! function's growth.

use std::ops::Range;

use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::amount::{add_sign, format_aggregated_value};
use flamelake_readings::reading::AggregationMethod;

use super::function_tests::{FunctionTest, FunctionTests, PROFILES_MIN};
use super::observations::ComparisonParameters;
use super::order;
use super::result::{
    Comparison, CostGrowthUpperBound, DismissedRegression, RegressedFunction, RegressionVerdict, SuspectedRegression,
};
use super::summary::WORK_NOTED;
use super::table::{ComparisonRowScope, ComparisonTable, OWN, TOTAL, position};
use super::work::{Estimate, Work, WorkSource};
use crate::judge::call_paths::{Function, intersect, join_ranges};
use crate::judge::contrast::{Contrast, ContrastPurpose, ContrastSide, DOMINANT_SHARE, SHOWN_FRACTION_MIN};
use crate::judge::explanation::CostGrowthExplanation;
use crate::judge::growth::{AverageProcessUsage, CostGrowth, INDIRECT_GROWTH, UNSEEN_MIN, tolerated_growth};
use crate::judge::handlers::grew_evenly;
use crate::judge::kinds::CostHistory;
use crate::judge::lead::{LeadFunction, SuspectFunction};
use crate::judge::noise::ROBUST_COUNT_MIN;
use crate::judge::objection::RegressionDismissalReason;
use crate::judge::subject::MeasuredResource;
use crate::verdict::ReleaseVerdict;

/// A comparison gives a verdict on a release only if the baseline and the candidate each have at least this many seconds of profiles. In
/// addition, the baseline and the older profiles that precede it must together cover twice that time.
const RELEASE_SECONDS: f64 = 1800.0;
/// The result lists at most this many regressions, and at most this many functions whose growth does not count as a regression.
const LISTED_MAX: usize = 100;
/// When the total cost grew faster than the traffic, a function can be mentioned as a suspect even though its change is not statistically
/// significant. Its growth must then be at least this fraction of the total growth that traffic does not explain.
const SUSPECT_SHARE: f64 = 0.5;

/// Whether the comparison can give a pass or fail verdict on a release. That requires two versions of a service, each with enough seconds
/// of profiles. The minimum is the same as in the server's background search for regressions.
pub(super) fn is_release(found: &Comparison, setup: &ComparisonParameters) -> bool {
    let [before, after] = [&found.baseline, &found.candidate].map(|side| side.reading.seconds);
    before.min(after) >= RELEASE_SECONDS
        && setup.history_seconds.is_some_and(|history| history + before >= 2.0 * RELEASE_SECONDS)
}

/// Prepares the call trees of the baseline and the candidate in `table` to be searched for regressions. If `has_history` is true, the time
/// slices of the baseline and of older profiles show how the mix of requests normally varies. Otherwise that mix is assumed to be constant.
pub(super) fn prepare_contrast<'a>(
    table: &'a ComparisonTable,
    found: &Comparison,
    parameters: &ComparisonParameters,
    has_history: bool,
) -> Contrast<'a> {
    let subject = parameters.traced_resource().unwrap_or(MeasuredResource::Cpu);
    let mut slices: Vec<_> =
        table.columns_of(ComparisonRowScope::History).chain(table.columns_of(ComparisonRowScope::Slice(0))).collect();
    // Drop the first time slice, because a process that is warming up does not show the usual mix of requests.
    slices.drain(..usize::from(slices.len() > PROFILES_MIN));
    let history = CostHistory::from_runs([if has_history { slices } else { vec![(&table.columns[0], 0)] }]);
    let side = |side: usize| {
        let reading = [&found.baseline.reading, &found.candidate.reading][side];
        let per_process = match reading.measure == AggregationMethod::Rate && !found.per_profile {
            true => reading.per_process / subject.to_display_rate(1.0).value,
            false => reading.sum as f64 / reading.profiles.max(1) as f64,
        };
        let usage = AverageProcessUsage { per_process, processes: reading.processes.max(1.0) };
        ContrastSide::new(&table.columns[side], usage, || table.read_own_code())
    };
    let occasion = ContrastPurpose::Comparison { same_load: found.same_load, are_waits: parameters.compares_waits() };
    Contrast::new(&table.call_paths, subject, [side(0), side(1)], &[], history, occasion)
}

/// Examines the functions whose cost grew from the baseline to the candidate, and decides which of them are regressions.
pub(super) struct Review<'a, 'b> {
    pub(super) work: &'b Work<'a>,
    /// The t-tests of the functions: first those of their self costs, then those of their costs including callees.
    pub(super) tests: &'b [FunctionTests; 2],
    /// The call trees of the baseline and the candidate, ready to be searched for regressions, and the resource that the profiles measure.
    /// `None` unless that resource is time or allocations.
    pub(super) contrast: Option<(&'b Contrast<'a>, MeasuredResource)>,
    /// Whether the profiles show all that a request runs. Profiles of waits do not, so a wait cannot be excused as moved or replaced code.
    pub(super) is_cost: bool,
    pub(super) is_release: bool,
    /// The smallest growth that counts, as a fraction of the baseline's total.
    pub(super) change_min: f64,
    /// The baseline's total cost in the display unit, such as cores. It converts a growth from a fraction of that total into an amount in
    /// that unit.
    pub(super) whole: f64,
}

impl<'a> Review<'a, '_> {
    /// Decides which growths are regressions, and writes the result to the fields `regressions`, `excused`, `release` and `suspicion` of
    /// `found`.
    pub(super) fn conclude(&self, found: &mut Comparison) {
        let blamed = self.sort_out_growth(found);
        let lead = self.choose_lead(&blamed[TOTAL]).filter(|_| found.tested > 0);
        let mut regression = lead.as_ref().and_then(|lead| self.state_regression(lead, found));
        let mut regressions = self.list_regressions(regression.as_ref(), blamed);
        found.suspicion = self.find_suspicion(lead.as_ref(), found);

        if let Some(stated_by_row) =
            regression.take_if(|regression| !self.is_release && is_first_row(regression, found))
        {
            regressions[0].explanation = Some(stated_by_row.explanation);
        }
        found.regressions = regressions;
        let explained = found.excused.iter().map(|excused| excused.function.clone()).collect();
        // If the change in traffic is unknown, a higher cost could mean either slower code or more requests. The release then gets no
        // verdict, not even a pass.
        let can_pass = self.is_release && self.work.source != WorkSource::Unknown;
        let verdict = regression.or_else(|| can_pass.then(|| self.try_to_pass(found)));
        found.release = verdict.map(|release| RegressionVerdict { explained, ..release });
    }

    /// Returns the verdict on a release without a proven regression. It passes only if a regression is ruled out.
    fn try_to_pass(&self, found: &Comparison) -> RegressionVerdict {
        let named = found.suspicion.as_ref().map(|suspicion| suspicion.function.clone());
        let named = named.or_else(|| {
            let large = found.regressions.iter().find(|regression| regression.growth >= UNSEEN_MIN);
            large.map(|regression| regression.function.clone())
        });
        let replacement = || self.contrast?.0.find_costly_replacement().map(str::to_owned);
        match named.or_else(replacement).or_else(|| self.find_unbounded_growth(found)) {
            Some(function) => {
                RegressionVerdict { verdict: ReleaseVerdict::NotJudged, function, ..RegressionVerdict::default() }
            }
            None => RegressionVerdict { verdict: ReleaseVerdict::Pass, ..RegressionVerdict::default() },
        }
    }

    /// Returns a function whose confidence interval allows more growth than a pass tolerates. Of several, it is the one that grew most.
    fn find_unbounded_growth(&self, found: &Comparison) -> Option<String> {
        let tests = &self.tests[TOTAL];
        let is_open =
            |test: &&FunctionTest| !test.result.is_below(tolerated_growth(test.estimate.before), found.confidence);
        let untested = tests.untested.iter().map(|(estimate, _)| *estimate);
        let untested = untested.filter(|estimate| estimate.change() > tolerated_growth(estimate.before));
        let mut unbounded: Vec<_> =
            tests.tested.iter().filter(is_open).map(|test| test.estimate).chain(untested).collect();
        unbounded.sort_by(|left, right| right.change().total_cmp(&left.change()));
        let is_excused =
            |estimate: &Estimate| estimate.change() > 0.0 && self.object(*estimate, found.same_load).is_some();
        unbounded.into_iter().find(|estimate| !is_excused(estimate)).map(|estimate| self.work.name(estimate))
    }

    /// Returns the functions whose growth counts as a regression: one list for self costs, and one for costs including callees. The other
    /// functions that grew are added to `found.excused`.
    fn sort_out_growth(&self, found: &mut Comparison) -> [Vec<Estimate>; 2] {
        let objection_to_all = self.object_to_all(found);
        let shown = position(found.by);
        let tests_both = self.contrast.is_some() && found.tested > 0;
        let mut blamed = [Vec::new(), Vec::new()];
        for by in [OWN, TOTAL].into_iter().filter(|by| *by == shown || tests_both) {
            let changed = self.tests[by].list_changed(1.0 - found.confidence);
            for estimate in changed.filter(|estimate| estimate.change() > 0.0 && estimate.change() >= self.change_min) {
                match objection_to_all.or_else(|| self.object(estimate, found.same_load)) {
                    None => blamed[by].push(estimate),
                    Some(objection) if by == shown && found.excused.len() < LISTED_MAX => {
                        found.excused.push(DismissedRegression { function: self.work.name(estimate), objection });
                    }
                    Some(_) => {}
                }
            }
        }
        blamed
    }

    fn list_regressions(&self, lead: Option<&RegressionVerdict>, blamed: [Vec<Estimate>; 2]) -> Vec<RegressedFunction> {
        let mut listed: Vec<_> = lead
            .map(|lead| RegressedFunction { function: lead.function.clone(), growth: lead.growth, explanation: None })
            .into_iter()
            .collect();
        // List the functions whose self cost grew before those whose cost including callees grew. The latter are less specific, because
        // they include every caller of a slower function.
        for mut estimates in blamed {
            estimates.sort_by(order);
            for estimate in estimates.into_iter().take(LISTED_MAX / 2) {
                let grown = RegressedFunction {
                    function: self.work.name(estimate),
                    growth: estimate.change(),
                    explanation: None,
                };
                if !listed.iter().any(|known| known.function == grown.function && known.growth >= grown.growth) {
                    listed.push(grown);
                }
            }
        }
        listed
    }

    /// Returns a reason to treat none of the grown functions as a regression, if there is one. There are two such reasons: the change in
    /// traffic is unknown, or all functions grew by the same factor.
    fn object_to_all(&self, found: &Comparison) -> Option<RegressionDismissalReason> {
        let total_change = found.total_change?;
        match self.work.source {
            WorkSource::Controls | WorkSource::CpuTime | WorkSource::State => None,
            WorkSource::Unknown => Some(RegressionDismissalReason::UnclearWork),
            // If all functions grew evenly under the same load, the machine may just have been slower, so normally none counts as a
            // regression. The next two match arms are exceptions:
            // - The total cost did not change significantly. The CI check of the total then passes, so it would miss a regression unless
            //   single functions can fail.
            // - The candidate runs new code, which a slower machine cannot explain.
            WorkSource::SameLoad if found.tested > 0 && !found.total_changed => None,
            WorkSource::SameLoad if self.contrast.is_some_and(|(contrast, _)| contrast.has_new_code()) => None,
            WorkSource::SameLoad => {
                let columns = self.work.table.columns.each_ref();
                let growth =
                    CostGrowth { actual: columns[1].total(), expected: columns[1].total() / (1.0 + total_change) };
                let all_paths = [self.work.table.call_paths.subtree(0)];
                (total_change > 0.0 && grew_evenly(&all_paths, columns, growth, 0.75))
                    .then_some(RegressionDismissalReason::AllAlike)
            }
        }
    }

    /// Converts the estimated change of a function into two sample counts: what it has in the candidate, and what it would have with
    /// unchanged code. Returns `None` if the function is too cheap to be in the table's call tree.
    fn to_suspect(&self, estimate: Estimate) -> Option<SuspectFunction<'a>> {
        let table = self.work.table;
        let function = table.call_paths.find(&table.functions[estimate.function].name)?;
        let growth = CostGrowth { actual: estimate.after, expected: estimate.before };
        Some(SuspectFunction { function, growth: growth.times(estimate.growth * table.totals[0].max(1e-9)) })
    }

    /// Looks up the estimated change of `function`, including its callees. If several source files have a function with this name, the one
    /// that grew most is returned.
    fn to_estimate(&self, function: &Function) -> Option<Estimate> {
        let table = self.work.table;
        let is_namesake = |estimate: &Estimate| {
            table
                .call_paths
                .find(&table.functions[estimate.function].name)
                .is_some_and(|found| found.name == function.name)
        };
        let tests = &self.tests[TOTAL];
        let all = tests.tested.iter().map(|test| test.estimate).chain(tests.untested.iter().map(|untested| untested.0));
        all.filter(is_namesake).max_by(|left, right| left.change().total_cmp(&right.change()))
    }

    /// Returns the first reason for which the growth of a function is not a regression, if there is one.
    fn object(&self, estimate: Estimate, same_load: bool) -> Option<RegressionDismissalReason> {
        let (contrast, _) = self.contrast.filter(|_| self.is_cost)?;
        let suspect = self.to_suspect(estimate)?;
        let SuspectFunction { function, growth } = suspect;
        let [before, after] = &self.work.table.columns;
        let new_nodes = function.paths.iter().flat_map(Range::clone).filter(|node| before.own(*node) <= 0.0);
        let is_in_new_paths = new_nodes.map(|node| after.own(node)).sum::<f64>() * 2.0 > growth.actual_minus_expected();
        let is_outweighed = || {
            let handlers = contrast.handlers.enclose(&self.work.table.call_paths, &function.paths);
            let net = self.work.measure(&join_ranges([handlers, function.paths.clone()].concat()));
            // If other code in the same request handlers became cheaper, that saving can cancel out this function's growth. Accept the
            // saving only if it is larger than sampling noise can explain.
            let samples_of_rest = net.actual + net.expected - growth.actual - growth.expected;
            let saving = growth.actual_minus_expected() - net.actual_minus_expected();
            net.actual_minus_expected() < SHOWN_FRACTION_MIN * growth.actual_minus_expected()
                && saving > 2.0 * samples_of_rest.max(0.0).sqrt()
        };
        // A function can wrongly seem slower because another one became faster. Traffic is estimated from the other code that serves the
        // same requests, so a speed-up in the function that dominates that code looks like less traffic.
        //
        // `dominant` is the share of that code's cost from which a function counts as dominating. It is lower if the load is known to be
        // the same, because a drop in cost is then more likely a speed-up.
        let dominant = if same_load { 0.5 } else { DOMINANT_SHARE };
        let has_faster_neighbour = || {
            self.work.kinds[0].controls >= ROBUST_COUNT_MIN
                && contrast.has_faster_neighbour(function, growth.actual / growth.expected, dominant)
                && !growth.is_new()
        };
        let objections: [(RegressionDismissalReason, &dyn Fn() -> bool); 4] = [
            (RegressionDismissalReason::Replaced, &|| contrast.is_replaced(&suspect)),
            (RegressionDismissalReason::Moved, &|| {
                (self.is_release || is_in_new_paths) && contrast.has_moved(&suspect)
            }),
            (RegressionDismissalReason::Outweighed, &is_outweighed),
            (RegressionDismissalReason::FasterNeighbour, &has_faster_neighbour),
        ];
        objections.into_iter().find(|(_, applies)| applies()).map(|(objection, _)| objection)
    }

    /// Chooses the function to name as the cause, among functions whose total cost grew.
    fn choose_lead(&self, grown: &[Estimate]) -> Option<LeadFunction<'a>> {
        let (contrast, subject) = self.contrast?;
        let matters = |estimate: &&Estimate| estimate.change() >= subject.share_min().max(WORK_NOTED * estimate.before);
        let suspects: Vec<_> = grown.iter().filter(matters).filter_map(|estimate| self.to_suspect(*estimate)).collect();
        // A function that only dispatches requests, such as a main loop, includes the additional cost of its callees. Naming it would not
        // help to find the cause, so prefer a callee that accounts for the growth.
        let is_too_wide = |outer: &SuspectFunction<'_>| {
            let explains = |inner: &SuspectFunction<'_>| {
                inner.function.depth > outer.function.depth
                    && inner.growth.actual_minus_expected() >= SHOWN_FRACTION_MIN * outer.growth.actual_minus_expected()
            };
            contrast.handlers.dispatches(&outer.function.paths) && suspects.iter().any(explains)
        };
        let narrow = suspects.iter().filter(|suspect| !is_too_wide(suspect)).copied().collect();
        contrast.choose_leads(narrow).into_iter().next()
    }

    /// Returns the name of a function as it is stored in the profiles. That name can include a source file.
    fn name_in_profiles(&self, function: &Function) -> String {
        self.to_estimate(function).map_or_else(|| function.name.clone(), |estimate| self.work.name(estimate))
    }

    fn format_amount(&self, fraction: f64, found: &Comparison) -> String {
        format!("{}{}", format_aggregated_value(fraction * self.whole, &found.value_unit), found.cost_scope_suffix())
    }

    /// Formats what a function and its callees cost in the candidate, without any correction for traffic.
    fn format_measured_cost(&self, function: &Function, found: &Comparison) -> Option<String> {
        let share = self.work.table.functions[self.to_estimate(function)?.function].costs[TOTAL].shares[1];
        Some(format_aggregated_value(share * found.candidate.value, &found.value_unit) + found.cost_scope_suffix())
    }

    fn state_regression(&self, lead: &LeadFunction<'_>, found: &Comparison) -> Option<RegressionVerdict> {
        let (_, subject) = self.contrast?;
        let estimate = self.to_estimate(lead.measured.function)?;
        let growth = estimate.change();
        let cost = CostGrowth { actual: estimate.after, expected: estimate.before };
        let is_new = lead.is_measured() && cost.is_new();
        let condition = found.name_condition();
        let factor = if lead.is_measured() {
            cost.describe_factor(subject, condition)
        } else {
            format!("{INDIRECT_GROWTH} {condition}")
        };
        let amount = self.format_amount(growth, found);
        let detail = match (is_new, self.format_measured_cost(lead.function, found)) {
            // The code may be old, because a profile of waits has a call only once that call waits.
            (true, Some(measured)) if !self.is_cost => format!("has a new wait of {measured}"),
            (true, Some(measured)) if !found.same_load => format!("{factor} {measured}"),
            (true, _) => format!("{factor} {amount}"),
            (false, Some(measured)) if found.has_other_traffic() => format!("{factor}, now {measured} as measured"),
            (false, _) => format!("{factor}, {}", add_sign("+", &amount)),
        };
        Some(RegressionVerdict {
            verdict: ReleaseVerdict::Fail,
            function: self.name_in_profiles(lead.function),
            figure: if lead.is_measured() && !is_new { factor } else { detail.clone() },
            detail,
            growth,
            explanation: lead.explanation.clone(),
            explained: Vec::new(),
        })
    }

    /// Lists the functions whose growth (including callees) is worth mentioning, although it is not a proven regression.
    fn list_unproven(&self, found: &Comparison) -> Vec<Estimate> {
        let tests = &self.tests[TOTAL];
        let has_precise_work = found.work_change.is_some();
        // `unexplained` is the growth of the total cost that remains after correcting for traffic. Mention every function that accounts for
        // a large part of it. If the baseline has no cost, all cost is growth.
        let unexplained = found.same_work_change.or(found.total_change).unwrap_or(1.0);
        let has_much_of_it = |estimate: &Estimate| {
            let change = if has_precise_work { estimate.change() } else { self.work.undo_estimate(*estimate) };
            unexplained >= WORK_NOTED && change >= SUSPECT_SHARE * unexplained
        };
        // The server also searches for regressions in the background, and links each finding to a comparison like this one. A user who
        // follows that link expects to see the same function. So include every function that the background search could report.
        let reportable = match self.contrast {
            Some((contrast, _)) if self.is_cost && !found.same_load => contrast.list_reportable(),
            _ => Vec::new(),
        };
        let is_reportable = |estimate: &Estimate| {
            let suspect = self.to_suspect(*estimate);
            suspect.is_some_and(|own| reportable.iter().any(|other| other.function.name == own.function.name))
        };
        let untested = tests.untested.iter().map(|untested| untested.0);
        let has_objection_to_all = self.object_to_all(found).is_some();
        let is_unproven = |test: &&FunctionTest| {
            !test.has_few_samples && (has_objection_to_all || test.p_adjusted >= 1.0 - found.confidence)
        };
        let mut unproven: Vec<_> =
            tests.tested.iter().filter(is_unproven).map(|test| test.estimate).chain(untested).collect();
        unproven.retain(|estimate| {
            estimate.change() > self.change_min && (has_much_of_it(estimate) || is_reportable(estimate))
        });
        unproven.sort_by(order);
        unproven.truncate(LISTED_MAX);
        unproven.retain(|estimate| self.object(*estimate, found.same_load).is_none());
        unproven
    }

    /// Returns the largest growth of a function that is suspicious, but is not proven to be a regression. `regression` is the proven
    /// regression, if there is one. Returns `None` if that regression is larger, or already includes the suspicious growth.
    fn find_suspicion(&self, regression: Option<&LeadFunction<'_>>, found: &Comparison) -> Option<SuspectedRegression> {
        // A healthy service often does not wait at all, so such a baseline is still compared.
        let is_new_wait = !self.is_cost && found.baseline.profiles > 0 && found.candidate.value > 0.0;
        let (contrast, _) = self.contrast.filter(|_| found.total_change.is_some() || is_new_wait)?;
        let lead = self.choose_lead(&self.list_unproven(found))?;
        // If all code grew evenly, `main` has all of the growth, and naming it would not help.
        if self.object_to_all(found) == Some(RegressionDismissalReason::AllAlike)
            && !contrast.is_inner_own_code(lead.function)
        {
            return None;
        }
        // If there were too few profiles to test any function, the summary already names the function with the largest difference. Do not
        // mention that function a second time.
        let function = self.name_in_profiles(lead.function);
        let is_listed = found.unjudged.first().is_some_and(|row| row.function == function);
        if is_listed && found.tested == 0 && found.work_change.is_some() {
            return None;
        }
        let is_more_important = |proven: &LeadFunction<'_>| {
            proven.measured.growth.actual_minus_expected() >= lead.measured.growth.actual_minus_expected()
                || proven.function.name == lead.function.name
                || !intersect(&proven.source.function.paths, &lead.source.function.paths).is_empty()
        };
        if regression.is_some_and(is_more_important) {
            return None;
        }
        let estimate = self.to_estimate(lead.measured.function)?;
        let growth = if found.work_change.is_some() { estimate.change() } else { self.work.undo_estimate(estimate) };
        let tests = &self.tests[TOTAL];
        let test = tests.tested.iter().find(|test| test.estimate.function == estimate.function);
        let level = (1.0 - found.confidence) / tests.tested.len().max(1) as f64;
        (growth > 0.0).then(|| SuspectedRegression {
            function,
            growth,
            text: add_sign("+", &self.format_amount(growth, found)),
            explanation: lead.explanation.clone(),
            is_tested: test.is_some(),
            profiles_factor: test.and_then(|test| test.count_profiles_factor(test.result.find_deciding_error(level))),
        })
    }

    /// Returns an upper bound for a regression that noise could be hiding. Each function's growth has a confidence interval, and the bound
    /// is the highest upper end of these intervals.
    pub(super) fn find_ceiling(&self, found: &Comparison) -> Option<CostGrowthUpperBound> {
        let reach = |test: &FunctionTest| test.result.difference + 2.0 * test.result.error;
        let mut tests: Vec<_> = self.tests[TOTAL].tested.iter().collect();
        tests.sort_by(|left, right| reach(right).total_cmp(&reach(left)));
        // Skip functions whose growth is significant but is not a regression, for example because their cost only moved. More profiles
        // would never lower their upper bound, so a CI check would stay undecided forever.
        let is_excused = |test: &&FunctionTest| {
            let has_grown = test.result.difference > 0.0 && test.result.p < 1.0 - found.confidence;
            has_grown && self.object(test.estimate, found.same_load).is_some()
        };
        let highest = tests.into_iter().find(|test| !is_excused(test))?;
        Some(CostGrowthUpperBound::from_test(highest.result, highest.lasting_error, found.confidence))
    }
}

/// Whether the comparison's table of changed functions (`found.changed`) already shows `regression`, so that the summary needs no extra
/// sentence about it. The regressed function must be the first row that grew, and that row must show nearly all of its growth.
fn is_first_row(regression: &RegressionVerdict, found: &Comparison) -> bool {
    let mut rows =
        found.changed.iter().filter(|row| found.by == SelfOrTotal::Own || row.function == regression.function);
    let Some(first) = rows.find(|row| row.same_work.change > 0.0) else { return false };
    first.function == regression.function
        && first.same_work.change >= (1.0 - WORK_NOTED) * regression.growth
        && regression.explanation == CostGrowthExplanation::default()
        && found.work_change.is_some()
}
