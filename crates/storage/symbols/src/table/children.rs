//! Finds the children of the nodes of a growing tree.
//!
//! A new stack adds a chain of nodes with consecutive ids, so most nodes directly follow their parent. Such a node needs no index: it is
//! found by reading the row after the parent's, which is usually in the same cache line. Only the first node of each chain is hashed.

use flamelake_pprof::Interner;

use crate::append::AppendVec;
use crate::snapshot::{FunctionNode, StackNode};

/// The parent and the label of a node, which together identify any node other than the root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Edge {
    pub(super) parent: u32,
    /// The id of the location or name that distinguishes the node from its siblings.
    pub(super) label: u32,
}

/// A node of the location tree or of the function tree.
pub(super) trait Node: Copy {
    fn edge(&self) -> Edge;
}

impl Node for StackNode {
    fn edge(&self) -> Edge {
        Edge { parent: self.parent, label: self.location }
    }
}

impl Node for FunctionNode {
    fn edge(&self) -> Edge {
        Edge { parent: self.parent, label: self.name }
    }
}

/// An index that finds the children of a tree's nodes. All nodes but the root must be added with [`push`](Self::push).
#[derive(Debug, Default)]
pub(super) struct ChildIndex {
    /// A hash index of the nodes that are not stored directly after their parent.
    branches: Interner,
}

impl ChildIndex {
    /// Returns the id of the child of `edge.parent` that has the label `edge.label`, or `None` if there is no such child.
    #[inline(always)]
    pub(super) fn find(&self, nodes: &AppendVec<impl Node>, edge: Edge) -> Option<u32> {
        let next = edge.parent + 1;
        // Children are stored after their parent, so the last node cannot have children.
        if next == nodes.len() {
            return None;
        }
        if nodes.get(next).edge() == edge {
            return Some(next);
        }
        self.branches.find(self.hash(edge), |id| nodes.get(id).edge() == edge)
    }

    /// Appends a node that [`find`](Self::find) did not find, and returns its id.
    #[inline(always)]
    pub(super) fn push<N: Node>(&mut self, nodes: &mut AppendVec<N>, node: N) -> u32 {
        let id = nodes.push(node);
        let edge = node.edge();
        if id != edge.parent + 1 {
            self.branches.insert(self.hash(edge), id);
        }
        id
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.branches.memory_bytes()
    }

    fn hash(&self, edge: Edge) -> u64 {
        self.branches.hash(u64::from(edge.parent) << 32 | u64::from(edge.label))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn tree() -> (ChildIndex, AppendVec<FunctionNode>) {
        let mut nodes = AppendVec::default();
        nodes.push(FunctionNode { parent: 0, name: 0 });
        (ChildIndex::default(), nodes)
    }

    proptest! {
        /// The label 0 is included, because the row of the root has the same edge as its child with that label.
        #[test]
        fn finds_what_a_map_of_all_edges_finds(paths in vec(vec(0..3_u32, 0..8), 0..40)) {
            let (mut children, mut nodes) = tree();
            let mut all = HashMap::new();
            for path in paths {
                let mut parent = 0;
                for name in path {
                    let found = children.find(&nodes, Edge { parent, label: name });
                    prop_assert_eq!(found, all.get(&(parent, name)).copied());
                    let id = found.unwrap_or_else(|| children.push(&mut nodes, FunctionNode { parent, name }));
                    all.insert((parent, name), id);
                    parent = id;
                }
            }
            prop_assert_eq!(nodes.len() as usize, all.len() + 1);
        }
    }

    #[test]
    fn a_chain_needs_no_index() {
        let (mut children, mut nodes) = tree();
        for parent in 0..10_000 {
            children.push(&mut nodes, FunctionNode { parent, name: 7 });
        }
        assert_eq!(children.memory_bytes(), 0);
        assert!((0..10_000).all(|parent| children.find(&nodes, Edge { parent, label: 7 }) == Some(parent + 1)));
    }
}
