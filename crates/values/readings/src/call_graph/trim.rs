//! Decides which functions and calls of a call graph tell the reader most.

use std::cmp::Reverse;

use flamelake_call_tree::tree::{NameId, Tree};
use foldhash::{HashMap, HashSet};

use super::stacks::{CallCost, FunctionCost};

/// Sorts functions by how much they tell, the most telling first.
///
/// A costly function tells little if it has one caller and passes everything on to one callee. It tells much if it has a cost of its own,
/// or if cost merges or divides there.
pub(super) fn sort_by_interest(functions: &mut [FunctionCost], calls: &[CallCost], tree: &Tree) {
    let mut incoming: HashMap<NameId, Vec<i64>> = HashMap::default();
    let mut outgoing: HashMap<NameId, Vec<i64>> = HashMap::default();
    for call in calls {
        incoming.entry(call.callee).or_default().push(call.value);
        outgoing.entry(call.caller).or_default().push(call.value);
    }
    functions.sort_by_cached_key(|function| {
        // The first and the last function of a stack are worth as much as a division into two halves.
        let merging_bits = incoming.remove(&function.name).map_or(1.0, entropy_bits);
        let dividing_bits = outgoing.remove(&function.name).map_or(1.0, |mut parts| {
            parts.push(function.own);
            entropy_bits(parts)
        });
        let weighted_total = ((merging_bits + dividing_bits) * function.total as f64) as i64;
        (Reverse(weighted_total.saturating_add(function.own)), tree.name_text(function.name))
    });
}

/// Measures how evenly a cost is divided: 0 for one part, 1 for two equal parts, 2 for four.
fn entropy_bits(mut parts: Vec<i64>) -> f64 {
    parts.retain(|part| *part > 0);
    // A sum of floats depends on the order of its terms.
    parts.sort_unstable();
    let whole: f64 = parts.iter().map(|part| *part as f64).sum();
    let shares = parts.iter().map(|part| *part as f64 / whole);
    shares.map(|share| -share * share.log2()).sum()
}

/// Drops indirect calls whose callee can also be reached from their caller along other calls.
///
/// `functions` must be sorted by interest, because the least telling ones lose their calls first. An indirect call stays if it costs more
/// than a direct call of the same callee, since the smaller call would then seem to be the main one.
pub(super) fn drop_shortcuts(functions: &[FunctionCost], calls: &mut Vec<CallCost>, tree: &Tree) {
    calls.sort_by_key(|call| (call.value, Reverse(tree.name_text(call.caller))));
    let mut callees: HashMap<NameId, HashSet<NameId>> = HashMap::default();
    for call in calls.iter() {
        callees.entry(call.caller).or_default().insert(call.callee);
    }
    for function in functions.iter().rev() {
        let cheapest_first = calls.iter().filter(|call| call.callee == function.name);
        for call in cheapest_first.take_while(|call| call.is_indirect) {
            callees.entry(call.caller).or_default().remove(&call.callee);
            if !is_reachable(&callees, call.caller, call.callee) {
                callees.entry(call.caller).or_default().insert(call.callee);
            }
        }
    }
    calls.retain(|call| callees[&call.caller].contains(&call.callee));
}

fn is_reachable(callees: &HashMap<NameId, HashSet<NameId>>, from: NameId, to: NameId) -> bool {
    let mut seen = HashSet::from_iter([from]);
    let mut pending = vec![from];
    while let Some(caller) = pending.pop() {
        for callee in callees.get(&caller).into_iter().flatten() {
            if *callee == to {
                return true;
            }
            if seen.insert(*callee) {
                pending.push(*callee);
            }
        }
    }
    false
}
