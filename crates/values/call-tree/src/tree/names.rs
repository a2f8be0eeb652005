//! Interns names in one contiguous string, with a hash index.

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use std::hash::BuildHasher;

/// Names with ids from 0, in order of insertion.
#[derive(Clone, Debug, Default)]
pub struct NameInterner {
    text: String,
    /// Where each name ends in `text`.
    ends: Vec<usize>,
    index: HashTable<u32>,
    hasher: RandomState,
}

impl NameInterner {
    /// Appends a name without adding it to the hash index, and returns its id. [`intern`](Self::intern) will not find this name.
    pub(super) fn push_unindexed(&mut self, name: &str) -> u32 {
        self.text.push_str(name);
        self.ends.push(self.text.len());
        self.ends.len() as u32 - 1
    }

    /// The number of names.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether there are no names.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The memory of the names and their index, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.text.len() + self.ends.len() * size_of::<usize>() + self.index.allocation_size()
    }

    /// Returns the name with this id.
    #[inline]
    pub fn get(&self, id: u32) -> &str {
        slice(&self.text, &self.ends, id)
    }

    /// Returns the id of a name, if it was added.
    pub fn find(&self, name: &str) -> Option<u32> {
        self.index.find(self.hasher.hash_one(name), |id| self.get(*id) == name).copied()
    }

    /// Makes room in the index for `count` more names.
    pub fn reserve(&mut self, count: usize) {
        let Self { text, ends, index, hasher } = self;
        index.reserve(count, |id| hasher.hash_one(slice(text, ends, *id)));
    }

    /// Returns the id of a name, adding it if it is new.
    pub fn intern(&mut self, name: &str) -> u32 {
        let Self { text, ends, index, hasher } = self;
        let hash = hasher.hash_one(name);
        if let Some(id) = index.find(hash, |id| slice(text, ends, *id) == name) {
            return *id;
        }
        let id = u32::try_from(ends.len()).expect("a tree that fits in memory has fewer than 2^32 names");
        text.push_str(name);
        ends.push(text.len());
        index.insert_unique(hash, id, |id| hasher.hash_one(slice(text, ends, *id)));
        id
    }
}

#[inline]
fn slice<'a>(text: &'a str, ends: &[usize], id: u32) -> &'a str {
    let id = id as usize;
    let start = if id == 0 { 0 } else { ends[id - 1] };
    &text[start..ends[id]]
}
