//! Keeps long work off the threads that serve requests.

use flamelake_model::StatusError;

/// Runs work that may take longer than a millisecond on a blocking thread.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StatusError> {
    let done = flamelake_runtime::spawn_blocking(work).await;
    done.map_err(|error| {
        StatusError::internal(format!("internal error: the analysis of profiles for regressions and leaks ended unexpectedly ({error}); please report this"))
    })
}
