//! Errors of the catalog.

use std::sync::Arc;

use flamelake_block::reader::ReadError;
use flamelake_model::{ErrorCode, HasErrorCode, TenantId, private};
use flamelake_object_storage::StorageError;

/// An error of the catalog. The message or its source names the tenant or the object.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CatalogError {
    /// A stored commit or checkpoint of the catalog is invalid. The next load repairs the catalog.
    #[error("catalog object {} is invalid: {reason}", private(key, "of this tenant"))]
    Broken {
        /// Key of the object.
        key: String,
        /// What is wrong with the object.
        reason: String,
    },
    /// A newer version of Flamelake wrote the object.
    #[error(
        "catalog object {} was written by a newer release ({reason}): upgrade Flamelake",
        private(key, "of this tenant")
    )]
    Newer {
        /// Key of the object.
        key: String,
        /// A description of the formats that this release can read.
        reason: String,
    },
    /// Every attempt failed because other writers changed the catalog at the same time.
    #[error(
        "cannot read or update the catalog of tenant {tenant}: other writers changed the catalog during each of {attempts} attempts. Try again"
    )]
    Contention {
        /// The tenant that owns the catalog.
        tenant: TenantId,
        /// Number of attempts.
        attempts: u32,
    },
    /// A request to the object store failed. A commit may or may not have been stored, and it is safe to repeat it.
    #[error("cannot access the catalog in the object store")]
    Storage(#[source] Arc<StorageError>),
}

impl CatalogError {
    /// Separates permanent from transient errors of reading a block. For a permanent error (the block is damaged or missing), returns `Ok`
    /// with the error message. A transient error is returned as `Err`.
    pub(crate) fn message_if_permanent(error: ReadError) -> Result<String, Self> {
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

impl HasErrorCode for CatalogError {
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
