//! The values of one source on an outline. A subtree is a range of ids, so its total is the difference of two running sums, and nothing
//! is computed for the nodes that a query does not visit.

use std::sync::Arc;

use super::Outline;
use super::node_sums::sum_by_node;
use crate::tree::Tree;

/// What a node can need beyond its outline: its origin in a descent, or its place in a tree that is merged by name.
const NODE_RESERVE_BYTES: usize = 24;
/// If fewer than one in this many nodes have a self value, the paths to them are likely a small part of the outline.
const SPARSE_SHARE: usize = 32;

/// A tree that can be walked from its root down.
#[derive(Clone, Debug)]
pub struct SourceTree {
    outline: Arc<Outline>,
    /// Whether the outline also has paths without a value.
    is_shared: bool,
    /// The nodes that have a self value, in ascending order. They can have children.
    leaves: Vec<u32>,
    /// The sum of the values before each leaf, followed by the sum of all.
    sums: Vec<i64>,
    /// For each leaf of a treetop, the part of its value that belongs to children that were left out. Empty for a whole tree.
    rests: Vec<i64>,
    /// No node that was left out has a larger total. 0 for a whole tree.
    bound: i64,
    /// Whether no child is heavier than its parent. Only negative values and sums that overflow break this.
    is_ordered: bool,
}

/// A node with the range of the leaves at or below it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    node: u32,
    first: u32,
    end: u32,
}

impl SourceTree {
    /// Puts self values on the nodes of an outline. They can come in any order, and several for one node.
    pub fn on(outline: Arc<Outline>, values: Vec<(u32, i64)>) -> Self {
        let (leaves, values) = sum_by_node(values, outline.node_count());
        let (mut sums, mut sum, mut is_ordered) = (Vec::with_capacity(values.len() + 1), 0_i64, true);
        sums.push(0);
        for value in &values {
            sum = sum.wrapping_add(*value);
            is_ordered &= (sum | value) >= 0;
            sums.push(sum);
        }
        Self { outline, is_shared: true, leaves, sums, rests: Vec::new(), bound: 0, is_ordered }
    }

    /// Like [`on`](Self::on), for a source without an outline. It has `count` nodes, of which the root is 0 and parents come first.
    /// `describe` returns a node's parent and the id of its name.
    pub fn new<'a>(
        mut values: Vec<(u32, i64)>,
        count: usize,
        describe: impl Fn(u32) -> (u32, u32),
        text: impl Fn(u32) -> &'a str,
    ) -> Self {
        let outline = Outline::of_paths(&mut values, count, describe, text);
        Self { is_shared: false, ..Self::on(Arc::new(outline), values) }
    }

    /// Builds the tree of a treetop from the self value and the rest of each node that has one of them.
    pub(super) fn with_bound(outline: Outline, mut values: Vec<(u32, [i64; 2])>, bound: i64) -> Self {
        values.sort_unstable_by_key(|(node, _)| *node);
        let rests = values.iter().map(|(_, [_, rest])| *rest).collect();
        let sums = values.into_iter().map(|(node, [value, rest])| (node, value + rest)).collect();
        Self { is_shared: false, rests, bound, ..Self::on(Arc::new(outline), sums) }
    }

    /// Number of nodes without the root. Those of a shared outline count even if they have no value.
    pub(super) fn len(&self) -> usize {
        self.outline.node_count() - 1
    }

    /// Whether the trees together have at most `limit` nodes with a value at or below them.
    pub(super) fn have_at_most(trees: &[Self], limit: usize) -> bool {
        let sum = |count: fn(&Self) -> usize| trees.iter().map(count).sum::<usize>();
        sum(Self::len) <= limit
            || (sum(|tree| tree.leaves.len()) <= limit && trees.iter().flat_map(Self::walk).nth(limit).is_none())
    }

    /// Whether it has no value, not even in nodes that were left out.
    pub(super) fn is_empty(&self) -> bool {
        self.leaves.is_empty() && self.bound == 0
    }

    /// The memory that it uses or can need. A shared outline counts too, because its cache can drop it at any time.
    pub(super) fn memory_bytes(&self) -> usize {
        let values = size_of_val(&self.leaves[..]) + size_of_val(&self.sums[..]) + size_of_val(&self.rests[..]);
        self.outline.memory_bytes() + self.len() * NODE_RESERVE_BYTES + values
    }

    pub(super) fn bound(&self) -> i64 {
        self.bound
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.is_ordered
    }

    pub(super) fn outline(&self) -> &Outline {
        &self.outline
    }

    pub(super) fn root(&self) -> Branch {
        Branch { node: 0, first: 0, end: self.leaves.len() as u32 }
    }

    pub(super) fn name_of(&self, branch: Branch) -> u32 {
        self.outline.name_of(branch.node)
    }

    /// Loads what the outline says about a node into the CPU's cache.
    pub(super) fn touch(&self, branch: Branch) {
        std::hint::black_box(self.outline.later_children(branch.node).len());
    }

    pub(super) fn total(&self, branch: Branch) -> i64 {
        self.sums[branch.end as usize].wrapping_sub(self.sums[branch.first as usize])
    }

    /// The self value.
    pub(super) fn value(&self, branch: Branch) -> i64 {
        if !self.is_leaf(branch) {
            return 0;
        }
        let rest = self.rests.get(branch.first as usize).copied().unwrap_or(0);
        self.total(Branch { end: branch.first + 1, ..branch }).wrapping_sub(rest)
    }

    fn is_leaf(&self, branch: Branch) -> bool {
        branch.first < branch.end && self.leaves[branch.first as usize] == branch.node
    }

    /// The children that have a value at or below them.
    pub(super) fn children(&self, parent: Branch) -> impl Iterator<Item = Branch> + '_ {
        let (mut node, mut first) = (parent.node + 1, parent.first + u32::from(self.is_leaf(parent)));
        let mut later = self.outline.later_children(parent.node);
        std::iter::from_fn(move || {
            let leaves = &self.leaves[first as usize..parent.end as usize];
            let next = *leaves.first()?;
            while let Some((sibling, rest)) = later.split_first().filter(|(sibling, _)| **sibling <= next) {
                (node, later) = (*sibling, rest);
            }
            let count = later.first().map_or(leaves.len(), |after| count_below(leaves, *after));
            let child = Branch { node, first, end: first + count as u32 };
            first = child.end;
            Some(child)
        })
    }

    /// Lists `(id, parent, name, value)` for the nodes that have a value at or below them. The ids rise from 1, and the root is 0.
    fn walk(&self) -> impl Iterator<Item = (u32, u32, u32, i64)> + '_ {
        let mut open: Vec<(u32, Branch)> = self.children(self.root()).map(|child| (0, child)).collect();
        (1..).map_while(move |id| {
            let (parent, branch) = open.pop()?;
            open.extend(self.children(branch).map(|child| (id, child)));
            Some((id, parent, self.name_of(branch), self.value(branch)))
        })
    }

    /// Replaces a shared outline of which it uses little by a copy of its own paths.
    pub(super) fn detach(&mut self) {
        if !self.is_shared || self.leaves.len() * SPARSE_SHARE > self.len() {
            return;
        }
        let (mut links, mut values) = (vec![(0, 0)], Vec::with_capacity(self.leaves.len()));
        for (id, parent, name, value) in self.walk() {
            links.push((parent, name));
            values.extend((value != 0).then_some((id, value)));
        }
        *self = Self::new(values, links.len(), |node| links[node as usize], |name| self.outline.text(name));
    }

    /// Adds all nodes to a tree by name.
    pub(super) fn merge_into(&self, tree: &mut Tree) {
        tree.merge_named(self.walk(), |name| self.outline.text(name));
    }
}

impl From<&Tree> for SourceTree {
    fn from(tree: &Tree) -> Self {
        let values = (1..).zip(tree.iter()).map(|(node, (_, _, value))| (node, value));
        let values = values.filter(|(_, value)| *value != 0).collect();
        Self::new(values, tree.len() + 1, |node| tree.parent_and_name(node), |name| tree.name(name))
    }
}

/// Counts the ascending numbers that are below `limit`. Most subtrees are small, so it searches near the start first.
fn count_below(numbers: &[u32], limit: u32) -> usize {
    let mut end = 8;
    while end < numbers.len() && numbers[end] < limit {
        end *= 8;
    }
    numbers[..end.min(numbers.len())].partition_point(|number| *number < limit)
}
