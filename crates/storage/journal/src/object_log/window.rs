//! Decides how many segments of a log are fetched at the same time (docs/design/log.md#fetching-segments).
//!
//! Each concurrent request needs its own connection, and some object stores stop answering when many are opened at once.

use std::time::Duration;

/// These three constants are the initial, the minimum and the maximum number of concurrent requests.
const REQUESTS_FIRST: usize = 4;
const REQUESTS_MIN: usize = 2;
const REQUESTS_MAX: usize = 128;
/// Limits the concurrency for short logs to one request per this many segments. For example, 80 segments get at most 10 concurrent
/// requests, because further connections would not be worth their cost.
const SEGMENTS_PER_CONNECTION: usize = 8;
/// Minimum wait for a segment that counts as a sign of an overloaded store (a stall). After a stall, fewer requests are sent concurrently.
/// Timeouts cannot serve as that sign, because the bucket client retries them itself and they appear here only as long waits.
const STALL: Duration = Duration::from_secs(1);
/// A wait for a segment counts as a stall only if it is also this many times as long as the fastest request. A store that is always slow
/// needs more concurrent requests, not fewer.
const STALL_FACTOR: u32 = 4;

/// Controls how many segments are fetched concurrently. The number doubles with each round trip, and is halved after each stall.
#[derive(Debug)]
pub(super) struct FetchWindow {
    size: usize,
    size_max: usize,
    fastest: Duration,
    /// Until this time on the monotonic clock, the number of concurrent requests is not increased.
    held_until: Duration,
}

impl FetchWindow {
    /// Creates the concurrency limit for reading a log with `segments` segments.
    pub(super) fn new(segments: usize) -> Self {
        let size_max = (segments / SEGMENTS_PER_CONNECTION).clamp(REQUESTS_FIRST, REQUESTS_MAX);
        Self { size: REQUESTS_FIRST, size_max, fastest: Duration::MAX, held_until: Duration::ZERO }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Adjusts the number of concurrent requests after a segment has arrived. `took` is the duration of its request, and `waited` is how
    /// long the reader waited for it.
    ///
    /// Only `waited` shows that the store has stalled. `took` also grows while the reader is busy with earlier segments.
    pub(super) fn record(&mut self, took: Duration, waited: Duration, now: Duration) {
        self.fastest = self.fastest.min(took);
        if waited >= STALL.max(self.fastest.saturating_mul(STALL_FACTOR)) {
            self.size = (self.size / 2).max(REQUESTS_MIN);
            // After a stall of 3 seconds, for example, keep the lower concurrency for 3 seconds before raising it again. If the reduction
            // was unnecessary, it then costs less time than the stall did.
            self.held_until = now + waited;
        } else if now >= self.held_until {
            self.size = (self.size + 1).min(self.size_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_millis(30);

    fn size_after(window: &mut FetchWindow, segments: usize, each: Duration, now_seconds: u64) -> usize {
        for _ in 0..segments {
            window.record(each, each, Duration::from_secs(now_seconds));
        }
        window.size()
    }

    #[test]
    fn the_window_begins_small_and_grows_with_the_length_of_the_log() {
        for (segments, size_max) in [(10, 4), (200, 25), (100_000, 128)] {
            let mut window = FetchWindow::new(segments);
            assert_eq!(window.size(), 4);
            assert_eq!(size_after(&mut window, segments, QUICK, 0), size_max);
        }
    }

    #[test]
    fn each_stall_halves_the_window_for_as_long_as_it_lasted() {
        let mut window = FetchWindow::new(100_000);
        let timeout = Duration::from_secs(30);
        assert_eq!(size_after(&mut window, 200, QUICK, 0), 128);
        assert_eq!(size_after(&mut window, 1, timeout, 30), 64);
        assert_eq!(size_after(&mut window, 200, QUICK, 59), 64);
        assert_eq!(size_after(&mut window, 20, timeout, 90), 2);
        assert_eq!(size_after(&mut window, 200, QUICK, 120), 128);
    }

    #[test]
    fn a_slow_store_and_a_busy_reader_are_not_stalls() {
        assert_eq!(size_after(&mut FetchWindow::new(100_000), 200, Duration::from_secs(2), 0), 128);
        let mut window = FetchWindow::new(100_000);
        window.record(QUICK, QUICK, QUICK);
        window.record(Duration::from_secs(10), Duration::ZERO, Duration::from_secs(10));
        assert_eq!(window.size(), 6);
    }
}
