//! Finds the k heaviest nodes of a sum of trees without merging the trees (docs/design/queries.md#a-flame-graph-costs-what-it-shows).
//! The result is the same as that of [`Tree::truncated_view`]. Between processes, this is the threshold algorithm for distributed top-k (TPUT).
//!
//! Each server (*member*) sends a *partial top-k list*: its own heaviest nodes, and an upper bound for all its other nodes. The *cut* is the smallest
//! total that the flame graph shows. If the result is uncertain, the querier sends a new request (*demand*) for specific nodes.
//!
//! In this example, k = 2. Two members have the following totals below the root, and each first sends two nodes:
//!
//! ```text
//! members have      A: a 50, b 30, c 9, d 2       B: a 40, c 25, b 8, d 1
//! 1. partial top-k  A: a 50, b 30, others <= 9    B: a 40, c 25, others <= 8    SumSet::into_response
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
mod trie_sum;
mod function_fold;
mod rows_of_trie;
mod common_paths;
mod whole;
mod queue;
mod lazy_merge;
mod partial_top_k;
mod shown_nodes;
mod global;

use std::any::Any;
use std::sync::Arc;

use crate::tree::Tree;

pub use self::call_trie::{CallTrie, CallTrieHash};
pub use self::common_paths::{CallPathId, CallPathInterner, ROOT_PATH};
pub use self::function_fold::{SelfAndTotal, SelfAndTotalByNameId, SelfAndTotalCalculator};
pub use self::global::{
    HeaviestCallTreeNodes, HeaviestDiffNodes, HeaviestFlameGraphNodes, HeaviestNodesSearch, TopKSearchOutcome,
};
pub use self::partial_top_k::{PartialTopK, PartialTopKNode, SentSums, TopKDemand};
pub use self::rows_of_trie::RowsOfTrie;
pub use self::trie_sum::TrieSum;
pub use self::whole::{KnownTries, WholeSums};

/// A set of call trees whose sum is the result of a query. They are kept apart, because a flame graph needs only the heaviest nodes and
/// merging everything is slow.
#[derive(Clone, Debug, Default)]
pub struct SumSet {
    trees: Vec<TrieSum>,
    /// The [estimated](Self::weigh) memory of all trees in `trees`, in bytes.
    bytes: usize,
    /// The sum of all trees that are not stored separately in `trees`. A tree is added here if it arrived already merged, or if it would
    /// exceed the memory limit for unmerged trees.
    merged: Tree,
    /// The querier's request, which says which nodes must be included when these trees are sent to another process.
    demand: TopKDemand,
}

impl SumSet {
    /// Creates an empty set of call trees. `requested_nodes` says which nodes the querier needs.
    pub fn new(requested_nodes: TopKDemand) -> Self {
        Self { demand: requested_nodes, ..Self::default() }
    }

    /// Returns the memory of the trees in bytes. The paths of a tree, called its call trie, do not count if a cache already accounts for
    /// them. If the querier needs all nodes, the result includes the memory that merging the trees may need.
    pub fn memory_bytes(&self) -> usize {
        self.bytes + self.merged.memory_bytes()
    }

    /// Like [`memory_bytes`](Self::memory_bytes), but without the memory that merging can need.
    pub fn current_memory_bytes(&self) -> usize {
        self.trees.iter().map(TrieSum::own_bytes).sum::<usize>() + self.merged.memory_bytes()
    }

    /// Returns the bytes of memory that the trees use, excluding their [call tries](Self::call_tries), which hold the call paths of the
    /// unmerged trees.
    pub fn memory_bytes_excluding_call_tries(&self) -> usize {
        self.trees.iter().map(TrieSum::memory_bytes_without_trie).sum::<usize>() + self.merged.memory_bytes()
    }

    fn weigh(&self, tree: &TrieSum) -> usize {
        tree.own_bytes() + self.demand.estimate_merge_bytes(tree)
    }

    /// The sum of the sample values of all trees in the set.
    pub fn total_sample_value(&self) -> i64 {
        self.trees.iter().fold(self.merged.total(), |sum, tree| sum.saturating_add(tree.total_value()))
    }

    /// Lists the call trie of each unmerged tree. A call trie holds a tree's call paths without their values.
    pub fn call_tries(&self) -> impl Iterator<Item = &Arc<CallTrie>> {
        self.trees.iter().map(TrieSum::trie)
    }

    /// Adds a tree without merging it, such as the tree of one service in one block.
    pub fn add(&mut self, tree: TrieSum) {
        if !tree.is_empty() {
            self.bytes += self.weigh(&tree);
            self.trees.push(tree);
        }
    }

    /// Like [`add`](Self::add), but keeps the memory of the unmerged trees within `unmerged_bytes_max`. If the new tree does not fit, it is
    /// merged by function name. That saves memory, because trees repeat the same paths. Trees that were added earlier stay unmerged, so
    /// only the trees beyond the limit cost time to merge.
    pub fn add_or_merge(&mut self, mut tree: TrieSum, unmerged_bytes_max: usize) {
        let room = unmerged_bytes_max.saturating_sub(self.bytes);
        // Two kinds of tree stay unmerged even if they exceed the memory limit:
        // - A tree that a server truncated to its heaviest nodes. Merging would lose its upper bound for the omitted nodes.
        // - A complete tree from another server, which has already checked that it fits the querier's memory. Such a tree may still be
        //   merged if the querier needs all nodes.
        let stays_apart =
            tree.bound() > 0 || (tree.trie().is_received_from_peer() && !self.demand.requests_all_nodes());
        if !stays_apart && self.weigh(&tree) > room {
            tree.detach();
            if self.weigh(&tree) > room {
                return tree.merge_into(&mut self.merged);
            }
        }
        self.add(tree);
    }

    /// Copies this cached set of trees for a new query. `requested_nodes` says which nodes that query needs. `cache_entry` is the entry
    /// that holds this set. Each copied tree [keeps a reference](TrieSum::with_trie_owned_by_cache) to it, so that the cache, and not
    /// the query, counts the memory of the shared paths.
    #[must_use]
    pub fn clone_referencing_cache_entry(
        &self,
        requested_nodes: TopKDemand,
        cache_entry: &Arc<dyn Any + Send + Sync>,
    ) -> Self {
        let mut shared = Self { merged: self.merged.clone(), ..Self::new(requested_nodes) };
        for tree in &self.trees {
            shared.add(tree.clone().with_trie_owned_by_cache(Arc::clone(cache_entry)));
        }
        shared
    }

    /// Adds a plain [`Tree`], whose nodes are already merged by function name. It is merged with the other such trees of this set.
    pub fn add_merged_tree(&mut self, mut tree: Tree) {
        // Merge the smaller tree into the larger, so that the larger is never in memory twice.
        if self.merged.len() < tree.len() {
            std::mem::swap(&mut self.merged, &mut tree);
        }
        if !tree.is_empty() {
            self.merged.merge(&tree);
        }
    }

    /// Adds all trees of another set. Trees stay unmerged as long as all unmerged trees fit into `unmerged_bytes_max`. A tree that does not
    /// fit is merged by function name.
    pub fn append(&mut self, other: Self, unmerged_bytes_max: usize) {
        self.add_merged_tree(other.merged);
        for tree in other.trees {
            self.add_or_merge(tree, unmerged_bytes_max);
        }
    }

    /// Adds all trees of another set, with their values multiplied by a positive weight. The weight is an integer, so no rounding occurs.
    /// The nodes that are shown therefore do not depend on how the data is spread over blocks and servers.
    pub fn append_weighted(&mut self, other: Self, weight: i64) {
        for mut tree in other.into_trees() {
            if weight != 1 {
                tree.multiply(weight);
            }
            self.add(tree);
        }
    }

    /// Whether combining these sets only moves their trees, without merging or copying any nodes.
    pub fn is_append_cheap(sum_sets: &[&Self], bytes_max: usize) -> bool {
        sum_sets.iter().all(|sum_set| sum_set.merged.is_empty())
            && sum_sets.iter().map(|sum_set| sum_set.bytes).sum::<usize>() <= bytes_max
    }

    /// Merges all complete trees by function name, which is slow but needs the least memory. Trees that have only a server's heaviest nodes
    /// are not merged, because each has its own upper bound for the omitted nodes.
    pub fn merge_complete_trees(&mut self) {
        for tree in self.trees.extract_if(.., |tree| tree.bound() == 0) {
            tree.merge_into(&mut self.merged);
        }
        self.bytes = self.trees.iter().map(|tree| self.weigh(tree)).sum();
    }

    /// Merges all complete trees by function name, and returns the result. Trees that have only a server's heaviest nodes are left out.
    pub fn into_merged_tree(mut self) -> Tree {
        self.merge_complete_trees();
        self.merged
    }

    /// Merges the complete trees into a single tree. This form takes the least memory, and is the fastest for later queries to reuse.
    /// Returns false and leaves the trees unmerged if merging would need more than twice `bytes_max`.
    pub fn try_merge_into_single_tree(&mut self, bytes_max: usize) -> bool {
        let mut trees = std::mem::replace(self, Self::new(self.demand.clone())).into_trees();
        if let [tree] = &mut trees[..] {
            tree.release_keeper();
            // A comparison matches a shared trie by name once for all its slices, but a private copy each time.
            if tree.own_bytes() > bytes_max {
                tree.detach();
            }
        } else if let Some(merged) = whole::merge(&trees, bytes_max.saturating_mul(2)) {
            trees = vec![merged];
        }
        for tree in trees {
            self.add(tree);
        }
        self.trees.len() <= 1
    }

    /// Estimates the additional bytes of memory that are needed to find the `max_nodes` heaviest nodes of the sum of these trees.
    pub fn estimate_top_k_search_bytes(&self, max_nodes: usize) -> usize {
        let nodes = self.trees.iter().map(TrieSum::len).sum::<usize>() + self.merged.len();
        // The search first converts `self.merged` to a `TrieSum`, like the other trees. That needs a copy of the tree and
        // temporary arrays.
        2 * self.merged.memory_bytes() + lazy_merge::estimate_bytes(self.trees.len() + 1, nodes, max_nodes)
    }

    fn into_trees(mut self) -> Vec<TrieSum> {
        if !self.merged.is_empty() {
            self.trees.push(TrieSum::from(&self.merged));
        }
        self.trees
    }
}

impl From<Tree> for SumSet {
    fn from(merged: Tree) -> Self {
        Self { merged, ..Self::default() }
    }
}

#[cfg(test)]
mod tests;
