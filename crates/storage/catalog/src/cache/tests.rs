//! Tests which catalogs stay in the cache, and what is remembered of evicted catalogs.

use std::ops::Range;

use flamelake_block::meta::{BlockMeta, PartitionMeta, Ulid};
use flamelake_config::ByteSize;

use super::*;

fn tenant(number: usize) -> TenantId {
    TenantId::parse(&format!("t{number}")).unwrap()
}

fn block(number: u64, services: u16) -> (Ulid, Arc<BlockMeta>) {
    let partition = |part: u16| PartitionMeta {
        part,
        service_name: format!("service-{part}"),
        profile_types: vec!["process_cpu:cpu:nanoseconds:cpu:nanoseconds".to_owned()],
        min_time_ns: 0,
        max_time_ns: 0,
        series: 1,
        profiles: 1,
        samples: 1,
        native_build_ids: Vec::new(),
        origins: Vec::new(),
        tables: Default::default(),
    };
    let meta = BlockMeta {
        version: 1,
        ulid: Ulid::from_parts(number, 0),
        tenant: "t".to_owned(),
        min_time_ns: 0,
        max_time_ns: 0,
        bytes: 0,
        level: 0,
        partitions: (0..services).map(partition).collect(),
        ..BlockMeta::default()
    };
    (meta.ulid, Arc::new(meta))
}

fn state(version: u64, services: u16) -> CatalogState {
    let covered = [("ingester/log".to_owned(), version)].into();
    CatalogState { version, blocks: [block(version, services)].into(), covered, ..CatalogState::default() }
}

fn confirmed(state: CatalogState, at: Duration) -> ConfirmedState {
    ConfirmedState::listed(state, MonotonicAndWallTime { monotonic: at, unix_ns: 0 })
}

fn cache_of_tenants(cached_tenants_max: usize) -> Cache {
    Cache::new(&CatalogConfig { cached_tenants_max, ..CatalogConfig::default() })
}

fn cache_of_bytes(bytes: usize) -> Cache {
    Cache::new(&CatalogConfig { cache_bytes_max: ByteSize(bytes as u64), ..CatalogConfig::default() })
}

/// Loads each tenant twice in a row, as a round of the compactor does. Returns how many were cached at the first load.
fn visit(cache: &mut Cache, tenants: Range<usize>) -> usize {
    let mut load = |number: usize| {
        let cached = cache.get(&tenant(number));
        let is_hit = cached.is_some();
        cache.put(&tenant(number), cached.unwrap_or_else(|| confirmed(state(1, 10), Duration::ZERO)));
        is_hit
    };
    let mut hits = 0;
    for number in tenants {
        hits += usize::from(load(number));
        assert!(load(number), "the tenant that was just loaded is cached");
    }
    hits
}

#[test]
fn a_scan_of_more_tenants_than_fit_finds_nearly_all_that_fit() {
    let bytes = 1000 * state_bytes(&state(1, 10)) * 8 / 7 + 8;
    for tenants in [1010, 1500, 5000] {
        let blocks = CatalogConfig { cached_blocks_max: 1000, ..CatalogConfig::default() };
        for mut cache in [cache_of_tenants(1000), cache_of_bytes(bytes), Cache::new(&blocks)] {
            assert_eq!(visit(&mut cache, 0..tenants), 0);
            for _ in 0..3 {
                let hits = visit(&mut cache, 0..tenants);
                assert!(hits >= 950, "{hits} of {tenants}");
                assert_eq!(cache.entries.len(), 1000);
            }
        }
    }
}

#[test]
fn a_scan_leaves_the_tenants_in_use_and_a_new_set_replaces_them() {
    let mut cache = cache_of_tenants(100);
    visit(&mut cache, 0..90);
    visit(&mut cache, 1000..2000);
    assert_eq!(visit(&mut cache, 0..90), 90);
    visit(&mut cache, 100..190);
    visit(&mut cache, 100..190);
    assert_eq!(visit(&mut cache, 100..190), 90);
}

#[test]
fn idle_tenants_give_way_to_any_newcomer() {
    let mut cache = cache_of_tenants(10);
    visit(&mut cache, 0..10);
    for number in 10..20 {
        cache.put(&tenant(number), confirmed(state(1, 1), 2 * IDLE));
    }
    assert!((10..20).all(|number| cache.get(&tenant(number)).is_some()));
}

#[test]
fn a_catalog_that_grows_evicts_others_and_only_one_may_exceed_the_limit() {
    let mut cache = cache_of_bytes(1 << 20);
    visit(&mut cache, 0..100);
    assert_eq!(cache.entries.len(), 100);
    cache.put(&tenant(0), confirmed(state(2, 10_000), Duration::ZERO));
    assert_eq!(cache.entries[&tenant(0)].bytes, state_bytes(&state(2, 10_000)));
    assert!(cache.entries[&tenant(0)].bytes > 2 << 20);
    visit(&mut cache, 1..100);
    assert!(cache.get(&tenant(0)).is_some());
    let others = cache.entries.values().map(|entry| entry.bytes).sum::<usize>() - cache.entries[&tenant(0)].bytes;
    assert!((1 << 17..1 << 18).contains(&others), "{others}");
    cache.put(&tenant(100), confirmed(state(1, 10_000), Duration::ZERO));
    assert!(cache.get(&tenant(0)).is_none());
}

#[test]
fn an_evicted_catalog_leaves_its_version_and_watermarks() {
    let mut cache = cache_of_tenants(1);
    cache.put(&tenant(0), confirmed(state(7, 1), Duration::ZERO));
    visit(&mut cache, 1..3);
    // Simulate a slow load that began before version 7 existed and finishes only now.
    cache.put(&tenant(0), confirmed(state(6, 1), Duration::ZERO));
    assert!(cache.get(&tenant(0)).is_none());
    let seen = cache.last_seen(&tenant(0)).unwrap();
    assert_eq!((seen.version, seen.last_flushed_segment("ingester/log")), (7, 7));
    cache.forget(&tenant(0));
    assert_eq!(cache.last_seen(&tenant(0)), None);
}

#[test]
fn an_unstored_repair_is_never_evidence() {
    let mut cache = cache_of_tenants(1);
    let store_error = Some(CatalogError::Contention { tenant: tenant(0), attempts: 1 });
    cache.put(&tenant(0), ConfirmedState { store_error, ..confirmed(state(7, 1), Duration::ZERO) });
    assert_eq!(cache.last_seen(&tenant(0)), None);
    visit(&mut cache, 1..3);
    assert_eq!(cache.last_seen(&tenant(0)), None);
}

#[test]
fn ghosts_are_limited_too() {
    let mut cache = cache_of_bytes(1 << 20);
    visit(&mut cache, 0..5000);
    let ghosts = (0..5000).filter(|number| cache.ghosts.get(&tenant(*number)).is_some()).count();
    assert!((400..700).contains(&ghosts), "{ghosts}");
}
