//! Lays out a truncated tree as the levels of bars in a flame graph (docs/compatibility/query.md#flame-graph-encoding).

use crate::tree::{Label, OTHER, TreeView};

/// A flame graph as rows of bars. Level 0 is the virtual root, named `total`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlameGraph {
    /// The function names, which bars refer to by index.
    pub names: Vec<String>,
    /// Four numbers per bar: offset from the end of the previous bar, total, self value, and name index.
    pub levels: Vec<Vec<i64>>,
    /// Sum of all values.
    pub total: i64,
    /// Largest self value.
    pub max_self: i64,
}

impl FlameGraph {
    /// Lays out a tree view.
    pub fn new(view: &TreeView<'_>) -> Self {
        let nodes = view.nodes();
        let names = NameTable::of(nodes.len(), |at| view.label(at), |at| view.child_indexes(at));
        let mut graph = Self { names: names.texts, levels: Vec::new(), total: nodes[0].total, max_self: 0 };
        // The nodes of one level from left to right, each with its left edge.
        let (mut row, mut below) = (vec![(0, 0_i64)], Vec::new());
        while !row.is_empty() {
            let (mut level, mut right) = (Vec::with_capacity(4 * row.len()), 0_i64);
            for (at, left) in row.drain(..) {
                let node = &nodes[at];
                level.extend([left.wrapping_sub(right), node.total, node.value, names.indexes[at]]);
                right = left.wrapping_add(node.total);
                graph.max_self = graph.max_self.max(node.value);
                // A bar's self value is on its left, and its children follow to the right.
                let mut left = left.wrapping_add(node.value);
                for child in view.child_indexes(at) {
                    below.push((child, left));
                    left = left.wrapping_add(nodes[child].total);
                }
            }
            graph.levels.push(level);
            std::mem::swap(&mut row, &mut below);
        }
        graph
    }
}

/// The name table of a flame graph, in the order of a depth-first walk that visits siblings from last to first. The empty name becomes
/// `total`.
pub(crate) struct NameTable {
    pub(crate) texts: Vec<String>,
    /// For each node, the index of its name in `texts`.
    pub(crate) indexes: Vec<i64>,
}

impl NameTable {
    pub(crate) fn of<'a>(
        count: usize,
        label: impl Fn(usize) -> Label<'a>,
        children: impl Fn(usize) -> std::ops::Range<usize>,
    ) -> Self {
        let mut names = Self { texts: vec!["total".to_owned()], indexes: vec![0; count] };
        let (mut seen, mut other, mut stack) = (Vec::<Option<u32>>::new(), None, vec![0]);
        while let Some(at) = stack.pop() {
            let Label { id, text } = label(at);
            if seen.len() <= id as usize {
                seen.resize(2 * id as usize + 1, None);
            }
            let mut add = || {
                names.texts.push(text.to_owned());
                names.texts.len() as u32 - 1
            };
            names.indexes[at] = i64::from(*seen[id as usize].get_or_insert_with(|| match text {
                "" | "total" => 0,
                OTHER => *other.get_or_insert_with(add),
                _ => add(),
            }));
            // Pushed first to last, so that the last is visited first.
            stack.extend(children(at));
        }
        names
    }
}

#[cfg(test)]
mod tests;
