//! Fixtures shared by the unit tests of this crate.

use ulid::Ulid;

use crate::key::HashRingPosition;
use crate::member::{ClusterMemberRecord, ClusterRole, MEMBER_FORMAT_VERSION, MemberId, MemberLifecycleState};
use crate::token_ring::TokenRing;

/// Creates a cluster member in the active state, without positions on the hash ring.
pub(crate) fn member(name: &str, roles: &[ClusterRole]) -> ClusterMemberRecord {
    ClusterMemberRecord {
        format: MEMBER_FORMAT_VERSION,
        id: MemberId::parse(name).unwrap(),
        incarnation: Ulid::from_parts(1, 1),
        roles: roles.to_vec(),
        address: format!("{name}:9095"),
        zone: String::new(),
        state: MemberLifecycleState::Active,
        log_url: None,
        opens_marks: false,
        storage_format: None,
        reads_format: None,
        storage: None,
        cluster_id: None,
        announcement: Default::default(),
        registered_at_ms: 0,
        read_only_since_ms: None,
        tokens: Vec::new(),
    }
}

/// Creates `size` members that are each an ingester, a store-gateway and a compactor. They have 64 tokens each, and are spread over `zones`
/// if any are given.
pub(crate) fn cluster(size: usize, zones: &[&str]) -> Vec<ClusterMemberRecord> {
    let mut members: Vec<ClusterMemberRecord> = Vec::new();
    for index in 0..size {
        let name = format!("m-{index:02}");
        let others: Vec<&ClusterMemberRecord> = members.iter().collect();
        let tokens = crate::tokens::choose_ring_tokens(&name, &[], 64, &others);
        let zone = if zones.is_empty() { "" } else { zones[index % zones.len()] };
        let roles = [ClusterRole::Ingester, ClusterRole::StoreGateway, ClusterRole::Compactor];
        members.push(ClusterMemberRecord { tokens, zone: zone.to_owned(), ..member(&name, &roles) });
    }
    members
}

/// Returns, for each position in `keys`, the id of the member that owns this position on the hash ring.
pub(crate) fn owners_of(members: &[ClusterMemberRecord], keys: &[u32]) -> Vec<String> {
    let mut sorted: Vec<&ClusterMemberRecord> = members.iter().collect();
    sorted.sort_by(|a, b| a.id.cmp(&b.id));
    let ring = TokenRing::new(sorted.iter().map(|member| (member.tokens.as_slice(), member.zone.as_str())));
    let owner = |key: &u32| {
        ring.first_usable_member(HashRingPosition(*key), |_| true).map_or(String::new(), |at| sorted[at].id.to_string())
    };
    keys.iter().map(owner).collect()
}
