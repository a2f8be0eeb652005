//! What a process sends of its forest: the heaviest nodes with exact values, and a bound for all others.

use std::sync::Arc;

use super::descent::{Descent, nodes_max};
use super::{Forest, Outline, SourceTree};
use crate::StatusError;
use crate::tree::Tree;

/// Which nodes a treetop must have. It can have more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Demand {
    /// This many of the heaviest nodes, and those that tie with the last.
    pub heaviest: usize,
    /// All nodes with a larger total.
    pub floor: i64,
    /// The paths of these nodes, unless their total is 0. Their values in the list mean nothing.
    pub listed: Option<Arc<Treetop>>,
}

impl Default for Demand {
    /// Demands all nodes.
    fn default() -> Self {
        Self { heaviest: usize::MAX, floor: 0, listed: None }
    }
}

impl Demand {
    /// The first demand for a flame graph. With twice as many nodes as are shown, the bounds of similar parts add up to less than the cut.
    pub fn first(max_nodes: usize) -> Self {
        Self { heaviest: max_nodes.saturating_mul(2), floor: i64::MAX, listed: None }
    }

    pub(super) fn listed_tree(&self) -> Option<SourceTree> {
        self.listed.as_ref().map(|listed| listed.with_values(|_| [1, 0], 0))
    }
}

/// The upper part of a tree. Node 0 is the root, and parents come before their children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Treetop {
    names: Vec<String>,
    nodes: Vec<TreetopNode>,
    bound: i64,
}

/// A node of a [`Treetop`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TreetopNode {
    /// The index of the parent. The root has 0.
    pub parent: u32,
    /// The index of the name. The root has none, whatever this says.
    pub name: u32,
    /// The self value.
    pub value: i64,
    /// The total of the children that are left out.
    pub rest: i64,
}

impl Treetop {
    /// Checks a treetop from another process. No node that it leaves out may have a total above `bound`.
    pub fn new(names: Vec<String>, nodes: Vec<TreetopNode>, bound: i64) -> Result<Self, StatusError> {
        let is_valid = |(at, node): (usize, &TreetopNode)| {
            let is_linked = at == 0 || ((node.parent as usize) < at && (node.name as usize) < names.len());
            is_linked && node.value >= 0 && node.rest >= 0 && node.value.checked_add(node.rest).is_some()
        };
        if nodes.is_empty() || bound < 0 || !nodes.iter().enumerate().all(is_valid) {
            return Err(StatusError::internal("a partial tree is malformed"));
        }
        Ok(Self { names, nodes, bound })
    }

    /// The names that nodes refer to.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// All nodes, the root first.
    pub fn nodes(&self) -> &[TreetopNode] {
        &self.nodes
    }

    /// The largest total of a node that is left out, or 0 if the tree is whole.
    pub fn bound(&self) -> i64 {
        self.bound
    }

    /// Memory in use.
    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.nodes[..]) + self.names.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>()
    }

    /// Takes the root and some expanded nodes of a descent, with the values of its first side. Parents must come before their children.
    pub(super) fn of<const SIDES: usize>(descent: &Descent<'_, SIDES>, taken: &[u32], bound: i64) -> Self {
        let mut top = Self { names: Vec::new(), nodes: Vec::with_capacity(taken.len() + 1), bound };
        let (mut own_nodes, mut own_names) = (vec![0; descent.nodes.len()], vec![None; descent.names.len()]);
        top.nodes.push(TreetopNode { rest: descent.nodes[0].totals[0], ..TreetopNode::default() });
        for &at in taken {
            let node = &descent.nodes[at as usize];
            let name = *own_names[node.name as usize].get_or_insert_with(|| {
                top.names.push(descent.names[node.name as usize].to_owned());
                top.names.len() as u32 - 1
            });
            let (parent, total, value) = (own_nodes[node.parent as usize], node.totals[0], node.values[0]);
            own_nodes[at as usize] = top.nodes.len() as u32;
            top.nodes[parent as usize].rest -= total;
            top.nodes.push(TreetopNode { parent, name, value, rest: total - value });
        }
        top
    }

    /// Drops the values, which a list does not need.
    pub(super) fn into_list(mut self) -> Self {
        self.nodes.iter_mut().for_each(|node| (node.value, node.rest) = (0, 0));
        self
    }

    /// Lists the paths of a tree.
    pub(super) fn list(tree: &Tree) -> Self {
        let node = |at: u32| {
            let (parent, name) = tree.parent_and_name(at);
            TreetopNode { parent, name, ..TreetopNode::default() }
        };
        let nodes: Vec<_> = std::iter::once(TreetopNode::default()).chain((1..=tree.len() as u32).map(node)).collect();
        let name_count = nodes[1..].iter().map(|node| node.name + 1).max().unwrap_or(0);
        Self { names: (0..name_count).map(|name| tree.name(name).to_owned()).collect(), nodes, bound: 0 }
    }

    /// `values` returns the self value and the rest of a node.
    fn with_values(&self, values: impl Fn(&TreetopNode) -> [i64; 2], bound: i64) -> SourceTree {
        let mut values: Vec<_> = (0..).zip(self.nodes.iter().map(values)).filter(|(_, both)| *both != [0, 0]).collect();
        let describe = |node: u32| (self.nodes[node as usize].parent, self.nodes[node as usize].name);
        let outline = Outline::of_paths(&mut values, self.nodes.len(), describe, |name| &self.names[name as usize]);
        SourceTree::with_bound(outline, values, bound)
    }
}

impl From<&Treetop> for SourceTree {
    fn from(top: &Treetop) -> Self {
        top.with_values(|node| [node.value, node.rest], top.bound)
    }
}

/// What is left of a forest for another process.
#[derive(Clone, Debug)]
pub enum Pruned {
    /// The nodes that were demanded.
    Top(Treetop),
    /// All nodes, because the heaviest cannot be found from the root down.
    Whole(Tree),
}

impl Forest {
    /// Returns the nodes that the forest's demand asks for. It must consist of whole trees, as those of ingesters and store-gateways do.
    pub fn prune(self) -> Pruned {
        let demand = self.demand.clone();
        let trees = [self.into_trees()];
        debug_assert!(trees[0].iter().all(|tree| tree.bound() == 0));
        if let Some(top) = take(&trees, &demand) {
            return Pruned::Top(top);
        }
        let mut whole = Tree::new();
        trees.into_iter().flatten().for_each(|tree| tree.merge_into(&mut whole));
        Pruned::Whole(whole)
    }
}

fn take(trees: &[Vec<SourceTree>; 1], demand: &Demand) -> Option<Treetop> {
    let listed = demand.listed_tree();
    let mut descent = Descent::new(trees, listed.as_ref(), demand.heaviest)?;
    // Sending a tree that is not much larger than the demand saves a second round.
    let is_small = SourceTree::have_at_most(&trees[0], demand.heaviest.saturating_mul(2));
    let (mut taken, mut bound, mut tie) = (Vec::new(), 0, i64::MAX);
    while let Some((total, at)) = descent.pop(0) {
        if taken.len() < demand.heaviest {
            tie = total;
        }
        if is_small || total >= tie || total > demand.floor || descent.nodes[at as usize].is_listed {
            taken.push(at);
            descent.expand(at);
        } else {
            bound = bound.max(total);
        }
        if descent.nodes.len() > nodes_max(demand.heaviest / 2) {
            return None;
        }
    }
    Some(Treetop::of(&descent, &taken, bound))
}
