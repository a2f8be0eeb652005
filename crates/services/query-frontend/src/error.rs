//! The errors of the query API itself, which all mean a bug in Flamelake. Errors of the querier pass through with their own codes.

use flamelake_model::{ErrorCode, HasErrorCode};

/// An error that originates in the query API.
#[derive(Debug, thiserror::Error)]
pub enum QueryApiError {
    /// A result is not of the kind that its query asks for, or cannot be converted.
    #[error("internal error: a partial result does not match the query; please report this")]
    Mismatch,
}

impl HasErrorCode for QueryApiError {
    fn code(&self) -> ErrorCode {
        ErrorCode::Internal
    }
}
