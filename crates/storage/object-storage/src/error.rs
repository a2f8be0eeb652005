//! Errors of the object store.

use flamelake_model::{Coded, ErrorCode};
use flamelake_runtime::with_causes;

/// A failed operation on an object. `key` is the object's full key.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// There is no such object.
    #[error("object {key} does not exist")]
    NotFound {
        /// Key of the object.
        key: String,
    },
    /// The disk is full or the quota is exhausted.
    #[error("no space left for object {key}: free some space, writing goes on by itself")]
    OutOfSpace {
        /// Key of the object.
        key: String,
    },
    /// The disk has only its reserve left.
    #[error("the disk is full except for storage.filesystem.reserve-bytes: free some space, writing goes on by itself")]
    OnlyReserveLeft,
    /// The store cannot be used, because its configuration is wrong or it failed the startup probe.
    #[error("storage cannot be used: {reason}")]
    Unusable {
        /// What is wrong and what to do.
        reason: String,
    },
    /// The request timed out. A write may or may not have taken effect.
    #[error("{operation} object {key}: no answer within {timeout_ms} ms")]
    TimedOut {
        /// The operation, such as `get`.
        operation: &'static str,
        /// Key of the object.
        key: String,
        /// The timeout that expired.
        timeout_ms: u64,
    },
    /// The arbiter failed to decide who gets the name. The write may or may not have taken effect.
    #[error("{key}: the arbiter of names did not decide")]
    Undecided {
        /// Key of the object.
        key: String,
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Any other failure. It is worth a retry unless the cause says otherwise. A write may or may not have taken effect.
    #[error("{operation} object {key}")]
    Other {
        /// The operation, such as `get`.
        operation: &'static str,
        /// Key of the object.
        key: String,
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl StorageError {
    /// Classifies an error of the store by what a caller can do about it.
    pub(crate) fn from_store(operation: &'static str, key: &str, source: object_store::Error) -> Self {
        if let Some(remedy) = remedy(operation, &source) {
            return Self::Unusable { reason: format!("{remedy} ({})", with_causes(&source)) };
        }
        let key = key.to_owned();
        match source {
            object_store::Error::NotFound { .. } => Self::NotFound { key },
            source if is_out_of_space(&source) => Self::OutOfSpace { key },
            source => Self::Other { operation, key, source: Box::new(source) },
        }
    }
}

/// Returns advice if the error means that the store does not support the request. Some S3-compatible stores omit parts of the API.
fn remedy(operation: &str, error: &object_store::Error) -> Option<&'static str> {
    use object_store::Error::{Generic, NotImplemented, PermissionDenied};
    if !matches!(error, Generic { .. } | NotImplemented { .. } | PermissionDenied { .. }) {
        return None;
    }
    let text = with_causes(error);
    // The last text is Google Cloud Storage's response to a path-style DeleteObjects: <https://github.com/s3tools/s3cmd/issues/1222>.
    let is_missing =
        ["NotImplemented", "501 Not Implemented", "MethodNotAllowed", "Cannot create buckets using a POST"]
            .into_iter()
            .any(|sign| text.contains(sign));
    match operation {
        "delete" | "delete_all" if is_missing => Some(
            "the object store does not support DeleteObjects: set the environment variable AWS_DISABLE_BULK_DELETE=true, and objects are deleted \
             one by one; for Google Cloud Storage, set storage.backend=gcs",
        ),
        "put_if_absent" if is_missing => Some(
            "the object store does not support conditional creates (If-None-Match: *): set log.arbiter: etcd, and etcd decides whose create wins",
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

impl Coded for StorageError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound { .. } => ErrorCode::NotFound,
            Self::OutOfSpace { .. } | Self::OnlyReserveLeft => ErrorCode::ResourceExhausted,
            Self::Unusable { .. } => ErrorCode::FailedPrecondition,
            Self::TimedOut { .. } | Self::Undecided { .. } | Self::Other { .. } => ErrorCode::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_that_a_store_does_not_have_come_with_a_remedy() {
        let message = |operation: &'static str, answer: &str| {
            let source = object_store::Error::Generic { store: "S3", source: answer.into() };
            StorageError::from_store(operation, "a/b", source).to_string()
        };
        // The wording of Google Cloud Storage: <https://github.com/minio/mc/issues/4778>.
        let google = "<Code>NotImplemented</Code><Details>POST ?delete is not implemented for objects.</Details>";
        for (operation, answer, remedy) in [
            ("delete", google, "AWS_DISABLE_BULK_DELETE=true"),
            (
                "delete_all",
                "400 Bad Request: <Details>Cannot create buckets using a POST.</Details>",
                "storage.backend=gcs",
            ),
            ("put_if_absent", "501 Not Implemented: <Code>NotImplemented</Code>", "log.arbiter: etcd"),
        ] {
            let message = message(operation, answer);
            assert!(message.contains(remedy) && message.contains(answer), "{message}");
        }
        assert_eq!(message("put", "501 Not Implemented"), "put object a/b");
        assert_eq!(message("delete", "503 Slow Down"), "delete object a/b");
    }
}
