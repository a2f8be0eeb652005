//! Converts sums per function node to sums per function, one cell at a time.
//!
//! A function's total is the sum over the subtrees of its outermost nodes, which are those without an ancestor of the same name. Recursion
//! therefore counts once. The work is proportional to the number of nodes with a sum, plus their ancestors.

use flamelake_model::function_series::FunctionMatch;
use flamelake_symbols::SymbolSource;

use crate::stack_sums::StackSums;

/// Once one in this many nodes has been visited, scanning all nodes is cheaper than sorting the visited ones.
const SCAN_SHARE: usize = 16;
/// Marks a missing slot or node.
const NONE: u32 = u32::MAX;

/// The sums of one function in the current cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FunctionSum {
    /// Name id.
    pub(super) name: u32,
    pub(super) self_value: i64,
    pub(super) total: i64,
}

/// Folds the cells of one partition, and holds the result of the last one.
pub(super) struct Fold<'a> {
    symbols: &'a dyn SymbolSource,
    functions: &'a FunctionMatch,
    /// For each name id, whether the query wants the function. It is evaluated on first use.
    wanted: Vec<Option<bool>>,
    /// For each node, true if no ancestor has the same name.
    outermost: Vec<bool>,
    /// The sum of each node. All are 0 between cells.
    sums: Vec<i64>,
    /// For each node, whether it has been visited. All are false between cells.
    visited: Vec<bool>,
    /// The visited nodes.
    nodes: Vec<u32>,
    /// For each name id, its index in `found`. All are [`NONE`] before a cell is folded.
    slots: Vec<u32>,
    /// The result of the last cell.
    found: Vec<FunctionSum>,
    total: i64,
}

impl<'a> Fold<'a> {
    pub(super) fn new(symbols: &'a dyn SymbolSource, functions: &'a FunctionMatch) -> Self {
        let (nodes, names) = (symbols.function_node_count() as usize, symbols.name_count() as usize);
        Self {
            symbols,
            functions,
            wanted: vec![None; names],
            outermost: outermost(symbols),
            sums: vec![0; nodes],
            visited: vec![false; nodes],
            nodes: Vec::new(),
            slots: vec![NONE; names],
            found: Vec::new(),
            total: 0,
        }
    }

    /// Returns the sums of the wanted functions in the last cell.
    pub(super) fn found(&self) -> &[FunctionSum] {
        &self.found
    }

    /// Returns the last cell's sum over all functions.
    pub(super) fn total(&self) -> i64 {
        self.total
    }

    /// Folds a cell, given its self values by function node. Returns the number of visited nodes.
    pub(super) fn run(&mut self, own: &StackSums) -> usize {
        self.clear();
        own.each(|node, sum| {
            self.total = self.total.wrapping_add(sum);
            self.sums[node as usize] = sum;
            self.visit(node);
            if let Some(found) = self.function(node) {
                found.self_value = sum.wrapping_add(found.self_value);
            }
        });
        self.sort_descending();
        let nodes = std::mem::take(&mut self.nodes);
        // Parents have smaller ids, so each node's sum is complete when it is reached.
        for &node in &nodes {
            let sum = std::mem::take(&mut self.sums[node as usize]);
            self.visited[node as usize] = false;
            let parent = self.symbols.function_node_parent(node);
            if parent != 0 {
                let above = &mut self.sums[parent as usize];
                *above = above.wrapping_add(sum);
            }
            if self.outermost[node as usize]
                && let Some(found) = self.function(node)
            {
                found.total = found.total.wrapping_add(sum);
            }
        }
        self.nodes = nodes;
        self.nodes.len()
    }

    fn clear(&mut self) {
        for function in self.found.drain(..) {
            self.slots[function.name as usize] = NONE;
        }
        self.nodes.clear();
        self.total = 0;
    }

    /// Marks a node and its ancestors as visited.
    fn visit(&mut self, node: u32) {
        let mut at = node;
        while at != 0 && !std::mem::replace(&mut self.visited[at as usize], true) {
            self.nodes.push(at);
            at = self.symbols.function_node_parent(at);
        }
    }

    /// Sorts the visited nodes by descending id.
    fn sort_descending(&mut self) {
        if self.nodes.len() < self.visited.len() / SCAN_SHARE {
            self.nodes.sort_unstable_by_key(|node| std::cmp::Reverse(*node));
            return;
        }
        self.nodes.clear();
        let visited = &self.visited;
        self.nodes.extend((0..visited.len() as u32).rev().filter(|node| visited[*node as usize]));
    }

    /// Returns the sums of a node's function, or `None` if the query does not want it.
    fn function(&mut self, node: u32) -> Option<&mut FunctionSum> {
        let name = self.symbols.function_node_name(node);
        let wanted = self.wanted[name as usize];
        if !wanted.unwrap_or_else(|| {
            let wanted = self.functions.matches(self.symbols.name(name));
            self.wanted[name as usize] = Some(wanted);
            wanted
        }) {
            return None;
        }
        let slot = &mut self.slots[name as usize];
        if *slot == NONE {
            *slot = self.found.len() as u32;
            self.found.push(FunctionSum { name, self_value: 0, total: 0 });
        }
        self.found.get_mut(*slot as usize)
    }
}

/// Returns, for each node, true if no ancestor has the same name. This takes one walk over the tree, whose nodes need not be in preorder.
fn outermost(symbols: &dyn SymbolSource) -> Vec<bool> {
    let count = symbols.function_node_count();
    let (mut first_child, mut next_sibling) = (vec![NONE; count as usize], vec![NONE; count as usize]);
    for node in (1..count).rev() {
        let first = &mut first_child[symbols.function_node_parent(node) as usize];
        next_sibling[node as usize] = std::mem::replace(first, node);
    }
    // For each name, how many nodes on the current path have it.
    let mut above = vec![0_u32; symbols.name_count() as usize];
    let mut outermost = vec![false; count as usize];
    let mut path: Vec<u32> = Vec::new();
    let mut next = first_child.first().copied().unwrap_or(NONE);
    loop {
        if next != NONE {
            let with_same_name = &mut above[symbols.function_node_name(next) as usize];
            outermost[next as usize] = *with_same_name == 0;
            *with_same_name += 1;
            path.push(next);
            next = first_child[next as usize];
        } else if let Some(node) = path.pop() {
            above[symbols.function_node_name(node) as usize] -= 1;
            next = next_sibling[node as usize];
        } else {
            return outermost;
        }
    }
}
