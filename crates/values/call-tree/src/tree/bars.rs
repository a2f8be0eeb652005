//! Lists the bars that a flame graph draws below a node. Each remaining child gets a bar, in name order, and one more bar sums up the
//! truncated children (docs/compatibility/query.md#limit-on-nodes).

use super::ROOT_NODE;

/// The name of the node that sums up truncated siblings.
pub const TRUNCATED_NODE_NAME: &str = "other";

/// The name of a drawn node together with a small id, so that names can be looked up without hashing. Equal ids have equal texts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Label<'a> {
    pub(crate) id: u32,
    pub(crate) text: &'a str,
}

impl Label<'_> {
    /// The name and id of the virtual root.
    pub(crate) const ROOT: Self = Self { id: 0, text: "" };
    /// The name and id of the node `other`, which sums up truncated siblings.
    pub(crate) const OTHER: Self = Self { id: 1, text: TRUNCATED_NODE_NAME };
    /// The id of the first real function name. Smaller ids are reserved for the root and for `other`.
    pub(crate) const FIRST_NAME: u32 = 2;
}

/// A truncated tree that can be drawn as a flame graph. A node's total may exceed its self value plus the totals of its children. The
/// difference belongs to children that were truncated.
pub(crate) trait Drawable<'a> {
    /// Returns the id of a node's name, as in [`Label`]. The node must not be the root.
    fn label_id(&self, node: u32) -> u32;
    fn text(&self, node: u32) -> &'a str;
    fn value(&self, node: u32) -> i64;
    fn total(&self, node: u32) -> i64;
    /// Lists the children in the order of their names.
    fn children(&self, node: u32) -> impl Iterator<Item = u32>;

    /// Returns the bytes of a node's name. Implementations avoid reading the name from memory if they can.
    fn bytes(&self, node: u32) -> &'a [u8] {
        self.text(node).as_bytes()
    }
}

/// A node as it is drawn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bar {
    /// The tree node, or `None` for a bar that only sums up truncated siblings.
    node: Option<u32>,
    pub(crate) value: i64,
    pub(crate) total: i64,
}

impl Bar {
    pub(crate) fn root<'a>(tree: &impl Drawable<'a>) -> Self {
        Self::from_node(tree, ROOT_NODE)
    }

    #[inline]
    fn from_node<'a>(tree: &impl Drawable<'a>, node: u32) -> Self {
        Self { node: Some(node), value: tree.value(node), total: tree.total(node) }
    }

    #[inline]
    pub(crate) fn label_id<'a>(self, tree: &impl Drawable<'a>) -> u32 {
        self.node.map_or(Label::OTHER.id, |node| if node == ROOT_NODE { Label::ROOT.id } else { tree.label_id(node) })
    }

    pub(crate) fn text<'a>(self, tree: &impl Drawable<'a>) -> &'a str {
        self.node.map_or(TRUNCATED_NODE_NAME, |node| if node == ROOT_NODE { Label::ROOT.text } else { tree.text(node) })
    }

    #[inline]
    pub(crate) fn bytes<'a>(self, tree: &impl Drawable<'a>) -> &'a [u8] {
        self.node.map_or(TRUNCATED_NODE_NAME.as_bytes(), |node| if node == ROOT_NODE { &[] } else { tree.bytes(node) })
    }

    /// Calls `draw` for the bars below this one, from left to right. The last bar, named `other`, sums up the truncated children. If a
    /// child is a real function named `other`, it shares that last bar.
    #[inline]
    pub(crate) fn for_each_child<'a>(self, tree: &impl Drawable<'a>, mut draw: impl FnMut(Self)) {
        let Some(parent) = self.node else { return };
        let mut cut = self.total.wrapping_sub(self.value);
        let mut other = Self { node: None, value: 0, total: 0 };
        for child in tree.children(parent) {
            let bar = Self::from_node(tree, child);
            cut = cut.wrapping_sub(bar.total);
            if tree.bytes(child) == TRUNCATED_NODE_NAME.as_bytes() { other = bar } else { draw(bar) }
        }
        if other.node.is_some() || cut != 0 {
            draw(Self { value: other.value.wrapping_add(cut), total: other.total.wrapping_add(cut), ..other });
        }
    }
}
