//! Lets background requests plan with a cached catalog, so that they cost no request to the bucket
//! (docs/design/queries.md#background-requests).

use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;
use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use parking_lot::Mutex;

use crate::fan_out::FanOut;

/// A background request loads a catalog again after this time.
const AGE_MAX: Duration = Duration::from_secs(15 * 60);

/// The newest epoch of the ring that a background request has seen, and since when.
#[derive(Debug, Default)]
pub(crate) struct SeenRing(Mutex<Option<(u64, MonotonicAndWallTime)>>);

impl SeenRing {
    /// Returns for how long the ring is known to have had this epoch.
    fn measure_age(&self, epoch: u64, clock: &SharedClock) -> Duration {
        let mut seen = self.0.lock();
        seen.take_if(|(known, _)| *known != epoch);
        seen.get_or_insert_with(|| (epoch, MonotonicAndWallTime::now(clock))).1.max_elapsed_of_both_clocks(clock)
    }
}

impl FanOut {
    /// An ingester refuses a plan that lacks one of its blocks, but one that has left the ring cannot. So the catalog must be newer than
    /// the `ring_epoch`.
    pub(crate) fn find_recent_catalog(&self, tenant: &TenantId, ring_epoch: u64) -> Option<Arc<CatalogState>> {
        let ring_age = self.seen_ring.measure_age(ring_epoch, &self.clock);
        self.catalog.recent_state(tenant, ring_age.min(AGE_MAX))
    }
}
