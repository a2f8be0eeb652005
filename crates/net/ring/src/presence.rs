//! Tracks whether this process's member list is guaranteed to include all ingesters (docs/design/tenants.md#which-ingesters-a-query-asks).
//!
//! A joining member waits until every healthy querier has seen it. So if a process has been healthy without interruption, and has seen the
//! epoch at which it became healthy, its list includes every ingester that accepts pushes.

use std::time::Duration;

use flamelake_runtime::clock::{Moment, SharedClock};
use parking_lot::Mutex;

/// The current period in which this process's liveness record has existed without a break. `None` while it may not exist.
#[derive(Debug, Default)]
pub(crate) struct LivenessTracker(Mutex<Option<LivenessPeriod>>);

#[derive(Clone, Copy, Debug)]
struct LivenessPeriod {
    /// The epoch of the ring when the liveness key was written.
    first_epoch: u64,
    /// When the last successful renewal of the lease was sent.
    renewed_at: Moment,
}

impl LivenessTracker {
    pub(crate) fn begin(&self, first_epoch: u64, renewed_at: Moment) {
        *self.0.lock() = Some(LivenessPeriod { first_epoch, renewed_at });
    }

    pub(crate) fn renew(&self, at: Moment) {
        if let Some(stay) = self.0.lock().as_mut() {
            stay.renewed_at = at;
        }
    }

    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }

    /// Whether this process's lease is certainly valid, and a snapshot at `epoch` includes all members that joined before the lease began.
    pub(crate) fn guarantees_complete_snapshot(&self, epoch: u64, lease_ttl: Duration, clock: &SharedClock) -> bool {
        self.0.lock().is_some_and(|stay| epoch >= stay.first_epoch && stay.renewed_at.elapsed(clock) < lease_ttl)
    }
}
