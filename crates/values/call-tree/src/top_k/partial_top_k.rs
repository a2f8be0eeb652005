//! The *partial top-k list*, which a server sends to the querier in place of its complete trees. It has the server's heaviest nodes with exact values,
//! and an upper bound for the total of any other node.

use std::sync::Arc;

use flamelake_model::StatusError;

use super::lazy_merge::{LazyMerge, nodes_max};
use super::{CallTrie, KnownTries, SumSet, TrieSum, WholeSums};
use crate::tree::Tree;

/// A server sends its whole tree if it is not much larger than requested. With 6, a request for 1,000 nodes returns the whole of a tree
/// with up to 6,000. Truncating such a tree would not pay off, because the querier would usually need a second request.
const WHOLE_FACTOR: usize = 6;
/// A server sends its whole tree if truncating it would save little. With 3, it does so if at least a third of the nodes would remain.
///
/// Far more nodes than requested can remain. Truncation keeps all nodes that tie with the lightest requested node, and all whose total
/// exceeds the request's `floor`.
const WHOLE_FACTOR_OF_TAKEN: usize = 3;
/// The estimated bytes of memory per node when trees are fully merged by function name.
const MERGED_NODE_BYTES: usize = 24;

/// A querier's request that says which nodes a server must include when it sends only the heaviest nodes of its tree. The server may send
/// additional nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TopKDemand {
    /// The number of heaviest nodes to send. Nodes that tie with the last of them are sent too.
    pub heaviest: usize,
    /// The server must send every node whose total is above this value.
    pub floor: i64,
    /// Call paths whose nodes the server must send, unless their total is 0. Only the paths in this list matter, and its values are
    /// ignored.
    pub listed: Option<Arc<PartialTopK>>,
    /// If set, the conditions under which a server may send its complete trees instead of only the heaviest nodes.
    pub whole: Option<WholeSums>,
}

impl Default for TopKDemand {
    /// Creates a request for all nodes.
    fn default() -> Self {
        Self { heaviest: usize::MAX, floor: 0, listed: None, whole: None }
    }
}

impl TopKDemand {
    /// Creates the first request that a flame graph query sends to the servers, for twice as many nodes as the flame graph shows. The
    /// margin avoids a second round if the servers have similar trees. In that case, the omitted nodes are too light to be shown even when
    /// summed over all servers.
    pub fn for_first_round(max_nodes: usize) -> Self {
        Self { heaviest: max_nodes.saturating_mul(2), floor: i64::MAX, listed: None, whole: None }
    }

    /// Whether all nodes are requested. The querier then merges the trees by function name.
    pub fn requests_all_nodes(&self) -> bool {
        self.heaviest == usize::MAX
    }

    /// Estimates the bytes of memory that the querier needs to fully merge a tree by function name. The result is 0 unless all nodes are
    /// requested, because a search for the heaviest nodes does not fully merge trees.
    pub(super) fn estimate_merge_bytes(&self, tree: &TrieSum) -> usize {
        if self.requests_all_nodes() { tree.len() * MERGED_NODE_BYTES } else { 0 }
    }

    pub(super) fn listed_tree(&self) -> Option<TrieSum> {
        self.listed.as_ref().map(|listed| listed.with_values(|_| [1, 0], 0))
    }
}

/// The heaviest nodes of one process's tree, with an upper bound for the omitted nodes. Node 0 is the root, and parents come before their
/// children.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PartialTopK {
    names: Vec<String>,
    nodes: Vec<PartialTopKNode>,
    bound: i64,
}

/// A node of a [`PartialTopK`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct PartialTopKNode {
    /// The index of the parent. The root has 0.
    pub parent: u32,
    /// The index of the node's name. It is ignored for the root.
    pub name: u32,
    /// The self value.
    pub value: i64,
    /// The sum of the totals of this node's children that the server omitted.
    pub rest: i64,
}

impl PartialTopK {
    /// Builds the list of a server's heaviest nodes from data that the server sent. Fails with `internal` if the data is malformed.
    /// `omitted_node_total_max` is the largest total that an omitted node may have.
    pub fn new(
        names: Vec<String>,
        nodes: Vec<PartialTopKNode>,
        omitted_node_total_max: i64,
    ) -> Result<Self, StatusError> {
        let is_valid = |(at, node): (usize, &PartialTopKNode)| {
            let is_linked = at == 0 || ((node.parent as usize) < at && (node.name as usize) < names.len());
            is_linked && node.value >= 0 && node.rest >= 0 && node.value.checked_add(node.rest).is_some()
        };
        if nodes.is_empty() || omitted_node_total_max < 0 || !nodes.iter().enumerate().all(is_valid) {
            return Err(StatusError::internal(
                "internal error: a partial flame graph from another server is malformed",
            ));
        }
        Ok(Self { names, nodes, bound: omitted_node_total_max })
    }

    /// The names that nodes refer to.
    pub fn function_names(&self) -> &[String] {
        &self.names
    }

    /// All nodes, the root first.
    pub fn nodes(&self) -> &[PartialTopKNode] {
        &self.nodes
    }

    /// Returns an upper bound for the total of any omitted node, or 0 if no node is omitted.
    pub fn max_total_of_omitted_node(&self) -> i64 {
        self.bound
    }

    /// The memory that the nodes and names use, in bytes.
    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.nodes[..]) + self.names.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>()
    }

    /// Builds the list of heaviest nodes from a merge of trees. The list has the root and the nodes in `taken`, which must include the
    /// parent of each of its nodes. For a diff, the list gets the values of the first profile.
    ///
    /// Nodes are stored depth first, so that the distance to a parent usually fits into one byte when they are encoded.
    pub(super) fn from_merge<const SIDES: usize>(merge: &LazyMerge<'_, SIDES>, taken: &[u32], bound: i64) -> Self {
        let mut top = Self { names: Vec::new(), nodes: Vec::with_capacity(taken.len() + 1), bound };
        let mut is_taken = vec![false; merge.nodes.len()];
        let mut own_names = vec![None; merge.names.len()];
        for at in taken {
            is_taken[*at as usize] = true;
        }
        let below = |at: u32, own: u32| {
            merge.nodes[at as usize].children().filter(|child| is_taken[*child as usize]).map(move |child| (child, own))
        };
        top.nodes.push(PartialTopKNode { rest: merge.nodes[0].totals[0], ..PartialTopKNode::default() });
        let mut open: Vec<_> = below(0, 0).collect();
        while let Some((at, parent)) = open.pop() {
            let node = &merge.nodes[at as usize];
            let name =
                *own_names[node.name as usize].get_or_insert_with(|| top.add_name(merge.names[node.name as usize]));
            let total = node.totals[0];
            let value = node.values[0];
            open.extend(below(at, top.nodes.len() as u32));
            top.nodes[parent as usize].rest -= total;
            top.nodes.push(PartialTopKNode { parent, name, value, rest: total - value });
        }
        top
    }

    /// Converts a tree to a node list that omits nothing. The tree must not have negative values.
    fn whole(tree: &TrieSum) -> Self {
        let root = PartialTopKNode { rest: tree.value(tree.root()), ..PartialTopKNode::default() };
        let mut top = Self { names: Vec::new(), nodes: vec![root], bound: 0 };
        let mut own_names = vec![None; tree.trie().name_count()];
        for (_, parent, name, value) in tree.walk() {
            let name = *own_names[name as usize].get_or_insert_with(|| top.add_name(tree.trie().name_text(name)));
            top.nodes.push(PartialTopKNode { parent, name, value, rest: 0 });
        }
        top
    }

    fn add_name(&mut self, name: &str) -> u32 {
        self.names.push(name.to_owned());
        self.names.len() as u32 - 1
    }

    /// Sets all node values to 0. The result only lists call paths, for example those that the querier requests from the servers.
    pub(super) fn into_list(mut self) -> Self {
        for node in &mut self.nodes {
            node.value = 0;
            node.rest = 0;
        }
        self
    }

    /// Builds a list of all paths of a tree, without values.
    pub(super) fn from_tree_paths(tree: &Tree) -> Self {
        let node = |at: u32| {
            let (parent, name) = tree.parent_and_name(at);
            PartialTopKNode { parent, name, ..PartialTopKNode::default() }
        };
        let nodes: Vec<_> =
            std::iter::once(PartialTopKNode::default()).chain((1..=tree.len() as u32).map(node)).collect();
        let name_count = nodes[1..].iter().map(|node| node.name + 1).max().unwrap_or(0);
        Self { names: (0..name_count).map(|name| tree.name_text(name).to_owned()).collect(), nodes, bound: 0 }
    }

    /// Converts the list of nodes to a tree that can be an input of a merge. For each node, `values` returns its self value and the total
    /// of its omitted children.
    fn with_values(&self, values: impl Fn(&PartialTopKNode) -> [i64; 2], bound: i64) -> TrieSum {
        let mut values: Vec<_> = (0..).zip(self.nodes.iter().map(values)).filter(|(_, both)| *both != [0, 0]).collect();
        let parent_of = |node: u32| self.nodes[node as usize].parent;
        let name_of = |node: u32| self.nodes[node as usize].name;
        let text_of = |name: u32| &*self.names[name as usize];
        let trie = CallTrie::from_tree_subset(&mut values, self.nodes.len(), parent_of, name_of, text_of);
        TrieSum::with_bound(trie, values, bound)
    }
}

impl From<&PartialTopK> for TrieSum {
    fn from(top: &PartialTopK) -> Self {
        top.with_values(|node| [node.value, node.rest], top.bound)
    }
}

/// A server's trees in the form in which they are sent to the querier: truncated to the heaviest nodes, or complete.
#[derive(Clone, Debug)]
pub enum SentSums {
    /// Only the heaviest nodes and those that the querier requested, with an upper bound for the others.
    Top(PartialTopK),
    /// The complete, unmerged trees. They are sent only if the querier's request allows it. The second field lists the call tries that the
    /// querier has cached, so that they need not be sent again.
    Trees(Vec<TrieSum>, Arc<KnownTries>),
    /// All nodes, merged into one tree. This is the fallback if a search from the root down cannot find the heaviest nodes, for example
    /// because of negative values.
    Whole(Tree),
}

impl SumSet {
    /// Reduces the trees to the nodes that the querier requested, for sending. All trees in the set must be complete, as they are on
    /// ingesters and store-gateways.
    pub fn into_response(self) -> SentSums {
        let demand = self.demand.clone();
        let trees = [self.into_trees()];
        debug_assert!(trees[0].iter().all(|tree| tree.bound() == 0));
        let merge_bytes = || trees[0].iter().map(|tree| demand.estimate_merge_bytes(tree)).sum();
        if let Some(whole) = &demand.whole
            && let Some(trees) = whole.choose(&trees[0], merge_bytes(), demand.requests_all_nodes())
        {
            return SentSums::Trees(trees, Arc::clone(&whole.known));
        }
        // A querier that wants all nodes, but no whole sums, is short of memory. It merges a plain tree as that arrives.
        let wants_plain_tree = demand.requests_all_nodes() && demand.whole.is_none();
        if !wants_plain_tree && let Some(top) = take(&trees, &demand) {
            return SentSums::Top(top);
        }
        let mut whole = Tree::new();
        for tree in trees.into_iter().flatten() {
            tree.merge_into(&mut whole);
        }
        SentSums::Whole(whole)
    }
}

/// Builds the list of heaviest nodes that `demand` requests. Returns `None` if those nodes cannot be found by a search from the root down.
fn take(trees: &[Vec<TrieSum>; 1], demand: &TopKDemand) -> Option<PartialTopK> {
    // If the trees have at most `small` nodes, send all nodes instead of only the heaviest. Listing all nodes requires merging them, so
    // `small` must stay within the limit on the number of nodes in a merge.
    let small = demand.heaviest.saturating_mul(WHOLE_FACTOR).min(nodes_max(demand.heaviest / 2));
    if TrieSum::have_at_most(&trees[0], small) {
        return take_all(trees, demand);
    }
    let top = descend(trees, demand, false)?;
    let nearly_whole = top.nodes.len() * WHOLE_FACTOR_OF_TAKEN;
    if top.bound > 0 && nearly_whole > small && TrieSum::have_at_most(&trees[0], nearly_whole) {
        return take_all(trees, demand).or(Some(top));
    }
    Some(top)
}

fn take_all(trees: &[Vec<TrieSum>; 1], demand: &TopKDemand) -> Option<PartialTopK> {
    match &trees[0][..] {
        [tree] => tree.is_ordered().then(|| PartialTopK::whole(tree)),
        _ => descend(trees, &TopKDemand { listed: None, whole: None, ..*demand }, true),
    }
}

/// Merges the trees from the root down. It keeps the nodes that `demand` requests, or all nodes if `takes_all` is set.
fn descend(trees: &[Vec<TrieSum>; 1], demand: &TopKDemand, takes_all: bool) -> Option<PartialTopK> {
    let listed = demand.listed_tree();
    let mut merge = LazyMerge::new(trees, listed.as_ref(), demand.heaviest)?;
    let mut taken = Vec::new();
    let mut bound = 0;
    let mut tie = i64::MAX;
    while let Some((total, at)) = merge.pop(0) {
        if taken.len() < demand.heaviest {
            tie = total;
        }
        if takes_all || total >= tie || total > demand.floor || merge.nodes[at as usize].is_listed {
            taken.push(at);
            taken.extend(merge.expand_run(at));
        } else {
            bound = bound.max(total);
        }
        if merge.is_too_large(demand.heaviest / 2) {
            return None;
        }
    }
    Some(PartialTopK::from_merge(&merge, &taken, bound))
}
