//! The write-ahead log, which makes a push durable before it is acknowledged (promise P1; docs/design/log.md).
//!
//! A good reading order:
//!
//! 1. [`Segment`] is the unit that is written.
//! 2. [`log`] defines the traits. [`file_log`] implements them on a disk and [`object_log`] in a bucket. One test suite (feature
//!    `test-suite`) checks both.
//! 3. [`Journal`] is the open epoch, with group commit.
//! 4. [`OldEpoch`] replays an earlier epoch.
//!
//! The crate knows nothing about heads, blocks or catalogs, and does not interpret frames. It delivers durable entries through [`DurableEntrySink`],
//! and learns what blocks cover through [`Journal::delete_flushed_segments`].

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
#[cfg(any(test, feature = "test-suite"))]
pub mod suite;

pub use combined::CombinedLogStore;
pub use config::JournalConfig;
pub use error::JournalError;
pub use file_log::FileLogStore;
pub use journal::{DurableEntrySink, EntryAttachment, Journal, LateConfirmedSegment};
pub use log::{LogId, LogStore};
pub use metrics::JournalMetrics;
pub use object_log::ObjectLogStore;
pub use old_epoch::{OldEpoch, SegmentStream, open_older_epochs};
pub use open::{log_folder, open_log_store};
pub use segment::{JournalEntry, Segment, SegmentError};
