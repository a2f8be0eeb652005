//! Selects the nodes of a tree that survive truncation, and sorts each one's children by name.
//!
//! A million nodes may be truncated to eight thousand, so sorting and string comparisons are done only on the nodes that remain.

use super::{ROOT_NODE, Tree};

const NOT_DRAWN: u32 = u32::MAX;

/// The nodes of a tree that remain after truncation, and so are drawn. They are renumbered from 0 in the tree's order, and the new number
/// is called a *slot*. The root has slot 0.
#[derive(Debug)]
pub(crate) struct DrawnNodes {
    /// For each node of the tree, its position among the drawn nodes, or `NOT_DRAWN` if it was truncated.
    slots: Vec<u32>,
    /// For each drawn node, the offset in `runs` at which its children start. One more entry marks the end of the last node's children.
    starts: Vec<u32>,
    /// The children of all drawn nodes, as node indexes in the full tree. The children of one parent are stored next to each other.
    runs: Vec<u32>,
}

impl DrawnNodes {
    /// Selects the nodes for which `keep` is true, both for the node and for all its ancestors.
    pub(crate) fn new(tree: &Tree, keep: impl Fn(usize) -> bool) -> Self {
        let mut slots = vec![NOT_DRAWN; tree.nodes.len()];
        slots[ROOT_NODE as usize] = 0;
        let mut nodes = vec![ROOT_NODE];
        for (at, node) in tree.nodes.iter().enumerate().skip(1) {
            if slots[node.parent as usize] != NOT_DRAWN && keep(at) {
                slots[at] = nodes.len() as u32;
                nodes.push(at as u32);
            }
        }
        let parent_slot = |node: u32| slots[tree.nodes[node as usize].parent as usize] as usize;
        let mut starts = vec![0_u32; nodes.len() + 1];
        for node in &nodes[1..] {
            starts[parent_slot(*node) + 1] += 1;
        }
        for at in 1..starts.len() {
            starts[at] += starts[at - 1];
        }
        let mut next = starts.clone();
        let mut runs = vec![0_u32; nodes.len() - 1];
        for &node in &nodes[1..] {
            let place = &mut next[parent_slot(node)];
            runs[*place as usize] = node;
            *place += 1;
        }
        for pair in starts.windows(2) {
            runs[pair[0] as usize..pair[1] as usize].sort_unstable_by_key(|node| tree.name_of(*node));
        }
        Self { slots, starts, runs }
    }

    /// Number of drawn nodes, including the root.
    pub(crate) fn len(&self) -> usize {
        self.runs.len() + 1
    }

    /// Returns the slot of a drawn node, which is its position among all drawn nodes.
    pub(crate) fn slot(&self, node: u32) -> usize {
        self.slots[node as usize] as usize
    }

    /// The drawn children of a drawn node, in byte order of their names.
    pub(crate) fn children(&self, node: u32) -> &[u32] {
        let slot = self.slot(node);
        &self.runs[self.starts[slot] as usize..self.starts[slot + 1] as usize]
    }

    /// Returns the total of the truncated children of each drawn node. That is the node's total, minus its self value and the totals of its
    /// drawn children.
    pub(crate) fn cuts(&self, value: impl Fn(usize) -> i64, totals: &[i64]) -> Vec<i64> {
        let mut cuts = vec![0_i64; self.len()];
        for node in std::iter::once(ROOT_NODE).chain(self.runs.iter().copied()) {
            let below = totals[node as usize].wrapping_sub(value(node as usize));
            cuts[self.slot(node)] =
                self.children(node).iter().fold(below, |rest, child| rest.wrapping_sub(totals[*child as usize]));
        }
        cuts
    }
}
