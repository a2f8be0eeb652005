//! Judges whether a release made a function more expensive for the same work.
//!
//! A function is a regression only if its additional cost passes every test: it is large enough to matter, beyond the noise, lasting,
//! alike in the processes, not moved from elsewhere, and not better explained by its neighbours having become faster.

use flamelake_model::common_divisor;
use flamelake_model::tree::Tree;

use super::fleet::Usage;
use super::kinds::{History, Kind, learn_kinds};
use super::lead::{Suspect, choose_lead};
use super::moved::Shifts;
use super::release::Obstacle;
use super::skeleton::{Column, Function, Skeleton, intersect};
use super::subject::Subject;
use super::witnesses::Expectation;
use crate::amount::format_reading;
use crate::percent::format_change;
use flamelake_model::package::is_own_code;

/// Each side needs this many samples, and the history this many slices that can be compared with another.
const SAMPLES_MIN: f64 = 500.0;
const FREEDOM_MIN: usize = 4;
/// A function must cost this much more than expected, and this many standard errors.
const RELATIVE_MIN: f64 = 0.15;
const ERRORS: f64 = 4.0;
/// How much one function's cost differs between processes with the same code, because of machines, neighbours and compilers.
const PROCESS_NOISE: f64 = 0.05;
/// Half of the additional cost must remain if the work grew more than this part of the witnesses did.
const GENEROUS: f64 = 0.8;
/// Each period, and three of four processes, must show this part of the additional cost.
const SHOWN: f64 = 1.0 / 3.0;
/// Witnesses are not independent if one function has this part of their cost.
const DOMINANT: f64 = 0.7;
/// At most this many functions are tested, and this many are named besides the first.
const FUNCTIONS_MAX: usize = 2000;
const OTHERS_MAX: usize = 3;

/// How much more a function costs for the same work.
#[derive(Clone, Debug, PartialEq)]
pub struct Growth {
    /// The function.
    pub function: String,
    /// The additional cost as a part of its expected cost, or `None` if the function is new.
    pub relative: Option<f64>,
    /// The additional cost as a part of the release's total.
    pub share: f64,
}

impl Growth {
    /// States the growth as the rest of a sentence that begins with the function. `together` is the stored amount per second of the whole
    /// release.
    pub fn describe(&self, subject: Subject, together: f64) -> String {
        let (amount, unit) = subject.to_rate(self.share * together);
        let (amount, verb) =
            (format_reading(amount, unit), if subject == Subject::Cpu { "costs" } else { "allocates" });
        match self.relative {
            None => format!("is new and {verb} {amount}"),
            Some(relative) if relative >= 2.0 => {
                format!("{verb} {:.1} times as much for the same work, +{amount}", 1.0 + relative)
            }
            Some(relative) => {
                let percent = format_change(relative);
                format!("{verb} {} more for the same work, +{amount}", percent.trim_start_matches('+'))
            }
        }
    }
}

/// The result of a trial.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Judgement {
    /// The function that best explains the regression, or `None` if the release passes.
    pub lead: Option<Growth>,
    /// Further functions that cost more.
    pub others: Vec<String>,
}

/// The evidence about one release. Create it from both sides of a [`ReleasePlan`](super::ReleasePlan), and then add the plan's other parts.
#[derive(Debug)]
pub struct Trial {
    subject: Subject,
    usage: [Usage; 2],
    skeleton: Skeleton,
    /// The stored value of one sample. All columns count samples.
    sample: f64,
    sides: [Column; 2],
    history: History,
    periods: Vec<Column>,
    processes: Vec<Column>,
}

impl Trial {
    /// Begins a trial with the trees of the version before and of the release.
    pub fn new(subject: Subject, trees: [&Tree; 2], usage: [Usage; 2]) -> Result<Self, Obstacle> {
        let skeleton = Skeleton::new(trees);
        let sample = trees.map(|tree| estimate_sample(tree, subject)).into_iter().fold(1.0, f64::max);
        let sides = trees.map(|tree| skeleton.lay_over(tree, sample));
        if sides.iter().any(|side| side.total() < SAMPLES_MIN) {
            return Err(Obstacle::TooFewSamples);
        }
        let (history, periods, processes) = Default::default();
        Ok(Self { subject, usage, skeleton, sample, sides, history, periods, processes })
    }

    /// Adds a slice of the history. `is_first` says that it begins another list of the plan.
    pub fn add_slice(&mut self, tree: &Tree, is_first: bool) {
        let History { columns, runs } = &mut self.history;
        if is_first || runs.is_empty() {
            runs.push(columns.len()..columns.len());
        }
        if let Some(run) = runs.last_mut().filter(|_| !tree.is_empty()) {
            columns.push(self.skeleton.lay_over(tree, self.sample));
            run.end += 1;
        }
    }

    /// Adds one of the plan's periods.
    pub fn add_period(&mut self, tree: &Tree) {
        self.periods.push(self.skeleton.lay_over(tree, self.sample));
    }

    /// Adds one of the plan's processes.
    pub fn add_process(&mut self, tree: &Tree) {
        self.processes.extend(Some(self.skeleton.lay_over(tree, self.sample)).filter(|column| column.total() > 0.0));
    }

    /// Judges the release.
    pub fn judge(&self) -> Result<Judgement, Obstacle> {
        if self.history.count_freedom() < FREEDOM_MIN || self.periods.iter().any(|period| period.total() == 0.0) {
            return Err(Obstacle::TooFewSamples);
        }
        let kinds = learn_kinds(&self.skeleton, &self.history);
        let shifts = Shifts::new(&self.skeleton, &kinds, &self.sides);
        if shifts.vanished > 0.5 {
            return Err(Obstacle::OtherNames);
        }
        let after = &self.sides[1];
        let share_min = self.subject.share_min().max(self.subject.rate_min() / self.usage[1].together());
        let least = share_min * after.total();
        let mut large: Vec<&Function> =
            self.skeleton.functions.iter().filter(|it| after.of_all(&it.paths) >= least).collect();
        large.sort_by(|left, right| after.of_all(&right.paths).total_cmp(&after.of_all(&left.paths)));
        let test = |function| Some((function, self.test(function, &kinds, &shifts, least)?));
        let mut guilty: Vec<(&Function, Suspect<'_>)> =
            large.into_iter().take(FUNCTIONS_MAX).filter_map(test).collect();
        let mut judgement = Judgement::default();
        while judgement.others.len() < OTHERS_MAX
            && let Some(at) = choose_lead(&guilty.iter().map(|(_, suspect)| *suspect).collect::<Vec<_>>())
        {
            let (function, suspect) = self.find_own_caller(guilty[at], &guilty).unwrap_or(guilty[at]);
            match judgement.lead {
                None => judgement.lead = Some(to_growth(&suspect, after)),
                Some(_) => judgement.others.push(suspect.name.to_owned()),
            }
            if suspect.name != guilty[at].1.name {
                judgement.others.push(guilty[at].1.name.to_owned());
            }
            guilty.retain(|(other, _)| intersect(&other.paths, &function.paths).is_empty());
        }
        Ok(judgement)
    }

    /// Measures how much more a function costs in later profiles than the version before the release would. The share is 0 if most of
    /// the release's additional cost has gone. Returns `None` if there are too few samples.
    pub fn measure(&self, function: &str, later: &Tree) -> Option<Growth> {
        let column = Some(self.skeleton.lay_over(later, self.sample)).filter(|column| column.total() >= SAMPLES_MIN)?;
        let (function, kinds) = (self.skeleton.find(function)?, learn_kinds(&self.skeleton, &self.history));
        let expectation = self.expect(function, &kinds);
        let [now, then] = [&column, &self.sides[1]].map(|column| to_suspect(function, &expectation, column));
        let growth = to_growth(&now, &column);
        let is_gone = now.excess() / now.actual.max(1.0) < SHOWN * then.excess() / then.actual.max(1.0)
            || growth.share < SHOWN * SHOWN * self.subject.share_min();
        Some(if is_gone { Growth { share: 0.0, ..growth } } else { growth })
    }

    /// Returns, for each function, the part of the release's total by which it exceeds its expected cost, without cost that has only moved.
    /// It is `None` if the history cannot speak for most of the function.
    pub fn measure_unexplained(&self, functions: &[&str]) -> Vec<Option<f64>> {
        let (after, kinds) = (&self.sides[1], learn_kinds(&self.skeleton, &self.history));
        let shifts = Shifts::new(&self.skeleton, &kinds, &self.sides);
        let measure = |name: &&str| {
            let function = self.skeleton.find(name)?;
            let expectation = self.expect(function, &kinds);
            let is_judged = after.of_all(&expectation.judged) * 2.0 >= after.of_all(&function.paths);
            let moved = shifts.moved_into(&self.skeleton, function, &expectation.judged, after);
            is_judged.then(|| (to_suspect(function, &expectation, after).excess() - moved) / after.total())
        };
        functions.iter().map(measure).collect()
    }

    /// What the trial measures, and the stored amount per second of the whole release.
    pub fn scale(&self) -> (Subject, f64) {
        (self.subject, self.usage[1].together())
    }

    fn expect(&self, function: &Function, kinds: &[Kind]) -> Expectation {
        Expectation::new(&function.paths, kinds, &self.sides, self.skeleton.count_nodes())
    }

    /// Returns the function as a suspect if it passes all tests. `least` is the smallest additional cost that matters.
    fn test<'a>(&self, function: &'a Function, kinds: &[Kind], shifts: &Shifts, least: f64) -> Option<Suspect<'a>> {
        let (after, expectation) = (&self.sides[1], self.expect(function, kinds));
        let (actual, expected) = (after.of_all(&expectation.judged), expectation.cost_in(after, 0.5));
        let (excess, size) = (actual - expected, f64::midpoint(actual, expected));
        let is_beyond_noise = || {
            let of_processes: f64 = self.usage.iter().map(|side| PROCESS_NOISE.powi(2) / side.processes.max(1.0)).sum();
            // The function and its witnesses are each counted on both sides, whose lengths can differ.
            let witnesses = expectation.main_testimony().map_or(f64::INFINITY, |(_, witnesses)| witnesses.cost());
            let growth = after.total() / self.sides[0].total();
            let of_samples = (1.0 + growth) / size + (1.0 + 1.0 / growth) / witnesses;
            excess >= ERRORS * size * (expectation.variance_in(&self.history) + of_processes + of_samples).sqrt()
        };
        let shows = |column: &&Column| {
            let own = column.of_all(&expectation.judged);
            let (due, share) = (expectation.cost_in(column, 0.5), own / column.total());
            // The second test is for new functions, which are expected to cost nothing.
            own - due >= SHOWN * excess / size * f64::midpoint(own, due) && share * 10.0 >= actual / after.total()
        };
        let is_guilty = excess >= least.max(RELATIVE_MIN * expected)
            && actual - expectation.cost_in(after, GENEROUS) >= excess / 2.0
            && self.periods.iter().all(|period| shows(&period))
            && self.processes.iter().filter(shows).count() * 4 >= self.processes.len() * 3
            && shifts.moved_into(&self.skeleton, function, &expectation.judged, after) <= excess / 2.0
            && is_beyond_noise()
            && !self.have_witnesses_sped_up(function, &expectation, actual / expected);
        is_guilty.then(|| to_suspect(function, &expectation, after))
    }

    /// If the witnesses are in effect one function, it may have become faster instead. Then the more plausible load decides.
    fn have_witnesses_sped_up(&self, function: &Function, expectation: &Expectation, factor: f64) -> bool {
        let Some((cost, witnesses)) = expectation.main_testimony() else { return false };
        let ([before, after], paths) = (&self.sides, witnesses.paths());
        let per_sample = |side: usize| self.usage[side].per_process / self.sides[side].total();
        // The load per process changed by this factor if the witnesses are unchanged, and by `load * factor` if the function is.
        let load = witnesses.growth(after, 0.5) * per_sample(1) / per_sample(0);
        let is_dominant = |other: &Function| {
            let shared = |paths: &[_]| before.of_all(&intersect(&other.paths, paths));
            before.of_all(&other.paths) >= DOMINANT * witnesses.cost()
                && shared(&paths) >= DOMINANT * witnesses.cost()
                && shared(&function.paths) < cost / 2.0
        };
        load < factor.powf(-1.0 / 3.0) && self.skeleton.functions.iter().any(is_dominant)
    }

    /// A library function is slow because of how it is used. So its nearest caller in the service's own code leads, if it is not much
    /// larger.
    fn find_own_caller<'a>(
        &self,
        (function, suspect): (&Function, Suspect<'_>),
        guilty: &[(&'a Function, Suspect<'a>)],
    ) -> Option<(&'a Function, Suspect<'a>)> {
        let after = &self.sides[1];
        let is_caller = |(other, its): &&(&Function, Suspect<'_>)| {
            is_own_code(its.name)
                && its.excess() >= 0.8 * suspect.excess()
                && its.expected <= 3.0 * its.excess()
                && after.of_all(&intersect(&other.paths, &function.paths)) >= 0.8 * suspect.excess()
        };
        let callers = guilty.iter().filter(|_| !is_own_code(suspect.name)).filter(is_caller);
        callers.max_by_key(|(_, its)| its.depth).copied()
    }
}

/// Paths that cannot be judged are taken to cost what they should.
fn to_suspect<'a>(function: &'a Function, expectation: &Expectation, column: &Column) -> Suspect<'a> {
    let (actual, judged) = (column.of_all(&function.paths), column.of_all(&expectation.judged));
    let expected = actual - judged + expectation.cost_in(column, 0.5);
    Suspect { name: &function.name, depth: function.depth, actual, expected }
}

fn to_growth(suspect: &Suspect<'_>, after: &Column) -> Growth {
    let is_new = suspect.expected * 100.0 < suspect.actual;
    Growth {
        function: suspect.name.to_owned(),
        relative: (!is_new).then(|| suspect.excess() / suspect.expected),
        share: suspect.excess() / after.total(),
    }
}

/// Profiles store time or bytes, but their noise depends on the number of samples. All values are usually multiples of one sample.
fn estimate_sample(tree: &Tree, subject: Subject) -> f64 {
    let values = || tree.iter().map(|(_, _, value)| value).filter(|value| *value > 0);
    let (common, smallest) = (common_divisor(values()) as f64, values().min().unwrap_or(1) as f64);
    let usual = subject.usual_sample();
    // With few stacks, the common divisor can be many samples by chance. No profiler in use samples less often than ten times a second.
    if common >= usual / 100.0 { common.min(10.0 * usual) } else { smallest.clamp(usual / 10.0, usual) }
}
