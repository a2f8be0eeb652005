//! The errors of the querier itself. Errors from ingesters, store-gateways and the catalog pass through with their own codes.

use std::time::Duration;

use flamelake_model::{ErrorCode, HasErrorCode};

/// An error that originates in the querier.
#[derive(Debug, thiserror::Error)]
pub enum QuerierError {
    /// The queue is full, or the tenant has used up its half of it.
    #[error(
        "the query queue is full: it holds at most {waiting_max} queries, each tenant may use half of it, and this tenant has \
         {waiting} waiting; send fewer queries at once, or ask the operator for a higher querier.max-concurrent or querier.max-queued"
    )]
    TooManyQueries {
        /// The number of waiting queries of the same tenant.
        waiting: usize,
        /// The value of `querier.max-queued`.
        waiting_max: usize,
    },
    /// The query took too long.
    #[error(
        "the query took longer than {timeout:?}: shorten the range, add matchers, or ask the operator for a higher querier.timeout"
    )]
    Timeout {
        /// The value of `querier.timeout`.
        timeout: Duration,
    },
    /// The query took too long while the bucket was sick.
    #[error(
        "the query took longer than {timeout:?}, because the server's object store is slow or down: try the last minutes, or again later"
    )]
    BucketTimeout {
        /// The value of `querier.timeout`.
        timeout: Duration,
    },
    /// A rule of the limit `blocked_queries` matches the query.
    #[error("the operator has blocked this query for tenant {tenant} (blocked_queries): {reason}")]
    Blocked {
        /// The tenant that has the rule.
        tenant: String,
        /// The reason that the rule gives.
        reason: String,
    },
    /// An operator has cancelled the query.
    #[error("an operator has cancelled this query: shorten the range or add matchers before you try again")]
    Cancelled,
    /// The query needs a part of a block that cannot be read, and partial results are not allowed.
    #[error(
        "the query needs stored profiles of tenant {tenant} that are damaged ({blocks} of its blocks; {first}). Query another range or \
         service, or ask an operator to repair the damage: docs/runbooks/storage.md#flamelakeblockdamaged"
    )]
    Damaged {
        /// The tenant that was queried.
        tenant: String,
        /// The number of damaged blocks.
        blocks: usize,
        /// Names the first of them, and its damage.
        first: String,
    },
    /// The tenant's blocks or the set of ingesters changed during every attempt of the query.
    #[error(
        "the query failed after {attempts} attempts, because the stored blocks or the ingesters of tenant {tenant} changed during each attempt. Wait a moment and try again (last cause: {last})"
    )]
    TooManyReplans {
        /// The tenant that was queried.
        tenant: String,
        /// The number of times that the query was planned.
        attempts: usize,
        /// Why the last attempt failed.
        last: String,
    },
}

impl HasErrorCode for QuerierError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::TooManyQueries { .. } => ErrorCode::ResourceExhausted,
            Self::Timeout { .. } | Self::BucketTimeout { .. } => ErrorCode::DeadlineExceeded,
            Self::Blocked { .. } => ErrorCode::FailedPrecondition,
            Self::Cancelled => ErrorCode::Canceled,
            Self::Damaged { .. } => ErrorCode::DataLoss,
            Self::TooManyReplans { .. } => ErrorCode::Unavailable,
        }
    }
}
