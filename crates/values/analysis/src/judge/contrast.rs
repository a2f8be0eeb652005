//! Judges whether a function costs more in one set of profiles than in another, for the same work.
//!
//! A function is a regression only if its additional cost passes every test: it is large enough to matter, beyond the noise, lasting,
//! alike in the processes, not moved from elsewhere, and not better explained by its neighbours having become faster.

use std::cell::LazyCell;

use flamelake_model::package::{Origin, is_own_code, origin_of};

use super::call_paths::{CallPaths, Column, Function, intersect};
use super::controls::Expectation;
use super::growth::{Growth, Obstacle, Usage};
use super::kinds::{History, Kind, learn_kinds};
use super::lead::{Suspect, choose_lead};
use super::moved::Shifts;
use super::noise::{Rows, Variance, quantile};
use super::subject::Subject;

/// Each side needs this many samples, and the history this many slices that can be compared with another.
pub(crate) const SAMPLES_MIN: f64 = 500.0;
pub(crate) const FREEDOM_MIN: usize = 4;
/// A function must cost this many standard errors more than expected.
pub(crate) const ERRORS: f64 = 4.0;
/// How much one function's cost differs between processes with the same code, because of machines, neighbours and compilers.
const PROCESS_NOISE: f64 = 0.05;
/// Between generations of machines, it is up to this much. A larger spread is that of one odd process.
const MACHINE_NOISE: f64 = 0.15;
/// Half of the additional cost must remain if the work grew more than this part of the controls did.
const GENEROUS: f64 = 0.8;
/// Each period, and three of four processes, must show this part of the additional cost.
pub(crate) const SHOWN: f64 = 1.0 / 3.0;
pub(crate) const PERIODS: usize = 3;
/// Controls are not independent if one function has this part of their cost.
const DOMINANT: f64 = 0.7;
/// At most this many functions are tested, and this many are named besides the first.
const FUNCTIONS_MAX: usize = 2000;
const OTHERS_MAX: usize = 3;

/// How large a growth must be. The less is known, and the more often it is looked for, the higher the bar.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Bar {
    /// As parts of the candidate's total, and of the function's expected cost.
    of_total: f64,
    of_function: f64,
    /// In standard errors.
    errors: f64,
    /// Whether similar kinds may serve as controls. Sooner or later their traffic parts, so the sides must be close in time.
    pub(crate) may_borrow: bool,
}

impl Bar {
    /// For the first hour of a release.
    pub(crate) const RELEASE: Self = Self { of_total: 0.0, of_function: 0.15, errors: ERRORS, may_borrow: true };
    /// For the first minutes of a release, in which it may still warm up.
    pub(crate) const EARLY: Self = Self { of_total: 0.06, of_function: 0.5, errors: ERRORS, may_borrow: true };
    /// For a moment at which nothing else is known to have happened.
    pub(crate) const STEP: Self = Self { of_total: 0.015, of_function: 0.5, errors: 6.0, may_borrow: false };
    /// For two sides without a release between them, which are compared only once.
    pub(crate) const SIDES: Self = Self { of_total: 0.015, of_function: 0.4, errors: ERRORS, may_borrow: false };
    /// For one process against its peers, whose mix of requests may differ.
    pub(crate) const OUTLIER: Self = Self { of_total: 0.1, of_function: 1.5, errors: ERRORS, may_borrow: false };
}

/// A regression that a contrast has found.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Judgement {
    /// The function that explains it best.
    pub(crate) function: String,
    /// In stored amounts per second.
    pub(crate) growth: Growth,
    /// Further functions that cost more.
    pub(crate) others: Vec<String>,
}

/// Columns that are read only if a function is suspect.
type LazyColumns<'a> = LazyCell<Vec<Column>, Box<dyn FnOnce() -> Vec<Column> + 'a>>;

/// The baseline or the candidate.
pub(crate) struct Side<'a> {
    column: Column,
    usage: Usage,
    /// The relative variance that processes add while they warm up.
    of_warm_up: f64,
    /// Some single processes, or none.
    processes: LazyColumns<'a>,
}

impl<'a> Side<'a> {
    pub(crate) fn new(
        column: Column,
        usage: Usage,
        of_warm_up: f64,
        processes: impl FnOnce() -> Vec<Column> + 'a,
    ) -> Self {
        Self { column, usage, of_warm_up, processes: LazyCell::new(Box::new(processes)) }
    }
}

/// The evidence about two sides.
pub(crate) struct Contrast<'a> {
    call_paths: &'a CallPaths,
    sides: [Side<'a>; 2],
    /// The candidate's time in equal parts.
    periods: Vec<Column>,
    history: History<'a>,
    pub(crate) kinds: Vec<Kind>,
    shifts: Shifts,
    bar: Bar,
    /// The smallest number of additional samples that matters.
    least: f64,
}

impl<'a> Contrast<'a> {
    /// `slices` are the candidate's, in the order of time.
    pub(crate) fn new(
        call_paths: &'a CallPaths,
        subject: Subject,
        sides: [Side<'a>; 2],
        slices: &[&Column],
        history: History<'a>,
        bar: Bar,
    ) -> Self {
        let (count, length) = (PERIODS.min(slices.len()), slices.len());
        let period = |at: usize| Column::sum(slices[length * at / count..length * (at + 1) / count].iter().copied());
        let periods = (0..count).map(period).collect();
        let kinds = learn_kinds(call_paths, &history);
        let shifts = Shifts::new(call_paths, &kinds, sides.each_ref().map(|side| &side.column));
        let share = bar.of_total.max(subject.share_min()).max(subject.rate_min() / sides[1].usage.together());
        Self { least: share * sides[1].column.total(), call_paths, sides, periods, history, kinds, shifts, bar }
    }

    /// Sides from different times need a history, because the mix of requests changes.
    pub(crate) fn check_history(&self) -> Result<(), Obstacle> {
        if self.history.count_freedom() < FREEDOM_MIN { Err(Obstacle::TooLittleHistory) } else { Ok(()) }
    }

    /// Returns `None` if no function is a regression.
    pub(crate) fn judge(&self) -> Result<Option<Judgement>, Obstacle> {
        if self.columns().iter().any(|side| side.total() < SAMPLES_MIN) {
            return Err(Obstacle::TooFewSamples);
        }
        if self.shifts.vanished > 0.5 {
            return Err(Obstacle::OtherNames);
        }
        let mut grown: Vec<_> =
            self.list_large().filter_map(|function| Some((function, self.test(function)?))).collect();
        let mut named: Vec<Suspect<'_>> = Vec::new();
        while named.len() <= OTHERS_MAX
            && let Some(at) = choose_lead(&grown.iter().map(|(_, suspect)| *suspect).collect::<Vec<_>>())
        {
            let (function, suspect) = self.find_own_caller(grown[at], &grown).unwrap_or(grown[at]);
            named.extend([suspect, grown[at].1]);
            named.dedup_by_key(|suspect| suspect.name);
            grown.retain(|(other, _)| intersect(&other.paths, &function.paths).is_empty());
        }
        Ok(named.split_first().map(|(lead, others)| Judgement {
            function: lead.name.to_owned(),
            growth: lead.growth.times(self.total() / self.sides[1].column.total()),
            others: others.iter().map(|other| other.name.to_owned()).collect(),
        }))
    }

    /// The stored amount per second of the whole candidate.
    pub(crate) fn total(&self) -> f64 {
        self.sides[1].usage.together()
    }

    /// The part of the total that a function must add to be reported, for three in four of those that can be judged.
    pub(crate) fn estimate_unseen(&self) -> Option<f64> {
        let after = &self.sides[1].column;
        let limit = |function| {
            let expectation = self.expect(function);
            let cost = Some(after.of_all(&expectation.judged))
                .filter(|cost| *cost >= self.least && cost * 2.0 <= after.total())?;
            let rise = ERRORS * self.estimate_variance(&expectation, cost, 0.0).sqrt();
            Some(
                (cost * (rise / (1.0 - rise / 2.0).max(0.1)).max(self.bar.of_function)).max(self.least) / after.total(),
            )
        };
        Some(quantile(self.list_large().filter_map(limit), 0.75)).filter(|limit| *limit > 0.0)
    }

    /// Measures a function's growth in other samples.
    pub(crate) fn measure(&self, function: &str, column: &Column) -> Growth {
        self.call_paths.find(function).map(|it| self.expect(it).growth_in(&it.paths, column)).unwrap_or_default()
    }

    /// The part of the candidate's total by which a function exceeds its expected cost, without cost that has only moved. It is `None` if
    /// the history cannot speak for most of the function.
    pub(crate) fn measure_unexplained(&self, function: &str) -> Option<f64> {
        let (function, after) = (self.call_paths.find(function)?, &self.sides[1].column);
        let expectation = self.expect(function);
        let is_judged = after.of_all(&expectation.judged) * 2.0 >= after.of_all(&function.paths);
        let moved = self.shifts.moved_into(self.call_paths, function, &expectation.judged, after);
        is_judged.then(|| (expectation.growth_in(&function.paths, after).excess() - moved) / after.total())
    }

    fn columns(&self) -> [&Column; 2] {
        self.sides.each_ref().map(|side| &side.column)
    }

    fn list_large(&self) -> impl Iterator<Item = &'a Function> {
        let cost = |function: &Function| self.sides[1].column.of_all(&function.paths);
        let mut large: Vec<&Function> = self.call_paths.functions.iter().filter(|it| cost(it) >= self.least).collect();
        large.sort_by(|left, right| cost(right).total_cmp(&cost(left)));
        large.into_iter().take(FUNCTIONS_MAX)
    }

    fn expect(&self, function: &Function) -> Expectation {
        Expectation::new(&function.paths, &self.kinds, self.columns(), self.bar.may_borrow)
    }

    /// The relative variance of a function of `size` samples. `of_process` is the one that single processes were seen to have.
    fn estimate_variance(&self, expectation: &Expectation, size: f64, of_process: f64) -> f64 {
        let of_process = of_process.max(PROCESS_NOISE.powi(2));
        let of_processes: f64 =
            self.sides.iter().map(|it| of_process / it.usage.processes.max(1.0) + it.of_warm_up).sum();
        // The function and its controls are each counted on both sides, whose lengths can differ.
        let controls = expectation.main_part().map_or(f64::INFINITY, |(_, controls)| controls.cost());
        let growth = self.sides[1].column.total() / self.sides[0].column.total();
        expectation.variance_in(&self.history) + of_processes + (1.0 + growth) / size + (1.0 + 1.0 / growth) / controls
    }

    /// Returns the function as a suspect if it passes all tests.
    fn test(&self, function: &'a Function) -> Option<Suspect<'a>> {
        let (after, expectation) = (&self.sides[1].column, self.expect(function));
        let growth_in = |column: &Column| expectation.growth_in(&expectation.judged, column);
        let growth @ Growth { actual, expected } = growth_in(after);
        // Few functions are large enough to add this much, so chance has fewer tries. With few samples, much of the noise is that of
        // sampling, which does not have the heavy tails of traffic.
        let is_large = self.bar == Bar::RELEASE
            && actual < 4.0 * SAMPLES_MIN
            && growth.excess() >= (Bar::EARLY.of_total * after.total()).max(Bar::EARLY.of_function * expected);
        let errors = self.bar.errors - f64::from(is_large);
        let is_beyond_noise = |of_process: f64| {
            growth.rise()
                >= errors * self.estimate_variance(&expectation, f64::midpoint(actual, expected), of_process).sqrt()
        };
        let of_process = || {
            let rises = |side: &Side<'_>| Rows::of_levels(side.processes.iter().map(|it| growth_in(it).rise()));
            // The noise of sampling is counted separately.
            Variance::of_process(&self.sides.each_ref().map(rises)).value - self.sides[1].usage.processes / actual
        };
        let shows = |column: &&Column| {
            // The second test is for new functions, which are expected to cost nothing.
            let own = growth_in(column);
            own.rise() >= SHOWN * growth.rise() && own.actual / column.total() * 10.0 >= actual / after.total()
        };
        // Timers and metrics cost the same in a busy and in an idle process, so their share rises when the load falls.
        let per_process = self
            .sides
            .each_ref()
            .map(|it| it.column.of_all(&expectation.judged) / it.column.total() * it.usage.per_process);
        let is_constant = (per_process[1] / per_process[0]).ln().abs() < (actual / expected).ln() / 2.0
            && self.history.is_constant(&expectation.judged);
        let whole = Growth {
            actual: after.of_all(&function.paths),
            expected: (after.of_all(&function.paths) - growth.excess()).max(0.0),
        };
        // A compiler in the runtime is busy for minutes after a start, and the cost of cold code and caches fades.
        let [first, last] = [self.periods.first(), self.periods.last()]
            .map(|it| move || it.map_or(0.0, |it| growth_in(it).excess() / it.total()));
        let is_warm_up = || {
            Bar { may_borrow: true, ..self.bar } == Bar::EARLY
                && (origin_of(&function.name) == Origin::Runtime || last() < (1.0 - SHOWN) * first())
        };
        let has_grown = !is_constant
            && growth.excess() >= self.least.max(self.bar.of_function * whole.expected)
            && actual - expectation.cost_in(after, GENEROUS) >= growth.excess() / 2.0
            && self.periods.iter().all(|period| shows(&period))
            && self.shifts.moved_into(self.call_paths, function, &expectation.judged, after) <= growth.excess() / 2.0
            && !is_warm_up()
            && is_beyond_noise(0.0)
            && !self.have_controls_sped_up(function, &expectation, actual / expected)
            && self.sides[1].processes.iter().filter(shows).count() * 4 >= self.sides[1].processes.len() * 3
            && is_beyond_noise(of_process().min(MACHINE_NOISE.powi(2)));
        has_grown.then(|| Suspect { name: &function.name, depth: function.depth, growth: whole })
    }

    /// If the controls are in effect one function, it may have become faster instead. Then the more plausible load decides.
    fn have_controls_sped_up(&self, function: &Function, expectation: &Expectation, factor: f64) -> bool {
        let Some((cost, controls)) = expectation.main_part() else { return false };
        let ([before, after], paths) = (self.columns(), controls.paths());
        let per_sample = |side: usize| self.sides[side].usage.per_process / self.sides[side].column.total();
        // The load per process changed by this factor if the controls are unchanged, and by `load * factor` if the function is.
        let load = controls.growth(after, 0.5) * per_sample(1) / per_sample(0);
        let is_dominant = |other: &Function| {
            let shared = |paths: &[_]| before.of_all(&intersect(&other.paths, paths));
            before.of_all(&other.paths) >= DOMINANT * controls.cost()
                && shared(&paths) >= DOMINANT * controls.cost()
                && shared(&function.paths) < cost / 2.0
        };
        load < factor.powf(-1.0 / 3.0) && self.call_paths.functions.iter().any(is_dominant)
    }

    /// A library function is slow because of how it is used. So its nearest caller in the service's own code leads, if it is not much
    /// larger.
    fn find_own_caller(
        &self,
        (function, suspect): (&Function, Suspect<'_>),
        grown: &[(&'a Function, Suspect<'a>)],
    ) -> Option<(&'a Function, Suspect<'a>)> {
        let after = &self.sides[1].column;
        let is_caller = |(other, its): &&(&Function, Suspect<'_>)| {
            is_own_code(its.name)
                && its.excess() >= 0.8 * suspect.excess()
                && its.growth.expected <= 3.0 * its.excess()
                && after.of_all(&intersect(&other.paths, &function.paths)) >= 0.8 * suspect.excess()
        };
        let callers = grown.iter().filter(|_| !is_own_code(suspect.name)).filter(is_caller);
        callers.max_by_key(|(_, its)| its.depth).copied()
    }
}
