//! Logs the details that clients do not get with an error, under an id that the client's message has too.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::time::Duration;

use flamelake_runtime::clock::{SharedClock, SystemClock};
use parking_lot::Mutex;
use tracing::warn;

/// In an outage, thousands of requests fail alike. They share an id, and its line is repeated after this time.
const REPEAT_AFTER: Duration = Duration::from_secs(60);
const IDS_MAX: usize = 10_000;

static RECENT: LazyLock<Mutex<RecentErrors>> = LazyLock::new(|| Mutex::new(RecentErrors::new(SystemClock::shared())));

struct RecentErrors {
    /// Its keys are random, so an id does not let a client test guesses of the details.
    hasher: RandomState,
    clock: SharedClock,
    since: Duration,
    logged: HashSet<u64>,
}

impl RecentErrors {
    fn new(clock: SharedClock) -> Self {
        Self { hasher: RandomState::new(), since: clock.monotonic(), clock, logged: HashSet::new() }
    }

    /// Returns the id of `details`, and whether they must be logged.
    fn note(&mut self, details: &str) -> (u64, bool) {
        let now = self.clock.monotonic();
        if now.saturating_sub(self.since) >= REPEAT_AFTER || self.logged.len() >= IDS_MAX {
            self.since = now;
            self.logged.clear();
        }
        let id = self.hasher.hash_one(details);
        (id, self.logged.insert(id))
    }
}

/// Logs the whole text of an error, and returns its id.
pub(crate) fn log(details: &str) -> String {
    let (id, is_due) = RECENT.lock().note(details);
    let error_id = format!("{id:016x}");
    if is_due {
        warn!(error_id, details, "an operation failed; other messages refer to it by its error_id");
    }
    error_id
}
