//! Checks the order of a call trie's nodes, and builds its table of forks.
//!
//! Both read only the *jumps*, the nodes that do not directly follow their parent. Each leaf but the last is followed by one, so a trie of deep
//! stacks has far fewer jumps than nodes.

use std::ops::Range;

use super::{NONE, NodeNames, Place};
use crate::top_k::node_set::NodeSet;

/// A node that is not the first child of its parent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Jump {
    pub(super) node: u32,
    pub(super) parent: u32,
}

/// Whether the jumps are ascending, and each goes back to an ancestor of the node before it.
pub(super) fn is_preorder(jumps: &[Jump]) -> bool {
    let mut ancestors: Vec<Range<u32>> = Vec::new();
    let mut previous = 0;
    for &Jump { node, parent } in jumps {
        if node <= previous {
            return false;
        }
        ancestors.push(previous..node - 1);
        while ancestors.pop_if(|chain| chain.start > parent).is_some() {}
        match ancestors.last_mut() {
            Some(chain) if chain.contains(&parent) => chain.end = parent + 1,
            _ => return false,
        }
        previous = node;
    }
    true
}

/// Builds the field `forks` of a call trie. A fork is the parent of a jump.
pub(super) fn list_forks(jumps: &[Jump], node_names: &NodeNames) -> Vec<Place> {
    let forks = NodeSet::from_nodes(jumps.iter().map(|jump| jump.parent), node_names.len());
    let rank = |node: u32| forks.count_before(node) as usize;
    // Each fork takes one entry for its header, one for its first child, and one for each jump.
    let mut headers = vec![0_u32; forks.len() + 1];
    for jump in jumps {
        headers[rank(jump.parent) + 1] += 1;
    }
    for fork in 0..forks.len() {
        headers[fork + 1] += headers[fork] + 2;
    }

    let child = |node: u32| Place { node, name: node_names.get(node), fork: headers[rank(node)] };
    let end = Place { node: NONE, name: NONE, fork: 0 };
    let mut table = vec![end; headers[forks.len()] as usize + 1];
    for (node, header) in forks.iter().zip(&headers) {
        table[*header as usize] = Place { node, name: NONE, fork: 1 };
        table[*header as usize + 1] = child(node + 1);
    }
    for jump in jumps {
        let header = headers[rank(jump.parent)] as usize;
        table[header].fork += 1;
        let children = table[header].fork as usize;
        table[header + children] = child(jump.node);
    }
    table
}
