//! What a running backup or restore reports.

use std::sync::atomic::{AtomicU64, Ordering};

use chrono::{DateTime, SecondsFormat};
use flamelake_model::TenantId;

/// Where a run reports its progress and events.
#[derive(Clone, Copy)]
pub struct Report<'a> {
    /// Counters that the run updates continuously.
    pub progress: &'a Progress,
    /// Gets the events as they happen.
    pub listener: &'a dyn Fn(Event),
}

/// Counts that rise during a run.
#[derive(Debug, Default)]
pub struct Progress {
    /// The segments of logs that were read.
    pub segments: AtomicU64,
    /// The bytes of the blocks that the target lacked, in the tenants that have begun.
    pub bytes_planned: AtomicU64,
    /// The bytes that were written.
    pub bytes: AtomicU64,
    /// The files of blocks and the documents that were written.
    pub objects: AtomicU64,
    /// The files of blocks and the documents that were removed.
    pub removed: AtomicU64,
}

/// Something that the operator should be told.
#[derive(Debug)]
pub enum Event {
    /// A backup has copied the tenant.
    Copied {
        /// The tenant.
        tenant: TenantId,
        /// The number of its blocks in the copy.
        blocks: usize,
        /// The number of profiles in these blocks.
        profiles: u64,
    },
    /// A restore has counted the profiles of one snapshot in their target.
    Counted {
        /// The tenant in the storage.
        tenant: TenantId,
        /// The time of the snapshot, in Unix milliseconds.
        snapshot_ms: i64,
        /// The number of profiles that the tenant must have of this snapshot.
        expected: u64,
        /// How many of these it has.
        found: u64,
    },
    /// A decision that the operator should know.
    Note(String),
    /// The target lacks something that it should have. The run goes on with the other tenants, and then fails.
    Fault(String),
}

impl Report<'_> {
    /// Returns a report that discards all events, for temporary copies. Their counts go to `progress`.
    pub(crate) fn silent(progress: &Progress) -> Report<'_> {
        Report { progress, listener: &|_| () }
    }

    pub(crate) fn note(self, text: String) {
        (self.listener)(Event::Note(text));
    }

    pub(crate) fn fault(self, text: String) {
        (self.listener)(Event::Fault(text));
    }
}

impl std::fmt::Debug for Report<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.progress.fmt(f)
    }
}

pub(crate) fn count(counter: &AtomicU64, more: u64) {
    counter.fetch_add(more, Ordering::Relaxed);
}

/// Formats Unix milliseconds exactly, so that the text selects the same snapshot when it is given back.
pub fn show_time(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms).unwrap_or_default().to_rfc3339_opts(SecondsFormat::Millis, true)
}
