//! Replays the write-ahead logs of earlier ingester runs (epochs), oldest first.

use std::sync::Arc;

use futures::{StreamExt, stream};

pub use crate::log::SegmentStream;
use crate::log::{LogId, LogStore, ReplayableLog};
use crate::{JournalError, JournalMetrics};
use flamelake_runtime::clock::SharedClock;

/// What is left of a write-ahead log after an attempt to delete it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogDeletionOutcome {
    /// Nothing is left, so the catalogs no longer need to track the log.
    Complete,
    /// Part of the log remains, such as its end marker. Try again later.
    Incomplete,
}

/// A stored write-ahead log that is opened for reading, usually that of an earlier run of an ingester. After
/// [`seal`](Self::seal), no process can append to it.
pub struct ReplayableLogHandle {
    id: LogId,
    log: Box<dyn ReplayableLog>,
    clock: SharedClock,
    metrics: JournalMetrics,
}

impl std::fmt::Debug for ReplayableLogHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ReplayableLogHandle({})", self.id.name())
    }
}

/// Opens all write-ahead logs of an ingester, oldest first. `excluded_log_name` is the name (`<ingester>/<epoch>`) of the log that is being
/// written now, which is left out.
pub async fn open_replayable_logs(
    store: &Arc<dyn LogStore>,
    ingester_name: &str,
    excluded_log_name: Option<&str>,
) -> Result<Vec<ReplayableLogHandle>, JournalError> {
    let mut found = Vec::new();
    for epoch in store.epochs(ingester_name).await? {
        let id = LogId { ingester: ingester_name.to_owned(), epoch };
        if excluded_log_name != Some(id.name().as_str()) {
            found.push(ReplayableLogHandle::open(store, id).await?);
        }
    }
    Ok(found)
}

impl ReplayableLogHandle {
    /// Opens the write-ahead log with this id.
    pub async fn open(store: &Arc<dyn LogStore>, id: LogId) -> Result<Self, JournalError> {
        let log = store.open_old(&id).await?;
        Ok(Self { id, log, clock: Arc::clone(store.clock()), metrics: store.metrics().clone() })
    }

    /// Returns `<ingester>/<epoch>`, the form that catalogs and blocks store.
    pub fn log_name(&self) -> String {
        self.id.name()
    }

    /// Returns the id of the log.
    pub fn id(&self) -> &LogId {
        &self.id
    }

    /// Prevents any further appends. Returns the number of the last segment, or 0 if the log has no segments. Idempotent.
    pub async fn seal(&self) -> Result<u64, JournalError> {
        self.log.seal().await
    }

    /// Streams the segments with a number above `after_segment_number`, in order. Call [`seal`](Self::seal) first.
    ///
    /// A segment that cannot be read yields an error in its place:
    /// - [`JournalError::Damaged`]: it is corrupt. The stream continues.
    /// - [`JournalError::Missing`]: its number is absent from the log. That is harmless only if its rows are already in blocks. The stream
    ///   continues.
    /// - [`JournalError::Vanished`]: another process has meanwhile flushed its rows to blocks and deleted it.
    pub async fn read_segments_after(&self, after_segment_number: u64) -> Result<SegmentStream, JournalError> {
        let segments = self.log.segments(after_segment_number).await?;
        let clock = Arc::clone(&self.clock);
        let metrics = self.metrics.clone();
        let started = self.clock.monotonic();
        let measured = stream::once(async move {
            metrics.replay_seconds.observe(clock.monotonic().saturating_sub(started).as_secs_f64());
        });
        Ok(segments.chain(measured.filter_map(|()| async { None })).boxed())
    }

    /// Returns the stored size of the log in bytes.
    pub async fn size_bytes(&self) -> Result<u64, JournalError> {
        self.log.bytes().await
    }

    /// Deletes the log's segments. Call it only once all their rows are stored in blocks.
    ///
    /// In a bucket, the log's end marker is kept for `log.tombstone-keep`, so call this periodically until the deletion is complete.
    pub async fn try_delete(&self) -> Result<LogDeletionOutcome, JournalError> {
        let is_deleted = self.log.delete().await?;
        Ok(if is_deleted { LogDeletionOutcome::Complete } else { LogDeletionOutcome::Incomplete })
    }
}
