//! Remembers which entries of a request's dictionary a profile has copied, and which ids the copies have.

use flamelake_pprof::{FunctionId, LocationId, MappingId};

use super::dictionary::Dictionary;

/// The copies of the profile that is being converted. All profiles of a request use the same lists, because a node's agent sends hundreds
/// of small profiles, and each must not cost as much as the whole dictionary.
pub(super) struct Copies {
    pub(super) strings: CopiesOfTable<u32>,
    /// The strings of the label that an attribute of a sample becomes, if it becomes one.
    pub(super) attributes: CopiesOfTable<Option<(u32, u32)>>,
    pub(super) functions: CopiesOfTable<FunctionId>,
    pub(super) mappings: CopiesOfTable<MappingId>,
    pub(super) locations: CopiesOfTable<LocationId>,
}

impl Copies {
    pub(super) fn new(tables: &Dictionary<'_>) -> Self {
        Self {
            strings: CopiesOfTable::new(tables.string_table.len(), 0),
            attributes: CopiesOfTable::new(tables.attribute_table.len(), None),
            functions: CopiesOfTable::new(tables.function_table.len(), FunctionId::NONE),
            mappings: CopiesOfTable::new(tables.mapping_table.len(), MappingId::NONE),
            locations: CopiesOfTable::new(tables.locations().len(), LocationId::NONE),
        }
    }

    /// Counts the different locations of some stacks. Call it while no location has a copy.
    pub(super) fn count_locations<'a>(&mut self, stacks: impl Iterator<Item = &'a [i32]>) -> usize {
        let count = stacks.flatten().map(|index| usize::from(self.locations.insert(*index, LocationId::NONE))).sum();
        self.locations.clear();
        count
    }

    pub(super) fn clear(&mut self) {
        self.strings.clear();
        self.attributes.clear();
        self.functions.clear();
        self.mappings.clear();
        self.locations.clear();
    }
}

/// Maps the indexes of one table to the ids of their copies.
pub(super) struct CopiesOfTable<Id> {
    /// Each id comes with the round in which it was set, so that clearing need not touch the ids.
    ids: Vec<(u32, Id)>,
    round: u32,
}

impl<Id: Copy> CopiesOfTable<Id> {
    fn new(length: usize, filler: Id) -> Self {
        Self { ids: vec![(0, filler); length], round: 1 }
    }

    pub(super) fn get(&self, index: i32) -> Option<Id> {
        self.ids.get(index as usize).filter(|(round, _)| *round == self.round).map(|(_, id)| *id)
    }

    /// Returns whether the index had no id yet. Does nothing if the table has no such index.
    pub(super) fn insert(&mut self, index: i32, id: Id) -> bool {
        let known = self.ids.get_mut(index as usize);
        known.is_some_and(|known| std::mem::replace(known, (self.round, id)).0 != self.round)
    }

    pub(super) fn clear(&mut self) {
        self.round += 1;
    }
}
