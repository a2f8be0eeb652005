//! Progress counters and events of a running backup or restore.

use std::sync::atomic::{AtomicU64, Ordering};

use flamelake_model::TenantId;
use jiff::Timestamp;

/// The receiver of a run's progress and events.
#[derive(Clone, Copy)]
pub struct ProgressReporter<'a> {
    /// Counters that the run updates continuously.
    pub progress: &'a ProgressCounters,
    /// Called for each event as it happens.
    pub listener: &'a dyn Fn(ProgressEvent),
}

/// Counters that show the progress of a backup or restore.
#[derive(Debug, Default)]
pub struct ProgressCounters {
    /// The number of write-ahead log segments that were read.
    pub segments: AtomicU64,
    /// The total size of the blocks that must be copied. It grows as the run starts on further tenants.
    pub bytes_planned: AtomicU64,
    /// The bytes that were written.
    pub bytes: AtomicU64,
    /// The number of block files and documents that were written.
    pub objects: AtomicU64,
    /// The number of block files and documents that were removed.
    pub removed: AtomicU64,
}

/// An event of a backup or restore that is shown to the operator.
#[derive(Debug)]
pub enum ProgressEvent {
    /// A backup has copied the tenant.
    Copied {
        /// The tenant.
        tenant: TenantId,
        /// The number of the tenant's blocks in the snapshot.
        blocks: usize,
        /// The number of profiles in these blocks.
        profiles: u64,
    },
    /// A restore has checked how many profiles of a snapshot are now in the storage.
    Counted {
        /// The tenant in the storage.
        tenant: TenantId,
        /// The time of the snapshot, in Unix milliseconds.
        snapshot_ms: i64,
        /// The number of the snapshot's profiles that the tenant should have.
        expected: u64,
        /// The number of expected profiles that were found.
        found: u64,
    },
    /// An informational message, for example about a decision that the run has made.
    Note(String),
    /// Something could not be copied or restored. The run continues with the other tenants, and fails at the end.
    Fault(String),
}

impl ProgressReporter<'_> {
    /// Returns a reporter that discards all events and only counts in `progress`. It is used for copies into temporary folders.
    pub(crate) fn silent(progress: &ProgressCounters) -> ProgressReporter<'_> {
        ProgressReporter { progress, listener: &|_| () }
    }

    pub(crate) fn note(self, text: String) {
        (self.listener)(ProgressEvent::Note(text));
    }

    pub(crate) fn fault(self, text: String) {
        (self.listener)(ProgressEvent::Fault(text));
    }
}

impl std::fmt::Debug for ProgressReporter<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.progress.fmt(f)
    }
}

pub(crate) fn count(counter: &AtomicU64, more: u64) {
    counter.fetch_add(more, Ordering::Relaxed);
}

/// Formats Unix milliseconds as RFC 3339 without rounding, so that passing the text to `--at` selects the same snapshot.
pub fn format_timestamp(unix_ms: i64) -> String {
    format!("{:.3}", Timestamp::from_millisecond(unix_ms).unwrap_or_default())
}
