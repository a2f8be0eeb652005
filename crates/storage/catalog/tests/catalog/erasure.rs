//! Simulates the erasure of a tenant beside tasks that keep reading its catalog. The requests take random times on a paused clock.

use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_config::{Limits, LimitsSource as _, TenantLimits};
use flamelake_model::TenantId;
use flamelake_object_storage::faulty::{FaultyStore, StorageFaults};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::{seed_for_test, test_iteration_count};
use object_store::memory::InMemory;
use prometheus::Registry;

use crate::commits::flushed;

/// Erases the tenant in the steps of `admin/src/removal.rs`, and uses its name again.
async fn play(seed: u64) {
    let faults = StorageFaults::parse("any * delay:40ms chance:15; any * delay:3ms chance:60", seed).unwrap();
    let store = Arc::new(FaultyStore::new(Arc::new(InMemory::new()), faults));
    let bucket = Bucket::from_store(store, RetryPolicy::single_attempt(), BucketDependencies::default());
    let limits = Arc::new(TenantLimits::open(Limits::default(), None).unwrap());
    let lives = limits.lives();
    lives.mark_tenant_removal_history_loaded();
    let config = CatalogConfig { checkpoint_every: 4, ..CatalogConfig::default() };
    let catalog =
        CatalogStore::new(bucket.clone(), SystemClock::shared(), config, &Registry::new()).with_limits(limits);
    let tenant = TenantId::parse("t").unwrap();
    for segment in 0..6 {
        flushed(&catalog, segment, segment + 1).await;
    }

    let read = async || {
        for _ in 0..20 {
            catalog.load_and_detect_lost_commits(&tenant).await.unwrap();
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let erase = async {
        lives.set_being_erased(&tenant, true);
        let objects = bucket.list("tenants/t/").await.unwrap();
        catalog.clear_in_memory_tenant_state(&tenant);
        for object in objects {
            bucket.delete(&object.key).await.unwrap();
        }
        lives.set_life_number(&tenant, 1);
        lives.set_being_erased(&tenant, false);
    };
    tokio::join!(read(), read(), erase);
    assert_eq!(catalog.load_and_detect_lost_commits(&tenant).await.unwrap().version, 0, "seed {seed}");
    assert_eq!(bucket.list("tenants/t/").await.unwrap(), [], "seed {seed}: a repair has written a catalog");
    assert_eq!(flushed(&catalog, 0, 1).await.version, 1, "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn an_erased_catalog_is_never_taken_for_a_damaged_one() {
    let first = seed_for_test("erasure");
    for seed in first..first + test_iteration_count(30, 2000) {
        play(seed).await;
    }
}
