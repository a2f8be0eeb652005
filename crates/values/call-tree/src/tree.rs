//! Trees of function names with exact values. Flame graphs, diffs and the API's tree encoding are derived from them.
//!
//! A tree is never truncated while it is built or merged. [`Tree::truncated_view`] truncates only once, for rendering, so the result does not depend
//! on how the data was spread over blocks and servers. Merging is associative and commutative, because a node is identified by its path of
//! names and its value wraps on overflow. Parents are stored before their children, so one backward pass computes all totals.

mod names;
mod numbering;
mod drawn;
mod bars;
mod view;
mod reader;
mod bytes;
mod codec;

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use flamelake_model::{ErrorCode, HasErrorCode};
use hashbrown::HashTable;

pub use self::bars::TRUNCATED_NODE_NAME;
pub(crate) use self::bars::{Bar, Drawable, Label};
pub(crate) use self::drawn::DrawnNodes;
pub use self::names::NameInterner;
use self::numbering::IdMap;
pub(crate) use self::reader::Reader;
pub use self::view::{TreeView, TruncatedCallTreeNode};

/// Identifies a node within one call tree or call trie. The root has the id 0.
pub type NodeId = u32;
/// The id of a node's parent.
pub type ParentId = NodeId;
/// Identifies a function name within one call tree or call trie.
pub type NameId = u32;
/// The id that each node of a merged tree has in the tree that it was merged into, indexed by the node's original id.
pub type NewNodeIdsByOldId = Vec<NodeId>;

/// Index of the virtual root.
pub const ROOT_NODE: NodeId = 0;

/// A node of a call tree that the caller stores in its own form, as input for [`Tree::merge_nodes`].
#[derive(Clone, Copy, Debug)]
pub struct InputTreeNode<'a> {
    /// The id of the node in the caller's tree.
    pub id: NodeId,
    /// The id of the node's parent in the caller's tree. 0 is the virtual root.
    pub parent: ParentId,
    /// The name of the node's function.
    pub name: &'a str,
    /// The value of the node itself, excluding the values of its descendants.
    pub self_value: i64,
}

/// An exact (never truncated) tree of function names.
#[derive(Clone, Debug)]
pub struct Tree {
    nodes: Vec<Node>,
    names: NameInterner,
    /// A hash table that finds a node's index by its parent and name. Most nodes are stored directly after their parent. Those nodes need
    /// no entry, because a lookup checks that position first.
    children: HashTable<u32>,
    hasher: foldhash::fast::RandomState,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    parent: u32,
    name: u32,
    value: i64,
}

/// Why bytes could not be decoded as a tree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the encoded call tree is malformed at byte {at}: {what}")]
pub struct TreeDecodeError {
    /// The byte offset at which decoding stopped.
    pub at: usize,
    /// A description of the problem.
    pub what: &'static str,
}

impl HasErrorCode for TreeDecodeError {
    fn code(&self) -> ErrorCode {
        ErrorCode::DataLoss
    }
}

impl Default for Tree {
    fn default() -> Self {
        Self {
            nodes: vec![Node { parent: ROOT_NODE, name: u32::MAX, value: 0 }],
            names: NameInterner::default(),
            children: HashTable::new(),
            hasher: foldhash::fast::RandomState::default(),
        }
    }
}

impl PartialEq for Tree {
    /// Trees are equal if they have the same paths and values, regardless of insertion order.
    fn eq(&self, other: &Self) -> bool {
        self.folded_stacks() == other.folded_stacks()
    }
}

impl Eq for Tree {}

impl Tree {
    /// Creates an empty tree.
    pub fn new() -> Self {
        Self::default()
    }

    /// Builds a tree without values from distinct nodes `(parent, name id)`. All name ids must be below `name_count`. The hash tables for
    /// lookups are not built, so nothing may be added to the tree afterwards.
    pub(crate) fn from_paths<'a>(nodes: &[(u32, u32)], name_count: usize, text: impl Fn(u32) -> &'a str) -> Self {
        let mut tree = Self::default();
        let mut names = vec![None; name_count];
        tree.nodes.extend(nodes.iter().map(|&(parent, name)| {
            let name = *names[name as usize].get_or_insert_with(|| tree.names.push_unindexed(text(name)));
            Node { parent, name, value: 0 }
        }));
        tree
    }

    /// Whether the tree has only the virtual root.
    pub fn is_empty(&self) -> bool {
        self.nodes.len() == 1
    }

    /// Number of nodes without the virtual root. It includes nodes with a total of 0, which are never drawn.
    pub fn len(&self) -> usize {
        self.nodes.len() - 1
    }

    /// Memory in use. Capacity that was never written is not resident, so it is not counted.
    pub fn memory_bytes(&self) -> usize {
        self.nodes.len() * size_of::<Node>() + self.children.allocation_size() + self.names.memory_bytes()
    }

    /// Counts the nodes that remain after truncation to the `max_nodes` heaviest. All nodes that tie with the lightest of those are kept,
    /// so the count can be much larger than `max_nodes`.
    pub fn count_nodes_after_truncation(&self, max_nodes: Option<usize>) -> usize {
        let totals = self.totals();
        let min = truncation_threshold(&totals[1..], max_nodes);
        totals[1..].iter().filter(|total| **total != 0 && **total >= min).count()
    }

    /// Wrapping sum of all values.
    pub fn total(&self) -> i64 {
        self.nodes.iter().fold(0, |sum, node| sum.wrapping_add(node.value))
    }

    /// Adds a value to the last node of a path, given root first. An empty path is ignored.
    pub fn add<'a>(&mut self, path: impl IntoIterator<Item = &'a str>, value: i64) {
        let mut node = ROOT_NODE;
        for name in path {
            let name = self.names.intern(name);
            node = self.child(node, name);
        }
        if node != ROOT_NODE {
            self.add_value(node, value);
        }
    }

    /// Merges nodes that use the caller's own ids. Each node must come after its parent, or it is skipped with its whole subtree.
    pub fn merge_nodes<'a>(&mut self, nodes: impl Iterator<Item = InputTreeNode<'a>>) {
        let mut own = IdMap::default();
        own.set(ROOT_NODE, ROOT_NODE);
        for InputTreeNode { id, parent, name, self_value } in nodes {
            let Some(parent) = own.get(parent) else { continue };
            let name = self.names.intern(name);
            let node = self.child(parent, name);
            self.add_value(node, self_value);
            own.set(id, node);
        }
    }

    /// Like [`merge_nodes`](Self::merge_nodes), with names given as ids. It is faster, because it calls `text_of_name_id` only once per
    /// name.
    pub fn merge_nodes_with_name_ids<'a>(
        &mut self,
        nodes: impl Iterator<Item = (NodeId, ParentId, NameId, i64)>,
        mut text_of_name_id: impl FnMut(NameId) -> &'a str,
    ) {
        let mut own = IdMap::default();
        let mut names = IdMap::default();
        own.set(ROOT_NODE, ROOT_NODE);
        for (id, parent, their_name, value) in nodes {
            let Some(parent) = own.get(parent) else { continue };
            let name = names.get(their_name).unwrap_or_else(|| {
                let name = self.names.intern(text_of_name_id(their_name));
                names.set(their_name, name);
                name
            });
            let node = self.child(parent, name);
            self.add_value(node, value);
            own.set(id, node);
        }
    }

    /// Merges another tree into this one.
    pub fn merge(&mut self, other: &Self) {
        if self.is_empty() {
            self.clone_from(other);
        } else {
            self.merge_and_map_node_ids(other);
        }
    }

    /// Merges `source` into this tree. For each node of `source`, it returns the index of the corresponding node in this tree.
    pub fn merge_and_map_node_ids(&mut self, source: &Self) -> NewNodeIdsByOldId {
        let names: Vec<u32> =
            (0..source.names.len() as u32).map(|name| self.names.intern(source.names.get(name))).collect();
        let mut own = vec![ROOT_NODE; source.nodes.len()];
        for (at, node) in source.nodes.iter().enumerate().skip(1) {
            let merged = self.child(own[node.parent as usize], names[node.name as usize]);
            self.add_value(merged, node.value);
            own[at] = merged;
        }
        own
    }

    /// The folded stacks: each path with a non-zero self value, joined by `;`.
    pub fn folded_stacks(&self) -> BTreeMap<String, i64> {
        let mut stacks = BTreeMap::new();
        let mut paths = vec![String::new(); self.nodes.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1) {
            let above = &paths[node.parent as usize];
            let name = self.names.get(node.name);
            paths[at] = if node.parent == ROOT_NODE { name.to_string() } else { format!("{above};{name}") };
            if node.value != 0 {
                let sum = stacks.entry(paths[at].clone()).or_insert(0_i64);
                *sum = sum.wrapping_add(node.value);
            }
        }
        stacks
    }

    /// Iterates over the nodes as `(parent, name, value)`, parents first. Nodes are numbered from 1, and parent 0 is the virtual root.
    pub fn iter(&self) -> impl Iterator<Item = (ParentId, &str, i64)> {
        self.nodes.iter().skip(1).map(|node| (node.parent, self.names.get(node.name), node.value))
    }

    /// Like [`iter`](Self::iter), but yields the id of each name instead of its text. A caller can then process each name once, instead of
    /// once per node.
    pub fn iter_with_name_ids(
        &self,
    ) -> impl ExactSizeIterator<Item = (ParentId, NameId, i64)> + DoubleEndedIterator + Clone {
        self.nodes[1..].iter().map(|node| (node.parent, node.name, node.value))
    }

    /// Iterates over the names in the order of their ids.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        (0..self.names.len() as u32).map(|name| self.names.get(name))
    }

    /// A view for rendering, with sorted children and truncated to `max_nodes` if that is set.
    pub fn truncated_view(&self, max_nodes: Option<usize>) -> TreeView<'_> {
        TreeView::new(self, max_nodes)
    }

    pub(crate) fn intern(&mut self, name: &str) -> u32 {
        self.names.intern(name)
    }

    #[inline]
    pub(crate) fn add_value(&mut self, node: u32, value: i64) {
        let sum = &mut self.nodes[node as usize].value;
        *sum = sum.wrapping_add(value);
    }

    /// Finds or creates the child of `parent` with this name id. Most stacks end in a long chain of single children, and those are found
    /// without hashing.
    #[inline]
    pub(crate) fn child(&mut self, parent: u32, name: u32) -> u32 {
        // First check whether the child is the node that is stored directly after the parent. If the parent is the last node, a new child
        // is stored there.
        match self.nodes.get(parent as usize + 1) {
            Some(next) if (next.parent, next.name) != (parent, name) => return self.indexed_child(parent, name),
            Some(_) => {}
            None => self.nodes.push(Node { parent, name, value: 0 }),
        }
        parent + 1
    }

    fn indexed_child(&mut self, parent: u32, name: u32) -> u32 {
        let Self { nodes, children, hasher, .. } = self;
        let key = |node: u32| (nodes[node as usize].parent, nodes[node as usize].name);
        let hash = hasher.hash_one((parent, name));
        if let Some(child) = children.find(hash, |child| key(*child) == (parent, name)) {
            return *child;
        }
        let new = u32::try_from(nodes.len()).expect("a tree that fits in memory has fewer than 2^32 nodes");
        children.insert_unique(hash, new, |child| hasher.hash_one(key(*child)));
        nodes.push(Node { parent, name, value: 0 });
        new
    }

    /// For each node, whether its subtree has a non-zero value.
    fn live(&self) -> Vec<bool> {
        let mut live: Vec<bool> = self.nodes.iter().map(|node| node.value != 0).collect();
        for at in (1..self.nodes.len()).rev().filter(|at| self.nodes[*at].parent != ROOT_NODE) {
            live[self.nodes[at].parent as usize] |= live[at];
        }
        live
    }

    /// The total of each node: its self value plus all descendants.
    fn totals(&self) -> Vec<i64> {
        self.totals_of(self.values())
    }

    /// The self value of each node.
    pub(crate) fn values(&self) -> Vec<i64> {
        self.nodes.iter().map(|node| node.value).collect()
    }

    /// Turns the given self values, one per node, into totals.
    pub(crate) fn totals_of(&self, mut totals: Vec<i64>) -> Vec<i64> {
        for at in (1..self.nodes.len()).rev() {
            let parent = self.nodes[at].parent as usize;
            totals[parent] = totals[parent].wrapping_add(totals[at]);
        }
        totals
    }

    /// The parent of a node other than the root, and the id of its name.
    pub(crate) fn parent_and_name(&self, node: u32) -> (u32, u32) {
        (self.nodes[node as usize].parent, self.nodes[node as usize].name)
    }

    /// The text of a name id.
    pub fn name_text(&self, name_id: NameId) -> &str {
        self.names.get(name_id)
    }

    /// Returns a node's name, together with a small id that lets the flame graph layout look up the name without hashing. The root has an
    /// empty name and a reserved id.
    pub(crate) fn label(&self, node: u32) -> Label<'_> {
        match node {
            ROOT_NODE => Label::ROOT,
            _ => Label { id: self.nodes[node as usize].name + Label::FIRST_NAME, text: self.name_of(node) },
        }
    }

    pub(crate) fn name_of(&self, node: u32) -> &str {
        if node == ROOT_NODE { "" } else { self.names.get(self.nodes[node as usize].name) }
    }
}

/// The smallest total that survives truncation: the `max_nodes`-th largest, or `i64::MIN` if all nodes fit. Nodes with a total of 0 are
/// never drawn and do not count.
pub(crate) fn truncation_threshold(totals: &[i64], max_nodes: Option<usize>) -> i64 {
    let Some(max) = max_nodes.filter(|max| *max > 0 && totals.len() > *max) else { return i64::MIN };
    let mut totals: Vec<i64> = totals.iter().copied().filter(|total| *total != 0).collect();
    if totals.len() <= max {
        return i64::MIN;
    }
    let (_, nth, _) = totals.select_nth_unstable_by(max - 1, |left, right| right.cmp(left));
    *nth
}

#[cfg(test)]
mod tests;
