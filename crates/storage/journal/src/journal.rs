//! The open epoch of the write-ahead log, with group commit.
//!
//! An *epoch* is the log that one run of an ingester writes, until it stops or a write fails for good. It consists of numbered *segments*,
//! each of which holds a group of pushes and is made durable by one write. A segment is *covered* once all its rows are in blocks.
//!
//! There are three stages, each in its own task:
//!
//! 1. *collect* closes a group when the previous write has finished. If enough bytes are waiting, it closes and encodes the group earlier.
//! 2. *write* keeps one put in flight.
//! 3. *apply* passes durable segments to the head in order, then acknowledges the pushes.

mod collect;
mod fair_queue;
mod write;
mod apply;
mod uncovered;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flamelake_model::TenantId;
use flamelake_runtime::{SupervisorError, Tasks, boxed};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::log::{Log, LogId, LogStore, is_ingester_name};
use crate::segment::BODY_BYTES_MAX;
use crate::{JournalConfig, JournalEntry, JournalError, OldEpoch};
use uncovered::UncoveredBytes;

/// Queued bytes are counted in semaphore permits of this size.
const PERMIT_BYTES: usize = 1024;
/// Maximum size of a single entry.
const ENTRY_BYTES_MAX: usize = BODY_BYTES_MAX / 2;
/// Maximum number of durable segments that wait to be applied.
const APPLY_QUEUE: usize = 4;

/// A value that is passed to [`Apply::apply`] together with an entry. It stays in memory and is never written to the
/// log.
pub type Attachment = Box<dyn std::any::Any + Send + Sync>;

/// Receives the entries that have become durable. The ingester implements it to fill its head.
pub trait Apply: Send + Sync + 'static {
    /// Called when the epoch `<ingester>/<epoch>` begins. Later calls of `apply` belong to it, and `seq` restarts. The first call happens
    /// before [`Journal::start`] returns. Further calls happen only for a log on a disk, after a failed sync.
    fn epoch_began(&self, _log_name: &str) {}

    /// Called in order of `seq`, after the segment is durable and before its pushes are acknowledged. Runs on a blocking thread.
    fn apply(&self, seq: u64, entries: Vec<(JournalEntry, Option<Attachment>)>);
}

/// A push that is waiting until its segment is durable and applied.
#[derive(Debug)]
struct PendingPush {
    entry: JournalEntry,
    attachment: Option<Attachment>,
    done: oneshot::Sender<Result<u64, JournalError>>,
    /// The push's share of `log.queue-bytes`, held until it is applied.
    bytes_permit: OwnedSemaphorePermit,
    /// The push's slot in `log.queue-entries`, held until it is applied.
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
    stages: Tasks,
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Journal({})", self.log_name())
    }
}

/// State that the stages and the handle share.
struct Shared {
    store: Arc<dyn LogStore>,
    ingester: String,
    config: JournalConfig,
    open: Mutex<OpenEpoch>,
    /// Epochs that ended in this process, each with the number of its last durable segment.
    ended: Mutex<Vec<(LogId, u64)>>,
    durable: AtomicU64,
    uncovered: Mutex<UncoveredBytes>,
    late: Mutex<Option<LateSegment>>,
    failed: watch::Sender<Option<JournalError>>,
}

/// A segment whose put was confirmed so late that another process may have sealed, recovered and deleted the log
/// meanwhile. The put then does not prove that the rows are safe, so the segment's pushes have failed with
/// [`JournalError::Sealed`].
#[derive(Clone, Debug)]
pub struct LateSegment {
    /// Number of the segment.
    pub seq: u64,
    /// The segment's entries, in order.
    pub entries: Vec<JournalEntry>,
}

#[derive(Clone)]
struct OpenEpoch {
    id: LogId,
    log: Arc<dyn Log>,
}

impl Journal {
    /// Begins a new epoch and writes its empty segment 1, so that the epoch appears in listings. Replay
    /// [`older_epochs`](crate::older_epochs) first.
    #[boxed]
    pub async fn start(
        store: Arc<dyn LogStore>,
        ingester: &str,
        config: JournalConfig,
        apply: Arc<dyn Apply>,
    ) -> Result<Self, JournalError> {
        if !is_ingester_name(ingester) {
            let reason = format!("invalid ingester name {ingester:?}: use letters, digits, '-', '_' and '.'");
            return Err(JournalError::Config { reason });
        }
        let open = write::begin_epoch(&store, ingester).await?;
        apply.epoch_began(&open.id.name());
        store.metrics().uncovered_bytes_max.set(i64::try_from(config.bytes_max.0).unwrap_or(i64::MAX));
        let shared = Arc::new(Shared {
            store,
            ingester: ingester.to_owned(),
            open: Mutex::new(open),
            ended: Mutex::default(),
            durable: AtomicU64::new(1),
            uncovered: Mutex::new(UncoveredBytes::new(config.bytes_max.0)),
            late: Mutex::default(),
            failed: watch::Sender::new(None),
            config,
        });
        Ok(Self::run(shared, apply))
    }

    fn run(shared: Arc<Shared>, apply: Arc<dyn Apply>) -> Self {
        let stop = CancellationToken::new();
        let entries = usize::try_from(shared.config.queue_entries).unwrap_or(usize::MAX).clamp(1, 1 << 20);
        let permits = shared.config.queue_bytes.as_usize() / PERMIT_BYTES;
        let queue_bytes = Arc::new(Semaphore::new(permits.clamp(1, u32::MAX as usize >> 3)));
        let slots = Arc::new(Semaphore::new(entries));
        let (queue, waiting) = mpsc::channel(entries);
        // The collector closes a group only when the writer is about to be free, so one slot is enough.
        let (to_write, groups) = mpsc::channel(1);
        let (to_apply, durable) = mpsc::channel(APPLY_QUEUE);
        let stages = Tasks::default();
        stages.spawn("log collector", &stop, collect::run(Arc::clone(&shared), waiting, to_write, stop.clone()));
        stages.spawn("log writer", &stop, write::run(Arc::clone(&shared), groups, to_apply, stop.clone()));
        stages.spawn("log applier", &stop, apply::run(apply, durable));
        Self { shared, queue, queue_bytes, slots, stop, stages }
    }

    /// Returns the name of the open epoch, `<ingester>/<epoch>`. After an epoch has ended, its name is still returned
    /// until the next push begins a new epoch.
    pub fn log_name(&self) -> String {
        self.shared.open.lock().id.name()
    }

    /// Makes an entry durable, applies it, and returns its `seq`. An accepted entry is written even if the caller is cancelled. After an
    /// error, the entry is not acknowledged, but it may still reappear in a replay unless the code is `resource_exhausted`.
    pub async fn append(&self, entry: JournalEntry) -> Result<u64, JournalError> {
        self.append_with(entry, None).await
    }

    /// Like [`append`](Self::append). The attachment is passed to [`Apply::apply`] with the entry, or dropped if the entry is not applied.
    pub async fn append_with(&self, entry: JournalEntry, attachment: Option<Attachment>) -> Result<u64, JournalError> {
        let clock = self.shared.store.clock();
        let started = clock.monotonic();
        let done = self.enqueue(entry, attachment)?;
        let result = done.await.unwrap_or(Err(JournalError::Closed));
        let taken = clock.monotonic().saturating_sub(started);
        self.shared.store.metrics().append_seconds.observe(taken.as_secs_f64());
        result
    }

    fn enqueue(
        &self,
        entry: JournalEntry,
        attachment: Option<Attachment>,
    ) -> Result<oneshot::Receiver<Result<u64, JournalError>>, JournalError> {
        let bytes = entry.bytes();
        if bytes > ENTRY_BYTES_MAX {
            return Err(JournalError::TooLarge { bytes, bytes_max: ENTRY_BYTES_MAX });
        }
        let uncovered = self.uncovered_bytes();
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
        // The channel has as much capacity as there are slots, so this fails only if it is closed.
        self.queue
            .try_send(PendingPush { entry, attachment, done: reply, bytes_permit, slot_permit })
            .map_err(|_| JournalError::Closed)?;
        Ok(done)
    }

    /// Writes an empty segment to a new file or object, so that all earlier segments can be deleted. Returns the name
    /// of the log and the number of the new segment.
    pub async fn cut(&self) -> Result<(String, u64), JournalError> {
        let open = self.shared.open.lock().clone();
        open.log.cut().await?;
        let blank = JournalEntry { tenant: TenantId::anonymous(), frames: Vec::new() };
        let seq = self.append(blank).await?;
        let now = self.log_name();
        // If a new epoch began meanwhile, fail so that the caller tries again.
        if now == open.id.name() { Ok((now, seq)) } else { Err(JournalError::Closed) }
    }

    /// Returns the number of the last durable segment in the open epoch.
    pub fn durable_seq(&self) -> u64 {
        self.shared.durable.load(Ordering::Acquire)
    }

    /// Returns the size of this process's log data that has not been passed to [`delete_covered`](Self::delete_covered). Flush well before
    /// it reaches `log.bytes-max`, at which pushes are refused.
    pub fn uncovered_bytes(&self) -> u64 {
        self.shared.uncovered.lock().bytes()
    }

    /// Returns, for each log, the last segment that must be flushed to blocks so that at most `keep_bytes` of log data
    /// remain. The map is empty if no more than that remains already.
    pub fn oldest_segments(&self, keep_bytes: u64) -> BTreeMap<String, u64> {
        self.shared.uncovered.lock().oldest(keep_bytes)
    }

    /// Deletes segments of the open epoch up to and including `through`, but never the newest. Blocks must cover them for every tenant.
    pub async fn delete_covered(&self, through: u64) -> Result<(), JournalError> {
        self.delete_covered_of(&self.log_name(), through).await
    }

    /// Like [`delete_covered`](Self::delete_covered), for any epoch of this process, including ended ones.
    #[boxed]
    pub async fn delete_covered_of(&self, log_name: &str, through: u64) -> Result<(), JournalError> {
        self.shared.mark_covered(log_name, through);
        let open = self.shared.open.lock().clone();
        if open.id.name() == log_name && !self.is_ended(&open.id) {
            return open.log.delete_through(through).await;
        }
        let ended = self.shared.ended.lock().iter().find(|(id, _)| id.name() == log_name).cloned();
        // An ended epoch is deleted as a whole, once its last segment is covered.
        let Some((id, last)) = ended.filter(|(_, last)| *last <= through) else { return Ok(()) };
        // In a bucket, a suspended writer may still hold the sealed log, so cleanup is left to the next start.
        if self.shared.store.can_restart_epoch() {
            OldEpoch::open(&self.shared.store, id.clone()).await?.delete().await?;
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

    /// Resolves when appending is impossible until a new journal is started: a peer sealed the log, or this process was suspended for too
    /// long. For a log on a disk it never resolves, because a new epoch begins automatically.
    pub async fn failed(&self) -> JournalError {
        let mut failed = self.shared.failed.subscribe();
        match failed.wait_for(Option::is_some).await {
            Ok(error) => error.clone().unwrap_or(JournalError::Closed),
            Err(_) => JournalError::Closed,
        }
    }

    /// Returns the last segment if its put succeeded too late to be trusted (see [`LateSegment`]). The result is final after
    /// [`close`](Self::close).
    pub fn late_segment(&self) -> Option<LateSegment> {
        self.shared.late.lock().clone()
    }

    /// Resolves if one of the journal's background tasks has died, which is a bug. This process can then no longer
    /// append.
    pub async fn broken(&self) -> SupervisorError {
        self.stages.failed().await
    }

    /// Refuses new entries, writes the queued ones, and ends the epoch with a tombstone, which marks the end of the log. Idempotent.
    pub async fn close(&self) {
        self.stop.cancel();
        self.stages.join().await;
    }
}

impl Shared {
    fn mark_covered(&self, log_name: &str, through: u64) {
        let mut uncovered = self.uncovered.lock();
        uncovered.cover(log_name, through);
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
