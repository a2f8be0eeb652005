//! The call tree of a flame graph as a client receives it, and the costs of its functions. Exact tables come from `weighted_tree`.
//!
//! A [`CallTree`] is built from either wire format of a merged profile. Unlike [`Tree`], which is optimised for merging on the server, it
//! stores the total and the children of every node. All traversals use an explicit stack, because a profile can be deeper than the stack
//! of a thread.

mod levels;
mod top;

use std::collections::HashMap;

use flamelake_model::tree::Tree;

pub use self::levels::LevelsError;
pub use self::top::FunctionCost;

/// A tree of function calls with their costs.
#[derive(Debug, Default)]
pub struct CallTree {
    /// All nodes, each after its parent. Node 0 is the root, which is the whole profile.
    pub nodes: Vec<Node>,
}

/// One function at one position in a [`CallTree`].
#[derive(Debug)]
pub struct Node {
    /// Name of the function.
    pub name: String,
    /// Cost including all descendants.
    pub total: i64,
    /// Cost of the function itself.
    pub own: i64,
    /// Indexes into [`CallTree::nodes`], in the order in which the children were added.
    children: Vec<usize>,
    children_by_name: HashMap<String, usize>,
}

impl Node {
    fn new(name: &str) -> Self {
        Self { name: name.to_owned(), total: 0, own: 0, children: Vec::new(), children_by_name: HashMap::new() }
    }
}

impl From<&Tree> for CallTree {
    fn from(tree: &Tree) -> Self {
        let mut calls = Self::with_root("total");
        // Both trees number their nodes in the same way, so the parent indexes stay valid.
        for (parent, name, value) in tree.iter() {
            let id = calls.push_child(parent as usize, name);
            calls.nodes[id].own = value;
        }
        // Children come after their parents. Going backwards, their totals are known when the parent needs them.
        for id in (0..calls.nodes.len()).rev() {
            let node = &calls.nodes[id];
            let total = node.children.iter().fold(node.own, |sum, child| sum.wrapping_add(calls.nodes[*child].total));
            calls.nodes[id].total = total;
        }
        calls
    }
}

impl CallTree {
    fn with_root(name: &str) -> Self {
        Self { nodes: vec![Node::new(name)] }
    }

    /// The cost of the whole tree.
    pub fn total(&self) -> i64 {
        self.nodes.first().map_or(0, |root| root.total)
    }

    /// Adds the costs of another tree, matching nodes by their call path.
    pub fn merge(&mut self, other: &Self) {
        let Some(root) = other.nodes.first() else { return };
        if self.nodes.is_empty() {
            self.nodes.push(Node::new(&root.name));
        }
        let mut todo = vec![(0, 0)];
        while let Some((target, source)) = todo.pop() {
            let node = &other.nodes[source];
            self.nodes[target].total = self.nodes[target].total.saturating_add(node.total);
            self.nodes[target].own = self.nodes[target].own.saturating_add(node.own);
            todo.extend(node.children.iter().map(|child| (self.child(target, &other.nodes[*child].name), *child)));
        }
    }

    /// Returns the child with this name, and creates it if it does not exist.
    fn child(&mut self, parent: usize, name: &str) -> usize {
        let known = self.nodes[parent].children_by_name.get(name).copied();
        known.unwrap_or_else(|| self.push_child(parent, name))
    }

    fn push_child(&mut self, parent: usize, name: &str) -> usize {
        let id = self.nodes.len();
        self.nodes.push(Node::new(name));
        self.nodes[parent].children.push(id);
        self.nodes[parent].children_by_name.entry(name.to_owned()).or_insert(id);
        id
    }

    /// The children of the root, which are the functions at which stacks start.
    fn entry_points(&self) -> impl Iterator<Item = usize> {
        self.nodes.first().into_iter().flat_map(|root| root.children.iter().copied())
    }
}

#[cfg(test)]
mod tests;
