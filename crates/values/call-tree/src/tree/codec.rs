//! The compact encoding of partial trees between servers. It is exact, stores each name once, and takes a few bytes per node.
//!
//! ```text
//! version (1 byte) = 1
//! varint(names) then per name: varint(length) bytes          names in the order of their first node
//! varint(nodes) then per node: varint(up) varint(name) varint(zigzag(self))
//! ```
//!
//! Nodes are in pre-order, without the virtual root. `up` is the number of levels from the previous node up to this node's parent: 0 = its
//! child, 1 = its sibling. Subtrees whose values are all 0 are omitted. Compression is left to the transport.

use flamelake_model::varint::{put_varint, unzigzag, zigzag};

use super::reader::Reader;
use super::{ROOT_NODE, Tree, TreeDecodeError};

/// The format version, written as the first byte.
const VERSION: u8 = 1;
const NONE: u32 = u32::MAX;

impl Tree {
    /// Encodes the tree for [`Tree::decode`].
    pub fn encode(&self) -> Vec<u8> {
        let mut nodes = Vec::new();
        let mut names = Vec::new();
        let mut name_count = 0_u32;
        let mut node_count = 0_u64;
        let mut name_refs = vec![NONE; self.names.len()];
        let mut depth_before = 0_usize;
        self.walk_live(|node, depth| {
            let name = &mut name_refs[self.nodes[node].name as usize];
            if *name == NONE {
                *name = name_count;
                name_count += 1;
                let text = self.name_of(node as u32);
                put_varint(&mut names, text.len() as u64);
                names.extend_from_slice(text.as_bytes());
            }
            put_varint(&mut nodes, (depth_before + 1 - depth) as u64);
            put_varint(&mut nodes, u64::from(*name));
            put_varint(&mut nodes, zigzag(self.nodes[node].value));
            depth_before = depth;
            node_count += 1;
        });
        let mut bytes = Vec::with_capacity(names.len() + nodes.len() + 16);
        bytes.push(VERSION);
        put_varint(&mut bytes, u64::from(name_count));
        bytes.append(&mut names);
        put_varint(&mut bytes, node_count);
        bytes.append(&mut nodes);
        bytes
    }

    /// Decodes what [`Tree::encode`] wrote. It is safe on untrusted input: memory use is bounded by a small multiple of the input's length.
    pub fn decode(bytes: &[u8]) -> Result<Self, TreeDecodeError> {
        let mut tree = Self::default();
        tree.merge_encoded(bytes)?;
        Ok(tree)
    }

    /// Merges an encoded tree without building it first. On an error, this tree is unchanged.
    pub fn merge_encoded(&mut self, bytes: &[u8]) -> Result<(), TreeDecodeError> {
        let mut reader = Reader::new(bytes);
        if reader.byte()? != VERSION {
            return Err(reader.error("unknown format version"));
        }
        let mut names = Vec::with_capacity(reader.clone().count(1)?);
        for _ in 0..reader.count(1)? {
            names.push(reader.text()?);
        }
        let mut nodes = Vec::with_capacity(reader.clone().count(3)?);
        let mut path = vec![ROOT_NODE];
        for _ in 0..reader.count(3)? {
            let up = reader.varint()?;
            let depth = usize::try_from(up).ok().and_then(|up| path.len().checked_sub(up)).filter(|depth| *depth > 0);
            path.truncate(depth.ok_or_else(|| reader.error("a node is above the root"))?);
            let name = u32::try_from(reader.varint()?).ok().filter(|name| (*name as usize) < names.len());
            let name = name.ok_or_else(|| reader.error("a node has an unknown name"))?;
            let id = nodes.len() as u32 + 1;
            nodes.push((id, path[path.len() - 1], name, unzigzag(reader.varint()?)));
            path.push(id);
        }
        if reader.remaining() > 0 {
            return Err(reader.error("unexpected bytes after the end of the tree"));
        }
        self.merge_nodes_with_name_ids(nodes.into_iter(), |name| names[name as usize]);
        Ok(())
    }

    /// Visits in pre-order the nodes whose subtree has a non-zero value, with their depth. The root's children have depth 1.
    fn walk_live(&self, mut visit: impl FnMut(usize, usize)) {
        let live = self.live();
        // Link the children into lists. Filling them from the back keeps each list in ascending order.
        let mut first = vec![NONE; self.nodes.len()];
        let mut next = vec![NONE; self.nodes.len()];
        for at in (1..self.nodes.len()).rev().filter(|at| live[*at]) {
            let head = &mut first[self.nodes[at].parent as usize];
            next[at] = *head;
            *head = at as u32;
        }
        let mut path = vec![first[ROOT_NODE as usize]];
        while let Some(node) = path.last_mut() {
            let at = *node as usize;
            if *node == NONE {
                path.pop();
                continue;
            }
            *node = next[at];
            visit(at, path.len());
            path.push(first[at]);
        }
    }
}
