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
}

impl Copies {
    pub(super) fn new(tables: &Dictionary<'_>) -> Self {
        Self {
            strings: CopiesOfTable::new(tables.string_table.len(), 0),
            attributes: CopiesOfTable::new(tables.attribute_table.len(), None),
            functions: CopiesOfTable::new(tables.function_table.len(), FunctionId::NONE),
            mappings: CopiesOfTable::new(tables.mapping_table.len(), MappingId::NONE),
        }
    }

    pub(super) fn clear(&mut self) {
        self.strings.clear();
        self.attributes.clear();
        self.functions.clear();
        self.mappings.clear();
    }
}

/// Numbers the locations of the profile that is being converted, in the order of their first use. Their copies get these ids.
pub(super) struct LocationNumbers {
    /// The id for each index of the dictionary, or [`Self::UNUSED`].
    ids: Vec<u32>,
    /// The index in the dictionary for each id, with one spare entry at the end.
    indexes: Vec<i32>,
    /// How many locations have an id after each stack.
    counts: Vec<usize>,
}

impl LocationNumbers {
    const UNUSED: u32 = u32::MAX;

    pub(super) fn new(tables: &Dictionary<'_>) -> Self {
        let length = tables.locations().len();
        Self { ids: vec![Self::UNUSED; length], indexes: vec![0; length + 1], counts: Vec::new() }
    }

    /// Forgets the last profile, and numbers the locations of these stacks.
    pub(super) fn assign<'a>(&mut self, stacks: impl Iterator<Item = &'a [i32]>) {
        let last_count = self.count();
        let (ids, indexes) = (&mut self.ids[..], &mut self.indexes[..]);
        for index in &indexes[..last_count] {
            ids[*index as usize] = Self::UNUSED;
        }
        self.counts.clear();
        let mut count = 0;
        for stack in stacks {
            // The CPU cannot predict whether a location is new, so the loop does not branch on that.
            for &index in stack {
                let Some(id) = ids.get_mut(index as usize) else { continue };
                indexes[count] = index;
                count += usize::from(*id == Self::UNUSED);
                // This changes only an unused entry, because no id is above `count`.
                *id = (*id).min(count as u32);
            }
            self.counts.push(count);
        }
    }

    pub(super) fn count(&self) -> usize {
        self.counts.last().copied().unwrap_or_default()
    }

    /// Lists the locations that the stack at `position` is the first to use.
    pub(super) fn list_new(&self, position: usize) -> &[i32] {
        let start = position.checked_sub(1).map_or(0, |before| self.counts[before]);
        &self.indexes[start..self.counts[position]]
    }

    /// Returns the ids for a stack whose indexes are checked. Index 0 is valid even if the table is empty, and then stands for nothing.
    pub(super) fn translate(&self, stack: &[i32]) -> impl Iterator<Item = LocationId> {
        let stack = if self.ids.is_empty() { &[] } else { stack };
        stack.iter().map(|index| LocationId(self.ids[*index as usize]))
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

    /// Does nothing if the table has no such index.
    pub(super) fn insert(&mut self, index: i32, id: Id) {
        if let Some(known) = self.ids.get_mut(index as usize) {
            *known = (self.round, id);
        }
    }

    pub(super) fn clear(&mut self) {
        self.round += 1;
    }
}
