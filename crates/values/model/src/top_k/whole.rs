//! Sends complete trees between processes as values on call tries. The querier caches the call tries, so each is sent only once
//! (docs/design/queries.md#between-processes).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{CallTrie, SourceTree, TrieId};
use crate::tree::Tree;

/// Maximum number of values that a member sends as complete trees. Sending this many costs about as much as three rounds of local top-k, so
/// the cost of a query does not jump at this threshold.
const VALUES_MAX: usize = 2 << 20;
/// Upper bounds for the encoded size of one value, and for the overhead of one tree besides its values and its call trie.
const VALUE_BYTES: usize = 16;
const TREE_BYTES: usize = 64;
/// If the querier does not have a call trie, and at most one in this many of its nodes has a value, only the paths to those nodes are sent.
const SPARSE_SHARE: usize = 256;
/// Minimum number of nodes for a call trie to be cached. Resending a smaller one is about as fast as looking it up.
const KEPT_NODES_MIN: usize = 2000;
/// Minimum size that a call trie is charged in the querier's cache. Each query lists the ids of all cached tries, so their number must stay
/// small.
const KEPT_BYTES_MIN: usize = 256 << 10;

impl CallTrie {
    /// Returns the size that the call trie is charged in a querier's cache, or `None` if it is too small to be cached.
    pub fn cache_charge_bytes(&self) -> Option<usize> {
        (self.node_count() >= KEPT_NODES_MIN).then(|| self.memory_bytes().max(KEPT_BYTES_MIN))
    }
}

/// The conditions under which a querier accepts complete trees in place of a local top-k.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WholeTrees {
    /// The maximum memory of the trees of one answer. Known call tries count too, because the querier must keep them all.
    pub bytes_max: usize,
    /// The call tries that the querier already has, and that need not be sent.
    pub known: Arc<KnownTries>,
}

/// The call tries that a querier keeps in memory until its query ends. On other cluster members, the set holds only their ids.
#[derive(Default)]
pub struct KnownTries(BTreeMap<TrieId, Option<Arc<CallTrie>>>);

impl KnownTries {
    /// Creates the set on the querier, which holds the call tries themselves.
    pub fn from_tries(tries: impl IntoIterator<Item = Arc<CallTrie>>) -> Self {
        Self(tries.into_iter().map(|trie| (trie.id(), Some(trie))).collect())
    }

    /// Creates the set on a member that answers the query, which receives only the ids.
    pub fn from_ids(ids: impl IntoIterator<Item = TrieId>) -> Self {
        Self(ids.into_iter().map(|id| (id, None)).collect())
    }

    /// Lists the ids in ascending order.
    pub fn ids(&self) -> impl Iterator<Item = TrieId> {
        self.0.keys().copied()
    }

    /// Whether the querier has this call trie. A trie whose id was never computed has never been sent by this process, so it counts as
    /// unknown.
    pub fn contains(&self, trie: &CallTrie) -> bool {
        trie.known_id().is_some_and(|id| self.0.contains_key(&id))
    }

    /// Returns the call trie with this id. Always returns `None` for a set that was created from ids alone.
    pub fn get(&self, id: TrieId) -> Option<&Arc<CallTrie>> {
        self.0.get(&id)?.as_ref()
    }
}

impl PartialEq for KnownTries {
    fn eq(&self, other: &Self) -> bool {
        self.ids().eq(other.ids())
    }
}

impl Eq for KnownTries {}

impl std::fmt::Debug for KnownTries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.ids()).finish()
    }
}

impl WholeTrees {
    /// Returns the trees to send in place of a local top-k, or `None` if they are too large. The decision uses only their sizes and visits
    /// no nodes. `merge_bytes` is the memory that the querier needs to merge them.
    pub(super) fn choose(&self, trees: &[SourceTree], merge_bytes: usize, wants_all: bool) -> Option<Vec<SourceTree>> {
        let mut bytes = merge_bytes;
        let mut values = 0;
        for tree in trees {
            let kept_bytes = tree.trie().cache_charge_bytes();
            bytes += kept_bytes.unwrap_or_else(|| tree.trie().memory_bytes());
            bytes += TREE_BYTES + tree.value_count() * VALUE_BYTES;
            // A call trie that the querier does not cache is sent with every response, so its nodes count too.
            values += tree.value_count() + if kept_bytes.is_some() { 0 } else { tree.len() };
        }
        if bytes <= self.bytes_max && (values <= VALUES_MAX || wants_all) {
            return Some(trees.iter().map(|tree| self.prepare(tree)).collect());
        }
        wants_all.then(|| Vec::from_iter(merge(trees, usize::MAX)))
    }

    /// Returns the form of a tree to send. It normally keeps its shared call trie, which the querier can reuse for later queries. A tree
    /// that uses very little of an uncached trie gets a copy of only its own paths.
    fn prepare(&self, tree: &SourceTree) -> SourceTree {
        let is_sparse = tree.is_shared() && tree.value_count() * SPARSE_SHARE <= tree.len();
        if is_sparse && !self.known.contains(tree.trie()) { tree.copy_paths() } else { tree.clone() }
    }
}

/// Merges trees by name. Returns `None` as soon as that needs more than `bytes_max`.
pub(super) fn merge(trees: &[SourceTree], bytes_max: usize) -> Option<SourceTree> {
    let mut merged = Tree::new();
    for tree in trees {
        tree.merge_into(&mut merged);
        if merged.memory_bytes() > bytes_max {
            return None;
        }
    }
    Some(SourceTree::from(&merged))
}
