//! The only source of time and randomness. All other code takes a [`Clock`], so that tests can control both.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// A source of time. `testkit` has a fake clock that advances only on request.
pub trait Clock: Send + Sync + fmt::Debug {
    /// Nanoseconds since the Unix epoch. The value can jump in either direction.
    fn unix_nanos(&self) -> i64;
    /// The time since an arbitrary fixed moment. It never decreases.
    fn monotonic(&self) -> Duration;
    /// Completes after `duration` of monotonic time.
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'static>>;
    /// A random number for ids and jitter. A simulation derives it from its seed.
    fn random(&self) -> u128 {
        rand::random()
    }
}

/// A reference-counted clock.
pub type SharedClock = Arc<dyn Clock>;

/// A point in time, read from both the monotonic clock and the wall clock. Neither is enough alone: the first may stand still while the
/// machine is suspended, and the second may jump.
#[derive(Clone, Copy, Debug)]
pub struct MonotonicAndWallTime {
    /// The reading of [`Clock::monotonic`].
    pub monotonic: Duration,
    /// The reading of [`Clock::unix_nanos`].
    pub unix_ns: i64,
}

impl MonotonicAndWallTime {
    /// Reads both clocks.
    pub fn now(clock: &SharedClock) -> Self {
        Self { monotonic: clock.monotonic(), unix_ns: clock.unix_nanos() }
    }

    /// Returns the time that has passed since this instant. It is measured on both the monotonic clock and the wall clock, and the longer
    /// result is returned.
    pub fn max_elapsed_of_both_clocks(self, clock: &SharedClock) -> Duration {
        let by_unix = clock.unix_nanos().saturating_sub(self.unix_ns);
        let by_unix = Duration::from_nanos(u64::try_from(by_unix).unwrap_or(0));
        clock.monotonic().saturating_sub(self.monotonic).max(by_unix)
    }
}

/// The system's wall clock and monotonic clock.
#[derive(Clone, Debug)]
pub struct SystemClock {
    started: std::time::Instant,
}

#[expect(clippy::disallowed_methods, reason = "all other code reads the system time through this type")]
impl SystemClock {
    /// Creates a shared system clock.
    pub fn shared() -> SharedClock {
        Arc::new(Self { started: std::time::Instant::now() })
    }
}

#[expect(clippy::disallowed_methods, reason = "all other code reads the system time through this type")]
impl Clock for SystemClock {
    fn unix_nanos(&self) -> i64 {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'static>> {
        Box::pin(tokio::time::sleep(duration))
    }
}
