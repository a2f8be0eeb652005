//! A clock for tests that pause tokio's time, which then jumps to the next timer whenever all tasks wait.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::clock::{Clock, SharedClock};

/// A [`Clock`] that follows tokio's time. Its Unix time and its monotonic time both start at 0.
#[derive(Debug)]
pub struct TokioClock {
    started: tokio::time::Instant,
}

impl TokioClock {
    /// Creates a shared clock. Call it within the test's runtime.
    #[expect(clippy::disallowed_methods, reason = "tokio's clock is paused and moves by itself")]
    pub fn shared() -> SharedClock {
        Arc::new(Self { started: tokio::time::Instant::now() })
    }
}

impl Clock for TokioClock {
    fn unix_nanos(&self) -> i64 {
        i64::try_from(self.monotonic().as_nanos()).unwrap_or(i64::MAX)
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'static>> {
        Box::pin(tokio::time::sleep(duration))
    }
}
