//! Tests logs that a peer has sealed. The ingester opens a new log, keeps answering queries, and neither loses nor duplicates a row.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::IngesterAdminApi as _;
use flamelake_journal::open_replayable_logs;
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::{Clock, SharedClock, SystemClock};
use futures::FutureExt as _;
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use parking_lot::Mutex;

use crate::restart::process::{Process, logs, logs_by};

async fn seal_from_outside(bucket: &Bucket) {
    let store = logs(bucket);
    for epoch in open_replayable_logs(&store, "one", None).await.unwrap() {
        epoch.seal().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sealed_ingester_begins_a_new_log_by_itself() {
    let bucket = Bucket::in_memory();
    let process = Process::start(&bucket).await;
    let mut number = 0;
    for round in 0..3 {
        for _ in 0..4 {
            process.push(number).await.unwrap();
            number += 1;
        }
        seal_from_outside(&bucket).await;
        // The push that finds the tombstone waits for the next log, and so do the pushes behind it.
        for _ in 0..4 {
            process.push(number).await.unwrap();
            number += 1;
        }
        process.check(0..number).await;
        if round == 1 {
            process.ingester.flush(None).await.unwrap();
            process.check(0..number).await;
        }
    }
    assert_eq!(process.logs.epochs("one").await.unwrap().len(), 4, "each sealing must start one new log");
    process.ingester.flush(None).await.unwrap();
    process.check(0..number).await;
    drop(process);
    Process::start(&bucket).await.check(0..number).await;
}

/// A peer considers the process dead, seals its log and writes its rows into a block before the process resumes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_a_peer_has_put_into_blocks_count_once() {
    let bucket = Bucket::in_memory();
    let process = Process::start(&bucket).await;
    for number in 0..5 {
        process.push(number).await.unwrap();
    }
    let peer = Process::start(&bucket).await;
    peer.check(0..5).await;
    peer.ingester.flush(None).await.unwrap();
    peer.ingester.stop().await;
    process.check(0..5).await;
    for number in 5..9 {
        process.push(number).await.unwrap();
    }
    process.check(0..9).await;
    process.ingester.flush(None).await.unwrap();
    process.check(0..9).await;
}

/// A clock that jumps months ahead as soon as an object exists.
#[derive(Debug)]
struct JumpingClock {
    clock: SharedClock,
    store: Arc<InMemory>,
    object: Mutex<Option<String>>,
}

impl Clock for JumpingClock {
    fn unix_nanos(&self) -> i64 {
        let key = self.object.lock().clone();
        let is_there =
            key.is_some_and(|key| self.store.head(&key.into()).now_or_never().is_some_and(|found| found.is_ok()));
        self.clock.unix_nanos() + if is_there { 90 * 86_400 * 1_000_000_000 } else { 0 }
    }

    fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'static>> {
        self.clock.sleep(duration)
    }
}

/// The process is suspended between the put of a segment and its response. Meanwhile a peer writes the segment into blocks and deletes it,
/// so the log no longer shows that the push is stored. Found by the simulation.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_push_whose_segment_is_only_in_blocks_counts_once() {
    let store = Arc::new(InMemory::new());
    let faults = StorageFaults::default();
    let clock =
        Arc::new(JumpingClock { clock: SystemClock::shared(), store: Arc::clone(&store), object: Mutex::default() });
    let bucket =
        Bucket::from_store(Arc::clone(&store) as _, RetryPolicy::single_attempt(), BucketDependencies::default());
    let faulty = FaultyStore::new(Arc::clone(&store) as _, faults.clone());
    let own = Bucket::from_store(Arc::new(faulty), RetryPolicy::single_attempt(), BucketDependencies::default());
    let process = Process::start_with_logs(&own, logs_by(Arc::clone(&clock) as _, &own)).await;
    process.push(0).await.unwrap();
    let epoch = process.logs.epochs("one").await.unwrap().pop().unwrap();
    let segment = format!("log/one/{epoch}/{:020}", 3);
    *clock.object.lock() = Some(segment.clone());
    // Prevent the process from listing its log until the peer has finished.
    faults.inject_into_next_requests(StorageOperation::List, usize::MAX, StorageFault::Fail);
    let peer = async {
        while bucket.get_object_metadata(&segment).await.unwrap().is_none() {
            tokio::task::yield_now().await;
        }
        let peer = Process::start(&bucket).await;
        peer.check(0..2).await;
        peer.ingester.flush(None).await.unwrap();
        peer.ingester.stop().await;
        assert!(
            bucket.get_object_metadata(&segment).await.unwrap().is_none(),
            "a segment whose rows are in blocks must be deleted"
        );
        faults.clear();
    };
    let (pushed, ()) = tokio::join!(process.push(1), peer);
    pushed.unwrap();
    process.push(2).await.unwrap();
    process.check(0..3).await;
}

/// A put completes long after its timeout. Meanwhile a retry has written the same segment, and it has been covered and deleted. Found by
/// the simulation.
#[tokio::test]
async fn a_covered_segment_that_is_put_again_is_no_damage() {
    let bucket = Bucket::in_memory();
    let process = Process::start(&bucket).await;
    process.push(0).await.unwrap();
    let epoch = process.logs.epochs("one").await.unwrap().pop().unwrap();
    let key = format!("log/one/{epoch}/{:020}", 2);
    let bytes = bucket.get(&key).await.unwrap();
    for number in 1..6 {
        process.push(number).await.unwrap();
    }
    process.ingester.flush(None).await.unwrap();
    assert!(bucket.get_object_metadata(&key).await.unwrap().is_none(), "covered segments are deleted");
    bucket.put(&key, bytes).await.unwrap();
    drop(process);
    Process::start(&bucket).await.check(0..6).await;
}
