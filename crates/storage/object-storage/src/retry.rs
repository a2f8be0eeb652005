//! Bounded retries with jitter, and a timeout for every attempt.

use std::time::Duration;

use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SharedClock;

use crate::StorageError;

/// The shortest pause after status 429. Google Cloud Storage and Cloudflare R2 allow one write per second to each key.
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);

/// The number of attempts, the backoff and the timeouts of requests to the object store.
#[derive(Clone, Debug)]
pub struct RetryPolicy {
    /// Maximum number of attempts. At least one is always made.
    pub attempts_max: u32,
    /// The first pause. It doubles after each attempt, and jitter shortens it by up to half.
    pub backoff: Duration,
    /// Maximum pause.
    pub backoff_max: Duration,
    /// Timeout of one attempt for a small object. Large objects get one more second per MiB.
    pub attempt_timeout: Duration,
    /// How long to wait for a read before sending it a second time. Zero means never.
    pub hedge_after: Duration,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            attempts_max: 4,
            backoff: Duration::from_millis(50),
            backoff_max: Duration::from_secs(2),
            attempt_timeout: Duration::from_secs(30),
            hedge_after: Duration::ZERO,
        }
    }
}

impl RetryPolicy {
    /// Makes a single attempt. This suits a local disk, where a retry would get the same error.
    pub fn single_attempt() -> Self {
        Self { attempts_max: 1, ..Self::default() }
    }

    /// Returns the backoff, with jitter, after the given attempt. Attempts are counted from 1.
    pub(crate) fn pause(&self, attempt: u32, clock: &SharedClock) -> Duration {
        let full = Backoff::new(self.backoff, self.backoff_max).pause_after_retries(attempt.saturating_sub(1));
        full.mul_f64(0.5 + jitter(clock) / 2.0)
    }

    /// Returns the pause before retrying a throttled request (status 429). Such a retry does not count against
    /// `attempts_max`. Returns `None` for other errors, and once the operation has taken longer than the timeout of one
    /// attempt.
    pub(crate) fn throttled_pause(
        &self,
        error: &StorageError,
        taken: Duration,
        clock: &SharedClock,
    ) -> Option<Duration> {
        let is_throttled = error.failure().is_some_and(|failure| failure.is_throttled);
        (is_throttled && taken < self.attempt_timeout).then(|| THROTTLED_PAUSE.mul_f64(1.0 + jitter(clock)))
    }

    /// Returns the timeout of an attempt that transfers `bytes`.
    pub(crate) fn timeout_for(&self, bytes: u64) -> Duration {
        self.attempt_timeout + Duration::from_secs(bytes >> 20)
    }
}

/// Returns a random number from 0 to 1.
fn jitter(clock: &SharedClock) -> f64 {
    (clock.random() & 0xffff) as f64 / f64::from(0xffff)
}

/// Whether the same request can succeed if it is retried.
pub(crate) fn is_transient(error: &StorageError) -> bool {
    match error {
        StorageError::TimedOut { .. } => true,
        StorageError::Other { .. } => error.failure().is_some_and(|failure| failure.is_transient),
        StorageError::NotFound { .. }
        | StorageError::OutOfSpace { .. }
        | StorageError::Undecided { .. }
        | StorageError::ArbiterListing { .. }
        | StorageError::OnlyReserveLeft
        | StorageError::NoRoom { .. }
        | StorageError::Unusable { .. } => false,
    }
}
