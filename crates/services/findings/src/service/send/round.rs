//! One round in which a sender empties its queue, and the pause before the next one.

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use futures::future::join_all;

use super::post::Failure;

/// Maximum number of tenants whose documents one sender reads or writes concurrently.
const TENANTS_AT_ONCE: usize = 16;
/// The shorter pauses before urgent rounds that follow one another. They grow, so that a storm still gives only a few messages. After the
/// last one, urgent notifications wait for a whole pause too, until a pause has passed without any.
const URGENT_PAUSES: [Duration; 4] =
    [Duration::ZERO, Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(16)];

/// What a sender has done in one round.
#[derive(Debug, Default)]
pub(super) struct SendRound {
    /// The tenants that need another round.
    pub(super) unfinished: BTreeSet<TenantId>,
    pub(super) pause: Duration,
    /// `None` if nothing was posted.
    pub(super) outcome: Option<Result<(), Failure>>,
}

/// Decides when the next round of a queue may begin.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    pause: Pause,
    /// The pause for urgent notifications. `None` if they must wait for the whole `pause`.
    urgent_pause: Option<Pause>,
    /// Whether the last round began before the end of the `pause`.
    is_early: bool,
    /// The number of such rounds since the last pause in which nothing was urgent.
    early_rounds: usize,
}

impl Pacer {
    pub(super) fn is_pause_over(&self, clock: &SharedClock) -> bool {
        self.pause.is_over(clock)
    }

    pub(super) fn is_urgent_pause_over(&self, clock: &SharedClock) -> bool {
        self.urgent_pause.is_some_and(|pause| pause.is_over(clock))
    }

    pub(super) fn begin_round(&mut self, has_urgent: bool, clock: &SharedClock) {
        self.is_early = !self.is_pause_over(clock);
        self.early_rounds = if has_urgent { self.early_rounds + usize::from(self.is_early) } else { 0 };
    }

    pub(super) fn end_round(&mut self, round: &SendRound, clock: &SharedClock) {
        // An early round can find that the round before it has sent its notification. The pause after that message then goes on.
        let keeps_pause = self.is_early && round.outcome.is_none();
        if !keeps_pause {
            self.pause = Pause::begin(round.pause, clock);
        }
        // A receiver that has refused a request gets its whole pause.
        let may_shorten = keeps_pause || matches!(round.outcome, Some(Ok(())));
        let length = URGENT_PAUSES.get(self.early_rounds).filter(|_| may_shorten);
        self.urgent_pause = length.map(|length| Pause::begin(*length, clock));
    }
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
