//! Publishes this process's announcement (its storage format and sharding rules) in the ring, and reads the announcements of other members.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use flamelake_model::SECOND_NS;
use flamelake_ring::{HashRingPosition, PublishedMemberState, RingHandle, RingSnapshot};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::debug;

use crate::registration::Registration;
use crate::sharding_rules::ShardingRules;

/// Minimum time between two writes of the announcement, because every member reads each write.
const PAUSE: Duration = Duration::from_secs(1);

/// The information that this process shares with the other cluster members: its storage format, and over how many ingesters it spreads each
/// service.
#[derive(Debug, Default)]
pub(crate) struct Announcements {
    stored_format: AtomicU32,
    sharding_rules: Mutex<ShardingRules>,
    changed: Notify,
}

impl Announcements {
    pub(crate) fn stored_format(&self) -> u32 {
        self.stored_format.load(Ordering::Acquire)
    }

    pub(crate) fn raise_format(&self, format: u32) {
        self.stored_format.fetch_max(format, Ordering::Release);
        self.changed.notify_one();
    }

    /// Returns the number of ingesters over which a service's profiles with the timestamp `time_ns` are spread. The service is identified
    /// by its position on the hash ring. All distributors use the same number.
    ///
    /// If this distributor needs more ingesters (`needed`), the higher number is published to the other distributors and takes effect
    /// later.
    pub(crate) fn shards(
        &self,
        HashRingPosition(key): HashRingPosition,
        needed: u32,
        time_ns: i64,
        now_ns: i64,
    ) -> u32 {
        let mut sharding_rules = self.sharding_rules.lock();
        if sharding_rules.require(key, needed, now_ns / SECOND_NS) {
            self.changed.notify_one();
        }
        sharding_rules.shards(key, time_ns / SECOND_NS, now_ns / SECOND_NS)
    }

    /// Reads the announcements of the other cluster members from `snapshot`, and returns this process's own announcement. Pass `routes` as
    /// true if this process is a distributor. Only distributors need the announced number of ingesters per service.
    pub(crate) fn exchange(&self, snapshot: &RingSnapshot, routes: bool, now_ns: i64) -> PublishedMemberState {
        let members = snapshot.members().iter().filter(|_| routes);
        let in_ring: BTreeSet<_> = members.flat_map(|seen| &seen.member.announcement.sharding_rules).copied().collect();
        let sharding_rules = self.sharding_rules.lock().exchange(&in_ring, now_ns / SECOND_NS);
        PublishedMemberState { stored_format: Some(self.stored_format()).filter(|format| *format > 1), sharding_rules }
    }

    /// Publishes this process's announcement whenever it changes. Runs for as long as the process is a member.
    pub(crate) async fn publish_changes(
        &self,
        ring: &RingHandle,
        registration: &Registration,
        routes: bool,
        clock: &SharedClock,
    ) {
        let mut published = PublishedMemberState::default();
        loop {
            let snapshot = ring.snapshot();
            let own = self.exchange(&snapshot, routes, clock.unix_nanos());
            if own == published {
                tokio::select! {
                    biased;
                    () = self.changed.notified() => {}
                    _ = ring.wait_for_snapshot(|newest| !std::ptr::eq(newest, &*snapshot)) => {}
                }
                continue;
            }
            match registration.publish(&own).await {
                Ok(()) => published = own,
                Err(error) => debug!(%error, "cannot publish this process's announcement in the ring; will retry"),
            }
            clock.sleep(PAUSE).await;
        }
    }
}
