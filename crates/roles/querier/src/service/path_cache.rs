//! The querier's cache of call paths, which have no values. It holds two kinds of entry:
//!
//! - The call tries that other processes have sent (docs/design/queries.md#between-processes). Later answers then carry only the values.
//! - The paths that a comparison has matched. The next comparison of the same subject then matches only what is new.
//!
//! Both refer to call tries by their hash. So they are never outdated, and deleting profiles does not require invalidating them.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use flamelake_api::roles::ComparedPaths;
use flamelake_model::top_k::{CallTreeSet, CallTrie, CallTriesKnownToQuerier};
use flamelake_model::{TenantId, TenantLives};
use parking_lot::Mutex;

/// Each query walks through all entries. This charge keeps tiny comparisons from adding very many.
const ENTRY_BYTES: usize = 256 << 10;

/// A least-recently-used cache with a size limit in bytes.
#[derive(Debug)]
pub(super) struct PathCache {
    bytes_max: usize,
    /// Most recently used first. Each entry is paired with the tenants of its query.
    entries: Mutex<VecDeque<(Vec<TenantId>, Entry)>>,
}

#[derive(Debug)]
enum Entry {
    Received(Arc<CallTrie>),
    Compared(ComparedPaths),
}

impl Entry {
    fn as_trie(&self) -> Option<&Arc<CallTrie>> {
        if let Self::Received(trie) = self { Some(trie) } else { None }
    }

    fn has_subject(&self, subject: &str) -> bool {
        matches!(self, Self::Compared(paths) if paths.subject == subject)
    }

    fn charged_bytes(&self) -> Option<usize> {
        match self {
            Self::Received(trie) => trie.bytes_charged_if_cacheable(),
            Self::Compared(paths) => Some(paths.bytes + paths.subject.len() + ENTRY_BYTES),
        }
    }
}

impl PathCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, entries: Mutex::default() }
    }

    pub(super) fn known_tries(&self, tenants: &[TenantId]) -> CallTriesKnownToQuerier {
        let entries = self.entries.lock();
        let own = entries.iter().filter(|(own, _)| own == tenants);
        CallTriesKnownToQuerier::from_tries(own.filter_map(|(_, entry)| entry.as_trie().cloned()))
    }

    /// Caches the call tries in `trees` that were received from other processes.
    pub(super) fn insert_from(&self, tenants: &[TenantId], trees: &CallTreeSet) {
        let mut ids = HashSet::new();
        let received = trees
            .call_tries()
            .filter(|trie| trie.is_received_from_peer() && trie.bytes_charged_if_cacheable().is_some());
        let received = Vec::from_iter(received.filter(|trie| ids.insert(trie.id())).cloned().map(Entry::Received));
        if !received.is_empty() {
            self.replace(tenants, |entry| entry.as_trie().is_some_and(|known| ids.contains(&known.id())), received);
        }
    }

    pub(super) fn take_compared(&self, tenants: &[TenantId], subject: &str) -> Option<ComparedPaths> {
        let mut entries = self.entries.lock();
        let at = entries.iter().position(|(own, entry)| own == tenants && entry.has_subject(subject))?;
        if let (_, Entry::Compared(paths)) = entries.remove(at)? { Some(paths) } else { None }
    }

    /// Caches `paths` if they leave half of the cache to others. In a cluster, the next comparison needs its call tries too.
    pub(super) fn insert_compared(&self, tenants: &[TenantId], paths: ComparedPaths) {
        if paths.bytes <= self.bytes_max / 2 {
            let subject = paths.subject.clone();
            self.replace(tenants, |entry| entry.has_subject(&subject), vec![Entry::Compared(paths)]);
        }
    }

    /// Adds entries in place of their older copies, and evicts those that no longer fit.
    fn replace(&self, tenants: &[TenantId], is_copy: impl Fn(&Entry) -> bool, new: Vec<Entry>) {
        let mut entries = self.entries.lock();
        entries.retain(|(own, entry)| own != tenants || !is_copy(entry));
        new.into_iter().for_each(|entry| entries.push_front((tenants.to_vec(), entry)));
        let mut room = self.bytes_max;
        entries.retain(|(_, entry)| {
            let rest = entry.charged_bytes().and_then(|bytes| room.checked_sub(bytes));
            room = rest.unwrap_or(room);
            rest.is_some()
        });
    }

    pub(super) fn forget(&self, tenant: &TenantId) {
        self.entries.lock().retain(|(tenants, _)| !tenants.contains(tenant));
    }

    /// Returns a guard for the duration of a request. The request may cache paths after its tenant was removed and forgotten.
    pub(super) fn watch_for_removal<'a>(&'a self, lives: TenantLives, tenants: &'a [TenantId]) -> RemovalWatch<'a> {
        let removals = tenants.iter().map(|tenant| (tenant, lives.tenant_removals_since_startup(tenant))).collect();
        RemovalWatch { cache: self, lives, removals }
    }
}

/// When it is dropped, it forgets the paths of those tenants that were removed during its lifetime.
pub(super) struct RemovalWatch<'a> {
    cache: &'a PathCache,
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
        let kept = PathCache::new(2 * trie("a").bytes_charged_if_cacheable().unwrap());
        ["a", "b", "a", "c"].into_iter().for_each(|name| kept.insert_from(&shop, &answer(name, true)));
        kept.insert_from(&shop, &answer("d", false));
        assert_eq!(kept.known_tries(&shop), CallTriesKnownToQuerier::from_tries([trie("a"), trie("c")]));
        assert_eq!(kept.known_tries(&bank), CallTriesKnownToQuerier::default());
        kept.forget(&shop[0]);
        assert_eq!(kept.known_tries(&shop), CallTriesKnownToQuerier::default());
    }

    #[test]
    fn compared_paths_go_once_to_their_tenant_and_subject_and_stay_within_the_limit() {
        let [shop, bank] = ["shop", "bank"].map(|name| [TenantId::parse(name).unwrap()]);
        let kept = PathCache::new(10 * ENTRY_BYTES);
        let insert = |subject: &str, bytes| {
            kept.insert_compared(&shop, ComparedPaths { subject: subject.to_owned(), paths: Box::new(()), bytes });
        };
        let take = |tenants: &[TenantId], subject| kept.take_compared(tenants, subject).is_some();
        ["a", "b", "b", "c"].into_iter().for_each(|subject| insert(subject, 3 * ENTRY_BYTES));
        insert("large", 6 * ENTRY_BYTES);
        assert!(!take(&bank, "b"));
        assert_eq!(["a", "large", "b", "b"].map(|subject| take(&shop, subject)), [false, false, true, false]);
        kept.forget(&shop[0]);
        assert!(!take(&shop, "c"));
    }

    #[test]
    fn a_request_that_outlasts_its_tenant_leaves_no_paths() {
        let shop = [TenantId::parse("shop").unwrap()];
        let lives = TenantLives::default();
        lives.mark_tenant_removal_history_loaded();
        let kept = PathCache::new(10 * ENTRY_BYTES);
        for is_removed in [false, true] {
            let request = kept.watch_for_removal(lives.clone(), &shop);
            lives.set_life_number(&shop[0], u64::from(is_removed));
            kept.insert_from(&shop, &answer("a", true));
            drop(request);
            assert_eq!(kept.known_tries(&shop) == CallTriesKnownToQuerier::default(), is_removed);
        }
    }
}
