//! Adds the rows of durable write-ahead log segments to the head, which makes them visible to queries.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use flamelake_journal::{CommittedEntryListener, DecodedEntryPayload, JournalEntry};
use flamelake_model::TenantId;
use flamelake_pprof::frame::ProfileFrame;
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::error;

use crate::decoded_frames::{Arrival, DecodedFrame, DecodedFrames, FingerprintedFrame};
use crate::head::Head;
use crate::head::generation::AppendBuffers;
use crate::metrics::Metrics;

/// Adds the rows of durable write-ahead log segments to the ingester's memory. The log calls it in the order of the segments' sequence
/// numbers.
#[derive(Debug)]
pub(crate) struct HeadApplier {
    head: Arc<Head>,
    clock: SharedClock,
    metrics: Arc<Metrics>,
    /// When a tenant's unflushed rows from the current log reach this size, `flush_requested` is notified.
    flush_bytes: u64,
    flush_requested: Arc<Notify>,
    scratch: Mutex<AppendBuffers>,
    epochs: Mutex<Vec<AppliedEpoch>>,
}

/// Tracks how much of one of this process's own write-ahead logs has been added to the rows in memory.
#[derive(Clone, Debug)]
pub(crate) struct AppliedEpoch {
    pub(crate) log: String,
    /// The sequence number of the last log segment whose rows have been added to memory. All earlier segments have been added too.
    pub(crate) seq: u64,
    /// The sequence numbers of the log segments without rows. At the end of a delete request, the ingester writes an empty segment, so that
    /// all earlier segments can be removed.
    empty: BTreeSet<u64>,
}

impl AppliedEpoch {
    /// Returns the number of the last log segment, at most `seq`, that has rows. The log may be deleted only up to that segment.
    ///
    /// The empty segments after it must stay. No tenant's catalog says that they are in blocks, so a replay would report the log as damaged
    /// if they were missing.
    pub(crate) fn last_segment_with_rows(&self, seq: u64) -> u64 {
        (0..=seq).rev().find(|seq| !self.empty.contains(seq)).unwrap_or(0)
    }
}

/// A profile of a durable log segment.
struct LoggedFrame {
    encoded: Bytes,
    arrival: Arrival,
    kept: Option<DecodedFrame>,
}

impl CommittedEntryListener for HeadApplier {
    fn epoch_began(&self, log_name: &str) {
        self.epochs.lock().push(AppliedEpoch { log: log_name.to_owned(), seq: 0, empty: BTreeSet::new() });
    }

    fn apply(&self, seq: u64, entries: Vec<(JournalEntry, Option<DecodedEntryPayload>)>) {
        let Some(log) = self.epochs.lock().last().map(|epoch| epoch.log.clone()) else {
            error!(
                seq,
                "internal error: profiles were skipped, because they arrived before the ingester had opened its write-ahead log. They may be missing from query results; please report this bug"
            );
            return;
        };
        // Group the profiles by tenant, so that a query sees all of a tenant's rows in this log segment or none of them.
        let mut by_tenant: Vec<(TenantId, Vec<LoggedFrame>)> = Vec::new();
        for (entry, attachment) in entries {
            // A distributor in the same process may have attached the profiles in decoded form to the log entry. Only the other profiles
            // need decoding.
            let decoded = attachment.and_then(|attachment| attachment.downcast::<DecodedFrames>().ok());
            let mut decoded = decoded.into_iter().flat_map(|frames| *frames);
            let frames = entry.frames.into_iter().map(|encoded| {
                let (arrival, kept) = decoded.next().unwrap_or_default();
                LoggedFrame { encoded, arrival, kept }
            });
            match by_tenant.iter_mut().find(|(tenant, _)| *tenant == entry.tenant) {
                Some((_, known)) => known.extend(frames),
                None => by_tenant.push((entry.tenant.clone(), frames.collect())),
            }
        }
        let is_empty = by_tenant.is_empty();
        for (tenant, frames) in by_tenant {
            // Each profile is decoded only when its turn comes, and so reuses the memory of the one before. A whole decoded segment would
            // not fit into the CPU's cache.
            let frames = frames.into_iter().filter_map(|LoggedFrame { encoded, arrival, kept }| {
                let frame = match kept {
                    Some(kept) => kept.profile,
                    None => FingerprintedFrame::new(self.decode(&tenant, &encoded)?),
                };
                Some(FingerprintedFrame { arrival, ..frame })
            });
            self.apply_tenant(&tenant, &log, seq, frames);
        }
        if let Some(epoch) = self.epochs.lock().last_mut() {
            epoch.seq = seq;
            epoch.empty.extend(is_empty.then_some(seq));
        }
    }
}

impl HeadApplier {
    pub(crate) fn new(
        head: Arc<Head>,
        clock: SharedClock,
        metrics: Arc<Metrics>,
        flush_bytes: u64,
        flush_requested: Arc<Notify>,
    ) -> Self {
        Self { head, clock, metrics, flush_bytes, flush_requested, scratch: Mutex::default(), epochs: Mutex::default() }
    }

    /// The logs that this process opened and still tracks, oldest first. The last one is the open log.
    pub(crate) fn epochs(&self) -> Vec<AppliedEpoch> {
        self.epochs.lock().clone()
    }

    /// Stops tracking a write-ahead log that was closed and then deleted after all its rows were stored in blocks.
    pub(crate) fn forget_epoch(&self, log: &str) {
        self.epochs.lock().retain(|epoch| epoch.log != log);
    }

    pub(crate) fn apply_tenant(
        &self,
        tenant: &TenantId,
        log: &str,
        seq: u64,
        frames: impl IntoIterator<Item = FingerprintedFrame>,
    ) {
        let Some(head) = self.head.tenant(tenant) else {
            error!(%tenant, log, seq, "internal error: profiles in the write-ahead log were skipped, because the ingester had not loaded their tenant. They may be missing from query results; please report this bug");
            return;
        };
        let mut frames = frames.into_iter().inspect(|_| self.metrics.profiles_total.inc()).peekable();
        if frames.peek().is_some() {
            let memory = &self.head.memory;
            let held_before = self.head.memory.used_bytes();
            let size = head.apply(&self.head, log, seq, frames, self.clock.monotonic(), &mut self.scratch.lock());
            // Notify the flush task only when the size crosses the threshold, not on every write above it. A failed flush is retried with
            // its own backoff.
            let became_large = size.start < self.flush_bytes && size.end >= self.flush_bytes;
            if became_large || (held_before..memory.used_bytes()).contains(&memory.near_full_bytes()) {
                self.flush_requested.notify_one();
            }
        }
    }

    /// Decodes a frame (an encoded profile) from the write-ahead log. A failure means a bug or a damaged log, so the frame is reported and
    /// skipped, and the other frames are applied.
    pub(crate) fn decode(&self, tenant: &TenantId, bytes: &Bytes) -> Option<ProfileFrame> {
        ProfileFrame::decode(bytes)
            .inspect_err(|error| {
                self.metrics.damaged_frames_total.inc();
                error!(%tenant, error = error as &dyn std::error::Error, "cannot decode a profile in the write-ahead log; the profile is skipped");
            })
            .ok()
    }
}
