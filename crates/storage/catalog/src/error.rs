//! Errors of the catalog.

use std::sync::Arc;

use flamelake_block::reader::ReadError;
use flamelake_model::{Coded, ErrorCode, TenantId};
use flamelake_object_storage::StorageError;

/// An error of the catalog. The message or its source names the tenant or the object.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CatalogError {
    /// An object in the chain is invalid. The next load repairs the chain.
    #[error("catalog object {key} is broken: {reason}")]
    Broken {
        /// Key of the object.
        key: String,
        /// What is wrong.
        reason: String,
    },
    /// A newer version of Flamelake wrote the object.
    #[error("catalog object {key} is of a later version: {reason}: upgrade this binary")]
    Newer {
        /// Key of the object.
        key: String,
        /// The format that this binary can read.
        reason: String,
    },
    /// Other writers kept committing first.
    #[error("catalog of tenant {tenant} changed {attempts} times during a commit: try again")]
    Contention {
        /// The tenant that owns the catalog.
        tenant: TenantId,
        /// Number of attempts.
        attempts: u32,
    },
    /// A request to the object store failed. A commit may or may not have been stored, and it is safe to repeat it.
    #[error("object store of the catalog")]
    Storage(#[source] Arc<StorageError>),
}

impl CatalogError {
    /// Returns the text of a permanent error, which means that the block is damaged or missing. A transient error is returned as `Err`.
    pub(crate) fn unless_lasting(error: ReadError) -> Result<String, Self> {
        match error {
            ReadError::Storage { source, .. } if !matches!(source, StorageError::NotFound { .. }) => Err(source.into()),
            error => Ok(error.to_string()),
        }
    }
}

impl From<StorageError> for CatalogError {
    fn from(error: StorageError) -> Self {
        Self::Storage(Arc::new(error))
    }
}

impl Coded for CatalogError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Broken { .. } | Self::Newer { .. } => ErrorCode::DataLoss,
            Self::Contention { .. } => ErrorCode::Unavailable,
            Self::Storage(error) => match error.code() {
                ErrorCode::ResourceExhausted => ErrorCode::ResourceExhausted,
                _ => ErrorCode::Unavailable,
            },
        }
    }
}
