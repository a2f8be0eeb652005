//! Computes the self value and the total of each function from the self values of the nodes of a call trie.
//!
//! A function's total is the sum over the subtrees of its outermost calls, so recursion counts once. The nodes are visited in reverse
//! preorder. A subtree's total is therefore complete when its root is reached, and chains of single children are read sequentially.

use super::CallTrie;
use crate::tree::{NameId, NodeId};

/// The self value and the total of one function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SelfAndTotal {
    /// The value of the samples in the function itself, without its callees.
    pub self_value: i64,
    /// The value of the samples in the function and its callees. Recursive calls count once.
    pub total: i64,
}

/// Computes the self value and the total of each function from the self values of a call trie's nodes. The calculator can be reused for
/// many lists of values. A computation visits only the nodes that have a value, and their ancestors.
#[derive(Debug)]
pub struct SelfAndTotalCalculator<'a> {
    trie: &'a CallTrie,
    /// The self value and the total, by name id.
    sums: Vec<[i64; 2]>,
    is_found: Vec<bool>,
    /// The name ids of the functions that occurred in the last computation.
    found: Vec<u32>,
}

impl<'a> SelfAndTotalCalculator<'a> {
    /// Prepares to compute sums per function for values on the nodes of this call trie.
    pub fn new(trie: &'a CallTrie) -> Self {
        let names = trie.name_count();
        Self { trie, sums: vec![[0; 2]; names], is_found: vec![false; names], found: Vec::new() }
    }

    /// Computes the sums for `(node, self value)` pairs that are sorted by node. A node may occur several times.
    pub fn compute_sums(&mut self, nodes_and_self_values: &[(NodeId, i64)]) -> SelfAndTotalByNameId<'_> {
        let mut values = nodes_and_self_values;
        let Self { trie, sums, is_found, found } = self;
        for name in found.drain(..) {
            sums[name as usize] = [0; 2];
            is_found[name as usize] = false;
        }
        let sums = &mut sums[..];
        let is_found = &mut is_found[..];
        // Clone the set of recursive calls, which is cheap. With a local variable, the compiler can keep the set's address in a register
        // during the inner loop.
        let recursive_calls = trie.recursive_calls().clone();
        // The totals of finished subtrees that have not been added to their parents yet, as `(parent, total)`. All these parents are
        // ancestors of the current node, so the list is sorted by parent id.
        let mut waiting: Vec<(u32, i64)> = Vec::new();
        let last = |list: &[(u32, i64)]| list.last().map_or(0, |(node, _)| *node);
        while let node @ 1.. = last(values).max(last(&waiting)) {
            let mut total = 0_i64;
            while last(values) == node {
                total = total.wrapping_add(values.split_off_last().map_or(0, |(_, value)| *value));
            }
            let own = &mut sums[trie.name_id_of(node) as usize][0];
            *own = own.wrapping_add(total);
            while let Some((_, below)) = waiting.pop_if(|(parent, _)| *parent == node) {
                total = total.wrapping_add(below);
            }
            // Add the total to this node's function and to its callers in one loop. Going up, the total stays the same until a caller has a
            // self value or another child. Nodes are numbered in preorder, so the callers below that one have consecutive ids.
            let next = last(values).max(last(&waiting));
            let first = trie.find_chain_start(node, next + 1);
            trie.visit_names(first..node + 1, |call, name| {
                // A recursive call is already included in the total of the outer call, so it adds 0. Multiplying is faster than a branch
                // that the CPU cannot predict.
                let sum = &mut sums[name as usize][1];
                *sum = sum.wrapping_add(total * i64::from(!recursive_calls.contains(call)));
                if !is_found[name as usize] {
                    is_found[name as usize] = true;
                    found.push(name);
                }
            });
            waiting.push((trie.parent_of(first), total));
        }
        SelfAndTotalByNameId { sums: &self.sums, found: &self.found }
    }
}

/// The self value and the total of each function, as computed by a [`SelfAndTotalCalculator`].
#[derive(Debug)]
pub struct SelfAndTotalByNameId<'a> {
    sums: &'a [[i64; 2]],
    found: &'a [NameId],
}

impl SelfAndTotalByNameId<'_> {
    /// Lists the name ids of the functions on the call paths that were summed, in no particular order.
    pub fn function_name_ids(&self) -> &[NameId] {
        self.found
    }

    /// Returns the self value and the total of the function with this name id.
    pub fn self_and_total_of(&self, function_name_id: NameId) -> SelfAndTotal {
        let [self_value, total] = self.sums[function_name_id as usize];
        SelfAndTotal { self_value, total }
    }
}
