//! Caches the call tries that ingesters and store-gateways in other processes have sent (docs/design/queries.md#between-processes). A call
//! trie is a tree of call paths without values. Once it is cached, later answers need to carry only the values.
//!
//! An entry is used only if an answer refers to its hash. So it is never outdated, and deleting profiles does not require invalidating it.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use flamelake_model::TenantId;
use flamelake_model::top_k::{CallTreeSet, CallTrie, CallTriesKnownToQuerier};
use parking_lot::Mutex;

/// A least-recently-used cache of call tries (trees of call paths without values) received from other processes, with a size limit in
/// bytes. It stays empty if all roles run in one process.
#[derive(Debug)]
pub(super) struct ReceivedTries {
    bytes_max: usize,
    /// The cached call tries (trees of call paths without values), most recently used first. Each is paired with the tenants of the query
    /// that received it.
    entries: Mutex<VecDeque<(Vec<TenantId>, Arc<CallTrie>)>>,
}

impl ReceivedTries {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, entries: Mutex::default() }
    }

    pub(super) fn known_tries(&self, tenants: &[TenantId]) -> CallTriesKnownToQuerier {
        let entries = self.entries.lock();
        CallTriesKnownToQuerier::from_tries(
            entries.iter().filter(|(own, _)| own == tenants).map(|(_, trie)| Arc::clone(trie)),
        )
    }

    /// Caches the call tries (trees of call paths without values) in `trees` that were received from other processes. Evicts entries that
    /// no longer fit.
    pub(super) fn insert_from(&self, tenants: &[TenantId], trees: &CallTreeSet) {
        let mut ids = HashSet::new();
        let received = trees
            .call_tries()
            .filter(|trie| trie.is_received_from_peer() && trie.bytes_charged_if_cacheable().is_some());
        let received = Vec::from_iter(received.filter(|trie| ids.insert(trie.id())));
        if received.is_empty() {
            return;
        }
        let mut entries = self.entries.lock();
        entries.retain(|(own, known)| own != tenants || !ids.contains(&known.id()));
        received.into_iter().for_each(|trie| entries.push_front((tenants.to_vec(), Arc::clone(trie))));
        let mut room = self.bytes_max;
        entries.retain(|(_, trie)| {
            let rest = trie.bytes_charged_if_cacheable().and_then(|bytes| room.checked_sub(bytes));
            room = rest.unwrap_or(room);
            rest.is_some()
        });
    }

    pub(super) fn forget(&self, tenant: &TenantId) {
        self.entries.lock().retain(|(tenants, _)| !tenants.contains(tenant));
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::top_k::DataSourceCallTree;
    use flamelake_model::tree::Tree;

    use super::*;

    fn answer(name: &str, is_received: bool) -> CallTreeSet {
        let mut tree = Tree::new();
        let mut trees = CallTreeSet::default();
        tree.add(std::iter::repeat_n(name, 2000), 1);
        let own = DataSourceCallTree::from(&tree);
        let received = Arc::new(CallTrie::decode(&own.trie().encode()).unwrap());
        trees.add(if is_received {
            DataSourceCallTree::from_self_values(received, own.node_values().collect())
        } else {
            own
        });
        trees
    }

    #[test]
    fn the_most_recently_used_tries_stay_and_only_their_tenant_names_them() {
        let [shop, bank] = ["shop", "bank"].map(|name| [TenantId::parse(name).unwrap()]);
        let trie = |name| Arc::clone(answer(name, true).call_tries().next().unwrap());
        let kept = ReceivedTries::new(2 * trie("a").bytes_charged_if_cacheable().unwrap());
        ["a", "b", "a", "c"].into_iter().for_each(|name| kept.insert_from(&shop, &answer(name, true)));
        kept.insert_from(&shop, &answer("d", false));
        assert_eq!(kept.known_tries(&shop), CallTriesKnownToQuerier::from_tries([trie("a"), trie("c")]));
        assert_eq!(kept.known_tries(&bank), CallTriesKnownToQuerier::default());
        kept.forget(&shop[0]);
        assert_eq!(kept.known_tries(&shop), CallTriesKnownToQuerier::default());
    }
}
