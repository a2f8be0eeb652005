//! Lets background requests plan with a cached catalog, so that they cost no request to the bucket
//! (docs/design/queries.md#background-requests).

use std::time::Duration;

use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use parking_lot::Mutex;

/// A background request loads a catalog again after this time.
const AGE_MAX: Duration = Duration::from_secs(15 * 60);

/// The newest epoch of the ring that a background request has seen, and since when.
#[derive(Debug, Default)]
pub(crate) struct SeenRing(Mutex<Option<(u64, MonotonicAndWallTime)>>);

impl SeenRing {
    /// Returns how old a cached catalog may be. An ingester refuses a plan that lacks one of its blocks, but one that has left the ring
    /// cannot. So the catalog must be newer than the ring's `epoch`.
    pub(crate) fn find_catalog_age_max(&self, epoch: u64, clock: &SharedClock) -> Duration {
        let mut seen = self.0.lock();
        seen.take_if(|(known, _)| *known != epoch);
        let (_, since) = seen.get_or_insert_with(|| (epoch, MonotonicAndWallTime::now(clock)));
        since.max_elapsed_of_both_clocks(clock).min(AGE_MAX)
    }
}
