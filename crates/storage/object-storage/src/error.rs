//! Errors of the object store.

use flamelake_config::ByteSize;
use flamelake_model::{ErrorCode, HasErrorCode, private};

use crate::failure::{Failure, RootCause};

const RETENTION_ADVICE: &str = "A single server with `compactor.retention-size` deletes its oldest profiles to make room for new ones, but not \
    for the files of other programs";

/// A failed operation on an object. `key` is relative to the bucket's prefix.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// There is no such object.
    #[error("{} does not exist", name_object(key))]
    NotFound {
        /// Key of the object.
        key: String,
    },
    /// The disk is full or the quota is exhausted.
    #[error(
        "no space left for {}: the disk is full or its quota is used up; the operator must free some space, and writing resumes automatically. {RETENTION_ADVICE}",
        name_object(key)
    )]
    OutOfSpace {
        /// Key of the object.
        key: String,
    },
    /// The disk is full, except for the space that `storage.filesystem.reserve-bytes` keeps free.
    #[error(
        "cannot write: the disk is full except for the space that `storage.filesystem.reserve-bytes` keeps free; the operator must free some space, and writing resumes automatically. {RETENTION_ADVICE}"
    )]
    OnlyReserveLeft,
    /// Something other than new profiles does not fit below `compactor.retention-size`.
    #[error(
        "not enough room: this needs {}, but only {} of `compactor.retention-size` are free, and old profiles make room only for new profiles. Delete profiles or uploaded files, or ask the operator for a larger size",
        ByteSize(*needed_bytes).to_rounded_text(),
        ByteSize(*free_bytes).to_rounded_text()
    )]
    NoRoom {
        /// The size of what was to be written.
        needed_bytes: u64,
        /// The room that is left for it.
        free_bytes: u64,
    },
    /// The store cannot be used, because its configuration is wrong or it failed the startup probe.
    #[error("the configured storage cannot be used: {}", private(reason, "the operator must correct its settings"))]
    Unusable {
        /// What is wrong and what to do.
        reason: String,
    },
    /// The request timed out. A write may or may not have taken effect.
    #[error("the {operation} request for {} timed out after {timeout_ms} ms", name_object(key))]
    TimedOut {
        /// The operation, such as `get`.
        operation: &'static str,
        /// Key of the object.
        key: String,
        /// The timeout that expired.
        timeout_ms: u64,
    },
    /// The service that chooses between concurrent writers of an object (`log.arbiter`) failed to make a decision. The write may or may not
    /// have taken effect.
    #[error(
        "cannot confirm that {} was created, because a request to etcd, which coordinates writes to the bucket (`log.arbiter`), failed. If this persists, check that etcd is healthy and reachable",
        name_object(key)
    )]
    Undecided {
        /// Key of the object.
        key: String,
        /// The arbiter's error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The cleanup after interrupted writes could not list the keys that the arbiter reserves.
    #[error(
        "cannot clean up after interrupted writes to the bucket, because their records in etcd (`log.arbiter`) could not be listed. If this persists, check that etcd is healthy and reachable"
    )]
    ArbiterListing {
        /// The arbiter's error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Any other failure. Whether a retry can succeed depends on the underlying error. A write may or may not have taken effect.
    #[error("the {operation} request for {} failed", name_object(key))]
    Other {
        /// The operation, such as `get`.
        operation: &'static str,
        /// Key of the object.
        key: String,
        /// The underlying error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl StorageError {
    /// Classifies an error of the store by what a caller can do about it.
    pub(crate) fn from_store(operation: &'static str, key: &str, source: object_store::Error) -> Self {
        let cause = RootCause::from_error(&source);
        if let Some(remedy) = remedy(operation, &cause) {
            return Self::Unusable { reason: format!("{remedy} ({})", Failure::new(&source)) };
        }
        // A write creates its object, so status 404 for a write means that the bucket is missing.
        let is_write = matches!(operation, "put" | "put_if_absent" | "upload");
        let lacks_bucket = cause.is_missing_bucket() || (is_write && cause.status() == Some(404));
        let key = key.to_owned();
        match source {
            object_store::Error::NotFound { .. } if !lacks_bucket => Self::NotFound { key },
            source if is_out_of_space(&source) => Self::OutOfSpace { key },
            source => Self::Other { operation, key, source: Box::new(Failure::new(&source)) },
        }
    }

    /// Returns the parsed description of the failed request, if this error came from the `object_store` client.
    pub(crate) fn failure(&self) -> Option<&Failure> {
        match self {
            Self::Other { source, .. } => source.downcast_ref::<Failure>(),
            _ => None,
        }
    }
}

/// Clients see neither the key nor the causes that follow it, which have the bucket's address and name.
fn name_object(key: &str) -> impl std::fmt::Display {
    private(format!("object {key}"), "an object in the server's storage")
}

/// Returns the setting that works around an unsupported request, as advice for the operator. Returns `None` for other
/// errors.
fn remedy(operation: &str, cause: &RootCause) -> Option<&'static str> {
    let is_missing = cause.is_unsupported();
    match operation {
        _ if cause.refuses_checksum() => Some(
            "the object store does not support checksums of uploads: set the environment variable AWS_REQUEST_CHECKSUM_CALCULATION=when_required",
        ),
        "delete" | "delete_all" if is_missing => Some(
            "the object store does not support DeleteObjects: set the environment variable AWS_DISABLE_BULK_DELETE=true, and objects are deleted \
             one by one; for Google Cloud Storage, set storage.backend=gcs",
        ),
        "put_if_absent" if is_missing => Some(
            "the object store does not support conditional creates (If-None-Match: *): set log.arbiter: etcd, so that etcd decides between concurrent writers",
        ),
        _ => None,
    }
}

/// Searches the chain of causes for ENOSPC and EDQUOT.
fn is_out_of_space(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(io) = error.downcast_ref::<std::io::Error>() {
            use std::io::ErrorKind::{QuotaExceeded, StorageFull};
            if matches!(io.kind(), StorageFull | QuotaExceeded) {
                return true;
            }
        }
        cause = error.source();
    }
    false
}

impl HasErrorCode for StorageError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound { .. } => ErrorCode::NotFound,
            Self::OutOfSpace { .. } | Self::OnlyReserveLeft | Self::NoRoom { .. } => ErrorCode::ResourceExhausted,
            Self::Unusable { .. } => ErrorCode::FailedPrecondition,
            Self::TimedOut { .. } | Self::Undecided { .. } | Self::ArbiterListing { .. } | Self::Other { .. } => {
                ErrorCode::Unavailable
            }
        }
    }
}
