//! Finds request handlers from the shape of the call tree. Kinds of request are normally told apart by how their costs vary over time.
//! Handlers identify them even if the mix of requests never varied.
//!
//! If everything below a handler grew evenly, either the handler got more requests or all its code became slower. Profiles cannot
//! distinguish the two.

use std::ops::Range;

use flamelake_frame_kinds::package::{NO_PACKAGE, package_of};

use super::call_paths::{CallPaths, CostColumn, complement, intersect};
use super::controls::Controls;
use super::growth::CostGrowth;
use super::kinds::WorkKind;
use super::replaced::Replacements;
use super::runtime_work::LanguageRuntimeActivity;

/// A call with at least this fraction of the program's cost, not counting garbage collection, is a *dispatcher*, such as a main loop. It
/// distributes requests to handlers, and is not itself a handler.
const DISPATCHER_SHARE: f64 = 0.6;
/// To test whether call paths grew evenly, they are cut into `PARTS` parts of about equal cost. Nearly all parts must have grown: only the
/// fraction [`STRAGGLERS`] of them may lag behind.
const PARTS: f64 = 8.0;
const STRAGGLERS: f64 = 0.2;
/// A handler's code counts as changed if new callees have this fraction of its cost.
pub(crate) const NEW_CODE_SHARE_MIN: f64 = 0.1;
/// A request handler counts as having grown more than the other code if the difference is at least this many standard errors of sampling
/// noise.
const STANDARD_ERRORS_MIN: f64 = 3.0;

/// The nodes of a call tree that handle requests, and the nodes above them that dispatch requests to those handlers.
#[derive(Debug, Default)]
pub(crate) struct Handlers {
    /// The calls that hand out the work, such as a main loop or the layers of a web framework.
    dispatchers: Vec<usize>,
    /// The callees of dispatchers that are not dispatchers themselves.
    handlers: Vec<usize>,
}

impl Handlers {
    pub(crate) fn find(call_paths: &CallPaths, before: &CostColumn) -> Self {
        let collector = call_paths.paths_of(LanguageRuntimeActivity::GarbageCollection);
        let least = DISPATCHER_SHARE * (before.total() - before.cost_of_paths(&collector));
        let is_own = |node: usize| call_paths.function_of(node).is_some_and(|function| function.looks_own);
        let is_framework = |node: usize| {
            package_of(call_paths.name(node)) != NO_PACKAGE && !is_own(node) && call_paths.subtree(node).any(is_own)
        };
        let mut found = Self::default();
        let mut pending = vec![0];
        while let Some(caller) = pending.pop() {
            for node in call_paths
                .callees(caller)
                .filter(|node| LanguageRuntimeActivity::from_function_name(call_paths.name(*node)).is_none())
            {
                if before.cost_of(&call_paths.subtree(node)) >= least || is_framework(node) {
                    pending.push(node);
                    found.dispatchers.push(node);
                } else {
                    found.handlers.push(node);
                }
            }
        }
        found
    }

    /// Whether any of the subtrees `paths` starts at a dispatcher, that is, a call that hands out requests, such as a main loop.
    pub(crate) fn dispatches(&self, paths: &[Range<usize>]) -> bool {
        paths.iter().any(|path| self.dispatchers.contains(&path.start))
    }

    /// Returns the whole subtree of each request handler that contains one of the call paths `paths`.
    pub(crate) fn enclose(&self, call_paths: &CallPaths, paths: &[Range<usize>]) -> Vec<Range<usize>> {
        let all = self.handlers.iter().map(|node| call_paths.subtree(*node));
        all.filter(|handler| paths.iter().any(|path| handler.contains(&path.start))).collect()
    }

    /// Finds the request handlers that grew more than the other code, and evenly in all their callees. They may just have got more
    /// requests, so each is added to `kinds` to have its traffic estimated separately. Returns these handlers with their growth.
    pub(crate) fn separate_grown(
        &self,
        call_paths: &CallPaths,
        sides: [&CostColumn; 2],
        replacements: &Replacements,
        kinds: &mut Vec<WorkKind>,
    ) -> Vec<(usize, CostGrowth)> {
        let [before, after] = sides;
        let outgrow = |paths: &[Range<usize>]| {
            let others = Controls::from_paths(&complement(paths, call_paths.count_nodes()), sides);
            let growth = CostGrowth {
                actual: after.cost_of_paths(paths),
                expected: before.cost_of_paths(paths) * others.growth(after, 0.5),
            };
            let variance = 1.0 / growth.actual + 1.0 / before.cost_of_paths(paths);
            (others.suffice_for(0.0) && growth.rise() > STANDARD_ERRORS_MIN * variance.sqrt()).then_some(growth)
        };
        let mut grown = Vec::new();
        for &node in &self.handlers {
            let path = [call_paths.subtree(node)];
            let new = replacements
                .new
                .iter()
                .filter(|callee| path[0].contains(&callee.0))
                .map(|callee| call_paths.subtree(callee.0));
            let has_new_code =
                new.map(|new| after.cost_of(&new)).sum::<f64>() >= NEW_CODE_SHARE_MIN * after.cost_of_paths(&path);
            // If this handler's cost rose and fell together with other code in earlier profiles, both serve the same requests. Do not
            // estimate a separate traffic for such a handler.
            let is_tied = |kind: &WorkKind| {
                let own = before.cost_of_paths(&intersect(&kind.paths, &path));
                kind.has_own_traffic
                    && own * 2.0 > before.cost_of_paths(&path)
                    && own * 2.0 < before.cost_of_paths(&kind.paths)
            };
            if !has_new_code && !kinds.iter().any(is_tied) {
                let is_alike = |growth: &CostGrowth| grew_evenly(&path, sides, *growth, 0.5);
                grown.extend(outgrow(&path).filter(is_alike).map(|growth| (node, growth)));
            }
        }
        kinds.extend(grown.iter().map(|(node, _)| WorkKind::from_paths(vec![call_paths.subtree(*node)])));
        // More requests produce more garbage. So if garbage collection grew no more than one of these handlers, attribute its growth to
        // traffic too.
        let collector = call_paths.paths_of(LanguageRuntimeActivity::GarbageCollection);
        if outgrow(&collector).is_some_and(|own| grown.iter().any(|(_, growth)| own.rise() <= growth.rise())) {
            kinds.push(WorkKind::from_paths(collector));
        }
        grown
    }
}

/// Whether all code in the call paths `paths` grew, and not just one part of it. The paths are cut into pieces of about equal cost. Nearly
/// every piece must have grown by at least the overall growth factor to the power of `part`. For example, if the whole grew fourfold and
/// `part` is 0.5, a piece must have at least doubled.
pub(crate) fn grew_evenly(
    paths: &[Range<usize>],
    [before, after]: [&CostColumn; 2],
    growth: CostGrowth,
    part: f64,
) -> bool {
    let parts = Controls::in_bundles(paths, [before, after], before.cost_of_paths(paths) / PARTS);
    let least = growth.expected / before.cost_of_paths(paths) * (growth.actual / growth.expected).powf(part);
    parts.count() > 1 && parts.growth(after, STRAGGLERS) >= least
}
