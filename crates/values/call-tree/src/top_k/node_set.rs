//! A set of node ids that can count, in constant time, how many of its ids are smaller than a given one (a rank query).
//!
//! The set is a bitmap with running counts, small enough for the CPU cache. The rank of an id serves as its index in a dense array of
//! values. So no sorting or searching is needed, and the array needs no entries for nodes outside the set.

use std::sync::Arc;

/// A subset of the nodes of a call trie. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct NodeSet {
    words: Arc<[Word]>,
    len: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Word {
    bits: u32,
    /// The number of set bits in all earlier words of the bitmap.
    before: u32,
}

impl NodeSet {
    /// Builds a set from node ids below `node_count`. They may be in any order and may repeat.
    pub(super) fn from_nodes(nodes: impl Iterator<Item = u32>, node_count: usize) -> Self {
        // The bitmap is filled in its final allocation, because converting a `Vec` to an `Arc` would copy it.
        let mut shared_words: Arc<[Word]> = std::iter::repeat_n(Word::default(), node_count.div_ceil(32)).collect();
        let words = Arc::make_mut(&mut shared_words);
        let mut len = 0;
        for node in nodes {
            words[node as usize / 32].bits |= 1 << (node % 32);
        }
        for word in words {
            word.before = len;
            len += word.bits.count_ones();
        }
        Self { words: shared_words, len }
    }

    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&self.words[..])
    }

    #[inline]
    pub(super) fn contains(&self, node: u32) -> bool {
        self.words[node as usize / 32].bits & 1 << (node % 32) != 0
    }

    /// Lists the node ids in the set, in ascending order.
    #[inline]
    pub(super) fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        (0_u32..).zip(self.words.iter()).flat_map(|(at, word)| {
            let rests = std::iter::successors(Some(word.bits), |bits| Some(bits & bits.wrapping_sub(1)));
            rests.take_while(|bits| *bits != 0).map(move |bits| at * 32 + bits.trailing_zeros())
        })
    }

    /// Counts the ids in the set that are smaller than `node`.
    #[inline]
    pub(super) fn count_before(&self, node: u32) -> u32 {
        let Word { bits, before } = self.words[node as usize / 32];
        before + (bits & ((1 << (node % 32)) - 1)).count_ones()
    }

    /// Returns the largest id in the set from `first` to `node`, or `first` if the set has no id in that range.
    #[inline]
    pub(super) fn previous_or(&self, mut node: u32, first: u32) -> u32 {
        while node > first {
            // Shift out the bits of the ids above `node`, so that the highest remaining bit is the nearest id at or below it.
            match self.words[node as usize / 32].bits << (31 - node % 32) {
                0 => node = (node & !31).saturating_sub(1),
                bits => return first.max(node - bits.leading_zeros()),
            }
        }
        first
    }

    /// Returns the smallest id in the set from `node` to `last`, or `last` if the set has no id in that range.
    #[inline]
    pub(super) fn next_or(&self, mut node: u32, last: u32) -> u32 {
        while let Some(word) = self.words.get(node as usize / 32).filter(|_| node < last) {
            match word.bits >> (node % 32) {
                0 => node = (node | 31).saturating_add(1),
                bits => return last.min(node + bits.trailing_zeros()),
            }
        }
        last
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_answers_like_a_sorted_set(nodes in prop::collection::vec(0..200_u32, 0..40), last in 0..300_u32) {
            let set = NodeSet::from_nodes(nodes.iter().copied(), 200);
            let model = nodes.into_iter().collect::<BTreeSet<_>>();
            prop_assert_eq!(set.len(), model.len());
            prop_assert!(set.iter().eq(model.iter().copied()));
            for node in 0..200 {
                prop_assert_eq!(set.contains(node), model.contains(&node));
                prop_assert_eq!(set.count_before(node) as usize, model.range(..node).count());
                let previous = model.range(..=node).next_back();
                prop_assert_eq!(set.previous_or(node, last), previous.map_or(last, |previous| last.max(*previous)));
                prop_assert_eq!(set.next_or(node, last), model.range(node..).next().map_or(last, |next| last.min(*next)));
            }
        }
    }
}
