//! Converts self values on a call trie to sums per function.
//!
//! A function's total is the sum over the subtrees of its outermost calls, so recursion counts once. The nodes are visited from the last
//! to the first, so a subtree is complete when its top is reached, and a run of single children is read in the order of memory.

use super::CallTrie;

/// Folds one list of values after the other, and holds the result of the last one. The work is proportional to the nodes on their paths.
#[derive(Debug)]
pub struct FunctionFold<'a> {
    trie: &'a CallTrie,
    /// The self value and the total, by name id.
    sums: Vec<[i64; 2]>,
    is_found: Vec<bool>,
    /// The names that the last list has reached.
    found: Vec<u32>,
}

impl<'a> FunctionFold<'a> {
    /// Prepares for values on this call trie.
    pub fn new(trie: &'a CallTrie) -> Self {
        let names = trie.name_count();
        Self { trie, sums: vec![[0; 2]; names], is_found: vec![false; names], found: Vec::new() }
    }

    /// Folds self values whose nodes are ascending. A node may come several times.
    pub fn run(&mut self, mut values: &[(u32, i64)]) {
        let Self { trie, sums, is_found, found } = self;
        found.drain(..).for_each(|name| (sums[name as usize], is_found[name as usize]) = ([0; 2], false));
        let sums = &mut sums[..];
        let is_found = &mut is_found[..];
        let recursive_calls = trie.recursive_calls();
        // The totals of complete subtrees, each with its parent. These parents are on one path, so their ids rise.
        let mut waiting: Vec<(u32, i64)> = Vec::new();
        let last = |list: &[(u32, i64)]| list.last().map_or(0, |(node, _)| *node);
        while let mut node @ 1.. = last(values).max(last(&waiting)) {
            let mut total = 0_i64;
            while last(values) == node {
                total = total.wrapping_add(values.split_off_last().map_or(0, |(_, value)| *value));
            }
            let own = &mut sums[trie.name_of(node) as usize][0];
            *own = own.wrapping_add(total);
            while let Some((_, below)) = waiting.pop_if(|(parent, _)| *parent == node) {
                total = total.wrapping_add(below);
            }
            // The total stays the same on the way up, until a node has a self value or another child.
            let next = last(values).max(last(&waiting));
            loop {
                // A recursive call adds 0, because a branch on it could not be predicted.
                let name = trie.name_of(node) as usize;
                sums[name][1] = sums[name][1].wrapping_add(total * i64::from(!recursive_calls.contains(node)));
                if !is_found[name] {
                    is_found[name] = true;
                    found.push(name as u32);
                }
                let parent = trie.parent_of(node);
                if parent + 1 != node || parent <= next {
                    break waiting.push((parent, total));
                }
                node -= 1;
            }
        }
    }

    /// Lists the name ids on the paths to the last values, in no particular order.
    pub fn found(&self) -> &[u32] {
        &self.found
    }

    /// Returns the self value and the total of a name id.
    pub fn sums_of(&self, name: u32) -> [i64; 2] {
        self.sums[name as usize]
    }
}
