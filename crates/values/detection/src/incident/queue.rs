//! Finds a *queue*: many threads or goroutines that are held up in code that had few (docs/design/overview.md#queues).
//!
//! A pool that has grown also has many threads in one stack, and so have the helpers of many connections. But those threads wait for work.
//! So the first step is to find the stacks in which a thread is *occupied*.

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_readings::topic::is_lock_wait_measurement;

use super::grid::Measure;
use super::stacks::{CallTree, FunctionId, Sides};
use super::suspicion::{RisenFunction, Suspicion};
use super::work::Work;
use super::{MOST, NOTABLE, QUEUE_MIN, RISE, find_least_change, is_crowd};

/// What is known of the stack that ends at a node.
#[derive(Clone, Copy, Default)]
struct Stack {
    /// The number of its frames outside the runtime.
    depth: f64,
    is_in_request: bool,
    /// Whether own code in it calls a library, such as a pool or a client.
    calls_library: bool,
    /// The depth of the stack that its threads have come from, if they have left one.
    left_depth: Option<f64>,
}

/// The threads in all stacks below a node.
#[derive(Clone, Copy, Default)]
struct Subtree {
    before: f64,
    now: f64,
    /// The threads that these stacks have lost, and the sum of their depths.
    lost: f64,
    lost_depths: f64,
}

/// The threads of one pod, before and now.
pub(super) struct Threads<'a> {
    tree: &'a CallTree,
    sides: &'a Sides,
    /// For each node, whether a thread in the stack that ends there is occupied.
    is_occupied: Vec<bool>,
}

impl<'a> Threads<'a> {
    /// Returns `None` if the kind of measurement does not count threads.
    pub(super) fn new(measure: &Measure, tree: &'a CallTree, sides: &'a Sides, work: &Work<'_>) -> Option<Self> {
        Self::from_signs(measure, tree, sides, work.has_known_server(), work.measure_added_cores())
    }

    /// Like [`Self::new`]. `added_cores` is the CPU time that the pod has gained meanwhile.
    pub(super) fn from_signs(
        measure: &Measure,
        tree: &'a CallTree,
        sides: &'a Sides,
        has_known_server: bool,
        added_cores: f64,
    ) -> Option<Self> {
        if !measure.counts_threads() {
            return None;
        }
        let is_lock_wait = is_lock_wait_measurement(&measure.kind);
        let stacks = describe_stacks(tree, sides);
        let seems_occupied = |at: usize| {
            let Stack { depth, calls_library, left_depth, .. } = stacks[at];
            let has_gone_deeper = left_depth.is_some_and(|left| depth >= (RISE * left).max(left + MOST));
            // A server may start a thread for each request. An idle worker would have been in its stack all the time.
            let is_new_request = !has_known_server && calls_library && sides.before[at] < MOST;
            is_lock_wait || has_gone_deeper || is_new_request
        };
        // The threads of a parallel job also leave their pool, but they get CPU time.
        let gains = (0..stacks.len()).filter(|at| seems_occupied(*at)).map(|at| sides.now[at] - sides.before[at]);
        let is_job = added_cores >= find_least_change("cores") * gains.sum::<f64>().max(QUEUE_MIN);
        let is_occupied = (0..stacks.len()).map(|at| stacks[at].is_in_request || !is_job && seems_occupied(at));
        Some(Self { tree, sides, is_occupied: is_occupied.collect() })
    }

    fn keep(&self, is_kept: impl Fn(usize) -> bool) -> Sides {
        let keep = |costs: &[f64]| (0..costs.len()).map(|at| if is_kept(at) { costs[at] } else { 0.0 }).collect();
        Sides { before: keep(&self.sides.before), now: keep(&self.sides.now) }
    }

    /// Keeps the stacks in which threads are occupied.
    pub(super) fn keep_occupied(&self) -> Sides {
        self.keep(|at| self.is_occupied[at])
    }

    /// Drops the stacks in which the threads of runtimes and libraries wait for work.
    pub(super) fn drop_helpers(&self) -> Sides {
        self.keep(|at| self.is_occupied[at] || self.tree.nodes[at].site.0.is_some())
    }

    /// Whether the occupied threads explain the growth of the others. A request has a few helpers, such as the readers of its connections.
    pub(super) fn explain_helpers(&self) -> bool {
        let [before, now] = self.sides.add_up();
        self.count_more_occupied() >= QUEUE_MIN.max(NOTABLE * (now - before))
    }

    fn count_more_occupied(&self) -> f64 {
        let [before, now] = self.keep_occupied().add_up();
        now - before
    }

    /// Finds the risen function in which threads queue. `work` is the factor by which any cost may grow.
    pub(super) fn find_queue<'s>(
        &self,
        suspicion: &'s Suspicion,
        work: f64,
    ) -> Option<(FunctionId, &'s RisenFunction)> {
        // A release can rename the code in which many threads have always waited.
        if self.count_more_occupied() < MOST * QUEUE_MIN {
            return None;
        }
        let tree = self.tree;
        let [before, now] = [&self.sides.before, &self.sides.now].map(|costs| tree.add_up(costs));
        let occupied = tree.add_up(&self.keep_occupied().now);
        // Idle threads end in the same primitives of the runtime, so they count against a function.
        let lead = |function: FunctionId| occupied[function] - (now[function] - occupied[function]);
        let risen = suspicion.functions.iter().filter_map(|risen| Some((*tree.by_name.get(&risen.name)?, risen)));
        risen
            .filter(|(function, _)| is_crowd(work * before[*function], occupied[*function]))
            // The mean must not rest on one burst.
            .filter(|(_, risen)| risen.rise.excess() >= MOST * QUEUE_MIN)
            .max_by(|left, right| lead(left.0).total_cmp(&lead(right.0)))
    }
}

/// Returns one description for each node.
fn describe_stacks(tree: &CallTree, sides: &Sides) -> Vec<Stack> {
    let is_entry: Vec<_> = tree.functions.iter().map(|it| FrameKind::RequestEntry.includes(&it.name)).collect();
    let mut stacks = vec![Stack::default(); tree.nodes.len()];
    for (at, node) in tree.nodes.iter().enumerate().skip(1) {
        let caller = stacks[node.parent];
        let origin = tree.functions[node.function].origin;
        stacks[at] = Stack {
            depth: caller.depth + f64::from(origin != CodeOrigin::Runtime),
            is_in_request: caller.is_in_request || is_entry[node.function],
            calls_library: match origin {
                CodeOrigin::Own => false,
                CodeOrigin::Library => node.site.0.is_some(),
                _ => caller.calls_library,
            },
            left_depth: None,
        };
    }
    let subtrees = add_up_subtrees(tree, sides, &stacks);
    for (at, node) in tree.nodes.iter().enumerate().skip(1) {
        // Stacks that share only the root belong to unrelated threads.
        let left_here = find_left_depth(subtrees[node.parent], subtrees[at]).filter(|_| node.parent > 0);
        stacks[at].left_depth = left_here.or(stacks[node.parent].left_depth);
    }
    stacks
}

fn add_up_subtrees(tree: &CallTree, sides: &Sides, stacks: &[Stack]) -> Vec<Subtree> {
    let of_stack = |at: usize| {
        let (before, now) = (sides.before[at], sides.now[at]);
        let lost = (before - now).max(0.0);
        Subtree { before, now, lost, lost_depths: lost * stacks[at].depth }
    };
    let mut subtrees: Vec<_> = (0..stacks.len()).map(of_stack).collect();
    for (at, node) in tree.nodes.iter().enumerate().skip(1).rev() {
        let callee = subtrees[at];
        let caller = &mut subtrees[node.parent];
        caller.before += callee.before;
        caller.now += callee.now;
        caller.lost += callee.lost;
        caller.lost_depths += callee.lost_depths;
    }
    subtrees
}

/// Returns the mean depth of the other stacks below `caller`, if their threads have moved to `callee`. A pool of a fixed size loses what
/// the callee gains. A pool that grows first uses up its idle threads.
fn find_left_depth(caller: Subtree, callee: Subtree) -> Option<f64> {
    let others_before = caller.before - callee.before;
    let others_lost = others_before - (caller.now - callee.now);
    let gained = callee.now - callee.before;
    let have_moved = gained > 0.0 && others_lost >= MOST * others_before.min(gained).max(1.0);
    have_moved.then(|| (caller.lost_depths - callee.lost_depths) / (caller.lost - callee.lost))
}
