//! The tries that other processes have sent (docs/design/queries.md#between-processes). Their later answers then carry only the values.
//!
//! A trie is known by the hash of its content, so it is never outdated.

use std::sync::Arc;

use flamelake_call_tree::top_k::{CallTrie, CallTrieHash, KnownTries, SumSet};
use flamelake_model::{TenantId, TenantLives};
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope};
use parking_lot::Mutex;

/// The tenants of the query that received a trie, and the trie's hash.
type Key = (Arc<[TenantId]>, CallTrieHash);

/// Each query holds all tries of its tenants. It does not hold this wrapper, which can therefore still be evicted.
struct ReceivedTrie {
    trie: Arc<CallTrie>,
    bytes: usize,
}

impl CacheValue for ReceivedTrie {
    fn own_bytes(&self) -> usize {
        self.bytes
    }
}

#[derive(Debug)]
pub(crate) struct TrieCache(Mutex<Cache<Key, ReceivedTrie>>);

impl TrieCache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Cache::new(bytes_max)))
    }

    pub(crate) fn known_tries(&self, tenants: &[TenantId]) -> KnownTries {
        let key = |byte| (Arc::from(tenants), CallTrieHash([byte; 16]));
        let cache = self.0.lock();
        KnownTries::from_tries(cache.peek_range(key(0)..=key(u8::MAX)).map(|(_, received)| Arc::clone(&received.trie)))
    }

    /// Caches the tries of `sums` that came from other processes.
    pub(crate) fn insert_from(&self, tenants: &[TenantId], sums: &SumSet) {
        let tenants = Arc::<[TenantId]>::from(tenants);
        let received = sums.call_tries().filter(|trie| trie.is_received_from_peer());
        let mut cache = self.0.lock();
        let began = cache.moment();
        // Those that are cached already are used first, so that the new ones do not evict them.
        let new: Vec<_> = received.filter(|trie| cache.get(&(Arc::clone(&tenants), trie.id())).is_none()).collect();
        for trie in new {
            let Some(bytes) = trie.bytes_charged_if_cacheable() else { continue };
            let received = Arc::new(ReceivedTrie { trie: Arc::clone(trie), bytes });
            cache.insert(&(Arc::clone(&tenants), trie.id()), received, EvictionScope::UnusedSince(began), 0);
        }
        cache.take_evicted();
    }

    pub(crate) fn forget(&self, tenant: &TenantId) {
        let mut cache = self.0.lock();
        cache.remove_where(|(tenants, _)| tenants.contains(tenant));
        cache.take_evicted();
    }

    /// Returns a guard for the duration of a request. The request may cache tries after its tenant was removed and forgotten.
    pub(crate) fn watch_for_removal<'a>(&'a self, lives: TenantLives, tenants: &'a [TenantId]) -> RemovalWatch<'a> {
        let removals = tenants.iter().map(|tenant| (tenant, lives.tenant_removals_since_startup(tenant))).collect();
        RemovalWatch { cache: self, lives, removals }
    }
}

/// When it is dropped, it forgets the tries of those tenants that were removed during its lifetime.
pub(crate) struct RemovalWatch<'a> {
    cache: &'a TrieCache,
    lives: TenantLives,
    /// How often each tenant had been removed at the start.
    removals: Vec<(&'a TenantId, u64)>,
}

impl Drop for RemovalWatch<'_> {
    fn drop(&mut self) {
        for (tenant, removals) in &self.removals {
            if self.lives.tenant_removals_since_startup(tenant) != *removals {
                self.cache.forget(tenant);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use flamelake_call_tree::top_k::TrieSum;
    use flamelake_call_tree::tree::Tree;

    use super::*;

    fn answer(name: &str, is_received: bool) -> SumSet {
        let mut tree = Tree::new();
        let mut trees = SumSet::default();
        tree.add(std::iter::repeat_n(name, 2000), 1);
        let own = TrieSum::from(&tree);
        let received = Arc::new(CallTrie::decode(&own.trie().encode()).unwrap());
        trees.add(if is_received { TrieSum::from_self_values(received, own.node_values().collect()) } else { own });
        trees
    }

    #[test]
    fn the_most_recently_used_tries_stay_and_only_their_tenant_names_them() {
        let [shop, bank] = ["shop", "bank"].map(|name| [TenantId::parse(name).unwrap()]);
        let trie = |name| Arc::clone(answer(name, true).call_tries().next().unwrap());
        let kept = TrieCache::new(2 * trie("a").bytes_charged_if_cacheable().unwrap());
        for name in ["a", "b", "a", "c"] {
            kept.insert_from(&shop, &answer(name, true));
        }
        kept.insert_from(&shop, &answer("d", false));
        assert_eq!(kept.known_tries(&shop), KnownTries::from_tries([trie("a"), trie("c")]));
        assert_eq!(kept.known_tries(&bank), KnownTries::default());
        kept.forget(&shop[0]);
        assert_eq!(kept.known_tries(&shop), KnownTries::default());
    }

    #[test]
    fn a_request_that_outlasts_its_tenant_leaves_no_tries() {
        let shop = [TenantId::parse("shop").unwrap()];
        let lives = TenantLives::default();
        lives.mark_tenant_removal_history_loaded();
        let kept = TrieCache::new(usize::MAX);
        for is_removed in [false, true] {
            let request = kept.watch_for_removal(lives.clone(), &shop);
            lives.set_life_number(&shop[0], u64::from(is_removed));
            kept.insert_from(&shop, &answer("a", true));
            drop(request);
            assert_eq!(kept.known_tries(&shop) == KnownTries::default(), is_removed);
        }
    }
}
