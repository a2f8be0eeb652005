//! The write-ahead log, which makes a push durable before it is acknowledged (docs/design/log.md). It keeps promise P1 of ARCHITECTURE.md:
//! an acknowledged profile is never lost.
//!
//! A good reading order:
//!
//! - [`WriteAheadLogSegment`] is the unit that is written.
//! - [`log`] defines the traits. [`file_log`] implements them on a disk and [`object_log`] in a bucket. The tests in [`suite`] check
//!   both.
//! - [`Journal`] appends to the current log, and groups concurrent pushes into one write.
//! - [`ReplayableLogHandle`] replays the log of an earlier run.
//!
//! The crate knows nothing about the ingester's memory, blocks or catalogs, and treats profiles as opaque bytes. It delivers durable
//! entries through [`CommittedEntryListener`]. It learns which segments are stored in blocks through [`Journal::delete_flushed_segments`].

mod config;
mod error;
mod segment;
pub mod log;
pub mod file_log;
pub mod object_log;
mod journal;
mod old_epoch;
mod metrics;
mod open;
mod combined;
pub mod suite;

pub use combined::MultiLocationLogStore;
pub use config::JournalConfig;
pub use error::JournalError;
pub use file_log::FileLogStore;
pub use journal::{CommittedEntryListener, DecodedEntryPayload, Journal, LogPosition, UnconfirmedSegment};
pub use log::{LogId, LogStore};
pub use metrics::JournalMetrics;
pub use object_log::BucketLogStore;
pub use old_epoch::{LogDeletionOutcome, ReplayableLogHandle, SegmentStream, open_replayable_logs};
pub use open::{LogLocation, open_log_store};
pub use segment::{JournalEntry, LogSegmentDecodeError, WriteAheadLogSegment};
