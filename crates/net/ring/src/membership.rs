//! This process's registration in the ring: joining, renewing the lease, changing state and leaving. The rules are in
//! `docs/design/ring.md#format-version-1`.

use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::{Backoff, boxed};
use tokio::sync::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{error, info, warn};
use ulid::Ulid;

use crate::error::{MemberStoreError, RingError};
use crate::member::{
    ClusterMemberRecord, ClusterRole, MEMBER_FORMAT_VERSION, MemberId, MemberLeaseRecord, MemberLifecycleState,
    PublishedMemberState,
};
use crate::shared::{Shared, is_registered};
use crate::storage::ClusterStorage;
use crate::store::{LeaseId, MemberStore, MemberStoreTransaction, MemberStoreWrite, RevisionPrecondition};
use crate::tokens::choose_ring_tokens;
use crate::view::View;

/// Maximum number of attempts for a transaction that conflicts with those of other members.
const ROUNDS_MAX: u32 = 200;
const LONGEST_BACKOFF: Duration = Duration::from_millis(1000);

/// Whether an ingester is in read-only mode, in which it answers queries but refuses pushes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IngesterReadOnlyStatus {
    /// The Unix time in milliseconds at which the ingester became read-only, or `None` if it is not read-only.
    pub since_ms: Option<i64>,
}

/// The identity under which this process registers.
#[derive(Clone, Debug)]
pub struct MemberIdentity {
    /// The member's name, which is unique in the cluster and stays the same after a restart.
    pub id: MemberId,
    /// An id that distinguishes this run of the process from earlier runs, so it must differ at each start. You can use the id of the
    /// write-ahead log that this run opens.
    pub incarnation: Ulid,
    /// The roles that this process runs.
    pub roles: Vec<ClusterRole>,
    /// Host and port of the internal gRPC server.
    pub address: String,
    /// The failure domain; empty if there is no zone.
    pub zone: String,
    /// The location of the write-ahead log, if this process has one.
    pub log_url: Option<String>,
    /// Whether this process's ingester announces in a tenant's catalog that it holds rows of that tenant. Such a catalog entry is called a
    /// mark. It directs the tenant's queries to this ingester.
    pub opens_marks: bool,
    /// The highest format version of catalogs and blocks that this process can read and that its settings allow. See
    /// [`ClusterMemberRecord::storage_format`].
    pub storage_format: Option<u32>,
    /// The highest format version of catalogs and blocks that this release can read. See [`ClusterMemberRecord::reads_format`].
    pub reads_format: Option<u32>,
}

/// This process's registration in the cluster. A background task renews its lease until [`leave`](Self::leave),
/// [`pause_for_restart`](Self::pause_for_restart) or drop. After a drop, the lease expires by itself.
#[derive(Debug)]
pub struct LocalMemberRegistration {
    registrar: Arc<Registrar>,
    /// Cancelled when the task that renews the lease has stopped writing to the member store.
    done: CancellationToken,
    _stop: DropGuard,
}

impl LocalMemberRegistration {
    /// Registers with `state` and returns once the transaction has committed. Retries for as long as etcd is unavailable.
    pub(crate) async fn join(
        shared: Arc<Shared>,
        store: Arc<dyn MemberStore>,
        instance: MemberIdentity,
        state: MemberLifecycleState,
    ) -> Result<Self, RingError> {
        let own = Registration {
            instance,
            storage: shared.storage().cloned(),
            state,
            announcement: PublishedMemberState::default(),
            read_only_since_ms: None,
            tokens: Vec::new(),
            lease: None,
        };
        let stop = CancellationToken::new();
        let superseded = CancellationToken::new();
        let registrar = Arc::new(Registrar { shared, store, own: Mutex::new(own), stop, superseded });
        registrar.register_with_retries().await?;
        let done = CancellationToken::new();
        let running = Arc::clone(&registrar);
        let until_done = done.clone().drop_guard();
        registrar.shared.tasks.spawn("ring keeper", &registrar.stop, async move {
            Arc::clone(&running).run().await;
            drop(until_done);
            // Another process has taken over this member id, so there is no lease to renew. Wait instead of returning, because a task that
            // returns early is reported as failed. Callers learn of the takeover from `wait_until_id_is_taken_over`.
            running.stop.cancelled().await;
        });
        let _stop = registrar.stop.clone().drop_guard();
        Ok(Self { registrar, done, _stop })
    }

    /// Completes when another process has registered under this id. This process must then stop writing and exit.
    pub async fn wait_until_id_is_taken_over(&self) {
        self.registrar.superseded.cancelled().await;
    }

    /// Returns a token that is cancelled when another process has registered under this id. Unlike
    /// [`wait_until_id_is_taken_over`](Self::wait_until_id_is_taken_over), it can be used by tasks that outlive this value.
    pub fn token_cancelled_when_superseded(&self) -> CancellationToken {
        self.registrar.superseded.clone()
    }

    /// Publishes a new lifecycle state.
    #[boxed]
    pub async fn set_state(&self, state: MemberLifecycleState) -> Result<(), RingError> {
        self.registrar.update(|own| own.state = state).await
    }

    /// Publishes values that change while this process runs, so that the other members can read them. An example is the newest catalog
    /// format that it has seen. The new state replaces the previous one.
    #[boxed]
    pub async fn publish_member_state(&self, state: &PublishedMemberState) -> Result<(), RingError> {
        self.registrar.update(|own| own.announcement.clone_from(state)).await
    }

    /// Stops or resumes accepting pushes. Returns the new status. A repeated call does not change the time at which this member became
    /// read-only.
    #[boxed]
    pub async fn set_read_only(&self, read_only: bool) -> Result<IngesterReadOnlyStatus, RingError> {
        let now = self.registrar.now_ms();
        self.registrar
            .update(|own| {
                own.read_only_since_ms = if read_only { own.read_only_since_ms.or(Some(now)) } else { None };
            })
            .await?;
        Ok(IngesterReadOnlyStatus { since_ms: self.registrar.own.lock().await.read_only_since_ms })
    }

    /// Removes this process from the ring. If the removal fails, the process stays in the member list and is shown as down.
    #[boxed]
    pub async fn leave(self) -> Result<(), RingError> {
        self.end(true).await
    }

    /// Prepares for a restart: the process remains a member, but revokes its lease so that others see at once that it is down.
    #[boxed]
    pub async fn pause_for_restart(self) -> Result<(), RingError> {
        self.end(false).await
    }

    async fn end(self, leave: bool) -> Result<(), RingError> {
        let Self { registrar, done, _stop } = self;
        // Stop the heartbeat first. It would otherwise notice the missing keys and register this process again.
        registrar.stop.cancel();
        done.cancelled().await;
        registrar.shared.set_own(None);
        registrar.depart(leave).await
    }
}

#[derive(Debug)]
struct Registrar {
    shared: Arc<Shared>,
    store: Arc<dyn MemberStore>,
    own: Mutex<Registration>,
    stop: CancellationToken,
    superseded: CancellationToken,
}

/// The desired state of this process's registration, which may not be written yet.
#[derive(Debug)]
struct Registration {
    instance: MemberIdentity,
    storage: Option<ClusterStorage>,
    state: MemberLifecycleState,
    announcement: PublishedMemberState,
    read_only_since_ms: Option<i64>,
    tokens: Vec<u32>,
    lease: Option<LeaseId>,
}

impl Registration {
    fn id(&self) -> &MemberId {
        &self.instance.id
    }

    fn member(&self, registered_at_ms: i64) -> ClusterMemberRecord {
        let MemberIdentity {
            id,
            incarnation,
            roles,
            address,
            zone,
            log_url,
            opens_marks,
            storage_format,
            reads_format,
        } = self.instance.clone();
        let tokens = self.tokens.clone();
        let state = self.state;
        let read_only_since_ms = self.read_only_since_ms;
        ClusterMemberRecord {
            format: MEMBER_FORMAT_VERSION,
            id,
            incarnation,
            roles,
            address,
            zone,
            state,
            log_url,
            opens_marks,
            storage_format,
            reads_format,
            storage: self.storage.as_ref().map(|storage| storage.name.clone()),
            cluster_id: self.storage.as_ref().map(|storage| storage.cluster_id),
            announcement: self.announcement.clone(),
            registered_at_ms,
            read_only_since_ms,
            tokens,
        }
    }
}

impl Registrar {
    fn now_ms(&self) -> i64 {
        self.shared.clock.unix_nanos() / 1_000_000
    }

    async fn view(&self) -> Result<View, MemberStoreError> {
        Ok(View::from(self.store.list().await?))
    }

    /// Sleeps between attempts. The pause grows with each attempt and is randomised, so that competing members do not retry in step.
    async fn back_off(&self, round: u32) {
        let most = Backoff::new(Duration::from_millis(20), LONGEST_BACKOFF).pause_after_retries(round);
        self.shared.clock.sleep(jittered(&self.shared.clock, most)).await;
    }

    async fn register_with_retries(&self) -> Result<(), RingError> {
        for round in 0.. {
            let mut own = self.own.lock().await;
            match self.register(&mut own, true).await {
                Err(RingError::Store(error @ MemberStoreError::Unavailable { .. })) => {
                    warn!(%error, "this process cannot join the cluster, because etcd is unavailable; retrying. If this continues, check etcd and ring.etcd.endpoints");
                }
                outcome => return outcome,
            }
            drop(own);
            self.back_off(round).await;
        }
        Err(RingError::Contended)
    }

    /// Writes this process's registration and its liveness record. `fresh` is true for the first registration since the process started,
    /// which takes the id over from any earlier process.
    async fn register(&self, own: &mut Registration, fresh: bool) -> Result<(), RingError> {
        for round in 0..ROUNDS_MAX {
            let view = self.view().await?;
            // The transaction fails if the member list has changed since. So of two clusters that start together, only one gets in.
            if let (true, Some(storage)) = (fresh, &own.storage) {
                storage.check_no_other_cluster(&view)?;
            }
            let id = own.id().clone();
            let before = view.members.get(&id).map(|stored| Arc::clone(&stored.value));
            if !fresh && before.as_ref().is_some_and(|member| member.incarnation != own.instance.incarnation) {
                return Err(self.mark_superseded(&id));
            }
            // A restarted member keeps its tokens (positions on the hash ring), so that no work moves to other members.
            if let (true, Some(before)) = (fresh, &before) {
                own.tokens.clone_from(&before.tokens);
                own.read_only_since_ms = before.read_only_since_ms;
            }
            // Choose this member's positions on the hash ring (tokens), but do not save them in `own` before the commit has succeeded.
            // After a failed commit, the member list may have changed, so the next attempt must choose them again.
            let tokens = self.tokens(own, &view);
            let renewed_at = self.shared.now();
            let lease = self.ensure_lease(own).await?;
            let registered_at_ms = before.map_or_else(|| self.now_ms(), |member| member.registered_at_ms);
            // Compute the next epoch (the version number of the member list). After a data loss, the store's epoch can be lower than the
            // one that this process has seen. Continue above both, so that the epoch never falls.
            let epoch = view.epoch().max(self.shared.snapshot().member_list_version()) + 1;
            let mut writes = vec![
                MemberStoreWrite::Member(Box::new(ClusterMemberRecord {
                    tokens: tokens.clone(),
                    ..own.member(registered_at_ms)
                })),
                MemberStoreWrite::Alive(id.clone(), self.alive(own), lease),
                MemberStoreWrite::DropForget(id.clone()),
                MemberStoreWrite::Epoch(epoch),
            ];
            // The first member that registers writes a random id into the store. If other processes later see a different id, they know
            // that the store has lost its data.
            if view.origin.is_none() {
                writes.push(MemberStoreWrite::Origin(Ulid::from_parts(
                    self.now_ms().unsigned_abs(),
                    self.shared.clock.random(),
                )));
            }
            let guards = vec![
                RevisionPrecondition::Epoch(view.epoch_revision()),
                RevisionPrecondition::Member(id.clone(), view.member_revision(&id)),
            ];
            let transaction = MemberStoreTransaction { guards, writes };
            if self.store.commit(transaction).await? {
                own.tokens = tokens;
                self.shared.liveness.begin(epoch, renewed_at);
                self.shared.set_own(Some((id.clone(), own.instance.incarnation)));
                self.shared.metrics.registrations_total.inc();
                info!(member = %id, epoch, tokens = own.tokens.len(), state = own.state.name(), "registered in the ring");
                return Ok(());
            }
            self.back_off(round).await;
        }
        Err(RingError::Contended)
    }

    fn alive(&self, own: &Registration) -> MemberLeaseRecord {
        let incarnation = own.instance.incarnation;
        MemberLeaseRecord { incarnation, started_at_ms: i64::try_from(incarnation.timestamp_ms()).unwrap_or(i64::MAX) }
    }

    /// Chooses this member's positions on the hash ring (tokens). It takes into account the tokens of the other members that share a role
    /// with it, because each role has its own ring.
    fn tokens(&self, own: &Registration, view: &View) -> Vec<u32> {
        let owning = |role: &&ClusterRole| role.uses_hash_ring();
        let roles: Vec<ClusterRole> = own.instance.roles.iter().filter(owning).copied().collect();
        if roles.is_empty() {
            return Vec::new();
        }
        let others = view.members.values().map(|stored| stored.value.as_ref());
        let others: Vec<&ClusterMemberRecord> =
            others.filter(|member| member.id != *own.id() && roles.iter().any(|role| member.has_role(*role))).collect();
        let count = usize::try_from(self.shared.config.tokens).unwrap_or(usize::MAX);
        choose_ring_tokens(own.id().as_str(), &own.tokens, count, &others)
    }

    /// Renews and returns the current lease, or gets a new one if it has expired.
    async fn ensure_lease(&self, own: &mut Registration) -> Result<LeaseId, MemberStoreError> {
        if let Some(lease) = own.lease
            && self.store.renew(lease).await?
        {
            return Ok(lease);
        }
        self.shared.liveness.end();
        let lease = self.store.grant(self.shared.config.lease_ttl).await?;
        own.lease = Some(lease);
        Ok(lease)
    }

    fn mark_superseded(&self, id: &MemberId) -> RingError {
        if !self.superseded.is_cancelled() {
            error!(member = %id, "another process registered under this process's ring.instance-id; this process must stop");
        }
        self.superseded.cancel();
        self.shared.set_own(None);
        RingError::Superseded { id: id.clone() }
    }

    async fn run(self: Arc<Self>) {
        let mut failing = false;
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                () = self.superseded.cancelled() => return,
                () = self.shared.own_keys_changed.notified() => {}
                () = self.shared.clock.sleep(heartbeat_interval(&self.shared.clock, self.shared.config.lease_ttl)) => {}
            }
            // Let a running heartbeat finish even at shutdown. It cannot hang, because each of its calls to the member store has a timeout.
            match self.heartbeat().await {
                Ok(()) if failing => {
                    info!("renewing this process's lease in etcd works again");
                    failing = false;
                }
                Ok(()) => {
                    self.restore().await;
                    self.sweep().await;
                }
                Err(error) => {
                    if !failing {
                        warn!(%error, "cannot renew this process's lease in etcd; retrying");
                    }
                    failing = true;
                }
            }
        }
    }

    /// Renews the lease and repairs this process's keys if they are missing or wrong.
    async fn heartbeat(&self) -> Result<(), RingError> {
        let mut own = self.own.lock().await;
        let renewed = match own.lease {
            Some(lease) => {
                let renewed_at = self.shared.now();
                let renewed = self.store.renew(lease).await?;
                self.shared.record_contact();
                if renewed {
                    self.shared.liveness.renew(renewed_at);
                } else {
                    self.shared.liveness.end();
                }
                renewed
            }
            None => false,
        };
        if !renewed && own.lease.take().is_some() {
            self.shared.metrics.leases_lost_total.inc();
        }
        if renewed && is_registered(&self.shared.view(), own.id(), own.instance.incarnation) {
            return Ok(());
        }
        self.repair(&mut own).await
    }

    async fn repair(&self, own: &mut Registration) -> Result<(), RingError> {
        let view = self.view().await?;
        let id = own.id().clone();
        let Some(stored) = view.members.get(&id) else {
            warn!(member = %id, "this process is missing from the cluster's member list, so it is registering again. Either it seemed to be down and was removed, or etcd lost its data");
            return self.register(own, false).await;
        };
        if stored.value.incarnation != own.instance.incarnation {
            return Err(self.mark_superseded(&id));
        }
        if view.epoch() < self.shared.snapshot().member_list_version() {
            warn!(member = %id, "the member list in etcd went back to an older version, probably because etcd was restored from a backup; registering this process again");
            return self.register(own, false).await;
        }
        if own.lease.is_some() && view.is_healthy(&stored.value) {
            return Ok(());
        }
        self.shared.liveness.end();
        let renewed_at = self.shared.now();
        let lease = self.ensure_lease(own).await?;
        let transaction = MemberStoreTransaction {
            guards: vec![
                // Require that the member list has not changed since `view` was read. A successful commit then proves that `view` includes
                // every member that joined while this process was shown as down.
                RevisionPrecondition::Epoch(view.epoch_revision()),
                RevisionPrecondition::Member(id.clone(), stored.revision),
                RevisionPrecondition::Alive(id.clone(), view.alive_revision(&id)),
            ],
            writes: vec![MemberStoreWrite::Alive(id.clone(), self.alive(own), lease)],
        };
        if self.store.commit(transaction).await? {
            self.shared.liveness.begin(view.epoch(), renewed_at);
            info!(member = %id, "restored this process's liveness record in etcd");
        }
        // If a precondition of the transaction failed, another process changed the keys first. The next heartbeat sees that change.
        Ok(())
    }

    /// Applies `edit` to this process's registration and publishes the result.
    async fn update(&self, edit: impl Fn(&mut Registration)) -> Result<(), RingError> {
        let mut own = self.own.lock().await;
        edit(&mut own);
        for round in 0..ROUNDS_MAX {
            let view = self.view().await?;
            let id = own.id().clone();
            let Some(stored) = view.members.get(&id) else { return self.register(&mut own, false).await };
            if stored.value.incarnation != own.instance.incarnation {
                return Err(self.mark_superseded(&id));
            }
            let member = own.member(stored.value.registered_at_ms);
            if member == *stored.value {
                return Ok(());
            }
            let guards = vec![RevisionPrecondition::Member(id, stored.revision)];
            if self
                .store
                .commit(MemberStoreTransaction { guards, writes: vec![MemberStoreWrite::Member(Box::new(member))] })
                .await?
            {
                return Ok(());
            }
            self.back_off(round).await;
        }
        Err(RingError::Contended)
    }

    async fn depart(&self, leave: bool) -> Result<(), RingError> {
        let mut own = self.own.lock().await;
        let id = own.id().clone();
        if let Some(lease) = own.lease.take() {
            self.store.revoke(lease).await?;
        }
        if !leave || self.superseded.is_cancelled() {
            return Ok(());
        }
        for round in 0..ROUNDS_MAX {
            let view = self.view().await?;
            let Some(stored) = view.members.get(&id) else { return Ok(()) };
            if stored.value.incarnation != own.instance.incarnation {
                return Ok(());
            }
            if self.store.commit(removal_transaction(&view, &id, self.shared.snapshot().member_list_version())).await? {
                info!(member = %id, "left the ring");
                return Ok(());
            }
            self.back_off(round).await;
        }
        Err(RingError::Contended)
    }

    /// Writes back the registration of one member that the member store (etcd) has lost, and that has not registered again by itself. Other
    /// ingesters can then recover that member's write-ahead log, and newly started processes can query its rows. Every member tries this at
    /// each heartbeat, and only the first attempt takes effect.
    async fn restore(&self) {
        let Some(member) = self.shared.remembered().into_iter().next() else { return };
        let view = self.shared.view();
        let transaction = MemberStoreTransaction {
            guards: vec![
                RevisionPrecondition::Epoch(view.epoch_revision()),
                RevisionPrecondition::Member(member.id.clone(), 0),
            ],
            writes: vec![
                MemberStoreWrite::Member(Box::new(ClusterMemberRecord::clone(&member))),
                MemberStoreWrite::Epoch(view.epoch().max(self.shared.snapshot().member_list_version()) + 1),
            ],
        };
        match self.store.commit(transaction).await {
            Ok(true) => {
                warn!(member = %member.id, "a server had vanished from the cluster's member list in etcd, so this process added it back. That server counts as down until it contacts etcd itself")
            }
            // Another member changed the ring first.
            Ok(false) => {}
            Err(error) => {
                warn!(member = %member.id, %error, "a server has vanished from the cluster's member list in etcd, and adding it back failed; will retry")
            }
        }
    }

    /// Removes dead members that have no write-ahead log to recover. Every member tries this, and the first one wins. The transaction's
    /// preconditions prevent the removal of a member that has come back.
    async fn sweep(&self) {
        let lost = self.shared.lost();
        let view = self.shared.view();
        let gone = lost.iter().filter(|member| member.log_url.is_none() && view.members.contains_key(&member.id));
        for member in gone {
            match self
                .store
                .commit(removal_transaction(&view, &member.id, self.shared.snapshot().member_list_version()))
                .await
            {
                Ok(true) => {
                    info!(member = %member.id, "removed a member from the ring because it was down for longer than ring.forget-after")
                }
                Ok(false) => {}
                Err(error) => {
                    warn!(member = %member.id, %error, "cannot remove a server that is down from the cluster's member list in etcd; will retry");
                    return;
                }
            }
        }
    }
}

/// Builds a transaction that removes a member from the ring. The transaction fails if the member has registered again or has come back to
/// life since `view` was read.
pub(crate) fn removal_transaction(view: &View, id: &MemberId, epoch_seen: u64) -> MemberStoreTransaction {
    MemberStoreTransaction {
        guards: vec![
            RevisionPrecondition::Epoch(view.epoch_revision()),
            RevisionPrecondition::Member(id.clone(), view.member_revision(id)),
            RevisionPrecondition::Alive(id.clone(), view.alive_revision(id)),
        ],
        writes: vec![
            MemberStoreWrite::DropMember(id.clone()),
            MemberStoreWrite::DropAlive(id.clone()),
            MemberStoreWrite::DropForget(id.clone()),
            MemberStoreWrite::Epoch(view.epoch().max(epoch_seen) + 1),
        ],
    }
}

/// Returns the time until the next heartbeat: a third of the lease's time to live, shortened at random by up to 25 %. A 6 s lease gives 1.5
/// s to 2 s.
fn heartbeat_interval(clock: &SharedClock, ttl: Duration) -> Duration {
    let third = ttl / 3;
    third * 3 / 4 + jittered(clock, third / 4)
}

/// A random duration from zero to `most`, so that members that started together drift apart.
fn jittered(clock: &SharedClock, most: Duration) -> Duration {
    let drawn = (clock.random() & 0xffff) as u32;
    most * drawn / 0xffff
}
