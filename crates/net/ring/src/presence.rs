//! Tracks whether this process can be sure that it knows all ingesters (docs/design/tenants.md#which-ingesters-a-query-asks).
//!
//! A joining member waits until every healthy querier knows it. So a process that has been healthy without a break, and has seen the epoch
//! at which it became healthy, knows every ingester that accepts pushes.

use std::time::Duration;

use flamelake_runtime::clock::{Moment, SharedClock};
use parking_lot::Mutex;

/// The current period in which this process's liveness record has existed without a break. `None` while it may not exist.
#[derive(Debug, Default)]
pub(crate) struct Presence(Mutex<Option<Stay>>);

#[derive(Clone, Copy, Debug)]
struct Stay {
    /// The epoch of the ring when the liveness key was written.
    first_epoch: u64,
    /// When the last successful renewal of the lease was sent.
    renewed_at: Moment,
}

impl Presence {
    pub(crate) fn begin(&self, first_epoch: u64, renewed_at: Moment) {
        *self.0.lock() = Some(Stay { first_epoch, renewed_at });
    }

    pub(crate) fn renew(&self, at: Moment) {
        if let Some(stay) = self.0.lock().as_mut() {
            stay.renewed_at = at;
        }
    }

    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }

    /// Whether the lease is certainly alive, and a snapshot of `epoch` has all members that did not wait for this process.
    pub(crate) fn vouches_for(&self, epoch: u64, lease_ttl: Duration, clock: &SharedClock) -> bool {
        self.0.lock().is_some_and(|stay| epoch >= stay.first_epoch && stay.renewed_at.elapsed(clock) < lease_ttl)
    }
}
