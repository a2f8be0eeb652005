//! The last of the write-ahead log's three tasks. It loads durable segments into the ingester's memory in order, and then acknowledges
//! their pushes.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::{CommittedEntryListener, INLINE_BYTES_MAX, PendingPush};
use crate::JournalError;

/// A message from the task that writes the log to the task that loads segments into memory. It says that a new log has begun, or that a
/// segment is durable.
pub(super) enum DurableEvent {
    Epoch { log: String },
    Segment { log: String, seq: u64, waiting: Vec<PendingPush> },
}

pub(super) async fn run(apply: Arc<dyn CommittedEntryListener>, mut durable: mpsc::Receiver<DurableEvent>) {
    while let Some(durable) = durable.recv().await {
        match durable {
            DurableEvent::Epoch { log } => apply.epoch_began(&log),
            DurableEvent::Segment { log, seq, waiting } => apply_segment(&apply, log, seq, waiting).await,
        }
    }
}

async fn apply_segment(apply: &Arc<dyn CommittedEntryListener>, log: String, seq: u64, waiting: Vec<PendingPush>) {
    let mut entries = Vec::with_capacity(waiting.len());
    let mut acknowledge = Vec::with_capacity(waiting.len());
    for PendingPush { entry, attachment, done, bytes_permit, slot_permit } in waiting {
        entries.extend(Some((entry, attachment)).filter(|(entry, _)| !entry.frames.is_empty()));
        acknowledge.push((done, (bytes_permit, slot_permit)));
    }
    let is_small = entries.iter().map(|(entry, _)| entry.encoded_len()).sum::<usize>() <= INLINE_BYTES_MAX;
    let head = Arc::clone(apply);
    let applied = flamelake_runtime::spawn_blocking_unless(is_small, move || head.apply(seq, entries)).await;
    let result = match applied {
        Ok(()) => Ok(seq),
        Err(error) => {
            tracing::error!(%log, seq, error = &error as &dyn std::error::Error, "a segment of the write-ahead log was stored, but could not be loaded into the ingester's memory");
            Err(JournalError::Apply { log, seq })
        }
    };
    for (done, _queued) in acknowledge {
        // Sending fails if the caller was cancelled. Its entry stays in the log and in the ingester's memory.
        let _ = done.send(result.clone());
    }
}
