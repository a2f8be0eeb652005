//! Deduplicates lists of numbers, such as stacks, within one profile.
//!
//! The number of lists is known in advance and none is removed, so one array with linear probing is enough. The caller stores the lists.

use std::hash::BuildHasher as _;

const EMPTY: u64 = u64::MAX;
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Maps the content of a list to the index of its first occurrence.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListInterner {
    /// The slots of the hash table. Each holds the upper 32 bits of a list's hash, and the list's index in its lower 32 bits. At most half
    /// of the slots are used.
    slots: Vec<u64>,
    /// A random hash seed, so that a sender cannot choose lists that collide.
    seed: u64,
}

impl ListInterner {
    /// An empty table for at most `count` lists.
    pub(crate) fn new(count: usize) -> Self {
        let mut interner = Self::default();
        interner.reset(count);
        interner
    }

    /// Clears the table and sizes it for at most `count` lists.
    pub(crate) fn reset(&mut self, count: usize) {
        self.slots.clear();
        self.slots.resize((2 * count).next_power_of_two(), EMPTY);
        self.seed = foldhash::fast::RandomState::default().hash_one(count);
    }

    /// Returns the index of a known list that equals `list`. If there is no such list, it records `list` under the index `new` and returns
    /// `new`. `is_same` must compare `list` with the known list at an index.
    #[inline(always)]
    pub(crate) fn intern(&mut self, list: &[u32], new: u32, is_same: impl Fn(u32) -> bool) -> u32 {
        let hash = self.hash(list);
        self.probe(hash, is_same).unwrap_or_else(|free| {
            self.slots[free] = hash >> 32 << 32 | u64::from(new);
            new
        })
    }

    /// Returns the index of an equal list, if there is one.
    #[inline(always)]
    pub(crate) fn find(&self, list: &[u32], is_same: impl Fn(u32) -> bool) -> Option<u32> {
        self.probe(self.hash(list), is_same).ok()
    }

    /// Returns `Ok` with the index of the matching list, or `Err` with the free slot in which a new list with this hash belongs.
    #[inline(always)]
    fn probe(&self, hash: u64, is_same: impl Fn(u32) -> bool) -> Result<u32, usize> {
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        loop {
            match self.slots[at] {
                EMPTY => return Err(at),
                slot if slot >> 32 == hash >> 32 && is_same(slot as u32) => return Ok(slot as u32),
                _ => at = (at + 1) & mask,
            }
        }
    }

    /// Hashes a list. Each chunk of four numbers is hashed separately and the results are added, so the CPU can work on several chunks in
    /// parallel.
    #[inline(always)]
    fn hash(&self, list: &[u32]) -> u64 {
        let pair = |a: u32, b: u32| u64::from(a) | u64::from(b) << 32;
        let product = |[a, b, c, d]: [u32; 4], key: u64| fold(pair(a, b) ^ key, pair(c, d) ^ key.rotate_left(29));
        let mut sum = list.len() as u64;
        let mut key = self.seed;
        for four in list[..list.len().saturating_sub(1)].as_chunks().0 {
            sum = sum.wrapping_add(product(*four, key));
            key = key.wrapping_add(STEP);
        }
        // Hash the last four numbers of the list, which may overlap the previous chunk. A list with fewer than four numbers is padded with
        // zeros.
        let short = || std::array::from_fn(|at| list.get(at).copied().unwrap_or(0));
        fold(sum.wrapping_add(product(list.last_chunk().copied().unwrap_or_else(short), key)), STEP)
    }
}

/// Multiplies to 128 bits and XORs the two halves.
#[inline(always)]
fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ ((product >> 64) as u64)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_list_finds_the_first_equal_one(lists in vec(vec(0u32..2, 0..10), 0..130)) {
            let mut interner = ListInterner::new(lists.len());
            for (new, list) in (0..).zip(&lists) {
                let first = lists.iter().position(|other| other == list).unwrap() as u32;
                let is_same = |at: u32| lists[at as usize] == *list;
                prop_assert_eq!(interner.find(list, is_same), Some(first).filter(|first| *first < new));
                prop_assert_eq!(interner.intern(list, new, is_same), first);
            }
            prop_assert_eq!(interner.find(&[2], |_| false), None);
        }
    }

    #[test]
    fn every_number_of_a_list_changes_its_hash() {
        let interner = ListInterner { slots: Vec::new(), seed: 0x243f_6a88_85a3_08d3 };
        let lists = (0..14).flat_map(|len| (0..=len).map(move |one| (0..len).map(|at| u32::from(at == one)).collect()));
        let hashes: Vec<u64> = lists.map(|list: Vec<u32>| interner.hash(&list)).collect();
        assert_eq!(hashes.iter().collect::<std::collections::HashSet<_>>().len(), hashes.len());
    }
}
