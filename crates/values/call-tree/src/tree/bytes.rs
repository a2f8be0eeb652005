//! The tree encoding of the public API (docs/compatibility/query.md#tree-encoding): nodes in pre-order, siblings from last to first, with
//! self values only.

use flamelake_model::varint::put_varint;

use super::reader::Reader;
use super::{ROOT_NODE, TRUNCATED_NODE_NAME, Tree, TreeDecodeError, TreeView};

impl TreeView<'_> {
    /// Encodes the view for the public API. An empty tree yields no bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        if self.nodes().len() == 1 {
            return bytes;
        }
        let mut stack = vec![0_usize];
        while let Some(at) = stack.pop() {
            let node = &self.nodes()[at];
            put_varint(&mut bytes, node.name.len() as u64);
            bytes.extend_from_slice(node.name.as_bytes());
            put_varint(&mut bytes, node.value as u64);
            put_varint(&mut bytes, u64::from(node.children_len));
            self.push_by_name(at, &mut stack);
        }
        bytes
    }

    /// Pushes a node's children in byte order of their names. The view puts `other` last, but this encoding sorts it like any name.
    fn push_by_name(&self, at: usize, stack: &mut Vec<usize>) {
        let children = self.child_indexes(at);
        let base = stack.len();
        stack.extend(children.clone());
        if children.clone().next_back().is_some_and(|last| self.nodes()[last].name == TRUNCATED_NODE_NAME) {
            let place = self.nodes()[children].partition_point(|node| node.name < TRUNCATED_NODE_NAME);
            // Move `other` from the end to its sorted position.
            stack[base + place..].rotate_right(1);
        }
    }
}

impl Tree {
    /// Decodes the tree encoding of the public API. Input of fewer than two bytes is an empty tree. Siblings may be in any order.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, TreeDecodeError> {
        let mut tree = Self::default();
        if bytes.len() < 2 {
            return Ok(tree);
        }
        let mut reader = Reader::new(bytes);
        let (_, _, children) = node(&mut reader)?;
        // The ancestors of the next node, each with its number of unread children.
        let mut path = vec![(ROOT_NODE, children)];
        while let Some((parent, missing)) = path.last_mut() {
            if *missing == 0 {
                path.pop();
                continue;
            }
            *missing -= 1;
            let parent = *parent;
            let (name, value, children) = node(&mut reader)?;
            let name = tree.names.intern(name);
            let own = tree.child(parent, name);
            tree.add_value(own, value);
            path.push((own, children));
        }
        if reader.remaining() > 0 {
            return Err(reader.error("unexpected bytes after the end of the tree"));
        }
        Ok(tree)
    }
}

/// Reads a node's name, self value and number of children. Each child takes at least three bytes.
fn node<'a>(reader: &mut Reader<'a>) -> Result<(&'a str, i64, usize), TreeDecodeError> {
    Ok((reader.text()?, reader.varint()? as i64, reader.count(3)?))
}
