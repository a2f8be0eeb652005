//! The call trie: the structure of a tree of function names, without values. Nodes are numbered in preorder, so every subtree is a range of
//! ids.

mod columns;
mod forks;
mod subset;
mod codec;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

pub use self::codec::CallTrieHash;
use self::columns::{NodeNames, Parents};
use self::forks::{Jump, is_preorder, list_forks};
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
        let edges = (0..u32::try_from(parents.len()).ok()?).zip(parents).skip(1);
        let jumps = edges.filter(|(node, parent)| *parent != node - 1).map(|(node, parent)| Jump { node, parent });
        let jumps: Vec<_> = jumps.into_iter().collect();
        let names = NameList::new(concatenated_names, name_end_offsets);
        is_preorder(&jumps).then(|| Self::new(&jumps, NodeNames::new(node_name_ids, names.len()), names))
    }

    /// `jumps` must be those of a tree in preorder.
    fn new(jumps: &[Jump], node_names: NodeNames, names: NameList) -> Self {
        Self {
            parents: Parents::new(jumps, node_names.len()),
            forks: list_forks(jumps, &node_names),
            node_names,
            names: Arc::new(names),
            id: OnceLock::new(),
            recursive_calls: OnceLock::new(),
            is_received: false,
        }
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

#[cfg(test)]
mod tests;
