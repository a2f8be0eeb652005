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
        // The nodes that are yet to be drawn, each with its depth and its left edge.
        let (mut open, mut rights) = (vec![(0, 0, 0_i64)], Vec::new());
        while let Some((at, depth, left)) = open.pop() {
            let node = &nodes[at];
            if depth == graph.levels.len() {
                graph.levels.push(Vec::new());
                rights.push(0_i64);
            }
            let offset = left.wrapping_sub(rights[depth]);
            graph.levels[depth].extend([offset, node.total, node.value, names.indexes[at]]);
            rights[depth] = left.wrapping_add(node.total);
            graph.max_self = graph.max_self.max(node.value);
            // A bar's self value is on its left, and its children follow to the right.
            let (mut left, before) = (left.wrapping_add(node.value), open.len());
            for child in view.child_indexes(at) {
                open.push((child, depth + 1, left));
                left = left.wrapping_add(nodes[child].total);
            }
            open[before..].reverse();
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
            seen.resize(seen.len().max(id as usize + 1), None);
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
