//! Traces the rises of a shift to call paths, and scores them so that all kinds of measurement can be ranked together.

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_readings::topic::ProfileCategory;

use super::shifts::Shift;
use super::window::{ChangeWindow, Step};
use super::{Candidate, Change, ChangeKind};
use crate::incident::cause::{Cause, Chain};
use crate::incident::grid::Grid;
use crate::incident::minutes::median;
use crate::incident::queue::Threads;
use crate::incident::stacks::{CallTree, FunctionId, PodIntervalStacks, Sides};
use crate::incident::work::{keep_serving_stacks, list_votes};
use crate::incident::{AS_NEW, MOST, NOTABLE, RISE};

/// This many rises are traced in one shift. Some of them turn out to be idle threads.
const RISES_MAX: usize = 5;
/// The weight of a change that usually follows from another one. Allocations follow from code, and their collection from them.
pub(super) const EFFECT_WEIGHT: f64 = 0.5;
/// The weight of threads that may only wait for work.
const IDLE_WEIGHT: f64 = 0.2;

impl Shift {
    /// Lists the changes that the `stacks` of its two spans show.
    pub fn list_candidates(
        &self,
        grid: &Grid,
        window: ChangeWindow,
        stacks: &[PodIntervalStacks; 2],
    ) -> Vec<Candidate> {
        let (tree, mut sides) = CallTree::join(stacks);
        let has_known_server = tree.functions.iter().any(|function| FrameKind::RequestEntry.includes(&function.name));
        let threads = Threads::from_signs(&grid.measure, &tree, &sides, has_known_server, 0.0);
        let occupied = threads.map(|threads| tree.add_up(&threads.keep_occupied().subtract(1.0)));
        let work = measure_work(grid, &tree, &sides);
        let tracer = Tracer { shift: self, grid, window, tree: &tree, work, has_known_server, occupied };

        let mut candidates = Vec::new();
        for _ in 0..RISES_MAX {
            let Some((function, candidate)) = tracer.find_largest_rise(&sides) else { break };
            // A wall-clock profiler works harder when there are more threads. Its frames begin with the name of its library.
            let is_profiler =
                candidate.change.path.first().is_some_and(|frame| FrameKind::Profiler.includes_binary(frame));
            candidates.extend((candidate.score > 0.0 && !is_profiler).then_some(candidate));
            sides = tree.drop_stacks(&sides, |other| other == function);
        }
        candidates.extend(tracer.describe_more_work(&sides));
        candidates
    }
}

/// Returns by which factor the CPU time of most code has grown, and 1 if it has not. Other kinds have too few busy call sites to tell.
fn measure_work(grid: &Grid, tree: &CallTree, sides: &Sides) -> f64 {
    let is_cpu_time = grid.measure.category == ProfileCategory::Cpu;
    let votes = if is_cpu_time { list_votes(tree, &keep_serving_stacks(tree, sides)) } else { Vec::new() };
    median(votes).filter(|work| *work >= 1.0 + NOTABLE).unwrap_or(1.0)
}

/// A shift with its stacks.
struct Tracer<'a> {
    shift: &'a Shift,
    grid: &'a Grid,
    window: ChangeWindow,
    tree: &'a CallTree,
    work: f64,
    has_known_server: bool,
    /// In a kind that counts threads, how many occupied ones each function has gained.
    occupied: Option<Vec<f64>>,
}

impl Tracer<'_> {
    fn list_risen(&self) -> impl Iterator<Item = (FunctionId, &Step)> {
        self.shift.risen.iter().filter_map(|(name, step)| Some((*self.tree.by_name.get(name)?, step)))
    }

    /// Returns the largest rise that the work does not explain, and the function that it is named after.
    fn find_largest_rise(&self, sides: &Sides) -> Option<(FunctionId, Candidate)> {
        let Self { tree, work, .. } = *self;
        let [before, now] = [&sides.before, &sides.now].map(|costs| tree.add_up(costs));
        let excess = |function: FunctionId| now[function] - work * before[function];
        // Code does not grow evenly with the work, so more work needs a wider margin.
        let margin = if work > 1.0 { RISE } else { 1.0 + NOTABLE };
        let has_outgrown = |function: FunctionId| {
            excess(function) >= self.shift.least && now[function] >= margin * work * before[function]
        };
        let risen = self.list_risen().filter(|(function, _)| has_outgrown(*function));
        let (culprit, step) = risen.max_by(|(left, _), (right, _)| excess(*left).total_cmp(&excess(*right)))?;

        // A function that has risen below one caller may be level below many others.
        let below = tree.keep_stacks(sides, |function| function == culprit);
        let of_culprit = || (culprit, Cause { function: tree.name(culprit).to_owned(), ..Cause::default() });
        let (function, cause) = Chain::follow(tree, &below.subtract(work)).name_cause().unwrap_or_else(of_culprit);
        let [before, now] = [&below.before, &below.now].map(|costs| tree.add_up(costs)[function]);
        let step = self.shift.risen.get(&cause.function).unwrap_or(step);
        let kind = if cause.is_collector { ChangeKind::Collector } else { ChangeKind::Rise };
        let mut candidate = self.describe(kind, tree.add_path(cause, sides), [before, now], step);
        candidate.score *= self.measure_size(now - work * before) * self.weigh_threads(function, &candidate);
        Some((function, candidate))
    }

    /// `sides` are the stacks that the rises have left. The path shows where most of the further work is.
    fn describe_more_work(&self, sides: &Sides) -> Option<Candidate> {
        let [before, now] = sides.add_up();
        let growth = (self.work * before).min(now) - before;
        if growth < self.shift.least {
            return None;
        }
        let (_, step) = self.list_risen().max_by(|(_, left), (_, right)| left.usual.total_cmp(&right.usual))?;
        let cause = Chain::follow(self.tree, &sides.subtract(1.0)).name_cause().map(|(_, cause)| cause);
        let cause = self.tree.add_path(cause.filter(|cause| cause.is_own).unwrap_or_default(), sides);
        let mut candidate = self.describe(ChangeKind::MoreWork, cause, [before, now], step);
        candidate.score *= self.measure_size(growth);
        Some(candidate)
    }

    /// Returns a candidate whose score has all weights but that of its size and its path.
    fn describe(&self, kind: ChangeKind, cause: Cause, [before, now]: [f64; 2], step: &Step) -> Candidate {
        let onset_ms = self.grid.to_span(step.onset..step.onset).from_ms;
        let change = Change {
            kind,
            before,
            now,
            path: cause.path.clone(),
            function: cause.function.clone(),
            since_ms: Some(onset_ms),
            ..Change::in_kind_of(self.grid)
        };
        let weights = [
            if self.grid.measure.category == ProfileCategory::Allocations { EFFECT_WEIGHT } else { 1.0 },
            if kind == ChangeKind::Collector { EFFECT_WEIGHT * EFFECT_WEIGHT } else { 1.0 },
            self.window.weigh_onset(onset_ms),
            1.0 / (1.0 + step.repeats as f64),
            // Among many pods, some pod always does something unusual.
            self.shift.share_of_pods.powf(0.25),
        ];
        Candidate { change: change.with_pods(&self.shift.pods), cause, score: weights.into_iter().product() }
    }

    /// Returns how often the cost of a pod has doubled. A queue can grow a thousandfold, where CPU time cannot.
    fn measure_size(&self, excess: f64) -> f64 {
        let scale = self.grid.find_scale(self.shift.totals[0]) + self.grid.find_noise_floor();
        (1.0 + excess / scale).log2()
    }

    /// Idle threads wait too, and a pool that grows has more of them. Returns 0 for those, and 1 for a kind that does not count threads.
    fn weigh_threads(&self, function: FunctionId, Candidate { change, cause, .. }: &Candidate) -> f64 {
        let Some(occupied) = &self.occupied else { return 1.0 };
        let growth = change.now - change.before;
        let is_occupied = occupied[function] >= growth / 2.0;
        // An idle worker would have been in its stack all the time.
        let is_own_work = cause.is_own && (self.grid.is_state || change.before < MOST);
        // Goroutines can leak anywhere. Without a known server, any wait can be that of a request.
        let is_unclear =
            self.grid.is_state || !self.has_known_server && (cause.is_own || change.now >= AS_NEW * change.before);
        let weight = match () {
            () if is_occupied || is_own_work => 1.0,
            () if is_unclear => IDLE_WEIGHT,
            () => 0.0,
        };
        weight * growth / change.now
    }
}

impl Change {
    /// Creates a change that has only the title and the unit of a grid.
    pub(super) fn in_kind_of(grid: &Grid) -> Self {
        Self { title: grid.measure.title.clone(), unit: grid.measure.unit.clone(), ..Self::default() }
    }
}
