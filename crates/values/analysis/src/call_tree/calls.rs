//! The callers and the callees of one function, each as a tree whose root is that function.

use super::CallTree;

/// Which call counts if a stack contains the function more than once. In both cases, the stack counts only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recursion {
    /// The call nearest to the leaf, so a recursive function can be among its own callers. Consecutive frames of the same function are
    /// collapsed into one.
    Innermost,
    /// The call nearest to the root, so the callers show how the recursion was entered.
    Outermost,
}

impl CallTree {
    /// Returns the inverted tree of a function: the children of each node are its callers.
    pub fn callers(&self, function: &str, recursion: Recursion) -> Self {
        let mut callers = Self::with_root(function);
        let is_innermost = recursion == Recursion::Innermost;
        let nested = if is_innermost { self.nested_costs(function) } else { vec![0; self.nodes.len()] };
        // Each entry is a node and the length of the path to its parent. The path lists the nearest caller last.
        let mut todo: Vec<(usize, usize)> = self.entry_points().map(|id| (id, 0)).collect();
        let mut path: Vec<&str> = Vec::new();
        while let Some((id, depth)) = todo.pop() {
            let node = &self.nodes[id];
            path.truncate(depth);
            if !is_innermost || path.last() != Some(&node.name.as_str()) {
                path.push(&node.name);
            }
            let is_call = node.name == function;
            if is_innermost || !is_call {
                todo.extend(node.children.iter().map(|child| (*child, path.len())));
            }
            let total = node.total - nested[id];
            if !is_call || total <= 0 {
                continue;
            }
            let mut at = 0;
            callers.nodes[at].total += total;
            callers.nodes[at].own += node.own;
            for caller in path[..path.len() - 1].iter().rev() {
                at = callers.child(at, caller);
                callers.nodes[at].total += total;
            }
        }
        callers
    }

    /// Merges the subtrees of all calls of a function. A recursive call stays below the outer call, so its cost counts once.
    pub fn callees(&self, function: &str) -> Self {
        let mut callees = Self::with_root(function);
        let mut todo: Vec<usize> = self.entry_points().collect();
        while let Some(id) = todo.pop() {
            if self.nodes[id].name == function {
                callees.merge_subtree(self, id);
            } else {
                todo.extend(&self.nodes[id].children);
            }
        }
        callees
    }

    /// For each node that is a call of the function, sums the totals of the nearest calls of the same function below it.
    fn nested_costs(&self, function: &str) -> Vec<i64> {
        let mut nested = vec![0; self.nodes.len()];
        let mut todo: Vec<(usize, Option<usize>)> = self.entry_points().map(|id| (id, None)).collect();
        while let Some((id, outer)) = todo.pop() {
            let node = &self.nodes[id];
            let is_call = node.name == function;
            if let Some(outer) = outer.filter(|_| is_call) {
                nested[outer] += node.total;
            }
            let outer = if is_call { Some(id) } else { outer };
            todo.extend(node.children.iter().map(|child| (*child, outer)));
        }
        nested
    }
}
