//! Appends to the current write-ahead log. Concurrent pushes share one write (group commit).
//!
//! An *epoch* is the log that one run of an ingester writes, until it stops or a write fails for good. It consists of numbered *segments*,
//! each of which holds a group of pushes and is made durable by one write. A segment is *covered* once all its rows are in blocks.
//!
//! There are three stages, each in its own task:
//!
//! - *collect* completes a group of pushes when the previous write has finished. If enough bytes are waiting, it completes and encodes the
//!   group earlier.
//! - *write* writes one segment at a time.
//! - *apply* loads durable segments into the ingester's memory in order, and then acknowledges the pushes.

mod collect;
mod fair_queue;
mod write;
mod apply;
mod uncovered;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::{BackgroundTasks, SupervisorError, boxed};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::log::{LogId, LogStore, WritableLog, is_ingester_name};
use crate::segment::BODY_BYTES_MAX;
use crate::{JournalConfig, JournalEntry, JournalError, ReplayableLogHandle};
use uncovered::UncoveredBytes;

/// Queued bytes are counted in semaphore permits of this size.
const PERMIT_BYTES: usize = 1024;
/// New entries are refused once a write has been under way for this long.
const STALLED_AFTER: Duration = Duration::from_secs(10);
/// Maximum size of a single entry.
const ENTRY_BYTES_MAX: usize = BODY_BYTES_MAX / 2;
/// A segment of up to this size is encoded and applied on async threads. Each step takes a few milliseconds, and runs for one segment at a time.
const INLINE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of written segments that wait to be loaded into the ingester's memory.
const APPLY_QUEUE: usize = 4;

/// Identifies one segment of one write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPosition {
    /// The log that contains the segment, as `<ingester>/<epoch>`.
    pub log_name: String,
    /// The segment's number in that log.
    pub segment_number: u64,
}

/// A value that is passed to [`CommittedEntryListener::apply`] together with an entry. It stays in memory and is never written to the
/// log.
pub type DecodedEntryPayload = Box<dyn std::any::Any + Send + Sync>;

/// Receives log entries once they are durable. The ingester implements it to add the profiles to its head.
pub trait CommittedEntryListener: Send + Sync + 'static {
    /// Called when a new write-ahead log named `<ingester>/<epoch>` begins. Later calls of `apply` belong to that log, and their segment
    /// numbers start again.
    ///
    /// The first call happens before [`Journal::start`] returns. Further calls happen only for a log on a disk, after a failed write or
    /// sync has ended it.
    fn epoch_began(&self, _log_name: &str) {}

    /// Receives the entries of the log segment with the number `seq`. It is called once per segment, in order, and may compute for long. At
    /// that point the segment is durable, but its pushes are not yet acknowledged.
    fn apply(&self, seq: u64, entries: Vec<(JournalEntry, Option<DecodedEntryPayload>)>);
}

/// A push that is waiting until its segment is durable and has been loaded into the ingester's memory.
#[derive(Debug)]
struct PendingPush {
    entry: JournalEntry,
    attachment: Option<DecodedEntryPayload>,
    done: oneshot::Sender<Result<u64, JournalError>>,
    /// The push's share of `log.queue-bytes`, held until the push is in the ingester's memory.
    bytes_permit: OwnedSemaphorePermit,
    /// The push's slot in `log.queue-entries`, held until the push is in the ingester's memory.
    slot_permit: OwnedSemaphorePermit,
}

/// The write-ahead log that this process appends to. Concurrent pushes are grouped into segments, so that they share
/// one write.
pub struct Journal {
    shared: Arc<Shared>,
    queue: mpsc::Sender<PendingPush>,
    queue_bytes: Arc<Semaphore>,
    slots: Arc<Semaphore>,
    stop: CancellationToken,
    stages: BackgroundTasks,
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Journal({})", self.log_name())
    }
}

/// The state that the [`Journal`] shares with its three background tasks. These collect pushes, write them to the log, and load them into
/// the ingester's memory.
struct Shared {
    store: Arc<dyn LogStore>,
    ingester: String,
    config: JournalConfig,
    open: Mutex<OpenEpoch>,
    /// The earlier logs of this process that accept no more writes, each with the number of its last durable segment.
    ended: Mutex<Vec<(LogId, u64)>>,
    durable: AtomicU64,
    /// When the write that is under way began.
    write_began: Mutex<Option<Duration>>,
    uncovered: Mutex<UncoveredBytes>,
    late: Mutex<Option<UnconfirmedSegment>>,
    failed: watch::Sender<Option<JournalError>>,
}

/// A segment whose put succeeded, but too late to be trusted. Meanwhile, another process may have taken over the log, flushed it and
/// deleted it without seeing this segment. Its rows are then not known to be safe, so its pushes have failed with [`JournalError::Sealed`].
#[derive(Clone, Debug)]
pub struct UnconfirmedSegment {
    /// Number of the segment.
    pub seq: u64,
    /// The segment's entries, in order.
    pub entries: Vec<JournalEntry>,
}

#[derive(Clone)]
struct OpenEpoch {
    id: LogId,
    log: Arc<dyn WritableLog>,
}

impl Journal {
    /// Begins a new write-ahead log, and writes an empty first segment so that the log appears in listings. Before you call this, replay
    /// the ingester's earlier logs, which [`open_replayable_logs`](crate::open_replayable_logs) returns.
    #[boxed]
    pub async fn start(
        store: Arc<dyn LogStore>,
        ingester_name: &str,
        config: JournalConfig,
        sink: Arc<dyn CommittedEntryListener>,
    ) -> Result<Self, JournalError> {
        if !is_ingester_name(ingester_name) {
            let reason = format!("invalid ingester name {ingester_name:?}: use letters, digits, '-', '_' and '.'");
            return Err(JournalError::Config { reason });
        }
        let open = write::begin_epoch(&store, ingester_name).await?;
        sink.epoch_began(&open.id.name());
        store.metrics().uncovered_bytes_max.set(i64::try_from(config.bytes_max.0).unwrap_or(i64::MAX));
        let shared = Arc::new(Shared {
            store,
            ingester: ingester_name.to_owned(),
            open: Mutex::new(open),
            ended: Mutex::default(),
            durable: AtomicU64::new(1),
            write_began: Mutex::default(),
            uncovered: Mutex::new(UncoveredBytes::new(config.bytes_max.0)),
            late: Mutex::default(),
            failed: watch::Sender::new(None),
            config,
        });
        Ok(Self::run(shared, sink))
    }

    fn run(shared: Arc<Shared>, apply: Arc<dyn CommittedEntryListener>) -> Self {
        let stop = CancellationToken::new();
        let entries = usize::try_from(shared.config.queue_entries).unwrap_or(usize::MAX).clamp(1, 1 << 20);
        let permits = shared.config.queue_bytes.as_usize() / PERMIT_BYTES;
        let queue_bytes = Arc::new(Semaphore::new(permits.clamp(1, u32::MAX as usize >> 3)));
        let slots = Arc::new(Semaphore::new(entries));
        let (queue, waiting) = mpsc::channel(entries);
        // This channel needs room for only one group of pushes. The collecting task sends the next group only once the previous write has
        // finished.
        let (to_write, groups) = mpsc::channel(1);
        let (to_apply, durable) = mpsc::channel(APPLY_QUEUE);
        let stages = BackgroundTasks::default();
        stages.spawn("log collector", &stop, collect::run(Arc::clone(&shared), waiting, to_write, stop.clone()));
        stages.spawn("log writer", &stop, write::run(Arc::clone(&shared), groups, to_apply, stop.clone()));
        stages.spawn("log applier", &stop, apply::run(apply, durable));
        Self { shared, queue, queue_bytes, slots, stop, stages }
    }

    /// Returns the name of the current log, `<ingester>/<epoch>`. If a failed write has ended that log, its name is still returned until
    /// the next push begins a new one.
    pub fn log_name(&self) -> String {
        self.shared.open.lock().id.name()
    }

    /// Makes an entry durable, loads it into the ingester's memory, and returns the number of its segment. An accepted entry is written
    /// even if the caller is cancelled.
    ///
    /// After an error, the entry is not acknowledged, but it may have been stored and reappear when the log is replayed. Only the error
    /// codes `resource_exhausted` and `failed_precondition` guarantee that it was not stored.
    pub async fn append(&self, entry: JournalEntry) -> Result<u64, JournalError> {
        self.append_with_decoded_payload(entry, None).await
    }

    /// Like [`append`](Self::append). `already_decoded` is passed to [`CommittedEntryListener::apply`] with the entry, or dropped if
    /// the entry is not applied.
    pub async fn append_with_decoded_payload(
        &self,
        entry: JournalEntry,
        already_decoded: Option<DecodedEntryPayload>,
    ) -> Result<u64, JournalError> {
        let clock = self.shared.store.clock();
        let started = clock.monotonic();
        let done = self.enqueue(entry, already_decoded)?;
        let result = done.await.unwrap_or(Err(JournalError::Closed));
        let taken = clock.monotonic().saturating_sub(started);
        self.shared.store.metrics().append_seconds.observe(taken.as_secs_f64());
        result
    }

    fn enqueue(
        &self,
        entry: JournalEntry,
        attachment: Option<DecodedEntryPayload>,
    ) -> Result<oneshot::Receiver<Result<u64, JournalError>>, JournalError> {
        let bytes = entry.encoded_len();
        if bytes > ENTRY_BYTES_MAX {
            return Err(JournalError::TooLarge { bytes, bytes_max: ENTRY_BYTES_MAX });
        }
        let time_in_write = self.time_in_write();
        if time_in_write >= STALLED_AFTER {
            return Err(JournalError::Stalled { seconds: time_in_write.as_secs() });
        }
        let uncovered = self.unflushed_bytes();
        let bytes_max = self.shared.config.bytes_max.0;
        if uncovered >= bytes_max {
            return Err(JournalError::UncoveredFull { bytes: uncovered, bytes_max });
        }
        // Refuse instead of waiting when the queue is full. Waiting pushes would hold memory without a limit.
        let permits = (bytes / PERMIT_BYTES + 1) as u32;
        let bytes_permit = Arc::clone(&self.queue_bytes)
            .try_acquire_many_owned(permits)
            .map_err(|_| JournalError::QueueFull { limit: "log.queue-bytes" })?;
        let slot_permit = Arc::clone(&self.slots)
            .try_acquire_owned()
            .map_err(|_| JournalError::QueueFull { limit: "log.queue-entries" })?;
        let (reply, done) = oneshot::channel();
        // The channel has room for `log.queue-entries` pushes, and this push holds one of those permits. So sending fails only if the
        // channel is closed.
        self.queue
            .try_send(PendingPush { entry, attachment, done: reply, bytes_permit, slot_permit })
            .map_err(|_| JournalError::Closed)?;
        Ok(done)
    }

    /// Writes an empty segment to a new file or object, so that all earlier segments can be deleted. Returns the name
    /// of the log and the number of the new segment.
    pub async fn start_new_log_file(&self) -> Result<LogPosition, JournalError> {
        let open = self.shared.open.lock().clone();
        open.log.cut().await?;
        let blank = JournalEntry { tenant: TenantId::anonymous(), frames: Vec::new() };
        let seq = self.append(blank).await?;
        let now = self.log_name();
        // If a new write-ahead log was started meanwhile, the segment number `seq` may belong to the old log or to the new one. Fail, so
        // that the caller tries again.
        if now != open.id.name() {
            return Err(JournalError::Closed);
        }
        Ok(LogPosition { log_name: now, segment_number: seq })
    }

    /// Returns for how long the current write has been under way, or zero between writes.
    pub fn time_in_write(&self) -> Duration {
        let began = *self.shared.write_began.lock();
        began.map_or(Duration::ZERO, |began| self.shared.store.clock().monotonic().saturating_sub(began))
    }

    /// Returns the number of the last durable segment in the current log.
    pub fn last_durable_segment_number(&self) -> u64 {
        self.shared.durable.load(Ordering::Acquire)
    }

    /// Returns the size of this process's log data that is not known to be in blocks. Data counts until it is passed to
    /// [`delete_flushed_segments`](Self::delete_flushed_segments). Flush well before the size reaches `log.bytes-max`, at which pushes are
    /// refused.
    pub fn unflushed_bytes(&self) -> u64 {
        self.shared.uncovered.lock().bytes()
    }

    /// Returns, for each log, the last segment that must be flushed to blocks so that at most `max_unflushed_bytes` of log data
    /// remain. The map is empty if no more than that remains already.
    pub fn last_segment_to_flush_per_log(&self, max_unflushed_bytes: u64) -> BTreeMap<String, u64> {
        self.shared.uncovered.lock().oldest(max_unflushed_bytes)
    }

    /// Deletes the segments of the current log up to the number `up_to_inclusive`. Their rows must already be in blocks, for every
    /// tenant. Some segments may stay, as [`WritableLog::delete_through`] describes.
    pub async fn delete_flushed_segments(&self, up_to_inclusive: u64) -> Result<(), JournalError> {
        self.delete_flushed_segments_of_log(&self.log_name(), up_to_inclusive).await
    }

    /// Like [`delete_flushed_segments`](Self::delete_flushed_segments), but for any log that this process has written, including those that
    /// accept no more writes.
    #[boxed]
    pub async fn delete_flushed_segments_of_log(
        &self,
        log_name: &str,
        up_to_inclusive: u64,
    ) -> Result<(), JournalError> {
        self.shared.mark_covered(log_name, up_to_inclusive);
        let open = self.shared.open.lock().clone();
        if open.id.name() == log_name && !self.is_ended(&open.id) {
            return open.log.delete_through(up_to_inclusive).await;
        }
        let ended = self.shared.ended.lock().iter().find(|(id, _)| id.name() == log_name).cloned();
        // A log that accepts no more writes is deleted as a whole, once its last segment is in blocks.
        let Some((id, last)) = ended.filter(|(_, last)| *last <= up_to_inclusive) else { return Ok(()) };
        // Delete the finished log now only if it is on a disk. In a bucket, a suspended process may still try to write to the log, so the
        // deletion waits until the ingester's next start.
        if self.shared.store.can_restart_epoch() {
            ReplayableLogHandle::open(&self.shared.store, id.clone()).await?.try_delete().await?;
            tracing::info!(
                log = log_name,
                last,
                "deleted an earlier write-ahead log, because all its data is in blocks"
            );
        }
        self.shared.ended.lock().retain(|(other, _)| *other != id);
        Ok(())
    }

    fn is_ended(&self, id: &LogId) -> bool {
        self.shared.ended.lock().iter().any(|(ended, _)| ended == id)
    }

    /// Resolves when this journal can no longer append, and a new one must be started. That happens if another process has taken over the
    /// log, or if this process was suspended for too long.
    ///
    /// For a log on a disk it never resolves, because a new log begins automatically after a failed write.
    pub async fn wait_until_unwritable(&self) -> JournalError {
        let mut failed = self.shared.failed.subscribe();
        match failed.wait_for(Option::is_some).await {
            Ok(error) => error.clone().unwrap_or(JournalError::Closed),
            Err(_) => JournalError::Closed,
        }
    }

    /// Returns the last segment if its put succeeded too late to be trusted (see [`UnconfirmedSegment`]). The result is final after
    /// [`close`](Self::close).
    pub fn unconfirmed_segment(&self) -> Option<UnconfirmedSegment> {
        self.shared.late.lock().clone()
    }

    /// Resolves if one of the background tasks of the write-ahead log has died, which is a bug. This process can then no longer append to
    /// the log.
    pub async fn wait_for_task_failure(&self) -> SupervisorError {
        self.stages.wait_for_first_failure().await
    }

    /// Refuses new entries, writes the queued ones, and then writes the marker that ends the log (the tombstone). Idempotent.
    pub async fn close(&self) {
        self.stop.cancel();
        self.stages.join().await;
    }
}

impl Shared {
    fn mark_covered(&self, log_name: &str, last_seq: u64) {
        let mut uncovered = self.uncovered.lock();
        uncovered.cover(log_name, last_seq);
        self.store.metrics().uncovered_bytes.set(i64::try_from(uncovered.bytes()).unwrap_or(i64::MAX));
    }

    fn count_durable(&self, log_name: &str, seq: u64, bytes: u64) {
        self.durable.store(seq, Ordering::Release);
        let mut uncovered = self.uncovered.lock();
        uncovered.add(log_name, seq, bytes);
        let metrics = self.store.metrics();
        metrics.segments.inc();
        metrics.bytes.inc_by(bytes);
        metrics.uncovered_bytes.set(i64::try_from(uncovered.bytes()).unwrap_or(i64::MAX));
    }
}
