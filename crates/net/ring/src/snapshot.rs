//! Immutable snapshots of the ring, shared by the whole process. Lookups take no lock and do no I/O.

pub(crate) mod health;

use std::sync::Arc;

use flamelake_model::TenantId;
use ulid::Ulid;

use self::health::{MemberHealth, relieve_sick_members};
use crate::key::HashRingPosition;
use crate::member::{ClusterMemberRecord, ClusterRole, MemberId, MemberLifecycleState};
use crate::token_ring::TokenRing;

/// A member's registration together with its current status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The data that the member has registered, such as its id, address and roles.
    pub member: Arc<ClusterMemberRecord>,
    /// Whether the member holds a valid lease.
    pub healthy: bool,
    /// Whether an operator has requested that another ingester recover this member's write-ahead log at once.
    pub forget: bool,
    /// What the member has reported about itself to this process.
    pub health: MemberHealth,
    /// The roles whose work goes to healthier members. [`RingSnapshot::new`] sets them.
    pub relieved_roles: Vec<ClusterRole>,
    /// Whether the cluster stores catalogs in a format version that is too new for this member.
    is_outdated: bool,
}

impl MemberStatus {
    /// Creates the status of a member. [`RingSnapshot::new`] later checks whether the member's release is new enough to read the cluster's
    /// catalogs.
    pub fn new(member: Arc<ClusterMemberRecord>, healthy: bool, operator_requested_log_recovery: bool) -> Self {
        let forget = operator_requested_log_recovery;
        Self {
            member,
            healthy,
            forget,
            health: MemberHealth::default(),
            relieved_roles: Vec::new(),
            is_outdated: false,
        }
    }

    /// Whether the member can be given the work of `role`. It must be alive and `ACTIVE`, not be relieved because it is sick, and run a
    /// release that can read the cluster's catalogs.
    pub fn accepts_work(&self, role: ClusterRole) -> bool {
        let is_active = self.healthy && self.member.state == MemberLifecycleState::Active;
        is_active && !self.is_outdated && !self.relieved_roles.contains(&role)
    }

    /// Whether the member is sick, and healthier members do the work of all its roles.
    pub fn is_fully_relieved(&self) -> bool {
        !self.relieved_roles.is_empty() && self.member.roles.iter().all(|role| self.relieved_roles.contains(role))
    }

    /// Whether the member accepts new profiles.
    pub fn accepts_pushes(&self) -> bool {
        self.accepts_work(ClusterRole::Ingester) && self.member.read_only_since_ms.is_none()
    }
}

/// The hash ring of all members with one role, such as all ingesters. `ring` identifies its members by the numbers 0, 1, 2 and so on.
/// `members[n]` is the index of member `n` in the full member list.
#[derive(Clone, Debug, Default)]
struct RoleRing {
    members: Vec<usize>,
    ring: TokenRing,
}

/// A compactor's position among the compactors that can be assigned work, for example index 1 of 3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionAmongCompactors {
    /// The position of the compactor, from 0.
    pub index: usize,
    /// The number of compactors that can be assigned work.
    pub count: usize,
}

/// The members of the cluster at one moment. It also tells which member is responsible for a given service, block or tenant.
#[derive(Clone, Debug, Default)]
pub struct RingSnapshot {
    epoch: u64,
    /// All members of the cluster, sorted by id.
    members: Vec<MemberStatus>,
    ingesters: RoleRing,
    gateways: RoleRing,
    compactors: RoleRing,
}

impl RingSnapshot {
    /// Builds a snapshot from members in any order. `epoch` counts the changes of membership.
    pub fn new(epoch: u64, mut members: Vec<MemberStatus>) -> Self {
        members.sort_by(|a, b| a.member.id.cmp(&b.member.id));
        // Find the newest catalog format that any member has seen. Members whose release cannot read that format are outdated and get no
        // more work.
        let stored = members.iter().filter_map(|seen| seen.member.announcement.stored_format).max().unwrap_or(1);
        for seen in &mut members {
            seen.is_outdated = seen.member.newest_readable_format_version() < stored;
        }
        relieve_sick_members(&mut members);
        let [ingesters, gateways, compactors] =
            [ClusterRole::Ingester, ClusterRole::StoreGateway, ClusterRole::Compactor]
                .map(|role| RoleRing::new(&members, role));
        Self { epoch, members, ingesters, gateways, compactors }
    }

    /// The version number of this member list. It rises when members or their positions on the hash ring change.
    pub fn member_list_version(&self) -> u64 {
        self.epoch
    }

    /// All members, sorted by id.
    pub fn members(&self) -> &[MemberStatus] {
        &self.members
    }

    /// Finds a member by id.
    pub fn get(&self, id: &MemberId) -> Option<&MemberStatus> {
        let at = self.members.binary_search_by(|seen| seen.member.id.cmp(id)).ok()?;
        self.members.get(at)
    }

    /// All members of a role, in any state and even if they are down. A query must reach all such ingesters for the rows that are not in
    /// blocks.
    pub fn members_with_role(&self, role: ClusterRole) -> impl Iterator<Item = &MemberStatus> {
        self.members.iter().filter(move |seen| seen.member.has_role(role))
    }

    /// The number of live, active members of a role. Cluster-wide quantities, such as a tenant's rate limit, are divided by this number.
    pub fn count_members_accepting_work(&self, role: ClusterRole) -> usize {
        self.members_with_role(role).filter(|seen| seen.accepts_work(role)).count()
    }

    /// Up to `max_results` ingesters that accept writes, in order of preference: the owner of `position` on the hash ring, then its
    /// neighbours.
    pub fn ingesters_for_ring_position(
        &self,
        position: HashRingPosition,
        max_results: usize,
    ) -> Vec<Arc<ClusterMemberRecord>> {
        self.ingesters.neighbours(&self.members, position, max_results, MemberStatus::accepts_pushes)
    }

    /// Returns up to `max_results` ingesters that accept pushes for a service, in order of preference. The first ones are the
    /// `ingesters_per_tenant` ingesters that are assigned to the tenant. Their neighbours on the hash ring follow as fallbacks.
    pub fn ingesters_for_service(
        &self,
        tenant: &TenantId,
        service: &str,
        ingesters_per_tenant: usize,
        max_results: usize,
    ) -> Vec<Arc<ClusterMemberRecord>> {
        // If the tenant may use all ingesters, there is no subset to choose. Look up the service directly on the hash ring.
        if ingesters_per_tenant >= self.ingesters.members.len() {
            return self.ingesters_for_ring_position(HashRingPosition::for_service(tenant, service), max_results);
        }
        let mut members = self.ingesters_for_ring_position(
            HashRingPosition::for_ingester_placement(tenant),
            ingesters_per_tenant.max(max_results),
        );
        let shards = ingesters_per_tenant.min(members.len());
        // Sort by a hash of service and ingester (rendezvous hashing). When the tenant gets more ingesters, a service either stays or moves
        // to one of the new ones.
        members[..shards]
            .sort_by_cached_key(|member| HashRingPosition::for_service_and_member(service, member.id.as_str()));
        members.truncate(max_results);
        members
    }

    /// Up to `count` store-gateways for a block, in order of preference: the owner, then its fallbacks.
    pub fn store_gateways_for_block(&self, block: Ulid, count: usize) -> Vec<Arc<ClusterMemberRecord>> {
        self.gateways.neighbours(&self.members, HashRingPosition::for_block(block), count, |seen| {
            seen.accepts_work(ClusterRole::StoreGateway)
        })
    }

    /// The compactor that is responsible for a tenant.
    pub fn compactor_for_tenant(&self, tenant: &TenantId) -> Option<Arc<ClusterMemberRecord>> {
        self.compactors.first(&self.members, HashRingPosition::for_tenant(tenant), |seen| {
            seen.accepts_work(ClusterRole::Compactor)
        })
    }

    /// Returns the index of the member among the usable compactors, and the number of those compactors. `None` if the member is not one of
    /// them.
    pub fn compactor_index_and_count(&self, id: &MemberId) -> Option<PositionAmongCompactors> {
        let mut usable =
            self.members_with_role(ClusterRole::Compactor).filter(|seen| seen.accepts_work(ClusterRole::Compactor));
        let index = usable.position(|seen| seen.member.id == *id)?;
        Some(PositionAmongCompactors { index, count: self.count_members_accepting_work(ClusterRole::Compactor) })
    }

    /// The highest format version of catalogs and blocks that all members read. Members that are down count too, because they may come
    /// back.
    pub fn common_storage_format_version(&self) -> u32 {
        self.members.iter().map(|seen| seen.member.storage_format.unwrap_or(1)).min().unwrap_or(1)
    }

    /// The querier that evaluates a tenant's recording rules. Queriers have no positions on the hash ring, so this uses rendezvous hashing
    /// over the usable ones.
    pub fn querier_for_recording_rules(&self, tenant: &TenantId) -> Option<Arc<ClusterMemberRecord>> {
        self.choose_querier(|id| HashRingPosition::for_tenant_and_member(tenant, id))
    }

    /// The querier that checks a service for incidents. A querier that joins or leaves moves only its own services.
    pub fn querier_for_service(&self, tenant: &TenantId, service: &str) -> Option<Arc<ClusterMemberRecord>> {
        self.choose_querier(|id| HashRingPosition::for_checking_service(tenant, service, id))
    }

    fn choose_querier(&self, score: impl Fn(&str) -> HashRingPosition) -> Option<Arc<ClusterMemberRecord>> {
        let wanted = |seen: &&MemberStatus| (score(seen.member.id.as_str()), seen.member.id.clone());
        self.members_with_role(ClusterRole::Querier)
            .filter(|seen| seen.accepts_work(ClusterRole::Querier))
            .max_by_key(wanted)
            .map(|seen| Arc::clone(&seen.member))
    }

    /// Returns each member with this role, even if it is down, and the fraction of the hash ring that it owns (0 to 1). Empty for roles
    /// that have no hash ring.
    pub fn ring_fraction_by_member(&self, role: ClusterRole) -> Vec<(&Arc<ClusterMemberRecord>, f64)> {
        let Some(circle) = self.circle(role) else { return Vec::new() };
        let members = circle.members.iter().map(|at| &self.members[*at].member);
        members.zip(circle.ring.ring_fraction_by_member()).collect()
    }

    fn circle(&self, role: ClusterRole) -> Option<&RoleRing> {
        match role {
            ClusterRole::Ingester => Some(&self.ingesters),
            ClusterRole::StoreGateway => Some(&self.gateways),
            ClusterRole::Compactor => Some(&self.compactors),
            ClusterRole::Distributor | ClusterRole::Querier | ClusterRole::Unknown => None,
        }
    }
}

impl RoleRing {
    fn new(all: &[MemberStatus], role: ClusterRole) -> Self {
        let members: Vec<usize> = (0..all.len()).filter(|at| all[*at].member.has_role(role)).collect();
        let ring =
            TokenRing::new(members.iter().map(|at| (all[*at].member.tokens.as_slice(), all[*at].member.zone.as_str())));
        Self { members, ring }
    }

    fn first(
        &self,
        all: &[MemberStatus],
        key: HashRingPosition,
        usable: fn(&MemberStatus) -> bool,
    ) -> Option<Arc<ClusterMemberRecord>> {
        let found = self.ring.first_usable_member(key, |member| usable(&all[self.members[member]]))?;
        Some(Arc::clone(&all[self.members[found]].member))
    }

    fn neighbours(
        &self,
        all: &[MemberStatus],
        key: HashRingPosition,
        count: usize,
        usable: fn(&MemberStatus) -> bool,
    ) -> Vec<Arc<ClusterMemberRecord>> {
        let found = self.ring.usable_members_clockwise_from(key, count, |member| usable(&all[self.members[member]]));
        found.into_iter().map(|member| Arc::clone(&all[self.members[member]].member)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::cluster;

    fn seen(members: Vec<ClusterMemberRecord>) -> Vec<MemberStatus> {
        members.into_iter().map(|member| MemberStatus::new(Arc::new(member), true, false)).collect()
    }

    #[test]
    fn a_tenant_grows_to_more_ingesters_and_moves_few_services() {
        let snapshot = RingSnapshot::new(1, seen(cluster(12, &["a", "b", "c"])));
        let tenant = TenantId::parse("t").unwrap();
        let owners = |shards: usize| -> Vec<MemberId> {
            let owner =
                |service: usize| snapshot.ingesters_for_service(&tenant, &service.to_string(), shards, 3)[0].id.clone();
            (0..400).map(owner).collect()
        };
        let distinct = |owners: &[MemberId]| owners.iter().cloned().collect::<std::collections::BTreeSet<_>>();
        assert_eq!([1, 2, 4, 8, 16, usize::MAX].map(|shards| distinct(&owners(shards)).len()), [1, 2, 4, 8, 12, 12]);
        let before = owners(2);
        let after = owners(4);
        assert!(before.iter().zip(&after).all(|(old, new)| old == new || !distinct(&before).contains(new)));
        assert_eq!(
            snapshot.ingesters_for_service(&tenant, "s", 1, 3).len(),
            3,
            "neighbours take what the owner refuses"
        );
    }

    #[test]
    fn one_old_member_holds_the_format_back_even_if_it_is_down() {
        let mut members = seen(cluster(3, &[]));
        for one in &mut members {
            Arc::make_mut(&mut one.member).storage_format = Some(2);
        }
        assert_eq!(RingSnapshot::new(1, members.clone()).common_storage_format_version(), 2);
        (Arc::make_mut(&mut members[1].member).storage_format, members[1].healthy) = (None, false);
        assert_eq!(
            (
                RingSnapshot::new(1, members).common_storage_format_version(),
                RingSnapshot::default().common_storage_format_version()
            ),
            (1, 1)
        );
    }

    #[test]
    fn a_member_that_cannot_read_the_storage_gets_no_work() {
        let mut members = seen(cluster(3, &[]));
        Arc::make_mut(&mut members[1].member).storage_format = Some(1);
        Arc::make_mut(&mut members[2].member).reads_format = Some(3);
        for (stored, at_work) in [(None, 3), (Some(2), 2), (Some(3), 1)] {
            Arc::make_mut(&mut members[2].member).announcement.stored_format = stored;
            let snapshot = RingSnapshot::new(1, members.clone());
            assert_eq!(snapshot.store_gateways_for_block(Ulid::nil(), 9).len(), at_work);
            assert_eq!(snapshot.ingesters_for_ring_position(HashRingPosition(7), 9).len(), at_work);
        }
    }

    fn names(members: &[Arc<ClusterMemberRecord>]) -> Vec<&str> {
        members.iter().map(|member| member.id.as_str()).collect()
    }

    #[test]
    fn work_goes_to_those_who_take_it() {
        let mut members = seen(cluster(5, &[]));
        let key = HashRingPosition(7);
        let all = RingSnapshot::new(1, members.clone()).ingesters_for_ring_position(key, 9);
        assert_eq!(all.len(), 5);
        let at =
            |id: &MemberId, members: &[MemberStatus]| members.iter().position(|seen| seen.member.id == *id).unwrap();
        let change =
            |seen: &mut MemberStatus, edit: fn(&mut ClusterMemberRecord)| edit(Arc::make_mut(&mut seen.member));
        let dead = at(&all[0].id, &members);
        let reads = at(&all[1].id, &members);
        let leaves = at(&all[2].id, &members);
        members[dead].healthy = false;
        change(&mut members[reads], |member| member.read_only_since_ms = Some(1));
        change(&mut members[leaves], |member| member.state = MemberLifecycleState::Leaving);
        let snapshot = RingSnapshot::new(2, members);
        assert_eq!(names(&snapshot.ingesters_for_ring_position(key, 9)), names(&all[3..]));
        assert_eq!(
            (
                snapshot.count_members_accepting_work(ClusterRole::Ingester),
                snapshot.members_with_role(ClusterRole::Ingester).count()
            ),
            (3, 5)
        );
        assert_eq!(names(&snapshot.ingesters_for_ring_position(key, 1)), [all[3].id.as_str()]);
        // Read-only mode affects only pushes, so the member is still a store-gateway.
        let gateways = snapshot.store_gateways_for_block(Ulid::from_parts(1, 1), 9);
        assert!(gateways.len() == 3 && names(&gateways).contains(&all[1].id.as_str()));
        assert!(!snapshot.get(&all[0].id).unwrap().healthy);
        assert!(RingSnapshot::default().ingesters_for_ring_position(key, 4).is_empty());
    }

    #[test]
    fn rules_move_only_from_a_querier_that_is_gone() {
        let mut members = seen(cluster(5, &[]));
        for one in &mut members {
            Arc::make_mut(&mut one.member).roles = vec![ClusterRole::Querier];
        }
        let tenants: Vec<TenantId> = (0..100).map(|number| TenantId::parse(&format!("t{number}")).unwrap()).collect();
        let before = RingSnapshot::new(1, members.clone());
        let gone = before.querier_for_recording_rules(&tenants[0]).unwrap().id.clone();
        members.iter_mut().find(|one| one.member.id == gone).unwrap().healthy = false;
        let after = RingSnapshot::new(2, members);
        let mut moved = 0;
        for tenant in &tenants {
            let was = before.querier_for_recording_rules(tenant).unwrap();
            let is = after.querier_for_recording_rules(tenant).unwrap();
            assert!(is.id != gone && (was.id == is.id || was.id == gone));
            moved += usize::from(was.id != is.id);
        }
        assert!((10..35).contains(&moved), "{moved} of 100 were the fifth's");
        assert_eq!(RingSnapshot::default().querier_for_recording_rules(&tenants[0]), None);
    }

    #[test]
    fn a_service_that_grows_keeps_half_of_its_series_in_place() {
        let snapshot = RingSnapshot::new(1, seen(cluster(16, &["a", "b"])));
        // Choose as distributors do: the hash of the labels selects one of the neighbours.
        let at = |labels: usize, shards| {
            snapshot.ingesters_for_ring_position(HashRingPosition(99), shards)[labels % shards].id.clone()
        };
        for shards in [1_usize, 2, 4, 8] {
            let stay = (0..1600).filter(|labels| at(*labels, shards) == at(*labels, shards * 2)).count();
            assert_eq!(stay, 800, "{shards}");
        }
    }
}
