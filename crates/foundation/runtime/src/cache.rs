//! A cache with a budget of bytes, which gets gradually slower when it is too small (docs/design/queries.md#the-rules-of-a-cache).
//!
//! - A part that several values share is counted once.
//! - A value that a query still holds is not evicted, because that would free no memory.
//! - An insertion says [what it may evict](EvictionScope). A query that spares what it has used itself finds the same part of its values on each
//!   refresh. Plain LRU would evict each of them just before it is needed again.
//! - A value can have *reprieves*. Eviction skips it that many times while it stays unused.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

/// A value that knows its memory. The sizes must not change while it is in a cache.
pub trait CacheValue {
    /// The bytes that it shares with no other value, including those of its entry in the cache.
    fn own_bytes(&self) -> usize;

    /// Calls `visit` for each part that it may share with other values.
    fn visit_shared_parts(&self, _visit: &mut dyn FnMut(SharedPart)) {}
}

/// An allocation to which several values may refer.
#[derive(Clone, Copy, Debug)]
pub struct SharedPart {
    address: usize,
    bytes: usize,
}

impl SharedPart {
    /// Describes `part`, which takes `bytes`.
    pub fn new<T>(part: &Arc<T>, bytes: usize) -> Self {
        Self { address: Arc::as_ptr(part).addr(), bytes }
    }
}

/// A place in the order of a cache's uses.
#[derive(Clone, Copy, Debug)]
pub struct UseTick(u64);

/// Which values an insertion may evict. The least recently used go first.
#[derive(Clone, Copy, Debug)]
pub enum EvictionScope {
    /// None.
    Nothing,
    /// Those that were not used after this moment, such as the start of a query.
    UnusedSince(UseTick),
    /// Those that were not used for this long.
    IdleFor(Duration),
    /// Any. Those with reprieves go only if nothing else helps.
    Anything,
}

/// The cache. Its owner puts it behind a lock.
pub struct Cache<K, V: ?Sized> {
    entries: BTreeMap<K, Entry<V>>,
    by_use: BTreeMap<u64, K>,
    shared_parts: HashMap<usize, Holders>,
    /// Freeing a large value takes time, so the owner can do that after it has released its lock.
    evicted: Vec<Arc<V>>,
    uses: u64,
    now: Duration,
    bytes: usize,
    bytes_max: usize,
}

struct Entry<V: ?Sized> {
    value: Arc<V>,
    own_bytes: usize,
    /// The number of its last use or reprieve.
    used: u64,
    used_at: Duration,
    reprieves_per_use: u32,
    reprieves_left: u32,
}

struct Holders {
    count: usize,
    bytes: usize,
}

impl<K, V: ?Sized> std::fmt::Debug for Cache<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cache").field("count", &self.entries.len()).field("bytes", &self.bytes).finish()
    }
}

impl<K: Ord + Clone, V: CacheValue + ?Sized> Cache<K, V> {
    /// Creates an empty cache.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            by_use: BTreeMap::new(),
            shared_parts: HashMap::new(),
            evicted: Vec::new(),
            uses: 0,
            now: Duration::ZERO,
            bytes: 0,
            bytes_max,
        }
    }

    /// The memory of all values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The budget.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Returns the moment before all later uses.
    pub fn moment(&self) -> UseTick {
        UseTick(self.uses)
    }

    /// Tells the cache the monotonic time, by which it knows idle values.
    pub fn set_time(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    /// Returns a value, and counts that as a use.
    pub fn get(&mut self, key: &K) -> Option<Arc<V>> {
        let now = self.now;
        let entry = self.move_to_end(key)?;
        entry.used_at = now;
        entry.reprieves_left = entry.reprieves_per_use;
        Some(Arc::clone(&entry.value))
    }

    /// Removes a value, and returns it.
    pub fn take(&mut self, key: &K) -> Option<Arc<V>> {
        self.entries.contains_key(key).then(|| self.remove(key))?;
        self.evicted.pop()
    }

    /// Lists the values whose keys are in a range. That does not count as a use.
    pub fn peek_range(&self, keys: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.entries.range(keys).map(|(key, entry)| (key, &*entry.value))
    }

    /// Stores a value in place of any other with its key. Returns false if there is no room for it.
    pub fn insert(&mut self, key: &K, value: Arc<V>, evicts: EvictionScope, reprieves: u32) -> bool {
        self.remove(key);
        // The reference that stays here keeps the new value from evicting itself.
        self.add(key, Arc::clone(&value), reprieves);
        let fits = self.shrink_to(self.bytes_max, evicts);
        if !fits {
            self.remove(key);
        }
        drop(value);
        fits
    }

    /// Evicts values until `bytes` more would fit, or until only those are left that a query holds.
    pub fn make_room(&mut self, bytes: usize) {
        self.shrink_to(self.bytes_max.saturating_sub(bytes), EvictionScope::Anything);
    }

    /// Evicts the values that were not used for this long.
    pub fn evict_idle(&mut self, idle: Duration) {
        self.evict_down_to(0, EvictionScope::IdleFor(idle), Reprieves::Ignore);
    }

    /// Removes values, even those that a query holds.
    pub fn remove_where(&mut self, is_removed: impl Fn(&K) -> bool) {
        for key in self.entries.keys().filter(|key| is_removed(key)).cloned().collect::<Vec<_>>() {
            self.remove(&key);
        }
    }

    /// Hands over the values that have left the cache. The owner calls this after each change.
    pub fn take_evicted(&mut self) -> Vec<Arc<V>> {
        std::mem::take(&mut self.evicted)
    }

    fn shrink_to(&mut self, bytes: usize, evicts: EvictionScope) -> bool {
        self.evict_down_to(bytes, evicts, Reprieves::Grant)
            || (matches!(evicts, EvictionScope::Anything) && self.evict_down_to(bytes, evicts, Reprieves::Ignore))
    }

    /// Looks at each value at most once, from the least recently used on. Returns whether at most `bytes` are left.
    fn evict_down_to(&mut self, bytes: usize, evicts: EvictionScope, reprieves: Reprieves) -> bool {
        let began = self.uses;
        while self.bytes > bytes {
            let Some((&used, key)) = self.by_use.first_key_value().filter(|(used, _)| **used <= began) else {
                return false;
            };
            let key = key.clone();
            let Some(entry) = self.entries.get_mut(&key) else { return false };
            let may_go = match evicts {
                EvictionScope::Nothing => false,
                EvictionScope::UnusedSince(UseTick(moment)) => used <= moment,
                EvictionScope::IdleFor(idle) => self.now.saturating_sub(entry.used_at) > idle,
                EvictionScope::Anything => true,
            };
            if !may_go {
                return false;
            } else if reprieves == Reprieves::Grant && entry.reprieves_left > 0 {
                entry.reprieves_left -= 1;
                self.move_to_end(&key);
            } else if Arc::strong_count(&entry.value) > 1 {
                self.get(&key);
            } else {
                self.remove(&key);
            }
        }
        true
    }

    fn move_to_end(&mut self, key: &K) -> Option<&mut Entry<V>> {
        let entry = self.entries.get_mut(key)?;
        let key = self.by_use.remove(&entry.used)?;
        self.uses += 1;
        self.by_use.insert(self.uses, key);
        entry.used = self.uses;
        Some(entry)
    }

    fn add(&mut self, key: &K, value: Arc<V>, reprieves: u32) {
        let own_bytes = value.own_bytes();
        self.bytes += own_bytes;
        value.visit_shared_parts(&mut |SharedPart { address, bytes }| {
            let holders = self.shared_parts.entry(address).or_insert(Holders { count: 0, bytes });
            self.bytes += if holders.count == 0 { bytes } else { 0 };
            holders.count += 1;
        });
        self.uses += 1;
        self.by_use.insert(self.uses, key.clone());
        let entry = Entry {
            value,
            own_bytes,
            used: self.uses,
            used_at: self.now,
            reprieves_per_use: reprieves,
            reprieves_left: reprieves,
        };
        self.entries.insert(key.clone(), entry);
    }

    fn remove(&mut self, key: &K) {
        let Some(entry) = self.entries.remove(key) else { return };
        self.by_use.remove(&entry.used);
        self.bytes -= entry.own_bytes;
        entry.value.visit_shared_parts(&mut |part| {
            let Some(holders) = self.shared_parts.get_mut(&part.address) else { return };
            holders.count -= 1;
            if holders.count == 0 {
                self.bytes -= holders.bytes;
                self.shared_parts.remove(&part.address);
            }
        });
        self.evicted.push(entry.value);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reprieves {
    Grant,
    Ignore,
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Takes one byte, and shares ten with each part.
    struct Value(Vec<Arc<u8>>);

    impl CacheValue for Value {
        fn own_bytes(&self) -> usize {
            1
        }

        fn visit_shared_parts(&self, visit: &mut dyn FnMut(SharedPart)) {
            for part in &self.0 {
                visit(SharedPart::new(part, 10));
            }
        }
    }

    fn insert(cache: &mut Cache<char, Value>, key: char, evicts: EvictionScope) -> bool {
        cache.insert(&key, Arc::new(Value(Vec::new())), evicts, 0)
    }

    fn keys(cache: &Cache<char, Value>) -> String {
        cache.peek_range(..).map(|(key, _)| key).collect()
    }

    #[test]
    fn an_insertion_evicts_only_what_it_may() {
        let mut cache = Cache::new(2);
        insert(&mut cache, 'a', EvictionScope::Nothing);
        let moment = cache.moment();
        insert(&mut cache, 'b', EvictionScope::Nothing);
        assert!(!insert(&mut cache, 'c', EvictionScope::Nothing));
        assert_eq!(['c', 'd'].map(|key| insert(&mut cache, key, EvictionScope::UnusedSince(moment))), [true, false]);
        assert!(!insert(&mut cache, 'd', EvictionScope::IdleFor(MINUTE)));
        cache.set_time(2 * MINUTE);
        cache.get(&'b');
        assert_eq!(['d', 'e'].map(|key| insert(&mut cache, key, EvictionScope::IdleFor(MINUTE))), [true, false]);
        assert_eq!(keys(&cache), "bd");
        let _held = cache.get(&'b');
        assert!(insert(&mut cache, 'e', EvictionScope::Anything) && insert(&mut cache, 'f', EvictionScope::Anything));
        assert_eq!((keys(&cache), cache.bytes()), ("bf".to_owned(), 2));
    }

    #[test]
    fn a_shared_part_counts_once_until_its_last_holder_leaves() {
        let mut cache = Cache::new(100);
        let part = Arc::new(0);
        for key in ['a', 'b', 'b'] {
            cache.insert(&key, Arc::new(Value(vec![Arc::clone(&part)])), EvictionScope::Nothing, 0);
        }
        let mut sizes = vec![cache.bytes()];
        for key in ['a', 'b'] {
            cache.remove_where(|other| *other == key);
            sizes.push(cache.bytes());
        }
        assert_eq!(sizes, [12, 11, 0]);
        assert_eq!(cache.take_evicted().len(), 3);
    }
}
