//! Moves the interpretation and rendering of results off the async threads.

use flamelake_model::StatusError;

use crate::error::QueryApiError;

/// Runs work that may take longer than a millisecond on a blocking thread, so that it does not delay other connections.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, StatusError> {
    flamelake_runtime::spawn_blocking(work).await.map_err(to_status)
}

fn to_status(error: tokio::task::JoinError) -> StatusError {
    StatusError::from_error_with_code(&QueryApiError::Worker(error))
}
