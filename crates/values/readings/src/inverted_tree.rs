//! Turns a call tree bottom-up. The first level of the result has the self cost of each function, and the next levels have its callers.
//!
//! Inverting can multiply the number of nodes, so only the costliest ones are built. Their values are exact, and they do not depend on the
//! order of the tree's nodes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use flamelake_call_tree::tree::{InputTreeNode, NameId, NodeId, ParentId, ROOT_NODE, TRUNCATED_NODE_NAME, Tree};
use foldhash::HashMap;

/// The limit on nodes if the request has none, or a higher one.
const NODES_MAX: usize = 1 << 20;

/// A stack that is being read from its innermost frame to the root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Stack {
    /// The node of the original tree that is read next.
    next: NodeId,
    value: i64,
}

/// A node of the inverted tree that may still be left out. The greatest one is the costliest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate<'a> {
    total: i64,
    parent: Reverse<ParentId>,
    name: Reverse<&'a str>,
    /// The stacks that pass through the node.
    stacks: Vec<Stack>,
}

/// Inverts a tree that has not been truncated. Beyond the `max_nodes` costliest nodes, callers are summed up as `other`.
pub fn invert_tree(tree: &Tree, max_nodes: Option<usize>) -> Tree {
    let max_nodes = max_nodes.unwrap_or(NODES_MAX).min(NODES_MAX);
    let frames: Vec<(ParentId, NameId)> = tree.iter_with_name_ids().map(|(parent, name, _)| (parent, name)).collect();
    let read_next_frames = |stacks: Vec<Stack>, parent: ParentId| {
        let mut by_name: HashMap<NameId, Vec<Stack>> = HashMap::default();
        for stack in stacks.into_iter().filter(|stack| stack.next != ROOT_NODE) {
            let (caller, name) = frames[stack.next as usize - 1];
            by_name.entry(name).or_default().push(Stack { next: caller, ..stack });
        }
        by_name.into_iter().map(move |(name, stacks)| Candidate {
            total: sum_values(stacks.iter()),
            parent: Reverse(parent),
            name: Reverse(tree.name_text(name)),
            stacks,
        })
    };

    let all_stacks = (1..).zip(tree.iter_with_name_ids()).map(|(next, (.., value))| Stack { next, value });
    let costly_stacks = all_stacks.filter(|stack| stack.value != 0).collect();
    let mut waiting: BinaryHeap<Candidate<'_>> = read_next_frames(costly_stacks, ROOT_NODE).collect();
    let mut nodes = Vec::new();
    while nodes.len() < max_nodes
        && let Some(Candidate { parent: Reverse(parent), name: Reverse(name), stacks, .. }) = waiting.pop()
    {
        let id = nodes.len() as NodeId + 1;
        let self_value = sum_values(stacks.iter().filter(|stack| stack.next == ROOT_NODE));
        nodes.push(InputTreeNode { id, parent, name, self_value });
        waiting.extend(read_next_frames(stacks, id));
    }

    // Nodes with the same parent and name are merged, so each parent gets one `other`.
    let first_free_id = nodes.len() as NodeId + 1;
    let left_out = (first_free_id..).zip(waiting).map(|(id, candidate)| InputTreeNode {
        id,
        parent: candidate.parent.0,
        name: TRUNCATED_NODE_NAME,
        self_value: candidate.total,
    });
    let mut inverted = Tree::new();
    inverted.merge_nodes(nodes.into_iter().chain(left_out));
    inverted
}

fn sum_values<'a>(stacks: impl Iterator<Item = &'a Stack>) -> i64 {
    stacks.fold(0, |sum, stack| sum.wrapping_add(stack.value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call_graph::tests::{read_pprof_traces, tree_of};

    #[test]
    fn the_inverted_tree_has_the_traces_of_pprof() {
        let mut tree = Tree::new();
        let mut expected = Tree::new();
        for (innermost_first, value) in read_pprof_traces() {
            tree.add(innermost_first.iter().rev().map(String::as_str), value);
            expected.add(innermost_first.iter().map(String::as_str), value);
        }
        assert!(expected.len() > 1000);
        assert_eq!(invert_tree(&tree, None), expected);
    }

    #[test]
    fn a_limit_leaves_out_the_callers_of_small_costs_but_not_the_costs() {
        let tree = tree_of("a;b 99\na;c;d 2\na;e;d 1\nf 1");
        assert_eq!(invert_tree(&tree, Some(3)), tree_of("b;a 99\nd;other 3\nother 1"));
    }
}
