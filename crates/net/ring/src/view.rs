//! Keeps a local copy of the list of cluster members that is stored in etcd. It also detects when most members vanish from that list at
//! once, which more likely means a fault of etcd than of these members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ulid::Ulid;

use crate::member::{ClusterMemberRecord, MemberId, MemberLeaseRecord};
use crate::snapshot::{MemberStatus, RingSnapshot};
use crate::store::{MemberStoreKeyChange, MemberStoreSnapshot, ValueWithRevision};

/// The keys of the store, grouped by kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    pub(crate) members: BTreeMap<MemberId, ValueWithRevision<Arc<ClusterMemberRecord>>>,
    pub(crate) alive: BTreeMap<MemberId, ValueWithRevision<MemberLeaseRecord>>,
    pub(crate) forget: BTreeSet<MemberId>,
    pub(crate) epoch: Option<ValueWithRevision<u64>>,
    pub(crate) origin: Option<ValueWithRevision<Ulid>>,
}

impl From<MemberStoreSnapshot> for View {
    fn from(listing: MemberStoreSnapshot) -> Self {
        let mut view = Self::default();
        for change in listing.keys {
            view.apply(change);
        }
        view
    }
}

impl View {
    pub(crate) fn apply(&mut self, change: MemberStoreKeyChange) {
        match change {
            MemberStoreKeyChange::Member(id, Some(stored)) => drop(self.members.insert(id, stored)),
            MemberStoreKeyChange::Member(id, None) => drop(self.members.remove(&id)),
            MemberStoreKeyChange::Alive(id, Some(stored)) => drop(self.alive.insert(id, stored)),
            MemberStoreKeyChange::Alive(id, None) => drop(self.alive.remove(&id)),
            MemberStoreKeyChange::Forget(id, true) => drop(self.forget.insert(id)),
            MemberStoreKeyChange::Forget(id, false) => drop(self.forget.remove(&id)),
            MemberStoreKeyChange::Epoch(stored) => self.epoch = stored,
            MemberStoreKeyChange::Origin(stored) => self.origin = stored,
        }
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.as_ref().map_or(0, |stored| stored.value)
    }

    pub(crate) fn epoch_revision(&self) -> i64 {
        self.epoch.as_ref().map_or(0, |stored| stored.revision)
    }

    pub(crate) fn member_revision(&self, id: &MemberId) -> i64 {
        self.members.get(id).map_or(0, |stored| stored.revision)
    }

    pub(crate) fn alive_revision(&self, id: &MemberId) -> i64 {
        self.alive.get(id).map_or(0, |stored| stored.revision)
    }

    /// Whether the member has a liveness record, written by the same run of its process as its registration.
    pub(crate) fn is_healthy(&self, member: &ClusterMemberRecord) -> bool {
        self.alive.get(&member.id).is_some_and(|stored| stored.value.incarnation == member.incarnation)
    }

    /// Builds the member list that lookups use. Its version number is at least `epoch_floor`, so that callers never see the version
    /// decrease. `remembered` holds members that vanished when the member store lost data. They are included and shown as down.
    pub(crate) fn snapshot<'a>(
        &self,
        epoch_floor: u64,
        remembered: impl Iterator<Item = &'a Arc<ClusterMemberRecord>>,
    ) -> RingSnapshot {
        let seen = |stored: &ValueWithRevision<Arc<ClusterMemberRecord>>| {
            MemberStatus::new(
                Arc::clone(&stored.value),
                self.is_healthy(&stored.value),
                self.forget.contains(&stored.value.id),
            )
        };
        let unknown = remembered.filter(|member| !self.members.contains_key(&member.id));
        let unknown = unknown.map(|member| MemberStatus::new(Arc::clone(member), false, false));
        RingSnapshot::new(self.epoch().max(epoch_floor), self.members.values().map(seen).chain(unknown).collect())
    }
}

/// Compares the new member list `view` with the previous one, `before`. Returns a description if the change suggests that the store was
/// wiped or restored. The signs are that most members vanished or lost their leases at once, or that the list's version number decreased.
pub(crate) fn find_anomaly(before: &RingSnapshot, view: &View) -> Option<String> {
    let members = before.members();
    let there = members.iter().filter(|seen| view.members.contains_key(&seen.member.id)).count();
    if there * 2 < members.len() {
        return Some(format!("{} of {} members disappeared at once", members.len() - there, members.len()));
    }
    let healthy = members.iter().filter(|seen| seen.healthy).count();
    let still = |seen: &&MemberStatus| {
        seen.healthy && view.members.get(&seen.member.id).is_some_and(|m| view.is_healthy(&m.value))
    };
    let still = members.iter().filter(still).count();
    // The list is implausible if more than half of the live members have lost their lease. The loss of just one member is always plausible,
    // even if it was the only member.
    if still * 2 < healthy && healthy - still > 1 {
        return Some(format!("{} of {healthy} live members lost their lease at once", healthy - still));
    }
    (view.epoch() < before.member_list_version())
        .then(|| format!("the epoch fell from {} to {}", before.member_list_version(), view.epoch()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::cluster;

    fn view(members: &[ClusterMemberRecord], dead: usize, epoch: u64) -> View {
        let mut view = View { epoch: Some(ValueWithRevision { value: epoch, revision: 1 }), ..View::default() };
        for (index, member) in members.iter().enumerate() {
            let alive = MemberLeaseRecord { incarnation: member.incarnation, started_at_ms: 0 };
            view.apply(MemberStoreKeyChange::Member(
                member.id.clone(),
                Some(ValueWithRevision { value: Arc::new(member.clone()), revision: 2 }),
            ));
            if index >= dead {
                view.apply(MemberStoreKeyChange::Alive(
                    member.id.clone(),
                    Some(ValueWithRevision { value: alive, revision: 3 }),
                ));
            }
        }
        view
    }

    #[test]
    fn a_state_that_drops_most_is_doubted() {
        let members = cluster(5, &[]);
        let before = view(&members, 0, 7).snapshot(0, [].iter());
        let doubt = |size: usize, dead: usize, epoch: u64| find_anomaly(&before, &view(&members[..size], dead, epoch));
        assert_eq!(doubt(5, 0, 7), None);
        assert_eq!(doubt(3, 0, 9), None);
        assert_eq!(doubt(5, 2, 7), None);
        assert_eq!(doubt(2, 0, 9).unwrap(), "3 of 5 members disappeared at once");
        assert_eq!(doubt(5, 3, 7).unwrap(), "3 of 5 live members lost their lease at once");
        assert_eq!(doubt(5, 0, 6).unwrap(), "the epoch fell from 7 to 6");
        assert_eq!(find_anomaly(&RingSnapshot::default(), &View::default()), None);
    }

    #[test]
    fn liveness_of_another_start_is_none() {
        let members = cluster(1, &[]);
        let mut view = view(&members, 0, 1);
        assert!(view.snapshot(0, [].iter()).members()[0].healthy);
        let other = MemberLeaseRecord { incarnation: ulid::Ulid::from_parts(9, 9), started_at_ms: 0 };
        view.apply(MemberStoreKeyChange::Alive(
            members[0].id.clone(),
            Some(ValueWithRevision { value: other, revision: 4 }),
        ));
        assert!(!view.snapshot(0, [].iter()).members()[0].healthy);
        assert_eq!(view.snapshot(12, [].iter()).member_list_version(), 12);
    }
}
