//! Lays out a truncated tree as the levels of bars in a flame graph (docs/compatibility/query.md#flame-graph-encoding).

use crate::tree::{Bar, Drawable, TRUNCATED_NODE_NAME, TreeView};

/// The name of the virtual root.
const TOTAL: &str = "total";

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
        Self::from_drawable(view, view.nodes().len())
    }

    /// Lays out a tree with `count` nodes, which are numbered from 0 with parents first. The API lists function names in the order of a
    /// walk that visits siblings from last to first. Each level is therefore filled from right to left, and reversed afterwards.
    pub(crate) fn from_drawable<'a>(tree: &impl Drawable<'a>, count: usize) -> Self {
        let rooms = level_sizes_max(tree, count);
        let mut names = NameTable::new();
        let mut levels = Vec::<Vec<[i64; 4]>>::new();
        let mut max_self = 0;
        let root = Bar::root(tree);
        // The bars that remain to be visited, each with its level and its left edge.
        let mut open = vec![(root, 0, 0_i64)];
        while let Some((bar, depth, left)) = open.pop() {
            if depth == levels.len() {
                levels.push(Vec::with_capacity(rooms[depth]));
            }
            levels[depth].push([
                left,
                bar.total,
                bar.value,
                names.index(bar.label_id(tree), || (bar, bar.bytes(tree))),
            ]);
            max_self = max_self.max(bar.value);
            // A bar's self value is on its left, and its children follow to the right.
            let mut left = left.wrapping_add(bar.value);
            bar.for_each_child(tree, |child| {
                open.push((child, depth + 1, left));
                left = left.wrapping_add(child.total);
            });
        }
        Self {
            names: names.finish(|bar| bar.text(tree)),
            levels: levels.into_iter().map(finish_level).collect(),
            total: root.total,
            max_self,
        }
    }
}

/// Returns an upper bound for the number of bars in each level. Allocating the levels up front is faster than growing them.
fn level_sizes_max<'a>(tree: &impl Drawable<'a>, count: usize) -> Vec<usize> {
    let mut depths = vec![0_u32; count];
    let mut sizes = vec![1];
    for node in 0..count {
        let below = depths[node] + 1;
        if below as usize == sizes.len() {
            sizes.push(0);
        }
        // Reserve a bar for the `other` node, which sums up the truncated children.
        sizes[below as usize] += 1;
        for child in tree.children(node as u32) {
            depths[child as usize] = below;
            sizes[below as usize] += 1;
        }
    }
    sizes
}

/// Orders the bars from left to right, and replaces each left edge by its distance from the bar before.
fn finish_level(mut bars: Vec<[i64; 4]>) -> Vec<i64> {
    bars.reverse();
    let mut right = 0_i64;
    for [left, total, ..] in &mut bars {
        let edge = *left;
        *left = edge.wrapping_sub(right);
        right = edge.wrapping_add(*total);
    }
    bars.into_flattened()
}

/// The name table of a flame graph. Names must be added in the order of a depth-first walk that visits siblings from last to first. The
/// empty name becomes `total`.
pub(crate) struct NameTable<T> {
    /// For each name in the table, the first bar that has this name. The root's name, `total`, has no entry.
    bars: Vec<T>,
    /// Maps the tree's name ids to indexes in this table. An entry holds the index plus 1, or 0 if the name has not been added yet.
    known: Vec<u32>,
    /// The table index of the name `other`, which is given to the bars that sum up truncated nodes. A real function named `other` gets the
    /// same index.
    other: Option<u32>,
}

impl<T> NameTable<T> {
    pub(crate) fn new() -> Self {
        Self { bars: Vec::new(), known: Vec::new(), other: None }
    }

    /// Returns the index of a function name in this table, and adds the name if it is new. `label_id` is the id of the name in the call
    /// tree. For a new name, `describe` returns the flame graph bar that has the name, and the name's bytes.
    #[inline]
    pub(crate) fn index<'a>(&mut self, label_id: u32, describe: impl FnOnce() -> (T, &'a [u8])) -> i64 {
        match self.known.get(label_id as usize).and_then(|known| known.checked_sub(1)) {
            Some(index) => index.into(),
            None => {
                let (bar, name) = describe();
                self.add(label_id as usize, bar, name).into()
            }
        }
    }

    /// Returns the function names in index order. It first collects references to all names, and only then copies them. The names are
    /// scattered in memory, and the short first loop lets the CPU wait for several cache misses at once.
    pub(crate) fn finish<'a>(self, text: impl Fn(T) -> &'a str) -> Vec<String> {
        let texts: Vec<&str> = std::iter::once(TOTAL).chain(self.bars.into_iter().map(text)).collect();
        texts.into_iter().map(str::to_owned).collect()
    }

    fn add(&mut self, label_id: usize, bar: T, name: &[u8]) -> u32 {
        let push = || {
            self.bars.push(bar);
            self.bars.len() as u32
        };
        let index = match name {
            _ if name.is_empty() || name == TOTAL.as_bytes() => 0,
            _ if name == TRUNCATED_NODE_NAME.as_bytes() => *self.other.get_or_insert_with(push),
            _ => push(),
        };
        if self.known.len() <= label_id {
            self.known.resize(label_id + 1, 0);
        }
        self.known[label_id] = index + 1;
        index
    }
}

#[cfg(test)]
mod tests;
