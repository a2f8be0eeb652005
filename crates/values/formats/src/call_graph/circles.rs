//! Removes cycles from a call graph by redirecting the call that closes a cycle to a copy of the
//! callee.
//!
//! For example, a decorator calls `checkout`, which calls the decorator again to reach `query`. If
//! that second call were dropped, `checkout` would lose most of its total. Instead, a copy of the
//! decorator is placed below `checkout`, and takes over as much of the decorator's cost as the call
//! had.

use std::collections::BinaryHeap;

use super::{Call, CallGraph};

/// Limits on the time spent removing cycles. Only the `CIRCLES_MAX` most expensive cycles are unrolled, and the calls that close the others
/// are dropped. For each cycle, at most `COPIES_MAX` functions are copied, and each copy takes over calls to at most `CALLEES_MAX` callees.
const CIRCLES_MAX: usize = 200;
const CALLEES_MAX: usize = 50;
const COPIES_MAX: usize = 12;

impl CallGraph {
    /// Removes all cycles from the graph. Returns, for each function or copy, the index of the
    /// original function.
    pub(super) fn unroll_circles(&mut self) -> Vec<usize> {
        let (order, parents) = self.callers_first();
        let mut ranks = vec![0; order.len()];
        for (rank, at) in order.iter().enumerate() {
            ranks[*at] = rank;
        }
        let mut closing: Vec<_> = self.calls.extract_if(.., |call| ranks[call.caller] >= ranks[call.callee]).collect();
        closing.retain(|call| call.caller != call.callee);
        let mut incoming = self.outside.clone();
        for call in &self.calls {
            incoming[call.callee] += call.weight;
        }
        // `closing` holds the calls that complete a cycle. Their cost can be too high, because some profilers count recursive calls again
        // at each level. So cap each at its caller's total cost minus the caller's self cost.
        for call in &mut closing {
            call.weight = call.weight.min(incoming[call.caller] - self.own[call.caller] as f64);
        }
        closing.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        closing.truncate(CIRCLES_MAX);
        let ranks = self.rank(&order, &closing, &incoming);
        // Unroll the deepest cycles first, which are those whose closing call comes from the function with the highest rank.
        //
        // Unrolling copies the cycle's functions, and moves some of their outgoing calls to the copies. Only calls to functions of a still
        // higher rank may move. The deepest cycle has the fewest such calls available, so it must get them before another cycle takes them.
        closing.sort_by_key(|call| std::cmp::Reverse(ranks[call.caller]));
        let mut originals: Vec<_> = (0..order.len()).collect();
        let mut added = Vec::new();
        for Call { caller: last, callee: first, weight: mut left } in closing {
            let circle: Vec<_> =
                std::iter::successors(parents[last], |at| parents[*at].filter(|_| *at != first)).collect();
            let mut caller = last;
            for &original in circle.iter().rev().take(COPIES_MAX) {
                if left < 1.0 {
                    break;
                }
                added.push(Call { caller, callee: originals.len(), weight: left });
                caller = originals.len();
                originals.push(original);
                left -= self.copy(original, left, |callee| ranks[callee] > ranks[last], &mut added);
            }
        }
        self.calls.extend(added);
        originals
    }

    /// Adds a copy of the function `original`, and moves up to `wanted` of the original's cost to the copy. That cost is taken
    /// proportionally from the self cost and from the calls whose callee passes `is_movable`. Returns the cost that was moved.
    fn copy(&mut self, original: usize, wanted: f64, is_movable: impl Fn(usize) -> bool, added: &mut Vec<Call>) -> f64 {
        let range = self.calls_of(original);
        let own = self.own[original].max(0);
        let movable = self.calls[range].iter_mut().filter(|call| call.weight > 0.0 && is_movable(call.callee));
        let movable: Vec<_> = movable.take(CALLEES_MAX).collect();
        let there = own as f64 + movable.iter().map(|call| call.weight).sum::<f64>();
        let share = (wanted / there).min(1.0);
        for call in movable {
            added.push(Call { caller: self.own.len(), callee: call.callee, weight: call.weight * share });
            call.weight *= 1.0 - share;
        }
        let moved = ((own as f64 * share) as i64).min(own);
        self.own[original] -= moved;
        self.own.push(moved);
        self.outside.push(0.0);
        there * share
    }

    /// Sorts the functions so that callers come before their callees, and returns each function's position in that order.
    ///
    /// `closing` holds the calls that complete a cycle. Functions that lead to such a call are placed as early as possible, the most
    /// expensive first.
    fn rank(&self, order: &[usize], closing: &[Call], incoming: &[f64]) -> Vec<usize> {
        let mut leads_back = vec![false; order.len()];
        let mut waiting = vec![0_usize; order.len()];
        for call in closing {
            leads_back[call.caller] = true;
        }
        for call in order.iter().rev().flat_map(|at| &self.calls[self.calls_of(*at)]) {
            leads_back[call.caller] |= leads_back[call.callee];
            waiting[call.callee] += 1;
        }
        let entry = |at: usize, since: usize| (leads_back[at], incoming[at] as u64, since, at);
        let mut ready: BinaryHeap<_> = order.iter().filter(|at| waiting[**at] == 0).map(|at| entry(*at, 0)).collect();
        let mut ranks = vec![0; order.len()];
        let mut next = 0;
        while let Some((.., at)) = ready.pop() {
            ranks[at] = next;
            next += 1;
            for call in &self.calls[self.calls_of(at)] {
                waiting[call.callee] -= 1;
                ready.extend((waiting[call.callee] == 0).then(|| entry(call.callee, next)));
            }
        }
        ranks
    }

    fn calls_of(&self, caller: usize) -> std::ops::Range<usize> {
        self.calls.partition_point(|call| call.caller < caller)
            ..self.calls.partition_point(|call| call.caller <= caller)
    }
}
