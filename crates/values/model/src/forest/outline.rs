//! The shape of a tree of function names, without values. It is numbered in preorder, so every subtree is a range of ids.

const NONE: u32 = u32::MAX;

/// Paths of function names. Node 0 is the root, and siblings have different names. All queries of a block's partition share one outline.
#[derive(Clone, Debug)]
pub struct Outline {
    nodes: Vec<Node>,
    /// For each node with several children: the number of those after the first, and their ids. They are stored together, because a walk
    /// from sibling to sibling would miss the CPU's cache at each step. The list at 0 is empty.
    forks: Vec<u32>,
    names: String,
    /// Where each name ends in `names`.
    name_ends: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    /// The start of its list in `forks`.
    fork: u32,
    name: u32,
}

impl Outline {
    /// Takes the parent and the name id of each node, and all names in one string. Parents must have smaller ids than their children.
    /// Returns `None` if the nodes are not in preorder.
    pub fn in_preorder(parents: &[u32], node_names: &[u32], names: String, name_ends: Vec<usize>) -> Option<Self> {
        let mut ends = vec![u32::try_from(parents.len()).ok()?; parents.len()];
        for (node, parent) in (0..).zip(parents).skip(1) {
            // The node ends every subtree on the way from the node before it up to its parent.
            let mut open: u32 = node - 1;
            while open > *parent {
                ends[open as usize] = node;
                open = parents[open as usize];
            }
            if open != *parent {
                return None;
            }
        }
        Some(Self::new(&ends, node_names, names, name_ends))
    }

    /// `ends` has the first id after each node's subtree, which is that of its next sibling if it has one.
    fn new(ends: &[u32], node_names: &[u32], names: String, name_ends: Vec<usize>) -> Self {
        let mut forks = vec![0];
        let node = |(at, (end, name)): (usize, (&u32, &u32))| {
            let mut sibling = ends.get(at + 1).copied().unwrap_or(*end);
            if sibling >= *end {
                return Node { fork: 0, name: *name };
            }
            let fork = forks.len();
            forks.push(0);
            while sibling < *end {
                forks.push(sibling);
                sibling = ends[sibling as usize];
            }
            forks[fork] = (forks.len() - fork - 1) as u32;
            Node { fork: fork as u32, name: *name }
        };
        let nodes = ends.iter().zip(node_names).enumerate().map(node).collect();
        Self { nodes, forks, names, name_ends }
    }

    /// Builds the outline of the paths to `leaves`, and replaces their ids by the new ones. The old ids are below `count`, with the root as
    /// 0 and parents first. `describe` returns a node's parent and the id of its name.
    pub(super) fn of_paths<'a, T>(
        leaves: &mut [(u32, T)],
        count: usize,
        describe: impl Fn(u32) -> (u32, u32),
        text: impl Fn(u32) -> &'a str,
    ) -> Self {
        let mut sizes = vec![0_u32; count.max(1)];
        leaves.iter().for_each(|(node, _)| sizes[*node as usize] = 1);
        for node in (1..count).rev() {
            if sizes[node] > 0 {
                let parent = describe(node as u32).0 as usize;
                sizes[parent] = sizes[parent].max(1) + sizes[node];
            }
        }
        let (mut ends, mut node_names) = (vec![1; sizes[0].max(1) as usize], vec![NONE; sizes[0].max(1) as usize]);
        let (mut names, mut name_ends) = (String::new(), Vec::new());
        // Each size is replaced by the node's new id. Until all its children are placed, a node's end is the place of the next one.
        let (mut ids, mut own_names) = (sizes, Vec::new());
        ids[0] = 0;
        for node in 1..count {
            let size = ids[node];
            if size == 0 {
                continue;
            }
            let (parent, their_name) = describe(node as u32);
            if own_names.len() <= their_name as usize {
                own_names.resize(their_name as usize + 1, NONE);
            }
            let name = &mut own_names[their_name as usize];
            if *name == NONE {
                *name = name_ends.len() as u32;
                names.push_str(text(their_name));
                name_ends.push(names.len());
            }
            let next = &mut ends[ids[parent as usize] as usize];
            let id = std::mem::replace(next, *next + size);
            (ends[id as usize], node_names[id as usize]) = (id + 1, *name);
            ids[node] = id;
        }
        leaves.iter_mut().for_each(|(node, _)| *node = ids[*node as usize]);
        drop(ids);
        Self::new(&ends, &node_names, names, name_ends)
    }

    /// Number of nodes with the root.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Number of name ids.
    pub fn name_count(&self) -> usize {
        self.name_ends.len()
    }

    /// The name id of a node other than the root.
    #[inline]
    pub fn name_of(&self, node: u32) -> u32 {
        self.nodes[node as usize].name
    }

    /// The text of a name id.
    #[inline]
    pub fn text(&self, name: u32) -> &str {
        let start = (name as usize).checked_sub(1).map_or(0, |before| self.name_ends[before]);
        &self.names[start..self.name_ends[name as usize]]
    }

    /// Memory in use.
    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.nodes[..])
            + size_of_val(&self.forks[..])
            + self.names.len()
            + size_of_val(&self.name_ends[..])
    }

    /// The children of a node after the first one, whose id follows the node's own.
    pub(super) fn later_children(&self, node: u32) -> &[u32] {
        let fork = self.nodes[node as usize].fork as usize;
        &self.forks[fork + 1..][..self.forks[fork] as usize]
    }
}
