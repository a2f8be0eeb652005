//! The trees of many sources, kept apart until it is known which nodes are shown (docs/design/queries.md#a-flame-graph-costs-what-it-shows).
//!
//! Merging whole trees by name costs a lookup for every node, and a flame graph then drops nearly all of them. A forest is merged from the
//! root down instead, the heaviest nodes first, and only as far as the cut. The result is the same as that of [`Tree::view`].

mod name_list;
mod outline;
mod node_set;
mod source_tree;
mod queue;
mod descent;
mod treetop;
mod crown_nodes;
mod solo;
mod crown;

use crate::tree::Tree;

pub use self::crown::{Crown, Verdict};
pub use self::outline::Outline;
pub use self::source_tree::SourceTree;
pub use self::treetop::{Demand, Pruned, Treetop, TreetopNode};

/// An exact sum of trees that has not been merged yet.
#[derive(Clone, Debug, Default)]
pub struct Forest {
    trees: Vec<SourceTree>,
    /// The memory of `trees`.
    bytes: usize,
    /// The sum of the trees that did not fit, or that arrived merged.
    merged: Tree,
    /// What to send of it to another process.
    demand: Demand,
}

impl Forest {
    /// Creates an empty forest for a query with this demand.
    pub fn new(demand: Demand) -> Self {
        Self { demand, ..Self::default() }
    }

    /// The memory that it uses, or can need when its trees are merged.
    pub fn memory_bytes(&self) -> usize {
        self.bytes + self.merged.memory_bytes()
    }

    /// Adds the tree of one source.
    pub fn add(&mut self, tree: SourceTree) {
        if !tree.is_empty() {
            self.bytes += tree.memory_bytes();
            self.trees.push(tree);
        }
    }

    /// Merges the trees if they need more than `bytes_max`, which saves memory because they repeat the same paths.
    pub fn fit(&mut self, bytes_max: usize) {
        if self.bytes <= bytes_max {
            return;
        }
        self.trees.iter_mut().for_each(SourceTree::detach);
        self.bytes = self.trees.iter().map(SourceTree::memory_bytes).sum();
        // Without much room, the next tree would bring the forest here again.
        if self.bytes > bytes_max / 4 * 3 {
            self.shrink();
        }
    }

    /// Adds a tree that is merged by name already.
    pub fn add_merged(&mut self, mut tree: Tree) {
        // Merge the smaller tree into the larger, so that the larger is never in memory twice.
        if self.merged.len() < tree.len() {
            std::mem::swap(&mut self.merged, &mut tree);
        }
        if !tree.is_empty() {
            self.merged.merge(&tree);
        }
    }

    /// Adds all trees of another forest, within `bytes_max`.
    pub fn append(&mut self, other: Self, bytes_max: usize) {
        self.add_merged(other.merged);
        for tree in other.trees {
            self.add(tree);
            self.fit(bytes_max);
        }
    }

    /// Whether appending these forests to each other only moves their trees, so that nothing is merged by name or copied.
    pub(crate) fn append_quickly(forests: &[&Self], bytes_max: usize) -> bool {
        forests.iter().all(|forest| forest.merged.is_empty())
            && forests.iter().map(|forest| forest.bytes).sum::<usize>() <= bytes_max
    }

    /// Merges the whole trees by name, which is slow but needs the least memory. Treetops stay apart, because each has its own bound.
    pub fn shrink(&mut self) {
        for tree in self.trees.extract_if(.., |tree| tree.bound() == 0) {
            self.bytes -= tree.memory_bytes();
            tree.merge_into(&mut self.merged);
        }
    }

    /// Estimates the memory that merging it from the root down needs at most, beyond its own.
    pub fn descent_bytes(&self, max_nodes: usize) -> usize {
        let nodes = self.trees.iter().map(SourceTree::len).sum::<usize>() + self.merged.len();
        // The merged part is copied into a source tree, with scratch arrays.
        2 * self.merged.memory_bytes() + nodes.min(descent::nodes_max(max_nodes)) * descent::NODE_BYTES
    }

    fn into_trees(mut self) -> Vec<SourceTree> {
        if !self.merged.is_empty() {
            self.trees.push(SourceTree::from(&self.merged));
        }
        self.trees
    }
}

#[cfg(test)]
mod tests;
