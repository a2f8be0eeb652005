//! Merges trees lazily: the children of a node are found, named and added up only when the node is expanded.

use std::collections::HashMap;
use std::sync::Arc;

use super::SourceTree;
use super::name_list::{MISSING, NameList};
use super::queue::Queue;
use super::source_tree::Branch;

const NONE: u32 = u32::MAX;
/// The initial capacity of the name table, which is enough for a typical flame graph.
const NAMES_EXPECTED: usize = 7000;
/// Maximum number of sources whose name lists are matched with each other in advance. With more sources, a query shows few nodes of each,
/// so matching all their names would not pay off.
const MATCHED_SOURCES_MAX: usize = 64;
/// The memory of one merged node with its name and its place in the queue.
const NODE_BYTES: usize = 96;
/// A lazy merge looks at about this many nodes for each one that it expands.
const SEEN_PER_EXPANDED: usize = 4;
/// A shown node is in at most about this many trees, on average. Only the paths of libraries are in all services.
const ORIGINS_PER_NODE: usize = 64;
/// A lazy merge of large trees may create up to `1 / MERGED_SHARE` as many nodes as they have. It then still needs less memory than their
/// call tries.
const MERGED_SHARE: usize = 32;

/// Returns the number of merged nodes that a lazy merge may create however small its sources are. It needs more only if there are very many
/// tied nodes or siblings.
pub(super) fn nodes_max(max_nodes: usize) -> usize {
    max_nodes.saturating_mul(8).max(1 << 18)
}

/// Estimates the memory of a lazy merge of `trees` trees that have `nodes` nodes together.
pub(super) fn estimate_bytes(trees: usize, nodes: usize, max_nodes: usize) -> usize {
    let origins = max_nodes.saturating_mul(SEEN_PER_EXPANDED * trees.min(ORIGINS_PER_NODE));
    nodes.min(nodes_max(max_nodes)) * NODE_BYTES + nodes.min(origins) * size_of::<Origin>()
}

/// A path of function names that occurs in some of the trees. Arrays have one entry for each side of a comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node<const SIDES: usize> {
    /// The node's name id. It may be unset until the node is expanded.
    pub(super) name: u32,
    /// The node's total, summed over the trees that contain it.
    pub(super) totals: [i64; SIDES],
    /// The node's self values, which are set when the node is expanded.
    pub(super) values: [i64; SIDES],
    /// The amount by which the true totals may exceed `totals`, because some local top-k lists may have omitted the node.
    doubts: [i64; SIDES],
    /// Whether the demand listed this node explicitly, in which case no local top-k has omitted it.
    pub(super) is_listed: bool,
    first_origin: u32,
    /// The index range of the node's children in the merged nodes. It is set when the node is expanded.
    children: [u32; 2],
}

impl<const SIDES: usize> Node<SIDES> {
    /// The total of the heavier side, which decides whether the node is shown.
    pub(super) fn weight(&self) -> i64 {
        self.totals.into_iter().max().unwrap_or(0)
    }

    /// The largest weight that the node can have in the whole trees.
    pub(super) fn weight_max(&self) -> i64 {
        let with_doubt = |side: usize| self.totals[side].saturating_add(self.doubts[side]);
        if self.is_listed { self.weight() } else { (0..SIDES).map(with_doubt).max().unwrap_or(0) }
    }

    pub(super) fn children(&self) -> std::ops::Range<u32> {
        self.children[0]..self.children[1]
    }

    pub(super) fn is_exact(&self) -> bool {
        self.is_listed || self.doubts == [0; SIDES]
    }
}

struct Source<'a> {
    tree: &'a SourceTree,
    /// The side of the comparison that the tree belongs to. `None` for a demand's list of paths, whose values are ignored.
    side: Option<usize>,
    /// Maps the source's name ids to merged name ids. Entries are filled in on first use.
    names: Vec<u32>,
    /// The index of another source with mostly the same names, and a mapping from this source's name ids to the ids in that source.
    kin: Option<(u32, Arc<[u32]>)>,
}

/// Links each source that has a shared call trie to a source with mostly the same names. Each name is then hashed once, instead of once per
/// partition.
fn match_names(sources: &mut [Source<'_>]) {
    let mut shared = Vec::from_iter((0..sources.len()).filter(|at| sources[*at].tree.is_shared()));
    if !(2..=MATCHED_SOURCES_MAX).contains(&shared.len()) {
        return;
    }
    shared.sort_by_cached_key(|at| !sources[*at].tree.trie().names().is_first());
    let mut firsts = Vec::<&Arc<NameList>>::new();
    let mut positions = Vec::new();
    for at in shared {
        let names = sources[at].tree.trie().names();
        // Two sources can be on the same partition: the two sides of a comparison, or groups of profiles with different weights.
        if let Some(same) = firsts.iter().position(|first| Arc::ptr_eq(first, names)) {
            sources[at].kin = Some((positions[same], (0..names.len() as u32).collect()));
        } else if let Some((first, ids)) = names.match_with(&firsts) {
            sources[at].kin = Some((positions[first], ids));
        } else {
            firsts.push(names);
            positions.push(at as u32);
        }
    }
}

/// A node of a source that belongs to a merged node.
#[derive(Clone, Copy)]
struct Origin {
    source: u32,
    branch: Branch,
    next: u32,
}

/// A merge of trees that is computed on demand, from the root down. Node 0 is the root, which is expanded on creation.
pub(super) struct LazyMerge<'a, const SIDES: usize> {
    sources: Vec<Source<'a>>,
    /// For each side, the sum of the bounds of its local top-k lists. This is the largest total that a path can have if all lists omit it.
    pub(super) bounds: [i64; SIDES],
    pub(super) nodes: Vec<Node<SIDES>>,
    pub(super) names: Vec<&'a str>,
    /// The nodes that are known but not expanded, by weight.
    queue: Queue,
    /// Maps each name to its merged id. It stays empty if there is only one source, whose names are already distinct.
    name_ids: HashMap<&'a str, u32, foldhash::fast::RandomState>,
    /// For each name, the newest node that has it. This finds siblings without a hash table.
    newest: Vec<u32>,
    origins: Vec<Origin>,
    /// The number of nodes in all sources.
    source_nodes: usize,
}

impl<'a, const SIDES: usize> LazyMerge<'a, SIDES> {
    /// Starts a merge in which about `wanted` nodes will be expanded. Returns `None` if a child can be heavier than its parent, because the
    /// heaviest nodes cannot then be found from the root down.
    pub(super) fn new(
        sides: &'a [Vec<SourceTree>; SIDES],
        listed: Option<&'a SourceTree>,
        wanted: usize,
    ) -> Option<Self> {
        let mut totals = [0_i64; SIDES];
        let mut bounds = [0_i64; SIDES];
        let mut sources = Vec::new();
        for (side, trees) in sides.iter().enumerate() {
            for tree in trees {
                totals[side] = totals[side].checked_add(tree.total(tree.root())).filter(|_| tree.is_ordered())?;
                bounds[side] = bounds[side].checked_add(tree.bound())?;
                sources.push(Source { tree, side: Some(side), names: Vec::new(), kin: None });
            }
        }
        sources.extend(listed.map(|tree| Source { tree, side: None, names: Vec::new(), kin: None }));
        match_names(&mut sources);
        let origin = |(source, at): (&Source<'_>, u32)| Origin {
            source: at,
            branch: source.tree.root(),
            next: at.wrapping_sub(1),
        };
        let origins: Vec<Origin> = sources.iter().zip(0..).map(origin).collect();
        let first_origin = (origins.len() as u32).wrapping_sub(1);
        let root = Node {
            name: NONE,
            totals,
            values: [0; SIDES],
            doubts: [0; SIDES],
            is_listed: true,
            first_origin,
            children: [0; 2],
        };
        let names = Vec::new();
        let newest = Vec::new();
        let queue = Queue::new();
        // Size the name table up front, because growing it would rehash every name.
        let name_count: usize = sources.iter().map(|source| source.tree.trie().name_count()).sum();
        let hashed = if sources.len() > 1 { name_count.min(NAMES_EXPECTED) } else { 0 };
        let name_ids = HashMap::with_capacity_and_hasher(hashed, Default::default());
        let source_nodes = sources.iter().map(|source| source.tree.len()).sum();
        let mut merge =
            Self { sources, bounds, nodes: vec![root], names, queue, name_ids, newest, origins, source_nodes };
        // Reserve generously: capacity that is never written uses no physical memory, whereas growing would copy all nodes.
        let room = wanted.saturating_mul(SEEN_PER_EXPANDED).min(source_nodes);
        merge.nodes.reserve(room);
        merge.origins.reserve(room);
        merge.expand(0);
        Some(merge)
    }

    /// Whether the merge has created so many nodes, because of ties or many siblings, that merging complete trees would be as cheap.
    pub(super) fn is_too_large(&self, max_nodes: usize) -> bool {
        self.nodes.len() > nodes_max(max_nodes).max(self.source_nodes / MERGED_SHARE)
    }

    /// Removes the heaviest unexpanded node from the queue, if its weight is at least `weight_min`. Returns its weight and its index.
    pub(super) fn pop(&mut self, weight_min: i64) -> Option<(i64, u32)> {
        // Nodes of equal weight are far apart in a call trie. Prefetching them together lets the CPU overlap the cache misses.
        self.queue.pop(weight_min, |at| {
            let mut next = self.nodes[at as usize].first_origin;
            while let Some(origin) = self.origins.get(next as usize) {
                self.sources[origin.source as usize].tree.touch(origin.branch);
                next = origin.next;
            }
        })
    }

    /// Merges the children of `parent`, the node that was popped last, and queues those with a positive weight.
    pub(super) fn expand(&mut self, parent: u32) {
        let first_child = self.nodes.len();
        let mut values = [0; SIDES];
        let mut next = self.nodes[parent as usize].first_origin;
        let Some(&first) = self.origins.get(next as usize) else { return };
        if parent != 0 && self.nodes[parent as usize].name == NONE {
            self.nodes[parent as usize].name = self.name_id(first.source, first.branch);
        }
        while let Some(&Origin { source, branch, next: after }) = self.origins.get(next as usize) {
            let Source { tree, side, .. } = self.sources[source as usize];
            for child in tree.children(branch) {
                #[cfg(test)]
                super::tests::count_visit();
                // If only one source has the parent, its children are already distinct. Their names are then looked up later, and only if
                // they are expanded.
                let at = if first.next == NONE {
                    self.push(NONE)
                } else {
                    let name = self.name_id(source, child);
                    self.child(name, first_child)
                };
                let merged = &mut self.nodes[at];
                match side {
                    Some(side) => {
                        merged.totals[side] += tree.total(child);
                        merged.doubts[side] = merged.doubts[side].saturating_sub(tree.bound());
                    }
                    None => merged.is_listed = true,
                }
                let next = std::mem::replace(&mut merged.first_origin, self.origins.len() as u32);
                self.origins.push(Origin { source, branch: child, next });
            }
            if let Some(side) = side {
                values[side] += tree.value(branch);
            }
            next = after;
        }
        self.nodes[parent as usize].values = values;
        self.nodes[parent as usize].children = [first_child as u32, self.nodes.len() as u32];
        for (at, child) in (first_child as u32..).zip(&self.nodes[first_child..]) {
            if child.weight() > 0 {
                self.queue.push(child.weight(), at);
            }
        }
    }

    /// Finds or creates the child with this name. The children of the node that is being expanded begin at `first_child`.
    fn child(&mut self, name: u32, first_child: usize) -> usize {
        if (self.newest[name as usize] as usize) < first_child {
            self.newest[name as usize] = self.push(name) as u32;
        }
        self.newest[name as usize] as usize
    }

    fn push(&mut self, name: u32) -> usize {
        let totals = [0; SIDES];
        let values = [0; SIDES];
        let doubts = self.bounds;
        self.nodes.push(Node { name, totals, values, doubts, is_listed: false, first_origin: NONE, children: [0; 2] });
        self.nodes.len() - 1
    }

    fn name_id(&mut self, source: u32, branch: Branch) -> u32 {
        let is_alone = self.sources.len() == 1;
        let kin = self.sources[source as usize].kin.as_ref().map(|(kin, ids)| (*kin, ids[branch.name() as usize]));
        let (source, name) = kin.filter(|(_, name)| *name != MISSING).unwrap_or((source, branch.name()));
        let Source { tree, names, .. } = &mut self.sources[source as usize];
        if names.is_empty() {
            names.resize(tree.trie().name_count(), NONE);
        }
        let id = &mut names[name as usize];
        if *id == NONE {
            let text = tree.trie().text(name);
            let new = self.names.len() as u32;
            *id = if is_alone { new } else { *self.name_ids.entry(text).or_insert(new) };
            if *id == new {
                self.names.push(text);
                self.newest.push(0);
            }
        }
        *id
    }
}
