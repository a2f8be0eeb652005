//! Hashes services, blocks, tenants and members to positions on the token ring.

use flamelake_model::TenantId;
use ulid::Ulid;
use xxhash_rust::xxh3::xxh3_64;

/// One of the 2³² positions on the token ring. The hash functions are part of the format, because all members must agree on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RingKey(pub u32);

impl RingKey {
    /// The key that assigns a tenant's service to an ingester, so that one ingester holds all its symbols.
    pub fn for_service(tenant: &TenantId, service: &str) -> Self {
        Self::of(&[b"service", tenant.as_str().as_bytes(), service.as_bytes()])
    }

    /// The key that assigns a block to a store-gateway.
    pub fn for_block(block: Ulid) -> Self {
        Self::of(&[b"block", &block.to_bytes()])
    }

    /// The key that assigns a tenant to a compactor.
    pub fn for_tenant(tenant: &TenantId) -> Self {
        Self::of(&[b"tenant", tenant.as_str().as_bytes()])
    }

    /// The key of a tenant's first ingester. It differs from [`for_tenant`](Self::for_tenant), because one process can have both roles.
    pub fn for_first_ingester(tenant: &TenantId) -> Self {
        Self::of(&[b"home", tenant.as_str().as_bytes()])
    }

    /// An ingester's score for a service in rendezvous hashing among the ingesters of its tenant.
    pub fn for_service_and_member(service: &str, id: &str) -> Self {
        Self::of(&[b"service and member", service.as_bytes(), id.as_bytes()])
    }

    /// A member's score for a tenant in rendezvous hashing, which is used for roles without tokens.
    pub fn for_tenant_and_member(tenant: &TenantId, id: &str) -> Self {
        Self::of(&[b"tenant and member", tenant.as_str().as_bytes(), id.as_bytes()])
    }

    /// The key that selects the ingester that recovers a lost member's log.
    pub fn for_member(id: &str) -> Self {
        Self::of(&[b"member", id.as_bytes()])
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
            RingKey::for_service(&tenant, "checkout"),
            RingKey::for_block(Ulid::from_parts(1, 2)),
            RingKey::for_tenant(&tenant),
        ];
        assert_eq!(keys, [RingKey(325_758_979), RingKey(703_362_212), RingKey(520_474_859)]);
    }
}
