//! The traits of a write-ahead log, independent of where it is stored. Each run of an ingester writes its own log, called an epoch, and
//! only that ingester appends to it. A process that takes over an old epoch first seals it against further appends, and then reads it.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_runtime::clock::SharedClock;
use futures::stream::BoxStream;
use ulid::Ulid;

use crate::{JournalError, JournalMetrics, WriteAheadLogSegment};

/// Identifies one write-ahead log: the ingester that writes it, and the run of that ingester (the epoch).
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LogId {
    /// Name of the ingester: letters, digits, `-`, `_`, `.`.
    pub ingester: String,
    /// Distinguishes this log from the other logs of the same ingester. It is generated when the log begins.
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

    /// Whether segments are compressed. That pays for a bucket, where each byte is also hashed, encrypted and sent.
    fn is_compressed(&self) -> bool;

    /// Whether an ingester may simply begin a new log after a failed write has ended its current one. This is false for logs in a bucket,
    /// which other processes can read and take over. The ingester must then first register again with the cluster.
    fn can_restart_epoch(&self) -> bool;

    /// Lists the names of all ingesters that have a log.
    async fn ingesters(&self) -> Result<Vec<String>, JournalError>;

    /// Lists the ids (epochs) of an ingester's logs, oldest first.
    async fn epochs(&self, ingester: &str) -> Result<Vec<Ulid>, JournalError>;

    /// Creates a new, empty log for the calling ingester to append to.
    async fn create(&self, log: &LogId) -> Result<Box<dyn WritableLog>, JournalError>;

    /// Opens a log that its ingester no longer writes.
    async fn open_old(&self, log: &LogId) -> Result<Box<dyn ReplayableLog>, JournalError>;
}

/// Why a segment was not made durable.
#[derive(Debug)]
pub enum SegmentPutError {
    /// The segment was definitely not written. The next segment can reuse its number.
    NotWritten(JournalError),
    /// The log accepts no more writes. Whether this segment was written is unknown.
    Ended(JournalError),
    /// The segment was written, but the store confirmed it so late that another process may have flushed and deleted the log without this
    /// segment. The log accepts no more writes.
    TooLate(JournalError),
}

impl From<SegmentPutError> for JournalError {
    fn from(error: SegmentPutError) -> Self {
        let (SegmentPutError::NotWritten(error) | SegmentPutError::Ended(error) | SegmentPutError::TooLate(error)) =
            error;
        error
    }
}

/// A write-ahead log that is open for appending. Only the ingester that created it uses it. Write only one segment at a time.
#[async_trait]
pub trait WritableLog: Send + Sync + 'static {
    /// Makes the segment number `seq` durable, which must directly follow the previous one. Does not return while the outcome is unknown.
    /// Do not cancel the call unless you will never write to this log again.
    async fn put(&self, seq: u64, bytes: Bytes) -> Result<(), SegmentPutError>;

    /// Deletes the segments with numbers up to and including `seq`, in ascending order. A segment stays if it shares a file with a later
    /// segment that is still needed. In a bucket, the newest segment always stays. On a disk, the newest file stays, but it may be empty.
    async fn delete_through(&self, seq: u64) -> Result<(), JournalError>;

    /// Ensures that later segments share no file or object with earlier ones, so that all earlier ones can be deleted.
    async fn cut(&self) -> Result<(), JournalError>;

    /// Ends the log cleanly, by writing an end marker (a tombstone) as the segment number `seq`.
    async fn close(&self, seq: u64) -> Result<(), JournalError>;
}

/// Segments in ascending order. Damage appears as an error at its position, and the stream continues after it.
pub type SegmentStream = BoxStream<'static, Result<WriteAheadLogSegment, JournalError>>;

/// A write-ahead log that its ingester no longer writes. It can be sealed against further appends, replayed and deleted.
#[async_trait]
pub trait ReplayableLog: Send + Sync + 'static {
    /// Prevents any further appends. Returns the number of the last segment, or 0 if the log has no segments left. Idempotent.
    async fn seal(&self) -> Result<u64, JournalError>;

    /// Streams the segments with a number above `after`, skipping end markers (tombstones). Call [`seal`](Self::seal) first.
    async fn segments(&self, after: u64) -> Result<SegmentStream, JournalError>;

    /// Returns the stored size of the log in bytes.
    async fn bytes(&self) -> Result<u64, JournalError>;

    /// Deletes the segments, whose rows must all be in blocks. Returns true if nothing of the log is left. In a bucket, the log's end
    /// marker stays for `log.tombstone-keep`.
    async fn delete(&self) -> Result<bool, JournalError>;
}
