//! Says how old a cached catalog may be for a plan that the bucket does not confirm. Background requests have such plans
//! (docs/design/queries.md#background-requests), and so do queries while the bucket is down.

use std::time::Duration;

use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use parking_lot::Mutex;

/// A background request loads a catalog again after this time.
pub(crate) const BACKGROUND_CATALOG_AGE_MAX: Duration = Duration::from_secs(15 * 60);

/// The newest epoch of the ring that a query has seen, and since when.
#[derive(Debug, Default)]
pub(crate) struct SeenRing(Mutex<Option<(u64, MonotonicAndWallTime)>>);

impl SeenRing {
    /// Records the ring's `epoch`, and returns when it was first seen. A query that has read an older one just before gets the same time.
    pub(crate) fn record(&self, epoch: u64, clock: &SharedClock) -> MonotonicAndWallTime {
        let mut seen = self.0.lock();
        seen.take_if(|(known, _)| *known < epoch);
        seen.get_or_insert_with(|| (epoch, MonotonicAndWallTime::now(clock))).1
    }

    /// Returns how old a cached catalog may be. An ingester refuses a plan that lacks one of its blocks, but one that has left the ring
    /// cannot. So the catalog must be newer than the ring's `epoch`.
    pub(crate) fn find_age(&self, epoch: u64, clock: &SharedClock) -> Duration {
        self.record(epoch, clock).max_elapsed_of_both_clocks(clock)
    }
}
