//! A priority queue of the tree nodes that the search has yet to visit, with the largest total (*weight*) first.
//!
//! No child is heavier than its parent, so the largest weight in the queue never rises. That allows a radix heap: a push needs no
//! comparisons, and the many light nodes that are never shown are never sorted.

/// A radix heap of nodes with positive weights, which returns the heaviest node first.
pub(super) struct Queue {
    /// An upper bound for the totals of the nodes in the queue. The total of a node that is pushed must not exceed it.
    top: i64,
    /// The queued nodes as `(weight, node)`, where the weight is the node's total. Heavier nodes are in earlier buckets.
    ///
    /// If a weight has the same bit length as `top`, the highest bit in which the two differ selects the bucket. Otherwise the weight's bit
    /// length selects the bucket. A light node therefore need not be moved while `top` is more than twice its weight.
    buckets: [Vec<(i64, u32)>; 2 * i64::BITS as usize],
}

impl Queue {
    pub(super) fn new() -> Self {
        Self { top: i64::MAX, buckets: std::array::from_fn(|_| Vec::new()) }
    }

    /// Adds a node. It must not be heavier than any node that was already popped.
    pub(super) fn push(&mut self, weight: i64, node: u32) {
        debug_assert!(0 < weight && weight <= self.top);
        let at = match weight.leading_zeros() {
            zeros if zeros > self.top.leading_zeros() => i64::BITS + zeros,
            _ => i64::BITS - (weight ^ self.top).leading_zeros(),
        };
        self.buckets[at as usize].push((weight, node));
    }

    /// Removes and returns the heaviest node, if its weight is at least `weight_min`. Among equal weights it picks the node that was pushed
    /// last, whose data is still in the CPU cache.
    ///
    /// When the largest weight changes, it first calls `announce` for all nodes of the new weight, so that the caller can prefetch them.
    pub(super) fn pop(&mut self, weight_min: i64, mut announce: impl FnMut(u32)) -> Option<(i64, u32)> {
        if self.buckets[0].is_empty() {
            let at = self.buckets.iter().position(|bucket| !bucket.is_empty())?;
            self.top = self.buckets[at].iter().map(|(weight, _)| *weight).max().filter(|top| *top >= weight_min)?;
            let mut nodes = std::mem::take(&mut self.buckets[at]);
            for (weight, node) in nodes.drain(..) {
                self.push(weight, node);
            }
            self.buckets[at] = nodes;
            for (_, node) in &self.buckets[0] {
                announce(*node);
            }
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
