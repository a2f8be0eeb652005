//! Errors of the store-gateway.

use flamelake_model::{ErrorCode, HasErrorCode};

/// Why a query to a store-gateway failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreGatewayError {
    /// A block name is not a valid ULID.
    #[error("invalid block id {block:?}: expected a ULID")]
    BadName {
        /// The invalid block name from the request.
        block: String,
    },
    /// The query names more blocks than allowed.
    #[error(
        "the query reads {blocks} blocks, at most {max} are allowed: shorten the range or add matchers, or ask the operator for a higher store-gateway.blocks-per-query-max"
    )]
    TooManyBlocks {
        /// The number of blocks requested.
        blocks: usize,
        /// The value of `store-gateway.blocks-per-query-max`.
        max: usize,
    },
    /// A file of the block does not exist: compaction or retention may have removed it.
    #[error(
        "cannot read block {block}: {reason}; the block may have been merged or deleted since the query began, so retry the query"
    )]
    Missing {
        /// The block's ULID.
        block: String,
        /// Which file is missing.
        reason: String,
    },
    /// A worker task ended without a result, which indicates a bug.
    #[error("internal error: a task that reads blocks for the query panicked or was cancelled")]
    Worker(#[source] tokio::task::JoinError),
}

impl HasErrorCode for StoreGatewayError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::BadName { .. } => ErrorCode::InvalidArgument,
            Self::TooManyBlocks { .. } => ErrorCode::ResourceExhausted,
            Self::Missing { .. } => ErrorCode::NotFound,
            Self::Worker(_) => ErrorCode::Internal,
        }
    }
}
