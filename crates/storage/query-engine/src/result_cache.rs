//! Caches the results of queries for reuse by later queries (docs/design/fleet.md#the-caches).
//!
//! A key is a hash of all inputs of its entry, so entries never need to be invalidated. Four rules bound the memory, and let queries slow
//! down gradually when the cache is too small:
//!
//! - The memory of a call trie is counted once, however many entries refer to it.
//! - An entry that a query is still using is not evicted, because that would not free any memory.
//! - To store an intermediate result, a query evicts only entries that have not been used since the query began. If its results do not all
//!   fit, the first ones stay and the later ones are not cached. Plain LRU would evict each entry just before the next refresh needs it.
//! - A *final* result, such as the answer for four weeks, outlasts the intermediate results of single blocks. Otherwise the blocks at the
//!   ends of a moving range, which are summed again for each refresh, would push it out of a small cache.

use std::any::{Any, TypeId};
use std::collections::{BTreeMap, HashMap};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_model::top_k::CallTrie;
use foldhash::fast::RandomState;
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
    /// Returns the memory of the value in bytes. This excludes the call tries (trees of call paths) that it shares with other values, which
    /// [`list_tries`](Self::list_tries) returns.
    fn own_bytes(&self) -> usize;
    /// Returns the trees of call paths (call tries) that the value refers to. Several cached values may share a tree, so the cache counts
    /// its memory once, separately from the values.
    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        Vec::new()
    }
}

/// A 128-bit hash of all inputs from which a cached value was computed. Keys are valid only within one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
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
pub struct SharedQueryResultCache(Arc<Mutex<Entries>>);

/// One query's handle to a [`SharedQueryResultCache`]. The default handle caches nothing. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct QueryCacheHandle {
    access: Option<Access>,
    counts: Arc<SumCounts>,
}

#[derive(Clone, Debug)]
struct Access {
    cache: SharedQueryResultCache,
    tenant: TenantId,
    /// The point at which the query began, as a value of the counter that numbers all cache accesses. To store an intermediate result, the
    /// query may evict only entries that were last used before this point.
    began: u64,
    now: Duration,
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

type Slot = (TenantId, TypeId, CacheKey);

struct Entry {
    value: Arc<dyn Any + Send + Sync>,
    own_bytes: usize,
    tries: Vec<Arc<CallTrie>>,
    /// The value of the cache's access counter when this entry was last used.
    used: u64,
    used_at: Duration,
    /// How many times eviction skips this entry while it stays unused. Each use resets `reprieves_left` to this number. It is 0 for an
    /// intermediate result.
    reprieves_per_use: u32,
    reprieves_left: u32,
}

/// How an eviction treats final results, which were computed from many blocks. `Spare` skips such an entry a limited number of times, and
/// `Evict` treats it like any other entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FinalResults {
    Spare,
    Evict,
}

#[derive(Default)]
struct Entries {
    by_slot: HashMap<Slot, Entry, RandomState>,
    by_use: BTreeMap<u64, Slot>,
    /// For each shared tree of call paths (call trie), the number of cache entries that refer to it. The key is the tree's memory address.
    holders: HashMap<usize, usize, RandomState>,
    uses: u64,
    bytes: usize,
    bytes_max: usize,
}

impl std::fmt::Debug for Entries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entries").field("count", &self.by_slot.len()).field("bytes", &self.bytes).finish()
    }
}

impl SharedQueryResultCache {
    /// Creates an empty cache.
    pub fn new(bytes_max: u64) -> Self {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        Self(Arc::new(Mutex::new(Entries { bytes_max, ..Entries::default() })))
    }

    /// Returns the cache handle for a new query of `tenant`, and drops the entries that have been idle for too long. `monotonic_now` is a
    /// monotonic time.
    pub fn begin_query(&self, tenant: &TenantId, monotonic_now: Duration) -> QueryCacheHandle {
        let mut entries = self.0.lock();
        let expired = entries.expire(monotonic_now);
        let access = Access { cache: self.clone(), tenant: tenant.clone(), began: entries.uses, now: monotonic_now };
        // Freeing large values takes time, so release the lock first.
        drop(entries);
        drop(expired);
        QueryCacheHandle { access: Some(access), counts: Arc::default() }
    }

    /// Drops all entries of a tenant.
    pub fn forget_tenant(&self, tenant: &TenantId) {
        let mut entries = self.0.lock();
        let slots = Vec::from_iter(entries.by_slot.keys().filter(|slot| slot.0 == *tenant).cloned());
        slots.iter().for_each(|slot| drop(entries.remove(slot)));
    }

    /// Returns the total memory of all entries, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.0.lock().bytes
    }
}

impl QueryCacheHandle {
    /// Returns the cached value of type `T` for `key`, and marks it as recently used.
    pub fn get<T: CacheableQueryResult>(&self, key: CacheKey) -> Option<Arc<T>> {
        let Access { cache, tenant, now, .. } = self.access.as_ref()?;
        let value = cache.0.lock().touch(&(tenant.clone(), TypeId::of::<T>(), key), *now)?;
        value.downcast().ok()
    }

    /// Stores an intermediate result, replacing any earlier value of the same type and key. Returns false if the cache has no room for it.
    pub fn try_insert<T: CacheableQueryResult>(&self, key: CacheKey, value: &Arc<T>) -> bool {
        self.insert_with_reprieves(key, value, 0)
    }

    /// Stores a final result: one that was computed from many blocks, and that makes their intermediate results unnecessary. It may even
    /// evict the intermediate results of its own query, and it stays cached much longer than they do. Returns false if the cache has no
    /// room for it.
    pub fn try_insert_long_lived<T: CacheableQueryResult>(&self, key: CacheKey, value: &Arc<T>) -> bool {
        self.insert_with_reprieves(key, value, FINAL_RESULT_REPRIEVES)
    }

    fn insert_with_reprieves<T: CacheableQueryResult>(&self, key: CacheKey, value: &Arc<T>, reprieves: u32) -> bool {
        let Some(access) = &self.access else { return false };
        let entry = Entry {
            value: Arc::<T>::clone(value),
            own_bytes: ENTRY_BYTES + value.own_bytes(),
            tries: value.list_tries(),
            used: 0,
            used_at: access.now,
            reprieves_per_use: reprieves,
            reprieves_left: reprieves,
        };
        access.insert((access.tenant.clone(), TypeId::of::<T>(), key), entry)
    }

    /// Whether a value of this size is small enough to be cached at all.
    pub(crate) fn can_hold(&self, bytes: usize) -> bool {
        self.access.as_ref().is_some_and(|access| access.cache.0.lock().can_hold(bytes))
    }

    /// Returns how often this query found the sum of a partition's samples in the cache, and how often it did not.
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
    fn insert(&self, slot: Slot, entry: Entry) -> bool {
        // Freeing large values takes time, so evicted entries are collected here and dropped after the lock is released.
        let mut dropped = Vec::new();
        let mut entries = self.cache.0.lock();
        if !entries.can_hold(entry.own_bytes + entry.tries.iter().map(|trie| trie.memory_bytes()).sum::<usize>()) {
            return false;
        }
        dropped.extend(entries.remove(&slot));
        let is_final = entry.reprieves_per_use > 0;
        entries.add(slot.clone(), entry);
        // An intermediate result may evict only entries that were last used before its query began. A final result may evict newer entries
        // too. The new entry cannot evict itself, because the caller still holds its value.
        let last_use = if is_final { entries.uses } else { self.began };
        let mut fits = entries.make_room(last_use, FinalResults::Spare, self.now, &mut dropped);
        if is_final && !fits {
            let last_use = entries.uses;
            fits = entries.make_room(last_use, FinalResults::Evict, self.now, &mut dropped);
        }
        if !fits {
            dropped.extend(entries.remove(&slot));
        }
        fits
    }
}

impl Entries {
    /// Whether a value is at most two thirds of the cache. A larger value would leave no room for the other results of the same query.
    fn can_hold(&self, bytes: usize) -> bool {
        bytes <= self.bytes_max / 3 * 2
    }

    /// Evicts the least recently used entries into `dropped` until the cache is within its memory limit. Cache accesses are numbered, and
    /// an entry is kept if its latest access has a number above `last_use`. Returns false if the cache is still too full.
    fn make_room(&mut self, last_use: u64, finals: FinalResults, now: Duration, dropped: &mut Vec<Entry>) -> bool {
        while self.bytes > self.bytes_max {
            let Some(oldest) = self.find_oldest(|entry| entry.used <= last_use) else { return false };
            let is_spared = finals == FinalResults::Spare && self.grant_reprieve(&oldest);
            if !is_spared {
                dropped.extend(self.evict(&oldest, now));
            }
        }
        true
    }

    /// Saves an entry from eviction for now, by moving it to the end of the eviction order. This decrements its `reprieves_left`. Returns
    /// false, and leaves the entry in place, if that counter is already 0.
    fn grant_reprieve(&mut self, slot: &Slot) -> bool {
        let Some(entry) = self.by_slot.get_mut(slot).filter(|entry| entry.reprieves_left > 0) else { return false };
        entry.reprieves_left -= 1;
        self.move_to_end(slot);
        true
    }

    fn touch(&mut self, slot: &Slot, now: Duration) -> Option<Arc<dyn Any + Send + Sync>> {
        let entry = self.move_to_end(slot)?;
        entry.used_at = entry.used_at.max(now);
        entry.reprieves_left = entry.reprieves_per_use;
        Some(Arc::clone(&entry.value))
    }

    fn move_to_end(&mut self, slot: &Slot) -> Option<&mut Entry> {
        let entry = self.by_slot.get_mut(slot)?;
        self.uses += 1;
        self.by_use.remove(&entry.used);
        self.by_use.insert(self.uses, slot.clone());
        entry.used = self.uses;
        Some(entry)
    }

    fn add(&mut self, slot: Slot, entry: Entry) {
        self.bytes += entry.own_bytes;
        for trie in &entry.tries {
            let holders = self.holders.entry(Arc::as_ptr(trie).addr()).or_default();
            *holders += 1;
            if *holders == 1 {
                self.bytes += trie.memory_bytes();
            }
        }
        self.uses += 1;
        self.by_use.insert(self.uses, slot.clone());
        self.by_slot.insert(slot, Entry { used: self.uses, ..entry });
    }

    fn remove(&mut self, slot: &Slot) -> Option<Entry> {
        let entry = self.by_slot.remove(slot)?;
        self.by_use.remove(&entry.used);
        self.bytes -= entry.own_bytes;
        for trie in &entry.tries {
            let address = Arc::as_ptr(trie).addr();
            match self.holders.get_mut(&address) {
                Some(holders) if *holders > 1 => *holders -= 1,
                _ => {
                    self.holders.remove(&address);
                    self.bytes -= trie.memory_bytes();
                }
            }
        }
        Some(entry)
    }

    /// Returns the key of the least recently used cache entry. Returns `None` if the cache is empty, or if that entry does not satisfy
    /// `test`.
    fn find_oldest(&self, test: impl Fn(&Entry) -> bool) -> Option<Slot> {
        let (_, slot) = self.by_use.first_key_value()?;
        test(&self.by_slot[slot]).then(|| slot.clone())
    }

    /// Removes an entry, unless a query is still using its value. In that case, the entry is marked as recently used.
    fn evict(&mut self, slot: &Slot, now: Duration) -> Option<Entry> {
        if Arc::strong_count(&self.by_slot.get(slot)?.value) == 1 {
            return self.remove(slot);
        }
        self.touch(slot, now);
        None
    }

    fn expire(&mut self, now: Duration) -> Vec<Entry> {
        let mut expired = Vec::new();
        while let Some(idle) = self.find_oldest(|entry| now.saturating_sub(entry.used_at) > IDLE_MAX) {
            expired.extend(self.evict(&idle, now));
        }
        expired
    }
}

#[cfg(test)]
mod tests;
