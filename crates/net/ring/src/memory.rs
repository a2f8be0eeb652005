//! An in-memory member store. It serves single-process servers, and tests and simulations inject faults into it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use ulid::Ulid;

use crate::error::MemberStoreError;
use crate::member::{ClusterMemberRecord, MemberId, MemberLeaseRecord};
use crate::store::{
    LeaseId, MemberStore, MemberStoreChangeBatch, MemberStoreChangeStream, MemberStoreKeyChange, MemberStoreSnapshot,
    MemberStoreTransaction, MemberStoreWrite, RevisionPrecondition, ValueWithRevision,
};

/// The number of transactions kept so that a watch can start at an earlier revision. Older ones are dropped, as in a compaction of etcd.
const HISTORY_MAX: usize = 1024;

/// An in-memory [`MemberStore`]; clones share the keys. Leases do not expire with time, because the store lives in the same process as its
/// members.
#[derive(Clone, Debug)]
pub struct InMemoryMemberStore {
    keys: Arc<Mutex<Keys>>,
    /// Wakes the watch streams whenever a key changes. The number in the channel has no meaning.
    changed: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Keys {
    revision: i64,
    members: BTreeMap<MemberId, ValueWithRevision<Arc<ClusterMemberRecord>>>,
    alive: BTreeMap<MemberId, (ValueWithRevision<MemberLeaseRecord>, LeaseId)>,
    forget: BTreeSet<MemberId>,
    epoch: Option<ValueWithRevision<u64>>,
    origin: Option<ValueWithRevision<Ulid>>,
    leases: BTreeSet<LeaseId>,
    leases_granted: i64,
    history: VecDeque<MemberStoreChangeBatch>,
    compacted: i64,
    down: bool,
    /// Incremented to end all current watches.
    generation: u64,
}

impl Default for InMemoryMemberStore {
    fn default() -> Self {
        Self { keys: Arc::default(), changed: watch::Sender::new(0) }
    }
}

impl InMemoryMemberStore {
    /// Creates an empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts a simulated outage if `is_outage_active` is true, and ends it otherwise. All open streams of changes (watches) end, and
    /// all calls fail during the outage.
    pub fn simulate_outage(&self, is_outage_active: bool) {
        self.edit(|keys| {
            keys.down = is_outage_active;
            keys.generation += 1;
        });
    }

    /// Injects a fault: ends all open streams of key changes (watches).
    pub fn end_all_watches(&self) {
        self.edit(|keys| keys.generation += 1);
    }

    /// Injects a fault: all leases expire.
    pub fn expire_leases(&self) {
        self.edit(|keys| {
            let leases = std::mem::take(&mut keys.leases);
            for lease in leases {
                keys.drop_lease(lease);
            }
        });
    }

    /// Injects a fault: all keys and the revision are lost, as if the disk had failed.
    pub fn simulate_data_loss(&self) {
        self.edit(|keys| {
            *keys = Keys { generation: keys.generation + 1, leases_granted: keys.leases_granted, ..Keys::default() }
        });
    }

    /// Injects a compaction: earlier revisions can no longer be watched.
    pub fn discard_revision_history(&self) {
        self.edit(|keys| {
            keys.history.clear();
            keys.compacted = keys.revision;
        });
    }

    fn edit<T>(&self, edit: impl FnOnce(&mut Keys) -> T) -> T {
        let outcome = edit(&mut self.keys.lock());
        self.changed.send_modify(|count| *count = count.wrapping_add(1));
        outcome
    }

    fn edit_if_up<T>(&self, action: &'static str, edit: impl FnOnce(&mut Keys) -> T) -> Result<T, MemberStoreError> {
        if self.keys.lock().down {
            return Err(MemberStoreError::Unavailable {
                action,
                message: "the in-memory member store is simulating an outage".to_owned(),
            });
        }
        Ok(self.edit(edit))
    }
}

impl Keys {
    fn holds(&self, guard: &RevisionPrecondition) -> bool {
        match guard {
            RevisionPrecondition::Member(id, revision) => {
                self.members.get(id).map_or(0, |stored| stored.revision) == *revision
            }
            RevisionPrecondition::Alive(id, revision) => {
                self.alive.get(id).map_or(0, |(stored, _)| stored.revision) == *revision
            }
            RevisionPrecondition::Epoch(revision) => {
                self.epoch.as_ref().map_or(0, |stored| stored.revision) == *revision
            }
        }
    }

    fn commit(&mut self, transaction: MemberStoreTransaction) -> bool {
        let alive_under_no_lease = |write: &MemberStoreWrite| matches!(write, MemberStoreWrite::Alive(_, _, lease) if !self.leases.contains(lease));
        if !transaction.guards.iter().all(|guard| self.holds(guard))
            || transaction.writes.iter().any(alive_under_no_lease)
        {
            return false;
        }
        self.revision += 1;
        let changes = transaction.writes.into_iter().map(|write| self.write(write)).collect();
        self.record_batch(changes);
        true
    }

    fn record_batch(&mut self, changes: Vec<MemberStoreKeyChange>) {
        self.history.push_back(MemberStoreChangeBatch { revision: self.revision, changes });
        if self.history.len() > HISTORY_MAX {
            self.compacted = self.history.pop_front().map_or(self.compacted, |batch| batch.revision);
        }
    }

    fn write(&mut self, write: MemberStoreWrite) -> MemberStoreKeyChange {
        let revision = self.revision;
        match write {
            MemberStoreWrite::Member(member) => {
                let id = member.id.clone();
                let stored = ValueWithRevision { value: Arc::from(member), revision };
                self.members.insert(id.clone(), stored.clone());
                MemberStoreKeyChange::Member(id, Some(stored))
            }
            MemberStoreWrite::DropMember(id) => {
                self.members.remove(&id);
                MemberStoreKeyChange::Member(id, None)
            }
            MemberStoreWrite::Alive(id, alive, lease) => {
                let stored = ValueWithRevision { value: alive, revision };
                self.alive.insert(id.clone(), (stored.clone(), lease));
                MemberStoreKeyChange::Alive(id, Some(stored))
            }
            MemberStoreWrite::DropAlive(id) => {
                self.alive.remove(&id);
                MemberStoreKeyChange::Alive(id, None)
            }
            MemberStoreWrite::Forget(id) => {
                self.forget.insert(id.clone());
                MemberStoreKeyChange::Forget(id, true)
            }
            MemberStoreWrite::DropForget(id) => {
                self.forget.remove(&id);
                MemberStoreKeyChange::Forget(id, false)
            }
            MemberStoreWrite::Epoch(epoch) => {
                let stored = ValueWithRevision { value: epoch, revision };
                self.epoch = Some(stored.clone());
                MemberStoreKeyChange::Epoch(Some(stored))
            }
            MemberStoreWrite::Origin(origin) => {
                let stored = ValueWithRevision { value: origin, revision };
                self.origin = Some(stored.clone());
                MemberStoreKeyChange::Origin(Some(stored))
            }
        }
    }

    fn drop_lease(&mut self, lease: LeaseId) {
        self.leases.remove(&lease);
        let gone: Vec<MemberId> =
            self.alive.iter().filter(|(_, (_, of))| *of == lease).map(|(id, _)| id.clone()).collect();
        if gone.is_empty() {
            return;
        }
        self.revision += 1;
        let changes = gone.into_iter().map(|id| self.write(MemberStoreWrite::DropAlive(id))).collect();
        self.record_batch(changes);
    }

    fn listing(&self) -> MemberStoreSnapshot {
        let members =
            self.members.iter().map(|(id, stored)| MemberStoreKeyChange::Member(id.clone(), Some(stored.clone())));
        let alive =
            self.alive.iter().map(|(id, (stored, _))| MemberStoreKeyChange::Alive(id.clone(), Some(stored.clone())));
        let forget = self.forget.iter().map(|id| MemberStoreKeyChange::Forget(id.clone(), true));
        let epoch = self.epoch.clone().map(|stored| MemberStoreKeyChange::Epoch(Some(stored)));
        let origin = self.origin.clone().map(|stored| MemberStoreKeyChange::Origin(Some(stored)));
        let keys = members.chain(alive).chain(forget).chain(epoch).chain(origin).collect();
        MemberStoreSnapshot { revision: self.revision, keys }
    }

    /// Returns the changes of the first transaction after revision `after`, if there is one.
    fn next(&self, after: i64, generation: u64) -> Result<Option<MemberStoreChangeBatch>, MemberStoreError> {
        if self.down || self.generation != generation {
            return Err(MemberStoreError::Unavailable {
                action: "watch",
                message: "the in-memory member store ended the watch".to_owned(),
            });
        }
        if after < self.compacted {
            return Err(MemberStoreError::Compacted { after });
        }
        Ok(self.history.iter().find(|batch| batch.revision > after).cloned())
    }
}

#[async_trait]
impl MemberStore for InMemoryMemberStore {
    async fn list(&self) -> Result<MemberStoreSnapshot, MemberStoreError> {
        self.edit_if_up("list members", |keys| keys.listing())
    }

    async fn watch(&self, after: i64) -> Result<MemberStoreChangeStream, MemberStoreError> {
        let generation = self.edit_if_up("watch", |keys| keys.generation)?;
        let keys = Arc::clone(&self.keys);
        let changed = self.changed.subscribe();
        let stream = futures::stream::unfold(Some((keys, changed, after)), move |state| async move {
            let (keys, mut changed, after) = state?;
            loop {
                let next = keys.lock().next(after, generation);
                match next {
                    Ok(Some(batch)) => {
                        let after = batch.revision;
                        return Some((Ok(batch), Some((keys, changed, after))));
                    }
                    Ok(None) => changed.changed().await.ok()?,
                    Err(error) => return Some((Err(error), None)),
                }
            }
        });
        Ok(stream.boxed())
    }

    async fn grant(&self, _ttl: Duration) -> Result<LeaseId, MemberStoreError> {
        self.edit_if_up("grant a lease", |keys| {
            keys.leases_granted += 1;
            let lease = LeaseId(keys.leases_granted);
            keys.leases.insert(lease);
            lease
        })
    }

    async fn renew(&self, lease: LeaseId) -> Result<bool, MemberStoreError> {
        self.edit_if_up("renew the lease", |keys| keys.leases.contains(&lease))
    }

    async fn revoke(&self, lease: LeaseId) -> Result<(), MemberStoreError> {
        self.edit_if_up("revoke the lease", |keys| keys.drop_lease(lease))
    }

    async fn commit(&self, transaction: MemberStoreTransaction) -> Result<bool, MemberStoreError> {
        // Let other transactions overtake this one, as they could over a network.
        tokio::task::yield_now().await;
        self.edit_if_up("commit", |keys| keys.commit(transaction))
    }
}
