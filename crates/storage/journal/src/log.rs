//! The traits of a log, independent of where it is stored. One owner appends to an open epoch. A process that takes over an old epoch seals
//! it and reads it.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_runtime::clock::SharedClock;
use futures::stream::BoxStream;
use ulid::Ulid;

use crate::{JournalError, JournalMetrics, Segment};

/// One epoch of one ingester.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LogId {
    /// Name of the ingester: letters, digits, `-`, `_`, `.`.
    pub ingester: String,
    /// The epoch's id, generated when it begins.
    pub epoch: Ulid,
}

impl LogId {
    /// Returns `<ingester>/<epoch>`, the form that catalogs and blocks store.
    pub fn name(&self) -> String {
        format!("{}/{}", self.ingester, self.epoch)
    }

    /// Parses the result of [`name`](Self::name).
    pub fn parse(name: &str) -> Option<Self> {
        let (ingester, epoch) = name.split_once('/')?;
        let epoch = Ulid::from_string(epoch).ok()?;
        is_ingester_name(ingester).then(|| Self { ingester: ingester.to_owned(), epoch })
    }
}

/// Whether this is a valid ingester name. It must be safe to use as a folder name.
pub(crate) fn is_ingester_name(name: &str) -> bool {
    let fits = (1..=200).contains(&name.len()) && !name.starts_with('.');
    fits && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// The storage for logs: a local folder or a bucket.
#[async_trait]
pub trait LogStore: Send + Sync + fmt::Debug + 'static {
    /// Returns the clock for timestamps and pauses.
    fn clock(&self) -> &SharedClock;

    /// Returns the metrics that all logs of this store update.
    fn metrics(&self) -> &JournalMetrics;

    /// Returns the default of `log.flush-interval` for this store.
    fn flush_interval(&self) -> Duration;

    /// Returns the default of `log.flush-bytes` for this store.
    fn flush_bytes(&self) -> usize;

    /// Whether the owner may begin a new epoch on its own after one has ended. This is false where other processes watch the log, because
    /// the owner must then register again.
    fn can_restart_epoch(&self) -> bool;

    /// Lists the names of all ingesters that have a log.
    async fn ingesters(&self) -> Result<Vec<String>, JournalError>;

    /// Lists the epochs of an ingester, oldest first.
    async fn epochs(&self, ingester: &str) -> Result<Vec<Ulid>, JournalError>;

    /// Creates an epoch, to be written by its owner.
    async fn create(&self, log: &LogId) -> Result<Box<dyn Log>, JournalError>;

    /// Opens an epoch that no longer has an owner.
    async fn open_old(&self, log: &LogId) -> Result<Box<dyn OldLog>, JournalError>;
}

/// Why a segment was not made durable.
#[derive(Debug)]
pub enum PutError {
    /// The segment was definitely not written. The next segment can reuse its number.
    NotWritten(JournalError),
    /// The epoch accepts no more writes. Whether this segment was written is unknown.
    Ended(JournalError),
    /// The segment was written, but the epoch has ended. The response came so late that the segment may have been covered and deleted
    /// meanwhile.
    TooLate(JournalError),
}

impl From<PutError> for JournalError {
    fn from(error: PutError) -> Self {
        let (PutError::NotWritten(error) | PutError::Ended(error) | PutError::TooLate(error)) = error;
        error
    }
}

/// The writing side of an open epoch, which only its owner uses. Make only one call at a time.
#[async_trait]
pub trait Log: Send + Sync + 'static {
    /// Makes segment `seq` durable, which must directly follow the previous one. Does not return while the outcome is unknown. Do not
    /// cancel the call unless you abandon the epoch.
    async fn put(&self, seq: u64, bytes: Bytes) -> Result<(), PutError>;

    /// Deletes segments up to and including `seq`, in ascending order, as far as the file layout allows. Never deletes the newest.
    async fn delete_through(&self, seq: u64) -> Result<(), JournalError>;

    /// Ensures that later segments share no file or object with earlier ones, so that all earlier ones can be deleted.
    async fn cut(&self) -> Result<(), JournalError>;

    /// Ends the epoch cleanly with a tombstone at `seq`.
    async fn close(&self, seq: u64) -> Result<(), JournalError>;
}

/// Segments in ascending order. Damage appears as an error at its position, and the stream continues after it.
pub type SegmentStream = BoxStream<'static, Result<Segment, JournalError>>;

/// An epoch that no longer has an owner. It can be sealed, replayed and deleted.
#[async_trait]
pub trait OldLog: Send + Sync + 'static {
    /// Prevents any further appends. Returns the number of the last segment, or 0 if the epoch has no segments left. Idempotent.
    async fn seal(&self) -> Result<u64, JournalError>;

    /// Streams the segments with a number above `after`, skipping tombstones. Call [`seal`](Self::seal) first.
    async fn segments(&self, after: u64) -> Result<SegmentStream, JournalError>;

    /// Returns the stored size of the epoch.
    async fn bytes(&self) -> Result<u64, JournalError>;

    /// Deletes the segments, which must all be covered by blocks. Returns true if nothing of the epoch is left. In a bucket, the tombstone
    /// stays for `log.tombstone-keep`.
    async fn delete(&self) -> Result<bool, JournalError>;
}
