//! The control: a rise is a fault only if it clearly exceeds the growth of the work.

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_readings::topic::ProfileCategory;

use super::cause::{Cause, Chain};
use super::grid::{Grid, Pod};
use super::harm::HarmSigns;
use super::minutes::{highest, is_most, list_known, lowest};
use super::queue::Threads;
use super::rise::{Reference, Rise};
use super::stacks::{CallTree, FunctionId, PodIntervalStacks, Sides};
use super::suspicion::{History, RisenFunction, Suspicion};
use super::verdict::{Baseline, Symptom, Verdict};
use super::work::{MainKind, Work, keep_serving_stacks, list_votes};
use super::{AS_NEW, CLEAR, MOST, NOTABLE, RECENT, RISE, STEADY, find_least_change};
use crate::fading::is_fading_since_onset;

/// For this many minutes, the runtime of a new process loads and compiles code.
const STARTING: usize = 10;
/// One pod can have this many faults in one kind of measurement.
const CAUSES_MAX: usize = 3;

/// Judges a suspicion by the `stacks` of its baseline and of its last minutes. `history` may be that of the `main` kind.
pub fn judge(
    history: &History,
    main: MainKind<'_>,
    suspicion: &Suspicion,
    stacks: &[PodIntervalStacks; 2],
) -> Vec<Verdict> {
    let (tree, mut sides) = CallTree::join(stacks);
    let votes = list_votes(&tree, &keep_serving_stacks(&tree, &sides));
    let trial = Trial {
        grid: &history.today,
        pod: &history.today.pods[&suspicion.now.pod],
        suspicion,
        tree: &tree,
        work: Work::measure(history, main, suspicion, &votes),
    };
    let threads = Threads::new(&trial.grid.measure, &tree, &sides, &trial.work);
    let mut queue = threads.as_ref().and_then(|threads| threads.find_queue(suspicion, trial.work.allowance()));
    if let Some(threads) = threads.filter(|threads| queue.is_some() || !trial.is_wait() && threads.explain_helpers()) {
        sides = threads.drop_helpers();
    } else if (trial.is_wait() || trial.is_young()) && stacks.iter().any(|interval| !interval.own.is_empty()) {
        // A new idle thread is not a wait, and a runtime that warms up is not a fault.
        sides = tree.keep_stacks(&sides, |function| tree.is_own(function));
    }
    let jobs = trial.list_usual_jobs(&sides);
    sides = tree.drop_stacks(&sides, |function| jobs.contains(&function));

    let mut verdicts = Vec::new();
    for round in 0..CAUSES_MAX {
        let Some((function, verdict)) = Round::new(&trial, &sides).find_cause(queue.take()) else { break };
        let waiting = verdict.as_ref().and_then(|it| tree.by_name.get(it.cause.queue.as_ref()?).copied());
        // What else has grown outside the own code is usually an effect of the first cause.
        verdicts.extend(verdict.filter(|verdict| round == 0 || verdict.cause.is_own));
        sides = tree.drop_stacks(&sides, |other| other == function || Some(other) == waiting);
    }
    if verdicts.is_empty() {
        verdicts.extend(trial.describe_higher_total(&votes));
    }
    verdicts.retain(|verdict| verdict.kind().is_fault() || trial.work.is_measured_here);
    for verdict in &mut verdicts {
        verdict.is_spike = history.lasting < RECENT;
        verdict.usual_jobs = jobs.iter().map(|job| tree.name(*job).to_owned()).collect();
    }
    verdicts
}

/// A suspicion with its stacks.
struct Trial<'a> {
    grid: &'a Grid,
    pod: &'a Pod,
    suspicion: &'a Suspicion,
    tree: &'a CallTree,
    work: Work<'a>,
}

/// The search for one cause, in the stacks that earlier causes have left.
struct Round<'a> {
    trial: &'a Trial<'a>,
    sides: &'a Sides,
    /// The cost of each function with its callees, in the baseline and in the last minutes.
    before: Vec<f64>,
    now: Vec<f64>,
}

impl<'a> Round<'a> {
    fn new(trial: &'a Trial<'a>, sides: &'a Sides) -> Self {
        Self { trial, sides, before: trial.tree.add_up(&sides.before), now: trial.tree.add_up(&sides.now) }
    }

    /// Returns the function that the largest excess is named after, and its verdict if it deserves one. A `queue` comes before
    /// any other excess.
    fn find_cause(&self, queue: Option<(FunctionId, &'a RisenFunction)>) -> Option<(FunctionId, Option<Verdict>)> {
        let Trial { tree, work, .. } = self.trial;
        let (culprit, risen) = queue.or_else(|| self.find_culprit().filter(|_| !self.has_only_moved()))?;
        let of_culprit = tree.keep_stacks(self.sides, |function| function == culprit);
        let chain = Chain::follow(tree, &of_culprit.subtract(work.allowance()));
        let signs = HarmSigns::new(self.trial.pod, risen.rise.onset, queue.is_some());
        // An excess that is spread over all code may be more work, unless the work is known, or memory or threads pile up.
        let piles_up = self.trial.grid.is_state && signs.keeps_climbing();
        let is_clear = self.trial.is_work_known() || chain.has_hot_spot() || piles_up || queue.is_some();
        let (function, cause) = chain.name_cause().filter(|_| is_clear)?;

        let (symptom, function, cause) = match self.find_busier_handler(&chain, &risen.rise) {
            Some(handler) => (Symptom::BusierHandler, handler, Cause::from_own_function(tree.name(handler))),
            None if queue.is_none() && self.is_idle_thread(&chain, function) => return Some((function, None)),
            None if self.trial.is_warming_up(risen) => (Symptom::WarmUp, function, cause),
            None if risen.rise.reference == Reference::Climb => (Symptom::Climb, function, cause),
            None => match self.trial.is_wait().then(|| chain.find_holder(&of_culprit, work.allowance())).flatten() {
                Some((holder, cause)) => (Symptom::Rise, holder, cause),
                None => (Symptom::Rise, function, cause),
            },
        };
        // The function has grown below this caller, but has lost more below others.
        if self.now[function] <= self.before[function] {
            return Some((function, None));
        }
        let mut verdict = self.trial.describe(symptom, risen);
        let grid = self.trial.grid;
        if let Some(costs) = grid.list_highest_costs(&cause.function).or_else(|| grid.list_highest_costs(&risen.name)) {
            verdict.chart = grid.draw(&costs, risen.rise.onset);
        }
        let cause = tree.add_path(cause, self.sides);
        let verdict = Verdict { cause, before: self.before[function], now: self.now[function], ..verdict };
        Some((function, Some(Verdict { harm: signs.find_harm(&verdict), ..verdict })))
    }

    /// Finds the risen function that has outgrown the work by the largest amount.
    fn find_culprit(&self) -> Option<(FunctionId, &'a RisenFunction)> {
        let Trial { tree, suspicion, .. } = self.trial;
        let work = self.trial.work.allowance();
        let least = self.trial.find_least_excess();
        let excess = |function: FunctionId| self.now[function] - work * self.before[function];
        let risen = suspicion.functions.iter().filter_map(|risen| Some((*tree.by_name.get(&risen.name)?, risen)));
        risen
            // Code does not grow evenly with the work, so the margin grows with it.
            .filter(|(function, risen)| self.outgrows(*function, &risen.rise, work * work))
            // The mean must not rest on one burst, so even the lowest recent minute needs most of the excess.
            .filter(|(function, risen)| excess(*function) >= least && risen.rise.excess() >= MOST * least)
            .max_by(|left, right| excess(left.0).total_cmp(&excess(right.0)))
    }

    fn outgrows(&self, function: FunctionId, rise: &Rise, work: f64) -> bool {
        self.now[function] >= self.trial.find_margin(function, rise) * work * self.before[function]
    }

    /// Whether other functions have lost what the culprit has gained, as when a release renames code. Within one pod, the code is the same.
    fn has_only_moved(&self) -> bool {
        let Trial { suspicion, work, .. } = self.trial;
        let [before, now] = self.sides.add_up();
        suspicion.before.pod != suspicion.now.pod && now - work.factor * before < self.trial.find_least_excess() / 2.0
    }

    /// Finds the handler of a chain, if nothing in it has outgrown the handler's own work. A handler is the outermost own function that does
    /// not wrap most of the own code's running time.
    fn find_busier_handler(&self, chain: &Chain<'_>, rise: &Rise) -> Option<FunctionId> {
        let Trial { tree, work, grid, .. } = self.trial;
        let [of_own_code, _] = tree.keep_stacks(self.sides, |function| tree.is_own(function)).add_up();
        let is_wrapper = |function: FunctionId| work.is_measured_here && self.before[function] > MOST * of_own_code;
        let depth = chain.functions.iter().position(|function| tree.is_own(*function) && !is_wrapper(*function))?;
        let handler = chain.functions[depth];
        if grid.is_state || self.now[handler] >= AS_NEW * work.allowance() * self.before[handler] {
            return None;
        }
        let own_work = work.measure_handler(tree, self.sides, handler);
        chain.functions[depth..].iter().all(|function| !self.outgrows(*function, rise, own_work)).then_some(handler)
    }

    fn is_in_requests(&self, chain: &Chain<'_>) -> bool {
        chain.functions.iter().any(|function| FrameKind::RequestEntry.includes(self.trial.tree.name(*function)))
    }

    /// Whether a thread only waits for work, as an acceptor or a worker of a pool does. Such a wait is outside of requests, and is not new.
    fn is_idle_thread(&self, chain: &Chain<'_>, function: FunctionId) -> bool {
        let Trial { tree, work, grid, .. } = self.trial;
        let serves = |function: FunctionId| FrameKind::RequestEntry.includes(tree.name(function));
        if !self.trial.is_wait() || self.is_in_requests(chain) {
            return false;
        }
        // The stack of an asynchronous handler does not show its request. But an idle thread would not run more.
        if work.runs_more(tree.name(function)) {
            return false;
        }
        let before = self.before[function];
        let is_new = self.now[function] >= AS_NEW * before;
        let [in_requests, _] = tree.keep_stacks(self.sides, serves).add_up();
        match in_requests > 0.0 || work.has_known_server() {
            true => !is_new || before >= find_least_change(&grid.measure.unit),
            // Without a known server, the wait may be in a request after all. It is not if there is less work, or if no server calls it.
            false => !is_new && (work.has_fallen() || chain.begins_thread(function)),
        }
    }
}

impl Trial<'_> {
    fn is_wait(&self) -> bool {
        self.grid.measure.category == ProfileCategory::Waiting
    }

    fn is_young(&self) -> bool {
        self.pod.life().start + STARTING > self.grid.count_minutes()
    }

    /// An idle pod has no work to compare with. The total of the main kind includes fixed costs, so it understates a growth.
    fn is_work_known(&self) -> bool {
        match self.work.is_measured_here {
            true => self.suspicion.before.total >= self.grid.find_least_change(),
            false => !self.work.has_grown(),
        }
    }

    fn find_least_excess(&self) -> f64 {
        self.grid.find_least_excess(self.suspicion.before.total, self.work.allowance())
    }

    /// Returns by which factor a function must outgrow the work. The factor is lower for a climb, and for a long rise of own code at the
    /// same work, because both are evidence in themselves.
    fn find_margin(&self, function: FunctionId, rise: &Rise) -> f64 {
        let has_lasted = rise.onset + STEADY <= self.grid.count_minutes();
        let is_same_work = self.work.is_measured_here && !self.work.has_grown();
        match rise.reference {
            Reference::Climb => 1.0 + NOTABLE,
            _ if has_lasted && is_same_work && self.tree.is_own(function) => RISE,
            _ => CLEAR,
        }
    }

    /// Lists the own functions that have much of the excess, but run again and again. Such a job must not get the blame for a smaller fault.
    fn list_usual_jobs(&self, sides: &Sides) -> Vec<FunctionId> {
        let Round { before, now, .. } = Round::new(self, sides);
        let is_job =
            |it: &FunctionId| now[*it] >= AS_NEW * before[*it] && self.suspicion.usual.contains(self.tree.name(*it));
        Chain::follow(self.tree, &sides.subtract(1.0))
            .callers
            .into_iter()
            .map(|(caller, _)| caller)
            .filter(is_job)
            .collect()
    }

    /// Whether the function's excess is fading, or that of the whole pod. The total of waits includes idle threads, so it says nothing.
    fn is_warming_up(&self, RisenFunction { name, rise, .. }: &RisenFunction) -> bool {
        let fades = |costs: &[Option<f64>], usual: f64| {
            let known = list_known(&costs[rise.onset..]);
            let step_minutes = (costs.len() - rise.onset.max(self.pod.life().start)) as f64 / known.len() as f64;
            is_fading_since_onset(&known.iter().map(|cost| cost - usual).collect::<Vec<_>>(), step_minutes)
        };
        // The cost of a pod that dies falls too.
        self.pod.stop.is_none()
            && (fades(&self.pod.list_costs(name), rise.usual)
                || !self.is_wait() && fades(&self.pod.totals, self.suspicion.before.total))
    }

    /// Describes a total that has grown although no function is to blame.
    fn describe_higher_total(&self, votes: &[f64]) -> Option<Verdict> {
        let largest = self.suspicion.functions.first()?;
        let growth = self.suspicion.now.total / self.suspicion.before.total;
        let growths = [votes, &[growth]].concat();
        let symptom = match self.is_warming_up(largest) || self.is_young() && !self.work.has_grown() {
            true => Symptom::WarmUp,
            false => Symptom::MoreWork { is_even: growth.is_finite() && highest(&growths) <= RISE * lowest(&growths) },
        };
        (growth >= 1.0 + NOTABLE && self.pod.stop.is_none()).then(|| self.describe(symptom, largest))
    }

    /// Returns a verdict about the pod's total.
    fn describe(&self, symptom: Symptom, RisenFunction { rise, pods, .. }: &RisenFunction) -> Verdict {
        let Suspicion { before, now, .. } = self.suspicion;
        let began_with_version = before.pod.version != now.pod.version && rise.onset < self.pod.life().start + RECENT;
        let baseline = match rise.reference {
            Reference::Past | Reference::Peers if began_with_version => Baseline::Version,
            Reference::Peers => Baseline::Peers,
            _ => Baseline::Past,
        };
        let location = &now.pod.location;
        let running = self.grid.pods.iter().filter(|(id, pod)| id.location == *location && pod.is_judged()).count();
        let names = pods.iter().map(|pod| pod.name.clone()).filter(|name| !name.is_empty());
        Verdict {
            extent: self.grid.to_extent(location, pods.len()),
            pods: if is_most(pods.len(), running) { Vec::new() } else { names.collect() },
            is_of_several: pods.len() > 1,
            is_onset_known: rise.onset > self.grid.find_first_minute(),
            work: self.work.factor,
            before: before.total,
            now: now.total,
            compared: Some((baseline, [before.clone(), now.clone()])),
            ..Verdict::new(symptom, self.grid, rise.onset)
        }
    }
}
