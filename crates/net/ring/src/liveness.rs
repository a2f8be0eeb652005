//! Tracks whether this process's member list is guaranteed to include all ingesters (docs/design/pushes.md#which-ingesters-a-query-asks).
//!
//! A joining member waits until every healthy querier has seen it. So a process knows every ingester that accepts pushes if two conditions
//! hold:
//!
//! - It has been healthy without interruption.
//! - Its member list is at least as new as the list at the moment when it became healthy.

use std::time::Duration;

use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use parking_lot::Mutex;

/// Tracks the current uninterrupted period during which the member store (etcd) has shown this process as alive. Holds `None` while the
/// store may show this process as down.
#[derive(Debug, Default)]
pub(crate) struct LivenessTracker(Mutex<Option<LivenessPeriod>>);

#[derive(Clone, Copy, Debug)]
struct LivenessPeriod {
    /// The version number (epoch) of the member list when this process wrote the key that shows it as alive.
    first_epoch: u64,
    /// When the last successful renewal of the lease was sent.
    renewed_at: MonotonicAndWallTime,
}

impl LivenessTracker {
    pub(crate) fn begin(&self, first_epoch: u64, renewed_at: MonotonicAndWallTime) {
        *self.0.lock() = Some(LivenessPeriod { first_epoch, renewed_at });
    }

    pub(crate) fn renew(&self, at: MonotonicAndWallTime) {
        if let Some(stay) = self.0.lock().as_mut() {
            stay.renewed_at = at;
        }
    }

    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }

    /// Whether the lease was renewed in time. A jump of the wall clock does not count here, because it must not make a member sick.
    pub(crate) fn has_lease(&self, lease_ttl: Duration, clock: &SharedClock) -> bool {
        self.0.lock().is_some_and(|stay| clock.monotonic().saturating_sub(stay.renewed_at.monotonic) < lease_ttl)
    }

    /// Whether the member list with version number `epoch` is certain to contain every member of the cluster. That requires two things:
    /// this process's lease is still valid, and the list is at least as new as when this process last became alive.
    pub(crate) fn guarantees_complete_snapshot(&self, epoch: u64, lease_ttl: Duration, clock: &SharedClock) -> bool {
        self.0.lock().is_some_and(|stay| {
            epoch >= stay.first_epoch && stay.renewed_at.max_elapsed_of_both_clocks(clock) < lease_ttl
        })
    }
}
