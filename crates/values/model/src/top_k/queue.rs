//! The nodes that wait to be expanded, the heaviest first.
//!
//! No child is heavier than its parent, so the heaviest weight only falls. That allows a radix heap: a push costs no comparison, and the
//! many light nodes that are never shown are never sorted.

/// Nodes with positive weights.
pub(super) struct Queue {
    /// No node is heavier, and none that is pushed may be.
    top: i64,
    /// Earlier buckets have heavier nodes. A weight with as many bits as `top` is placed by the highest bit in which it differs. A lighter
    /// one is placed by its number of bits, so that it stays where it is while `top` is more than twice as heavy.
    buckets: [Vec<(i64, u32)>; 2 * i64::BITS as usize],
}

impl Queue {
    pub(super) fn new() -> Self {
        Self { top: i64::MAX, buckets: std::array::from_fn(|_| Vec::new()) }
    }

    /// Adds a node that is not heavier than any that was taken.
    pub(super) fn push(&mut self, weight: i64, node: u32) {
        debug_assert!(0 < weight && weight <= self.top);
        let at = match weight.leading_zeros() {
            zeros if zeros > self.top.leading_zeros() => i64::BITS + zeros,
            _ => i64::BITS - (weight ^ self.top).leading_zeros(),
        };
        self.buckets[at as usize].push((weight, node));
    }

    /// Takes the heaviest node, if its weight is at least `weight_min`. Of equal ones it takes the newest, whose data is still in the CPU's
    /// cache. When it comes to a new weight, it first calls `announce` for all nodes that have it.
    pub(super) fn pop(&mut self, weight_min: i64, mut announce: impl FnMut(u32)) -> Option<(i64, u32)> {
        if self.buckets[0].is_empty() {
            let at = self.buckets.iter().position(|bucket| !bucket.is_empty())?;
            self.top = self.buckets[at].iter().map(|(weight, _)| *weight).max().filter(|top| *top >= weight_min)?;
            let mut nodes = std::mem::take(&mut self.buckets[at]);
            nodes.drain(..).for_each(|(weight, node)| self.push(weight, node));
            self.buckets[at] = nodes;
            self.buckets[0].iter().for_each(|(_, node)| announce(*node));
        }
        if self.top >= weight_min { self.buckets[0].pop() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BinaryHeap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_gives_the_weights_of_a_binary_heap(steps in prop::collection::vec((0..64_u32, 1..=i64::MAX, 0..3_u8), 0..300)) {
            let mut queue = Queue::new();
            let mut model = BinaryHeap::new();
            let mut limit = i64::MAX;
            for (shift, number, kind) in steps {
                let weight = (number >> shift).clamp(1, limit);
                if kind > 0 {
                    queue.push(weight, 0);
                    model.push(weight);
                    continue;
                }
                let expected = model.peek().copied().filter(|top| *top >= weight).and_then(|_| model.pop());
                prop_assert_eq!(queue.pop(weight, drop).map(|(weight, _)| weight), expected);
                limit = expected.unwrap_or(limit);
            }
            let rest: Vec<i64> = std::iter::from_fn(|| queue.pop(0, drop)).map(|(weight, _)| weight).collect();
            prop_assert_eq!(rest, std::iter::from_fn(|| model.pop()).collect::<Vec<_>>());
        }
    }
}
