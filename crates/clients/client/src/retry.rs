//! Retries requests while the server is unavailable or overloaded.

use std::time::Duration;

use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SystemClock;

use crate::error::CallError;

/// Maximum number of attempts, including the first one.
const ATTEMPTS_MAX: u32 = 6;
const FIRST_WAIT: Duration = Duration::from_millis(250);

/// Repeats a call with exponential backoff while its error [is transient](CallError::is_transient), for at most six attempts.
pub async fn retry_transient<T>(call: impl AsyncFn() -> Result<T, CallError>) -> Result<T, CallError> {
    let clock = SystemClock::shared();
    let mut backoff = Backoff::new(FIRST_WAIT, Duration::MAX);
    for _ in 1..ATTEMPTS_MAX {
        match call().await {
            Err(error) if error.is_transient() => clock.sleep(backoff.next_pause()).await,
            other => return other,
        }
    }
    call().await
}
