//! Tests of the log in a bucket: the conformance suite, and failures that are specific to object stores.

use std::sync::Arc;
use std::time::Duration;

use flamelake_journal::suite::{
    log_entry_from_text, seal_log_and_read_entries, seal_log_and_read_segments, start_test_journal,
};
use flamelake_journal::{
    BucketLogStore, JournalError, JournalMetrics, LogDeletionOutcome, LogId, LogStore, ReplayableLogHandle,
    WriteAheadLogSegment, open_replayable_logs, suite,
};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_testkit::{FakeClock, TokioClock};
use object_store::memory::InMemory;
use prometheus::Registry;

const KEEP: Duration = Duration::from_secs(30 * 24 * 3600);

fn store_on(bucket: &Bucket, clock: SharedClock) -> Arc<dyn LogStore> {
    Arc::new(BucketLogStore::new(bucket.clone(), KEEP, clock, JournalMetrics::register(&Registry::new())))
}

fn faulty_bucket() -> (Bucket, StorageFaults) {
    let faults = StorageFaults::default();
    let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
    (Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default()), faults)
}

#[tokio::test]
async fn passes_the_suite_in_memory() {
    let bucket = Bucket::in_memory();
    suite::run_conformance_suite(|| async { store_on(&bucket, SystemClock::shared()) }).await;
}

#[tokio::test]
async fn passes_the_suite_on_a_folder() {
    let dir = tempfile::tempdir().unwrap();
    let bucket = Bucket::open_filesystem(dir.path(), "", BucketDependencies::default()).unwrap();
    suite::run_conformance_suite(|| async { store_on(&bucket, SystemClock::shared()) }).await;
}

#[tokio::test]
async fn unclear_puts_are_resolved_without_gaps_or_repeats() {
    for fault in [StorageFault::Fail, StorageFault::LoseAnswer, StorageFault::Conflict] {
        let (bucket, faults) = faulty_bucket();
        let store = store_on(&bucket, SystemClock::shared());
        let (journal, head) = start_test_journal(&store).await;
        for number in 0..4 {
            faults.inject_into_next_requests(StorageOperation::Create, number % 3, fault.clone());
            journal.append(log_entry_from_text("a", &format!("{number}"))).await.unwrap();
        }
        let applied = head.applied_entries();
        assert_eq!(applied.iter().map(|(seq, _)| *seq).collect::<Vec<_>>(), [2, 3, 4, 5], "{fault:?}");
        let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
        assert_eq!(seal_log_and_read_entries(&epochs[0], 0).await, applied, "{fault:?}");
    }
}

/// If they are killed during a create, some object stores leave a key behind that can be neither created nor read.
#[tokio::test(start_paused = true)]
async fn sealing_ends_with_the_name_that_the_store_contradicts_itself_about() {
    let (bucket, faults) = faulty_bucket();
    let store = store_on(&bucket, SystemClock::shared());
    let (journal, _) = start_test_journal(&store).await;
    journal.append(log_entry_from_text("a", "mine")).await.unwrap();
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    faults.inject_into_next_requests(StorageOperation::Create, usize::MAX, StorageFault::Conflict);
    let error = epochs[0].seal().await.unwrap_err();
    let expected = format!("log/{}/{:020}", epochs[0].log_name(), 3);
    let error = flamelake_runtime::format_error_chain(&error);
    assert!(error.contains(&expected) && error.contains("although the object does not exist"), "{error}");
    faults.clear();
    assert_eq!(epochs[0].seal().await.unwrap(), 2, "and goes on once the store agrees with itself");
}

#[tokio::test]
async fn an_owner_that_is_sealed_fails_what_waits_and_says_so() {
    let bucket = Bucket::in_memory();
    let store = store_on(&bucket, SystemClock::shared());
    let (journal, head) = start_test_journal(&store).await;
    journal.append(log_entry_from_text("a", "mine")).await.unwrap();
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    assert_eq!(epochs[0].seal().await.unwrap(), 2);
    let error = journal.append(log_entry_from_text("a", "too late")).await.unwrap_err();
    assert!(matches!(error, JournalError::Sealed { .. }), "{error}");
    assert!(matches!(journal.wait_until_unwritable().await, JournalError::Sealed { .. }));
    assert!(journal.append(log_entry_from_text("a", "still")).await.is_err());
    assert_eq!(seal_log_and_read_entries(&epochs[0], 0).await, head.applied_entries());
    assert_eq!(head.applied_entries(), [(2, log_entry_from_text("a", "mine"))]);
}

/// The owner pushes while several peers seal the log. Every peer must read exactly what was acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn racing_sealers_agree_with_the_owner() {
    for round in 0..30 {
        let bucket = Bucket::in_memory();
        let store = store_on(&bucket, SystemClock::shared());
        let (journal, head) = start_test_journal(&store).await;
        let journal = Arc::new(journal);
        let pusher = tokio::spawn({
            let journal = Arc::clone(&journal);
            async move {
                let mut acknowledged = Vec::new();
                for number in 0..50 {
                    match journal.append(log_entry_from_text("a", &format!("{number}"))).await {
                        Ok(seq) => acknowledged.push((seq, log_entry_from_text("a", &format!("{number}")))),
                        Err(_) => break,
                    }
                }
                acknowledged
            }
        });
        let peers = (0..3).map(|peer| {
            let store = Arc::clone(&store);
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_micros(300 * (round + peer))).await;
                let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
                seal_log_and_read_entries(&epochs[0], 0).await
            })
        });
        let seen: Vec<_> = futures::future::join_all(peers).await.into_iter().map(Result::unwrap).collect();
        let acknowledged = pusher.await.unwrap();
        for seen in &seen {
            assert_eq!(*seen, acknowledged, "round {round}");
        }
        assert_eq!(head.applied_entries(), acknowledged);
    }
}

#[tokio::test]
async fn a_missing_segment_is_damage_and_a_void_tombstone_is_not() {
    let bucket = Bucket::in_memory();
    let store = store_on(&bucket, SystemClock::shared());
    let (journal, _) = start_test_journal(&store).await;
    for number in 0..6 {
        journal.append(log_entry_from_text("a", &format!("{number}"))).await.unwrap();
    }
    let id = LogId::parse(&journal.log_name()).unwrap();
    let key = |seq: u64| format!("log/{}/{seq:020}", id.name());
    // Simulate a process that was suspended while sealing, when segment 2 was the highest. Its tombstone reuses the
    // number of a deleted segment, and must be ignored.
    journal.delete_flushed_segments(4).await.unwrap();
    bucket.put(&key(3), WriteAheadLogSegment::encode_end_of_log_marker("one", id.epoch, 3)).await.unwrap();
    let epoch = ReplayableLogHandle::open(&store, id.clone()).await.unwrap();
    assert_eq!(epoch.seal().await.unwrap(), 7, "the void one does not count");
    let seqs: Vec<u64> = seal_log_and_read_entries(&epoch, 0).await.into_iter().map(|(seq, _)| seq).collect();
    assert_eq!(seqs, [5, 6, 7]);
    bucket.delete(&key(6)).await.unwrap();
    let found = seal_log_and_read_segments(&epoch, 0).await;
    assert_eq!(found.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, false, true]);
    assert!(matches!(&found[1], Err(JournalError::Missing { from: 6, to: 6, .. })));
    // A reader that resumes in the middle also finds the gap, whether or not the last segment that it read still
    // exists.
    for after in [5, 6] {
        let found = seal_log_and_read_segments(&epoch, after).await;
        assert!(matches!(&found[..], [Err(JournalError::Missing { from: 6, to: 6, .. }), Ok(_)]), "after {after}");
    }
}

/// Every read takes one round trip, so the number of round trips shows how many segments are fetched at once.
#[tokio::test(start_paused = true)]
async fn a_short_log_is_read_with_few_requests_at_once_and_a_long_one_with_many() {
    const ROUND_TRIP: Duration = Duration::from_millis(30);
    let round_trips = async |segments: u64, stalls: usize| {
        let (bucket, faults) = faulty_bucket();
        let id = LogId { ingester: "one".to_owned(), epoch: ulid::Ulid::from_parts(1, 1) };
        for seq in 1..=segments {
            let key = format!("log/{}/{seq:020}", id.name());
            bucket.put(&key, WriteAheadLogSegment::encode_end_of_log_marker("one", id.epoch, seq)).await.unwrap();
        }
        faults.inject_for_matching_keys(
            StorageOperation::Get,
            &format!("{:020}", 500),
            0,
            stalls,
            StorageFault::Delay(500 * ROUND_TRIP),
        );
        faults.inject_for_matching_keys(StorageOperation::Get, "", 0, 10_000, StorageFault::Delay(ROUND_TRIP));
        let clock = TokioClock::shared();
        let epoch = ReplayableLogHandle::open(&store_on(&bucket, Arc::clone(&clock)), id).await.unwrap();
        assert_eq!(
            futures::StreamExt::count(epoch.read_segments_after(0).await.unwrap()).await,
            0,
            "tombstones hold no rows"
        );
        clock.monotonic().as_millis() / ROUND_TRIP.as_millis()
    };
    assert_eq!(round_trips(200, 0).await, 10, "4, 8, 16, and then 25 at once");
    assert_eq!(round_trips(3_600, 0).await, 33, "five to reach 128 at once");
    let after_stall = round_trips(3_600, 1).await - 500;
    assert!((50..60).contains(&after_stall), "{after_stall}: 64 at once after the stall");
}

#[tokio::test]
async fn a_broken_object_is_named() {
    let bucket = Bucket::in_memory();
    let store = store_on(&bucket, SystemClock::shared());
    let (journal, _) = start_test_journal(&store).await;
    for number in 0..3 {
        journal.append(log_entry_from_text("a", &format!("{number}"))).await.unwrap();
    }
    let key = format!("log/{}/{:020}", journal.log_name(), 3);
    let mut bytes = bucket.get(&key).await.unwrap().to_vec();
    bytes[50] ^= 1;
    bucket.put(&key, bytes.into()).await.unwrap();
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    let found = seal_log_and_read_segments(&epochs[0], 0).await;
    assert_eq!(found.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false, true]);
}

#[tokio::test]
async fn a_put_after_a_long_sleep_does_not_count() {
    let bucket = Bucket::in_memory();
    let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
    let store = store_on(&bucket, clock.to_shared_clock());
    let id = LogId { ingester: "one".to_owned(), epoch: ulid::Ulid::from_parts(1, 1) };
    let log = store.create(&id).await.unwrap();
    log.put(1, WriteAheadLogSegment::encode_end_of_log_marker("one", id.epoch, 1)).await.unwrap();
    // After a long idle time, the owner first confirms the end of the log with a listing, so the put succeeds.
    clock.advance(KEEP);
    log.put(2, WriteAheadLogSegment::encode_end_of_log_marker("one", id.epoch, 2)).await.unwrap();
    // The chain no longer ends where the owner expects: another process took over and cleaned up.
    clock.advance(KEEP);
    bucket.delete(&format!("log/{}/{:020}", id.name(), 2)).await.unwrap();
    assert!(matches!(
        log.put(3, WriteAheadLogSegment::encode_end_of_log_marker("one", id.epoch, 3)).await,
        Err(flamelake_journal::log::SegmentPutError::Ended(JournalError::Sealed { .. }))
    ));
}

#[tokio::test]
async fn a_tombstone_outlives_its_log() {
    let bucket = Bucket::in_memory();
    // The in-memory store timestamps objects with the system clock.
    let clock = FakeClock::at_unix_nanos(flamelake_runtime::clock::Clock::unix_nanos(&*SystemClock::shared()));
    let store = store_on(&bucket, SystemClock::shared());
    let (journal, _) = start_test_journal(&store).await;
    journal.append(log_entry_from_text("a", "x")).await.unwrap();
    journal.close().await;
    let store = store_on(&bucket, clock.to_shared_clock());
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    assert_eq!(epochs[0].try_delete().await.unwrap(), LogDeletionOutcome::Incomplete);
    assert_eq!(bucket.list("log/").await.unwrap().len(), 1, "the tombstone");
    clock.advance(KEEP + Duration::from_secs(60));
    assert_eq!(epochs[0].try_delete().await.unwrap(), LogDeletionOutcome::Complete);
    assert!(open_replayable_logs(&store, "one", None).await.unwrap().is_empty());
}
