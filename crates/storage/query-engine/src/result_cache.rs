//! The result cache of an ingester or a store-gateway: values of many types in one [`Cache`] (docs/design/queries.md#the-caches).
//!
//! A key has all inputs of its value, so nothing ever needs to be invalidated. An intermediate result evicts only what its own query has
//! not used. A *final* result, such as the answer for four weeks, outlasts the intermediate ones. Otherwise the blocks at the ends of a
//! moving range, which are summed again for each refresh, would push it out of a small cache.

use std::any::{Any, TypeId};
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use flamelake_call_tree::top_k::CallTrie;
use flamelake_model::TenantId;
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope, SharedPart, UseTick};
use foldhash::HashMap;
use futures::lock::{Mutex as AsyncMutex, OwnedMutexGuard};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128;

/// How long an entry may stay unused before it is dropped. This removes the entries of deleted blocks, for example.
const IDLE_MAX: Duration = Duration::from_secs(3600);
/// Estimated memory overhead of one cache entry, excluding its value.
const ENTRY_BYTES: usize = 384;
/// How many times eviction skips an unused final result (one computed from many blocks) before it removes it. Each skip is called a
/// reprieve. The number exceeds the queries of one page of the web UI, so that the result survives until the page is refreshed.
const FINAL_RESULT_REPRIEVES: u32 = 32;

/// A value that can be stored in a [`SharedQueryResultCache`].
pub trait CacheableQueryResult: Any + Send + Sync {
    /// Returns the memory of the value in bytes. This excludes the call tries that it shares with other values, which
    /// [`list_tries`](Self::list_tries) returns.
    fn own_bytes(&self) -> usize;
    /// Returns the trees of call paths (call tries) that the value refers to. Several cached values may share a tree, so the cache counts
    /// its memory once, separately from the values.
    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        Vec::new()
    }
}

/// Names the key of a cached value.
pub trait Keyed: CacheableQueryResult {
    /// All inputs from which the value is computed.
    type Key: Hash;
}

impl CacheValue for dyn CacheableQueryResult {
    fn own_bytes(&self) -> usize {
        ENTRY_BYTES + CacheableQueryResult::own_bytes(self)
    }

    fn visit_shared_parts(&self, visit: &mut dyn FnMut(SharedPart)) {
        for trie in &self.list_tries() {
            visit(SharedPart::new(trie, trie.memory_bytes()));
        }
    }
}

/// A 128-bit hash that stands for a key, or for a part of one. It is valid only within one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CacheKey(u128);

impl CacheKey {
    /// Hashes the inputs of a computation.
    pub fn from_inputs(inputs: &impl Hash) -> Self {
        let mut bytes = HashedBytes::default();
        inputs.hash(&mut bytes);
        Self(xxh3_128(&bytes.0))
    }
}

/// A [`Hasher`] that records its input bytes for a 128-bit hash, because [`Hasher::finish`] returns only 64 bits.
#[derive(Default)]
struct HashedBytes(Vec<u8>);

impl Hasher for HashedBytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxh3_128(&self.0) as u64
    }
}

/// A cache of query results with a memory limit. Clones share the same entries.
#[derive(Clone, Debug)]
pub struct SharedQueryResultCache {
    entries: Arc<Mutex<Cache<Slot, dyn CacheableQueryResult>>>,
    /// The locks of the values that are being computed.
    computing: Arc<Mutex<HashMap<Slot, Weak<AsyncMutex<()>>>>>,
}

/// One query's handle to a [`SharedQueryResultCache`]. The default handle caches nothing. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct QueryCacheHandle {
    access: Option<Access>,
    counts: Arc<SumCounts>,
    is_background: bool,
}

#[derive(Clone, Debug)]
struct Access {
    cache: SharedQueryResultCache,
    tenant: TenantId,
    began: UseTick,
}

/// How often one query found the sum of a partition's samples in the cache. Lookups of other results are not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CacheLookupCounts {
    /// The number of partitions whose sum was cached.
    pub hits: u64,
    /// The number of partitions whose samples the query had to add up.
    pub misses: u64,
}

#[derive(Debug, Default)]
struct SumCounts {
    computed: AtomicU64,
    reused: AtomicU64,
}

/// The hash comes first, because it nearly always decides a comparison.
type Slot = (CacheKey, TypeId, TenantId);

impl SharedQueryResultCache {
    /// Creates an empty cache.
    pub fn new(bytes_max: u64) -> Self {
        let entries = Cache::new(usize::try_from(bytes_max).unwrap_or(usize::MAX));
        Self { entries: Arc::new(Mutex::new(entries)), computing: Arc::default() }
    }

    /// Returns the handle for a new query of `tenant`, and drops the entries that have been idle for too long.
    pub fn begin_query(&self, tenant: &TenantId, monotonic_now: Duration) -> QueryCacheHandle {
        let began = self.change(|cache| {
            cache.set_time(monotonic_now);
            cache.evict_idle(IDLE_MAX);
            cache.moment()
        });
        let access = Access { cache: self.clone(), tenant: tenant.clone(), began };
        QueryCacheHandle { access: Some(access), counts: Arc::default(), is_background: false }
    }

    /// Drops all entries of a tenant.
    pub fn forget_tenant(&self, tenant: &TenantId) {
        self.change(|cache| cache.remove_where(|(_, _, owner)| owner == tenant));
    }

    /// Returns the total memory of all entries, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.entries.lock().bytes()
    }

    /// Freeing large values takes time, so those that `change` evicts are dropped after the lock is released.
    fn change<T>(&self, change: impl FnOnce(&mut Cache<Slot, dyn CacheableQueryResult>) -> T) -> T {
        let mut cache = self.entries.lock();
        let result = change(&mut cache);
        let _evicted = cache.take_evicted();
        drop(cache);
        result
    }
}

impl QueryCacheHandle {
    /// Says whether the query is a background query. No later query has its range, so it stores none of its results.
    #[must_use]
    pub fn in_background(self, is_background: bool) -> Self {
        Self { is_background, ..self }
    }

    pub(crate) fn is_background(&self) -> bool {
        self.is_background
    }

    fn find_access_for_results(&self) -> Option<&Access> {
        self.access.as_ref().filter(|_| !self.is_background)
    }

    /// Returns the cached value for `key`, and counts that as a use.
    pub fn get<T: Keyed>(&self, key: &T::Key) -> Option<Arc<T>> {
        let access = self.access.as_ref()?;
        let slot = access.find_slot::<T>(key);
        let value: Arc<dyn Any + Send + Sync> = access.cache.entries.lock().get(&slot)?;
        value.downcast().ok()
    }

    /// Waits until no other query computes the value for `key`. Hold the result from before the lookup until the value is stored. A web page
    /// sends several queries at once, and only the first then computes what they share. A background query takes no lock.
    pub async fn lock_key<T: Keyed>(&self, key: &T::Key) -> Option<OwnedMutexGuard<()>>
    where
        T::Key: Sync,
    {
        let access = self.find_access_for_results()?;
        Some(access.find_lock(access.find_slot::<T>(key)).lock_owned().await)
    }

    /// Stores an intermediate result in place of any earlier one. Returns false if the cache has no room for it.
    pub fn try_insert<T: Keyed>(&self, key: &T::Key, value: &Arc<T>) -> bool {
        self.find_access_for_results().is_some_and(|it| it.insert(key, value, EvictionScope::UnusedSince(it.began), 0))
    }

    /// Like [`Self::try_insert`], for a value that the same query will need for its next minute too. A background query stores it only
    /// where there is free room.
    pub fn try_insert_for_next_minute<T: Keyed>(&self, key: &T::Key, value: &Arc<T>) -> bool {
        match self.is_background {
            true => self.access.as_ref().is_some_and(|access| access.insert(key, value, EvictionScope::Nothing, 0)),
            false => self.try_insert(key, value),
        }
    }

    /// Stores a final result: one that was computed from many blocks, and makes their intermediate results unnecessary. It may even evict
    /// those of its own query. Returns false if the cache has no room for it.
    pub fn try_insert_long_lived<T: Keyed>(&self, key: &T::Key, value: &Arc<T>) -> bool {
        self.find_access_for_results()
            .is_some_and(|access| access.insert(key, value, EvictionScope::Anything, FINAL_RESULT_REPRIEVES))
    }

    /// Whether a value of this size is small enough to be cached at all.
    pub(crate) fn can_hold(&self, bytes: usize) -> bool {
        self.find_access_for_results().is_some_and(|access| access.can_hold(bytes))
    }

    /// Returns how often this query found the sum of a partition in the cache, and how often it did not.
    pub fn hits_and_misses(&self) -> CacheLookupCounts {
        CacheLookupCounts {
            hits: self.counts.reused.load(Ordering::Relaxed),
            misses: self.counts.computed.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn record_sum_lookup(&self, is_reused: bool) {
        let count = if is_reused { &self.counts.reused } else { &self.counts.computed };
        count.fetch_add(1, Ordering::Relaxed);
    }
}

impl Access {
    fn find_slot<T: Keyed>(&self, key: &T::Key) -> Slot {
        (CacheKey::from_inputs(key), TypeId::of::<T>(), self.tenant.clone())
    }

    fn find_lock(&self, slot: Slot) -> Arc<AsyncMutex<()>> {
        let mut computing = self.cache.computing.lock();
        // Forget the locks that no query holds or waits for, so that the map stays small.
        computing.retain(|_, lock| lock.strong_count() > 0);
        let lock = computing.get(&slot).and_then(Weak::upgrade).unwrap_or_default();
        computing.insert(slot, Arc::downgrade(&lock));
        lock
    }

    fn insert<T: Keyed>(&self, key: &T::Key, value: &Arc<T>, evicts: EvictionScope, reprieves: u32) -> bool {
        let slot = self.find_slot::<T>(key);
        let trie_bytes: usize = value.list_tries().iter().map(|trie| trie.memory_bytes()).sum();
        self.can_hold(ENTRY_BYTES + value.own_bytes() + trie_bytes)
            && self.cache.change(|cache| cache.insert(&slot, Arc::<T>::clone(value), evicts, reprieves))
    }

    /// A value of more than two thirds of the cache would leave no room for the other results of its query.
    fn can_hold(&self, bytes: usize) -> bool {
        bytes <= self.cache.entries.lock().bytes_max() / 3 * 2
    }
}

#[cfg(test)]
mod tests;
