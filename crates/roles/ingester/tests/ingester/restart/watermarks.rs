//! Tests races between logs and their watermarks that the simulation found. Time is paused, so delaying one request determines the order of
//! events.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::IngesterAdminApi as _;
use flamelake_catalog::Commit;
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::FakeClock;
use object_store::memory::InMemory;
use prometheus::Registry;

use crate::restart::process::{Process, logs_by, tenant};

/// Returns two handles of one bucket. On the second handle, the first `operation` on a key that contains `key_part` takes 10 seconds.
fn plain_and_slow(operation: StorageOperation, key_part: &str) -> (Bucket, Bucket) {
    let store = Arc::new(InMemory::new());
    let faults = StorageFaults::default();
    faults.inject_for_matching_keys(operation, key_part, 0, 1, StorageFault::Delay(Duration::from_secs(10)));
    let slow = Arc::new(FaultyStore::new(Arc::clone(&store) as _, faults));
    let bucket = |store| Bucket::from_store(store, RetryPolicy::single_attempt(), BucketDependencies::default());
    (bucket(store as _), bucket(slow as _))
}

async fn wait_a_second() {
    SystemClock::shared().sleep(Duration::from_secs(1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_log_that_begins_during_the_replay_is_replayed_too() {
    let (bucket, slow) = plain_and_slow(StorageOperation::List, "tenants");
    let old = Process::start(&bucket).await;
    old.push(0).await.unwrap();
    let restart = async {
        wait_a_second().await;
        let other = Process::start(&bucket).await;
        other.push(1).await.unwrap();
        other.ingester.stop().await;
    };
    let (new, ()) = tokio::join!(Process::start(&slow), restart);
    new.check(0..2).await;
}

#[tokio::test(start_paused = true)]
async fn the_watermark_of_a_log_that_begins_during_the_start_stays() {
    let (bucket, slow) = plain_and_slow(StorageOperation::List, "tenants");
    let same_name = async {
        wait_a_second().await;
        let other = Process::start(&bucket).await;
        other.push(0).await.unwrap();
        other.ingester.flush(None).await.unwrap();
        other.catalog.load(&tenant()).await.unwrap().covered.clone()
    };
    let (new, watermarks) = tokio::join!(Process::start(&slow), same_name);
    assert_eq!(watermarks.len(), 1);
    assert_eq!(new.catalog.load(&tenant()).await.unwrap().covered, watermarks);
    new.check(0..1).await;
}

#[tokio::test]
async fn rows_of_a_deleted_log_count_once_after_its_watermark_is_dropped() {
    let bucket = Bucket::in_memory();
    let folder = tempfile::tempdir().unwrap();
    let config = JournalConfig { url: format!("file://{}", folder.path().display()), ..JournalConfig::default() };
    let logs = open_log_store(&config, &bucket, SystemClock::shared(), &Registry::new()).unwrap();
    let first = Process::start_with_logs(&bucket, Arc::clone(&logs)).await;
    first.push(0).await.unwrap();
    first.ingester.stop().await;
    let second = Process::start_with_logs(&bucket, logs).await;
    second.ingester.flush(None).await.unwrap();
    let drop_logs = second.catalog.load(&tenant()).await.unwrap().covered.keys().cloned().collect();
    second.catalog.commit(&tenant(), Commit { drop_logs, ..Commit::default() }).await.unwrap();
    assert!(second.catalog.load(&tenant()).await.unwrap().covered.is_empty());
    second.check(0..1).await;
}

/// The ingester has read catalog version 1. Version 2 is lost, so only a listing of the bucket finds version 3.
#[tokio::test(start_paused = true)]
async fn a_flush_of_several_logs_notices_a_lost_commit() {
    let bucket = Bucket::in_memory();
    let old = Process::start(&bucket).await;
    old.push(0).await.unwrap();
    old.ingester.flush(None).await.unwrap();
    old.push(1).await.unwrap();
    let new = Process::start(&bucket).await;
    new.push(2).await.unwrap();
    old.ingester.flush(None).await.unwrap();
    old.push(3).await.unwrap();
    old.ingester.flush(None).await.unwrap();
    let commits = bucket.list("tenants/t/catalog/").await.unwrap();
    assert_eq!(commits.len(), 3);
    bucket.delete(&commits[1].key).await.unwrap();

    new.ingester.flush(None).await.unwrap();
    let state = new.catalog.load(&tenant()).await.unwrap();
    let profiles = state.blocks.values().flat_map(|block| &block.partitions).map(|partition| partition.profiles);
    assert_eq!(profiles.collect::<Vec<_>>(), [1; 4], "each profile is in one block of its own");
    new.check(0..4).await;
}

#[tokio::test(start_paused = true)]
async fn an_ingester_without_pushes_deletes_old_tombstones() {
    let bucket = Bucket::in_memory();
    let clock = SystemClock::shared();
    let old = Process::start(&bucket).await;
    old.push(0).await.unwrap();
    old.ingester.flush(None).await.unwrap();
    old.ingester.stop().await;
    let log = format!("log/{}/", old.catalog.load(&tenant()).await.unwrap().covered.keys().next().unwrap());

    let calendar = FakeClock::at_unix_nanos(clock.unix_nanos());
    let _idle = Process::start_with_logs(&bucket, logs_by(calendar.to_shared_clock(), &bucket)).await;
    for (days, objects) in [(29, 1), (2, 0)] {
        calendar.advance(Duration::from_secs(days * 24 * 3600));
        clock.sleep(Duration::from_secs(3660)).await;
        assert_eq!(bucket.list(&log).await.unwrap().len(), objects);
    }
}

#[tokio::test(start_paused = true)]
async fn a_segment_may_be_deleted_while_a_starting_ingester_looks_for_it() {
    let store = Arc::new(InMemory::new());
    let faults = StorageFaults::default();
    let slow = Arc::new(FaultyStore::new(Arc::clone(&store) as _, faults.clone()));
    let to_bucket = |store| Bucket::from_store(store, RetryPolicy::single_attempt(), BucketDependencies::default());
    let bucket = to_bucket(store as _);
    let old = Process::start(&bucket).await;
    for number in 0..3 {
        old.push(number).await.unwrap();
    }
    old.ingester.stop().await;
    // The rows are in a block whose commit the starting ingester does not see, and the log still has them.
    let segments = bucket.list("log/").await.unwrap();
    old.ingester.flush(None).await.unwrap();
    assert_eq!(bucket.list("log/").await.unwrap().len(), segments.len());
    let commit = bucket.list("tenants/t/catalog/").await.unwrap().remove(0).key;
    let content = bucket.get(&commit).await.unwrap();
    bucket.delete(&commit).await.unwrap();

    let key = &segments[1].key;
    faults.inject_for_matching_keys(StorageOperation::Get, key, 0, 1, StorageFault::Delay(Duration::from_secs(10)));
    let recovery_by_a_peer = async {
        wait_a_second().await;
        bucket.put(&commit, content).await.unwrap();
        bucket.delete(key).await.unwrap();
    };
    let slow = to_bucket(slow as _);
    let (new, ()) = tokio::join!(Process::start(&slow), recovery_by_a_peer);
    new.check(0..3).await;
}
