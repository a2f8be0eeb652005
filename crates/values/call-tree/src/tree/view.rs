//! A tree that is prepared for rendering. Its children are sorted, and nodes whose total is below a threshold are truncated
//! (docs/compatibility/query.md#limit-on-nodes).

use std::ops::Range;

use super::drawn::DrawnNodes;
use super::{Bar, Drawable, Tree, truncation_threshold};

/// A complete tree, the total of each of its nodes, and the nodes that remain after truncation.
struct Truncation<'a> {
    tree: &'a Tree,
    totals: Vec<i64>,
    drawn: DrawnNodes,
}

impl<'a> Drawable<'a> for Truncation<'a> {
    fn label_id(&self, node: u32) -> u32 {
        self.tree.label(node).id
    }

    fn text(&self, node: u32) -> &'a str {
        self.tree.name_of(node)
    }

    fn value(&self, node: u32) -> i64 {
        self.tree.nodes[node as usize].value
    }

    fn total(&self, node: u32) -> i64 {
        self.totals[node as usize]
    }

    fn children(&self, node: u32) -> impl Iterator<Item = u32> {
        self.drawn.children(node).iter().copied()
    }
}

/// A node of a [`TreeView`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TruncatedCallTreeNode<'a> {
    /// The function's name. Empty for the virtual root.
    pub name: &'a str,
    /// The node's self value. For a node named `other`, it also includes the totals of all truncated siblings, even if a real function has
    /// that name.
    pub value: i64,
    /// The self value plus all descendants. It is 0 only for the virtual root of an empty tree.
    pub total: i64,
    /// Index of the first child in [`TreeView::nodes`]. Children are consecutive.
    pub children_start: u32,
    /// Number of children in the view.
    pub children_len: u32,
}

/// A sorted and truncated tree. Siblings are stored together in drawing order, and a chain of single children is consecutive.
#[derive(Clone, Debug)]
pub struct TreeView<'a> {
    nodes: Vec<TruncatedCallTreeNode<'a>>,
    label_ids: Vec<u32>,
}

impl<'a> TreeView<'a> {
    pub(super) fn new(tree: &'a Tree, max_nodes: Option<usize>) -> Self {
        let totals = tree.totals();
        let min = truncation_threshold(&totals[1..], max_nodes);
        let drawn = DrawnNodes::new(tree, |node| totals[node] != 0 && totals[node] >= min);
        let count = drawn.len();
        Self::from_drawable(&Truncation { tree, totals, drawn }, count)
    }

    /// Builds a view of all nodes of `tree`. `count` is their number, including the root.
    pub(crate) fn from_drawable(tree: &impl Drawable<'a>, count: usize) -> Self {
        // Each node can get an extra `other` child for its truncated children. Capacity that is never written uses no physical memory.
        let mut view = Self { nodes: Vec::with_capacity(2 * count), label_ids: Vec::with_capacity(2 * count) };
        let mut open = vec![view.push(tree, Bar::root(tree))];
        while let Some((at, bar)) = open.pop() {
            let start = view.nodes.len() as u32;
            bar.for_each_child(tree, |child| open.push(view.push(tree, child)));
            let end = view.nodes.len() as u32;
            let node = &mut view.nodes[at];
            node.children_start = start;
            node.children_len = end - start;
        }
        view
    }

    /// Appends a bar without its children, and returns it with its index.
    fn push(&mut self, tree: &impl Drawable<'a>, bar: Bar) -> (usize, Bar) {
        let Bar { value, total, .. } = bar;
        self.nodes.push(TruncatedCallTreeNode {
            name: bar.text(tree),
            value,
            total,
            children_start: 0,
            children_len: 0,
        });
        self.label_ids.push(bar.label_id(tree));
        (self.nodes.len() - 1, bar)
    }

    /// All nodes, the virtual root first.
    pub fn nodes(&self) -> &[TruncatedCallTreeNode<'a>] {
        &self.nodes
    }

    /// The children of a node in drawing order: by name bytes, with `other` last.
    pub fn children(&self, node: &TruncatedCallTreeNode<'_>) -> &[TruncatedCallTreeNode<'a>] {
        &self.nodes[node.children_start as usize..(node.children_start + node.children_len) as usize]
    }

    /// Indexes of a node's children.
    pub fn child_indexes(&self, node: usize) -> Range<usize> {
        let node = &self.nodes[node];
        node.children_start as usize..(node.children_start + node.children_len) as usize
    }
}

/// A view is already truncated and has `other` last, so its nodes are drawn unchanged.
impl<'a> Drawable<'a> for TreeView<'a> {
    fn label_id(&self, node: u32) -> u32 {
        self.label_ids[node as usize]
    }

    fn text(&self, node: u32) -> &'a str {
        self.nodes[node as usize].name
    }

    fn value(&self, node: u32) -> i64 {
        self.nodes[node as usize].value
    }

    fn total(&self, node: u32) -> i64 {
        self.nodes[node as usize].total
    }

    fn children(&self, node: u32) -> impl Iterator<Item = u32> {
        self.child_indexes(node as usize).map(|child| child as u32)
    }
}
