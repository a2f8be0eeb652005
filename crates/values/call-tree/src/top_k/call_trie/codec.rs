//! The encoding in which call tries are sent between processes, and the id that is derived from it.
//!
//! ```text
//! varint(names) then per name: varint(length) bytes
//! varint(nodes) then per node: its name, little-endian, in 2 bytes, or in 4 if there are more than 65,536 names
//! until the end, per node that does not follow its parent: varint(node - the last such node) varint(node - parent)
//! ```
//!
//! The root is left out. Names have a fixed width, so that the many single children are copied without a branch.

use std::iter::once;
use std::sync::OnceLock;

use flamelake_model::varint::put_varint;
use xxhash_rust::xxh3::xxh3_128;

use super::CallTrie;
use super::columns::{NodeNames, SHORT_NAMES_MAX};
use super::forks::{Jump, is_preorder};
use crate::top_k::name_list::NameList;
use crate::tree::{Reader, TreeDecodeError};

/// A 128-bit hash of an encoded call trie, which holds the paths of a call tree without values. Call tries with the same hash have the same
/// paths and node ids in every process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallTrieHash(pub [u8; 16]);

impl CallTrieHash {
    fn from_encoded(encoded: &[u8]) -> Self {
        Self(xxh3_128(encoded).to_le_bytes())
    }
}

impl CallTrie {
    /// Returns the call trie's id. The first call encodes and hashes the trie, and later calls reuse the result.
    pub fn id(&self) -> CallTrieHash {
        *self.id.get_or_init(|| CallTrieHash::from_encoded(&self.write()))
    }

    /// Returns the call trie's id if it has already been computed.
    pub(in crate::top_k) fn known_id(&self) -> Option<CallTrieHash> {
        self.id.get().copied()
    }

    /// Encodes the call trie in the format that [`decode`](Self::decode) reads.
    pub fn encode(&self) -> Vec<u8> {
        let bytes = self.write();
        self.id.get_or_init(|| CallTrieHash::from_encoded(&bytes));
        bytes
    }

    fn write(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.names.memory_bytes() + 3 * self.node_count());
        put_varint(&mut bytes, self.name_count() as u64);
        for name in (0..self.name_count() as u32).map(|name| self.names.bytes(name)) {
            put_varint(&mut bytes, name.len() as u64);
            bytes.extend_from_slice(name);
        }
        put_varint(&mut bytes, self.node_count() as u64 - 1);
        match &self.node_names {
            NodeNames::Short(names) => bytes.extend(names[1..].iter().flat_map(|name| name.to_le_bytes())),
            NodeNames::Long(names) => bytes.extend(names[1..].iter().flat_map(|name| name.to_le_bytes())),
        }
        let mut last = 0;
        for (node, parent) in self.parents.list_jumps() {
            put_varint(&mut bytes, (node - std::mem::replace(&mut last, node)).into());
            put_varint(&mut bytes, (node - parent).into());
        }
        bytes
    }

    /// Decodes a call trie that another process sent. It is safe on untrusted input: memory use is bounded by a multiple of the input's
    /// length.
    pub fn decode(bytes: &[u8]) -> Result<Self, TreeDecodeError> {
        let mut reader = Reader::new(bytes);
        let mut texts = Vec::new();
        for _ in 0..reader.count(1)? {
            texts.push(reader.text()?);
        }
        let node_names = read_node_names(&mut reader, texts.len())?;
        let jumps = read_jumps(&mut reader, node_names.len())?;
        let trie = Self::new(&jumps, node_names, NameList::from_names(&texts));
        Ok(Self { id: OnceLock::from(CallTrieHash::from_encoded(bytes)), is_received: true, ..trie })
    }
}

fn read_node_names(reader: &mut Reader<'_>, name_count: usize) -> Result<NodeNames, TreeDecodeError> {
    let (largest, node_names) = if name_count <= SHORT_NAMES_MAX {
        let count = reader.count(2)?;
        let names = reader.bytes(2 * count)?.as_chunks().0.iter().map(|name| u16::from_le_bytes(*name));
        (names.clone().max().map(u32::from), NodeNames::Short(once(0).chain(names).collect()))
    } else {
        let count = reader.count(4)?;
        let names = reader.bytes(4 * count)?.as_chunks().0.iter().map(|name| u32::from_le_bytes(*name));
        (names.clone().max(), NodeNames::Long(once(0).chain(names).collect()))
    };
    if largest.is_some_and(|name| name as usize >= name_count) {
        return Err(reader.error("a node has an unknown name"));
    }
    Ok(node_names)
}

fn read_jumps(reader: &mut Reader<'_>, node_count: usize) -> Result<Vec<Jump>, TreeDecodeError> {
    let count = u32::try_from(node_count).map_err(|_| reader.error("the call trie has too many nodes"))?;
    let mut jumps = Vec::new();
    let mut node = 0_u64;
    while reader.remaining() > 0 {
        node = node.saturating_add(reader.varint()?);
        let up = reader.varint()?;
        if node >= u64::from(count) || !(1..=node).contains(&up) {
            return Err(reader.error("a node refers to a parent that does not exist"));
        }
        jumps.push(Jump { node: node as u32, parent: (node - up) as u32 });
    }
    if is_preorder(&jumps) { Ok(jumps) } else { Err(reader.error("the nodes are not in preorder")) }
}
