//! Numbers the call paths of many trees, so that the same path has the same id in all of them.
//!
//! A caller in a call tree usually has a single callee. So only the paths at which stacks end or part get an id, and each stores the
//! calls by which it extends its parent. For the stacks `main a b c` and `main a d`, these are three paths:
//!
//! ```text
//! id  parent  calls
//! 1   2       b c
//! 2   root    main a
//! 3   2       d
//! ```

use std::collections::hash_map::Entry;
use std::ops::Range;

use foldhash::HashMap;

use super::{CallTrie, CallTrieHash, SumSet};
use crate::tree::{NameId, NameInterner, NodeId, ROOT_NODE, Tree};

/// Identifies a call path in a [`CallPathInterner`].
pub type CallPathId = u32;

/// The empty call path, from which all others start.
pub const ROOT_PATH: CallPathId = 0;

const UNKNOWN_NAME: NameId = u32::MAX;
/// The ids of the call tries' nodes are forgotten once they take more than this many entries per stored call, and more than
/// [`KEPT_NODES_MIN`]. That is enough for a week, which has a trie for each day, and some smaller ones for the blocks and heads of today.
const KEPT_FACTOR: usize = 16;
const KEPT_NODES_MIN: usize = 1 << 20;
/// The memory of one path with its entry in the index, in bytes.
const PATH_BYTES: usize = 40;

/// The union of the call paths of all trees that were added so far. A path keeps its id when further paths are added, but it may get a new
/// parent.
#[derive(Debug)]
pub struct CallPathInterner {
    names: NameInterner,
    paths: Vec<Path>,
    calls: Vec<NameId>,
    /// Finds a path by its parent and its first call.
    children: HashMap<(CallPathId, NameId), CallPathId>,
    tries: HashMap<CallTrieHash, KnownIds>,
    /// The number of nodes of all call tries in `tries`.
    trie_nodes: usize,
}

#[derive(Clone, Debug)]
struct Path {
    parent: CallPathId,
    /// The part of [`CallPathInterner::calls`] that follows the parent, outermost first.
    calls: Range<u32>,
}

/// The ids that the nodes and names of one input tree have in the union. They are looked up when a value first needs them.
#[derive(Debug)]
struct KnownIds {
    /// [`ROOT_PATH`] also stands for a node that was not looked up.
    nodes: Vec<CallPathId>,
    names: Vec<NameId>,
    is_used: bool,
}

impl KnownIds {
    fn new(nodes: usize, names: usize) -> Self {
        Self { nodes: vec![ROOT_PATH; nodes], names: vec![UNKNOWN_NAME; names], is_used: true }
    }
}

/// A tree whose parents come before their children.
trait InputPaths {
    fn parent_and_name(&self, node: NodeId) -> (NodeId, NameId);
    fn name_text(&self, name: NameId) -> &str;
}

impl InputPaths for CallTrie {
    #[inline]
    fn parent_and_name(&self, node: NodeId) -> (NodeId, NameId) {
        (self.parent_of(node), self.name_id_of(node))
    }

    fn name_text(&self, name: NameId) -> &str {
        self.name_text(name)
    }
}

impl InputPaths for Tree {
    #[inline]
    fn parent_and_name(&self, node: NodeId) -> (NodeId, NameId) {
        self.parent_and_name(node)
    }

    fn name_text(&self, name: NameId) -> &str {
        self.name_text(name)
    }
}

impl Default for CallPathInterner {
    fn default() -> Self {
        Self {
            names: NameInterner::default(),
            paths: vec![Path { parent: ROOT_PATH, calls: 0..0 }],
            calls: Vec::new(),
            children: HashMap::default(),
            tries: HashMap::default(),
            trie_nodes: 0,
        }
    }
}

impl CallPathInterner {
    /// The number of paths, including the root. All ids are below it.
    pub fn count_paths(&self) -> usize {
        self.paths.len()
    }

    /// The number of nodes that the paths would have as a tree with one call per node.
    pub fn count_calls(&self) -> usize {
        self.calls.len()
    }

    /// Returns the longest path that `path` extends. The root is its own parent.
    #[inline]
    pub fn parent_of(&self, path: CallPathId) -> CallPathId {
        self.paths[path as usize].parent
    }

    /// Returns the calls by which `path` extends its parent, outermost first. Only the root has none.
    #[inline]
    pub fn calls_of(&self, path: CallPathId) -> &[NameId] {
        let Range { start, end } = self.paths[path as usize].calls;
        &self.calls[start as usize..end as usize]
    }

    /// Returns the names of the calls.
    #[inline]
    pub fn names(&self) -> &NameInterner {
        &self.names
    }

    /// Lists all paths except the root, so that each is directly followed by those that extend it.
    pub fn list_in_preorder(&self) -> Vec<CallPathId> {
        let mut first_children = vec![ROOT_PATH; self.paths.len()];
        let mut next_siblings = vec![ROOT_PATH; self.paths.len()];
        for (id, path) in self.paths.iter().enumerate().skip(1).rev() {
            next_siblings[id] = std::mem::replace(&mut first_children[path.parent as usize], id as CallPathId);
        }
        let mut listed = Vec::with_capacity(self.paths.len());
        let mut waiting = vec![first_children[0]];
        while let Some(path) = waiting.pop() {
            if path != ROOT_PATH {
                listed.push(path);
                waiting.extend([next_siblings[path as usize], first_children[path as usize]]);
            }
        }
        listed
    }

    /// Estimates the bytes of memory that are in use.
    pub fn memory_bytes(&self) -> usize {
        let known_ids: usize = self.tries.values().map(|known| known.nodes.len() + known.names.len()).sum();
        self.names.memory_bytes() + self.paths.len() * PATH_BYTES + (self.calls.len() + known_ids) * size_of::<u32>()
    }

    /// Estimates the bytes of memory for the ids of the call tries that further trees may bring.
    pub fn spare_bytes(&self) -> usize {
        (KEPT_FACTOR * self.calls.len()).saturating_sub(self.trie_nodes) * size_of::<u32>()
    }

    /// Adds the paths of a set of complete trees, and returns their self values by path. A path can occur several times.
    pub fn intern_trees(&mut self, trees: &SumSet) -> Vec<(CallPathId, i64)> {
        let mut values = self.intern_tree(&trees.merged);
        for tree in &trees.trees {
            let trie = &**tree.trie();
            let first = values.len();
            values.reserve(tree.value_count());
            for value in tree.node_values() {
                values.push(value);
            }
            let id = tree.is_shared().then(|| trie.id());
            let kept = id.and_then(|id| self.take_known_ids(id));
            let mut known = kept.unwrap_or_else(|| KnownIds::new(trie.node_count(), trie.name_count()));
            self.replace_by_paths(trie, &mut known, &mut values[first..]);
            if let Some(id) = id {
                self.keep_known_ids(id, known);
            }
        }
        values
    }

    /// Like [`intern_trees`](Self::intern_trees), for one merged tree.
    pub fn intern_tree(&mut self, tree: &Tree) -> Vec<(CallPathId, i64)> {
        let nodes = (1..).zip(tree.iter_with_name_ids()).map(|(node, (.., value))| (node, value));
        let mut values: Vec<_> = nodes.filter(|(_, value)| *value != 0).collect();
        self.replace_by_paths(tree, &mut KnownIds::new(tree.len() + 1, tree.names().len()), &mut values);
        values
    }

    /// Adds a name, so that [`add_renamed`](Self::add_renamed) can use it.
    pub fn intern_name(&mut self, name: &str) -> NameId {
        self.names.intern(name)
    }

    /// Adds the paths of `source` under other names. Paths that become equal are merged. `new_names` has a name of `self` for each name of
    /// `source`. `ids` has the id in `self` of each path that earlier calls have added, and is extended.
    pub fn add_renamed(&mut self, source: &Self, new_names: &[NameId], ids: &mut Vec<CallPathId>) {
        let first_new = ids.len();
        ids.resize(source.paths.len(), ROOT_PATH);
        let mut calls = Vec::new();
        for path in source.list_in_preorder().into_iter().filter(|path| *path as usize >= first_new) {
            calls.clear();
            calls.extend(source.calls_of(path).iter().map(|name| new_names[*name as usize]));
            ids[path as usize] = self.extend_path(ids[source.parent_of(path) as usize], &calls);
        }
    }

    /// Frees the ids of the call tries that no tree has had since the last call, such as earlier tries of a head.
    pub fn forget_unused_tries(&mut self) {
        self.tries.retain(|_, known| std::mem::take(&mut known.is_used));
        self.trie_nodes = self.tries.values().map(|known| known.nodes.len()).sum();
    }

    fn take_known_ids(&mut self, trie: CallTrieHash) -> Option<KnownIds> {
        let known = self.tries.remove(&trie)?;
        self.trie_nodes -= known.nodes.len();
        Some(known)
    }

    fn keep_known_ids(&mut self, trie: CallTrieHash, known: KnownIds) {
        if self.trie_nodes > KEPT_NODES_MIN.max(KEPT_FACTOR * self.calls.len()) {
            self.tries = HashMap::default();
            self.trie_nodes = 0;
        }
        self.trie_nodes += known.nodes.len();
        self.tries.insert(trie, KnownIds { is_used: true, ..known });
    }

    /// Replaces each node of `input` in `values` by the id of its path.
    fn replace_by_paths(&mut self, input: &impl InputPaths, known: &mut KnownIds, values: &mut [(NodeId, i64)]) {
        // Most of these lookups miss the CPU's cache. A loop of their own lets the CPU overlap them.
        let found: Vec<_> = values.iter().map(|(node, _)| known.nodes[*node as usize]).collect();
        let mut unknown = UnknownCalls::default();
        for ((node, _), found) in values.iter_mut().zip(found) {
            *node = if found == ROOT_PATH { self.intern_node(input, known, *node, &mut unknown) } else { found };
        }
    }

    fn intern_node(
        &mut self,
        input: &impl InputPaths,
        known: &mut KnownIds,
        node: NodeId,
        unknown: &mut UnknownCalls,
    ) -> CallPathId {
        let mut path = unknown.collect(input, known, node);
        for name in &mut unknown.names {
            let id = &mut known.names[*name as usize];
            if *id == UNKNOWN_NAME {
                *id = self.names.intern(input.name_text(*name));
            }
            *name = *id;
        }
        unknown.names.reverse();
        let mut start = 0;
        for &(stop, calls_below) in unknown.stops.iter().rev() {
            let end = unknown.names.len() - calls_below;
            path = self.extend_path(path, &unknown.names[start..end]);
            known.nodes[stop as usize] = path;
            start = end;
        }
        path
    }

    /// Returns the path that consists of `path` and then `calls`. It is added if it is new.
    fn extend_path(&mut self, mut path: CallPathId, mut calls: &[NameId]) -> CallPathId {
        while let Some(first) = calls.first() {
            let new = CallPathId::try_from(self.paths.len()).expect("fewer than 2^32 paths fit in memory");
            let child = match self.children.entry((path, *first)) {
                Entry::Occupied(child) => *child.get(),
                Entry::Vacant(slot) => {
                    slot.insert(new);
                    let start = self.calls.len() as u32;
                    self.calls.extend_from_slice(calls);
                    self.paths.push(Path { parent: path, calls: start..self.calls.len() as u32 });
                    return new;
                }
            };
            let stored = self.calls_of(child);
            let common = stored.iter().zip(calls).take_while(|(stored, wanted)| stored == wanted).count();
            path = if common == stored.len() { child } else { self.split(child, common) };
            calls = &calls[common..];
        }
        path
    }

    /// Gives the first `count` calls of `path` to a new path, which becomes its parent. Returns the new path.
    fn split(&mut self, path: CallPathId, count: usize) -> CallPathId {
        let Path { parent, calls } = self.paths[path as usize].clone();
        let middle = calls.start + count as u32;
        let upper = self.paths.len() as CallPathId;
        self.paths.push(Path { parent, calls: calls.start..middle });
        self.paths[path as usize] = Path { parent: upper, calls: middle..calls.end };
        self.children.insert((parent, self.calls[calls.start as usize]), upper);
        self.children.insert((upper, self.calls[middle as usize]), path);
        upper
    }
}

/// The calls from a node of an input tree up to its nearest ancestor whose path is known.
#[derive(Default)]
struct UnknownCalls {
    /// The names of the calls, innermost first.
    names: Vec<NameId>,
    /// The nodes whose paths are worth remembering, innermost first, each with the number of calls below it. These are the node itself and
    /// the ancestors that have another child.
    stops: Vec<(NodeId, usize)>,
}

impl UnknownCalls {
    /// Collects the calls that lead to `node`, and returns the known path from which they start.
    fn collect(&mut self, input: &impl InputPaths, known: &KnownIds, mut node: NodeId) -> CallPathId {
        self.names.clear();
        self.stops.clear();
        let mut is_stop = true;
        while node != ROOT_NODE && known.nodes[node as usize] == ROOT_PATH {
            if is_stop {
                self.stops.push((node, self.names.len()));
            }
            let (parent, name) = input.parent_and_name(node);
            self.names.push(name);
            // A first child directly follows its parent.
            is_stop = parent + 1 != node;
            node = parent;
        }
        known.nodes[node as usize]
    }
}
