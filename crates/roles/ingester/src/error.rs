//! The errors of the ingester and their status codes.

use flamelake_model::{Coded, ErrorCode, StatusError, TenantId};

/// Why an append, a query, a flush or the start failed.
#[derive(Debug, thiserror::Error)]
pub enum IngesterError {
    /// The head is full and flushing has not made room yet.
    #[error(
        "the ingester holds {held} of at most {max} bytes of recent profiles: push again later, or raise ingester.head-bytes-max"
    )]
    HeadFull {
        /// Bytes in use or reserved.
        held: u64,
        /// The limit, `ingester.head-bytes-max`.
        max: u64,
    },
    /// A new tenant would exceed the limit of tenants.
    #[error("the ingester already serves {max} tenants: raise ingester.tenants-max or add ingesters")]
    TooManyTenants {
        /// The limit, `ingester.tenants-max`.
        max: usize,
    },
    /// The first push of this profile failed with this error. A retry that waited for it gets the same one.
    #[error("{0}")]
    FirstPush(StatusError),
    /// The query must be planned again. Rows above its watermarks have left memory, or its catalog version is older than this ingester's
    /// start.
    #[error(
        "catalog version {version} of tenant {tenant} is too old for this ingester: read a newer one and ask again"
    )]
    StaleCatalog {
        /// The tenant of the query.
        tenant: TenantId,
        /// The catalog version that the query was planned with.
        version: u64,
    },
    /// The log of another ingester does not fit into the memory that is available for it.
    #[error(
        "the log of ingester {ingester} is too large to answer from: its rows are there again once it is back or recovered"
    )]
    LogTooLarge {
        /// The ingester that wrote the log.
        ingester: String,
    },
    /// This ingester writes its log to a disk, so it cannot read the logs of other ingesters.
    #[error("this ingester cannot read the log of {ingester}: its own log is on a disk")]
    LogOutOfReach {
        /// The ingester that wrote the log.
        ingester: String,
    },
    /// The process is stopping.
    #[error("the ingester is shutting down: push to another, or again after its restart")]
    ShuttingDown,
    /// A frame could not be decoded.
    #[error("frame of tenant {tenant}")]
    Frame {
        /// The tenant that sent the frame.
        tenant: TenantId,
        /// The decoder's error.
        #[source]
        source: flamelake_pprof::frame::FrameError,
    },
    /// The write-ahead log could not be written or read.
    #[error("write the log")]
    Journal(#[from] flamelake_journal::JournalError),
    /// A catalog could not be read or written.
    #[error("catalog of tenant {tenant}")]
    Catalog {
        /// The tenant that owns the catalog.
        tenant: TenantId,
        /// The catalog's error.
        #[source]
        source: flamelake_catalog::CatalogError,
    },
    /// A block could not be encoded.
    #[error("cut the head of tenant {tenant} into a block")]
    WriteBlock {
        /// The tenant whose rows were being flushed.
        tenant: TenantId,
        /// The block writer's error.
        #[source]
        source: flamelake_block::writer::WriteError,
    },
    /// A block could not be uploaded.
    #[error("upload a block of tenant {tenant}")]
    Upload {
        /// The tenant whose rows were being flushed.
        tenant: TenantId,
        /// The bucket's error.
        #[source]
        source: flamelake_object_storage::StorageError,
    },
    /// A log still contains rows that were written before it was to be purged.
    #[error("log {log} still holds rows from before: ask again in a while")]
    LogStays {
        /// The name of the log, `<ingester>/<epoch>`.
        log: String,
    },
    /// A background task panicked, which is a bug.
    #[error("{what} ended unexpectedly")]
    TaskFailed {
        /// The name of the task.
        what: &'static str,
    },
}

impl Coded for IngesterError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::HeadFull { .. } | Self::TooManyTenants { .. } | Self::LogTooLarge { .. } => {
                ErrorCode::ResourceExhausted
            }
            Self::LogOutOfReach { .. } => ErrorCode::Unimplemented,
            Self::FirstPush(error) => error.code,
            // This code guarantees that the frames were not stored, so a distributor can try another ingester.
            Self::StaleCatalog { .. } | Self::ShuttingDown => ErrorCode::FailedPrecondition,
            Self::Frame { .. } => ErrorCode::InvalidArgument,
            Self::Journal(error) => error.code(),
            Self::Catalog { source, .. } => source.code(),
            Self::Upload { source, .. } => source.code(),
            Self::LogStays { .. } => ErrorCode::Unavailable,
            Self::WriteBlock { .. } | Self::TaskFailed { .. } => ErrorCode::Internal,
        }
    }
}
