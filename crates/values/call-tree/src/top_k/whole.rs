//! Sends complete trees between processes. Each tree is sent as a call trie and a list of values. The querier caches the call tries, so
//! each is sent only once (docs/design/queries.md#between-processes).

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::{CallTrie, CallTrieHash, TrieSum};
use crate::tree::Tree;

/// A server sends its complete trees only if they have at most this many node values. Otherwise it sends only its heaviest nodes, which can
/// take several rounds of requests. Sending this many values costs about as much as three such rounds, so queries just below and above the
/// threshold cost about the same.
const VALUES_MAX: usize = 2 << 20;
/// An upper bound for the encoded size of one node value.
const VALUE_BYTES: usize = 16;
/// An upper bound for the overhead of sending one tree, excluding its values and its call trie.
const TREE_BYTES: usize = 64;
/// Decides when a tree counts as sparse. With 256, a tree is sparse if at most one in 256 nodes of its call trie has a value. For a sparse
/// tree, only the paths to those nodes are sent, unless the querier already has the call trie.
const SPARSE_SHARE: usize = 256;
/// Minimum number of nodes for a call trie to be cached. Resending a smaller one is about as fast as looking it up.
const KEPT_NODES_MIN: usize = 2000;
/// In the querier's cache, each call trie counts as at least this many bytes. That keeps the number of cached tries small, which matters
/// because each query sends the ids of all of them.
const KEPT_BYTES_MIN: usize = 256 << 10;

impl CallTrie {
    /// Returns the number of bytes that this call trie counts against the size limit of a querier's cache, or `None` if it is too small to
    /// be cached.
    pub fn bytes_charged_if_cacheable(&self) -> Option<usize> {
        (self.node_count() >= KEPT_NODES_MIN).then(|| self.memory_bytes().max(KEPT_BYTES_MIN))
    }
}

/// The conditions under which a server may send its complete trees to the querier, instead of only their heaviest nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct WholeSums {
    /// The maximum memory, in bytes, of the trees in one response. Call tries that the querier has cached count too, because the querier
    /// must keep them in memory during the query.
    pub bytes_max: usize,
    /// The call tries that the querier already has, and that need not be sent.
    pub known: Arc<KnownTries>,
}

/// The call tries that a querier has cached, and that other servers need not send again.
///
/// On the querier, this set keeps the call tries in memory until the query ends. On the other servers, the set holds only their ids.
#[derive(Default)]
pub struct KnownTries(BTreeMap<CallTrieHash, Option<Arc<CallTrie>>>);

impl KnownTries {
    /// Creates the set on the querier, which holds the call tries themselves.
    pub fn from_tries(tries: impl IntoIterator<Item = Arc<CallTrie>>) -> Self {
        Self(tries.into_iter().map(|trie| (trie.id(), Some(trie))).collect())
    }

    /// Creates the set on a server that answers the query. That server receives only the ids of the call tries that the querier has.
    pub fn from_hashes(ids: impl IntoIterator<Item = CallTrieHash>) -> Self {
        Self(ids.into_iter().map(|id| (id, None)).collect())
    }

    /// Lists the ids in ascending order.
    pub fn hashes(&self) -> impl Iterator<Item = CallTrieHash> {
        self.0.keys().copied()
    }

    /// Whether the querier has cached this call trie. Sending a trie computes its id, so a trie without an id has never been sent. For such
    /// a trie, this returns false and avoids the cost of hashing it.
    pub fn contains(&self, trie: &CallTrie) -> bool {
        trie.known_id().is_some_and(|id| self.0.contains_key(&id))
    }

    /// Returns the call trie with this id. Always returns `None` for a set that was created from ids alone.
    pub fn get(&self, id: CallTrieHash) -> Option<&Arc<CallTrie>> {
        self.0.get(&id)?.as_ref()
    }
}

impl PartialEq for KnownTries {
    fn eq(&self, other: &Self) -> bool {
        self.hashes().eq(other.hashes())
    }
}

impl Eq for KnownTries {}

impl Hash for KnownTries {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hashes().collect::<Vec<_>>().hash(state);
    }
}

impl std::fmt::Debug for KnownTries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.hashes()).finish()
    }
}

impl WholeSums {
    /// Returns the complete trees to send to the querier, or `None` if they are too large and only the heaviest nodes should be sent. The
    /// decision uses only the sizes of the trees. `merge_bytes` is the memory that the querier needs to merge them.
    ///
    /// `wants_all` says that the querier needs every node. Trees that are too large are then merged into one tree, which is returned.
    pub(super) fn choose(&self, trees: &[TrieSum], merge_bytes: usize, wants_all: bool) -> Option<Vec<TrieSum>> {
        let mut bytes = merge_bytes;
        let mut values = 0;
        for tree in trees {
            let kept_bytes = tree.trie().bytes_charged_if_cacheable();
            bytes += kept_bytes.unwrap_or_else(|| tree.trie().memory_bytes());
            bytes += TREE_BYTES + tree.value_count() * VALUE_BYTES;
            // Count how many items must be sent. If the querier does not cache the tree's paths (its call trie), they are sent with every
            // response, so count their nodes too.
            values += tree.value_count() + if kept_bytes.is_some() { 0 } else { tree.len() };
        }
        if bytes <= self.bytes_max && (values <= VALUES_MAX || wants_all) {
            return Some(trees.iter().map(|tree| self.prepare(tree)).collect());
        }
        wants_all.then(|| merge(trees, usize::MAX).into_iter().collect::<Vec<_>>())
    }

    /// Returns a tree in the form in which it is sent. Normally it keeps its shared call trie, which the querier can cache for later
    /// queries. If the tree uses very little of the trie and the querier lacks it, only the used paths are sent.
    fn prepare(&self, tree: &TrieSum) -> TrieSum {
        let is_sparse = tree.is_shared() && tree.value_count() * SPARSE_SHARE <= tree.len();
        if is_sparse && !self.known.contains(tree.trie()) { tree.copy_paths() } else { tree.clone() }
    }
}

/// Merges trees by name. Returns `None` as soon as that needs more than `bytes_max`.
pub(super) fn merge(trees: &[TrieSum], bytes_max: usize) -> Option<TrieSum> {
    let mut merged = Tree::new();
    for tree in trees {
        tree.merge_into(&mut merged);
        if merged.memory_bytes() > bytes_max {
            return None;
        }
    }
    Some(TrieSum::from(&merged))
}
