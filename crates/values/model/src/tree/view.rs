//! A tree prepared for rendering: sorted, and truncated by the threshold rule (docs/compatibility/query.md#limit-on-nodes).

use std::ops::Range;

use super::drawn::DrawnNodes;
use super::{ROOT, Tree, threshold};

/// The name of the node that sums up truncated siblings.
pub const OTHER: &str = "other";

/// The name of a drawn node, with a small number, so that it need not be hashed. Equal ids have equal texts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Label<'a> {
    pub(crate) id: u32,
    pub(crate) text: &'a str,
}

impl<'a> Label<'a> {
    /// The label of the virtual root.
    pub(crate) const ROOT: Self = Self { id: 0, text: "" };
    /// The label of the node that sums up truncated siblings.
    pub(crate) const OTHER: Self = Self { id: 1, text: OTHER };

    /// The label of a tree's name.
    pub(crate) fn of(name: u32, text: &'a str) -> Self {
        Self { id: name + 2, text }
    }
}

/// The nodes of a tree that survive truncation. If a total exceeds the self value and the totals of the children, the rest was truncated.
pub(crate) trait Drawable<'a> {
    /// The number of nodes with the root.
    fn count(&self) -> usize;
    /// The label of a node other than the root.
    fn label(&self, node: u32) -> Label<'a>;
    fn value(&self, node: u32) -> i64;
    fn total(&self, node: u32) -> i64;
    /// Lists the children in the order of their names.
    fn children(&self, node: u32) -> impl Iterator<Item = u32>;
}

/// A whole tree, and what its truncation leaves.
struct Truncated<'a> {
    tree: &'a Tree,
    totals: Vec<i64>,
    drawn: DrawnNodes,
}

impl<'a> Drawable<'a> for Truncated<'a> {
    fn count(&self) -> usize {
        self.drawn.len()
    }

    fn label(&self, node: u32) -> Label<'a> {
        self.tree.label(node)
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
pub struct ViewNode<'a> {
    /// The function's name. Empty for the virtual root.
    pub name: &'a str,
    /// The self value. For a real function named `other`, it includes the truncated siblings.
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
    nodes: Vec<ViewNode<'a>>,
    label_ids: Vec<u32>,
}

impl<'a> TreeView<'a> {
    pub(super) fn new(tree: &'a Tree, max_nodes: Option<usize>) -> Self {
        let totals = tree.totals();
        let min = threshold(&totals[1..], max_nodes);
        let drawn = DrawnNodes::new(tree, |node| totals[node] != 0 && totals[node] >= min);
        Self::of(Truncated { tree, totals, drawn })
    }

    /// Draws all nodes of `tree`.
    pub(crate) fn of(tree: impl Drawable<'a>) -> Self {
        // Each node can have a child that sums up the truncated ones. Room that is never written costs nothing.
        let room = 2 * tree.count();
        let view = Self { nodes: Vec::with_capacity(room), label_ids: Vec::with_capacity(room) };
        let mut builder = Builder { view, open: Vec::new() };
        builder.push(&tree, ROOT, Label::ROOT, 0);
        while let Some((at, source)) = builder.open.pop() {
            let start = builder.view.nodes.len() as u32;
            builder.push_children(&tree, source);
            let end = builder.view.nodes.len() as u32;
            let node = &mut builder.view.nodes[at];
            (node.children_start, node.children_len) = (start, end - start);
        }
        builder.view
    }

    pub(crate) fn label(&self, node: usize) -> Label<'a> {
        Label { id: self.label_ids[node], text: self.nodes[node].name }
    }

    fn push(&mut self, label: Label<'a>, value: i64, total: i64) {
        self.nodes.push(ViewNode { name: label.text, value, total, children_start: 0, children_len: 0 });
        self.label_ids.push(label.id);
    }

    /// All nodes, the virtual root first.
    pub fn nodes(&self) -> &[ViewNode<'a>] {
        &self.nodes
    }

    /// The children of a node in drawing order: by name bytes, with `other` last.
    pub fn children(&self, node: &ViewNode<'_>) -> &[ViewNode<'a>] {
        &self.nodes[node.children_start as usize..(node.children_start + node.children_len) as usize]
    }

    /// Indexes of a node's children.
    pub fn child_indexes(&self, node: usize) -> Range<usize> {
        let node = &self.nodes[node];
        node.children_start as usize..(node.children_start + node.children_len) as usize
    }
}

/// The view so far.
struct Builder<'a> {
    view: TreeView<'a>,
    /// The nodes whose children are missing, each with its source node in the tree.
    open: Vec<(usize, u32)>,
}

impl<'a> Builder<'a> {
    fn push(&mut self, tree: &impl Drawable<'a>, node: u32, label: Label<'a>, more: i64) {
        self.open.push((self.view.nodes.len(), node));
        self.view.push(label, tree.value(node).wrapping_add(more), tree.total(node).wrapping_add(more));
    }

    /// Appends children in name order. A real function named `other` comes last and absorbs the total of the truncated siblings.
    fn push_children(&mut self, tree: &impl Drawable<'a>, parent: u32) {
        let mut cut = tree.total(parent).wrapping_sub(tree.value(parent));
        let mut real_other = None;
        for child in tree.children(parent) {
            cut = cut.wrapping_sub(tree.total(child));
            match tree.label(child) {
                label if label.text == OTHER => real_other = Some((child, label)),
                label => self.push(tree, child, label, 0),
            }
        }
        if let Some((other, label)) = real_other {
            self.push(tree, other, label, cut);
        } else if cut != 0 {
            self.view.push(Label::OTHER, cut, cut);
        }
    }
}
