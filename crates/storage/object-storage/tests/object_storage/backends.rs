//! Runs the conformance suite on the local backends, and tests the bucket's guarantees under injected faults.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_model::{ErrorCode, HasErrorCode};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{
    Bucket, BucketDependencies, PutOutcome, RetryPolicy, StorageConfig, StorageError, suite,
};
use object_store::memory::InMemory;

#[tokio::test]
async fn memory_passes_the_suite() {
    suite::run_conformance_suite(&Bucket::in_memory()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_passes_the_suite() {
    let dir = tempfile::tempdir().unwrap();
    suite::run_conformance_suite(&Bucket::open_filesystem(dir.path(), "", BucketDependencies::default()).unwrap())
        .await;
}

#[tokio::test]
async fn a_prefix_is_invisible() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = StorageConfig { prefix: "/deep/er/".to_owned(), ..StorageConfig::default() };
    config.filesystem.dir = dir.path().join("new").display().to_string();
    let bucket = Bucket::open(&config, BucketDependencies::default()).unwrap();
    suite::run_conformance_suite(&bucket).await;
    assert!(dir.path().join("new/deep/er/a/one").exists());
}

fn faulty(policy: RetryPolicy) -> (Bucket, StorageFaults) {
    let faults = StorageFaults::default();
    let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
    (Bucket::from_store(Arc::new(store), policy, BucketDependencies::default()), faults)
}

fn quick(attempts_max: u32) -> RetryPolicy {
    let backoff = Duration::from_millis(1);
    RetryPolicy {
        attempts_max,
        backoff,
        backoff_max: backoff,
        attempt_timeout: Duration::from_millis(50),
        ..RetryPolicy::default()
    }
}

#[tokio::test]
async fn transient_faults_are_retried_and_bounded() {
    let (bucket, faults) = faulty(quick(3));
    faults.inject_into_next_requests(StorageOperation::Put, 2, StorageFault::Fail);
    bucket.put("a", Bytes::from_static(b"x")).await.unwrap();
    faults.inject_into_next_requests(StorageOperation::Get, 3, StorageFault::Fail);
    let error = bucket.get("a").await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Unavailable);
    assert_eq!(bucket.get("a").await.unwrap(), "x");
}

#[tokio::test]
async fn a_lost_answer_shows_as_already_exists() {
    let (bucket, faults) = faulty(quick(3));
    faults.inject_into_next_requests(StorageOperation::Create, 1, StorageFault::LoseAnswer);
    assert_eq!(bucket.put_if_absent("a", Bytes::from_static(b"x")).await.unwrap(), PutOutcome::AlreadyExists);
    assert_eq!(bucket.get("a").await.unwrap(), "x");
}

#[tokio::test]
async fn a_hanging_store_times_out() {
    let (bucket, faults) = faulty(quick(1));
    faults.inject_into_next_requests(StorageOperation::Get, 1, StorageFault::Hang);
    assert!(matches!(bucket.get("a").await, Err(StorageError::TimedOut { operation: "get", .. })));
}

#[tokio::test]
async fn a_full_disk_is_said_so_and_not_retried() {
    let (bucket, faults) = faulty(quick(3));
    faults.inject_into_next_requests(StorageOperation::Create, 1, StorageFault::OutOfSpace);
    let error = bucket.put_if_absent("a", Bytes::new()).await.unwrap_err();
    assert!(matches!(error, StorageError::OutOfSpace { .. }));
    assert_eq!(error.code(), ErrorCode::ResourceExhausted);
}

#[tokio::test]
async fn a_store_that_overwrites_is_refused_with_a_remedy() {
    let bucket =
        Bucket::from_store(Arc::new(suite::AlwaysOverwritingStore::default()), quick(1), BucketDependencies::default());
    let error = bucket.probe_put_if_absent().await.unwrap_err();
    assert!(
        error.to_string().contains("Use a store with atomic conditional creates")
            && error.to_string().contains("log.arbiter: etcd"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "tokio's clock is paused and moves by itself")]
async fn reads_of_many_ranges_share_spare_requests_and_never_wait_for_them() {
    let (bucket, faults) = faulty(RetryPolicy::single_attempt());
    bucket.put("large", vec![0; 64 << 20].into()).await.unwrap();
    faults.inject_for_matching_keys(
        StorageOperation::Get,
        "",
        0,
        1_000,
        StorageFault::Delay(Duration::from_millis(30)),
    );
    let ranges: Vec<_> = (0..64).map(|mib| mib << 20..(mib << 20) + 1).collect();
    let rounds = async || {
        let started = tokio::time::Instant::now();
        bucket.get_ranges("large", &ranges).await.unwrap();
        started.elapsed().as_millis() / 30
    };
    assert_eq!(tokio::join!(rounds(), rounds(), rounds()), (1, 1, 4));
    assert_eq!(rounds().await, 1, "spare requests are returned");
}

#[test]
fn small_gaps_count_as_transferred_except_on_a_disk() {
    let dir = tempfile::tempdir().unwrap();
    let ranges = [0..10, 90..100, 9_000_000..9_000_005];
    assert_eq!(Bucket::in_memory().download_size_including_gaps(&ranges), 105);
    assert_eq!(
        Bucket::open_filesystem(dir.path(), "", BucketDependencies::default())
            .unwrap()
            .download_size_including_gaps(&ranges),
        25
    );
}
