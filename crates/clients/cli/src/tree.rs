//! A flame graph as it comes over the wire (levels of bars, docs/compatibility/query.md#flame-graph-encoding) as a tree again.

use std::collections::{BTreeMap, HashSet};

use anyhow::{Context as _, ensure};
use flamelake_api::querier::v1::FlameGraph;

/// Values of a bar: x offset to the end of the bar before, total, self, name.
const BAR: usize = 4;

/// Nodes in the order of their levels; 0 is the root `total`.
#[derive(Debug, Default)]
pub(super) struct Tree {
    pub(super) nodes: Vec<Node>,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) total: i64,
    pub(super) own: i64,
    pub(super) children: Vec<usize>,
    start: i64,
}

impl Node {
    fn new(name: &str) -> Self {
        Self { name: name.to_owned(), total: 0, own: 0, children: Vec::new(), start: 0 }
    }
}

impl Tree {
    pub(super) fn of(graph: &FlameGraph) -> anyhow::Result<Self> {
        let mut tree = Self::default();
        let mut above = 0..0;
        for level in &graph.levels {
            let first = tree.nodes.len();
            tree.add_level(&level.values, &graph.names, above)?;
            above = first..tree.nodes.len();
        }
        Ok(tree)
    }

    fn add_level(&mut self, values: &[i64], names: &[String], mut above: std::ops::Range<usize>) -> anyhow::Result<()> {
        ensure!(values.len().is_multiple_of(BAR), "a level has {} values", values.len());
        let mut x = 0_i64;
        for bar in values.chunks_exact(BAR) {
            let start = x.saturating_add(bar[0]);
            x = start.saturating_add(bar[1]);
            let name = usize::try_from(bar[3]).ok().and_then(|name| names.get(name)).context("a bar has no name")?;
            let id = self.nodes.len();
            if id > 0 {
                // Bars stand in the order of their parents.
                while above.start < above.end && self.end(above.start) <= start {
                    above.start += 1;
                }
                ensure!(above.start < above.end, "a bar has no parent");
                self.nodes[above.start].children.push(id);
            }
            self.nodes.push(Node { name: name.clone(), total: bar[1], own: bar[2], children: Vec::new(), start });
        }
        Ok(())
    }

    fn end(&self, node: usize) -> i64 {
        self.nodes[node].start.saturating_add(self.nodes[node].total)
    }

    /// Adds another tree, frame by frame.
    pub(super) fn merge(&mut self, other: &Self) {
        let Some(root) = other.nodes.first() else { return };
        if self.nodes.is_empty() {
            self.nodes.push(Node::new(&root.name));
        }
        let mut todo = vec![(0, 0)];
        while let Some((own, its)) = todo.pop() {
            let node = &other.nodes[its];
            self.nodes[own].total = self.nodes[own].total.saturating_add(node.total);
            self.nodes[own].own = self.nodes[own].own.saturating_add(node.own);
            todo.extend(node.children.iter().map(|child| (self.child(own, &other.nodes[*child].name), *child)));
        }
    }

    /// The child of this name, which may be new.
    fn child(&mut self, node: usize, name: &str) -> usize {
        let known = self.nodes[node].children.iter().copied().find(|child| self.nodes[*child].name == name);
        known.unwrap_or_else(|| {
            let id = self.nodes.len();
            self.nodes.push(Node::new(name));
            self.nodes[node].children.push(id);
            id
        })
    }

    /// Who calls a function, and who calls those: a tree that begins with the function. Each stack counts once, at the innermost call, so that a recursive
    /// function can be among its own callers. Calls of a function by itself are one.
    pub(super) fn callers(&self, function: &str) -> Self {
        let mut callers = Self { nodes: vec![Node::new(function)] };
        let inner = self.inner_calls(function);
        // Frames with the length of the path that leads to them. Of the path, the nearest comes last.
        let mut todo: Vec<(usize, usize)> = self.roots().map(|root| (root, 0)).collect();
        let mut path: Vec<&str> = Vec::new();
        while let Some((id, depth)) = todo.pop() {
            let node = &self.nodes[id];
            path.truncate(depth);
            if path.last() != Some(&node.name.as_str()) {
                path.push(&node.name);
            }
            todo.extend(node.children.iter().map(|child| (*child, path.len())));
            let total = node.total - inner[id];
            if node.name != function || total <= 0 {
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

    /// For each call of a function, the cost of those that are next below it.
    fn inner_calls(&self, function: &str) -> Vec<i64> {
        let mut inner = vec![0; self.nodes.len()];
        let mut todo: Vec<(usize, Option<usize>)> = self.roots().map(|root| (root, None)).collect();
        while let Some((id, above)) = todo.pop() {
            let node = &self.nodes[id];
            let is_call = node.name == function;
            if let Some(above) = above.filter(|_| is_call) {
                inner[above] += node.total;
            }
            let above = if is_call { Some(id) } else { above };
            todo.extend(node.children.iter().map(|child| (*child, above)));
        }
        inner
    }

    /// One of so many profiles, on average.
    pub(super) fn divide(&mut self, profiles: i64) {
        for node in &mut self.nodes {
            node.total /= profiles.max(1);
            node.own /= profiles.max(1);
        }
    }

    /// The sum of all.
    pub(super) fn total(&self) -> i64 {
        self.nodes.first().map_or(0, |root| root.total)
    }

    /// Own and whole cost of each function. Recursion counts once.
    pub(super) fn functions(&self) -> BTreeMap<&str, (i64, i64)> {
        let mut functions: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
        let mut path: HashSet<&str> = HashSet::new();
        // With what is to be done after a node's children: stacks may be deeper than ours.
        let mut todo: Vec<(usize, bool)> = self.roots().map(|root| (root, true)).collect();
        while let Some((id, fresh)) = todo.pop() {
            let node = &self.nodes[id];
            if !fresh {
                path.remove(node.name.as_str());
                continue;
            }
            let cost = functions.entry(&node.name).or_default();
            cost.0 += node.own;
            if path.insert(&node.name) {
                cost.1 += node.total;
                todo.push((id, false));
            }
            todo.extend(node.children.iter().map(|child| (*child, true)));
        }
        functions
    }

    fn roots(&self) -> impl Iterator<Item = usize> {
        self.nodes.first().into_iter().flat_map(|root| root.children.iter().copied())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use flamelake_api::querier::v1::Level;

    use super::*;

    /// A flame graph of the public API: a;b;c 1, a;b 2, a;d 300, e 4.
    pub(in super::super) fn example() -> Tree {
        let level = |values: &[i64]| Level { values: values.to_vec() };
        Tree::of(&FlameGraph {
            names: ["total", "e", "a", "d", "b", "c"].map(str::to_owned).into(),
            levels: vec![
                level(&[0, 307, 0, 0]),
                level(&[0, 303, 0, 2, 0, 4, 4, 1]),
                level(&[0, 3, 2, 4, 0, 300, 300, 3]),
                level(&[2, 1, 1, 5]),
            ],
            total: 307,
            max_self: 300,
        })
        .unwrap()
    }

    #[test]
    fn bars_find_their_parents() {
        let tree = example();
        let edges: Vec<_> = tree
            .nodes
            .iter()
            .flat_map(|node| node.children.iter().map(|child| format!("{}>{}", node.name, tree.nodes[*child].name)))
            .collect();
        assert_eq!(edges, ["total>a", "total>e", "a>b", "a>d", "b>c"]);
    }

    #[test]
    fn recursion_counts_once() {
        let level = |values: &[i64]| Level { values: values.to_vec() };
        let graph = FlameGraph {
            names: ["total", "a", "b"].map(str::to_owned).into(),
            levels: vec![level(&[0, 6, 0, 0]), level(&[0, 6, 1, 1]), level(&[1, 5, 2, 2]), level(&[3, 3, 3, 1])],
            ..FlameGraph::default()
        };
        let tree = Tree::of(&graph).unwrap();
        assert_eq!(tree.functions(), [("a", (4, 6)), ("b", (2, 5))].into());
    }

    fn lines(tree: &Tree) -> Vec<String> {
        let mut edges: Vec<String> = tree
            .nodes
            .iter()
            .flat_map(|node| node.children.iter().map(|child| (&node.name, &tree.nodes[*child])))
            .map(|(parent, node)| format!("{parent}>{} {}", node.name, node.total))
            .collect();
        edges.sort();
        edges
    }

    #[test]
    fn trees_add_up() {
        let mut tree = Tree::default();
        for _ in 0..2 {
            tree.merge(&example());
        }
        tree.merge(&Tree::default());
        assert_eq!(tree.total(), 614);
        assert_eq!(lines(&tree), ["a>b 6", "a>d 600", "b>c 2", "total>a 606", "total>e 8"]);
    }

    #[test]
    fn callers_are_a_tree_from_the_function_up() {
        let callers = example().callers("b");
        assert_eq!((callers.total(), lines(&callers)), (3, vec!["b>a 3".to_owned()]));
        assert_eq!(lines(&example().callers("c")), ["b>a 1", "c>b 1"]);
        assert_eq!(example().callers("x").total(), 0);
    }

    #[test]
    fn a_recursive_function_calls_itself() {
        let mut tree = Tree::default();
        tree.nodes.push(Node::new("total"));
        for (stack, own) in [("main;f;g;f", 10), ("main;f", 5), ("main;f;g", 2), ("main;other", 1), ("main;f;f;f", 3)] {
            let mut at = 0;
            tree.nodes[at].total += own;
            for name in stack.split(';') {
                at = tree.child(at, name);
                tree.nodes[at].total += own;
            }
            tree.nodes[at].own += own;
        }
        let callers = tree.callers("f");
        assert_eq!((callers.total(), callers.nodes[0].own), (20, 18));
        assert_eq!(lines(&callers), ["f>g 10", "f>main 10", "f>main 10", "g>f 10"]);
    }

    #[test]
    fn nonsense_is_an_error() {
        for values in [vec![1, 2, 3], vec![0, 1, 1, 9], vec![0, 1, 1, -1]] {
            let graph =
                FlameGraph { names: vec!["total".to_owned()], levels: vec![Level { values }], ..FlameGraph::default() };
            assert!(Tree::of(&graph).is_err());
        }
    }
}
