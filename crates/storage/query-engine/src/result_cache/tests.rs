//! Tests the rules by which results are kept and evicted.

use flamelake_call_tree::top_k::TrieSum;
use flamelake_call_tree::tree::Tree;

use super::*;

const VALUE_BYTES: usize = 1000;

struct Value(Vec<Arc<CallTrie>>);

impl Keyed for Value {
    type Key = CacheKey;
}

impl CacheableQueryResult for Value {
    fn own_bytes(&self) -> usize {
        VALUE_BYTES - ENTRY_BYTES
    }

    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        self.0.clone()
    }
}

fn begin(cache: &SharedQueryResultCache, tenant: &str) -> QueryCacheHandle {
    cache.begin_query(&TenantId::parse(tenant).unwrap(), Duration::ZERO)
}

/// Simulates a query that looks up each key and inserts the missing values. Returns the number of cache hits.
fn count_hits(cache: &SharedQueryResultCache, keys: std::ops::Range<u32>) -> usize {
    let query = begin(cache, "shop");
    let mut hits = 0;
    for key in keys.map(|key| CacheKey::from_inputs(&key)) {
        if query.get::<Value>(&key).is_some() {
            hits += 1;
        } else {
            query.try_insert(&key, &Arc::new(Value(Vec::new())));
        }
    }
    hits
}

#[test]
fn a_query_that_needs_more_than_fits_finds_as_much_as_fits() {
    for (room, hits) in [(100, 100), (99, 99), (50, 50), (25, 25)] {
        let cache = SharedQueryResultCache::new(room * VALUE_BYTES as u64);
        assert_eq!([0, 1, 2].map(|_| count_hits(&cache, 0..100)), [0, hits, hits]);
        assert_eq!(cache.memory_bytes(), hits * VALUE_BYTES);
    }
}

#[test]
fn a_background_query_stores_only_what_it_needs_again_and_evicts_nothing() {
    let cache = SharedQueryResultCache::new(10 * VALUE_BYTES as u64);
    count_hits(&cache, 0..9);
    let background = begin(&cache, "shop").in_background(true);
    let value = || Arc::new(Value(Vec::new()));
    let [first, second] = [20, 21].map(|key: u32| CacheKey::from_inputs(&key));
    assert!(!background.try_insert(&first, &value()) && !background.try_insert_long_lived(&first, &value()));
    assert_eq!([first, second].map(|key| background.try_insert_for_next_minute(&key, &value())), [true, false]);
    assert_eq!(count_hits(&cache, 0..9), 9);
}

#[test]
fn a_later_query_replaces_the_least_recently_used_values() {
    let cache = SharedQueryResultCache::new(10 * VALUE_BYTES as u64);
    let hits = [0..10, 0..3, 20..27, 20..27, 0..3, 3..4].map(|keys| count_hits(&cache, keys));
    assert_eq!(hits, [0, 3, 0, 7, 3, 0]);
}

#[test]
fn a_final_result_outlasts_intermediate_results_but_not_for_ever() {
    let key = CacheKey::from_inputs(&"four weeks");
    for (queries, is_kept) in [(FINAL_RESULT_REPRIEVES, true), (FINAL_RESULT_REPRIEVES + 1, false)] {
        let cache = SharedQueryResultCache::new(3 * VALUE_BYTES as u64);
        assert!(begin(&cache, "shop").try_insert_long_lived(&key, &Arc::new(Value(Vec::new()))));
        for query in 0..queries {
            count_hits(&cache, 10 * query..10 * query + 10);
        }
        assert_eq!(begin(&cache, "shop").get::<Value>(&key).is_some(), is_kept, "after {queries} queries");
    }
}

#[test]
fn a_final_result_evicts_intermediate_results_first_and_then_the_oldest_final_one() {
    let cache = SharedQueryResultCache::new(2 * VALUE_BYTES as u64);
    let query = begin(&cache, "shop");
    let keys = [0_u32, 1, 2, 3].map(|key| CacheKey::from_inputs(&key));
    let list_kept = || keys.map(|key| query.get::<Value>(&key).is_some());
    assert!(query.try_insert_long_lived(&keys[0], &Arc::new(Value(Vec::new()))));
    assert!(query.try_insert(&keys[1], &Arc::new(Value(Vec::new()))));
    assert!(query.try_insert_long_lived(&keys[2], &Arc::new(Value(Vec::new()))));
    assert_eq!(list_kept(), [true, false, true, false]);
    assert!(query.try_insert_long_lived(&keys[3], &Arc::new(Value(Vec::new()))));
    assert_eq!(list_kept(), [false, false, true, true]);
}

#[test]
fn a_value_that_a_query_holds_is_not_evicted() {
    let cache = SharedQueryResultCache::new(2 * VALUE_BYTES as u64);
    count_hits(&cache, 0..2);
    let held = begin(&cache, "shop").get::<Value>(&CacheKey::from_inputs(&0_u32));
    assert_eq!([10..20, 10..20, 0..1].map(|keys| count_hits(&cache, keys)), [0, 1, 1]);
    drop(held);
    assert_eq!([30..32, 30..32].map(|keys| count_hits(&cache, keys)), [0, 2]);
}

#[test]
fn a_call_trie_counts_once_and_as_long_as_a_value_holds_it() {
    let mut tree = Tree::new();
    tree.add(["main", "work"], 1);
    let trie = Arc::clone(TrieSum::from(&tree).trie());
    let cache = SharedQueryResultCache::new(1 << 20);
    let query = begin(&cache, "shop");
    let insert = |key: u32, tries| assert!(query.try_insert(&CacheKey::from_inputs(&key), &Arc::new(Value(tries))));
    for key in 0..2 {
        insert(key, vec![Arc::clone(&trie)]);
    }
    assert_eq!(cache.memory_bytes(), 2 * VALUE_BYTES + trie.memory_bytes());
    insert(0, Vec::new());
    assert_eq!(cache.memory_bytes(), 2 * VALUE_BYTES + trie.memory_bytes());
    insert(1, Vec::new());
    assert_eq!(cache.memory_bytes(), 2 * VALUE_BYTES);
}

#[test]
fn values_belong_to_their_tenant_and_leave_with_it_or_after_an_idle_hour() {
    let cache = SharedQueryResultCache::new(1 << 20);
    let key = CacheKey::from_inputs(&0_u32);
    count_hits(&cache, 0..3);
    assert!(begin(&cache, "bank").get::<Value>(&key).is_none());
    assert!(begin(&cache, "bank").try_insert(&key, &Arc::new(Value(Vec::new()))));
    let shop = TenantId::parse("shop").unwrap();
    cache.forget_tenant(&shop);
    assert_eq!(cache.memory_bytes(), VALUE_BYTES);
    cache.begin_query(&shop, IDLE_MAX);
    assert_eq!(cache.memory_bytes(), VALUE_BYTES);
    cache.begin_query(&shop, IDLE_MAX + Duration::from_secs(1));
    assert_eq!(cache.memory_bytes(), 0);
}
