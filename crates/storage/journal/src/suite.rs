//! The tests that both implementations of the write-ahead log must pass, the one on a disk and the one in a bucket. They take a function
//! `open` that reopens the same storage on each call, like a restarted process.

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use flamelake_model::TenantId;
use futures::StreamExt;
use parking_lot::Mutex;

use crate::log::SegmentPutError;
use crate::segment::PackedBody;
use crate::{
    CommittedEntryListener, DecodedEntryPayload, Journal, JournalConfig, JournalEntry, JournalError, LogId, LogStore,
    ReplayableLogHandle, WriteAheadLogSegment, open_replayable_logs,
};

/// Runs the whole suite on empty storage. Panics at the first failure.
pub async fn run_conformance_suite<F: Future<Output = Arc<dyn LogStore>>>(open: impl Fn() -> F) {
    acknowledged_entries_come_back(&open).await;
    a_crash_loses_nothing_acknowledged(&open).await;
    covered_segments_go_and_the_newest_stays(&open).await;
    a_sealed_log_takes_nothing(&open).await;
    names_are_checked(&open).await;
}

/// Replaces the ingester's memory in tests. It records the durable entries that the write-ahead log delivers to it.
#[derive(Debug, Default)]
pub struct RecordingEntrySink {
    applied: Mutex<Vec<(u64, JournalEntry)>>,
    epochs: Mutex<Vec<String>>,
}

impl RecordingEntrySink {
    /// Returns all entries that the log has delivered, in order, each with the number of its segment.
    pub fn applied_entries(&self) -> Vec<(u64, JournalEntry)> {
        self.applied.lock().clone()
    }

    /// Returns the names (`<ingester>/<epoch>`) of the logs that have begun.
    pub fn started_log_names(&self) -> Vec<String> {
        self.epochs.lock().clone()
    }
}

impl CommittedEntryListener for RecordingEntrySink {
    fn epoch_began(&self, log_name: &str) {
        self.epochs.lock().push(log_name.to_owned());
    }

    fn apply(&self, seq: u64, entries: Vec<(JournalEntry, Option<DecodedEntryPayload>)>) {
        self.applied.lock().extend(entries.into_iter().map(|(entry, _)| (seq, entry)));
    }
}

/// Builds a log entry that holds `text` in place of an encoded profile.
pub fn log_entry_from_text(tenant: &str, text: &str) -> JournalEntry {
    let tenant = TenantId::parse(tenant).expect("a valid tenant");
    JournalEntry { tenant, frames: vec![Bytes::copy_from_slice(text.as_bytes())] }
}

/// Generates incompressible text.
pub fn incompressible_text(seed: u64, length: usize) -> String {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        char::from(33 + (state >> 32) as u8 % 90)
    };
    (0..length).map(|_| next()).collect()
}

/// Starts a write-ahead log for an ingester named `one`. Returns it with the recorder that receives its durable entries.
pub async fn start_test_journal(store: &Arc<dyn LogStore>) -> (Journal, Arc<RecordingEntrySink>) {
    let head = Arc::new(RecordingEntrySink::default());
    let config = JournalConfig { flush_interval: std::time::Duration::from_micros(1), ..JournalConfig::default() };
    let journal =
        Journal::start(Arc::clone(store), "one", config, Arc::clone(&head) as Arc<dyn CommittedEntryListener>)
            .await
            .unwrap();
    (journal, head)
}

/// Ends a log with an end marker, and reads all its segments with a number above `after_segment_number`.
pub async fn seal_log_and_read_segments(
    log: &ReplayableLogHandle,
    after_segment_number: u64,
) -> Vec<Result<WriteAheadLogSegment, JournalError>> {
    log.seal().await.unwrap();
    log.read_segments_after(after_segment_number).await.unwrap().collect().await
}

/// Ends a log and returns the entries of its segments after `after_segment_number`, each with its segment's number. Panics if a segment
/// cannot be read.
pub async fn seal_log_and_read_entries(
    log: &ReplayableLogHandle,
    after_segment_number: u64,
) -> Vec<(u64, JournalEntry)> {
    let segments = seal_log_and_read_segments(log, after_segment_number).await;
    let entries = |segment: Result<WriteAheadLogSegment, JournalError>| {
        let segment = segment.unwrap();
        segment.entries.into_iter().map(move |entry| (segment.seq, entry)).collect::<Vec<_>>()
    };
    segments.into_iter().flat_map(entries).collect()
}

async fn acknowledged_entries_come_back<F: Future<Output = Arc<dyn LogStore>>>(open: &impl Fn() -> F) {
    let store = open().await;
    let (journal, head) = start_test_journal(&store).await;
    let pushes =
        (0..100).map(|number| journal.append(log_entry_from_text(["a", "b"][number % 2], &format!("push {number}"))));
    let seqs: Vec<u64> = futures::future::join_all(pushes).await.into_iter().map(Result::unwrap).collect();
    assert!(seqs.is_sorted() && seqs[0] == 2, "numbers ascend and start behind the empty segment: {seqs:?}");
    assert_eq!(journal.last_durable_segment_number(), *seqs.last().unwrap());
    assert_eq!(head.started_log_names(), [journal.log_name()]);
    assert!(journal.unflushed_bytes() > 0);
    let name = journal.log_name();
    let applied = head.applied_entries();
    assert_eq!(applied.len(), 100);
    assert!(
        open_replayable_logs(&store, "one", Some(&name)).await.unwrap().is_empty(),
        "the open epoch is not an old one"
    );
    journal.close().await;
    assert!(matches!(journal.append(log_entry_from_text("a", "late")).await, Err(JournalError::Closed)));
    drop((journal, store));

    let store = open().await;
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    assert_eq!(epochs.iter().map(ReplayableLogHandle::log_name).collect::<Vec<_>>(), [name]);
    assert_eq!(seal_log_and_read_entries(&epochs[0], 0).await, applied);
    let half = applied[50].0;
    let rest: Vec<_> = applied.iter().filter(|(seq, _)| *seq > half).cloned().collect();
    assert_eq!(seal_log_and_read_entries(&epochs[0], half).await, rest);
    assert_eq!(epochs[0].seal().await.unwrap(), *seqs.last().unwrap(), "sealing twice changes nothing");
    assert!(epochs[0].size_bytes().await.unwrap() > 0);
    epochs[0].try_delete().await.unwrap();
    assert!(seal_log_and_read_segments(&epochs[0], 0).await.is_empty());
}

async fn a_crash_loses_nothing_acknowledged<F: Future<Output = Arc<dyn LogStore>>>(open: &impl Fn() -> F) {
    let store = open().await;
    let (journal, head) = start_test_journal(&store).await;
    let name = journal.log_name();
    for number in 0..5 {
        journal.append(log_entry_from_text("a", &format!("push {number}"))).await.unwrap();
    }
    let applied = head.applied_entries();
    drop((journal, store));

    let store = open().await;
    let (next, _) = start_test_journal(&store).await;
    assert!(next.log_name() > name, "a fresh epoch is above the older ones");
    let epochs = open_replayable_logs(&store, "one", Some(&next.log_name())).await.unwrap();
    let crashed = epochs.iter().find(|epoch| epoch.log_name() == name).unwrap();
    assert_eq!(seal_log_and_read_entries(crashed, 0).await, applied);
    next.close().await;
    for epoch in open_replayable_logs(&store, "one", None).await.unwrap() {
        epoch.seal().await.unwrap();
        epoch.try_delete().await.unwrap();
    }
}

async fn covered_segments_go_and_the_newest_stays<F: Future<Output = Arc<dyn LogStore>>>(open: &impl Fn() -> F) {
    let store = open().await;
    let (journal, _) = start_test_journal(&store).await;
    // Write incompressible data, so that a disk log with a small file size limit fills several files.
    for number in 0..20u64 {
        let text = incompressible_text(number, 2000);
        journal.append(log_entry_from_text("a", &text)).await.unwrap();
    }
    let last = journal.last_durable_segment_number();
    journal.delete_flushed_segments(last).await.unwrap();
    assert_eq!(journal.unflushed_bytes(), 0);
    let name = journal.log_name();
    journal.append(log_entry_from_text("a", "after")).await.unwrap();
    drop((journal, store));

    let store = open().await;
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    let epoch = epochs.iter().find(|epoch| epoch.log_name() == name).unwrap();
    let left = seal_log_and_read_entries(epoch, 0).await;
    assert!(left.len() < 20, "covered segments are gone: {}", left.len());
    assert_eq!(left.last().unwrap(), &(last + 1, log_entry_from_text("a", "after")));
    for epoch in epochs {
        epoch.seal().await.unwrap();
        epoch.try_delete().await.unwrap();
    }
}

async fn a_sealed_log_takes_nothing<F: Future<Output = Arc<dyn LogStore>>>(open: &impl Fn() -> F) {
    let store = open().await;
    let id = LogId { ingester: "two".to_owned(), epoch: ulid::Ulid::from_parts(1, 1) };
    let log = store.create(&id).await.unwrap();
    let segment = |seq| PackedBody::pack("two", &[log_entry_from_text("a", "x")]).finish(id.epoch, seq);
    for seq in 1..=3 {
        log.put(seq, segment(seq)).await.unwrap();
    }
    log.close(4).await.unwrap();
    drop(log);
    assert_eq!(store.ingesters().await.unwrap().iter().filter(|name| *name == "two").count(), 1);
    let old = ReplayableLogHandle::open(&store, id.clone()).await.unwrap();
    assert_eq!(old.seal().await.unwrap(), 3);
    assert_eq!(seal_log_and_read_segments(&old, 0).await.len(), 3);
    if !store.can_restart_epoch() {
        // Open the log for writing a second time. This simulates a suspended ingester that has not noticed that another process has ended
        // its log.
        let asleep = store.create(&id).await.unwrap();
        assert!(matches!(asleep.put(4, segment(4)).await, Err(SegmentPutError::Ended(JournalError::Sealed { .. }))));
    }
    old.try_delete().await.unwrap();
}

async fn names_are_checked<F: Future<Output = Arc<dyn LogStore>>>(open: &impl Fn() -> F) {
    let store = open().await;
    for bad in ["", "..", "a/b", "a b", ".x"] {
        let head: Arc<dyn CommittedEntryListener> = Arc::new(RecordingEntrySink::default());
        let started = Journal::start(Arc::clone(&store), bad, JournalConfig::default(), head).await;
        assert!(matches!(started, Err(JournalError::Config { .. })), "{bad:?}");
    }
}
