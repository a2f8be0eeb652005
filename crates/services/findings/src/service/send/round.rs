//! One round in which a sender empties its queue, and the pause before the next one.

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use futures::future::join_all;

use super::post::Failure;

/// Maximum number of tenants whose documents one sender reads or writes concurrently.
const TENANTS_AT_ONCE: usize = 16;

/// What a sender has done in one round.
#[derive(Debug, Default)]
pub(super) struct SendRound {
    /// The tenants that need another round.
    pub(super) unfinished: BTreeSet<TenantId>,
    pub(super) pause: Duration,
    /// `None` if nothing was posted.
    pub(super) outcome: Option<Result<(), Failure>>,
}

/// A time to wait. It also ends when the wall clock has moved on, as after a suspension of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pause(Option<(MonotonicAndWallTime, Duration)>);

impl Pause {
    pub(super) fn begin(length: Duration, clock: &SharedClock) -> Self {
        Self(Some((MonotonicAndWallTime::now(clock), length)))
    }

    pub(super) fn is_over(self, clock: &SharedClock) -> bool {
        self.0.is_none_or(|(start, length)| start.max_elapsed_of_both_clocks(clock) >= length)
    }
}

/// Runs one request to the bucket for each of many tenants, and returns the results in the same order.
pub(super) async fn run_in_batches<T>(mut requests: Vec<impl Future<Output = T>>) -> Vec<T> {
    let mut results = Vec::new();
    while !requests.is_empty() {
        let rest = requests.split_off(requests.len().min(TENANTS_AT_ONCE));
        results.extend(join_all(std::mem::replace(&mut requests, rest)).await);
    }
    results
}
