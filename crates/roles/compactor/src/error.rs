//! Errors of merges and of the steps of a delete. Neither leaves blocks half changed. Each type wraps the other, because deletes run merges
//! and merges read the pending deletes.

use flamelake_block::meta::Ulid;
use flamelake_block::reader::ReadError;
use flamelake_block::writer::WriteError;
use flamelake_catalog::CatalogError;
use flamelake_model::{Coded, ErrorCode, StatusError};
use flamelake_object_storage::StorageError;
use flamelake_query_engine::SourceError;

/// Why blocks were not merged.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A source block cannot be read.
    #[error("read block {block}")]
    Read {
        /// The source block.
        block: Ulid,
        /// The reader's error.
        #[source]
        source: ReadError,
    },
    /// The pushes of a block cannot be read.
    #[error("plan hourly sums")]
    Hourly(#[from] SourceError),
    /// The result cannot be encoded.
    #[error("write merged block")]
    Write(#[from] WriteError),
    /// A file of the result was not stored.
    #[error("upload {key}")]
    Upload {
        /// The key of the file.
        key: String,
        /// The object store's error.
        #[source]
        source: StorageError,
    },
    /// The catalog cannot be read, or the outcome of the commit is unknown. The next round finds out.
    #[error("catalog")]
    Catalog(#[from] CatalogError),
    /// The pending deletes cannot be read, so it is unknown which blocks may be merged.
    #[error("read deletes")]
    Deletes(#[source] Box<DeleteError>),
    /// The sources belong to different shards, so no block could say which rows it holds.
    #[error("blocks of different shards, or with and without hourly sums, cannot be merged")]
    MixedShards,
    /// The thread that encodes the block panicked or was stopped.
    #[error("the block writer panicked or was stopped")]
    WriterDied,
}

impl From<DeleteError> for MergeError {
    fn from(error: DeleteError) -> Self {
        Self::Deletes(Box::new(error))
    }
}

impl MergeError {
    /// The block to exclude, if it is damaged and a retry would fail in the same way.
    pub(crate) fn damaged_block(&self) -> Option<Ulid> {
        match self {
            Self::Read { block, source: ReadError::Damaged { .. } } => Some(*block),
            _ => None,
        }
    }

    /// The block that has a missing file. Either another process has merged the block and it was swept, or the file is lost.
    pub(crate) fn missing_block(&self) -> Option<Ulid> {
        match self {
            Self::Read { block, source: ReadError::Storage { source: StorageError::NotFound { .. }, .. } } => {
                Some(*block)
            }
            _ => None,
        }
    }
}

/// Why a step of a delete failed. The next round retries it.
#[derive(Debug, thiserror::Error)]
pub enum DeleteError {
    /// An object of a delete cannot be read or written.
    #[error("{key}")]
    Storage {
        /// The key of the object.
        key: String,
        /// The object store's error.
        #[source]
        source: StorageError,
    },
    /// An object of a delete is corrupt.
    #[error("{key} is damaged: {reason}")]
    Damaged {
        /// The key of the object.
        key: String,
        /// What is wrong with it.
        reason: String,
    },
    /// An ingester failed to flush or to purge its log.
    #[error("ingester {name}: {error}")]
    Ingester {
        /// Its name in the ring.
        name: String,
        /// The ingester's error.
        error: StatusError,
    },
    /// Data that was derived from the rows, such as findings, cannot be removed.
    #[error("remove the findings of the deleted profiles: {0}")]
    Derived(StatusError),
    /// A block cannot be rewritten.
    #[error("rewrite")]
    Rewrite(#[from] MergeError),
    /// The catalog cannot be read.
    #[error("catalog")]
    Catalog(#[from] CatalogError),
    /// The tenant has too many unfinished deletes.
    #[error("{max} deletes of this tenant are not done yet: wait for them, or raise compactor.deletes-pending-max")]
    TooMany {
        /// The value of `compactor.deletes-pending-max`.
        max: usize,
    },
    /// Concurrent commits kept changing the blocks during the rewrite.
    #[error("blocks were merged or removed under the rewrite too often")]
    Contention,
}

impl Coded for DeleteError {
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
