//! Adds up the self values of call paths per function, both without and with the function's callees.

use std::ops::Range;

use flamelake_call_tree::top_k::CallPathId;

use super::functions::FunctionNumbers;
use crate::judge::call_paths::{CallPaths, NodePlace, contains};
use crate::judge::replaced::Replacements;
use crate::judge::stable_paths::StablePaths;

/// Stands for a function whose sums are not wanted.
const NO_COLUMN: u32 = u32::MAX;

/// The call paths of a comparison, with what is needed to tell the function of each call.
#[derive(Clone, Copy)]
pub(super) struct NumberedPaths<'a> {
    pub(super) paths: &'a StablePaths,
    pub(super) call_paths: &'a CallPaths,
    /// The place of each of `paths` in `call_paths`.
    pub(super) places: &'a [NodePlace],
    pub(super) numbers: &'a FunctionNumbers,
}

/// A tree that adds up the costs of call paths for some functions, each of which has a *column* in the result. The cost of a renamed,
/// replaced or unknown function is attributed to its caller.
#[derive(Debug)]
pub(super) struct FunctionTrie {
    /// For each call path, the node that collects its cost, and the column that gets it as self cost.
    owners: Vec<(u32, u32)>,
    /// One node for each path that calls a wanted function which is not on the stack yet. Parents come before their children.
    nodes: Vec<Node>,
    calls: Vec<u32>,
    columns: usize,
}

#[derive(Debug)]
struct Node {
    parent: u32,
    /// The part of [`FunctionTrie::calls`] with the columns of the functions that the node adds to the stack.
    calls: Range<u32>,
}

impl FunctionTrie {
    /// Builds the trie for the functions with the numbers `wanted`, whose columns are in the same order.
    pub(super) fn new(numbered: NumberedPaths<'_>, replaced: &Replacements, wanted: &[usize]) -> Self {
        let NumberedPaths { call_paths, places, numbers, .. } = numbered;
        let paths = &numbered.paths.stored;
        let mut columns = vec![NO_COLUMN; numbers.count()];
        for (column, function) in (0..).zip(wanted) {
            columns[*function] = column;
        }
        let by_name: Vec<_> = (0..paths.names().len() as u32)
            .map(|name| {
                let (function, is_on_both_sides) = numbers.of_name(name)?;
                // A name that a minifier generated can mean a different function in each build.
                Some((columns[function], is_on_both_sides && !replaced.is_arbitrary(paths.names().get(name))))
            })
            .collect();
        let collecting = numbers.list_collecting(call_paths);
        let is_in = |ranges: &[Range<usize>], place: NodePlace| place.is_some_and(|it| contains(ranges, it.0 as usize));

        let mut builder = Builder::new(paths.count_paths(), wanted.len());
        for path in paths.list_in_preorder() {
            let parent = paths.parent_of(path);
            let mut place = places[parent as usize];
            let mut owner = builder.return_to(parent);
            for &name in paths.calls_of(path) {
                if !replaced.paths.is_empty() {
                    place = call_paths.locate_callee(place, numbered.paths, name);
                }
                // Inside renamed or replaced code, only the functions that both builds have keep their cost.
                let keeps_cost = |(_, is_same): &(u32, bool)| *is_same || !is_in(&replaced.paths, place);
                if let Some((column, _)) = by_name[name as usize].filter(keeps_cost) {
                    owner = column;
                    builder.call(column);
                }
            }
            if is_in(collecting, places[path as usize]) {
                builder.call(columns[numbers.collector()]);
            }
            builder.end_path(path, owner);
        }
        builder.trie
    }

    /// Returns the self value and the value including callees of each column. `values` holds the self values of call paths.
    pub(super) fn add_up(&self, values: impl Iterator<Item = (CallPathId, i64)>) -> Vec<[f64; 2]> {
        let mut sums = vec![[0_i64; 2]; self.columns];
        let mut totals = vec![0_i64; self.nodes.len()];
        // One bit for each node whose total is still to be passed on. A time slice has values in only a few of the nodes.
        let mut pending = vec![0_u64; self.nodes.len().div_ceil(64)];
        for (path, value) in values {
            let (node, column) = self.owners[path as usize];
            pending[node as usize / 64] |= 1 << (node % 64);
            totals[node as usize] = totals[node as usize].wrapping_add(value);
            if let Some([own, _]) = sums.get_mut(column as usize) {
                *own = own.wrapping_add(value);
            }
        }
        for word in (0..pending.len()).rev() {
            while let Some(bit) = pending[word].checked_ilog2() {
                let at = word * 64 + bit as usize;
                let Node { parent, calls } = &self.nodes[at];
                let total = totals[at];
                totals[*parent as usize] = totals[*parent as usize].wrapping_add(total);
                pending[*parent as usize / 64] |= 1 << (parent % 64);
                // The root is its own parent, so the bit is cleared last.
                pending[word] &= !(1 << bit);
                for column in &self.calls[calls.start as usize..calls.end as usize] {
                    let [_, sum] = &mut sums[*column as usize];
                    *sum = sum.wrapping_add(total);
                }
            }
        }
        sums.into_iter().map(|sums| sums.map(|sum| sum as f64)).collect()
    }
}

/// Builds a trie during a depth-first walk through the call paths.
struct Builder {
    trie: FunctionTrie,
    /// The node of the current path.
    node: u32,
    /// Whether the function of each column is on the current path. A recursive call must not count again.
    is_running: Vec<bool>,
}

impl Builder {
    fn new(paths: usize, columns: usize) -> Self {
        let owners = vec![(0, NO_COLUMN); paths];
        let trie = FunctionTrie { owners, nodes: vec![Node { parent: 0, calls: 0..0 }], calls: Vec::new(), columns };
        Self { trie, node: 0, is_running: vec![false; columns] }
    }

    /// Goes back to `path`, which the current path extends, and returns the column that gets its self cost.
    fn return_to(&mut self, path: CallPathId) -> u32 {
        let (node, owner) = self.trie.owners[path as usize];
        while self.node != node {
            let Node { parent, calls } = &self.trie.nodes[self.node as usize];
            let left = &self.trie.calls[calls.start as usize..calls.end as usize];
            for column in left {
                self.is_running[*column as usize] = false;
            }
            self.node = *parent;
        }
        owner
    }

    #[inline]
    fn call(&mut self, column: u32) {
        if let Some(is_running @ false) = self.is_running.get_mut(column as usize) {
            *is_running = true;
            self.trie.calls.push(column);
        }
    }

    fn end_path(&mut self, path: CallPathId, owner: u32) {
        let FunctionTrie { owners, nodes, calls, .. } = &mut self.trie;
        let new_calls = nodes[nodes.len() - 1].calls.end..calls.len() as u32;
        if !new_calls.is_empty() {
            nodes.push(Node { parent: self.node, calls: new_calls });
            self.node = nodes.len() as u32 - 1;
        }
        owners[path as usize] = (self.node, owner);
    }
}
