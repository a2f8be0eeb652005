//! Finds cost that a release has only moved, as when a function is renamed, split or handed to another thread.

use std::ops::Range;

use super::call_paths::{CallPaths, Column, Function, complement, intersect, join_ranges};
use super::controls::Controls;
use super::kinds::WorkKind;

/// A path has lost or gained cost if it differs from its expected cost by this factor, and by this many standard errors of sampling.
const FACTOR: f64 = 1.25;
const ERRORS: f64 = 4.0;
/// If a whole kind of work has vanished, its load is unknown. It is taken to have grown this much more than the total.
const UNKNOWN_GROWTH: f64 = 2.5;
/// This part of a caller's own cost can move into a new function without being missed.
const UNNOTICED: f64 = 0.1;

/// The paths whose cost clearly fell or rose.
#[derive(Debug)]
pub(crate) struct MovedCost<'a> {
    call_paths: &'a CallPaths,
    expected: Column,
    losses: Column,
    gains: Column,
    /// The part of the baseline's cost whose paths no longer exist.
    pub(crate) vanished: f64,
}

impl<'a> MovedCost<'a> {
    pub(crate) fn new(call_paths: &'a CallPaths, kinds: &[WorkKind], sides: [&Column; 2]) -> Self {
        let [before, after] = sides;
        let nodes = call_paths.count_nodes();
        let overall = after.total() / before.total();
        let mut growths = vec![overall; nodes];
        for kind in kinds {
            let controls = Controls::of(&kind.paths, sides);
            let is_known = controls.cost() * 4.0 >= before.of_all(&kind.paths);
            let growth = if is_known { controls.growth(after, 0.5) } else { UNKNOWN_GROWTH * overall };
            kind.paths.iter().for_each(|path| growths[path.clone()].fill(growth));
        }
        let expected = Column::of_nodes((0..nodes).map(|node| before.own(node) * growths[node]));
        let is_clear = |more: f64, less: f64| more > less * FACTOR && more - less > ERRORS * (more + less).sqrt();
        // A difference is recorded at the innermost paths that show it, so that a loss and a gain under the same caller do not cancel out.
        let book = |more: &Column, less: &Column| {
            let mut booked = vec![0.0; nodes];
            let mut below = vec![0.0; nodes];
            for node in (1..nodes).rev() {
                let path = call_paths.below(node);
                if is_clear(more.own(node), less.own(node)) {
                    booked[node] = more.own(node) - less.own(node);
                }
                if is_clear(more.of(&path), less.of(&path)) {
                    booked[node] = f64::max(booked[node], more.of(&path) - less.of(&path) - below[node]);
                }
                below[call_paths.parent(node)] += below[node] + booked[node];
            }
            Column::of_nodes(booked)
        };
        let is_gone = |path: &Range<usize>| after.of(path) < 0.5 && is_clear(before.of(path) * overall, 0.0);
        let gone = join_ranges((1..nodes).map(|node| call_paths.below(node)).filter(is_gone));
        let vanished = before.of_all(&gone) / before.total();
        Self { call_paths, losses: book(&expected, after), gains: book(after, &expected), expected, vanished }
    }

    /// How much of the additional cost in the `judged` paths of a function may have come from elsewhere.
    pub(crate) fn moved_into(&self, function: &Function, judged: &[Range<usize>], after: &Column) -> f64 {
        let call_paths = self.call_paths;
        let paths = &function.paths;
        let others = complement(judged, call_paths.count_nodes());
        let grown = || paths.iter().filter(|path| self.gains.of(path) > 0.0);
        let callers = join_ranges(grown().map(|path| call_paths.below(call_paths.parent(path.start))));
        let nearby = self.losses.of_all(&intersect(&callers, &others));
        // Work that moves far arrives in new call paths. If old ones grow, a saving elsewhere is a coincidence.
        let nodes =
            judged.iter().flat_map(Range::clone).filter(|node| self.expected.own(*node) * 10.0 < after.own(*node));
        let anywhere =
            (self.losses.of_all(&others) - self.gains.of_all(&others)).min(nodes.map(|node| after.own(node)).sum());
        let is_new = |path: &&Range<usize>| self.expected.of(path) * 10.0 < after.of(path);
        let of_caller =
            |path: &Range<usize>| after.of(path).min(UNNOTICED * self.expected.own(call_paths.parent(path.start)));
        // The cost may come from siblings, from anywhere in the tree, or from the self cost of the callers. The largest estimate counts.
        nearby.max(anywhere).max(grown().filter(is_new).map(of_caller).sum())
    }
}
