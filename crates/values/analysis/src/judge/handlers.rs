//! Finds the kinds of request from the shape of the call paths, for a mix that was too steady in the history to show them.
//!
//! If everything below a handler grew alike, it got more requests or all its code became slower. Profiles cannot tell which.

use std::ops::Range;

use flamelake_model::package::{NO_PACKAGE, package_of};

use super::call_paths::{CallPaths, Column, complement, intersect};
use super::controls::Controls;
use super::growth::Growth;
use super::kinds::WorkKind;
use super::replaced::Replacements;
use super::runtime_work::RuntimeWork;

/// A call with this part of the program's cost, not counting garbage collection, is a *dispatcher*. It hands out the work, and is not
/// itself a kind of work.
const DISPATCHER_SHARE: f64 = 0.6;
/// To test whether paths grew evenly, they are cut into this many parts. All parts except the fraction [`STRAGGLERS`] must show the growth.
const PARTS: f64 = 8.0;
const STRAGGLERS: f64 = 0.2;
/// A handler's code has changed if new callees have this part of its cost.
pub(crate) const NEW_CODE: f64 = 0.1;
/// A handler has outgrown the other work if the difference is this many standard errors of sampling.
const ERRORS: f64 = 3.0;

/// The calls at which the work fans out.
#[derive(Debug, Default)]
pub(crate) struct Handlers {
    /// The calls that hand out the work, such as a main loop or the layers of a web framework.
    dispatchers: Vec<usize>,
    /// Their other callees.
    handlers: Vec<usize>,
}

impl Handlers {
    pub(crate) fn find(call_paths: &CallPaths, before: &Column) -> Self {
        let collector = call_paths.paths_of(RuntimeWork::GarbageCollection);
        let least = DISPATCHER_SHARE * (before.total() - before.of_all(&collector));
        let is_own = |node: usize| call_paths.function_of(node).is_some_and(|function| function.looks_own);
        let is_framework = |node: usize| {
            package_of(call_paths.name(node)) != NO_PACKAGE && !is_own(node) && call_paths.below(node).any(is_own)
        };
        let mut found = Self::default();
        let mut pending = vec![0];
        while let Some(caller) = pending.pop() {
            for node in call_paths.callees(caller).filter(|node| RuntimeWork::of(call_paths.name(*node)).is_none()) {
                if before.of(&call_paths.below(node)) >= least || is_framework(node) {
                    pending.push(node);
                    found.dispatchers.push(node);
                } else {
                    found.handlers.push(node);
                }
            }
        }
        found
    }

    /// Whether one of these paths begins with a dispatcher.
    pub(crate) fn dispatches(&self, paths: &[Range<usize>]) -> bool {
        paths.iter().any(|path| self.dispatchers.contains(&path.start))
    }

    /// Returns the paths of the handlers that contain any of `paths`.
    pub(crate) fn enclose(&self, call_paths: &CallPaths, paths: &[Range<usize>]) -> Vec<Range<usize>> {
        let all = self.handlers.iter().map(|node| call_paths.below(*node));
        all.filter(|handler| paths.iter().any(|path| handler.contains(&path.start))).collect()
    }

    /// Adds a kind for each handler that outgrew the other work, alike in all its code. Returns these handlers with their growth.
    pub(crate) fn separate_grown(
        &self,
        call_paths: &CallPaths,
        sides: [&Column; 2],
        replacements: &Replacements,
        kinds: &mut Vec<WorkKind>,
    ) -> Vec<(usize, Growth)> {
        let [before, after] = sides;
        let outgrow = |paths: &[Range<usize>]| {
            let others = Controls::of(&complement(paths, call_paths.count_nodes()), sides);
            let growth =
                Growth { actual: after.of_all(paths), expected: before.of_all(paths) * others.growth(after, 0.5) };
            let variance = 1.0 / growth.actual + 1.0 / before.of_all(paths);
            (others.suffice_for(0.0) && growth.rise() > ERRORS * variance.sqrt()).then_some(growth)
        };
        let mut grown = Vec::new();
        for &node in &self.handlers {
            let path = [call_paths.below(node)];
            let new = replacements
                .new
                .iter()
                .filter(|callee| path[0].contains(&callee.0))
                .map(|callee| call_paths.below(callee.0));
            let has_new_code = new.map(|new| after.of(&new)).sum::<f64>() >= NEW_CODE * after.of_all(&path);
            // Code that has followed other code through changes of the mix is a part of the same requests.
            let is_tied = |kind: &WorkKind| {
                let own = before.of_all(&intersect(&kind.paths, &path));
                kind.has_own_traffic && own * 2.0 > before.of_all(&path) && own * 2.0 < before.of_all(&kind.paths)
            };
            if !has_new_code && !kinds.iter().any(is_tied) {
                let is_alike = |growth: &Growth| grew_alike(&path, sides, *growth, 0.5);
                grown.extend(outgrow(&path).filter(is_alike).map(|growth| (node, growth)));
            }
        }
        kinds.extend(grown.iter().map(|(node, _)| WorkKind::of(vec![call_paths.below(*node)])));
        // More requests make more garbage.
        let collector = call_paths.paths_of(RuntimeWork::GarbageCollection);
        if outgrow(&collector).is_some_and(|own| grown.iter().any(|(_, growth)| own.rise() <= growth.rise())) {
            kinds.push(WorkKind::of(collector));
        }
        grown
    }
}

/// Whether nearly all parts of some paths show this `part` of their growth.
pub(crate) fn grew_alike(paths: &[Range<usize>], [before, after]: [&Column; 2], growth: Growth, part: f64) -> bool {
    let parts = Controls::in_bundles(paths, [before, after], before.of_all(paths) / PARTS);
    let least = growth.expected / before.of_all(paths) * (growth.actual / growth.expected).powf(part);
    parts.count() > 1 && parts.growth(after, STRAGGLERS) >= least
}
