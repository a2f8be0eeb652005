//! Tests of the log on a disk: the conformance suite, and failures that are specific to disks.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flamelake_config::ByteSize;
use flamelake_journal::file_log::LogFileFaults;
use flamelake_journal::suite::{
    log_entry_from_text, seal_log_and_read_entries, seal_log_and_read_segments, start_test_journal,
};
use flamelake_journal::{FileLogStore, JournalError, JournalMetrics, LogStore, open_replayable_logs, suite};
use flamelake_model::{ErrorCode, HasErrorCode};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

const FILE_BYTES: u64 = 16 << 10;

fn try_open(root: &Path, faults: &LogFileFaults) -> Result<Arc<dyn LogStore>, JournalError> {
    let metrics = JournalMetrics::register(&Registry::new());
    let store =
        FileLogStore::open_with_injected_faults(root, FILE_BYTES, SystemClock::shared(), metrics, faults.clone())?;
    Ok(Arc::new(store))
}

/// Opens the store like a restarted process. Retries, because tasks of the previous journal may still hold the lock.
async fn open(root: &Path, faults: &LogFileFaults) -> Arc<dyn LogStore> {
    loop {
        match try_open(root, faults) {
            Ok(store) => return store,
            Err(JournalError::Locked { .. }) => tokio::time::sleep(Duration::from_millis(1)).await,
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test]
async fn passes_the_suite() {
    let dir = tempfile::tempdir().unwrap();
    let faults = LogFileFaults::default();
    suite::run_conformance_suite(|| open(dir.path(), &faults)).await;
}

#[tokio::test]
async fn a_second_process_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let _held = try_open(dir.path(), &LogFileFaults::default()).unwrap();
    let error = try_open(dir.path(), &LogFileFaults::default()).unwrap_err();
    assert!(error.to_string().contains("in use by another process"), "{error}");
}

/// Writes `count` pushes, simulates a crash, and returns the log's files.
async fn crashed_log(root: &Path, count: usize) -> Vec<PathBuf> {
    let store = open(root, &LogFileFaults::default()).await;
    let (journal, _) = start_test_journal(&store).await;
    for number in 0..count {
        journal.append(log_entry_from_text("a", &format!("push number {number}"))).await.unwrap();
    }
    let folder = root.join(journal.log_name());
    drop((journal, store));
    drop(open(root, &LogFileFaults::default()).await);
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// Returns the offset of each segment in a file, followed by the end of the last one.
fn offsets(bytes: &[u8]) -> Vec<usize> {
    let mut offsets: Vec<usize> =
        bytes.windows(4).enumerate().filter(|(_, at)| at == b"FLJS").map(|(at, _)| at).collect();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    offsets.push(end);
    offsets
}

#[tokio::test]
async fn a_torn_tail_is_cut_at_every_byte() {
    let dir = tempfile::tempdir().unwrap();
    let file = crashed_log(dir.path(), 3).await.remove(0);
    let whole = std::fs::read(&file).unwrap();
    let offsets = offsets(&whole);
    let last = offsets[offsets.len() - 2];
    let end = offsets[offsets.len() - 1];
    for cut in last..end {
        for zeros in [false, true] {
            let mut torn = whole[..cut].to_vec();
            if zeros {
                torn.resize(whole.len(), 0);
            }
            std::fs::write(&file, torn).unwrap();
            let store = open(dir.path(), &LogFileFaults::default()).await;
            let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
            let texts: Vec<_> =
                seal_log_and_read_entries(&epochs[0], 0).await.into_iter().map(|(_, entry)| entry).collect();
            assert_eq!(
                texts,
                [log_entry_from_text("a", "push number 0"), log_entry_from_text("a", "push number 1")],
                "cut at {cut}"
            );
            // A second start finds a clean log.
            assert_eq!(seal_log_and_read_entries(&epochs[0], 0).await.len(), 2);
        }
    }
}

#[tokio::test]
async fn a_flipped_bit_in_the_middle_is_named_and_the_rest_read() {
    let dir = tempfile::tempdir().unwrap();
    let file = crashed_log(dir.path(), 4).await.remove(0);
    let whole = std::fs::read(&file).unwrap();
    let offsets = offsets(&whole);
    // Segment 1 is empty, and segments 2 to 5 hold one push each. Corrupt segment 3.
    for at in offsets[2]..offsets[3] {
        let mut broken = whole.clone();
        broken[at] ^= 0x10;
        std::fs::write(&file, broken).unwrap();
        let store = open(dir.path(), &LogFileFaults::default()).await;
        let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
        let found = seal_log_and_read_segments(&epochs[0], 0).await;
        let seqs: Vec<Option<u64>> = found.iter().map(|found| found.as_ref().ok().map(|segment| segment.seq)).collect();
        assert_eq!(seqs, [Some(1), Some(2), None, Some(4), Some(5)], "bit at {at}");
        let error = found[2].as_ref().unwrap_err();
        assert_eq!(error.code(), ErrorCode::DataLoss);
        assert!(
            matches!(error, JournalError::Damaged { place, offset, .. }
            if place.contains(file.to_str().unwrap()) && *offset == offsets[2] as u64),
            "{error}"
        );
        assert_eq!(std::fs::read_dir(dir.path().join("damaged")).unwrap().count(), 1);
    }
}

#[tokio::test]
async fn a_lost_file_in_the_middle_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let (journal, _) = start_test_journal(&store).await;
    for number in 0..40u64 {
        let text = suite::incompressible_text(number, 3000);
        journal.append(log_entry_from_text("a", &text)).await.unwrap();
    }
    let folder = dir.path().join(journal.log_name());
    drop((journal, store));
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(files.len() >= 3, "it rotated: {files:?}");
    std::fs::remove_file(&files[1]).unwrap();
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    let found = seal_log_and_read_segments(&epochs[0], 0).await;
    assert_eq!(found.iter().filter(|found| found.is_err()).count(), 1);
    assert_eq!(found.last().unwrap().as_ref().unwrap().seq, 41);
}

#[tokio::test]
async fn a_failed_sync_ends_the_epoch_and_the_next_push_begins_another() {
    let dir = tempfile::tempdir().unwrap();
    let faults = LogFileFaults::default();
    let store = open(dir.path(), &faults).await;
    let (journal, head) = start_test_journal(&store).await;
    journal.append(log_entry_from_text("a", "before")).await.unwrap();
    let first = journal.log_name();
    faults.fail_next_file_syncs(1);
    let error = journal.append(log_entry_from_text("a", "lost")).await.unwrap_err();
    assert!(matches!(&error, JournalError::EpochEnded { log, .. } if *log == first), "{error}");
    assert_eq!(error.code(), ErrorCode::Unavailable);
    journal.append(log_entry_from_text("a", "again")).await.unwrap();
    let second = journal.log_name();
    assert_eq!(head.started_log_names(), [first.clone(), second.clone()]);
    let texts: Vec<_> = head.applied_entries().into_iter().map(|(_, entry)| entry).collect();
    assert_eq!(texts, [log_entry_from_text("a", "before"), log_entry_from_text("a", "again")]);
    // Once the ended epoch is covered, it is deleted.
    journal.delete_flushed_segments_of_log(&first, 2).await.unwrap();
    assert!(!dir.path().join(&first).exists());
    journal.close().await;
    drop((journal, store));
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    assert_eq!(epochs.len(), 1);
    assert_eq!(seal_log_and_read_entries(&epochs[0], 0).await, [(2, log_entry_from_text("a", "again"))]);
}

#[tokio::test]
async fn a_full_disk_is_said_so_and_writing_goes_on_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let faults = LogFileFaults::default();
    let store = open(dir.path(), &faults).await;
    let (journal, head) = start_test_journal(&store).await;
    journal.append(log_entry_from_text("a", "1")).await.unwrap();
    faults.set_disk_full(true);
    for _ in 0..3 {
        let error = journal.append(log_entry_from_text("a", "refused")).await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::ResourceExhausted);
    }
    faults.set_disk_full(false);
    assert_eq!(journal.append(log_entry_from_text("a", "2")).await.unwrap(), 3, "the number was used again");
    assert_eq!(head.started_log_names().len(), 1, "in the same epoch");
    drop((journal, store));
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    assert_eq!(
        seal_log_and_read_entries(&epochs[0], 0).await,
        [(2, log_entry_from_text("a", "1")), (3, log_entry_from_text("a", "2"))]
    );
}

#[tokio::test]
async fn an_entry_is_written_even_if_its_caller_goes_away() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let (journal, head) = start_test_journal(&store).await;
    {
        let push = journal.append(log_entry_from_text("a", "left alone"));
        let mut push = std::pin::pin!(push);
        assert!(futures::poll!(push.as_mut()).is_pending());
    }
    journal.append(log_entry_from_text("a", "next")).await.unwrap();
    assert_eq!(head.applied_entries()[0].1, log_entry_from_text("a", "left alone"));
}

#[tokio::test]
async fn limits_have_answers() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let head: Arc<dyn flamelake_journal::CommittedEntryListener> = Arc::new(suite::RecordingEntrySink::default());
    let config = flamelake_journal::JournalConfig {
        queue_bytes: ByteSize(4 << 10),
        bytes_max: ByteSize(300),
        ..Default::default()
    };
    let journal = flamelake_journal::Journal::start(Arc::clone(&store), "one", config, head).await.unwrap();
    let error = journal.append(log_entry_from_text("a", &"x".repeat(10 << 10))).await.unwrap_err();
    assert!(matches!(error, JournalError::QueueFull { .. }), "{error}");
    let mut appended = 0;
    let error = loop {
        match journal.append(log_entry_from_text("a", &format!("{appended}"))).await {
            Ok(_) => appended += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(error, JournalError::UncoveredFull { .. }), "{error}");
    assert_eq!(error.code(), ErrorCode::ResourceExhausted);
    journal.delete_flushed_segments(journal.last_durable_segment_number()).await.unwrap();
    journal.append(log_entry_from_text("a", "goes on")).await.unwrap();
}

/// After a flush that covers the whole log, it takes no space, and later pushes still survive a crash.
#[tokio::test]
async fn a_covered_log_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let metrics = JournalMetrics::register(&Registry::new());
    let store: Arc<dyn LogStore> =
        Arc::new(FileLogStore::open(dir.path(), 64 << 20, SystemClock::shared(), metrics).unwrap());
    let (journal, _) = start_test_journal(&store).await;
    let mut rng = flamelake_testkit::seeded_rng("a_covered_log_leaves_nothing");
    for _ in 0..8 {
        let noise: String = (0..200_000).map(|_| rand::RngExt::random_range(&mut rng, '!'..'~')).collect();
        journal.append(log_entry_from_text("a", &noise)).await.unwrap();
    }
    let folder = dir.path().join(journal.log_name());
    let bytes = || std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum::<u64>();
    assert!(bytes() > 1 << 20, "{}", bytes());
    journal.delete_flushed_segments(journal.last_durable_segment_number()).await.unwrap();
    assert_eq!(bytes(), 0);
    journal.append(log_entry_from_text("a", "after")).await.unwrap();
    drop((journal, store));
    let store = open(dir.path(), &LogFileFaults::default()).await;
    let epochs = open_replayable_logs(&store, "one", None).await.unwrap();
    assert_eq!(seal_log_and_read_entries(&epochs[0], 0).await, [(10, log_entry_from_text("a", "after"))]);
}
