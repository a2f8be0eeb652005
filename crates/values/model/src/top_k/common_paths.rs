//! Numbers the call paths of many trees, so that the same path has the same id in all of them.
//!
//! The paths of a tree are stored in a *call trie*, which several trees can share. Each path of a call trie is looked up by name only once.

use foldhash::HashMap;

use super::{CallTreeSet, CallTrieHash, DataSourceCallTree};
use crate::tree::{ROOT_NODE, Tree};

const UNKNOWN: u32 = u32::MAX;
/// A placeholder in a table that translates one tree's ids into the ids of the union of all trees' paths. It marks a node or name that is
/// queued for lookup, but has no id in the union yet.
const LISTED: u32 = u32::MAX - 1;
/// Limits the cache that maps the nodes of each input tree to their path ids in the union. With 8, the cache is cleared once it holds more
/// than 8 nodes per distinct path. It is never cleared below [`KEPT_NODES_MIN`] nodes.
///
/// 8 is enough for a query over the last hour in a cluster. Such a query reads seven trees per program: four from blocks and three from the
/// memory of ingesters.
const KEPT_FACTOR: usize = 8;
const KEPT_NODES_MIN: usize = 1 << 20;

/// The union of the call paths of all trees that were added so far, with one id per path. A path keeps its id when further paths are added.
#[derive(Debug, Default)]
pub struct CallPathInterner {
    paths: Tree,
    tries: HashMap<CallTrieHash, TrieNumbers>,
    /// The total number of nodes that the cached id mappings in `tries` cover.
    trie_nodes: usize,
}

/// Translates the node ids and name ids of one call trie into the ids of the union of all trees' paths. An id is translated the first time
/// that a sample value needs it.
#[derive(Debug, Default)]
struct TrieNumbers {
    nodes: Vec<u32>,
    names: Vec<u32>,
}

impl CallPathInterner {
    /// Returns the paths as a tree. The values in that tree are meaningless.
    pub fn as_tree(&self) -> &Tree {
        &self.paths
    }

    /// Estimates the bytes of memory for the paths. It includes room for the cached id mappings that adding further trees may create.
    pub fn memory_bytes(&self) -> usize {
        self.paths.memory_bytes() + KEPT_FACTOR * self.paths.len() * size_of::<u32>()
    }

    /// Adds the paths of a set of complete trees, and returns their self values as `(path id, value)`. A path id can occur several times.
    /// It is also the id of the path's last node in [`Self::as_tree`].
    pub fn intern_trees(&mut self, trees: &CallTreeSet) -> Vec<(u32, i64)> {
        let numbers = self.paths.merge_and_map_node_ids(&trees.merged);
        let merged =
            numbers[1..].iter().zip(trees.merged.iter_with_name_ids()).map(|(number, (.., value))| (*number, value));
        let mut values: Vec<_> = merged.filter(|(_, value)| *value != 0).collect();
        for tree in &trees.trees {
            if !tree.is_shared() {
                TrieNumbers::default().add(tree, &mut self.paths, &mut values);
                continue;
            }
            if self.trie_nodes > KEPT_NODES_MIN.max(KEPT_FACTOR * self.paths.len()) {
                self.tries = HashMap::default();
                self.trie_nodes = 0;
            }
            let numbers = self.tries.entry(tree.trie().id()).or_default();
            self.trie_nodes += tree.trie().node_count() - numbers.nodes.len();
            numbers.add(tree, &mut self.paths, &mut values);
        }
        values
    }
}

impl TrieNumbers {
    /// Adds the tree's new paths to `paths`, and appends its self values to `values`, keyed by the node ids in `paths`.
    ///
    /// Each step is a separate loop. The arrays do not fit into the CPU cache, and short loops let the CPU overlap the cache misses.
    fn add(&mut self, tree: &DataSourceCallTree, paths: &mut Tree, values: &mut Vec<(u32, i64)>) {
        let trie = &**tree.trie();
        let first = values.len();
        self.nodes.resize(trie.node_count(), UNKNOWN);
        self.names.resize(trie.name_count(), UNKNOWN);
        self.nodes[0] = ROOT_NODE;
        values.extend(tree.node_values());
        let mut new_nodes = Vec::new();
        for &(mut node, _) in &values[first..] {
            let start = new_nodes.len();
            while self.nodes[node as usize] == UNKNOWN {
                self.nodes[node as usize] = LISTED;
                new_nodes.push(node);
                node = trie.parent_of(node);
            }
            new_nodes[start..].reverse();
        }
        let mut new_names = Vec::new();
        for name in new_nodes.iter().map(|node| trie.name_id_of(*node)) {
            if self.names[name as usize] == UNKNOWN {
                self.names[name as usize] = LISTED;
                new_names.push(name);
            }
        }
        // The names are stored in id order, so sorting the ids makes the reads sequential.
        new_names.sort_unstable();
        new_names.into_iter().for_each(|name| self.names[name as usize] = paths.intern(trie.name_text(name)));
        for node in new_nodes {
            let parent = self.nodes[trie.parent_of(node) as usize];
            let name = self.names[trie.name_id_of(node) as usize];
            self.nodes[node as usize] = paths.child(parent, name);
        }
        values[first..].iter_mut().for_each(|(node, _)| *node = self.nodes[*node as usize]);
    }
}
