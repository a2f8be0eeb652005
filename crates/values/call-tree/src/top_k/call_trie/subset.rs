//! Builds a call trie from some paths of a tree that is not in preorder.
//!
//! A tree that grows stack by stack consists of *chains*: consecutive nodes, each the child of the one before. A chain stays in one piece in
//! preorder, so only the chains are rearranged, and not their nodes.

use std::cmp::Reverse;
use std::ops::Range;

use super::forks::Jump;
use super::{CallTrie, NONE, NodeNames};
use crate::top_k::name_list::NameList;
use crate::top_k::node_set::NodeSet;
use crate::tree::{NameId, NodeId};

/// The part of a chain of the source tree that leads to kept nodes.
struct Chain {
    nodes: Range<NodeId>,
    /// The parent of the first node.
    parent: NodeId,
    /// The id of the first node in the trie, once the chain has been placed.
    new_start: NodeId,
}

impl CallTrie {
    /// Builds a call trie from a source tree, keeping only the paths that lead to the nodes in `kept_nodes_to_renumber`. Their ids are
    /// then replaced with the ids in the new trie. The payload beside each id is not read or changed.
    ///
    /// The node ids of the source tree must be below `source_node_count`. The root must be 0, and parents must come before their children.
    pub fn from_tree_subset<'a, Payload>(
        kept_nodes_to_renumber: &mut [(NodeId, Payload)],
        source_node_count: usize,
        parent_of: impl Fn(NodeId) -> NodeId,
        name_id_of: impl Fn(NodeId) -> NameId,
        text_of_name_id: impl Fn(NameId) -> &'a str,
    ) -> Self {
        let mut is_kept = vec![false; source_node_count.max(1)];
        for (node, _) in kept_nodes_to_renumber.iter() {
            is_kept[*node as usize] = true;
        }
        let mut chains = Chains::new(find_chains(is_kept, parent_of));
        let jumps = chains.place_in_preorder();
        for (node, _) in kept_nodes_to_renumber.iter_mut() {
            *node = chains.renumber(*node);
        }

        let mut node_names = vec![NONE; chains.list.iter().map(|chain| chain.nodes.len()).sum()];
        let mut new_names = Vec::new();
        let mut texts = Vec::new();
        for chain in &chains.list {
            let nodes = chain.nodes.clone().zip(&mut node_names[chain.new_start as usize..]);
            for (node, node_name) in nodes.filter(|(node, _)| *node != 0) {
                let name = name_id_of(node) as usize;
                if new_names.len() <= name {
                    new_names.resize(name + 1, NONE);
                }
                if new_names[name] == NONE {
                    new_names[name] = texts.len() as NameId;
                    texts.push(text_of_name_id(name as NameId));
                }
                *node_name = new_names[name];
            }
        }
        Self::new(&jumps, NodeNames::new(node_names, texts.len()), NameList::from_names(&texts))
    }
}

/// Lists the chains that lead to the kept nodes, in ascending order. The first one begins with the root.
fn find_chains(mut is_kept: Vec<bool>, parent_of: impl Fn(NodeId) -> NodeId) -> Vec<Chain> {
    is_kept[0] = true;
    let mut chains = Vec::new();
    while let Some(last) = is_kept.iter().rposition(|is_kept| *is_kept) {
        let end = last as NodeId + 1;
        let mut edges = (1..end).rev().map(|node| (node, parent_of(node)));
        let (start, parent) = edges.find(|(node, parent)| *parent != node - 1).unwrap_or_default();
        is_kept[parent as usize] = true;
        is_kept.truncate(start as usize);
        chains.push(Chain { nodes: start..end, parent, new_start: 0 });
    }
    chains.reverse();
    chains
}

struct Chains {
    list: Vec<Chain>,
    /// The last node of each chain. The number of these before a node is the index of its chain.
    last_nodes: NodeSet,
}

impl Chains {
    fn new(list: Vec<Chain>) -> Self {
        let node_count = list.last().map_or(0, |chain| chain.nodes.end as usize);
        let last_nodes = NodeSet::from_nodes(list.iter().map(|chain| chain.nodes.end - 1), node_count);
        Self { list, last_nodes }
    }

    /// Returns the new id of a node whose chain has been placed.
    fn renumber(&self, node: NodeId) -> NodeId {
        let chain = &self.list[self.last_nodes.count_before(node) as usize];
        chain.new_start + (node - chain.nodes.start)
    }

    /// Gives each chain its place, and returns the jumps of the trie. A chain is followed by the chains that branch off it, the deepest first.
    fn place_in_preorder(&mut self) -> Vec<Jump> {
        // The branches of each chain are adjacent in this order, and the one to place first is last.
        let mut branches: Vec<_> =
            (1_u32..).zip(&self.list[1..]).map(|(at, chain)| (chain.parent, Reverse(at))).collect();
        branches.sort_unstable();
        let mut first_branches = vec![0];
        let mut passed = 0;
        for chain in &self.list {
            passed += branches[passed..].iter().take_while(|(parent, _)| *parent < chain.nodes.end).count();
            first_branches.push(passed);
        }

        let mut jumps = Vec::with_capacity(branches.len());
        let mut waiting = vec![0];
        let mut node = 0;
        while let Some(at) = waiting.pop() {
            let parent = self.renumber(self.list[at].parent);
            if node > parent + 1 {
                jumps.push(Jump { node, parent });
            }
            self.list[at].new_start = node;
            node += self.list[at].nodes.len() as NodeId;
            let own_branches = &branches[first_branches[at]..first_branches[at + 1]];
            waiting.extend(own_branches.iter().map(|(_, Reverse(branch))| *branch as usize));
        }
        jumps
    }
}
