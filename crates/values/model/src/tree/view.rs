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

impl Label<'_> {
    /// The label of the node that sums up truncated siblings.
    pub(crate) const OTHER: Self = Self { id: 1, text: OTHER };
    /// The id of a tree's first name.
    pub(super) const FIRST_NAME: u32 = 2;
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
        Self::build(tree, &totals, drawn.len(), |node| drawn.children(node).iter().copied())
    }

    /// Draws all nodes of a tree whose siblings are stored together, in the order of their names. `children` has their range for each node.
    pub(crate) fn of_sorted(tree: &'a Tree, totals: &[i64], children: &[Range<u32>]) -> Self {
        Self::build(tree, totals, children.len(), |node| children[node as usize].clone())
    }

    /// `children` lists the drawn children of a node by name. If a total exceeds the self value and their totals, the rest is truncated.
    fn build<I: Iterator<Item = u32>>(
        tree: &'a Tree,
        totals: &[i64],
        drawn: usize,
        children: impl Fn(u32) -> I,
    ) -> Self {
        // Each node can have a child that sums up the truncated ones. Room that is never written costs nothing.
        let view = Self { nodes: Vec::with_capacity(2 * drawn), label_ids: Vec::with_capacity(2 * drawn) };
        let mut builder = Builder { tree, totals, view, open: Vec::new() };
        builder.push(ROOT, tree.label(ROOT), 0);
        while let Some((at, source)) = builder.open.pop() {
            let start = builder.view.nodes.len() as u32;
            builder.push_children(source, children(source));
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
struct Builder<'a, 'b> {
    tree: &'a Tree,
    totals: &'b [i64],
    view: TreeView<'a>,
    /// The nodes whose children are missing, each with its source node in the tree.
    open: Vec<(usize, u32)>,
}

impl<'a> Builder<'a, '_> {
    fn push(&mut self, node: u32, label: Label<'a>, more: i64) {
        self.open.push((self.view.nodes.len(), node));
        let (value, total) = (self.tree.nodes[node as usize].value, self.totals[node as usize]);
        self.view.push(label, value.wrapping_add(more), total.wrapping_add(more));
    }

    /// Appends children in name order. A real function named `other` comes last and absorbs the total of the truncated siblings.
    fn push_children(&mut self, parent: u32, children: impl Iterator<Item = u32>) {
        let mut cut = self.totals[parent as usize].wrapping_sub(self.tree.nodes[parent as usize].value);
        let mut real_other = None;
        for child in children {
            cut = cut.wrapping_sub(self.totals[child as usize]);
            match self.tree.label(child) {
                label if label.text == OTHER => real_other = Some((child, label)),
                label => self.push(child, label, 0),
            }
        }
        if let Some((other, label)) = real_other {
            self.push(other, label, cut);
        } else if cut != 0 {
            self.view.push(Label::OTHER, cut, cut);
        }
    }
}
