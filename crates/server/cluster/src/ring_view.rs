//! One process's view of the ingesters in the ring, in the form in which members exchange it.

use flamelake_ring::{self as ring, ClusterRole};

/// The name and address of an ingester.
#[derive(Clone, Debug)]
pub struct KnownIngester {
    /// The member id in the ring.
    pub name: String,
    /// The address of its internal port, as `host:port`.
    pub address: String,
}

/// The ingesters in one version of the cluster's member list.
#[derive(Clone, Debug)]
pub struct VersionedIngesterList {
    /// The version of the member list. It rises when members or their positions on the hash ring change.
    pub epoch: u64,
    /// All ingesters, in any state.
    pub ingesters: Vec<KnownIngester>,
}

impl VersionedIngesterList {
    /// Extracts the ingesters and the version of the member list from a snapshot of the ring.
    pub fn from_snapshot(snapshot: &ring::RingSnapshot) -> Self {
        let ingester = |seen: &ring::MemberStatus| KnownIngester {
            name: seen.member.id.to_string(),
            address: seen.member.address.clone(),
        };
        Self {
            epoch: snapshot.member_list_version(),
            ingesters: snapshot.members_with_role(ClusterRole::Ingester).map(ingester).collect(),
        }
    }
}
