//! Why a merge or a step of a delete came to nothing; the blocks are as they were. A delete merges, and merges ask for deletes.

use flamelake_block::meta::Ulid;
use flamelake_block::reader::ReadError;
use flamelake_block::writer::WriteError;
use flamelake_catalog::CatalogError;
use flamelake_model::{Coded, ErrorCode, StatusError};
use flamelake_object_storage::StorageError;

/// Why blocks were not merged.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A source cannot be read.
    #[error("read block {block}")]
    Read {
        /// Which source.
        block: Ulid,
        /// Why.
        #[source]
        source: ReadError,
    },
    /// The result cannot be encoded.
    #[error("write merged block")]
    Write(#[from] WriteError),
    /// A file of the result was not stored.
    #[error("upload {key}")]
    Upload {
        /// Where to.
        key: String,
        /// Why.
        #[source]
        source: StorageError,
    },
    /// The catalog cannot be read, or it is open whether the commit was done: the next round will tell.
    #[error("catalog")]
    Catalog(#[from] CatalogError),
    /// Deletes that are under way cannot be read: what may be merged is open.
    #[error("read deletes")]
    Deletes(#[source] Box<DeleteError>),
    /// The thread that encodes died.
    #[error("the block writer panicked or was stopped")]
    WriterDied,
}

impl From<DeleteError> for MergeError {
    fn from(error: DeleteError) -> Self {
        Self::Deletes(Box::new(error))
    }
}

impl MergeError {
    /// The block to set aside, if trying again would meet the same.
    pub(crate) fn damaged_block(&self) -> Option<Ulid> {
        match self {
            Self::Read { block, source: ReadError::Damaged { .. } } => Some(*block),
            _ => None,
        }
    }

    /// The block of which a file is gone: merged by somebody else and swept, or lost.
    pub(crate) fn missing_block(&self) -> Option<Ulid> {
        match self {
            Self::Read { block, source: ReadError::Storage { source: StorageError::NotFound { .. }, .. } } => {
                Some(*block)
            }
            _ => None,
        }
    }
}

/// Why a step was not done; the next round tries again.
#[derive(Debug, thiserror::Error)]
pub enum DeleteError {
    /// An object of a delete cannot be read or written.
    #[error("{key}")]
    Storage {
        /// Which.
        key: String,
        /// Why.
        #[source]
        source: StorageError,
    },
    /// An object of a delete is not what was written.
    #[error("{key} is damaged: {reason}")]
    Damaged {
        /// Which.
        key: String,
        /// Why.
        reason: String,
    },
    /// An ingester could not do its part.
    #[error("ingester {name}: {error}")]
    Ingester {
        /// Its name in the ring.
        name: String,
        /// Why.
        error: StatusError,
    },
    /// A block cannot be rewritten.
    #[error("rewrite")]
    Rewrite(#[from] MergeError),
    /// The catalog cannot be read.
    #[error("catalog")]
    Catalog(#[from] CatalogError),
    /// Too many of this tenant's deletes are not done.
    #[error("{max} deletes of this tenant are not done yet: wait for them, or raise compactor.deletes-pending-max")]
    TooMany {
        /// The bound.
        max: usize,
    },
    /// Other commits were always first.
    #[error("blocks were merged or removed under the rewrite too often")]
    Contention,
}

impl Coded for DeleteError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Storage { source, .. } => source.code(),
            Self::Damaged { .. } => ErrorCode::DataLoss,
            Self::Ingester { .. } | Self::Contention => ErrorCode::Unavailable,
            Self::Rewrite(_) => ErrorCode::Internal,
            Self::Catalog(error) => error.code(),
            Self::TooMany { .. } => ErrorCode::ResourceExhausted,
        }
    }
}
