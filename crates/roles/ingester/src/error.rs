//! The errors of the ingester and their status codes.

use flamelake_model::{ErrorCode, HasErrorCode, StatusError, TenantId};

/// Why an append, a query, a flush or the start failed.
#[derive(Debug, thiserror::Error)]
pub enum IngesterError {
    /// The memory for recent rows (the head) is full, and flushing has not made room yet.
    #[error(
        "the ingester's memory for recent profiles is full ({held} of at most {max} bytes): push again later, and tell the operator if ingester.head-bytes-max is reached often"
    )]
    HeadFull {
        /// Bytes in use or reserved.
        held: u64,
        /// The limit, `ingester.head-bytes-max`.
        max: u64,
    },
    /// A new tenant would exceed the limit of tenants.
    #[error(
        "the ingester already serves {max} tenants: ask the operator for more ingesters or a higher ingester.tenants-max"
    )]
    TooManyTenants {
        /// The limit, `ingester.tenants-max`.
        max: usize,
    },
    /// The first push of this profile failed with this error. A retry that waited for that push gets the same error.
    #[error("{0}")]
    FirstPush(StatusError),
    /// The query was planned with a catalog version that is too old, so it must be planned again. There are two causes:
    ///
    /// - This ingester has dropped rows from memory that are only in the blocks of a newer version.
    /// - The version is older than the first one that this ingester loaded for the tenant.
    #[error(
        "the query used an outdated list of the blocks of tenant {tenant} (catalog version {version}), so its result could be incomplete. Run the query again"
    )]
    StaleCatalog {
        /// The tenant of the query.
        tenant: TenantId,
        /// The catalog version that the query was planned with.
        version: u64,
    },
    /// The log of another ingester does not fit into the memory that is available for it.
    #[error(
        "ingester {ingester} is unreachable, and its recent profiles are too large for another ingester to serve in its place. Restart it, or wait until the cluster has recovered those profiles automatically, then query again"
    )]
    LogTooLarge {
        /// The ingester that wrote the log.
        ingester: String,
    },
    /// This ingester writes its log to a disk, so it cannot read the logs of other ingesters.
    #[error(
        "cannot answer the query in place of ingester {ingester}: write-ahead logs are kept on local disks, which other ingesters cannot read. Query again when ingester {ingester} is reachable"
    )]
    LogUnreachable {
        /// The ingester that wrote the log.
        ingester: String,
    },
    /// A push needs the tenant's catalog, and the bucket is known to be failing.
    #[error("the server cannot reach its object store: try again later")]
    BucketFailing,
    /// The object store refuses the tenant's own encryption key.
    #[error(
        "the tenant's encryption key cannot be used, so new profiles are refused: enable the key, or ask the operator to correct s3_sse_kms_key_id. Pushes then resume automatically"
    )]
    KeyRefused,
    /// The process is stopping.
    #[error("the ingester is shutting down: push to another ingester, or retry after the restart")]
    ShuttingDown,
    /// An encoded profile (a frame) could not be decoded.
    #[error("the ingester cannot decode a profile of tenant {tenant} from Flamelake's internal format")]
    Frame {
        /// The tenant that sent the frame.
        tenant: TenantId,
        /// The decoder's error.
        #[source]
        source: flamelake_pprof::frame::ProfileFrameError,
    },
    /// The write-ahead log could not be written or read.
    #[error("cannot write or read the write-ahead log")]
    Journal(#[from] flamelake_journal::JournalError),
    /// A catalog could not be read or written.
    #[error("cannot read or update the catalog of tenant {tenant}")]
    Catalog {
        /// The tenant that owns the catalog.
        tenant: TenantId,
        /// The catalog's error.
        #[source]
        source: flamelake_catalog::CatalogError,
    },
    /// A block could not be encoded.
    #[error("cannot encode the recent profiles of tenant {tenant} as a block")]
    WriteBlock {
        /// The tenant whose rows were being flushed.
        tenant: TenantId,
        /// The block writer's error.
        #[source]
        source: flamelake_block::writer::WriteError,
    },
    /// A block could not be uploaded.
    #[error("cannot upload a block of tenant {tenant}")]
    Upload {
        /// The tenant whose rows were being flushed.
        tenant: TenantId,
        /// The bucket's error.
        #[source]
        source: flamelake_object_storage::StorageError,
    },
    /// A write-ahead log could not be deleted, because it still contains rows. Deleting the log is the last step of a delete request, and
    /// of a final shutdown.
    #[error("write-ahead log {log} cannot be deleted yet, because it still holds profiles: try again later")]
    LogNotDeleted {
        /// The name of the log, `<ingester>/<epoch>`. The epoch is the id of one log of that ingester.
        log: String,
    },
    /// A background task panicked, which is a bug.
    #[error("internal error: {what} ended unexpectedly; please report this")]
    TaskFailed {
        /// The name of the task.
        what: &'static str,
    },
}

impl HasErrorCode for IngesterError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::HeadFull { .. } | Self::TooManyTenants { .. } | Self::LogTooLarge { .. } => {
                ErrorCode::ResourceExhausted
            }
            // The server has not failed, and the client should push again later.
            Self::KeyRefused => ErrorCode::ResourceExhausted,
            Self::LogUnreachable { .. } => ErrorCode::Unimplemented,
            Self::FirstPush(error) => error.code,
            // This error code tells the distributor that the profiles were certainly not stored, so it can try another ingester.
            Self::StaleCatalog { .. } | Self::ShuttingDown => ErrorCode::FailedPrecondition,
            Self::Frame { .. } => ErrorCode::InvalidArgument,
            Self::Journal(error) => error.code(),
            Self::Catalog { source, .. } => source.code(),
            Self::Upload { source, .. } => source.code(),
            Self::LogNotDeleted { .. } | Self::BucketFailing => ErrorCode::Unavailable,
            Self::WriteBlock { .. } | Self::TaskFailed { .. } => ErrorCode::Internal,
        }
    }
}
