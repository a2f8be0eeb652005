//! The errors of merges and deletes. A failed merge or delete never leaves a block half changed. Each error type can wrap the other,
//! because deletes run merges and merges read the pending deletes.

use flamelake_block::meta::Ulid;
use flamelake_block::reader::ReadError;
use flamelake_block::writer::WriteError;
use flamelake_catalog::CatalogError;
use flamelake_model::{ErrorCode, HasErrorCode, StatusError, private};
use flamelake_object_storage::StorageError;
use flamelake_query_engine::ProfileSourceError;

/// Why blocks were not merged.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A source block cannot be read.
    #[error("cannot read block {block}")]
    Read {
        /// The source block.
        block: Ulid,
        /// The reader's error.
        #[source]
        source: ReadError,
    },
    /// A source block has files or columns that the merged block would lack.
    #[error("block {block} has data that this release would lose in a merge ({data}): upgrade the compactor")]
    UnknownData {
        /// The source block.
        block: Ulid,
        /// A list of the files and columns.
        data: String,
    },
    /// A block cannot be converted into hourly sums. The conversion first queries when the block's profiles were pushed, and that query
    /// failed.
    #[error("cannot replace old profiles with hourly summaries, because reading their timestamps failed")]
    Hourly(#[from] ProfileSourceError),
    /// The merged block cannot be encoded.
    #[error("cannot write the merged block")]
    Write(#[from] WriteError),
    /// A file of the merged block cannot be uploaded.
    #[error("cannot upload {}, a file of the merged block", private(key, "an object"))]
    Upload {
        /// The key of the file.
        key: String,
        /// The object store's error.
        #[source]
        source: StorageError,
    },
    /// The catalog cannot be read, or the outcome of the commit is unknown. The next round reloads the catalog and sees the outcome.
    #[error("cannot read or update the tenant's list of blocks (its catalog)")]
    Catalog(#[from] CatalogError),
    /// The pending deletes cannot be read, so it is unknown which blocks may be merged.
    #[error("cannot read the pending delete requests, which decide which blocks may be merged")]
    Deletes(#[source] Box<ProfileDeletionError>),
    /// The source blocks belong to different shards (subsets of the tenant's services), or only some of them hold hourly sums, so one block
    /// cannot represent them.
    #[error(
        "internal error: the compactor tried to merge blocks that must stay separate (different shards, or hourly summaries and individual profiles). The blocks are unchanged; please report this bug"
    )]
    MixedShards,
    /// The thread that encodes the block panicked or was stopped.
    #[error("internal error: the thread that writes the merged block panicked or was stopped")]
    WriterDied,
}

impl From<ProfileDeletionError> for MergeError {
    fn from(error: ProfileDeletionError) -> Self {
        Self::Deletes(Box::new(error))
    }
}

impl MergeError {
    /// Returns the id of the damaged block, if the error is damage that would make a retry fail in the same way.
    pub(crate) fn damaged_block(&self) -> Option<Ulid> {
        match self {
            Self::Read { block, source: ReadError::Damaged { .. } } => Some(*block),
            _ => None,
        }
    }

    /// The block that has a missing file. Either another process has merged the block and deleted its files, or the file is lost.
    pub(crate) fn missing_block(&self) -> Option<Ulid> {
        match self {
            Self::Read { block, source: ReadError::Storage { source: StorageError::NotFound { .. }, .. } } => {
                Some(*block)
            }
            _ => None,
        }
    }
}

/// Why a block is excluded from merging.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExclusionReason {
    /// The block is damaged, or its rows cannot be written.
    Unmergeable,
    /// A merge would lose files or columns that a later release has added.
    UnknownData,
}

/// Why a step of a delete failed. The next round retries the step.
#[derive(Debug, thiserror::Error)]
pub enum ProfileDeletionError {
    /// One of the objects that record a delete's progress cannot be read or written.
    #[error("cannot read or write {}, which records the progress of a delete request", private(key, "an object"))]
    Storage {
        /// The key of the object.
        key: String,
        /// The object store's error.
        #[source]
        source: StorageError,
    },
    /// One of the objects that record a delete's progress is corrupt.
    #[error("the progress record of a delete request, {}, is damaged: {reason}", private(key, "a stored object"))]
    Damaged {
        /// The key of the object.
        key: String,
        /// A description of the damage.
        reason: String,
    },
    /// An ingester failed to flush or to purge its log.
    #[error(
        "the delete request is delayed, because ingester {name} may still hold matching profiles in memory or in its write-ahead log. Check that ingester, which failed with: {error}"
    )]
    Ingester {
        /// The ingester's name in the ring.
        name: String,
        /// The ingester's error.
        error: StatusError,
    },
    /// Data that was derived from the rows, such as findings (automatically detected problems), cannot be removed.
    #[error(
        "cannot remove data that was derived from the deleted profiles, such as automatically detected problems (findings): {0}"
    )]
    Derived(StatusError),
    /// A block cannot be rewritten.
    #[error("cannot rewrite a block to remove the deleted profiles from it")]
    Rewrite(#[from] MergeError),
    /// The catalog cannot be read or updated.
    #[error("cannot read or update the tenant's list of blocks (its catalog)")]
    Catalog(#[from] CatalogError),
    /// The tenant has too many unfinished deletes.
    #[error(
        "the tenant already has {max} unfinished delete requests, which is the limit: wait until one is done, or ask the operator for a higher compactor.deletes-pending-max"
    )]
    TooMany {
        /// The value of `compactor.deletes-pending-max`.
        max: usize,
    },
    /// Concurrent commits kept changing the blocks during the rewrite.
    #[error(
        "the delete request is delayed, because other background work kept changing the same stored data. It will be retried automatically"
    )]
    Contention,
}

impl HasErrorCode for ProfileDeletionError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Storage { source, .. } => source.code(),
            Self::Damaged { .. } => ErrorCode::DataLoss,
            Self::Ingester { .. } | Self::Contention => ErrorCode::Unavailable,
            Self::Derived(error) => error.code,
            Self::Rewrite(_) => ErrorCode::Internal,
            Self::Catalog(error) => error.code(),
            Self::TooMany { .. } => ErrorCode::ResourceExhausted,
        }
    }
}
