//! A *contrast* holds two sets of profiles, the baseline and the candidate, and finds the functions that outgrew their controls.
//!
//! Such a function is a regression only if no [`Objection`] applies to its additional cost.

use std::cell::LazyCell;

use flamelake_model::package::{Origin, origin_of};

use super::call_paths::{CallPaths, Column, Function, contains, intersect};
use super::controls::{Expectation, KindPart};
use super::explanation::Explanation;
use super::growth::{Growth, Obstacle, Usage, format_rate};
use super::handlers::{Handlers, NEW_CODE};
use super::kinds::{History, WorkKind, learn_kinds};
use super::lead::{Lead, LeadFinder, OWN_CODE_FIRST, Suspect};
use super::moved::MovedCost;
use super::noise::{Rows, Variance, quantile};
use super::objection::Objection;
use super::own_code::OwnCode;
use super::replaced::Replacements;
use super::runtime_work::{COLLECTOR, RuntimeWork};
use super::subject::Subject;
use crate::amount::count_nouns;
use crate::percent::format_change;

/// Each side needs this many samples, and the history this many slices that can be compared with another.
pub(crate) const SAMPLES_MIN: f64 = 500.0;
pub(crate) const FREEDOM_MIN: usize = 4;
/// A function must cost this many standard errors more than expected.
pub(crate) const ERRORS: f64 = 4.0;
/// Processes with the same code differ by at least this much in a function's share. Too few of them are read to rely on less.
/// It is the spread between the recorded runs of Go programs, which the test below measures.
const PROCESS_NOISE: f64 = 0.07;
/// The test is repeated with this quantile of the controls as the growth of the work, instead of their median. Half of the additional cost
/// must remain.
const GENEROUS: f64 = 0.8;
/// Each period, and three of four processes, must show this part of the additional cost.
pub(crate) const SHOWN: f64 = 1.0 / 3.0;
/// The candidate's time is cut into this many periods, to check that a growth lasts.
pub(crate) const PERIODS: usize = 3;
/// Controls are not independent if one function has this part of their cost.
pub(crate) const DOMINANT: f64 = 0.7;
/// At most this many functions are tested.
const FUNCTIONS_MAX: usize = 2000;
/// The growth of a whole kind of request is mentioned if it reaches this factor, and adds this part of the total.
const DOUBT_FACTOR: f64 = 1.25;
const DOUBT_SHARE: f64 = 0.02;

/// Why two sides are compared.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Occasion {
    /// The first hour of a release. `is_early`: only its first minutes are available. `is_close`: the baseline is near in time.
    /// `is_beside`: the old version runs at the same time, as with a canary.
    Release { is_early: bool, is_close: bool, is_beside: bool },
    /// A moment at which nothing else is known to have happened.
    Step,
    /// The first and the last hours of several days.
    Drift,
    /// One process against its peers.
    Outlier,
    /// A comparison only needs to know which function must not serve as a control. It measures the noise itself.
    Comparison { same_load: bool },
}

/// The thresholds that a growth must pass to be reported.
#[derive(Clone, Copy)]
struct Bar {
    /// The smallest additional cost, as a part of the total of the candidate.
    of_total: f64,
    /// The smallest additional cost, as a part of the function's expected cost.
    of_function: f64,
    /// The smallest additional cost, in standard errors.
    errors: f64,
}

const EARLY: Bar = Bar { of_total: 0.06, of_function: 0.5, errors: ERRORS };
const RELEASE: Bar = Bar { of_total: 0.0, of_function: 0.15, errors: ERRORS };
/// The lowest bar at which the watch reports anything. A comparison at least mentions the growth that passes it.
const LOWEST: Bar = Bar { errors: ERRORS - 1.0, ..RELEASE };

impl Occasion {
    /// The less is known, and the more often a growth is looked for, the higher the bar.
    fn bar(self) -> Bar {
        match self {
            Self::Release { is_early: true, .. } => EARLY,
            Self::Release { .. } => RELEASE,
            Self::Step => Bar { of_total: 0.015, of_function: 0.5, errors: 6.0 },
            Self::Drift => Bar { of_total: 0.015, of_function: 0.4, errors: ERRORS },
            Self::Outlier => Bar { of_total: 0.1, of_function: 1.5, errors: ERRORS },
            Self::Comparison { .. } => Bar { of_total: 0.015, of_function: 0.15, errors: 0.0 },
        }
    }
}

/// A regression that a contrast has found.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Judgement {
    /// The function to name.
    pub(crate) function: String,
    /// The function whose growth was tested. It is the same, unless the named function did not pass the test itself.
    pub(crate) measured: String,
    /// The growth of the measured function, in stored amounts per second.
    pub(crate) growth: Growth,
    /// Further functions that cost more.
    pub(crate) others: Vec<String>,
    pub(crate) explanation: Explanation,
    /// The numbers that made the verdict, in a few sentences.
    pub(crate) basis: String,
}

/// The baseline or the candidate.
pub(crate) struct ContrastSide<'a> {
    pub(crate) column: Column,
    pub(crate) usage: Usage,
    /// The relative variance that processes add while they warm up.
    pub(crate) of_warm_up: f64,
    /// Some single processes, or none. They are read only if a function is suspect.
    pub(crate) processes: LazyCell<Vec<Column>, Box<dyn FnOnce() -> Vec<Column> + 'a>>,
    /// The functions of the program's own code. Only the candidate's are read, and only if a function is suspect.
    pub(crate) own_code: LazyCell<OwnCode, Box<dyn FnOnce() -> OwnCode + 'a>>,
}

impl<'a> ContrastSide<'a> {
    /// A side without single processes.
    pub(crate) fn new(column: &Column, usage: Usage, read_own_code: impl FnOnce() -> OwnCode + 'a) -> Self {
        Self {
            column: column.clone(),
            usage,
            of_warm_up: 0.0,
            processes: LazyCell::new(Box::new(Vec::new)),
            own_code: LazyCell::new(Box::new(read_own_code)),
        }
    }
}

/// The evidence about two sides.
pub(crate) struct Contrast<'a> {
    call_paths: &'a CallPaths,
    sides: [ContrastSide<'a>; 2],
    /// The candidate's time in equal parts.
    periods: Vec<Column>,
    history: History<'a>,
    pub(crate) kinds: Vec<WorkKind>,
    pub(crate) handlers: Handlers,
    /// The nodes of the handlers that grew alike in all their code.
    grown: Vec<(usize, Growth)>,
    replaced: Replacements,
    moved: MovedCost<'a>,
    occasion: Occasion,
    subject: Subject,
}

impl<'a> Contrast<'a> {
    /// `slices` are the candidate's, in the order of time.
    pub(crate) fn new(
        call_paths: &'a CallPaths,
        subject: Subject,
        sides: [ContrastSide<'a>; 2],
        slices: &[&Column],
        history: History<'a>,
        occasion: Occasion,
    ) -> Self {
        let count = PERIODS.min(slices.len());
        let length = slices.len();
        let period = |at: usize| Column::sum(slices[length * at / count..length * (at + 1) / count].iter().copied());
        let periods = (0..count).map(period).collect();
        let mut kinds = learn_kinds(call_paths, &history);
        let columns = sides.each_ref().map(|side| &side.column);
        let handlers = Handlers::find(call_paths, columns[0]);
        let replaced = Replacements::find(call_paths, columns);
        let grown = match occasion {
            // Both sides get the same mix of requests, so the growth of a whole kind is that of its code.
            Occasion::Release { is_beside: true, .. }
            | Occasion::Outlier
            | Occasion::Comparison { same_load: true } => Vec::new(),
            _ => handlers.separate_grown(call_paths, columns, &replaced, &mut kinds),
        };
        let moved = MovedCost::new(call_paths, &kinds, columns);
        Self { call_paths, sides, periods, history, kinds, handlers, grown, replaced, moved, occasion, subject }
    }

    /// The smallest number of additional samples that passes a bar.
    fn count_least(&self, bar: Bar) -> f64 {
        let candidate = &self.sides[1];
        let share_of_rate_min = self.subject.rate_min() / candidate.usage.together();
        self.subject.share_min().max(share_of_rate_min).max(bar.of_total) * candidate.column.total()
    }

    /// Says why no function can be judged, if that is so.
    pub(crate) fn find_obstacle(&self) -> Option<Obstacle> {
        if self.columns().iter().any(|side| side.total() < SAMPLES_MIN) {
            return Some(Obstacle::TooFewSamples);
        }
        (self.moved.vanished > 0.5).then_some(Obstacle::OtherNames)
    }

    /// Lists the functions that pass a bar, and that add at least `least` samples.
    fn list_suspects(&self, bar: Bar, least: f64) -> Vec<Suspect<'a>> {
        self.list_large(least).filter_map(|function| self.test(function, bar, least).ok()).collect()
    }

    /// Returns the regressions, the most important first.
    pub(crate) fn find_leads(&self) -> Result<Vec<Lead<'a>>, Obstacle> {
        if let Some(obstacle) = self.find_obstacle() {
            return Err(obstacle);
        }
        let bar = self.occasion.bar();
        let least = self.count_least(bar);
        let leads = self.choose_leads(self.list_suspects(bar, least));
        // Own code that allocates more makes the runtime busier. The runtime may then pass the bar while that code does not, so search
        // again with a lower minimum.
        if let Some(runtime) = leads.first().filter(|lead| lead.is_side_effect()) {
            let least_of_cause = least.min(OWN_CODE_FIRST * runtime.measured.growth.excess());
            let with_causes = self.choose_leads(self.list_suspects(bar, least_of_cause));
            if with_causes.first().is_some_and(|lead| lead.is_own) {
                return Ok(with_causes);
            }
        }
        Ok(leads)
    }

    /// Lists the functions that the watch could report for these sides.
    pub(crate) fn list_reportable(&self) -> Vec<Suspect<'a>> {
        if self.find_obstacle().is_some() { Vec::new() } else { self.list_suspects(LOWEST, self.count_least(LOWEST)) }
    }

    /// Chooses the functions to name for the growth of some suspects, the most important first.
    pub(crate) fn choose_leads(&self, suspects: Vec<Suspect<'a>>) -> Vec<Lead<'a>> {
        if suspects.is_empty() {
            return Vec::new();
        }
        let expect = |function: &Function| self.expect(function);
        let finder = LeadFinder {
            call_paths: self.call_paths,
            sides: self.columns(),
            replaced: &self.replaced,
            own_code: &self.sides[1].own_code,
            expect: &expect,
        };
        let mut leads = finder.choose(suspects);
        for lead in leads.iter_mut().filter(|lead| lead.function.name == COLLECTOR) {
            let largest_part = self.name_in_profiles(lead.function);
            lead.explanation.spent_in = if largest_part == COLLECTOR { String::new() } else { largest_part };
        }
        leads
    }

    /// Returns `None` if no function is a regression.
    pub(crate) fn judge(&self) -> Result<Option<Judgement>, Obstacle> {
        // Sides from different times need a history, because the mix of requests changes.
        if !matches!(self.occasion, Occasion::Outlier) && self.history.count_freedom() < FREEDOM_MIN {
            return Err(Obstacle::TooLittleHistory);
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
        Ok(Some(Judgement {
            function,
            measured: self.name_in_profiles(lead.measured.function),
            growth: lead.measured.growth.times(candidate.usage.together() / candidate.column.total()),
            others,
            explanation: lead.explanation.clone(),
            basis: self.describe_basis(&lead.measured),
        }))
    }

    /// A finding links to its function, so the collector as a whole gets the name of its costliest function.
    fn name_in_profiles(&self, function: &Function) -> String {
        let cost = |collector: &&Function| self.sides[1].column.of_all(&collector.paths) as i64;
        let collectors = self.call_paths.list_collectors().filter(|_| function.name == COLLECTOR);
        collectors.max_by_key(cost).unwrap_or(function).name.clone()
    }

    /// States what was measured, and then what was estimated.
    fn describe_basis(&self, suspect: &Suspect<'_>) -> String {
        let [baseline, candidate] = &self.sides;
        let per_pod = |side: &ContrastSide<'_>, samples: f64| samples / side.column.total() * side.usage.per_process;
        let before = per_pod(baseline, baseline.column.of_all(&suspect.function.paths));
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
                format_change(expected / before - 1.0),
                format(expected)
            ),
            false => String::new(),
        };
        let pods = count_nouns(candidate.usage.processes.round().max(1.0), "pod");
        format!("{measured}{estimated} That leaves +{} per pod, with {pods}.", format(after - expected))
    }

    /// Returns the handler that added most by growing alike in all its code, with its growth in samples.
    pub(crate) fn find_doubt(&self) -> Option<(&'a str, Growth)> {
        let least = DOUBT_SHARE * self.sides[1].column.total();
        let background = self.call_paths.list_background();
        let requests = self.grown.iter().filter(|(node, _)| !contains(&background, *node));
        let large =
            requests.filter(|(_, growth)| growth.actual >= DOUBT_FACTOR * growth.expected && growth.excess() >= least);
        let (node, growth) = large.max_by(|left, right| left.1.excess().total_cmp(&right.1.excess()))?;
        Some((self.call_paths.name(*node), *growth))
    }

    /// Estimates how large a regression could have gone unnoticed, as a part of the total. Of the functions that can be judged, three in
    /// four would be reported if they added this much.
    pub(crate) fn estimate_unseen(&self) -> Option<f64> {
        let after = &self.sides[1].column;
        let bar = self.occasion.bar();
        let least = self.count_least(bar);
        let limit = |function| {
            let expectation = self.expect(function);
            let cost = after.of_all(&expectation.judged);
            let rise = || ERRORS * self.estimate_variance(&expectation, cost, 0.0).sqrt();
            // A rise is a part of the mean of both costs, and the bar is a part of the old cost.
            let part = |rise: f64| (rise / (1.0 - rise / 2.0).max(0.1)).max(bar.of_function);
            (least..=after.total() / 2.0).contains(&cost).then(|| (cost * part(rise())).max(least) / after.total())
        };
        Some(quantile(self.list_large(least).filter_map(limit), 0.75)).filter(|limit| *limit > 0.0)
    }

    /// Measures a function's growth in other samples.
    pub(crate) fn measure(&self, function: &str, column: &Column) -> Growth {
        self.call_paths
            .find(function)
            .map(|found| self.expect(found).growth_in(&found.paths, column))
            .unwrap_or_default()
    }

    fn columns(&self) -> [&Column; 2] {
        self.sides.each_ref().map(|side| &side.column)
    }

    fn list_large(&self, least: f64) -> impl Iterator<Item = &'a Function> {
        let cost = |function: &Function| self.sides[1].column.of_all(&function.paths);
        let mut large: Vec<&Function> =
            self.call_paths.functions.iter().filter(|function| cost(function) >= least).collect();
        large.sort_by(|left, right| cost(right).total_cmp(&cost(left)));
        large.into_iter().take(FUNCTIONS_MAX)
    }

    fn expect(&self, function: &Function) -> Expectation {
        // Similar kinds may serve as controls. But their traffic diverges sooner or later, so the sides must be close in time.
        let may_borrow = match self.occasion {
            Occasion::Release { is_close, .. } => is_close,
            // A garbage collector has no traffic of its own.
            Occasion::Comparison { .. } => function.work == Some(RuntimeWork::GarbageCollection),
            _ => false,
        };
        Expectation::new(&function.paths, &self.kinds, self.columns(), may_borrow)
    }

    /// The relative variance of a function of `size` samples. `of_process` is the one that single processes were seen to have.
    fn estimate_variance(&self, expectation: &Expectation, size: f64, of_process: f64) -> f64 {
        let of_process = of_process.max(PROCESS_NOISE.powi(2));
        let of_processes: f64 =
            self.sides.iter().map(|side| of_process / side.usage.processes.max(1.0) + side.of_warm_up).sum();
        // The function and its controls are each counted on both sides, whose lengths can differ.
        let controls = expectation.main_part().map_or(f64::INFINITY, |part| part.controls.cost());
        let growth = self.sides[1].column.total() / self.sides[0].column.total();
        expectation.variance_in(&self.history) + of_processes + (1.0 + growth) / size + (1.0 + 1.0 / growth) / controls
    }

    /// Returns the function as a suspect, or the first objection that applies. Expensive checks come last, because they read the profiles
    /// of single processes.
    fn test(&self, function: &'a Function, bar: Bar, least: f64) -> Result<Suspect<'a>, Objection> {
        let after = &self.sides[1].column;
        let expectation = self.expect(function);
        let growth_in = |column: &Column| expectation.growth_in(&expectation.judged, column);
        let growth @ Growth { actual, expected } = growth_in(after);
        let excess = growth.excess();
        // Paths without controls are assumed to cost exactly what is expected.
        let whole = after.of_all(&function.paths);
        let suspect = Suspect { function, growth: Growth { actual: whole, expected: (whole - excess).max(0.0) } };
        // Few functions can add as much as an early look requires, so chance has fewer tries. And with few samples the noise is that
        // of sampling, which does not have the heavy tails of traffic. One standard error less is then enough.
        let is_large = matches!(self.occasion, Occasion::Release { is_early: false, .. })
            && actual < 4.0 * SAMPLES_MIN
            && excess >= (EARLY.of_total * after.total()).max(EARLY.of_function * expected);
        let is_noise = |of_process: f64| {
            let variance = self.estimate_variance(&expectation, f64::midpoint(actual, expected), of_process);
            growth.rise() < (bar.errors - f64::from(is_large)) * variance.sqrt()
        };
        let of_process = || {
            let rises = |side: &ContrastSide<'_>| {
                Rows::of_levels(side.processes.iter().map(|process| growth_in(process).rise()))
            };
            // The noise of sampling is counted separately.
            Variance::of_process(&self.sides.each_ref().map(rises)).value - self.sides[1].usage.processes / actual
        };
        let shows = |column: &&Column| {
            // The second test is for new functions, which are expected to cost nothing.
            let own = growth_in(column);
            own.rise() >= SHOWN * growth.rise() && own.actual / column.total() * 10.0 >= actual / after.total()
        };
        // Timers and metrics cost the same in a busy and in an idle process, so their share rises when the load falls.
        let per_process = |side: &ContrastSide<'_>| {
            side.column.of_all(&expectation.judged) / side.column.total() * side.usage.per_process
        };
        let is_constant = || {
            (per_process(&self.sides[1]) / per_process(&self.sides[0])).ln().abs() < (actual / expected).ln() / 2.0
                && self.history.is_constant(&expectation.judged)
        };
        // A compiler in the runtime is busy for minutes after a start, and the cost of cold code and caches fades.
        let level = |period: Option<&Column>| period.map_or(0.0, |column| growth_in(column).excess() / column.total());
        let fades = || level(self.periods.last()) < (1.0 - SHOWN) * level(self.periods.first());
        let is_early = matches!(self.occasion, Occasion::Release { is_early: true, .. });
        let processes = &self.sides[1].processes;
        let objections: [(Objection, &dyn Fn() -> bool); 11] = [
            (Objection::TooSmall, &|| excess < least.max(bar.of_function * suspect.growth.expected)),
            (Objection::Replaced, &|| self.is_replaced(&suspect)),
            (Objection::ConstantWork, &is_constant),
            (Objection::UnclearWork, &|| actual - expectation.cost_at_quantile(after, GENEROUS) < excess / 2.0),
            (Objection::NotLasting, &|| !self.periods.iter().all(|period| shows(&period))),
            (Objection::Moved, &|| self.moved.moved_into(function, &expectation.judged, after) > excess / 2.0),
            (Objection::WarmUp, &|| is_early && (origin_of(&function.name) == Origin::Runtime || fades())),
            (Objection::Noise, &|| is_noise(0.0)),
            (Objection::FasterNeighbour, &|| self.has_faster_neighbour(function, actual / expected, DOMINANT)),
            (Objection::OddProcess, &|| processes.iter().filter(shows).count() * 4 < processes.len() * 3),
            (Objection::Noise, &|| is_noise(of_process())),
        ];
        objections.into_iter().find(|(_, applies)| applies()).map_or(Ok(suspect), |(objection, _)| Err(objection))
    }

    /// Whether functions that the baseline clearly lacks have a notable part of the candidate's cost.
    pub(crate) fn has_new_code(&self) -> bool {
        let after = &self.sides[1].column;
        let new_cost: f64 = self.replaced.new.iter().map(|(node, _)| after.of(&self.call_paths.below(*node))).sum();
        new_cost >= NEW_CODE * after.total()
    }

    /// Whether a function is own code that other own code calls. Unlike `main`, it then says where in the program to look.
    pub(crate) fn is_inner_own_code(&self, function: &Function) -> bool {
        let own_code = &self.sides[1].own_code;
        let is_caller = |other: &Function| {
            other.name != function.name && function.paths.iter().any(|path| contains(&other.paths, path.start))
        };
        own_code.contains(function)
            && self.call_paths.functions.iter().any(|other| own_code.contains(other) && is_caller(other))
    }

    /// Whether most of the additional cost is in calls below callees that replace others.
    pub(crate) fn is_replaced(&self, suspect: &Suspect<'_>) -> bool {
        let inside = suspect.function.paths.iter().filter(|path| contains(&self.replaced.paths, path.start));
        suspect.is_mostly_in(&Vec::from_iter(inside.cloned()), self.columns())
    }

    /// Whether other paths have lost most of the additional cost.
    pub(crate) fn has_moved(&self, Suspect { function, growth }: &Suspect<'_>) -> bool {
        self.moved.moved_into(function, &function.paths, &self.sides[1].column) > growth.excess() / 2.0
    }

    /// Whether the function may only seem to have grown by `factor`, because a single function with the `dominant` part of its controls
    /// became faster. That explanation is preferred if the load per process would otherwise have had to fall clearly.
    pub(crate) fn has_faster_neighbour(&self, function: &Function, factor: f64, dominant: f64) -> bool {
        let expectation = self.expect(function);
        let Some(KindPart { cost, controls, .. }) = expectation.main_part() else { return false };
        let [before, after] = self.columns();
        let paths = controls.paths();
        let per_sample = |side: usize| self.sides[side].usage.per_process / self.sides[side].column.total();
        // The load per process changed by this factor if the controls are unchanged, and by `load * factor` if the function is.
        let load = controls.growth(after, 0.5) * per_sample(1) / per_sample(0);
        let is_dominant = |other: &Function| {
            let shared = |paths: &[_]| before.of_all(&intersect(&other.paths, paths));
            before.of_all(&other.paths) >= dominant * controls.cost()
                && shared(&paths) >= dominant * controls.cost()
                && shared(&function.paths) < cost / 2.0
        };
        load < factor.powf(-1.0 / 3.0) && self.call_paths.functions.iter().any(is_dominant)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::recorded_runs::read_runs;

    /// Only the recordings of Go measure CPU time. In the others, the busy machine adds waiting times.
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
                for name in BTreeSet::from_iter(stack.split(';')) {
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
