//! Merges trees lazily, from the root down. To *expand* a node means to find its children in all trees, match them by name and add up their
//! totals. Only the nodes that a search selects are expanded.

use std::collections::HashMap;
use std::ops::Range;

use super::TrieSum;
use super::name_list::base_list::{BaseList, find_base_lists};
use super::queue::Queue;
use super::trie_sum::Branch;

const NONE: u32 = u32::MAX;
/// The initial capacity of the name table, which is enough for a typical flame graph.
const NAMES_EXPECTED: usize = 7000;
/// The estimated bytes of memory for one merged node, including its name and its entry in the priority queue.
const NODE_BYTES: usize = 96;
/// The estimated number of nodes that the merge creates for each node that it selects. Selecting a node creates all its children, including
/// those that are never shown.
const SEEN_PER_EXPANDED: usize = 4;
/// A generous estimate of how many input trees contain a typical node of the flame graph. The number stays small even with many trees,
/// because services share only the call paths of libraries.
const ORIGINS_PER_NODE: usize = 64;
/// Limits the number of nodes that a merge of large input trees creates. With 32, it may create one node per 32 input nodes. The merge then
/// still needs less memory than the paths of its input trees.
const MERGED_SHARE: usize = 32;

/// Returns a limit on the nodes that a merge may create while it searches for the `max_nodes` heaviest nodes. Very large input trees can
/// raise the limit. A search exceeds it only if very many nodes have equal totals or the same parent.
pub(super) fn nodes_max(max_nodes: usize) -> usize {
    max_nodes.saturating_mul(8).max(1 << 18)
}

/// Estimates the memory of a lazy merge of `trees` trees that have `nodes` nodes together.
pub(super) fn estimate_bytes(trees: usize, nodes: usize, max_nodes: usize) -> usize {
    let origins = max_nodes.saturating_mul(SEEN_PER_EXPANDED * trees.min(ORIGINS_PER_NODE));
    nodes.min(nodes_max(max_nodes)) * NODE_BYTES + nodes.min(origins) * size_of::<Origin>()
}

/// A node of the merged tree. It stands for a path of function names that occurs in at least one input tree. `SIDES` is the number of
/// profiles: 1 for a flame graph, and 2 for a diff.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node<const SIDES: usize> {
    /// The node's name id. It may be unset until the node's children are merged.
    pub(super) name: u32,
    /// The node's total, summed over the trees that contain it.
    pub(super) totals: [i64; SIDES],
    /// The node's self value, with one entry for each of the profiles in a diff. It is unset until the node's children are merged.
    pub(super) values: [i64; SIDES],
    /// The largest amount by which the node's true totals can exceed `totals`. They can be higher because a server that sent only its
    /// heaviest nodes may have omitted this node.
    doubts: [i64; SIDES],
    /// Whether the querier requested this node by its path. If so, no server has omitted it, and its totals are exact.
    pub(super) is_listed: bool,
    first_origin: u32,
    /// The index range of the node's children among the merged nodes. It is unset until those children have been merged.
    children: [u32; 2],
}

impl<const SIDES: usize> Node<SIDES> {
    /// The total that decides whether the node is shown. In a diff, it is the larger of the node's totals in the two compared profiles.
    pub(super) fn weight(&self) -> i64 {
        self.totals.into_iter().max().unwrap_or(0)
    }

    /// Returns an upper bound for the node's true total, including the values that servers may have omitted. In a diff, it is the larger of
    /// the bounds for the two compared profiles.
    pub(super) fn weight_max(&self) -> i64 {
        let with_doubt = |side: usize| self.totals[side].saturating_add(self.doubts[side]);
        if self.is_listed { self.weight() } else { (0..SIDES).map(with_doubt).max().unwrap_or(0) }
    }

    pub(super) fn children(&self) -> Range<u32> {
        self.children[0]..self.children[1]
    }

    pub(super) fn is_exact(&self) -> bool {
        self.is_listed || self.doubts == [0; SIDES]
    }
}

struct Source<'a> {
    tree: &'a TrieSum,
    /// The profile to which this input tree's values are added: 0 for a flame graph, and 0 or 1 for the two profiles of a diff. `None`
    /// marks a special input without values, which only lists the call paths that the querier requested.
    side: Option<usize>,
    /// Maps the name ids of this input tree to the name ids of the merged tree. Entries are filled in on first use.
    names: Vec<u32>,
}

/// A node of one input tree that contributes to a node of the merged tree.
#[derive(Clone, Copy)]
struct Origin {
    source: u32,
    branch: Branch,
    next: u32,
}

/// A merge of trees that is computed only as far as needed, from the root down. Node 0 is the root, whose children are merged at once.
pub(super) struct LazyMerge<'a, const SIDES: usize> {
    sources: Vec<Source<'a>>,
    /// For each source, another one with mostly the same names.
    base: Vec<Option<BaseList>>,
    /// The largest total that a path can have if no server sent it, with one entry for each of the profiles in a diff. Each server reports
    /// an upper bound for its omitted nodes, and this is the sum of those bounds.
    pub(super) bounds: [i64; SIDES],
    pub(super) nodes: Vec<Node<SIDES>>,
    pub(super) names: Vec<&'a str>,
    /// The merged nodes whose children have not been merged yet, ordered with the heaviest first.
    queue: Queue,
    /// Maps each function name to its id in the merged tree. It stays empty if there is only one input tree, whose names are already
    /// distinct.
    name_ids: HashMap<&'a str, u32, foldhash::fast::RandomState>,
    /// For each name id, the index of the most recently created node with that name. Siblings are created one after another, so if the
    /// current parent already has a child with the name, it is this node. No hash table is needed.
    newest: Vec<u32>,
    origins: Vec<Origin>,
    /// The total number of nodes in all input trees.
    source_nodes: usize,
}

impl<'a, const SIDES: usize> LazyMerge<'a, SIDES> {
    /// Starts a merge that is expected to select about `wanted` nodes. Returns `None` if a child's total can exceed its parent's, as with
    /// negative values. The heaviest nodes cannot then be found from the root down.
    pub(super) fn new(sides: &'a [Vec<TrieSum>; SIDES], listed: Option<&'a TrieSum>, wanted: usize) -> Option<Self> {
        let mut totals = [0_i64; SIDES];
        let mut bounds = [0_i64; SIDES];
        let mut sources = Vec::new();
        for (side, trees) in sides.iter().enumerate() {
            for tree in trees {
                totals[side] = totals[side].checked_add(tree.total(tree.root())).filter(|_| tree.is_ordered())?;
                bounds[side] = bounds[side].checked_add(tree.bound())?;
                sources.push(Source { tree, side: Some(side), names: Vec::new() });
            }
        }
        sources.extend(listed.map(|tree| Source { tree, side: None, names: Vec::new() }));
        let lasting_names = |source: &Source<'a>| source.tree.is_shared().then(|| source.tree.trie().names());
        let base = find_base_lists(&sources.iter().map(lasting_names).collect::<Vec<_>>());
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
            Self { sources, base, bounds, nodes: vec![root], names, queue, name_ids, newest, origins, source_nodes };
        // Reserve generously: capacity that is never written uses no physical memory, whereas growing would copy all nodes.
        let room = wanted.saturating_mul(SEEN_PER_EXPANDED).min(source_nodes);
        merge.nodes.reserve(room);
        merge.origins.reserve(room);
        merge.expand(0);
        Some(merge)
    }

    /// Whether the merge has created so many nodes that merging the complete trees would be as cheap. This happens if very many nodes have
    /// equal totals or the same parent.
    pub(super) fn is_too_large(&self, max_nodes: usize) -> bool {
        self.nodes.len() > nodes_max(max_nodes).max(self.source_nodes / MERGED_SHARE)
    }

    /// Removes the node with the largest total from the queue of nodes whose children have not been merged. Returns its total and its
    /// index, or `None` if that total is below `weight_min`.
    pub(super) fn pop(&mut self, weight_min: i64) -> Option<(i64, u32)> {
        // Nodes with equal totals are popped one after another, but are far apart in memory. Prefetching them together lets the CPU overlap
        // the cache misses.
        self.queue.pop(weight_min, |at| {
            let mut next = self.nodes[at as usize].first_origin;
            while let Some(origin) = self.origins.get(next as usize) {
                self.sources[origin.source as usize].tree.touch(origin.branch);
                next = origin.next;
            }
        })
    }

    /// Like [`expand`](Self::expand), but goes on through the *run* below `top`: the chain of single children with the same total. Returns
    /// the other nodes of that run. A flame graph consists mainly of runs, and the queue would only hand their nodes back one by one.
    pub(super) fn expand_run(&mut self, top: u32) -> Range<u32> {
        let start = self.nodes.len() as u32;
        let first_origin = self.nodes[top as usize].first_origin;
        let Origin { source, branch, .. } = self.origins[first_origin as usize];
        let tree = self.sources[source as usize].tree;
        if self.nodes[top as usize].name == NONE {
            self.nodes[top as usize].name = self.name_id(source, branch);
        }
        let node = self.nodes[top as usize];
        for step in 1..=self.count_steps_without_branching(first_origin) {
            let name = self.name_id(source, tree.skip(branch, step));
            self.nodes.push(Node { name, ..node });
        }
        self.cut_run_where_names_differ(first_origin, start as usize);
        let run = start..self.nodes.len() as u32;
        let mut last = top;
        for child in run.clone() {
            self.nodes[last as usize].children = [child, child + 1];
            last = child;
        }
        // Only the last node of the run still needs its origins.
        let mut next = first_origin;
        while let Some(origin) = self.origins.get_mut(next as usize) {
            origin.branch = self.sources[origin.source as usize].tree.skip(origin.branch, run.len() as u32);
            next = origin.next;
        }
        self.expand(last);
        run
    }

    /// Counts the nodes below a merged node for which none of its input trees branches or has a self value.
    fn count_steps_without_branching(&self, first_origin: u32) -> u32 {
        let mut steps = u32::MAX;
        let mut next = first_origin;
        while let Some(origin) = self.origins.get(next as usize).filter(|_| steps > 0) {
            steps = steps.min(self.sources[origin.source as usize].tree.run_len(origin.branch) - 1);
            next = origin.next;
        }
        steps
    }

    /// The nodes from `start` on are a run of the first origin. Removes them from the first one that another origin names differently.
    fn cut_run_where_names_differ(&mut self, first_origin: u32, start: usize) {
        let mut next = self.origins[first_origin as usize].next;
        while let Some(&origin) = self.origins.get(next as usize).filter(|_| self.nodes.len() > start) {
            let tree = self.sources[origin.source as usize].tree;
            for (at, step) in (start..self.nodes.len()).zip(1..) {
                if self.name_id(origin.source, tree.skip(origin.branch, step)) != self.nodes[at].name {
                    self.nodes.truncate(at);
                    break;
                }
            }
            next = origin.next;
        }
    }

    /// Merges the children of `parent` across all input trees, and queues those with a positive total. `parent` must be the node that was
    /// last taken from the queue.
    fn expand(&mut self, parent: u32) {
        let first_child = self.nodes.len();
        let mut values = [0; SIDES];
        let mut next = self.nodes[parent as usize].first_origin;
        let Some(&first) = self.origins.get(next as usize) else { return };
        while let Some(&Origin { source, branch, next: after }) = self.origins.get(next as usize) {
            let Source { tree, side, .. } = self.sources[source as usize];
            for child in tree.children(branch) {
                #[cfg(test)]
                super::tests::count_visit();
                // If the parent node occurs in only one input tree, its children are already distinct and need not be merged by name. Their
                // names are looked up later, and only for the children that the search selects.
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

    /// Finds or creates the child with this name below the node whose children are being merged. Those children are stored from the index
    /// `first_child` on.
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
        let in_base = self.base[source as usize].as_ref().and_then(|base| base.find(branch.name()));
        let (source, name) = in_base.unwrap_or((source, branch.name()));
        let Source { tree, names, .. } = &mut self.sources[source as usize];
        if names.is_empty() {
            names.resize(tree.trie().name_count(), NONE);
        }
        let id = &mut names[name as usize];
        if *id == NONE {
            let text = tree.trie().name_text(name);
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
