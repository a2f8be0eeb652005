//! Tests whether this process can read, list and write, once real requests fail or are late (docs/design/health.md).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::health::{HealthCheck, Severity, Sickness};
use flamelake_runtime::{boxed, format_error_chain};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use object_store::{Error, ObjectStoreExt as _, PutMode, PutPayload};
use parking_lot::Mutex;

use super::Bucket;
use crate::StorageError;

/// An empty object that all processes share. It exists only once a process has tested writes.
pub(super) const KEY: &str = "probe/health";
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// A member reads the cluster's secret more often than this, so an idle one sends no further requests.
const IDLE_AFTER: Duration = Duration::from_secs(12);
/// A test sends this many requests at once, and the majority decides. A single stuck connection therefore does not count.
const REQUESTS: usize = 3;

/// The kinds of requests that can fail separately, for example because each needs its own permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Read,
    List,
    Write,
}

impl Access {
    fn of(operation: &str) -> Self {
        match operation {
            "get" | "get_ranges" | "head" => Self::Read,
            "list" | "list_folders" => Self::List,
            _ => Self::Write,
        }
    }
}

/// What the requests of this process have shown about the bucket.
#[derive(Debug)]
pub(crate) struct BucketHealth {
    /// In the order of [`Access`].
    checks: [Arc<HealthCheck>; 3],
    last_read: Mutex<Duration>,
    /// A process that has never written may have no permission to.
    has_written: AtomicBool,
}

impl Default for BucketHealth {
    fn default() -> Self {
        let check = |activity| Arc::new(HealthCheck::new("bucket", activity, Severity::Failing));
        Self {
            checks: ["reading", "listing", "writing"].map(check),
            last_read: Mutex::default(),
            has_written: AtomicBool::new(false),
        }
    }
}

impl BucketHealth {
    /// Returns when an attempt that transfers `bytes` must be given up. That is after `timeout`, or as soon as the bucket is back after a
    /// failure. The attempt would otherwise hold its caller's locks while this process gets its work back.
    pub(crate) async fn wait_for_deadline(&self, clock: &SharedClock, operation: &str, bytes: u64, timeout: Duration) {
        let began = clock.monotonic();
        let late_after = SLOW_AFTER + Duration::from_secs(bytes >> 23);
        clock.sleep(late_after.min(timeout)).await;
        self.suspect(operation);
        // The other kinds of requests count too, because this one may not have been tested during the failure.
        let comeback = async {
            while !self.checks.iter().any(|check| check.has_come_back_after(began)) {
                clock.sleep(SLOW_AFTER).await;
            }
        };
        let left = timeout.saturating_sub(late_after.max(clock.monotonic().saturating_sub(began)));
        if !left.is_zero() {
            futures::future::select(clock.sleep(left), std::pin::pin!(comeback)).await;
        }
    }

    fn suspect(&self, operation: &str) {
        self.checks[Access::of(operation) as usize].suspect();
    }

    /// Records the outcome of one attempt.
    pub(crate) fn record<T>(&self, operation: &str, outcome: &Result<T, StorageError>, now: Duration) {
        match (outcome, Access::of(operation)) {
            (Ok(_) | Err(StorageError::NotFound { .. }), Access::Read) => *self.last_read.lock() = now,
            (Ok(_), Access::Write) => self.has_written.store(true, Ordering::Relaxed),
            // A full disk has its own refusals and alerts.
            (Ok(_) | Err(StorageError::NotFound { .. } | StorageError::OutOfSpace { .. }), _) => {}
            (Err(_), _) => self.suspect(operation),
        }
    }
}

impl Bucket {
    /// Returns the checks that [`watch_health`](Self::watch_health) keeps up to date.
    pub fn health_checks(&self) -> [Arc<HealthCheck>; 3] {
        self.inner.health.checks.clone()
    }

    /// Says why this process cannot read the bucket well. `None` if it can.
    pub fn sickness_of_reads(&self) -> Option<Sickness> {
        self.inner.health.checks[Access::Read as usize].sickness()
    }

    /// Tests the bucket whenever there is doubt, and never returns. If `tests_when_idle` is true, a time without reads is a doubt too.
    #[boxed]
    pub async fn watch_health(self, tests_when_idle: bool) {
        let health = &self.inner.health;
        let clock = &self.inner.clock;
        let bucket = &self;
        let watch = |access: Access| {
            let is_due = move || {
                let is_idle = clock.monotonic().saturating_sub(*health.last_read.lock()) >= IDLE_AFTER;
                access == Access::Read && tests_when_idle && is_idle
            };
            health.checks[access as usize].watch(clock, SLOW_AFTER, is_due, move || bucket.test(access))
        };
        futures::future::join3(watch(Access::Read), watch(Access::List), watch(Access::Write)).await;
    }

    async fn test(&self, access: Access) -> Result<(), String> {
        if access == Access::Write && !self.inner.health.has_written.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut requests: FuturesUnordered<_> = (0..REQUESTS).map(|_| self.send_test_request(access)).collect();
        let mut passed = 0;
        let mut failed = 0;
        while let Some(outcome) = requests.next().await {
            *(if outcome.is_ok() { &mut passed } else { &mut failed }) += 1;
            if passed > REQUESTS / 2 || failed > REQUESTS / 2 {
                return outcome.map_err(|error| format_error_chain(&error));
            }
        }
        Ok(())
    }

    /// Makes one attempt, which the metrics of real requests do not count.
    async fn send_test_request(&self, access: Access) -> Result<(), StorageError> {
        let store = &self.inner.store;
        let path = self.path("head", KEY)?;
        let (operation, outcome) = match access {
            Access::Read => ("get", store.get(&path).await.map(drop)),
            Access::List => ("list", store.list_with_delimiter(Some(&path.clone().join("none"))).await.map(drop)),
            Access::Write => {
                // A create leaves no old versions behind, but a store that needs an arbiter may not support it.
                let mode = if self.inner.arbiter.is_some() { PutMode::Overwrite } else { PutMode::Create };
                ("put", store.put_opts(&path, PutPayload::default(), mode.into()).await.map(drop))
            }
        };
        let error = match outcome {
            Ok(()) | Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => None,
            Err(error) => Some(StorageError::from_store(operation, KEY, error)),
        };
        match error {
            None | Some(StorageError::NotFound { .. } | StorageError::OutOfSpace { .. }) => {}
            // Some stores allow only one write per second to a key.
            Some(error) if access == Access::Write && error.failure().is_some_and(|failure| failure.is_throttled) => {}
            Some(error) => return Err(error),
        }
        if access == Access::Read {
            *self.inner.health.last_read.lock() = self.inner.clock.monotonic();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;
    use crate::faulty::{FaultyStore, StorageFaults};
    use crate::{BucketDependencies, RetryPolicy};

    /// Reads, lists and writes once under `faults`. Returns what is sick 20 seconds later.
    async fn find_sicknesses(faults: &str, has_written: bool) -> Vec<String> {
        let store = FaultyStore::new(Arc::new(InMemory::new()), StorageFaults::parse(faults, 0).unwrap());
        let deps =
            BucketDependencies { clock: flamelake_testkit::TokioClock::shared(), ..BucketDependencies::default() };
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::default(), deps);
        bucket.inner.health.has_written.store(has_written, Ordering::Relaxed);
        let work = async { tokio::join!(bucket.get("a/1"), bucket.list_folders("a/"), bucket.put("a/2", "".into())) };
        let watch = async { tokio::join!(work, bucket.clone().watch_health(false)) };
        assert!(tokio::time::timeout(Duration::from_secs(20), watch).await.is_err());
        let sicknesses = bucket.health_checks().into_iter().filter_map(|check| check.sickness());
        sicknesses.map(|sickness| sickness.detail.split(':').next().unwrap().to_owned()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn each_kind_of_request_can_make_a_process_sick() {
        assert_eq!(find_sicknesses("any * fail", true).await, ["reading fails", "listing fails", "writing fails"]);
        assert_eq!(find_sicknesses("get * delay:2s", true).await, ["reading takes more than 1s"]);
        assert_eq!(find_sicknesses("write * hang", true).await, ["writing does not finish within 10s"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_bad_object_and_a_missing_permission_to_write_are_no_sickness() {
        assert_eq!(find_sicknesses("any a/ fail", true).await, [""; 0]);
        assert_eq!(find_sicknesses("write * fail", false).await, [""; 0]);
    }
}
