//! The interface of the member store: revisions, leases and transactions, modelled on etcd.
//!
//! [`EtcdMemberStore`](crate::EtcdMemberStore) serves clusters. [`InMemoryMemberStore`](crate::InMemoryMemberStore) serves a single
//! process, tests and simulations. A store only holds the keys; the modules `reader` and `membership` interpret them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::stream::BoxStream;
use ulid::Ulid;

use crate::error::MemberStoreError;
use crate::member::{ClusterMemberRecord, MemberId, MemberLeaseRecord};

/// Identifies a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseId(pub i64);

/// A value and the revision of its last change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueWithRevision<T> {
    /// The decoded value.
    pub value: T,
    /// The revision of the member store at which the value was last written.
    pub revision: i64,
}

/// A change of one key. `None` means that the key was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStoreKeyChange {
    /// A member's registration changed.
    Member(MemberId, Option<ValueWithRevision<Arc<ClusterMemberRecord>>>),
    /// A member's liveness record changed.
    Alive(MemberId, Option<ValueWithRevision<MemberLeaseRecord>>),
    /// An operator's request to recover this member's write-ahead log at once was stored (`true`) or removed (`false`).
    Forget(MemberId, bool),
    /// The epoch (the version number of the member list) changed.
    Epoch(Option<ValueWithRevision<u64>>),
    /// The random id of the store's contents changed. The first registration in an empty store generates this id, so it differs after all
    /// keys were lost.
    Origin(Option<ValueWithRevision<Ulid>>),
}

/// All keys at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStoreSnapshot {
    /// The revision of the store, a counter that each transaction raises. A key's revision is the counter's value at its last change, and
    /// 0 if the key is absent.
    pub revision: i64,
    /// All keys that exist in the member store. Each is given as the change that would create it, so that listings and watches can share
    /// code.
    pub keys: Vec<MemberStoreKeyChange>,
}

/// The keys that one transaction changed in the member store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStoreChangeBatch {
    /// The revision of the store after the transaction.
    pub revision: i64,
    /// The changes, in order.
    pub changes: Vec<MemberStoreKeyChange>,
}

/// A precondition of a transaction: a key must still have this revision. 0 means that the key must be absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RevisionPrecondition {
    /// The revision of a member's registration.
    Member(MemberId, i64),
    /// The revision of a member's liveness record.
    Alive(MemberId, i64),
    /// The revision of the key that holds the version number of the member list (the epoch).
    Epoch(i64),
}

/// One write of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStoreWrite {
    /// Writes a member's registration.
    Member(Box<ClusterMemberRecord>),
    /// Deletes a member's registration.
    DropMember(MemberId),
    /// Writes a liveness record that disappears with the lease.
    Alive(MemberId, MemberLeaseRecord, LeaseId),
    /// Deletes a liveness record.
    DropAlive(MemberId),
    /// Requests that another ingester recover this member's write-ahead log at once.
    Forget(MemberId),
    /// Deletes the request to recover this member's write-ahead log.
    DropForget(MemberId),
    /// Sets the version number of the member list (the epoch).
    Epoch(u64),
    /// Sets the random id of the store's contents, by which processes notice that the store has lost its data.
    Origin(Ulid),
}

/// Writes that are applied atomically if all preconditions (`guards`) hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStoreTransaction {
    /// The preconditions, which must all hold.
    pub guards: Vec<RevisionPrecondition>,
    /// The writes. A key must not appear twice.
    pub writes: Vec<MemberStoreWrite>,
}

/// A stream of the member store's changes after a given revision. It ends after an error, and the caller must then list the keys again.
pub type MemberStoreChangeStream = BoxStream<'static, Result<MemberStoreChangeBatch, MemberStoreError>>;

/// A store for the ring's keys. Every call returns or fails within seconds, and is safe to cancel.
#[async_trait]
pub trait MemberStore: Send + Sync + fmt::Debug {
    /// Lists all keys at the newest revision.
    async fn list(&self) -> Result<MemberStoreSnapshot, MemberStoreError>;
    /// Streams the changes after a revision.
    async fn watch(&self, after: i64) -> Result<MemberStoreChangeStream, MemberStoreError>;
    /// Creates a lease that expires unless it is renewed within `ttl`, rounded up to whole seconds.
    async fn grant(&self, ttl: Duration) -> Result<LeaseId, MemberStoreError>;
    /// The actual TTL of a lease for which the given TTL was requested. A store may enforce a minimum.
    fn granted_ttl(&self, requested: Duration) -> Duration {
        requested
    }
    /// Renews a lease. Returns `false` if it has expired.
    async fn renew(&self, lease: LeaseId) -> Result<bool, MemberStoreError>;
    /// Revokes a lease, which deletes all liveness records attached to it.
    async fn revoke(&self, lease: LeaseId) -> Result<(), MemberStoreError>;
    /// Applies the writes if all preconditions of the transaction hold, and returns whether they did. After an error, the writes may or may
    /// not have been applied.
    async fn commit(&self, transaction: MemberStoreTransaction) -> Result<bool, MemberStoreError>;
}
