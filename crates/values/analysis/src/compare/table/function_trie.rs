//! Adds up the self values of call paths per function, both without and with the function's callees.

use flamelake_model::top_k::{CallTrie, SelfAndTotalCalculator};
use flamelake_model::tree::Tree;
use foldhash::HashMap;

use crate::judge::call_paths::{NodePlace, contains};
use crate::judge::replaced::Replacements;

const NO_FUNCTION: u32 = u32::MAX;

/// Maps each stored function name to the function's number, and to whether it occurs in both the baseline and the candidate.
pub(super) type FunctionNumbers = HashMap<String, (usize, bool)>;

/// A prefix tree of call stacks, used to add up the costs of call paths per function. It has nodes only for the functions whose cost
/// including callees is needed. The cost of a renamed, replaced or unknown function is attributed to its caller.
#[derive(Debug)]
pub(super) struct FunctionTrie {
    trie: CallTrie,
    /// Says where the cost of each call path is added, as a pair of trie node and function number. The node collects costs including
    /// callees; a path without its own node uses that of its nearest caller. The function receives the path's self cost.
    owners: Vec<(u32, u32)>,
    /// For each function that has a node in the trie: the function's number, and the ID of its name in the trie.
    names: Vec<(u32, u32)>,
    functions: usize,
}

impl FunctionTrie {
    /// Builds the trie from the call paths `paths`. `wanted` has one flag per function number. Only functions whose flag is true get nodes,
    /// so only their cost including callees is computed.
    pub(super) fn new(
        paths: &Tree,
        places: &[NodePlace],
        numbers: &FunctionNumbers,
        replaced: &Replacements,
        wanted: &[bool],
    ) -> Self {
        // Give each name its function number, and a flag that says whether the name means the same function in both builds. Inside renamed
        // or replaced code, only flagged functions keep their cost; the cost of the others goes to the caller. Names that a minifier
        // generated are never flagged, because they can mean a different function in each build.
        let of_name = |name| numbers.get(name).map(|it| (it.0 as u32, it.1 && !replaced.is_arbitrary(name)));
        let functions = Vec::from_iter(paths.names().map(of_name));
        let mut owners = Vec::with_capacity(places.len());
        let mut calls = vec![(0, NO_FUNCTION)];
        owners.push((0, NO_FUNCTION));
        for ((parent, name, _), place) in paths.iter_with_name_ids().zip(&places[1..]) {
            let is_replaced = || place.is_some_and(|(node, _)| contains(&replaced.paths, node as usize));
            let (mut node, mut owner) = owners[parent as usize];
            if let Some((function, _)) = functions[name as usize].filter(|it| it.1 || !is_replaced()) {
                owner = function;
                if wanted[function as usize] {
                    calls.push((node, function));
                    node = calls.len() as u32 - 1;
                }
            }
            owners.push((node, owner));
        }
        let mut nodes = Vec::from_iter((0..calls.len() as u32).map(|node| (node, ())));
        let trie = CallTrie::from_tree_subset(&mut nodes, calls.len(), |node| calls[node as usize], |_| "");
        owners.iter_mut().for_each(|(node, _)| *node = nodes[*node as usize].0);
        let mut names = vec![(0, 0); trie.name_count()];
        for (&(node, ()), &(_, function)) in nodes.iter().zip(&calls).skip(1) {
            names[trie.name_id_of(node) as usize] = (function, trie.name_id_of(node));
        }
        Self { trie, owners, names, functions: wanted.len() }
    }

    /// Returns each function's self value and its value including callees, indexed by function number. `values` holds the index and the
    /// self value of each call path.
    pub(super) fn add_up(&self, values: &[(u32, i64)]) -> Vec<[f64; 2]> {
        let mut sums = vec![[0_i64; 2]; self.functions];
        let mut of_nodes = Vec::with_capacity(values.len());
        for &(path, value) in values {
            let (node, function) = self.owners[path as usize];
            sums.get_mut(function as usize).into_iter().for_each(|[own, _]| *own = own.wrapping_add(value));
            of_nodes.push((node, value));
        }
        of_nodes.sort_unstable_by_key(|(node, _)| *node);
        let mut fold = SelfAndTotalCalculator::new(&self.trie);
        let by_name_id = fold.compute_sums(&of_nodes);
        for &(function, name) in &self.names {
            sums[function as usize][1] = by_name_id.self_and_total_of(name).total;
        }
        sums.into_iter().map(|sums| sums.map(|sum| sum as f64)).collect()
    }
}
