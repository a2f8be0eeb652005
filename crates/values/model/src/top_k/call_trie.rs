//! The call trie: the structure of a tree of function names, without values. Nodes are numbered in preorder, so every subtree is a range of
//! ids.

mod columns;
mod codec;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

pub use self::codec::CallTrieHash;
use self::columns::{NodeNames, Parents};
use super::name_list::NameList;
use super::node_set::NodeSet;
use crate::tree::{NameId, NodeId};

const NONE: u32 = u32::MAX;

/// The call paths of a tree, made of function names, without any values. Node 0 is the root, and siblings have different names. All queries
/// on the same service in the same block share one call trie.
#[derive(Clone, Debug)]
pub struct CallTrie {
    parents: Parents,
    node_names: NodeNames,
    /// A table of the *forks*, which are the nodes with several children.
    ///
    /// Each fork has a header entry, followed by one entry per child. In a header entry, the field `node` is the fork's id, and the field
    /// `fork` is its number of children. The last header entry only marks the end of the table.
    ///
    /// The child entries repeat data from the per-node arrays, so that siblings are adjacent in memory. In the per-node arrays, visiting
    /// each sibling would cause a CPU cache miss.
    forks: Vec<Place>,
    names: Arc<NameList>,
    id: OnceLock<CallTrieHash>,
    recursive_calls: OnceLock<NodeSet>,
    /// Whether the call trie was received from another process.
    is_received: bool,
}

/// One step of a depth-first walk through a call trie.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// The walk goes down to the child that has this name id.
    Enter(u32),
    /// The current node has this self value.
    Add(i64),
    /// The walk goes up to the parent.
    Leave,
}

/// A cursor for walking down the call trie. Besides the node and its name id, it stores where the tree next branches, so that children can
/// be found without a search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) node: u32,
    pub(super) name: u32,
    /// The index in the table `forks` of the next branching point. That is the first node with several children in preorder, starting with
    /// this node itself. On the way there, a node's only child always has the node's id plus 1.
    fork: u32,
}

impl CallTrie {
    /// Builds a call trie from each node's parent and name id. `name_end_offsets` says where each name ends in `concatenated_names`.
    /// Parents must have smaller ids than their children. Returns `None` if the nodes are not in preorder.
    pub fn from_preorder(
        parents: Vec<NodeId>,
        node_name_ids: Vec<NameId>,
        concatenated_names: String,
        name_end_offsets: Vec<usize>,
    ) -> Option<Self> {
        let mut ends = vec![u32::try_from(parents.len()).ok()?; parents.len()];
        for (node, parent) in (0..).zip(&parents).skip(1) {
            // Nodes are in preorder. Walk up from the previous node to this node's parent. The subtrees of the nodes that are passed on the
            // way are now complete, so record that they end at this node.
            let mut open: u32 = node - 1;
            while open > *parent {
                ends[open as usize] = node;
                open = parents[open as usize];
            }
            if open != *parent {
                return None;
            }
        }
        Some(Self::new(&parents, ends, node_name_ids, NameList::new(concatenated_names, name_end_offsets)))
    }

    /// Builds the per-node arrays, and the table of the nodes that have several children. For each node, `ends` holds the first id after
    /// its subtree. That is the id of its next sibling, if it has one.
    fn new(parents: &[u32], mut ends: Vec<u32>, node_names: Vec<u32>, names: NameList) -> Self {
        let mut forks = Vec::new();
        for at in 0..ends.len() {
            // Reuse `ends` to avoid allocating another array. The node's old entry, the end of its subtree, moves to `end`. The new entry
            // is the index in `forks` of the next node that has several children.
            let end = std::mem::replace(&mut ends[at], forks.len() as u32);
            if ends.get(at + 1).is_none_or(|sibling| *sibling >= end) {
                continue;
            }
            let heading = forks.len();
            let mut node = at as u32 + 1;
            forks.push(Place { node: at as u32, name: NONE, fork: 0 });
            while node < end {
                forks.push(Place { node, name: node_names[node as usize], fork: 0 });
                node = ends[node as usize];
            }
            forks[heading].fork = (forks.len() - heading - 1) as u32;
        }
        let mut rest = &mut forks[..];
        while let Some((heading, later)) = rest.split_first_mut() {
            let (children, later) = later.split_at_mut(heading.fork as usize);
            children.iter_mut().for_each(|child| child.fork = ends[child.node as usize]);
            rest = later;
        }
        forks.push(Place { node: NONE, name: NONE, fork: 0 });
        forks.shrink_to_fit();
        let parents = Parents::new(parents);
        let node_names = NodeNames::new(node_names, names.len());
        let id = OnceLock::new();
        let recursive_calls = OnceLock::new();
        Self { parents, node_names, forks, names: Arc::new(names), id, recursive_calls, is_received: false }
    }

    /// Builds a call trie from a source tree, keeping only the paths that lead to the nodes in `kept_nodes_to_renumber`. Their ids are
    /// then replaced with the ids in the new trie. The payload beside each id is not read or changed.
    ///
    /// The node ids of the source tree must be below `source_node_count`. The root must be 0, and parents must come before their children.
    pub fn from_tree_subset<'a, Payload>(
        kept_nodes_to_renumber: &mut [(NodeId, Payload)],
        source_node_count: usize,
        parent_and_name_id_of: impl Fn(NodeId) -> (NodeId, NameId),
        text_of_name_id: impl Fn(NameId) -> &'a str,
    ) -> Self {
        // Compute the size of each subtree, counting only nodes on a path to a kept node. Nodes of size 0 are left out.
        let mut sizes = vec![0_u32; source_node_count.max(1)];
        kept_nodes_to_renumber.iter().for_each(|(node, _)| sizes[*node as usize] = 1);
        for node in (1..source_node_count).rev() {
            if sizes[node] > 0 {
                let parent = parent_and_name_id_of(node as u32).0 as usize;
                sizes[parent] = sizes[parent].max(1) + sizes[node];
            }
        }
        let mut ends = vec![1; sizes[0].max(1) as usize];
        let mut node_names = vec![NONE; sizes[0].max(1) as usize];
        let mut parents = vec![0; ends.len()];
        let mut names = String::new();
        let mut name_ends = Vec::new();
        // Reuse `sizes` to avoid allocating another array. The loop replaces each node's subtree size with the node's id in the new trie.
        // Meanwhile, `ends` holds for each new node the id that its next child will get.
        let mut ids = sizes;
        let mut own_names = Vec::new();
        ids[0] = 0;
        for node in 1..source_node_count {
            let size = ids[node];
            if size == 0 {
                continue;
            }
            let (parent, their_name) = parent_and_name_id_of(node as u32);
            if own_names.len() <= their_name as usize {
                own_names.resize(their_name as usize + 1, NONE);
            }
            let name = &mut own_names[their_name as usize];
            if *name == NONE {
                *name = name_ends.len() as u32;
                names.push_str(text_of_name_id(their_name));
                name_ends.push(names.len());
            }
            let next = &mut ends[ids[parent as usize] as usize];
            let id = std::mem::replace(next, *next + size);
            parents[id as usize] = ids[parent as usize];
            ends[id as usize] = id + 1;
            node_names[id as usize] = *name;
            ids[node] = id;
        }
        kept_nodes_to_renumber.iter_mut().for_each(|(node, _)| *node = ids[*node as usize]);
        drop(ids);
        Self::new(&parents, ends, node_names, NameList::new(names, name_ends))
    }

    /// Number of nodes, including the root.
    pub fn node_count(&self) -> usize {
        self.node_names.len()
    }

    /// The number of function names in the call trie. All name ids are below this number.
    pub fn name_count(&self) -> usize {
        self.names.len()
    }

    /// The parent of a node. The root is its own parent.
    #[inline]
    pub fn parent_of(&self, node: NodeId) -> NodeId {
        self.parents.get(node)
    }

    /// The name id of a node other than the root.
    #[inline]
    pub fn name_id_of(&self, node: NodeId) -> NameId {
        self.node_names.get(node)
    }

    /// Returns the topmost ancestor of `node` that is reached through consecutive ids, but no id below `first`. For example, if the path to
    /// node 9 is 2, 7, 8, 9, the result is 7. With `first` = 8, it is 8.
    #[inline]
    pub(super) fn find_chain_start(&self, node: u32, first: u32) -> u32 {
        self.parents.find_chain_start(node, first)
    }

    /// Calls `visit` with each of `nodes` and its name id.
    #[inline]
    pub(super) fn visit_names(&self, nodes: Range<u32>, visit: impl FnMut(u32, u32)) {
        self.node_names.visit(nodes, visit);
    }

    /// The text of a name id.
    #[inline]
    pub fn name_text(&self, name_id: NameId) -> &str {
        self.names.text(name_id)
    }

    /// The memory that the call trie uses, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let recursive_calls = self.node_count() / 4;
        self.parents.memory_bytes()
            + self.node_names.memory_bytes()
            + size_of_val(&self.forks[..])
            + self.names.memory_bytes()
            + recursive_calls
    }

    /// Returns the nodes that have an ancestor of the same name. The set is computed once and shared by all queries.
    pub(super) fn recursive_calls(&self) -> &NodeSet {
        self.recursive_calls.get_or_init(|| {
            let mut depths = vec![0_u32; self.name_count()];
            let mut callers: Vec<(NodeId, NameId)> = Vec::new();
            let is_recursive = |node: &u32| {
                let parent = self.parent_of(*node);
                while let Some((_, name)) = callers.pop_if(|(caller, _)| *caller > parent) {
                    depths[name as usize] -= 1;
                }
                let name = self.name_id_of(*node);
                callers.push((*node, name));
                let depth = &mut depths[name as usize];
                *depth += 1;
                *depth > 1
            };
            NodeSet::from_nodes((1..self.node_count() as u32).filter(is_recursive), self.node_count())
        })
    }

    /// Whether the call trie was received from another process.
    pub fn is_received_from_peer(&self) -> bool {
        self.is_received
    }

    /// Walks depth first from the root to each node in `values`, and reports each move and each self value to `take`. `values` holds
    /// `(node, self value)` pairs, sorted by node. Other branches are not visited, and a value of the root is ignored.
    #[inline]
    pub(super) fn visit(&self, values: impl Iterator<Item = (u32, i64)>, mut take: impl FnMut(Step)) {
        let mut current = 0;
        let mut path = Vec::new();
        for (node, value) in values.filter(|(node, _)| *node != 0).chain([(0, 0)]) {
            // Find the lowest common ancestor of `node` and `current`. In preorder, it is the first ancestor of `node` whose id is not
            // above `current`.
            let mut shared = node;
            while shared > current {
                path.push(self.name_id_of(shared));
                shared = self.parent_of(shared);
            }
            while current > shared {
                take(Step::Leave);
                current = self.parent_of(current);
            }
            while let Some(name) = path.pop() {
                take(Step::Enter(name));
            }
            if node != 0 {
                take(Step::Add(value));
            }
            current = node;
        }
    }

    pub(super) fn names(&self) -> &Arc<NameList> {
        &self.names
    }

    pub(super) fn root(&self) -> Place {
        Place { node: 0, name: NONE, fork: 0 }
    }

    /// Returns the id of the next node that has several children, searching in preorder from this node itself. The result can be outside
    /// this node's subtree. If there is no such node, the result is larger than any node id.
    #[inline]
    pub(super) fn next_fork(&self, place: Place) -> u32 {
        self.forks[place.fork as usize].node
    }

    /// Returns the node that is `steps` levels below this one, along a chain of single children.
    #[inline]
    pub(super) fn skip(&self, place: Place, steps: u32) -> Place {
        let node = place.node + steps;
        if steps == 0 { place } else { Place { node, name: self.name_id_of(node), fork: place.fork } }
    }

    /// Returns the children of a node that has several, sorted by id. The slice is empty for a node with fewer than two children.
    #[inline]
    pub(super) fn fork_children(&self, place: Place) -> &[Place] {
        let heading = self.forks[place.fork as usize];
        let count = if heading.node == place.node { heading.fork } else { 0 };
        &self.forks[place.fork as usize + 1..][..count as usize]
    }
}
