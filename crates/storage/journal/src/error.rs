//! Errors of the write-ahead log. They are cheap to clone, because one failed write fails every push that waited for it.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flamelake_model::{ErrorCode, HasErrorCode, private};
use flamelake_object_storage::StorageError;

/// An error of the write-ahead log. Where it applies, the message names the log, file or object.
#[derive(Clone, Debug, thiserror::Error)]
pub enum JournalError {
    /// Too many pushes, or too many bytes, are already queued.
    #[error(
        "the queue of the write-ahead log is full: try again. If this persists, tell the operator that the storage is slow or `{limit}` is too low"
    )]
    QueueFull {
        /// The configuration key of the limit that was reached.
        limit: &'static str,
    },
    /// A single push is too large for a segment, the unit in which the log is written.
    #[error("a push of {bytes} bytes exceeds the write-ahead log's limit of {bytes_max} bytes: send smaller pushes")]
    TooLarge {
        /// Size of the push.
        bytes: usize,
        /// Maximum size of a push.
        bytes_max: usize,
    },
    /// The disk is full or the quota is exhausted.
    #[error(
        "no space left for the write-ahead log {}: the operator must free some space, and pushes resume automatically; a single server with \
         compactor.retention-size deletes its oldest profiles to make room for new ones, but not for the files of other programs",
        private(log, "of the server")
    )]
    OutOfSpace {
        /// The name of the log as `<ingester>/<epoch>`, or the path of its file or folder.
        log: String,
    },
    /// The log data that is not yet in blocks has reached `log.bytes-max`.
    #[error(
        "the write-ahead log is full: {bytes} bytes are waiting to be written to blocks, and `log.bytes-max` allows {bytes_max}. Pushes fail until a flush frees space, so the operator must check the server logs for failed flushes (docs/runbooks/pushes.md#flamelakeloguncovered)"
    )]
    UncoveredFull {
        /// Size of the log data that is not yet in blocks.
        bytes: u64,
        /// The value of `log.bytes-max`.
        bytes_max: u64,
    },
    /// A write could not be made durable, so the current log (the epoch) accepts no more writes. The next push begins a new log.
    #[error(
        "writing to the write-ahead log {log} failed, so it accepts no more writes: {}",
        private(reason, "its storage has failed")
    )]
    EpochEnded {
        /// Name of the log: `<ingester>/<epoch>`.
        log: String,
        /// Why the log stopped accepting writes.
        reason: String,
    },
    /// Another process took over the log, or this process was suspended for too long.
    #[error(
        "the write-ahead log {log} is sealed (closed for writes), because another process took it over or this ingester was suspended for too long. The ingester starts a new log automatically: try again"
    )]
    Sealed {
        /// Name of the log: `<ingester>/<epoch>`.
        log: String,
    },
    /// A write has been under way for so long that a push behind it would only time out.
    #[error("the server's storage has not completed a write to the write-ahead log for {seconds} s: try again later")]
    Stalled {
        /// How long the write has been under way.
        seconds: u64,
    },
    /// The write-ahead log is being closed, and accepts no more pushes.
    #[error("the write-ahead log is closed, usually because the ingester is stopping or starting a new log: try again")]
    Closed,
    /// A segment is durable, but applying its entries to the ingester's memory failed.
    #[error(
        "internal error: the ingester stored segment {seq} of the write-ahead log {log}, but could not load it into memory, so queries may miss its profiles. Please report this, with the cause from the server logs"
    )]
    Apply {
        /// Name of the log: `<ingester>/<epoch>`.
        log: String,
        /// Number of the segment.
        seq: u64,
    },
    /// Another process has locked the folder.
    #[error(
        "cannot open the write-ahead log: its folder is in use by another process, which holds the lock file {}. Stop that process, or set `log.url` to a different folder",
        path.display()
    )]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// The configuration is invalid.
    #[error("invalid configuration of the write-ahead log: {reason}")]
    Config {
        /// What is invalid, and how to fix it.
        reason: String,
    },
    /// Acknowledged log data cannot be read.
    #[error("{} of the write-ahead log is damaged at offset {offset}: {reason}", private(format!("the file or object {place}"), "a part"))]
    Damaged {
        /// The damaged file or object.
        place: String,
        /// Byte offset of the damage.
        offset: u64,
        /// A description of the damage.
        reason: String,
    },
    /// Segments are missing in the middle of a write-ahead log. This is damage, unless their rows are already in blocks.
    ///
    /// For example, segments 1 to 9 are flushed and deleted, and a long-delayed write then recreates segment 3. The gap from 4 to 9 is
    /// harmless.
    #[error("segments {from} to {to} of the write-ahead log {log} are missing")]
    Missing {
        /// Name of the log: `<ingester>/<epoch>`.
        log: String,
        /// The first missing segment.
        from: u64,
        /// The last missing segment.
        to: u64,
    },
    /// A listed segment was deleted before it could be read. Its rows may have been flushed meanwhile. To find out, check in the catalog
    /// how much of the log is in blocks.
    #[error("segment {seq} of the write-ahead log {log} was deleted while the log was being read: try again")]
    Vanished {
        /// Name of the log: `<ingester>/<epoch>`.
        log: String,
        /// Number of the segment.
        seq: u64,
    },
    /// The object store contradicts itself. Creating a segment keeps failing because the object exists, while reading it keeps failing
    /// because it does not exist.
    #[error(
        "the object store refuses to create {} (\"already exists\"), but a read of the same object returns \"not found\". The object was probably written incompletely: delete it from the bucket (docs/runbooks/storage.md#flamelakebucketdown)",
        private(key, "a part of the write-ahead log")
    )]
    Contradiction {
        /// Key of the object.
        key: String,
    },
    /// An operation on a log file failed.
    #[error(
        "the write-ahead log {failure} {} (check the disk and the permissions of the log's folder)",
        private(path.display(), "a file")
    )]
    Io {
        /// The words that precede the path in the message, such as `cannot open`.
        failure: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: Arc<std::io::Error>,
    },
    /// A request to the object store failed.
    #[error("a request to the bucket that holds the write-ahead log failed")]
    Storage(#[source] Arc<StorageError>),
}

impl JournalError {
    pub(crate) fn io(failure: &'static str, path: &Path, source: std::io::Error) -> Self {
        match source.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::OutOfSpace { log: path.display().to_string() },
            _ => Self::Io { failure, path: path.to_owned(), source: Arc::new(source) },
        }
    }
}

impl From<StorageError> for JournalError {
    fn from(error: StorageError) -> Self {
        Self::Storage(Arc::new(error))
    }
}

impl HasErrorCode for JournalError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::QueueFull { .. }
            | Self::EpochEnded { .. }
            | Self::Sealed { .. }
            | Self::Closed
            | Self::Io { .. }
            | Self::Contradiction { .. } => ErrorCode::Unavailable,
            Self::OutOfSpace { .. } | Self::UncoveredFull { .. } | Self::TooLarge { .. } => {
                ErrorCode::ResourceExhausted
            }
            Self::Apply { .. } => ErrorCode::Internal,
            Self::Locked { .. } | Self::Config { .. } | Self::Stalled { .. } => ErrorCode::FailedPrecondition,
            Self::Damaged { .. } | Self::Missing { .. } => ErrorCode::DataLoss,
            Self::Vanished { .. } => ErrorCode::Aborted,
            Self::Storage(error) => error.code(),
        }
    }
}
