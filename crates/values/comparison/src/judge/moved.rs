//! Finds cost that a release has only moved, as when a function is renamed, split or handed to another thread.

use std::ops::Range;

use super::call_paths::{CallPaths, CostColumn, Function, complement, intersect, join_ranges};
use super::controls::Controls;
use super::kinds::WorkKind;

/// A call path has clearly lost or gained cost if it differs from its expected cost by the factor `FACTOR`. The difference must also exceed
/// `STANDARD_ERRORS_MIN` standard errors of sampling noise.
const FACTOR: f64 = 1.25;
const STANDARD_ERRORS_MIN: f64 = 4.0;
/// The assumed growth in traffic for a kind of request whose traffic cannot be estimated, as a multiple of the total cost's growth factor.
/// This applies if over three quarters of its cost is in call paths that have vanished, as after a rename.
///
/// The value is high on purpose. The vanished paths then seem to have lost more cost, so more of the cost in new paths counts as moved.
const UNKNOWN_GROWTH: f64 = 2.5;
/// When code is extracted into a new function, the caller's self cost falls, but a small drop is lost in the noise. So a new callee's cost
/// is assumed to have moved out of its caller, up to this fraction of the caller's expected self cost.
const UNNOTICED: f64 = 0.1;

/// The call paths whose cost clearly fell or rose from the baseline to the candidate. They show whether a function's additional cost has
/// only moved there.
#[derive(Debug)]
pub(crate) struct MovedCost<'a> {
    call_paths: &'a CallPaths,
    expected: CostColumn,
    losses: CostColumn,
    gains: CostColumn,
    /// The fraction of the baseline's cost that is in paths that no longer exist.
    pub(crate) vanished: f64,
}

impl<'a> MovedCost<'a> {
    pub(crate) fn new(call_paths: &'a CallPaths, kinds: &[WorkKind], sides: [&CostColumn; 2]) -> Self {
        let [before, after] = sides;
        let nodes = call_paths.count_nodes();
        let overall = after.total() / before.total();
        let mut growths = vec![overall; nodes];
        for kind in kinds {
            let controls = Controls::from_paths(&kind.paths, sides);
            let is_known = controls.cost() * 4.0 >= before.cost_of_paths(&kind.paths);
            let growth = if is_known { controls.growth(after, 0.5) } else { UNKNOWN_GROWTH * overall };
            for path in &kind.paths {
                growths[path.clone()].fill(growth);
            }
        }
        let expected = CostColumn::from_node_costs((0..nodes).map(|node| before.own(node) * growths[node]));
        let is_clear =
            |more: f64, less: f64| more > less * FACTOR && more - less > STANDARD_ERRORS_MIN * (more + less).sqrt();
        // Record each loss or gain of cost at the deepest call path that shows it clearly. Otherwise a loss and a gain below the same
        // caller would cancel out.
        let book = |more: &CostColumn, less: &CostColumn| {
            let mut booked = vec![0.0; nodes];
            let mut below = vec![0.0; nodes];
            for node in (1..nodes).rev() {
                let path = call_paths.subtree(node);
                if is_clear(more.own(node), less.own(node)) {
                    booked[node] = more.own(node) - less.own(node);
                }
                if is_clear(more.cost_of(&path), less.cost_of(&path)) {
                    booked[node] = f64::max(booked[node], more.cost_of(&path) - less.cost_of(&path) - below[node]);
                }
                below[call_paths.parent(node)] += below[node] + booked[node];
            }
            CostColumn::from_node_costs(booked)
        };
        let is_gone = |path: &Range<usize>| after.cost_of(path) < 0.5 && is_clear(before.cost_of(path) * overall, 0.0);
        let gone = join_ranges((1..nodes).map(|node| call_paths.subtree(node)).filter(is_gone));
        let vanished = before.cost_of_paths(&gone) / before.total();
        Self { call_paths, losses: book(&expected, after), gains: book(after, &expected), expected, vanished }
    }

    /// Estimates how many of a function's additional samples may have moved there from other call paths. Only the function's call paths in
    /// `judged` are considered.
    pub(crate) fn moved_into(&self, function: &Function, judged: &[Range<usize>], after: &CostColumn) -> f64 {
        let call_paths = self.call_paths;
        let paths = &function.paths;
        let others = complement(judged, call_paths.count_nodes());
        let grown = || paths.iter().filter(|path| self.gains.cost_of(path) > 0.0);
        let callers = join_ranges(grown().map(|path| call_paths.subtree(call_paths.parent(path.start))));
        let nearby = self.losses.cost_of_paths(&intersect(&callers, &others));
        // Estimate the cost that moved here from a distant part of the call tree. Such cost appears in new call paths, so count only nodes
        // with over ten times their expected cost. If an existing path grows while a distant one shrinks, that is treated as a coincidence.
        let nodes =
            judged.iter().flat_map(Range::clone).filter(|node| self.expected.own(*node) * 10.0 < after.own(*node));
        let anywhere = (self.losses.cost_of_paths(&others) - self.gains.cost_of_paths(&others))
            .min(nodes.map(|node| after.own(node)).sum());
        let is_new = |path: &&Range<usize>| self.expected.cost_of(path) * 10.0 < after.cost_of(path);
        let of_caller =
            |path: &Range<usize>| after.cost_of(path).min(UNNOTICED * self.expected.own(call_paths.parent(path.start)));
        // The cost may have moved from other callees of the same caller, from anywhere in the tree, or from the caller's self cost. Use the
        // largest of the three estimates.
        nearby.max(anywhere).max(grown().filter(is_new).map(of_caller).sum())
    }
}
