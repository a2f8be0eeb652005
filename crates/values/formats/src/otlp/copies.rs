//! Remembers which entries of a request's dictionary a profile has copied, and which ids the copies have.

use flamelake_pprof::{FunctionId, LocationId, MappingId};

use super::dictionary::Dictionary;

/// The copies of the profile that is being converted. All profiles of a request use the same lists, because a node's agent sends hundreds
/// of small profiles, and each must not cost as much as the whole dictionary.
pub(super) struct Copies {
    pub(super) strings: CopiesOfTable<u32>,
    pub(super) functions: CopiesOfTable<FunctionId>,
    pub(super) mappings: CopiesOfTable<MappingId>,
    pub(super) locations: CopiesOfTable<LocationId>,
}

impl Copies {
    pub(super) fn new(tables: &Dictionary<'_>) -> Self {
        Self {
            strings: CopiesOfTable::new(tables.string_table.len()),
            functions: CopiesOfTable::new(tables.function_table.len()),
            mappings: CopiesOfTable::new(tables.mapping_table.len()),
            locations: CopiesOfTable::new(tables.locations().len()),
        }
    }

    pub(super) fn clear(&mut self) {
        self.strings.clear();
        self.functions.clear();
        self.mappings.clear();
        self.locations.clear();
    }
}

/// Maps the indexes of one table to the ids of their copies.
pub(super) struct CopiesOfTable<Id> {
    ids: Vec<Option<Id>>,
    /// The indexes that have an id.
    copied: Vec<usize>,
}

impl<Id: Copy> CopiesOfTable<Id> {
    fn new(length: usize) -> Self {
        Self { ids: vec![None; length], copied: Vec::new() }
    }

    pub(super) fn get(&self, index: i32) -> Option<Id> {
        *self.ids.get(index as usize)?
    }

    /// Does nothing if the table has no such index.
    pub(super) fn insert(&mut self, index: i32, id: Id) {
        if self.ids.get_mut(index as usize).is_some_and(|known| known.replace(id).is_none()) {
            self.copied.push(index as usize);
        }
    }

    pub(super) fn count(&self) -> usize {
        self.copied.len()
    }

    pub(super) fn clear(&mut self) {
        self.copied.drain(..).for_each(|index| self.ids[index] = None);
    }
}
