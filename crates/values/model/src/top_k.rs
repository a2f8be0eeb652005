//! Finds the k heaviest nodes of a sum of trees without merging the trees (docs/design/queries.md#a-flame-graph-costs-what-it-shows).
//! The result is the same as that of [`Tree::view`]. Between processes, this is the threshold algorithm for distributed top-k (TPUT).
//!
//! An example with k = 2, in which two members have these totals below the root, and first send two nodes each:
//!
//! ```text
//! members have      A: a 50, b 30, c 9, d 2       B: a 40, c 25, b 8, d 1
//! 1. local top-k    A: a 50, b 30, others <= 9    B: a 40, c 25, others <= 8    TreeSet::prune
//! 2. lower bounds   a 90, b 30, c 25, so the cut is at least 30                 Search::take_heaviest
//! 3. upper bounds   b <= 38 and c <= 34 can reach it; all others <= 17 cannot   Search::take_candidates
//! 4. certain?       no: b and c are each known from one member only             Search::is_exact
//! 5. next round     the demand lists a, b and c                                 Search::next_demand
//! 1. to 4. again    a 90, b 38, c 34 are exact, so a and b are shown            Search::copy_shown
//! ```
//!
//! A node's *weight* is its total, and a child is never heavier than its parent. Each step therefore merges from the root down, and visits
//! only the children of the nodes that it has selected.

mod name_list;
mod call_trie;
mod node_set;
mod source_tree;
mod function_fold;
mod common_paths;
mod whole;
mod queue;
mod lazy_merge;
mod local;
mod shown_nodes;
mod single_tree;
mod global;

use std::any::Any;
use std::sync::Arc;

use crate::tree::Tree;

pub use self::call_trie::{CallTrie, TrieId};
pub use self::common_paths::CommonPaths;
pub use self::function_fold::FunctionFold;
pub use self::global::{GlobalTopK, TopKOutcome};
pub use self::local::{Demand, LocalTopK, LocalTopKNode, PrunedTreeSet};
pub use self::source_tree::SourceTree;
pub use self::whole::{KnownTries, WholeTrees};

/// An exact sum of trees that has not been merged yet.
#[derive(Clone, Debug, Default)]
pub struct TreeSet {
    trees: Vec<SourceTree>,
    /// The memory of `trees`, as the sum of their [estimates](Self::weigh).
    bytes: usize,
    /// The sum of the trees that exceeded the memory limit for unmerged trees, or that were already merged when they were added.
    merged: Tree,
    /// Which nodes to send to another process.
    demand: Demand,
}

impl TreeSet {
    /// Creates an empty tree set for a query with this demand.
    pub fn new(demand: Demand) -> Self {
        Self { demand, ..Self::default() }
    }

    /// Returns the memory of the tree set, excluding call tries that a cache accounts for. If the demand is for all nodes, it includes the
    /// memory that merging them may need.
    pub fn memory_bytes(&self) -> usize {
        self.bytes + self.merged.memory_bytes()
    }

    /// Like [`memory_bytes`](Self::memory_bytes), but without the memory that merging can need.
    pub fn held_bytes(&self) -> usize {
        self.trees.iter().map(SourceTree::own_bytes).sum::<usize>() + self.merged.memory_bytes()
    }

    /// Returns the memory of the tree set, excluding all its [call tries](Self::tries).
    pub fn value_bytes(&self) -> usize {
        self.trees.iter().map(SourceTree::value_bytes).sum::<usize>() + self.merged.memory_bytes()
    }

    fn weigh(&self, tree: &SourceTree) -> usize {
        tree.own_bytes() + self.demand.estimate_merge_bytes(tree)
    }

    /// The sum of all values.
    pub fn total(&self) -> i64 {
        self.trees.iter().fold(self.merged.total(), |sum, tree| sum.saturating_add(tree.sum()))
    }

    /// Lists the call tries of the trees that have not been merged.
    pub fn tries(&self) -> impl Iterator<Item = &Arc<CallTrie>> {
        self.trees.iter().map(SourceTree::trie)
    }

    /// Adds the tree of one source.
    pub fn add(&mut self, tree: SourceTree) {
        if !tree.is_empty() {
            self.bytes += self.weigh(&tree);
            self.trees.push(tree);
        }
    }

    /// Like [`add`](Self::add), but merges the tree by function name if the unmerged trees would need more than `bytes_max`. That saves
    /// memory, because trees repeat the same paths. Earlier trees stay unmerged, so only the excess causes extra work.
    pub fn add_within(&mut self, mut tree: SourceTree, bytes_max: usize) {
        let room = bytes_max.saturating_sub(self.bytes);
        // Two kinds of tree are never merged. A local top-k has its own upper bound for the nodes that it omits, which merging would lose.
        // A tree from another process already fits into the memory that the querier offered for it.
        let stays_apart = tree.bound() > 0 || (tree.trie().is_received() && !self.demand.is_all());
        if !stays_apart && self.weigh(&tree) > room {
            tree.detach();
            if self.weigh(&tree) > room {
                return tree.merge_into(&mut self.merged);
            }
        }
        self.add(tree);
    }

    /// Returns a copy of the tree set for another demand. Each tree [holds on to](SourceTree::with_cache_entry) `keeper`, the cache entry that
    /// accounts for its memory.
    #[must_use]
    pub fn share(&self, demand: Demand, keeper: &Arc<dyn Any + Send + Sync>) -> Self {
        let mut shared = Self { merged: self.merged.clone(), ..Self::new(demand) };
        self.trees.iter().for_each(|tree| shared.add(tree.clone().with_cache_entry(Arc::clone(keeper))));
        shared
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

    /// Adds all trees of another tree set. Trees that would take the unmerged trees above `bytes_max` are merged by function name.
    pub fn append(&mut self, other: Self, bytes_max: usize) {
        self.add_merged(other.merged);
        for tree in other.trees {
            self.add_within(tree, bytes_max);
        }
    }

    /// Adds all trees of another tree set, multiplied by a positive weight. Integer weights keep equal values equal, so the same nodes are
    /// shown however the rows are spread over sources.
    pub fn append_weighted(&mut self, other: Self, weight: i64) {
        for mut tree in other.into_trees() {
            if weight != 1 {
                tree.multiply(weight);
            }
            self.add(tree);
        }
    }

    /// Whether appending these tree sets to each other only moves their trees, so that nothing is merged by name or copied.
    pub(crate) fn is_append_cheap(tree_sets: &[&Self], bytes_max: usize) -> bool {
        tree_sets.iter().all(|tree_set| tree_set.merged.is_empty())
            && tree_sets.iter().map(|tree_set| tree_set.bytes).sum::<usize>() <= bytes_max
    }

    /// Merges the complete trees by function name, which is slow but needs the least memory. Local top-k lists are not merged, because each
    /// has its own upper bound for omitted nodes.
    pub fn shrink(&mut self) {
        for tree in self.trees.extract_if(.., |tree| tree.bound() == 0) {
            tree.merge_into(&mut self.merged);
        }
        self.bytes = self.trees.iter().map(|tree| self.weigh(tree)).sum();
    }

    /// Merges the complete trees by function name, and returns the result. Local top-k lists are not included.
    pub fn into_tree(mut self) -> Tree {
        self.shrink();
        self.merged
    }

    /// Merges whole trees into one, in the form that takes the least memory and the least work for each later query. Returns false and
    /// leaves them unmerged if that tree would need much more than `bytes_max`.
    pub fn compact(&mut self, bytes_max: usize) -> bool {
        let mut trees = std::mem::replace(self, Self::new(self.demand.clone())).into_trees();
        if let [tree] = &mut trees[..] {
            tree.detach();
            tree.release_keeper();
        } else if let Some(merged) = whole::merge(&trees, bytes_max.saturating_mul(2)) {
            trees = vec![merged];
        }
        trees.into_iter().for_each(|tree| self.add(tree));
        self.trees.len() <= 1
    }

    /// Estimates the additional memory that a lazy merge of this tree set needs to find `max_nodes` nodes.
    pub fn merge_bytes(&self, max_nodes: usize) -> usize {
        let nodes = self.trees.iter().map(SourceTree::len).sum::<usize>() + self.merged.len();
        // The merged part is copied into a source tree, with scratch arrays.
        2 * self.merged.memory_bytes() + lazy_merge::estimate_bytes(self.trees.len() + 1, nodes, max_nodes)
    }

    fn into_trees(mut self) -> Vec<SourceTree> {
        if !self.merged.is_empty() {
            self.trees.push(SourceTree::from(&self.merged));
        }
        self.trees
    }
}

impl From<Tree> for TreeSet {
    fn from(merged: Tree) -> Self {
        Self { merged, ..Self::default() }
    }
}

#[cfg(test)]
mod tests;
