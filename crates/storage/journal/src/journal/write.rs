//! The second of the write-ahead log's three tasks. It writes one segment at a time, and numbers segments without gaps. If a failed write
//! ends the log, it begins a new one (a new epoch).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use ulid::Ulid;

use super::apply::DurableEvent;
use super::collect::Group;
use super::{OpenEpoch, PendingPush, Shared, UnconfirmedSegment};
use crate::JournalError;
use crate::log::{LogId, LogStore, SegmentPutError};
use crate::segment::PackedBody;

/// Minimum time between attempts to begin a new log after a failed write.
const BEGIN_PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn run(
    shared: Arc<Shared>,
    mut groups: mpsc::Receiver<Group>,
    to_apply: mpsc::Sender<DurableEvent>,
    stop: CancellationToken,
) {
    let open = shared.open.lock().clone();
    let mut writer = Writer { shared, to_apply, state: State::Open { open, last: 1 } };
    while let Some(Group { packed, waiting, turn }) = groups.recv().await {
        *writer.shared.write_began.lock() = Some(writer.shared.store.clock().monotonic());
        let written = writer.write(packed, &waiting).await;
        *writer.shared.write_began.lock() = None;
        // Release the permit to write now, so that the next segment is written while this one is loaded into the ingester's memory.
        drop(turn);
        match written {
            Ok(seq) => {
                // Sending cannot fail, because the receiving task runs until this task has ended.
                let _ = writer.to_apply.send(DurableEvent::Segment { log: writer.log_name(), seq, waiting }).await;
            }
            Err(error) => {
                for waiting in waiting {
                    let _ = waiting.done.send(Err(error.clone()));
                }
            }
        }
    }
    if stop.is_cancelled() {
        writer.close().await;
    }
}

struct Writer {
    shared: Arc<Shared>,
    to_apply: mpsc::Sender<DurableEvent>,
    state: State,
}

enum State {
    Open {
        open: OpenEpoch,
        last: u64,
    },
    /// The current log accepts no more writes, so a new log must be started first.
    Ended {
        error: JournalError,
        tried_at: Option<Duration>,
    },
}

impl Writer {
    fn log_name(&self) -> String {
        self.shared.open.lock().id.name()
    }

    /// Writes one segment and returns its number.
    async fn write(&mut self, packed: PackedBody, waiting: &[PendingPush]) -> Result<u64, JournalError> {
        if let State::Ended { error, tried_at } = &self.state {
            let error = error.clone();
            let tried_at = *tried_at;
            self.restart_epoch(error, tried_at).await?;
        }
        let State::Open { open, last } = &mut self.state else { return Err(JournalError::Closed) };
        let seq = *last + 1;
        let bytes = packed.finish(open.id.epoch, seq);
        let size = bytes.len() as u64;
        match open.log.put(seq, bytes).await {
            Ok(()) => {
                *last = seq;
                self.shared.count_durable(&open.id.name(), seq, size);
                Ok(seq)
            }
            // The segment is certainly not stored, so the next group can use the same number.
            Err(SegmentPutError::NotWritten(error)) => Err(error),
            Err(SegmentPutError::Ended(error)) => {
                let id = open.id.clone();
                let last = *last;
                self.end(id, last, &error);
                Err(error)
            }
            Err(SegmentPutError::TooLate(error)) => {
                let id = open.id.clone();
                let last = *last;
                let entries = waiting.iter().map(|waiting| waiting.entry.clone()).collect();
                *self.shared.late.lock() = Some(UnconfirmedSegment { seq, entries });
                self.end(id, last, &error);
                Err(error)
            }
        }
    }

    fn end(&mut self, id: LogId, last: u64, error: &JournalError) {
        tracing::error!(log = %id.name(), last, error = error as &dyn std::error::Error, "cannot write to the write-ahead log; pushes to this ingester fail until it has started a new log, which it attempts automatically");
        self.shared.ended.lock().push((id, last));
        self.state = State::Ended { error: error.clone(), tried_at: None };
        if !self.shared.store.can_restart_epoch() {
            self.shared.failed.send_replace(Some(error.clone()));
        }
    }

    /// Begins a new write-ahead log after a failed write, if the log is on a disk. If the log is in a bucket, this returns `error`, because
    /// the ingester must first register again with the cluster.
    async fn restart_epoch(&mut self, error: JournalError, tried_at: Option<Duration>) -> Result<(), JournalError> {
        let Shared { store, ingester, .. } = &*self.shared;
        let now = store.clock().monotonic();
        if !store.can_restart_epoch() || tried_at.is_some_and(|tried_at| now < tried_at + BEGIN_PAUSE) {
            return Err(error);
        }
        match begin_epoch(store, ingester).await {
            Ok(open) => {
                tracing::info!(log = %open.id.name(), "started a new write-ahead log after a failed write");
                *self.shared.open.lock() = open.clone();
                self.shared.durable.store(1, Ordering::Release);
                let _ = self.to_apply.send(DurableEvent::Epoch { log: open.id.name() }).await;
                self.state = State::Open { open, last: 1 };
                Ok(())
            }
            Err(error) => {
                self.state = State::Ended { error: error.clone(), tried_at: Some(now) };
                Err(error)
            }
        }
    }

    async fn close(&mut self) {
        let State::Open { open, last } = &self.state else { return };
        if let Err(error) = open.log.close(last + 1).await {
            // A warning is enough, because the next start of the ingester writes the missing end marker.
            tracing::warn!(log = %open.id.name(), error = &error as &dyn std::error::Error, "the write-ahead log was not closed cleanly; the next start will recover it");
        }
    }
}

/// Creates a new write-ahead log, and writes its empty first segment. The id of the new log sorts after those of all older logs of the
/// ingester.
pub(super) async fn begin_epoch(store: &Arc<dyn LogStore>, ingester: &str) -> Result<OpenEpoch, JournalError> {
    let newest = store.epochs(ingester).await?.pop();
    let id = LogId { ingester: ingester.to_owned(), epoch: next_epoch(store.clock(), newest) };
    let log = store.create(&id).await?;
    match log.put(1, PackedBody::pack(ingester, &[]).finish(id.epoch, 1)).await {
        Ok(()) => Ok(OpenEpoch { id, log: Arc::from(log) }),
        Err(error) => {
            drop(log);
            if store.can_restart_epoch() {
                // Do not leave an empty folder behind for each attempt. If this fails too, the next start removes the folder.
                let _ = store.open_old(&id).await?.delete().await;
            }
            Err(error.into())
        }
    }
}

/// Generates the id of a new write-ahead log from the current time. Logs are replayed in the order of their ids. So the id sorts after
/// `newest`, the id of the previous log, even if the clock was set back.
fn next_epoch(clock: &SharedClock, newest: Option<Ulid>) -> Ulid {
    let now_ms = u64::try_from(clock.unix_nanos() / 1_000_000).unwrap_or(0);
    let ms = newest.map_or(now_ms, |newest| now_ms.max(newest.timestamp_ms() + 1));
    Ulid::from_parts(ms, clock.random())
}
