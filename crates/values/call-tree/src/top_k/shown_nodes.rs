//! The nodes that a truncated flame graph shows, in the order in which they are drawn.

use std::ops::Range;
use std::sync::Arc;

use super::name_list::NameList;
use crate::tree::{Drawable, Label, ROOT_NODE, Tree};

/// The shown nodes with their names. Node 0 is the root. Siblings are stored together after their parent, sorted by name.
#[derive(Clone, Debug)]
pub(super) struct ShownNodes<const SIDES: usize> {
    nodes: Vec<ShownNode<SIDES>>,
    names: Arc<NameList>,
}

/// A node with its exact self value and total. In a diff, it has both numbers for each of the two compared profiles.
#[derive(Clone, Debug)]
pub(super) struct ShownNode<const SIDES: usize> {
    /// The node's name id. It is ignored for the root.
    name: u32,
    pub(super) children: Range<u32>,
    pub(super) values: [i64; SIDES],
    pub(super) totals: [i64; SIDES],
}

impl<const SIDES: usize> ShownNode<SIDES> {
    /// Creates a node without children.
    pub(super) fn new(name: u32, values: [i64; SIDES], totals: [i64; SIDES]) -> Self {
        Self { name, children: 0..0, values, totals }
    }
}

impl<const SIDES: usize> ShownNodes<SIDES> {
    pub(super) fn new(nodes: Vec<ShownNode<SIDES>>, names: Arc<NameList>) -> Self {
        Self { nodes, names }
    }

    pub(super) fn nodes(&self) -> &[ShownNode<SIDES>] {
        &self.nodes
    }

    /// Returns the paths as a tree without values, in which each node keeps its index.
    pub(super) fn paths(&self) -> Tree {
        let mut links: Vec<_> = self.nodes.iter().map(|node| (ROOT_NODE, node.name)).collect();
        for (parent, node) in (0..).zip(&self.nodes) {
            for child in node.children.clone() {
                links[child as usize].0 = parent;
            }
        }
        Tree::from_paths(&links[1..], self.names.len(), |name| self.names.text(name))
    }
}

impl<'a> Drawable<'a> for &'a ShownNodes<1> {
    fn label_id(&self, node: u32) -> u32 {
        self.nodes[node as usize].name + Label::FIRST_NAME
    }

    fn text(&self, node: u32) -> &'a str {
        self.names.text(self.nodes[node as usize].name)
    }

    fn bytes(&self, node: u32) -> &'a [u8] {
        self.names.bytes(self.nodes[node as usize].name)
    }

    fn value(&self, node: u32) -> i64 {
        self.nodes[node as usize].values[0]
    }

    fn total(&self, node: u32) -> i64 {
        self.nodes[node as usize].totals[0]
    }

    fn children(&self, node: u32) -> impl Iterator<Item = u32> {
        self.nodes[node as usize].children.clone()
    }
}
