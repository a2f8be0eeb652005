//! From the ids in stacks to indexes of locations. Stacks come before the table that they name, and are most of a profile: so ids wait as 32 bits,
//! and are resolved once.

use hashbrown::HashMap;

use crate::id_map::{ABSENT, IdMap};

/// Smaller ids stand for themselves.
const WIDE_FROM: u64 = 1 << 31;

/// What is known of the ids of one profile. Reused from profile to profile.
#[derive(Clone, Debug, Default)]
pub(crate) struct StackIds {
    /// Numbers of ids that do not fit: some agents send addresses.
    wide: HashMap<u64, u32, foldhash::fast::RandomState>,
    indexes: IdMap,
}

impl StackIds {
    pub(crate) fn clear(&mut self) {
        self.wide.clear();
    }

    /// What stands for an id until [`resolve`](Self::resolve).
    #[inline(always)]
    pub(crate) fn short(&mut self, id: u64) -> u32 {
        if id < WIDE_FROM { id as u32 } else { self.short_of_wide(id) }
    }

    #[cold]
    fn short_of_wide(&mut self, id: u64) -> u32 {
        // A message of 4 GiB cannot hold as many wide ids as there are numbers for.
        let next = WIDE_FROM as u32 + self.wide.len() as u32;
        *self.wide.entry(id).or_insert(next)
    }

    /// Makes indexes of all ids; [`ABSENT`] where no location has the id.
    pub(crate) fn resolve(&mut self, stacks: &mut [u32], locations: impl ExactSizeIterator<Item = u64> + Clone) {
        // As nearly always: then it is a subtraction, and several ids at a time.
        let count = locations.len() as u32;
        if locations.clone().eq(1..=u64::from(count)) {
            for id in stacks {
                let at = id.wrapping_sub(1);
                *id = if at < count { at } else { ABSENT };
            }
            return;
        }
        let wide = &self.wide;
        let short = |id: u64| if id < WIDE_FROM { id } else { wide.get(&id).copied().unwrap_or(ABSENT).into() };
        self.indexes.build(locations.map(short));
        stacks.iter_mut().for_each(|id| *id = self.indexes.get((*id).into()));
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
            let mut stack: Vec<u32> = stack.into_iter().map(|id| ids.short(id)).collect();
            ids.resolve(&mut stack, locations.into_iter());
            assert_eq!(stack, indexes);
        }
    }
}
