//! The cost of each function in a call tree.

use std::collections::{BTreeMap, HashSet};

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
}
