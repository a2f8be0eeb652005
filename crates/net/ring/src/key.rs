//! Hashes services, blocks, tenants and cluster members to positions on the consistent-hash ring.

use flamelake_model::TenantId;
use ulid::Ulid;
use xxhash_rust::xxh3::xxh3_64;

/// One of the 2³² positions on the consistent-hash ring. The hash functions are fixed across releases, because all processes of a cluster
/// must compute the same positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HashRingPosition(pub u32);

impl HashRingPosition {
    /// The ring position that assigns a tenant's service to an ingester. One ingester then holds all the functions and stacks of that
    /// service.
    pub fn for_service(tenant: &TenantId, service: &str) -> Self {
        Self::of(&[b"service", tenant.as_str().as_bytes(), service.as_bytes()])
    }

    /// The position on the hash ring that decides which store-gateway serves a block.
    pub fn for_block(block: Ulid) -> Self {
        Self::of(&[b"block", &block.to_bytes()])
    }

    /// The position on the hash ring that decides which compactor works on a tenant.
    pub fn for_tenant(tenant: &TenantId) -> Self {
        Self::of(&[b"tenant", tenant.as_str().as_bytes()])
    }

    /// The position on the hash ring at which the search for a tenant's ingesters starts. It differs from [`for_tenant`](Self::for_tenant),
    /// which chooses the tenant's compactor. Otherwise a process that runs both roles would tend to get both jobs for the same tenant.
    pub fn for_ingester_placement(tenant: &TenantId) -> Self {
        Self::of(&[b"home", tenant.as_str().as_bytes()])
    }

    /// A hash of a service and an ingester's id. Sorting a tenant's ingesters by this hash chooses the ingester for the service (rendezvous
    /// hashing).
    pub(crate) fn for_service_and_member(service: &str, member_id: &str) -> Self {
        Self::of(&[b"service and member", service.as_bytes(), member_id.as_bytes()])
    }

    /// A hash of a tenant and a cluster member's id. Comparing these hashes chooses the member for the tenant (rendezvous hashing). It is
    /// used for roles that have no positions on the hash ring.
    pub(crate) fn for_tenant_and_member(tenant: &TenantId, member_id: &str) -> Self {
        Self::of(&[b"tenant and member", tenant.as_str().as_bytes(), member_id.as_bytes()])
    }

    /// Like [`Self::for_tenant_and_member`], for one service of the tenant.
    pub(crate) fn for_checking_service(tenant: &TenantId, service: &str, member_id: &str) -> Self {
        Self::of(&[b"checker of service", tenant.as_str().as_bytes(), service.as_bytes(), member_id.as_bytes()])
    }

    /// The ring position that decides which ingester recovers the write-ahead log of the dead process `member_id`.
    pub fn for_choosing_log_recoverer(member_id: &str) -> Self {
        Self::of(&[b"member", member_id.as_bytes()])
    }

    fn of(parts: &[&[u8]]) -> Self {
        let bytes = parts.join(&0_u8);
        Self((xxh3_64(&bytes) >> 32) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hash values must never change, or members of different versions would route to different owners.
    #[test]
    fn keys_stay_where_they_are() {
        let tenant = TenantId::anonymous();
        let keys = [
            HashRingPosition::for_service(&tenant, "checkout"),
            HashRingPosition::for_block(Ulid::from_parts(1, 2)),
            HashRingPosition::for_tenant(&tenant),
        ];
        assert_eq!(keys, [HashRingPosition(325_758_979), HashRingPosition(703_362_212), HashRingPosition(520_474_859)]);
    }
}
