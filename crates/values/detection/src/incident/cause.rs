//! Names an excess: the code in which it is spent, and the own function that calls that code.

use flamelake_frame_kinds::frame_kind::{FrameKind, is_dispatching};
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_readings::report::SourceFileLine;

use super::stacks::{CallTree, Costs, FunctionId, Sides};

/// A function is named as a caller or a holder from this share of an excess on. Smaller shares are mostly noise.
const CALLER_SHARE_MIN: f64 = 0.1;
/// A cause keeps this many of the functions that enclose it. The blame seldom moves further, and a finding stores their names.
const ENCLOSING_MAX: usize = 16;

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
    /// Above `function`: the callers that also have half of the excess, the nearest first. Those of the runtime are left out.
    pub enclosing: Vec<String>,
    /// The own functions that call the code with the excess, if none has half of it. The largest comes first.
    pub callers: Vec<String>,
    /// Where other requests wait for the pool or the lock that `function` holds.
    pub queue: Option<String>,
    /// The line of `function` in a program that was installed as a package.
    pub place: Option<SourceFileLine>,
    /// Where the request entered, `function`, and where the excess is spent.
    pub path: Vec<String>,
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
        let mut functions: Vec<_> =
            (1..sums.len()).filter(|it| has_half(sums[*it]) && !is_dispatching(tree.name(*it))).collect();
        functions.sort_by(|left, right| (depths[*left] / sums[*left]).total_cmp(&(depths[*right] / sums[*right])));

        let below_own_code = tree.add_up_below_own_code(excess);
        let callees = functions.iter().copied().filter(|function| has_half(below_own_code[*function])).collect();

        let mut shares = vec![0.0; sums.len()];
        for (node, excess) in tree.nodes.iter().zip(excess) {
            if let Some(own) = node.site.0 {
                shares[own] += excess / whole;
            }
        }
        let mut callers: Vec<_> =
            shares.into_iter().enumerate().filter(|(_, share)| *share >= CALLER_SHARE_MIN).collect();
        callers.sort_by(|left, right| right.1.total_cmp(&left.1));
        Self { tree, functions, callees, callers }
    }

    /// Whether one own function without its own callees, or one callee of the own code, has half of the excess.
    pub(super) fn has_hot_spot(&self) -> bool {
        !self.callees.is_empty() || self.callers.first().is_some_and(|(_, share)| *share >= 0.5)
    }

    /// Whether only the runtime is above `function`, as above the loop of a pool's thread.
    pub(super) fn begins_thread(&self, function: FunctionId) -> bool {
        self.functions.iter().find(|it| self.tree.functions[**it].origin != CodeOrigin::Runtime) == Some(&function)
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
        let mut named: Vec<_> = [own, entry, innermost].into_iter().flatten().collect();
        named.dedup();
        let (function, below) = named.split_first()?;
        let is_shared = entry.is_some() && self.callers.iter().all(|(caller, _)| Some(*caller) != own);
        let above = self.functions.iter().copied().rev().skip_while(|it| it != function).skip(1);
        let enclosing = above.filter(|it| tree.functions[*it].origin != CodeOrigin::Runtime).take(ENCLOSING_MAX);
        let cause = Cause {
            function: name(*function),
            enclosing: enclosing.map(name).collect(),
            is_own: own.is_some(),
            is_collector: false,
            callees: below.iter().copied().map(name).collect(),
            callers: self.list_callers_of(entry.filter(|_| is_shared)).map(name).collect(),
            queue: None,
            place: tree.functions[*function].place.clone(),
            path: Vec::new(),
        };
        Some((*function, cause))
    }

    /// An own function can also have its share because `callee` calls it, or beside it.
    fn list_callers_of(&self, callee: Option<FunctionId>) -> impl Iterator<Item = FunctionId> {
        let calls = move |caller: &FunctionId| {
            self.tree.nodes.iter().any(|node| Some(node.function) == callee && node.site.0 == Some(*caller))
        };
        self.callers.iter().map(|(caller, _)| *caller).filter(calls)
    }

    /// If the chain ends in a queue, finds who holds what the others wait for. That user of the queue has most of its excess behind it.
    pub(super) fn find_holder(&self, sides: &Sides, work: f64) -> Option<(FunctionId, Cause)> {
        let tree = self.tree;
        let (_, waiting) = self.name_cause()?;
        let queue = *tree.by_name.get(waiting.callees.last().unwrap_or(&waiting.function))?;
        let behind = tree.drop_stacks(sides, |function| function == queue).subtract(work);
        let (holder, cause) = Chain::follow(tree, &behind).name_cause()?;
        let holds_longer = 2.0 * tree.add_up(&behind)[holder] > tree.add_up(&sides.subtract(work))[holder];
        let is_holder = holds_longer && self.list_callers_of(Some(queue)).any(|caller| caller == holder);
        is_holder.then(|| (holder, Cause { queue: Some(tree.name(queue).to_owned()), ..cause }))
    }
}
