//! Flattens a call tree into the lines of an indented listing.

use std::cmp::Reverse;

use flamelake_model::tree::OTHER;

use super::{CallTree, Node};

/// One line of the listing.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// Distance from the root, which has depth 0.
    pub depth: usize,
    /// The function and its costs.
    pub node: &'a Node,
}

/// The order of siblings that have the same total.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TieOrder {
    /// By name, with the placeholder [`OTHER`] at the end.
    ByName,
    /// The sibling that was added to the tree last comes first.
    LastAddedFirst,
}

impl CallTree {
    /// Lists the root and its descendants depth first, starting with the heaviest sibling. A descendant is omitted, together with its subtree,
    /// if it is deeper than `depth_max` or if `keep` rejects its total.
    pub fn frames(&self, depth_max: usize, ties: TieOrder, keep: impl Fn(i64) -> bool) -> Vec<Frame<'_>> {
        let mut frames = Vec::new();
        let mut todo: Vec<Frame<'_>> = self.nodes.first().map(|node| Frame { depth: 0, node }).into_iter().collect();
        while let Some(frame) = todo.pop() {
            frames.push(frame);
            if frame.depth >= depth_max {
                continue;
            }
            let children = frame.node.children.iter().map(|child| &self.nodes[*child]);
            let mut children: Vec<&Node> = children.filter(|child| keep(child.total)).collect();
            // The stack reverses the order, so the sibling to list first goes last.
            if ties == TieOrder::ByName {
                children.sort_by_key(|&child| Reverse((child.name == OTHER, child.name.as_str())));
            }
            children.sort_by_key(|child| child.total);
            todo.extend(children.into_iter().map(|node| Frame { depth: frame.depth + 1, node }));
        }
        frames
    }
}
