//! Estimates stacks for profilers that record only a call graph: the self cost of each function,
//! and the cost of each pair of caller and callee.
//!
//! A function gets a node below each of its callers, with the share of its cost that this caller
//! caused. If the caller has several nodes, the share is divided among them in proportion to their
//! cost. This assumes that a call costs the same regardless of where its caller was called from.
//!
//! Invariants:
//! - The self cost of each function is exact, and so is the total.
//! - Direct recursion becomes one frame. Other call cycles are [unrolled](circles) once.
//! - The tree has at most [`PLACES_MAX`] more nodes than the graph has functions and calls. Nodes
//!   that would be too small are merged into the larger ones below the same caller.

mod circles;

use flamelake_model::label_name;
use flamelake_pprof::DecodeError;

use crate::DecodeLimits;
use crate::stacks::{ROOT, Stacks};

/// Approximate maximum number of call paths to keep. The number of paths through a graph grows
/// exponentially.
const PLACES_MAX: usize = 20_000;

/// The label that marks a series whose stacks were estimated from a call graph.
pub(crate) const ESTIMATED_LABEL: (&str, &str) = (label_name::HAS_ESTIMATED_STACKS_LABEL, "true");

/// A function in the call graph. `name` and `file` are indexes into the file's string table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Function {
    pub(crate) name: usize,
    pub(crate) file: usize,
    /// First line of the function; 0 = unknown.
    pub(crate) start_line: i64,
    /// The line that has the cost; 0 = unknown. A graph can have several lines of one function.
    pub(crate) line: i64,
}

/// All calls from one function to another. `caller` and `callee` are indexes into the list of
/// functions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) caller: usize,
    pub(crate) callee: usize,
    /// The inclusive cost of the calls: the cost of the callee and of everything that it called.
    pub(crate) weight: f64,
}

/// A call graph with the costs of one measured quantity, such as time or instructions.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallGraph {
    /// The self cost of each function.
    pub(crate) own: Vec<i64>,
    /// For each function, the cost of the calls to it that have no recorded caller.
    pub(crate) outside: Vec<f64>,
    pub(crate) calls: Vec<Call>,
}

/// One position at which a function appears in the estimated call tree. `share` is the fraction of the function's cost that is attributed
/// to this position.
#[derive(Clone, Copy, Debug)]
struct Place {
    node: u32,
    share: f64,
}

/// The callers of a function with their shares of its cost, which add up to 1. `None` is the root.
type Callers = Vec<(Option<usize>, f64)>;

impl CallGraph {
    /// Estimates the stacks of this call graph. `texts` is the string table that `functions` refer
    /// to.
    pub(crate) fn into_stacks(
        mut self,
        functions: &[Function],
        texts: &[impl AsRef<str>],
        limits: DecodeLimits,
    ) -> Result<Stacks, DecodeError> {
        let usable = |weight: f64| if weight.is_finite() { weight.clamp(0.0, 1e30) } else { 0.0 };
        for call in &mut self.calls {
            call.weight = usable(call.weight);
        }
        for weight in &mut self.outside {
            *weight = usable(*weight);
        }
        let originals = self.unroll_circles();
        let (order, _) = self.callers_first();
        let callers = self.callers(&order);
        let totals = self.totals(&order, &callers);
        // `smallest` is the minimum cost of a tree node. Cheaper nodes are merged into larger ones, which bounds the size of the tree.
        let smallest = totals.iter().sum::<f64>() / PLACES_MAX.min(limits.samples_max / 2).max(1) as f64;
        let mut stacks = Stacks::new(limits, 0);
        let mut places: Vec<Vec<Place>> = vec![Vec::new(); order.len()];
        for at in order.into_iter().filter(|at| totals[*at] > 0.0) {
            let Function { name, file, start_line, line } = functions[originals[at]];
            let name = stacks.frames.intern_indexed_string(name, texts[name].as_ref())?;
            let file = stacks.frames.intern_indexed_string(file, texts[file].as_ref())?;
            let frame = stacks.frames.intern_function_line(name, file, start_line, line)?;
            // Create this function's tree nodes below the nodes of its callers. Those already exist, because `order` lists callers before
            // their callees.
            let mut own_places = Vec::new();
            for (caller, share) in &callers[at] {
                let above = caller.map(|caller| &places[caller][..]).filter(|above| !above.is_empty());
                let above = above.unwrap_or(&[Place { node: ROOT, share: 1.0 }]);
                let large = above.partition_point(|place| place.share * share * totals[at] >= smallest);
                let kept = &above[..large.max(1)];
                let sum: f64 = kept.iter().map(|place| place.share).sum();
                for place in kept {
                    let share = if sum > 0.0 { share * (place.share / sum) } else { *share };
                    own_places.push(Place { node: stacks.child_by_frame_id(place.node, frame)?, share });
                }
            }
            own_places.sort_by(|a, b| b.share.total_cmp(&a.share));
            divide(self.own[at], &own_places, &mut stacks)?;
            places[at] = own_places;
        }
        Ok(stacks)
    }

    /// Orders the functions so that callers come before their callees, except for calls that close a cycle. Also returns, for each
    /// function, the caller through which it was first reached.
    ///
    /// The order comes from a depth-first search that starts at the program's entry points. It follows the most expensive calls first, so
    /// that those are not the calls that get removed to break a cycle.
    fn callers_first(&mut self) -> (Vec<usize>, Vec<Option<usize>>) {
        self.calls.sort_by(|a, b| a.caller.cmp(&b.caller).then(b.weight.total_cmp(&a.weight)));
        let mut parents = vec![None; self.own.len()];
        let mut incoming = vec![None; self.own.len()];
        for call in self.calls.iter().filter(|call| call.caller != call.callee) {
            *incoming[call.callee].get_or_insert(0.0) += call.weight;
        }
        let mut starts: Vec<usize> = (0..self.own.len()).collect();
        let is_entry = |at: usize| incoming[at].is_none() || self.outside[at] > 0.0;
        let weight = |at: usize| if is_entry(at) { self.outside[at] } else { incoming[at].unwrap_or_default() };
        starts.sort_by(|a, b| is_entry(*b).cmp(&is_entry(*a)).then(weight(*b).total_cmp(&weight(*a))));
        let first_call = |caller: usize| self.calls.partition_point(|call| call.caller < caller);
        let mut is_seen = vec![false; starts.len()];
        let mut order = Vec::new();
        let mut path = Vec::new();
        for start in starts {
            if !std::mem::replace(&mut is_seen[start], true) {
                path.push((start, first_call(start)));
            }
            while let Some((at, next)) = path.pop() {
                let Some(call) = self.calls.get(next).filter(|call| call.caller == at) else {
                    order.push(at);
                    continue;
                };
                path.push((at, next + 1));
                if !std::mem::replace(&mut is_seen[call.callee], true) {
                    parents[call.callee] = Some(at);
                    path.push((call.callee, first_call(call.callee)));
                }
            }
        }
        order.reverse();
        (order, parents)
    }

    /// Lists the callers of each function, each with its share of that function's cost. A call is ignored unless its caller comes before
    /// its callee in `order`.
    fn callers(&self, order: &[usize]) -> Vec<Callers> {
        let mut rank = vec![0; order.len()];
        for (position, at) in order.iter().enumerate() {
            rank[*at] = position;
        }
        let mut all: Vec<Callers> = vec![Vec::new(); order.len()];
        for call in self.calls.iter().filter(|call| rank[call.caller] < rank[call.callee]) {
            all[call.callee].push((Some(call.caller), call.weight));
        }
        for (callers, outside) in all.iter_mut().zip(&self.outside) {
            if callers.is_empty() || *outside > 0.0 {
                callers.push((None, *outside));
            }
            let sum = callers.iter().map(|(_, weight)| weight).sum::<f64>();
            let count = callers.len() as f64;
            for (_, weight) in callers.iter_mut() {
                *weight = if sum > 0.0 { *weight / sum } else { 1.0 / count };
            }
            callers.retain(|(_, share)| *share > 0.0);
        }
        all
    }

    /// Computes the inclusive cost of each function: its self cost plus that of its callees.
    fn totals(&self, order: &[usize], callers: &[Callers]) -> Vec<f64> {
        let mut totals: Vec<f64> = self.own.iter().map(|own| (*own).max(0) as f64).collect();
        for at in order.iter().rev() {
            for (caller, share) in &callers[*at] {
                if let Some(caller) = caller {
                    totals[*caller] += totals[*at] * share;
                }
            }
        }
        totals
    }
}

/// Distributes a function's self cost over its nodes. The first node is the largest, and gets the
/// remainder after rounding.
fn divide(own: i64, places: &[Place], stacks: &mut Stacks) -> Result<(), DecodeError> {
    let Some((largest, others)) = places.split_first().filter(|_| own > 0) else { return Ok(()) };
    let mut share = 0.0;
    let mut given = 0;
    for place in others {
        share += place.share;
        let until_here = ((own as f64 * share).round() as i64).clamp(given, own);
        stacks.add(place.node, until_here - given)?;
        given = until_here;
    }
    stacks.add(largest.node, own - given)
}

#[cfg(test)]
mod tests;
