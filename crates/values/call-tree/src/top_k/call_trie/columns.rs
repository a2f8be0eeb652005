//! Compact columns for the parent and the name of each node of a call trie. Their size matters, because the call tries of all services are
//! cached and these columns take most of that memory.

use std::ops::Range;

use super::forks::Jump;
use crate::top_k::node_set::NodeSet;

/// If a call trie has at most this many names, each name id is stored in two bytes.
pub(super) const SHORT_NAMES_MAX: usize = 1 << 16;

/// The parent of each node. In preorder, most nodes directly follow their parent, so only the parents of the other nodes are stored.
#[derive(Clone, Debug)]
pub(super) struct Parents {
    /// The nodes whose parent is stored explicitly, because its id is not the node's id minus 1. The root is one of them.
    jumps: NodeSet,
    of_jumps: Box<[u32]>,
}

impl Parents {
    pub(super) fn new(jumps: &[Jump], node_count: usize) -> Self {
        let with_root = || std::iter::once(&Jump { node: 0, parent: 0 }).chain(jumps);
        Self {
            jumps: NodeSet::from_nodes(with_root().map(|jump| jump.node), node_count.max(1)),
            of_jumps: with_root().map(|jump| jump.parent).collect(),
        }
    }

    #[inline]
    pub(super) fn get(&self, node: u32) -> u32 {
        if self.jumps.contains(node) { self.of_jumps[self.jumps.count_before(node) as usize] } else { node - 1 }
    }

    #[inline]
    pub(super) fn find_chain_start(&self, node: u32, first: u32) -> u32 {
        self.jumps.previous_or(node, first)
    }

    /// Lists `(node, parent)` for each node whose parent is not the node directly before it. The root is left out.
    pub(super) fn list_jumps(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        self.jumps.iter().zip(self.of_jumps.iter().copied()).skip(1)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.jumps.memory_bytes() + size_of_val(&*self.of_jumps)
    }
}

/// The name id of each node. The entry for the root is unused.
#[derive(Clone, Debug)]
pub(super) enum NodeNames {
    Short(Box<[u16]>),
    Long(Box<[u32]>),
}

impl NodeNames {
    pub(super) fn new(names: Vec<u32>, name_count: usize) -> Self {
        match name_count <= SHORT_NAMES_MAX {
            true => Self::Short(names.iter().map(|name| *name as u16).collect()),
            false => Self::Long(names.into()),
        }
    }

    #[inline]
    pub(super) fn get(&self, node: u32) -> u32 {
        match self {
            Self::Short(names) => names[node as usize].into(),
            Self::Long(names) => names[node as usize],
        }
    }

    /// Calls `visit` with each node and its name id. Unlike a loop over [`Self::get`], it checks the width of the ids only once.
    #[inline]
    pub(super) fn visit(&self, nodes: Range<u32>, mut visit: impl FnMut(u32, u32)) {
        let indexes = nodes.start as usize..nodes.end as usize;
        match self {
            Self::Short(names) => {
                for (node, name) in nodes.zip(&names[indexes]) {
                    visit(node, (*name).into());
                }
            }
            Self::Long(names) => {
                for (node, name) in nodes.zip(&names[indexes]) {
                    visit(node, *name);
                }
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Short(names) => names.len(),
            Self::Long(names) => names.len(),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Short(names) => size_of_val(&**names),
            Self::Long(names) => size_of_val(&**names),
        }
    }
}
