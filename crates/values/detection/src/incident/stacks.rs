//! The stacks of a pod and those of its baseline, in one call tree.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::tree::Tree;
use flamelake_comparison::judge::anonymous::{AnonymousFunctions, list_anonymous};
use flamelake_comparison::judge::names::{is_nameless, is_overhead, is_task_frame};
use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_readings::report::SourceFileLine;
use foldhash::HashMap;

/// What has been read of a [`PodInterval`](super::grid::PodInterval).
#[derive(Debug, Default)]
pub struct PodIntervalStacks {
    /// The samples.
    pub tree: Tree,
    /// The cost that they stand for.
    pub total: f64,
    /// The functions of the service's own code.
    pub own: BTreeSet<String>,
    /// The functions of libraries.
    pub libraries: BTreeSet<String>,
    /// The lines of the own functions, if these are in an installed package.
    pub places: BTreeMap<String, SourceFileLine>,
}

/// An index into [`CallTree::functions`].
pub(super) type FunctionId = usize;
/// For each node of the tree, the cost of the stack that ends there.
pub(super) type Costs = Vec<f64>;
/// The innermost own function of a stack, and what that calls. A stack without own code has only its last function.
type CallSite = (Option<FunctionId>, Option<FunctionId>);

pub(super) struct Function {
    /// The name in the newest profiles that have the function.
    pub(super) name: String,
    pub(super) origin: CodeOrigin,
    pub(super) place: Option<SourceFileLine>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Node {
    pub(super) parent: usize,
    pub(super) function: FunctionId,
    pub(super) depth: usize,
    pub(super) site: CallSite,
    /// Whether the same function is also further up the stack.
    is_recursive: bool,
}

/// Node 0 is the root, whose function has no name. A parent comes before its children.
pub(super) struct CallTree {
    pub(super) functions: Vec<Function>,
    pub(super) nodes: Vec<Node>,
    pub(super) by_name: HashMap<String, FunctionId>,
}

/// The costs of the baseline and of the last minutes.
#[derive(Clone)]
pub(super) struct Sides {
    pub(super) before: Costs,
    pub(super) now: Costs,
}

impl CallTree {
    /// Joins the baseline and the last minutes. A function is the same in both, even if a release has moved its line. The work of the
    /// profiler and of a compiler is left out, because it is never the cause.
    pub(super) fn join(intervals: &[PodIntervalStacks; 2]) -> (Self, Sides) {
        let root = Function { name: String::new(), origin: CodeOrigin::Runtime, place: None };
        let mut tree = Self { functions: vec![root], nodes: vec![Node::default()], by_name: HashMap::default() };
        let functions = tree.add_functions(intervals);
        let mut children = HashMap::default();
        let mut costs = [Costs::new(), Costs::new()];
        for ((interval, functions), costs) in intervals.iter().zip(functions).zip(&mut costs) {
            let scale = interval.total / interval.tree.total().max(1) as f64;
            let mut nodes = vec![0];
            for (parent, name, value) in interval.tree.iter_with_name_ids() {
                let parent = nodes[parent as usize];
                let function = functions[name as usize];
                let node = *children.entry((parent, function)).or_insert_with(|| tree.add_node(parent, function));
                nodes.push(node);
                costs.resize(tree.nodes.len(), 0.0);
                costs[node] += scale * value as f64;
            }
        }
        for costs in &mut costs {
            costs.resize(tree.nodes.len(), 0.0);
        }
        let [before, now] = costs;
        let is_noise = |function: FunctionId| {
            is_overhead(tree.name(function)) || FrameKind::Compiler.includes(tree.name(function))
        };
        let sides = tree.drop_stacks(&Sides { before, now }, is_noise);
        (tree, sides)
    }

    /// Returns, for each interval, the function of each name in its tree.
    fn add_functions(&mut self, intervals: &[PodIntervalStacks; 2]) -> [Vec<FunctionId>; 2] {
        let anonymous = AnonymousFunctions::match_builds(&intervals.each_ref().map(|it| list_anonymous(&it.tree)));
        let mut by_stable_name = HashMap::default();
        intervals.each_ref().map(|interval| {
            let add = |name: &str| {
                let origin = match () {
                    () if interval.own.contains(name) && !is_task_frame(name) && !is_nameless(name) => CodeOrigin::Own,
                    () if interval.libraries.contains(name) || FrameKind::StandardService.includes(name) => {
                        CodeOrigin::Library
                    }
                    () => CodeOrigin::Runtime,
                };
                let function = Function { name: name.to_owned(), origin, place: interval.places.get(name).cloned() };
                let id = *by_stable_name.entry(anonymous.stabilise(name).into_owned()).or_insert(self.functions.len());
                match self.functions.get_mut(id) {
                    Some(known) => *known = function,
                    None => self.functions.push(function),
                }
                self.by_name.insert(name.to_owned(), id);
                id
            };
            interval.tree.names().map(add).collect()
        })
    }

    fn add_node(&mut self, parent: usize, function: FunctionId) -> usize {
        let site = match self.nodes[parent].site {
            _ if self.is_own(function) => (Some(function), None),
            (Some(own), callee) => (Some(own), callee.or(Some(function))),
            (None, _) => (None, Some(function)),
        };
        let mut callers = std::iter::successors(Some(parent), |node| (*node > 0).then(|| self.nodes[*node].parent));
        let is_recursive = callers.any(|node| self.nodes[node].function == function);
        self.nodes.push(Node { parent, function, depth: self.nodes[parent].depth + 1, site, is_recursive });
        self.nodes.len() - 1
    }

    pub(super) fn name(&self, function: FunctionId) -> &str {
        &self.functions[function].name
    }

    pub(super) fn is_own(&self, function: FunctionId) -> bool {
        self.functions[function].origin == CodeOrigin::Own
    }

    /// Keeps the stacks that have a matching function.
    pub(super) fn keep_stacks(&self, sides: &Sides, matches: impl Fn(FunctionId) -> bool) -> Sides {
        self.filter(sides, &matches, true)
    }

    /// Drops the stacks that have a matching function.
    pub(super) fn drop_stacks(&self, sides: &Sides, matches: impl Fn(FunctionId) -> bool) -> Sides {
        self.filter(sides, &matches, false)
    }

    fn filter(&self, sides: &Sides, matches: &dyn Fn(FunctionId) -> bool, keeps: bool) -> Sides {
        let is_match: Vec<_> = (0..self.functions.len()).map(matches).collect();
        let mut has_match = vec![false; self.nodes.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1) {
            has_match[at] = has_match[node.parent] || is_match[node.function];
        }
        let filter = |costs: &Costs| {
            costs.iter().zip(&has_match).map(|(cost, has)| if *has == keeps { *cost } else { 0.0 }).collect()
        };
        Sides { before: filter(&sides.before), now: filter(&sides.now) }
    }

    /// Returns the cost of each function with its callees.
    pub(super) fn add_up(&self, costs: &Costs) -> Vec<f64> {
        self.add_up_weighted(costs, |_| 1.0)
    }

    /// Like [`Self::add_up`], with each call multiplied by its `weight`.
    pub(super) fn add_up_weighted(&self, costs: &Costs, weight: impl Fn(&Node) -> f64) -> Vec<f64> {
        let mut below = costs.clone();
        let mut sums = vec![0.0; self.functions.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1).rev() {
            below[node.parent] += below[at];
            sums[node.function] += if node.is_recursive { 0.0 } else { weight(node) * below[at] };
        }
        sums
    }

    /// Returns the cost of each function where no own code is below it. A web server does not get the cost of its handlers.
    pub(super) fn add_up_below_own_code(&self, costs: &Costs) -> Vec<f64> {
        let mut below = costs.clone();
        let mut sums = vec![0.0; self.functions.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1).rev().filter(|(_, node)| !self.is_own(node.function)) {
            below[node.parent] += below[at];
            sums[node.function] += if node.is_recursive { 0.0 } else { below[at] };
        }
        sums
    }

    /// Lists the costs before and now of each call site, the costliest before first.
    pub(super) fn list_call_sites(&self, sides: &Sides) -> Vec<[f64; 2]> {
        let mut sites = BTreeMap::<CallSite, [f64; 2]>::new();
        for (at, node) in self.nodes.iter().enumerate() {
            let [before, now] = sites.entry(node.site).or_default();
            *before += sides.before[at];
            *now += sides.now[at];
        }
        let mut sites: Vec<_> = sites.into_values().filter(|[before, _]| *before > 0.0).collect();
        sites.sort_by(|left, right| right[0].total_cmp(&left[0]));
        sites
    }
}

impl Sides {
    pub(super) fn add_up(&self) -> [f64; 2] {
        [&self.before, &self.now].map(|costs| costs.iter().sum())
    }

    /// Returns what each stack costs beyond `work` times its earlier cost.
    pub(super) fn subtract(&self, work: f64) -> Costs {
        self.now.iter().zip(&self.before).map(|(now, before)| now - work * before).collect()
    }
}
