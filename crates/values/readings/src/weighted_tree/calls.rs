//! Lists the callers and the callees of a function.
//!
//! Recursion is handled as follows. Consecutive calls of a function to itself count as one frame. Each stack is then split at its innermost
//! call of the requested function. The frames towards the root are the callers, and those towards the leaf are the callees. Every stack
//! therefore counts once, and the first row matches the function's row in the table of functions.
//!
//! Rows are found in order of cost, so the running time depends on the number of listed rows. A limit on rows or depth never changes the
//! numbers in the rows that are listed.

use std::cmp::Ordering;
use std::collections::{BinaryHeap, HashMap};
use std::ops::AddAssign;

use flamelake_call_tree::tree::{ROOT_NODE, TRUNCATED_NODE_NAME};

use super::WeightedCallTree;
use crate::cost::RawAndWeightedCost;
use crate::reading::AggregatedProfileValue;
use crate::report::CallerOrCalleeRow;

/// Limits on the size of a list of callers or callees.
#[derive(Clone, Copy, Debug)]
pub struct CallTreeLimits {
    /// Maximum number of calls between the requested function and a listed row.
    pub depth: usize,
    /// Maximum number of rows, not counting the requested function. If children of a row are left out, one extra row shows their sum.
    pub rows: usize,
}

/// Where a list of callees starts.
#[derive(Clone, Copy, Debug)]
pub enum CallTreeStart<'a> {
    /// At the root, so that the whole call tree is listed. Recursive calls are not merged.
    Root,
    /// At the function with this name.
    Function(&'a str),
}

impl WeightedCallTree {
    /// Lists a function and its callers in preorder, costliest first. The list is empty if the function has no cost.
    pub fn callers(
        &self,
        function: &str,
        limits: CallTreeLimits,
        grand_total: &AggregatedProfileValue,
    ) -> Vec<CallerOrCalleeRow> {
        let frames = Frames::new(self, Some(function));
        let step = |path: Path, next: &mut Vec<Path>| {
            let caller = frames.parents[path.at as usize];
            next.extend((caller != ROOT_NODE).then_some(Path { at: caller, ..path }));
        };
        frames.list(function, frames.calls(function), step, limits, grand_total)
    }

    /// Lists a function and its callees in preorder, costliest first. Each row's share is relative to `grand_total`.
    pub fn callees(
        &self,
        start: CallTreeStart<'_>,
        limits: CallTreeLimits,
        grand_total: &AggregatedProfileValue,
    ) -> Vec<CallerOrCalleeRow> {
        let function_or_root = match start {
            CallTreeStart::Root => None,
            CallTreeStart::Function(function) => Some(function),
        };
        let frames = Frames::new(self, function_or_root);
        let mut first_child = vec![ROOT_NODE; frames.names.len()];
        let mut next_sibling = vec![ROOT_NODE; frames.names.len()];
        for node in (1..frames.names.len()).filter(|node| Some(frames.names[*node]) != function_or_root) {
            next_sibling[node] = std::mem::replace(&mut first_child[frames.parents[node] as usize], node as u32);
        }
        let step = |path: Path, next: &mut Vec<Path>| {
            let mut child = first_child[path.at as usize];
            while child != ROOT_NODE {
                next.push(Path::to(child));
                child = next_sibling[child as usize];
            }
        };
        let starts = function_or_root.map_or_else(|| vec![Path::to(ROOT_NODE)], |function| frames.calls(function));
        frames.list(function_or_root.unwrap_or("total"), starts, step, limits, grand_total)
    }
}

/// A cursor for walking the call tree from the requested function towards its callers or callees. It holds the node that the walk has
/// reached, and the node whose costs count for it.
#[derive(Clone, Copy, Debug)]
struct Path {
    /// The tree node of the frame that the traversal has reached.
    at: u32,
    /// The tree node whose costs are added to the listed row. When callees are listed, it equals `at`. When callers are listed, it stays at
    /// the requested function while `at` moves towards the root.
    source: u32,
}

impl Path {
    fn to(node: u32) -> Self {
        Self { at: node, source: node }
    }
}

/// A stored sum with its weighted value, in the units of a [`WeightedCallTree`]. Both are integers, so the result does not
/// depend on the order of additions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ExactCost {
    sum: i64,
    units: i128,
}

impl ExactCost {
    fn is_zero(self) -> bool {
        self == Self::default()
    }
}

impl AddAssign for ExactCost {
    fn add_assign(&mut self, other: Self) {
        self.sum = self.sum.wrapping_add(other.sum);
        self.units = self.units.saturating_add(other.units);
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct ExactCosts {
    own: ExactCost,
    total: ExactCost,
}

impl AddAssign for ExactCosts {
    fn add_assign(&mut self, other: Self) {
        self.own += other.own;
        self.total += other.total;
    }
}

/// The nodes of a tree, prepared for listing the calls of one function. Directly recursive frames are folded into the
/// first frame of the recursion.
struct Frames<'a> {
    tree: &'a WeightedCallTree,
    names: Vec<&'a str>,
    parents: Vec<u32>,
    /// The self cost and total cost of each node. In a stack such as `f → g → f`, where `f` is the requested function, the cost must not
    /// count twice. So a node's total leaves out the stacks that call the requested function again below that node.
    costs: Vec<ExactCosts>,
}

impl<'a> Frames<'a> {
    fn new(tree: &'a WeightedCallTree, function: Option<&str>) -> Self {
        let mut names = vec![""];
        let mut parents = vec![ROOT_NODE];
        let mut firsts = vec![ROOT_NODE];
        let mut costs = vec![ExactCosts::default(); tree.sums.len() + 1];
        for (node, (parent, name, sum)) in (1..).zip(tree.sums.iter()) {
            let parent = firsts[parent as usize];
            let is_repeat = function.is_some() && parent != ROOT_NODE && names[parent as usize] == name;
            let first = if is_repeat { parent } else { node };
            let own = ExactCost { sum, units: tree.units[node as usize] };
            costs[first as usize] += ExactCosts { own, total: own };
            names.push(name);
            parents.push(parent);
            firsts.push(first);
        }
        for node in (1..names.len()).rev().filter(|node| Some(names[*node]) != function) {
            let total = costs[node].total;
            costs[parents[node] as usize].total += total;
        }
        Self { tree, names, parents, costs }
    }

    fn calls(&self, function: &str) -> Vec<Path> {
        let is_call = |node: &usize| self.names[*node] == function && !self.costs[*node].total.is_zero();
        (1..self.names.len()).filter(is_call).map(|node| Path::to(node as u32)).collect()
    }

    fn candidate<'n>(&self, name: &'n str, parent: Option<usize>, paths: Vec<Path>) -> Candidate<'n> {
        let mut costs = ExactCosts::default();
        for path in &paths {
            costs += self.costs[path.source as usize];
        }
        Candidate { name, parent, costs, paths }
    }

    /// Lists the rows of callers or callees of the function `name`, costliest first. `starts` holds the places in the tree where the
    /// function is called. The callback `step` moves one frame further from such a place, and appends the callers or callees that it finds.
    fn list(
        &self,
        name: &str,
        starts: Vec<Path>,
        step: impl Fn(Path, &mut Vec<Path>),
        limits: CallTreeLimits,
        total: &AggregatedProfileValue,
    ) -> Vec<CallerOrCalleeRow> {
        let root = self.candidate(name, None, starts);
        if root.costs.total.is_zero() {
            return Vec::new();
        }
        let mut waiting = BinaryHeap::from([root]);
        let mut listed = Vec::<Listed<'_>>::new();
        while let Some(Candidate { name, parent, costs, paths }) = waiting.pop() {
            let row = listed.len();
            match parent {
                Some(parent) if row > limits.rows => {
                    listed[parent].rest += costs;
                    continue;
                }
                Some(parent) => listed[parent].children.push(row),
                None => {}
            }
            let depth = parent.map_or(0, |parent| listed[parent].depth + 1);
            listed.push(Listed { name, depth, costs, children: Vec::new(), rest: ExactCosts::default() });
            if depth >= limits.depth {
                continue;
            }
            let mut next = Vec::new();
            for path in paths {
                step(path, &mut next);
            }
            let mut by_name: HashMap<&str, Vec<Path>> = HashMap::new();
            for path in next.into_iter().filter(|path| !self.costs[path.source as usize].total.is_zero()) {
                by_name.entry(self.names[path.at as usize]).or_default().push(path);
            }
            waiting.extend(by_name.into_iter().map(|(name, paths)| self.candidate(name, Some(row), paths)));
        }
        in_preorder(self.tree, &listed, total)
    }
}

/// A row of callers or callees that is waiting in the priority queue. It is listed unless the row limit is reached first.
struct Candidate<'a> {
    name: &'a str,
    parent: Option<usize>,
    costs: ExactCosts,
    paths: Vec<Path>,
}

impl Ord for Candidate<'_> {
    /// Orders candidates by total cost. On equal cost, the candidate whose parent was listed first wins, and then the alphabetically first
    /// name. The result therefore does not depend on the order of the tree's nodes.
    fn cmp(&self, other: &Self) -> Ordering {
        let by_cost = self.costs.total.units.cmp(&other.costs.total.units);
        by_cost.then_with(|| (other.parent, other.name).cmp(&(self.parent, self.name)))
    }
}

impl PartialOrd for Candidate<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate<'_> {}

/// A row that is listed.
struct Listed<'a> {
    name: &'a str,
    depth: usize,
    costs: ExactCosts,
    children: Vec<usize>,
    /// The sum of the costs of this row's children that were left out because of the row limit.
    rest: ExactCosts,
}

fn in_preorder(
    tree: &WeightedCallTree,
    listed: &[Listed<'_>],
    total: &AggregatedProfileValue,
) -> Vec<CallerOrCalleeRow> {
    let to_amount =
        |cost: ExactCost| RawAndWeightedCost { sum: cost.sum, value: tree.to_value(cost.units) }.with_share_of(total);
    let mut rows = Vec::new();
    // A stack of `(row index, other)` for a depth-first walk. With `other` false, the entry outputs the row itself. With `other` true, it
    // follows the row's listed children, and outputs one extra row with the sum of the children that were left out.
    let mut todo = vec![(0, false)];
    while let Some((at, other)) = todo.pop() {
        let row = &listed[at];
        let (depth, name, costs) =
            if other { (row.depth + 1, TRUNCATED_NODE_NAME, row.rest) } else { (row.depth, row.name, row.costs) };
        let own = to_amount(costs.own);
        let total = to_amount(costs.total);
        rows.push(CallerOrCalleeRow { depth, function: name.to_owned(), own, total, other });
        if !other {
            todo.extend((!row.rest.total.is_zero()).then_some((at, true)));
            todo.extend(row.children.iter().rev().map(|child| (*child, false)));
        }
    }
    rows
}
