//! Names an excess: the code in which it is spent, and the own function that calls that code.

use flamelake_model::frame_kind::{FrameKind, is_dispatching};
use flamelake_model::package::CodeOrigin;

use super::HUGE;
use super::stacks::{CallTree, Costs, FunctionId};

/// The code that an incident is in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// The innermost own function that has half of the excess. Without one, the function of a library or of the runtime that has.
    pub function: String,
    /// Whether `function` is the service's own code.
    pub is_own: bool,
    /// Whether `function` is the garbage collector.
    pub is_collector: bool,
    /// Below `function`: what the own code calls, and then the code in which the excess is spent.
    pub callees: Vec<String>,
    /// The own functions that share the excess, if none has half of it. The largest comes first.
    pub callers: Vec<String>,
}

impl Cause {
    pub(super) fn from_own_function(function: &str) -> Self {
        Self { function: function.to_owned(), is_own: true, ..Self::default() }
    }
}

/// The functions that each have at least half of an excess, the outermost first.
pub(super) struct Chain<'a> {
    tree: &'a CallTree,
    pub(super) functions: Vec<FunctionId>,
    /// Those of them that have no own code below them.
    pub(super) callees: Vec<FunctionId>,
    /// The innermost own functions of the stacks, each with its share of the excess, the largest first.
    pub(super) callers: Vec<(FunctionId, f64)>,
}

impl<'a> Chain<'a> {
    pub(super) fn follow(tree: &'a CallTree, excess: &Costs) -> Self {
        let whole: f64 = excess.iter().sum();
        let has_half = |sum: f64| sum >= whole / 2.0;
        let sums = tree.add_up(excess);
        let depths = tree.add_up_weighted(excess, |node| node.depth as f64);
        let mut functions =
            Vec::from_iter((1..sums.len()).filter(|it| has_half(sums[*it]) && !is_dispatching(tree.name(*it))));
        functions.sort_by(|left, right| (depths[*left] / sums[*left]).total_cmp(&(depths[*right] / sums[*right])));

        let below_own_code = tree.add_up_below_own_code(excess);
        let callees = functions.iter().copied().filter(|function| has_half(below_own_code[*function])).collect();

        let mut shares = vec![0.0; sums.len()];
        for (node, excess) in tree.nodes.iter().zip(excess) {
            node.site.0.into_iter().for_each(|own| shares[own] += excess / whole);
        }
        let mut callers = Vec::from_iter(shares.into_iter().enumerate().filter(|(_, share)| HUGE * share >= 1.0));
        callers.sort_by(|left, right| right.1.total_cmp(&left.1));
        Self { tree, functions, callees, callers }
    }

    /// Whether one own function without its own callees, or one callee of the own code, has half of the excess.
    pub(super) fn has_hot_spot(&self) -> bool {
        !self.callees.is_empty() || self.callers.first().is_some_and(|(_, share)| *share >= 0.5)
    }

    /// Returns the function that the cause is named after. `None` if the excess is spread over unrelated code.
    pub(super) fn name_cause(&self) -> Option<(FunctionId, Cause)> {
        let tree = self.tree;
        let name = |function: FunctionId| tree.name(function).to_owned();
        let own = self.functions.iter().copied().rfind(|function| tree.is_own(*function));
        let callees = || self.callees.iter().copied();
        let collector = callees().find(|function| FrameKind::Collector.includes(tree.name(*function)));
        if let Some(function) = collector.filter(|_| own.is_none()) {
            return Some((function, Cause { function: name(function), is_collector: true, ..Cause::default() }));
        }
        // Every wait ends in a primitive of the runtime, so the innermost library says more.
        let libraries = || callees().filter(|function| tree.functions[*function].origin == CodeOrigin::Library);
        let innermost = libraries().next_back().or(callees().next_back());
        let entry = match own {
            Some(_) => callees().next(),
            None => libraries().next().or(callees().next()).filter(|_| !self.callers.is_empty()),
        };
        let mut named = Vec::from_iter([own, entry, innermost].into_iter().flatten());
        named.dedup();
        let (function, below) = named.split_first()?;
        let is_shared = entry.is_some() && self.callers.iter().all(|(caller, _)| Some(*caller) != own);
        let cause = Cause {
            function: name(*function),
            is_own: own.is_some(),
            is_collector: false,
            callees: below.iter().copied().map(name).collect(),
            callers: self.callers.iter().filter(|_| is_shared).map(|(caller, _)| name(*caller)).collect(),
        };
        Some((*function, cause))
    }
}
