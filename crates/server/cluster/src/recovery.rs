//! Recovers lost ingesters. Another ingester writes their logs into blocks and removes them from the ring (docs/design/log.md#recovery).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_ingester::Ingester;
use flamelake_ring::{ClusterMemberRecord, MemberId, MemberRemovalOutcome, RingHandle};
use flamelake_runtime::clock::SharedClock;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::members::takeover_candidates;

/// How often the ring is checked for lost ingesters.
const TICK: Duration = Duration::from_millis(500);
/// How often the logs are listed to find those that belong to no member.
const LIST_EVERY: Duration = Duration::from_secs(60);

/// The background task that recovers lost ingesters. The ring decides which ingester does it. If two do it at once, they waste work but
/// neither lose nor duplicate data.
pub(crate) struct Recoverer {
    pub(crate) ring: RingHandle,
    pub(crate) own: MemberId,
    pub(crate) ingester: Arc<Ingester>,
    pub(crate) clock: SharedClock,
}

impl Recoverer {
    /// Runs until the token is cancelled.
    pub(crate) async fn run(self, stop: CancellationToken) {
        stop.run_until_cancelled(self.watch()).await;
    }

    async fn watch(&self) {
        let mut orphans = Orphans::default();
        let mut listed = self.clock.monotonic();
        loop {
            self.clock.sleep(TICK).await;
            for member in self.ring.members_due_for_recovery_or_removal() {
                if member.has_wal_in_object_store() && self.is_chosen_to_recover(member.id.as_str()) {
                    self.recover(&member).await;
                }
            }
            if self.clock.monotonic().saturating_sub(listed) >= LIST_EVERY {
                listed = self.clock.monotonic();
                self.recover_orphans(&mut orphans).await;
            }
        }
    }

    /// Whether this process is the first choice to recover the write-ahead log of the ingester `lost`.
    fn is_chosen_to_recover(&self, lost: &str) -> bool {
        takeover_candidates(&self.ring.snapshot(), lost).first().is_some_and(|member| member.id == self.own)
    }

    async fn recover(&self, member: &ClusterMemberRecord) {
        warn!(member = %member.id, "an ingester is considered dead, so this process is recovering its write-ahead log");
        if let Err(error) = self.ingester.recover_dead_ingester(member.id.as_str()).await {
            warn!(member = %member.id, error = &error as &dyn std::error::Error, "cannot recover the write-ahead log of a lost ingester; will retry");
            return;
        }
        match self.ring.try_remove_after_log_recovery(member).await {
            Ok(MemberRemovalOutcome::Removed) => {
                info!(member = %member.id, "recovered the log of a lost ingester and removed the ingester from the ring")
            }
            Ok(MemberRemovalOutcome::Skipped) => {
                info!(member = %member.id, "did not remove a recovered ingester, because it is back or the ring has changed")
            }
            Err(error) => {
                warn!(member = %member.id, %error, "a dead ingester's profiles were recovered, but it cannot be removed from the list of cluster members in etcd; will retry")
            }
        }
    }

    /// Recovers logs whose owners are not members, for example because etcd was wiped while they were down.
    async fn recover_orphans(&self, orphans: &mut Orphans) {
        let found = match self.ingester.ingester_ids_with_wal().await {
            Ok(found) => found,
            Err(error) => {
                warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot list the write-ahead logs, so profiles left behind by ingesters that are no longer cluster members cannot be recovered yet; will retry"
                );
                return;
            }
        };
        let snapshot = self.ring.snapshot();
        let is_member =
            |name: &str| MemberId::parse(name).is_ok_and(|id| id == self.own || snapshot.get(&id).is_some());
        for name in orphans.due(found.into_iter().filter(|name| !is_member(name)).collect()) {
            if !self.ingester.is_log_on_local_disk() && !self.is_chosen_to_recover(&name) {
                continue;
            }
            match self.ingester.recover_orphaned_logs(&name).await {
                Ok(0) => {}
                Ok(profiles) => {
                    info!(
                        ingester = name,
                        profiles, "recovered the write-ahead logs of an ingester that is not in the ring"
                    )
                }
                Err(error) => {
                    orphans.retry(&name);
                    warn!(
                        ingester = name,
                        error = &error as &dyn std::error::Error,
                        "cannot recover the profiles that a former ingester left in its write-ahead logs, so queries may miss them; will retry"
                    );
                }
            }
        }
    }
}

/// The write-ahead logs whose ingester is not a cluster member, by ingester name, each with whether it has been recovered. A log is
/// recovered only once, and only after two listings have shown it, because its ingester may just be starting.
#[derive(Debug, Default)]
struct Orphans(BTreeMap<String, bool>);

impl Orphans {
    /// Updates the set from a new listing of the ingesters that have logs but are not members. Returns the names to recover now, and marks
    /// them as recovered. These are the names that were also in the previous listing and have not been recovered yet.
    fn due(&mut self, now: BTreeSet<String>) -> Vec<String> {
        self.0.retain(|name, _| now.contains(name));
        let mut due = Vec::new();
        for name in now {
            match self.0.get_mut(&name) {
                Some(done) => {
                    if !std::mem::replace(done, true) {
                        due.push(name);
                    }
                }
                None => drop(self.0.insert(name, false)),
            }
        }
        due
    }

    /// Records that recovering the logs of the ingester `name` has failed, so that the next call of `due` returns it again.
    fn retry(&mut self, name: &str) {
        self.0.insert(name.to_owned(), false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orphans_are_due_at_their_second_sight_and_once() {
        let seen = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
        let mut orphans = Orphans::default();
        assert!(orphans.due(seen(&["a"])).is_empty());
        assert_eq!(orphans.due(seen(&["a", "b"])), ["a"]);
        assert_eq!(orphans.due(seen(&["a", "b"])), ["b"]);
        orphans.retry("a");
        assert_eq!(orphans.due(seen(&["a", "b"])), ["a"]);
        // `a` was a member for one listing, so it starts over.
        assert!(orphans.due(seen(&["b"])).is_empty());
        assert!(orphans.due(seen(&["a", "b"])).is_empty());
    }
}
