//! Adds up values by node, and brings the nodes into ascending order.
//!
//! A bitmap of the nodes fits into the CPU's cache, and the number of bits before a node's own is its place in the result. So nothing is
//! sorted, and no array has a place for every node.

/// With fewer than one value for this many nodes, sorting is cheaper than the bitmap.
const NODES_PER_VALUE_MAX: usize = 512;

/// Returns the nodes that occur, and the wrapping sum of each. Their ids must be below `node_count`.
pub(super) fn sum_by_node(mut values: Vec<(u32, i64)>, node_count: usize) -> (Vec<u32>, Vec<i64>) {
    if values.len() < node_count / NODES_PER_VALUE_MAX {
        values.sort_unstable_by_key(|(node, _)| *node);
        let sum = |run: &[(u32, i64)]| (run[0].0, run.iter().fold(0, |sum: i64, (_, value)| sum.wrapping_add(*value)));
        return values.chunk_by(|left, right| left.0 == right.0).map(sum).unzip();
    }
    let mut words = vec![0_u64; node_count.div_ceil(64)];
    values.iter().for_each(|(node, _)| words[*node as usize / 64] |= 1 << (node % 64));
    let mut nodes = Vec::with_capacity(words.iter().map(|word| word.count_ones() as usize).sum());
    let mut starts = Vec::with_capacity(words.len());
    for (at, mut word) in (0_u32..).zip(words.iter().copied()) {
        starts.push(nodes.len() as u32);
        while word != 0 {
            nodes.push(at * 64 + word.trailing_zeros());
            word &= word - 1;
        }
    }
    let mut sums = vec![0_i64; nodes.len()];
    for (node, value) in values {
        let (at, below) = (node as usize / 64, (1 << (node % 64)) - 1);
        let sum = &mut sums[(starts[at] + (words[at] & below).count_ones()) as usize];
        *sum = sum.wrapping_add(value);
    }
    (nodes, sums)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_sums_are_those_of_a_map(
            values in prop::collection::vec((0..200_u32, any::<i64>()), 0..300),
            node_count in prop_oneof![Just(200), Just(1 << 20)],
        ) {
            let mut model = BTreeMap::<u32, i64>::new();
            for (node, value) in &values {
                let sum = model.entry(*node).or_default();
                *sum = sum.wrapping_add(*value);
            }
            prop_assert_eq!(sum_by_node(values, node_count), model.into_iter().unzip());
        }
    }
}
