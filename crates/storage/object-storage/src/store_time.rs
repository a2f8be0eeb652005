//! Measures the age of stored objects, without overstating it if the local wall clock is wrong.
//!
//! Write-ahead logs and catalogs keep some objects for a minimum time. While such an object exists, a writer that resumes after a long
//! pause cannot create its key again. A process that trusted a fast local clock would delete these objects too early.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;

use crate::StoredObjectMetadata;

/// Estimates the current time of the object store's clock, without ever overestimating it. The estimate is the timestamp of a listed
/// object, plus the monotonic time that has passed after the listing.
#[derive(Debug)]
pub struct ObjectStoreTimeEstimator {
    clock: SharedClock,
    /// The offset that converts this process's monotonic time to the object store's time, in Unix milliseconds. The sum of the two is never
    /// ahead of the store's real clock.
    origin_ms: AtomicI64,
}

impl ObjectStoreTimeEstimator {
    /// Creates an estimate without any information. Until the first listing is observed, no object counts as old.
    pub fn new(clock: SharedClock) -> Self {
        Self { clock, origin_ms: AtomicI64::new(i64::MIN) }
    }

    /// Improves the estimate of the store's clock from the timestamps in a listing that has just returned.
    pub fn update_from_modification_times(&self, listed_objects: &[StoredObjectMetadata]) {
        if let Some(newest_ms) = listed_objects.iter().map(|entry| entry.last_modified_ms).max() {
            self.origin_ms.fetch_max(newest_ms.saturating_sub(millis(self.clock.monotonic())), Ordering::Relaxed);
        }
    }

    /// Whether the object was last modified at least `min_age` ago, according to both the store's clock and the local wall clock.
    pub fn is_object_older_than(&self, entry: &StoredObjectMetadata, min_age: Duration) -> bool {
        let store_ms = self.origin_ms.load(Ordering::Relaxed).saturating_add(millis(self.clock.monotonic()));
        let now_ms = store_ms.min(self.clock.unix_nanos() / 1_000_000);
        now_ms.saturating_sub(entry.last_modified_ms) >= millis(min_age)
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::FakeClock;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn written_at(hours: u32) -> StoredObjectMetadata {
        StoredObjectMetadata { key: "a".to_owned(), bytes: 1, last_modified_ms: millis(hours * HOUR) }
    }

    #[test]
    fn only_a_newer_object_or_waiting_makes_an_object_old() {
        let clock = FakeClock::at_unix_nanos(millis(9000 * HOUR) * 1_000_000);
        let time = ObjectStoreTimeEstimator::new(clock.to_shared_clock());
        time.update_from_modification_times(&[written_at(1)]);
        assert!(!time.is_object_older_than(&written_at(1), 2 * HOUR), "the wall clock alone proves nothing");
        clock.advance(2 * HOUR);
        assert!(time.is_object_older_than(&written_at(1), 2 * HOUR));
        time.update_from_modification_times(&[written_at(5), written_at(7)]);
        assert!(
            time.is_object_older_than(&written_at(5), 2 * HOUR) && !time.is_object_older_than(&written_at(6), 2 * HOUR)
        );
        time.update_from_modification_times(&[written_at(99_000)]);
        assert!(!time.is_object_older_than(&written_at(9001), 2 * HOUR), "nor does an object from the future");
    }
}
