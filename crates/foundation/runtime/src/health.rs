//! Decides whether something that this process depends on works, such as the bucket (docs/design/health.md).
//!
//! Real work only raises a suspicion. A small test then decides, and is repeated until the dependency has recovered.

use std::fmt;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{Either, select};
use parking_lot::Mutex;
use tracing::{info, warn};

use crate::clock::SharedClock;

const TEST_PAUSE: Duration = Duration::from_secs(1);
/// A test that has not finished after this time has failed.
const TEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long tests must go badly before the process is sick.
const SICK_AFTER: Duration = Duration::from_secs(3);
/// How long tests must pass before the process is healthy again, so that work does not move back and forth.
const HEALTHY_AFTER: Duration = Duration::from_secs(10);

/// How sick a process is, from mild to grave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// It has lost etcd, and works with its last member list.
    CutOff = 1,
    /// It works, but too slowly.
    Slow = 2,
    /// It cannot work.
    Failing = 3,
    /// It does not answer other members.
    Unreachable = 4,
}

/// Why a process is sick.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sickness {
    /// How sick it is.
    pub severity: Severity,
    /// The dependency, such as `bucket`. It is the value of the metric label `cause`.
    pub cause: String,
    /// What has happened. It is meant for operators, and can name addresses.
    pub detail: String,
}

impl fmt::Display for Sickness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.cause, self.detail)
    }
}

/// The health of one dependency. [`watch`](Self::watch) keeps it up to date.
#[derive(Debug)]
pub struct HealthCheck {
    cause: &'static str,
    /// What is tested, such as `reading`.
    activity: &'static str,
    /// The severity if the tests fail.
    severity_max: Severity,
    is_suspect: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    sickness: Option<Sickness>,
    /// When the first of the latest bad tests began. `None` if the last test has passed.
    bad_since: Option<Duration>,
    /// When the last bad test ended.
    last_bad: Duration,
    /// When a test last passed while the dependency was failing.
    back_at: Option<Duration>,
}

impl HealthCheck {
    /// Creates the check of a dependency that works.
    pub fn new(cause: &'static str, activity: &'static str, severity_max: Severity) -> Self {
        Self { cause, activity, severity_max, is_suspect: AtomicBool::new(false), state: Mutex::default() }
    }

    /// The name of the dependency.
    pub fn cause(&self) -> &'static str {
        self.cause
    }

    /// Requests a test, because real work has failed or is late.
    pub fn suspect(&self) {
        self.is_suspect.store(true, Ordering::Relaxed);
    }

    /// `None` while the dependency works.
    pub fn sickness(&self) -> Option<Sickness> {
        self.state.lock().sickness.clone()
    }

    /// Whether the dependency has failed, and has begun to work again after `time`. What has hung since that time will not finish.
    pub fn has_come_back_after(&self, time: Duration) -> bool {
        self.state.lock().back_at.is_some_and(|back_at| back_at > time)
    }

    /// Runs `test` after a suspicion, whenever `is_due` says so, and until the dependency has recovered. Never returns.
    pub async fn watch<F: Future<Output = Result<(), String>>>(
        &self,
        clock: &SharedClock,
        slow_after: Duration,
        is_due: impl Fn() -> bool,
        test: impl Fn() -> F,
    ) {
        loop {
            clock.sleep(TEST_PAUSE).await;
            let is_suspect = self.is_suspect.swap(false, Ordering::Relaxed);
            if is_suspect || self.is_in_doubt() || is_due() {
                self.run_test(clock, slow_after, test()).await;
            }
        }
    }

    fn is_in_doubt(&self) -> bool {
        let state = self.state.lock();
        state.bad_since.is_some() || state.sickness.is_some()
    }

    async fn run_test(
        &self,
        clock: &SharedClock,
        slow_after: Duration,
        test: impl Future<Output = Result<(), String>>,
    ) {
        let began = clock.monotonic();
        let record_bad = |severity, detail: String| self.record_bad(severity, &detail, began, clock.monotonic());
        let timeout = TEST_TIMEOUT.max(2 * slow_after);
        let mut test = pin!(test);
        let mut is_late = false;
        // A test that hangs is judged every second, because work must move before it ends.
        loop {
            let wait = if is_late { TEST_PAUSE } else { slow_after };
            match select(test.as_mut(), clock.sleep(wait)).await {
                Either::Left((Ok(()), _)) if !is_late => return self.record_good(clock.monotonic()),
                Either::Left((Ok(()), _)) => {
                    return record_bad(Severity::Slow, format!("takes more than {slow_after:?}"));
                }
                Either::Left((Err(error), _)) => return record_bad(Severity::Failing, format!("fails: {error}")),
                Either::Right(_) if clock.monotonic().saturating_sub(began) >= timeout => {
                    return record_bad(Severity::Failing, format!("does not finish within {timeout:?}"));
                }
                // What has failed before is not better merely because this test has yet to time out.
                Either::Right(_) if self.sickness().is_some() => {}
                Either::Right(_) => record_bad(Severity::Slow, format!("takes more than {slow_after:?}")),
            }
            is_late = true;
        }
    }

    fn record_bad(&self, severity: Severity, detail: &str, began: Duration, now: Duration) {
        let mut state = self.state.lock();
        state.last_bad = now;
        let since = *state.bad_since.get_or_insert(began);
        if state.sickness.is_none() && now.saturating_sub(since) < SICK_AFTER {
            return;
        }
        let detail = format!("{} {detail}", self.activity);
        if state.sickness.is_none() {
            warn!(cause = self.cause, detail, "this process is sick; healthier members take over its work");
        }
        let severity = severity.min(self.severity_max);
        state.sickness = Some(Sickness { severity, cause: self.cause.to_owned(), detail });
    }

    fn record_good(&self, now: Duration) {
        let mut state = self.state.lock();
        state.bad_since = None;
        let has_recovered = now.saturating_sub(state.last_bad) >= HEALTHY_AFTER;
        if state.sickness.take_if(|_| has_recovered).is_some() {
            info!(cause = self.cause, "{} works again", self.activity);
        }
        // A failing process refuses work, which it need not do while it recovers.
        if let Some(sickness) = state.sickness.as_mut().filter(|sickness| sickness.severity > Severity::Slow) {
            sickness.severity = Severity::Slow;
            state.back_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;
    use crate::clock::Clock;

    /// Follows the paused time of the test.
    #[derive(Debug)]
    struct PausedClock(tokio::time::Instant);

    impl Clock for PausedClock {
        fn unix_nanos(&self) -> i64 {
            0
        }

        fn monotonic(&self) -> Duration {
            self.0.elapsed()
        }

        fn sleep(&self, duration: Duration) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'static>> {
            Box::pin(tokio::time::sleep(duration))
        }
    }

    /// How the test behaves if it begins in a given second: its duration in milliseconds, and whether it passes.
    type Story = fn(u64) -> (u64, bool);

    /// Raises one suspicion. Returns the severity in the middle of each second as a digit, and the number of tests.
    async fn play(seconds: usize, story: Story) -> (String, usize) {
        #[expect(clippy::disallowed_methods, reason = "tokio's clock is paused")]
        let clock: SharedClock = std::sync::Arc::new(PausedClock(tokio::time::Instant::now()));
        let start = clock.monotonic();
        let check = HealthCheck::new("bucket", "reading", Severity::Failing);
        let tests = AtomicUsize::new(0);
        let test = || async {
            tests.fetch_add(1, Ordering::Relaxed);
            let (milliseconds, passes) = story((clock.monotonic() - start).as_secs());
            clock.sleep(Duration::from_millis(milliseconds)).await;
            if passes { Ok(()) } else { Err("refused".to_owned()) }
        };
        let observe = async {
            let mut seen = String::new();
            clock.sleep(Duration::from_millis(500)).await;
            for _ in 0..seconds {
                seen += &check.sickness().map_or(0, |sickness| sickness.severity as u8).to_string();
                clock.sleep(Duration::from_secs(1)).await;
            }
            seen
        };
        check.suspect();
        tokio::select! {
            () = check.watch(&clock, Duration::from_secs(1), || false, test) => unreachable!("it never returns"),
            seen = observe => (seen, tests.load(Ordering::Relaxed)),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_fault_makes_nothing_sick_and_tests_end_with_it() {
        assert_eq!(play(8, |_| (0, true)).await, ("00000000".to_owned(), 1));
        assert_eq!(play(8, |second| (0, second > 2)).await, ("00000000".to_owned(), 3));
    }

    #[tokio::test(start_paused = true)]
    async fn failures_count_after_three_seconds_and_recovery_takes_ten() {
        assert_eq!(play(18, |second| (0, second > 5)).await.0, "000033222222222000");
    }

    #[tokio::test(start_paused = true)]
    async fn a_test_that_hangs_is_slow_at_first_and_then_keeps_failing() {
        assert_eq!(play(16, |_| (1_000_000, true)).await.0, "0000222222233333");
        assert_eq!(play(16, |_| (1200, true)).await.0, "0000222222222222");
    }
}
