//! Turns values on the common paths of a comparison into the own and the total value of each function.

use flamelake_model::top_k::{CallTrie, FunctionFold};
use flamelake_model::tree::Tree;
use foldhash::HashMap;

use crate::judge::call_paths::{Place, contains};
use crate::judge::replaced::Replacements;

/// The number of the function for each stored name, and whether both sides have the function.
pub(super) type FunctionNumbers = HashMap<String, (usize, bool)>;

/// The common paths without the calls that are not judged. A function that is replaced or unknown passes its cost to its caller.
#[derive(Debug)]
pub(super) struct FunctionTrie {
    trie: CallTrie,
    /// For each common path, the node that gets its own cost, and the function of that node.
    owners: Vec<(u32, u32)>,
    /// The trie's name id for each function.
    names: Vec<Option<u32>>,
}

impl FunctionTrie {
    pub(super) fn new(paths: &Tree, places: &[Place], numbers: &FunctionNumbers, replaced: &Replacements) -> Self {
        // A function that both sides have is judged even below a replaced one, unless a minifier chose its name.
        let of_name = |name| numbers.get(name).map(|it| (it.0 as u32, it.1 && !replaced.is_arbitrary(name)));
        let functions = Vec::from_iter(paths.names().map(of_name));
        let (mut owners, mut calls) = (vec![(0, 0)], vec![(0, 0)]);
        for (path, (parent, name, _)) in (1..).zip(paths.iter_ids()) {
            let is_replaced = || places[path as usize].is_some_and(|(node, _)| contains(&replaced.paths, node));
            let function = functions[name as usize].filter(|(_, is_stable)| *is_stable || !is_replaced());
            let caller = owners[parent as usize];
            owners.push(function.map_or(caller, |(function, _)| (path, function)));
            calls.push((caller.0, owners[path as usize].1));
        }
        let trie = CallTrie::of_paths(&mut owners, calls.len(), |path| calls[path as usize], |_| "");
        let mut names = vec![None; numbers.values().map(|it| it.0 + 1).max().unwrap_or(0)];
        for &(node, function) in owners.iter().filter(|(node, _)| *node != 0) {
            names[function as usize] = Some(trie.name_of(node));
        }
        Self { trie, owners, names }
    }

    /// Takes the self values of common paths, and returns the sums in the order of the functions.
    pub(super) fn add_up(&self, values: &[(u32, i64)]) -> Vec<[f64; 2]> {
        let mut values = Vec::from_iter(values.iter().map(|(path, value)| (self.owners[*path as usize].0, *value)));
        values.sort_by_key(|(node, _)| *node);
        let mut fold = FunctionFold::new(&self.trie);
        fold.run(&values);
        self.names.iter().map(|name| name.map_or([0; 2], |name| fold.sums_of(name)).map(|sum| sum as f64)).collect()
    }
}
