//! The cost of each function in a call tree: the ranking, the search by name, and the change between two trees.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use flamelake_model::function_series::FunctionValue;

use super::CallTree;

/// The cost of a function, summed over all its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FunctionCost<'a> {
    /// Name of the function.
    pub name: &'a str,
    /// Cost of the function itself.
    pub own: i64,
    /// Cost including its callees. A stack that contains the function several times counts once.
    pub total: i64,
}

/// The shares of a function in two trees, as `[before, after]` in percent of the total of each tree.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareChange {
    /// Name of the function.
    pub function: String,
    /// Share of the function itself.
    pub own: [f64; 2],
    /// Share including its callees.
    pub total: [f64; 2],
}

impl ShareChange {
    /// The increase of the own share in percentage points. It is negative if the share fell.
    pub fn growth(&self) -> f64 {
        self.own[1] - self.own[0]
    }
}

impl CallTree {
    /// Returns the cost of every function, sorted by name.
    pub fn functions(&self) -> Vec<FunctionCost<'_>> {
        let mut costs: BTreeMap<&str, FunctionCost<'_>> = BTreeMap::new();
        let mut path: HashSet<&str> = HashSet::new();
        // An entry with `false` is reached after the node's descendants, and removes the function from the path.
        let mut todo: Vec<(usize, bool)> = self.entry_points().map(|id| (id, true)).collect();
        while let Some((id, is_entering)) = todo.pop() {
            let node = &self.nodes[id];
            let name = node.name.as_str();
            if !is_entering {
                path.remove(name);
                continue;
            }
            let cost = costs.entry(name).or_insert(FunctionCost { name, own: 0, total: 0 });
            cost.own += node.own;
            if path.insert(name) {
                cost.total += node.total;
                todo.push((id, false));
            }
            todo.extend(node.children.iter().map(|child| (*child, true)));
        }
        costs.into_values().collect()
    }

    /// Ranks all functions by own or total cost, highest first. Ties are broken by the other cost, then by name.
    pub fn top(&self, by: FunctionValue) -> Vec<FunctionCost<'_>> {
        let mut functions = self.functions();
        functions.sort_by_key(|cost| match by {
            FunctionValue::Own => Reverse((cost.own, cost.total)),
            FunctionValue::Total => Reverse((cost.total, cost.own)),
        });
        functions
    }

    /// Returns the functions that `text` may refer to, highest total first. See [`best_matches`].
    pub fn find_functions(&self, text: &str) -> Vec<&str> {
        let mut functions = self.functions();
        functions.sort_by_key(|cost| Reverse(cost.total));
        best_matches(&functions.iter().map(|cost| cost.name).collect::<Vec<_>>(), text)
    }
}

/// Returns the names that `text` may refer to, in their given order. The first of these rules that matches anything decides:
///
/// 1. The name equals the text.
/// 2. The name ends with the text, as defined by [`ends_with_part`].
/// 3. The name contains the text, ignoring case.
pub fn best_matches<'a>(names: &[&'a str], text: &str) -> Vec<&'a str> {
    let lower = text.to_lowercase();
    let rules: [&dyn Fn(&str) -> bool; 3] =
        [&|name| name == text, &|name| ends_with_part(name, text), &|name| name.to_lowercase().contains(&lower)];
    let mut matches = rules.into_iter().map(|rule| names.iter().copied().filter(|name| rule(name)).collect::<Vec<_>>());
    matches.find(|names| !names.is_empty()).unwrap_or_default()
}

/// Whether a qualified name ends with `part` after a separator: `Marshal` matches `json.Marshal`, but not `json.reMarshal`.
pub fn ends_with_part(name: &str, part: &str) -> bool {
    name.strip_suffix(part).is_some_and(|before| before.ends_with(|c: char| !c.is_alphanumeric()))
}

/// Lists every function of either tree, starting with the largest change of the own share. Ties are sorted by name.
pub fn share_changes(before: &CallTree, after: &CallTree) -> Vec<ShareChange> {
    let mut functions: BTreeMap<&str, ShareChange> = BTreeMap::new();
    for (side, tree) in [before, after].into_iter().enumerate() {
        let tree_total = tree.total().max(1) as f64;
        for FunctionCost { name, own, total } in tree.functions() {
            let new = || ShareChange { function: name.to_owned(), own: [0.0; 2], total: [0.0; 2] };
            let change = functions.entry(name).or_insert_with(new);
            change.own[side] = own as f64 * 100.0 / tree_total;
            change.total[side] = total as f64 * 100.0 / tree_total;
        }
    }
    let mut changes: Vec<ShareChange> = functions.into_values().collect();
    changes.sort_by(|one, other| other.growth().abs().total_cmp(&one.growth().abs()));
    changes
}
