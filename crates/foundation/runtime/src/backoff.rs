//! Exponential backoff: pauses between attempts that double up to a maximum.

use std::time::Duration;

/// A schedule of pauses between attempts. It only calculates; the caller sleeps on its own clock and adds jitter if it needs any.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    retries: u32,
}

impl Backoff {
    /// Starts with a pause of `first_pause`. No pause is longer than `max_pause`.
    pub const fn new(first_pause: Duration, max_pause: Duration) -> Self {
        Self { first: first_pause, max: max_pause, retries: 0 }
    }

    /// Returns the pause before the next attempt, and counts that attempt.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.pause_after_retries(self.retries);
        self.retries = self.retries.saturating_add(1);
        pause
    }

    /// Returns the length of the next pause after `retries` pauses have already been made. It is for callers that count their attempts
    /// themselves.
    pub fn pause_after_retries(&self, retries: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(retries)).min(self.max)
    }

    /// How many pauses [`Self::next_pause`] has returned.
    pub fn retry_count(&self) -> u32 {
        self.retries
    }

    /// Whether the next pause has reached the maximum.
    pub fn is_at_max(&self) -> bool {
        self.pause_after_retries(self.retries) == self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_until_they_reach_the_maximum() {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(300));
        let steps: Vec<_> = (0..5).map(|_| (backoff.is_at_max(), backoff.next_pause().as_millis())).collect();
        assert_eq!(steps, [(false, 50), (false, 100), (false, 200), (true, 300), (true, 300)]);
        assert_eq!(backoff.retry_count(), 5);
    }

    #[test]
    fn a_long_outage_does_not_overflow() {
        let backoff = Backoff::new(Duration::from_millis(1), Duration::from_secs(3_600));
        for retries in [31, 32, 64, u32::MAX] {
            assert_eq!(backoff.pause_after_retries(retries), Duration::from_secs(3_600));
        }
    }
}
