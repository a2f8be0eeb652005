//! Cluster membership: which server processes (members) exist, which are alive, and which services, blocks and tenants each one is
//! responsible for.
//!
//! A process's copy of the member list may be outdated, but it was true at some moment, and changes arrive in order. While etcd is down,
//! members cannot join or leave, but nothing else changes (promise P6 in `ARCHITECTURE.md`). Data safety never depends on the ring. The
//! ring only decides which member *tries* to write, and a put-if-absent operation decides which write wins.
//!
//! This crate does not depend on the roles, the write-ahead log or the catalog. The model ([`RingSnapshot`], [`TokenRing`],
//! [`choose_ring_tokens`]) does no I/O.
//!
//! Terms that the modules use:
//!
//! - A *token* is a position on a consistent-hash ring. It has nothing to do with access tokens.
//! - A member has two keys in the store. Its *registration* stays until the member is removed. Its *liveness record* disappears when its
//!   lease expires.
//! - An *incarnation* is one run of a member's process. A process is *superseded* when another one registers under its id.
//! - The *epoch* is a counter that rises whenever a member registers or is removed.

mod sharding_rule;
mod member;
mod storage;
mod key;
mod tokens;
mod token_ring;
mod snapshot;
mod config;
mod ring;
mod membership;
mod liveness;
mod reader;
mod view;
mod shared;
mod store;
mod memory;
mod etcd;
mod page;
mod metrics;
mod error;
#[cfg(test)]
mod fixtures;

pub use config::{EtcdConfig, RingConfig};
pub use error::{MemberStoreError, RingError};
pub use etcd::{EtcdMemberStore, EtcdSpaceWatch, EtcdUniqueNameRegistry, open_member_store};
pub use key::HashRingPosition;
pub use member::{
    ClusterMemberRecord, ClusterRole, MEMBER_FORMAT_VERSION, MemberId, MemberLeaseRecord, MemberLifecycleState,
    PublishedMemberState, RING_TOKENS_PER_MEMBER_MAX,
};
pub use membership::{IngesterReadOnlyStatus, LocalMemberRegistration, MemberIdentity};
pub use memory::InMemoryMemberStore;
pub use page::{build_ring_report, ring_admin_routes};
pub use ring::{ForgetMemberOutcome, MemberRemovalOutcome, Ring, RingDeps, RingHandle};
pub use sharding_rule::IngesterShardingRule;
pub use snapshot::health::{HealthByMember, MemberHealth};
pub use snapshot::{MemberStatus, PositionAmongCompactors, RingSnapshot};
pub use storage::ClusterStorage;
pub use store::{
    LeaseId, MemberStore, MemberStoreChangeBatch, MemberStoreChangeStream, MemberStoreKeyChange, MemberStoreSnapshot,
    MemberStoreTransaction, MemberStoreWrite, RevisionPrecondition, ValueWithRevision,
};
pub use token_ring::TokenRing;
pub use tokens::choose_ring_tokens;
