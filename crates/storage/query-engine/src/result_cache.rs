//! Keeps what queries have computed, for later queries (docs/design/fleet.md#the-caches).
//!
//! A key covers everything that its entry was computed from, so no entry is ever outdated. Three rules bound the memory, and let queries
//! slow down gradually when the cache is too small:
//!
//! - A call trie counts once, however many entries hold it.
//! - An entry that a query still holds is not evicted, because that would free nothing.
//! - A query evicts only what has not been used since it began. If it needs more than fits, its first entries stay and the others are
//!   refused. Plain LRU would evict each entry just before the next refresh needs it.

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

/// An entry that no query uses, such as one of a deleted block, is dropped after this time.
const IDLE_MAX: Duration = Duration::from_secs(3600);
/// The memory of an entry besides its value.
const ENTRY_BYTES: usize = 384;

/// A value that a [`ResultCache`] can keep.
pub trait Cached: Any + Send + Sync {
    /// Its memory besides [`list_tries`](Self::list_tries).
    fn own_bytes(&self) -> usize;
    /// The call tries that it holds, and may share with other values.
    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        Vec::new()
    }
}

/// A 128-bit hash of everything that a value was computed from. It means nothing in another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CacheKey(u128);

impl CacheKey {
    /// Hashes the inputs of a computation.
    pub fn of(inputs: &impl Hash) -> Self {
        let mut bytes = HashedBytes::default();
        inputs.hash(&mut bytes);
        Self(xxh3_128(&bytes.0))
    }
}

/// Collects the bytes of a value, because a [`Hasher`] itself returns only 64 bits.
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

/// The results of one role, bounded by memory. Clones share them.
#[derive(Clone, Debug)]
pub struct ResultCache(Arc<Mutex<Entries>>);

/// One query's access to a [`ResultCache`]. The default keeps nothing. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct QueryCache {
    access: Option<Access>,
    counts: Arc<SumCounts>,
}

#[derive(Clone, Debug)]
struct Access {
    cache: ResultCache,
    tenant: TenantId,
    /// The value of the use counter when the query began. The query may evict only the entries that were last used up to then.
    began: u64,
    now: Duration,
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
    /// The value of the use counter at its last use.
    used: u64,
    used_at: Duration,
}

#[derive(Default)]
struct Entries {
    by_slot: HashMap<Slot, Entry, RandomState>,
    by_use: BTreeMap<u64, Slot>,
    /// How many entries hold each call trie, by its address.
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

impl ResultCache {
    /// Creates an empty cache.
    pub fn new(bytes_max: u64) -> Self {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        Self(Arc::new(Mutex::new(Entries { bytes_max, ..Entries::default() })))
    }

    /// Begins a query at the monotonic time `now`.
    pub fn begin_query(&self, tenant: &TenantId, now: Duration) -> QueryCache {
        let mut entries = self.0.lock();
        let expired = entries.expire(now);
        let access = Access { cache: self.clone(), tenant: tenant.clone(), began: entries.uses, now };
        // Freeing large values takes time, so release the lock first.
        drop(entries);
        drop(expired);
        QueryCache { access: Some(access), counts: Arc::default() }
    }

    /// Drops all entries of a tenant.
    pub fn forget(&self, tenant: &TenantId) {
        let mut entries = self.0.lock();
        let slots = Vec::from_iter(entries.by_slot.keys().filter(|slot| slot.0 == *tenant).cloned());
        slots.iter().for_each(|slot| drop(entries.remove(slot)));
    }

    /// The memory of all entries.
    pub fn memory_bytes(&self) -> usize {
        self.0.lock().bytes
    }
}

impl QueryCache {
    /// Returns the value of this type and key.
    pub fn get<T: Cached>(&self, key: CacheKey) -> Option<Arc<T>> {
        let Access { cache, tenant, now, .. } = self.access.as_ref()?;
        let value = cache.0.lock().touch(&(tenant.clone(), TypeId::of::<T>(), key), *now)?;
        value.downcast().ok()
    }

    /// Keeps a value in place of an earlier one of the same type and key. Returns false if there is no room for it.
    pub fn insert<T: Cached>(&self, key: CacheKey, value: &Arc<T>) -> bool {
        let Some(access) = &self.access else { return false };
        let entry = Entry {
            value: Arc::<T>::clone(value),
            own_bytes: ENTRY_BYTES + value.own_bytes(),
            tries: value.list_tries(),
            used: 0,
            used_at: access.now,
        };
        access.insert((access.tenant.clone(), TypeId::of::<T>(), key), entry)
    }

    /// Whether an empty cache would keep a value of this size.
    pub fn can_hold(&self, bytes: usize) -> bool {
        self.access.as_ref().is_some_and(|access| access.cache.0.lock().can_hold(bytes))
    }

    /// Returns a handle that may also evict the entries that this query has used so far. Use it to insert a value that replaces those it
    /// was computed from.
    #[must_use]
    pub fn renew(&self) -> Self {
        let renew = |access: &Access| Access { began: access.cache.0.lock().uses, ..access.clone() };
        Self { access: self.access.as_ref().map(renew), counts: Arc::clone(&self.counts) }
    }

    /// The number of partitions whose samples this query has added up.
    pub fn computed_sums(&self) -> u64 {
        self.counts.computed.load(Ordering::Relaxed)
    }

    /// The number of partitions whose sums this query has found in the cache.
    pub fn reused_sums(&self) -> u64 {
        self.counts.reused.load(Ordering::Relaxed)
    }

    pub(crate) fn count_sum(&self, is_reused: bool) {
        let count = if is_reused { &self.counts.reused } else { &self.counts.computed };
        count.fetch_add(1, Ordering::Relaxed);
    }
}

impl Access {
    fn insert(&self, slot: Slot, entry: Entry) -> bool {
        // Freeing large values takes time, so they are dropped after the lock is released.
        let mut dropped = Vec::new();
        let mut entries = self.cache.0.lock();
        if !entries.can_hold(entry.own_bytes + entry.tries.iter().map(|trie| trie.memory_bytes()).sum::<usize>()) {
            return false;
        }
        dropped.extend(entries.remove(&slot));
        entries.add(slot.clone(), entry);
        while entries.bytes > entries.bytes_max {
            // If all entries were used since this query began, the new entry is refused instead.
            let Some(oldest) = entries.find_oldest(|entry| entry.used <= self.began) else {
                dropped.extend(entries.remove(&slot));
                return false;
            };
            dropped.extend(entries.evict(&oldest, self.now));
        }
        true
    }
}

impl Entries {
    /// A larger value would leave no room for the rest of its own query.
    fn can_hold(&self, bytes: usize) -> bool {
        bytes <= self.bytes_max / 3 * 2
    }

    fn touch(&mut self, slot: &Slot, now: Duration) -> Option<Arc<dyn Any + Send + Sync>> {
        let entry = self.by_slot.get_mut(slot)?;
        self.uses += 1;
        self.by_use.remove(&entry.used);
        self.by_use.insert(self.uses, slot.clone());
        entry.used = self.uses;
        entry.used_at = entry.used_at.max(now);
        Some(Arc::clone(&entry.value))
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

    /// Returns the least recently used entry if it passes the test.
    fn find_oldest(&self, test: impl Fn(&Entry) -> bool) -> Option<Slot> {
        let (_, slot) = self.by_use.first_key_value()?;
        test(&self.by_slot[slot]).then(|| slot.clone())
    }

    /// Removes an entry. If a query holds it, that counts as a use instead.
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
