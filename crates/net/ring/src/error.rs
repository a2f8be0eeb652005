//! Errors of the ring and of its member store.

use flamelake_model::{ErrorCode, HasErrorCode};

use crate::member::MemberId;

/// An error from the store that holds the cluster's member list. That store is etcd, or an in-memory replacement for it.
#[derive(Debug, thiserror::Error)]
pub enum MemberStoreError {
    /// The store is unreachable, timed out or closed the stream. The call can be retried.
    #[error("cannot {action}: {message}")]
    Unavailable {
        /// The operation that failed.
        action: &'static str,
        /// The cause.
        message: String,
    },
    /// A watch cannot start, because the store has discarded (compacted) the history of changes after this revision. List the keys again.
    #[error(
        "etcd no longer has the changes to the list of cluster members since revision {after}, so this process has to read the whole list again. This is normal after etcd compacts its history"
    )]
    Compacted {
        /// The revision after which the watch was to start.
        after: i64,
    },
    /// The store rejected the user, password or certificate, or the user lacks permissions on the prefix.
    #[error(
        "cannot {action}, because etcd denied access ({message}). Check the etcd credentials (ring.etcd.*) and their permissions"
    )]
    Denied {
        /// The operation that failed.
        action: &'static str,
        /// The cause.
        message: String,
    },
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
}

/// An error of a ring operation.
#[derive(Debug, thiserror::Error)]
pub enum RingError {
    /// The member store failed.
    #[error("ring: {0}")]
    Store(#[from] MemberStoreError),
    /// Another process registered under the same id; this one must stop writing.
    #[error(
        "another process registered in the cluster under the same id, {id}, and replaced this process. Give each process its own ring.instance-id"
    )]
    Superseded {
        /// The id that both processes use.
        id: MemberId,
    },
    /// The etcd prefix belongs to a cluster with another storage.
    #[error(
        "cannot join the cluster, because its member {member} uses {storage}, and this process uses {own_storage}. If these are two clusters, give this one its own ring.etcd.prefix. Otherwise correct its storage.* settings"
    )]
    OtherCluster {
        /// A member of the other cluster.
        member: MemberId,
        /// The storage of that member.
        storage: String,
        /// The storage of this process.
        own_storage: String,
    },
    /// There is no member with that id.
    #[error("ring: {0}")]
    NotFound(String),
    /// The action is not allowed in the member's current state.
    #[error("ring: {0}")]
    Refused(String),
    /// The transaction kept conflicting with concurrent changes by other members.
    #[error(
        "ring: cannot update the cluster's member list, because other servers kept changing it at the same time. Wait a moment and try again"
    )]
    Contended,
    /// The configuration is invalid.
    #[error("ring: {0}")]
    Config(String),
}

impl HasErrorCode for RingError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Store(MemberStoreError::Denied { .. }) => ErrorCode::PermissionDenied,
            Self::Store(MemberStoreError::Config(_)) | Self::Config(_) => ErrorCode::InvalidArgument,
            Self::Store(_) => ErrorCode::Unavailable,
            Self::Superseded { .. } | Self::OtherCluster { .. } | Self::Refused(_) => ErrorCode::FailedPrecondition,
            Self::NotFound(_) => ErrorCode::NotFound,
            Self::Contended => ErrorCode::Aborted,
        }
    }
}
