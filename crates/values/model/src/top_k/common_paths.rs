//! Gives the call paths of many trees the same numbers. Each path of a call trie is matched by name once, however many trees use it.

use foldhash::HashMap;

use super::{SourceTree, TreeSet, TrieId};
use crate::tree::{ROOT, Tree};

const UNKNOWN: u32 = u32::MAX;
/// A node or name that is about to get its number.
const LISTED: u32 = u32::MAX - 1;
/// The numbers of call tries are forgotten when they are this many times as many as the paths, and more than [`KEPT_NODES_MIN`].
/// The last hour of a cluster has seven tries of one program: those of four blocks and three heads.
const KEPT_FACTOR: usize = 8;
const KEPT_NODES_MIN: usize = 1 << 20;

/// The paths of all trees so far. A path keeps its number when others are added.
#[derive(Debug, Default)]
pub struct CommonPaths {
    paths: Tree,
    tries: HashMap<TrieId, TrieNumbers>,
    /// The number of nodes in `tries`.
    trie_nodes: usize,
}

/// The common number of each node and name of a call trie, once a value has needed it.
#[derive(Debug, Default)]
struct TrieNumbers {
    nodes: Vec<u32>,
    names: Vec<u32>,
}

impl CommonPaths {
    /// The paths and their names. The values mean nothing.
    pub fn paths(&self) -> &Tree {
        &self.paths
    }

    /// The memory that it uses, or can need for further call tries.
    pub fn memory_bytes(&self) -> usize {
        self.paths.memory_bytes() + KEPT_FACTOR * self.paths.len() * size_of::<u32>()
    }

    /// Adds the paths of whole trees, and returns their self values with the numbers of their paths. A path can have several values.
    pub fn number_values(&mut self, trees: &TreeSet) -> Vec<(u32, i64)> {
        let numbers = self.paths.merge_numbered(&trees.merged);
        let merged = numbers[1..].iter().zip(trees.merged.iter_ids()).map(|(number, (.., value))| (*number, value));
        let mut values: Vec<_> = merged.filter(|(_, value)| *value != 0).collect();
        for tree in &trees.trees {
            if !tree.is_shared() {
                TrieNumbers::default().add(tree, &mut self.paths, &mut values);
                continue;
            }
            if self.trie_nodes > KEPT_NODES_MIN.max(KEPT_FACTOR * self.paths.len()) {
                (self.tries, self.trie_nodes) = Default::default();
            }
            let numbers = self.tries.entry(tree.trie().id()).or_default();
            self.trie_nodes += tree.trie().node_count() - numbers.nodes.len();
            numbers.add(tree, &mut self.paths, &mut values);
        }
        values
    }
}

impl TrieNumbers {
    /// Each step is a loop of its own, because these arrays are larger than the CPU's cache, and short loops overlap their loads.
    fn add(&mut self, tree: &SourceTree, paths: &mut Tree, values: &mut Vec<(u32, i64)>) {
        let trie = &**tree.trie();
        let first = values.len();
        self.nodes.resize(trie.node_count(), UNKNOWN);
        self.names.resize(trie.name_count(), UNKNOWN);
        self.nodes[0] = ROOT;
        values.extend(tree.values());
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
        for name in new_nodes.iter().map(|node| trie.name_of(*node)) {
            if self.names[name as usize] == UNKNOWN {
                self.names[name as usize] = LISTED;
                new_names.push(name);
            }
        }
        // The texts are stored in the order of their ids.
        new_names.sort_unstable();
        new_names.into_iter().for_each(|name| self.names[name as usize] = paths.intern(trie.text(name)));
        for node in new_nodes {
            let parent = self.nodes[trie.parent_of(node) as usize];
            let name = self.names[trie.name_of(node) as usize];
            self.nodes[node as usize] = paths.child(parent, name);
        }
        values[first..].iter_mut().for_each(|(node, _)| *node = self.nodes[*node as usize]);
    }
}
