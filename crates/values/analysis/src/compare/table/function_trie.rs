//! Turns values on the common paths of a comparison into the own and the total value of each function.

use flamelake_model::top_k::{CallTrie, FunctionFold};
use flamelake_model::tree::Tree;
use foldhash::HashMap;

use crate::judge::call_paths::{NodePlace, contains};
use crate::judge::replaced::Replacements;

const NO_FUNCTION: u32 = u32::MAX;

/// The number of the function for each stored name, and whether both sides have the function.
pub(super) type FunctionNumbers = HashMap<String, (usize, bool)>;

/// A call trie over the shared paths of a comparison, without the calls that are not tested. The cost of a replaced or
/// unknown function is attributed to its caller.
#[derive(Debug)]
pub(super) struct FunctionTrie {
    trie: CallTrie,
    /// For each shared path, the nearest trie node at or above it, and the function to which the path's self cost is
    /// attributed.
    owners: Vec<(u32, u32)>,
    /// Each function that has a node, with its name id in the trie.
    names: Vec<(u32, u32)>,
    functions: usize,
}

impl FunctionTrie {
    /// Builds the trie. Only functions that are marked in `wanted` get nodes, and therefore a total cost.
    pub(super) fn new(
        paths: &Tree,
        places: &[NodePlace],
        numbers: &FunctionNumbers,
        replaced: &Replacements,
        wanted: &[bool],
    ) -> Self {
        // A function that both sides have is judged even below a replaced one, unless a minifier chose its name.
        let of_name = |name| numbers.get(name).map(|it| (it.0 as u32, it.1 && !replaced.is_arbitrary(name)));
        let functions = Vec::from_iter(paths.names().map(of_name));
        let mut owners = Vec::with_capacity(places.len());
        let mut calls = vec![(0, NO_FUNCTION)];
        owners.push((0, NO_FUNCTION));
        for ((parent, name, _), place) in paths.iter_ids().zip(&places[1..]) {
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
        let trie = CallTrie::from_paths(&mut nodes, calls.len(), |node| calls[node as usize], |_| "");
        owners.iter_mut().for_each(|(node, _)| *node = nodes[*node as usize].0);
        let mut names = vec![(0, 0); trie.name_count()];
        for (&(node, ()), &(_, function)) in nodes.iter().zip(&calls).skip(1) {
            names[trie.name_of(node) as usize] = (function, trie.name_of(node));
        }
        Self { trie, owners, names, functions: wanted.len() }
    }

    /// Returns the own and the total value of each function, by function number. `values` holds the self values of the
    /// shared paths.
    pub(super) fn add_up(&self, values: &[(u32, i64)]) -> Vec<[f64; 2]> {
        let mut sums = vec![[0_i64; 2]; self.functions];
        let mut of_nodes = Vec::with_capacity(values.len());
        for &(path, value) in values {
            let (node, function) = self.owners[path as usize];
            sums.get_mut(function as usize).into_iter().for_each(|[own, _]| *own = own.wrapping_add(value));
            of_nodes.push((node, value));
        }
        of_nodes.sort_unstable_by_key(|(node, _)| *node);
        let mut fold = FunctionFold::new(&self.trie);
        fold.run(&of_nodes);
        self.names.iter().for_each(|&(function, name)| sums[function as usize][1] = fold.sums_of(name)[1]);
        sums.into_iter().map(|sums| sums.map(|sum| sum as f64)).collect()
    }
}
