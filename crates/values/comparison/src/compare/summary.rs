//! Summarises a comparison in a few sentences. What was measured comes first, and what was estimated follows.
//!
//! The summary states the change of the total cost, then the change in traffic, and then the cost corrected for traffic. Any growth that is
//! not proven comes last.

use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::percent::{NEGLIGIBLE_FRACTION, format_percent, format_percent_change};
use flamelake_readings::reading::{AggregationMethod, QueryResultCaveat};

use super::outcome::ExcessiveCostGrowth;
use super::result::{
    Comparison, ComparisonSideSummary, EstimatedTrafficChange, RegressedFunction, RegressionVerdict,
    SuspectedRegression, TrafficAdjustedCostChange,
};
use crate::judge::explanation::CostGrowthExplanation;
use crate::judge::growth::{SAME_WORK, describe_doubt};
use crate::judge::objection::RegressionDismissalReason;
use crate::judge::runtime_work::LanguageRuntimeActivity;
use crate::verdict::ReleaseVerdict;

/// The summary names at most this many functions.
const NAMED_MAX: usize = 2;
/// Threshold for naming a callee as the cause of a change in its caller's cost. The callee's change must be at least this fraction of the
/// caller's change.
const EXPLAINS: f64 = 0.6;
/// If there are too few profiles for a test, the summary names only functions that changed by at least this fraction of the total cost.
const UNTESTED_MIN: f64 = 0.005;
/// The summary mentions the stack filter if it has removed at least this fraction of the cost.
const FILTER_NOTED: f64 = 0.5;
/// The summary suggests collecting more profiles only if a decision needs at most this many times the current number of profiles.
const PROFILES_FACTOR_MAX: f64 = 100.0;
/// The summary does not mention relative changes of traffic or cost that are below this fraction.
pub(super) const WORK_NOTED: f64 = 0.05;
/// From this change of traffic on, a sentence gives the measured cost of a function, and not its growth for the same work.
const TRAFFIC_NOTED: f64 = 0.1;
/// The name that the gate gives to its candidate. Sentences use a phrase in its place.
pub(crate) const NEW_BUILD: &str = "candidate";

/// The function that the summary of a comparison blames for a proven or suspected regression.
#[derive(Debug)]
pub struct RegressionCulprit<'a> {
    /// The name of the function.
    pub name: &'a str,
    /// The explanation of the function's growth, to which the caller can add the source line.
    pub explanation: &'a mut CostGrowthExplanation,
}

impl TrafficAdjustedCostChange {
    /// Formats the change of a function's cost relative to that function's cost in the baseline: `+30 %`, `new` or `gone`.
    pub fn format_relative_change(&self) -> String {
        match self.relative {
            None => "new".to_owned(),
            Some(..=-1.0) => "gone".to_owned(),
            Some(relative) => format_percent_change(relative),
        }
    }
}

impl Comparison {
    /// Returns the summary of the comparison in a few sentences. `escape_for_output` escapes the names of functions and versions for
    /// the caller's output format.
    pub fn summarise(&self, escape_for_output: impl Fn(&str) -> String) -> String {
        let Some(total) = self.total_change else {
            return match (self.baseline.profiles, self.candidate.profiles) {
                (0, 0) => "Neither side has profiles.".to_owned(),
                (0, _) => format!("The baseline has no profiles. The candidate's total is {}.", self.candidate.text),
                (_, 0) => format!("The candidate has no profiles. The baseline's total is {}.", self.baseline.text),
                _ => {
                    let totals = format!("Total {} before, {} after.", self.baseline.text, self.candidate.text);
                    let suspicion = self.suspicion.iter().map(|it| self.state_suspicion(it, &escape_for_output));
                    [totals].into_iter().chain(suspicion).collect::<Vec<_>>().join(" ")
                }
            };
        };
        let mut sentences = vec![format!("Total {}{}.", format_percent_change(total), self.describe_denominator())];
        sentences.extend(self.describe_filter().map(|filter| format!("The {filter}.")));
        let doubt = self.doubt.as_ref().map(|it| describe_doubt(&escape_for_output(&it.function), it.relative));
        let suspicion = self.suspicion.as_ref().map(|suspicion| self.state_suspicion(suspicion, &escape_for_output));

        if let Some(RegressionVerdict { verdict: ReleaseVerdict::Fail, function, detail, explanation, .. }) =
            &self.release
        {
            let explanation = explanation.describe(function, &escape_for_output);
            // Mention the suspected regression before the proven one. A comparison has both only if the suspected one is larger.
            sentences.extend(suspicion);
            sentences.push(format!("This is a regression: {} {detail}{explanation}.", escape_for_output(function)));
            sentences.extend(doubt);
            return sentences.join(" ");
        }

        let opening = match (&doubt, self.same_load) {
            (Some(_), _) => "Apart from that",
            _ if self.is_as_measured() => "As measured",
            _ if self.work_change.is_none() => "Relative to the other functions",
            (None, true) => "For the same load",
            (None, false) => "For the same work",
        };
        sentences.extend(doubt.or_else(|| self.state_work()));
        sentences.extend(self.describe_cost(&escape_for_output).map(|cost| format!("{opening}, {cost}.")));
        if let Some(RegressedFunction {
            function,
            explanation: Some(CostGrowthExplanation { place: Some(place), .. }),
            ..
        }) = self.regressions.first()
        {
            sentences.push(format!(
                "For {}, see {}.",
                escape_for_output(function),
                escape_for_output(&place.to_string())
            ));
        }
        sentences.extend(suspicion);
        if self.tested == 0 {
            sentences.push("There are too few profiles to rule out chance.".to_owned());
        }
        sentences.extend(self.state_pass(&escape_for_output));
        if self.may_be_slower_as_a_whole() {
            sentences.push("Profiles cannot tell more work from code that became slower as a whole.".to_owned());
        }
        sentences.join(" ")
    }

    fn is_as_measured(&self) -> bool {
        self.is_traffic_change_unknown() || self.is_state() && !self.same_load
    }

    /// Whether the listed costs are raw measurements. That is so if the change in traffic is unknown, so that the costs cannot be corrected
    /// for it.
    pub(crate) fn is_traffic_change_unknown(&self) -> bool {
        self.total_change.is_some() && self.work_change.is_none() && self.work.is_none()
    }

    /// Whether the traffic changed so much that a cost for the same work is far from the measured one. After a drop of the traffic, it can
    /// even exceed the measured total.
    pub(super) fn has_other_traffic(&self) -> bool {
        self.work.is_some_and(|work| work.change.abs() >= TRAFFIC_NOTED)
    }

    fn is_state(&self) -> bool {
        self.baseline.reading.measure == AggregationMethod::Average
    }

    /// Returns the words that say under which condition the costs of functions are compared.
    pub(super) fn name_condition(&self) -> &'static str {
        match self.work_change {
            _ if self.is_traffic_change_unknown() || self.is_state() => "as measured",
            None if self.work.is_some() => "relative to the other functions",
            _ => SAME_WORK,
        }
    }

    /// Returns a phrase such as `filter left out 92 % of the cost` if the stack filter has removed most of the cost.
    pub(crate) fn describe_filter(&self) -> Option<String> {
        let percent = format_percent(self.filtered_out);
        (self.filtered_out >= FILTER_NOTED).then(|| format!("filter left out {percent} of the cost"))
    }

    fn state_work(&self) -> Option<String> {
        let interval = |work: EstimatedTrafficChange| {
            format!("{} to {}", format_percent_change(work.low), format_percent_change(work.high))
        };
        Some(match (self.work_change, self.work) {
            _ if self.same_load || self.is_state() => return None,
            (Some(change), Some(work)) if work.high - work.low >= 2.0 * NEGLIGIBLE_FRACTION => {
                format!("Work {} ({}).", format_percent_change(change), interval(work))
            }
            (Some(change), _) => format!("Work {}.", format_percent_change(change)),
            (None, Some(work)) => format!("The change of work is too uncertain to allow for ({}).", interval(work)),
            (None, None) => "The change of work is unknown, because too few functions changed alike.".to_owned(),
        })
    }

    pub(super) fn state_suspicion(&self, suspicion: &SuspectedRegression, quote: &impl Fn(&str) -> String) -> String {
        let SuspectedRegression { function, text, explanation, is_tested, profiles_factor, .. } = suspicion;
        let measured = match self.work_change {
            None => " as measured".to_owned(),
            Some(_) if self.has_other_traffic() => format!(" {SAME_WORK}"),
            Some(_) => String::new(),
        };
        let explanation = explanation.describe(function, quote);
        let growth = format!("The largest growth is in {}, {text}{measured}{explanation}.", quote(function));
        let noun = if self.per_profile { "runs" } else { "profiles" };
        let caveat = match (is_tested, profiles_factor.map(f64::ceil)) {
            // The total cost has changed significantly too. That confirms the function's growth, so the sentence needs no caveat.
            _ if self.total_changed || self.total_change.is_none() => String::new(),
            _ if self.is_traffic_change_unknown() => " That is more work or slower code.".to_owned(),
            // There were too few profiles to test any function. The summary has a separate sentence about that, so no caveat is needed
            // here.
            (false, _) if self.tested == 0 => String::new(),
            (false, _) => format!(" It is in too few {noun} to rule out chance."),
            // The outcome of a check of benchmarks has the number of runs that would decide, and a second number would contradict it.
            (true, _) if self.same_load && self.per_profile => " That may be chance.".to_owned(),
            (true, Some(factor @ ..=PROFILES_FACTOR_MAX)) => {
                format!(" That may be chance: about {factor} times as many {noun} would decide.")
            }
            (true, _) => " That may be chance, because it varies as much between pods or over time.".to_owned(),
        };
        growth + &caveat
    }

    /// Returns a sentence that explains why no regression is reported. It says either why the growth of a function in the summary does not
    /// count, or that no function grew clearly enough.
    fn state_pass(&self, quote: &impl Fn(&str) -> String) -> Option<String> {
        if self.is_traffic_change_unknown() {
            return None;
        }
        if let Some(RegressionVerdict { verdict: ReleaseVerdict::NotJudged, function, .. }) = &self.release {
            return Some(format!(
                "The release does not pass, because a regression of {} is not ruled out.",
                quote(function)
            ));
        }
        let (named, _) = self.choose_named(self.confirmed());
        match self.excused.iter().find(|excused| named.iter().any(|(name, _)| *name == excused.function)) {
            Some(it) => {
                Some(format!("The growth of {} does not count: it {}.", quote(&it.function), it.objection.describe()))
            }
            None if self.release.is_some() && self.doubt.is_none() && self.suspicion.is_none() => {
                Some("By the service's history, no function grew clearly enough to be a regression.".to_owned())
            }
            None => None,
        }
    }

    /// Returns the relative change of the total cost after correcting for traffic, as the summary states it. A comparison from an older
    /// Flamelake server has no `confirmed_change`, so `same_work_change` is used instead.
    pub(super) fn confirmed(&self) -> f64 {
        self.confirmed_change.or(self.same_work_change).unwrap_or_default()
    }

    /// Returns the function that the summary blames for a proven or suspected regression, with the explanation of its growth. The caller
    /// adds the source line to that explanation.
    pub fn regression_culprit_mut(&mut self) -> Option<RegressionCulprit<'_>> {
        let first_regression = self.regressions.first_mut();
        match (&mut self.release, first_regression, &mut self.suspicion) {
            (Some(RegressionVerdict { verdict: ReleaseVerdict::Fail, function, explanation, .. }), ..)
            | (_, Some(RegressedFunction { function, explanation: Some(explanation), .. }), _)
            | (.., Some(SuspectedRegression { function, explanation, .. })) => {
                Some(RegressionCulprit { name: function.as_str(), explanation })
            }
            _ => None,
        }
    }

    fn has_grown_alike(&self) -> bool {
        self.excused.iter().any(|excused| excused.objection == RegressionDismissalReason::AllAlike)
    }

    /// Whether what looks like more requests could instead be code that became slower everywhere. Profiles do not count requests, so both
    /// look the same: each process is busier.
    fn may_be_slower_as_a_whole(&self) -> bool {
        let [before, after] = [&self.baseline, &self.candidate].map(|side| side.reading.per_process);
        let is_busier = self.per_profile || after > (1.0 + WORK_NOTED) * before;
        let has_other_reason = self.doubt.is_some() || !self.uncertain.is_empty();
        is_busier && !has_other_reason && self.work_change.is_some_and(|work| work >= WORK_NOTED)
    }

    /// Whether the reported regression is caused by garbage collection.
    pub fn is_garbage_collection_regression(&self) -> bool {
        self.release.as_ref().is_some_and(|it| it.explanation.cause == Some(LanguageRuntimeActivity::GarbageCollection))
    }

    /// Adds a note on whether more allocations explain the growth of garbage collection. `allocation_comparison` compares the allocation
    /// profiles of the same baseline and candidate.
    pub fn add_garbage_collection_note(&mut self, allocation_comparison: &Self) {
        let text = match (allocation_comparison.total_change, allocation_comparison.find_cost_growth_above(WORK_NOTED))
        {
            (None, _) => return,
            (_, Some(ExcessiveCostGrowth { function, growth })) => {
                let place = function.map(|name| format!(" in {:?}", name.replace('"', "'"))).unwrap_or_default();
                format!("The collector has more to do because allocations grew by {}{place}.", format_percent(growth))
            }
            (_, None) => {
                "Allocations did not clearly grow, so check the collector's settings and the size of the live heap."
                    .to_owned()
            }
        };
        self.notes.push(QueryResultCaveat::new("allocations", text));
    }

    /// Returns the suffix that says what an amount refers to: ` per profile`, ` per pod` or ` for all pods`. It is empty if there is only
    /// one pod or profile.
    pub fn cost_scope_suffix(&self) -> &'static str {
        let sides = [&self.baseline, &self.candidate];
        if self.per_profile {
            if sides.iter().any(|side| side.profiles > 1) { " per profile" } else { "" }
        } else if self.per_process {
            " per pod"
        } else if sides.iter().any(|side| side.reading.processes >= 1.5) {
            " for all pods"
        } else {
            ""
        }
    }

    fn describe_denominator(&self) -> String {
        let sides = [&self.baseline, &self.candidate];
        let [before, after] = sides.map(|side| side.reading.processes.round().max(1.0));
        let counts = format!("{after} against {before}");
        let per_process = |side: &ComparisonSideSummary| side.reading.per_process;
        match (self.per_profile, self.per_process, before == after) {
            (true, ..) if sides.iter().any(|side| side.profiles > 1) => " per profile".to_owned(),
            (true, ..) | (_, false, true) => String::new(),
            (_, true, true) => " per pod".to_owned(),
            (_, true, false) => format!(" per pod ({counts})"),
            (_, false, false) => {
                let change = per_process(&self.candidate) / per_process(&self.baseline).max(f64::MIN_POSITIVE) - 1.0;
                format!(" ({} per pod, {counts})", format_percent_change(change))
            }
        }
    }

    /// Describes how the cost changed. Returns `None` if other sentences of the summary already cover that.
    fn describe_cost(&self, quote: &impl Fn(&str) -> String) -> Option<String> {
        let change = self.confirmed();
        let (named, count) = self.choose_named(change);
        let has_wide_work = self.work.is_some() && self.work_change.is_none();
        // If the estimate of the change in traffic is imprecise, so are the costs that were corrected with it. Then mention only changes
        // that a test has confirmed.
        if has_wide_work && (self.tested == 0 || named.is_empty()) {
            return None;
        }
        // Omit this sentence if the costs are untested or not corrected for traffic, and the summary already reports a suspected
        // regression. It would only name library functions, whereas the suspected regression names the application function that calls
        // them.
        if self.suspicion.is_some() && (self.is_traffic_change_unknown() || self.tested == 0) {
            return None;
        }
        if named.is_empty() && !(self.same_load && (self.total_changed || self.tested == 0)) {
            let why = match (self.tested, self.uncertain.len()) {
                _ if self.suspicion.is_some() => return None,
                (0, _) => "no function differs much",
                (_, 0) => "no function changed beyond the noise",
                _ => "some functions differ, but none beyond its noise",
            };
            return Some(why.to_owned());
        }
        let side = match self.candidate.name.as_str() {
            "" => "the candidate".to_owned(),
            NEW_BUILD if self.same_load => "the new build".to_owned(),
            name => quote(name),
        };
        // Without a correction for traffic, the whole change is that of the total. A test may have confirmed only a part of it.
        let is_part =
            self.is_as_measured() && self.total_change.is_some_and(|total| (total - change).abs() >= WORK_NOTED);
        let cost = match change {
            _ if is_part => format!("the clear changes add up to {}", format_percent_change(change)),
            _ if change.abs() < NEGLIGIBLE_FRACTION => format!("{side} costs the same in all"),
            ..0.0 => format!("{side} costs {} less", format_percent(change)),
            _ => format!("{side} costs {} more", format_percent(change)),
        };
        let describe = |(name, change): &(&str, &TrafficAdjustedCostChange)| {
            format!("{} {} ({}{})", quote(name), change.format_relative_change(), change.text, self.cost_scope_suffix())
        };
        let list = named.iter().map(describe).collect::<Vec<_>>().join(", ");
        Some(match (named.len(), count.saturating_sub(named.len())) {
            (0, _) if self.has_grown_alike() => {
                format!("{cost}, alike in all functions: slower code, or a slower machine")
            }
            (0, _) => cost,
            _ if !self.is_explained_by_functions(change) => {
                let is_noise = self.same_load && self.tested > 0 && !self.total_changed;
                let rest = if is_noise { "which is within the noise" } else { "which single functions do not explain" };
                format!("{cost}, {rest}. Beside that: {list}")
            }
            (_, 0) => format!("{cost}: {list}"),
            (_, more) => format!("{cost}: {list} and {more} more"),
        })
    }

    /// Whether the changed functions add up to most of `change`, the overall change of cost. The rest can be the speed of the machine.
    fn is_explained_by_functions(&self, change: f64) -> bool {
        let tested = self.changed.iter().map(|row| row.same_work.change);
        let changes = tested.chain(self.unjudged.iter().filter(|_| self.tested == 0).map(|row| row.same_work.change));
        // The costs of callers include those of their callees, so only self costs can be added up.
        let explained = match self.by {
            SelfOrTotal::Own => changes.sum(),
            SelfOrTotal::Total => changes.map(|one| one * change.signum()).fold(0.0, f64::max) * change.signum(),
        };
        change.abs() < NEGLIGIBLE_FRACTION || explained / change >= EXPLAINS
    }

    /// Returns the functions that best explain `change`, the overall change of cost. The second result is the number of all functions that
    /// changed, including those that are not returned.
    pub(super) fn choose_named(&self, change: f64) -> (Vec<(&str, &TrafficAdjustedCostChange)>, usize) {
        let mut all: Vec<(&str, &TrafficAdjustedCostChange)> = match self.tested {
            0 => self.unjudged.iter().map(|one| (one.function.as_str(), &one.same_work)).collect(),
            _ => self.changed.iter().map(|one| (one.function.as_str(), &one.same_work)).collect(),
        };
        all.retain(|(_, one)| !self.has_grown_alike() && (self.tested > 0 || one.change.abs() >= UNTESTED_MIN));
        let count = all.len().max(self.changed_count);
        // Start with a function that changed in the same direction as the total.
        if let Some(leader) = all.iter().position(|(_, one)| one.change * change > 0.0) {
            all[..=leader].rotate_right(1);
        }
        if let (SelfOrTotal::Total, Some(&(_, largest))) = (self.by, all.first()) {
            // A slower function and all its callers gain the same absolute cost. To single out the slower function, choose the one whose
            // growth is largest relative to its previous cost.
            let proportion = |one: &TrafficAdjustedCostChange| one.relative.map_or(f64::INFINITY, f64::abs);
            all.retain(|(_, one)| one.change / largest.change >= EXPLAINS);
            all.sort_by(|(_, left), (_, right)| proportion(right).total_cmp(&proportion(left)));
            all.truncate(1);
        }
        all.truncate(NAMED_MAX);
        (all, count)
    }
}
