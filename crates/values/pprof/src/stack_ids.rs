//! Resolves the location ids in stacks to indexes into the location table.
//!
//! Stacks make up most of a profile, and come before the location table in the message. Their 64-bit ids are therefore first stored as
//! 32-bit placeholders, and resolved in one pass at the end.

use hashbrown::HashMap;

use crate::id_map::{ABSENT, IdMap};

/// Location ids are temporarily stored as 32-bit placeholders. An id below this value is stored unchanged. Larger ids get consecutive
/// placeholders that start at this value.
const WIDE_FROM: u64 = 1 << 31;

/// The state for resolving the ids of one profile. Its memory is reused between profiles.
#[derive(Clone, Debug, Default)]
pub(crate) struct StackIds {
    /// The placeholders of ids that need more than 31 bits. Some agents use addresses as ids.
    wide: HashMap<u64, u32, foldhash::fast::RandomState>,
    indexes: IdMap,
}

impl StackIds {
    pub(crate) fn clear(&mut self) {
        self.wide.clear();
    }

    /// The 32-bit placeholder of an id, which is valid until [`resolve`](Self::resolve).
    #[inline(always)]
    pub(crate) fn placeholder(&mut self, id: u64) -> u32 {
        if id < WIDE_FROM { id as u32 } else { self.wide_placeholder(id) }
    }

    #[cold]
    fn wide_placeholder(&mut self, id: u64) -> u32 {
        // This cannot overflow: a message below 4 GiB holds fewer than 2³¹ ids that need more than 31 bits.
        let next = WIDE_FROM as u32 + self.wide.len() as u32;
        *self.wide.entry(id).or_insert(next)
    }

    /// Replaces all placeholders with location indexes, or with [`ABSENT`] where no location has the id.
    pub(crate) fn resolve(&mut self, stacks: &mut [u32], locations: impl ExactSizeIterator<Item = u64> + Clone) {
        // Fast path: ids are nearly always 1, 2, 3, …, so resolving them is a subtraction that the compiler vectorises.
        let count = locations.len() as u32;
        if locations.clone().eq(1..=u64::from(count)) {
            for id in stacks {
                let at = id.wrapping_sub(1);
                *id = if at < count { at } else { ABSENT };
            }
            return;
        }
        let wide = &self.wide;
        let placeholder = |id: u64| if id < WIDE_FROM { id } else { wide.get(&id).copied().unwrap_or(ABSENT).into() };
        self.indexes.build(locations.map(placeholder));
        for id in stacks.iter_mut() {
            *id = self.indexes.get((*id).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_any_kind_find_their_location() {
        let address = 0x7f12_0000_0000;
        for (locations, stack, indexes) in [
            (vec![1, 2, 3], vec![3, 1, 2, 4, 0], vec![2, 0, 1, ABSENT, ABSENT]),
            (vec![30, 10, 20], vec![10, 30, 1], vec![1, 0, ABSENT]),
            (vec![address, 7, address + 1], vec![address + 1, address + 2, 7, address], vec![2, ABSENT, 1, 0]),
            (
                vec![u64::MAX, 1 << 31],
                vec![1 << 31, u64::MAX, (1 << 31) + 1, u32::MAX.into()],
                vec![1, 0, ABSENT, ABSENT],
            ),
        ] {
            let mut ids = StackIds::default();
            let mut stack: Vec<u32> = stack.into_iter().map(|id| ids.placeholder(id)).collect();
            ids.resolve(&mut stack, locations.into_iter());
            assert_eq!(stack, indexes);
        }
    }
}
