//! This process's access to the ring. It is opened once and passed around as a [`RingHandle`].

use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::{SupervisorError, boxed};
use prometheus::Registry;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::RingConfig;
use crate::error::RingError;
use crate::etcd::open_member_store;
use crate::member::{ClusterMemberRecord, MemberId, MemberLifecycleState, RING_TOKENS_PER_MEMBER_MAX};
use crate::membership::{LocalMemberRegistration, MemberIdentity, removal_transaction};
use crate::metrics::Metrics;
use crate::reader::Reader;
use crate::shared::Shared;
use crate::snapshot::RingSnapshot;
use crate::snapshot::health::HealthByMember;
use crate::storage::ClusterStorage;
use crate::store::{MemberStore, MemberStoreTransaction, MemberStoreWrite};
use crate::view::View;

/// The dependencies of a [`Ring`].
#[derive(Clone, Debug)]
pub struct RingDeps {
    /// The source of time and random numbers.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

/// This process's connection to the cluster's member list. It watches the member store and keeps a local copy of the list up to date, until
/// it is dropped.
#[derive(Debug)]
pub struct Ring {
    handle: RingHandle,
    stop: CancellationToken,
}

impl Ring {
    /// Opens the configured store and returns once the members are known. Waits for etcd indefinitely.
    ///
    /// # Errors
    /// Fails if the configuration is invalid or etcd rejects the credentials.
    #[boxed]
    pub async fn open(config: RingConfig, deps: RingDeps) -> Result<Self, RingError> {
        let store = open_member_store(&config, &deps.clock)?;
        Self::open_with_member_store(store, config, deps).await
    }

    /// Like [`open`](Self::open), with a store that the caller supplies.
    #[boxed]
    pub async fn open_with_member_store(
        store: Arc<dyn MemberStore>,
        config: RingConfig,
        deps: RingDeps,
    ) -> Result<Self, RingError> {
        check(&config)?;
        let metrics = Metrics::register(&deps.registry);
        let shared = Arc::new(Shared::new(config, deps.clock, metrics));
        let stop = CancellationToken::new();
        let reader = Reader { shared: Arc::clone(&shared), store: Arc::clone(&store), stop: stop.clone() };
        let begun = reader.begin_with_retries().await?;
        shared.tasks.spawn("ring reader", &stop, reader.run(begun));
        Ok(Self { handle: RingHandle { shared, store }, stop })
    }

    /// Returns a handle through which other components read the member list.
    pub fn handle(&self) -> RingHandle {
        self.handle.clone()
    }

    /// Makes this the ring of the cluster that uses `storage`. Call it once, before this process joins or touches any stored data.
    ///
    /// # Errors
    /// Fails if the ring belongs to another cluster.
    pub fn bind_to_storage(&self, storage: ClusterStorage) -> Result<(), RingError> {
        storage.check_no_other_cluster(&self.handle.shared.view())?;
        self.handle.shared.set_storage(storage);
        Ok(())
    }

    /// Registers this process. It takes over an older registration with the same id, including its tokens (positions on the hash ring).
    #[boxed]
    pub async fn join(
        &self,
        identity: MemberIdentity,
        state: MemberLifecycleState,
    ) -> Result<LocalMemberRegistration, RingError> {
        let shared = Arc::clone(&self.handle.shared);
        let store = Arc::clone(&self.handle.store);
        LocalMemberRegistration::join(shared, store, identity, state).await
    }

    /// Stops watching the store for changes. Existing handles keep returning the last known member list.
    pub async fn stop(self) {
        self.stop.cancel();
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

fn check(config: &RingConfig) -> Result<(), RingError> {
    let invalid = |message: String| Err(RingError::Config(message));
    if config.tokens == 0 || config.tokens > RING_TOKENS_PER_MEMBER_MAX as u64 {
        return invalid(format!("ring.tokens is {}: use 1 to {RING_TOKENS_PER_MEMBER_MAX}", config.tokens));
    }
    if config.lease_ttl < Duration::from_secs(2) {
        return invalid(format!(
            "ring.lease-ttl is {:?}: use at least 2s, the shortest lease that etcd grants",
            config.lease_ttl
        ));
    }
    Ok(())
}

/// A handle for reading the ring and removing lost members. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RingHandle {
    pub(crate) shared: Arc<Shared>,
    store: Arc<dyn MemberStore>,
}

impl RingHandle {
    /// Returns the current member list, at the cost of one atomic load. Take it once per request to get a consistent view.
    pub fn snapshot(&self) -> Arc<RingSnapshot> {
        self.shared.snapshot()
    }

    /// How long a crashed member still counts as alive: `ring.lease-ttl`, or the store's minimum TTL if that is longer.
    pub fn lease_ttl(&self) -> Duration {
        self.store.granted_ttl(self.shared.config.lease_ttl)
    }

    /// Like [`snapshot`](Self::snapshot), but returns `None` if the member list may lack a member. That is so in three cases:
    ///
    /// - This process is not registered.
    /// - Its lease may have expired.
    /// - It keeps using an older list, because the newest one is implausible.
    pub fn up_to_date_snapshot(&self) -> Option<Arc<RingSnapshot>> {
        self.shared.complete_snapshot()
    }

    /// Replaces what is known of the members' health, which moves the work of sick members.
    pub fn set_health(&self, health: HealthByMember) {
        self.shared.set_health(health);
    }

    /// Checks that this process has a valid lease, and receives the changes of the member list. Sends no request.
    pub fn check_contact(&self) -> Result<(), &'static str> {
        let Shared { liveness, config, clock, metrics, .. } = &*self.shared;
        if !liveness.has_lease(config.lease_ttl, clock) {
            return Err("this process has no valid lease");
        }
        if metrics.connected.get() == 0 { Err("this process gets no updates of the member list") } else { Ok(()) }
    }

    /// Returns the version number of the current member list. It rises whenever a member registers or is removed.
    pub fn member_list_version(&self) -> u64 {
        self.snapshot().member_list_version()
    }

    /// Waits for a snapshot that satisfies the predicate, and returns it. The caller must apply a timeout.
    pub async fn wait_for_snapshot(&self, predicate: impl Fn(&RingSnapshot) -> bool) -> Arc<RingSnapshot> {
        loop {
            // This comes first, so that a change during the check is not missed.
            let changed = self.shared.changed.notified();
            let snapshot = self.snapshot();
            if predicate(&snapshot) {
                return snapshot;
            }
            changed.await;
        }
    }

    /// Completes if a bug has ended one of the background tasks, which watch the member list and keep this process registered.
    pub async fn wait_for_task_failure(&self) -> SupervisorError {
        self.shared.tasks.wait_for_first_failure().await
    }

    /// Returns the members that have been down for `ring.forget-after`, or that an operator has marked for recovery. Another ingester may
    /// now recover their write-ahead logs. The result includes members that have no log.
    pub fn members_due_for_recovery_or_removal(&self) -> Vec<Arc<ClusterMemberRecord>> {
        self.shared.lost()
    }

    /// Removes a dead member from the cluster at an operator's request.
    ///
    /// - A member without a write-ahead log is removed.
    /// - A member whose log is in the bucket is marked, so that another ingester recovers the log at once.
    /// - A member whose log is on its own disk is removed only with `accept_profile_loss`. Acknowledged profiles that are not in blocks
    ///   yet are lost.
    ///
    /// # Errors
    /// Fails if the member is unknown or alive, if `accept_profile_loss` is required and not set, or if the store is unavailable.
    #[boxed]
    pub async fn forget_dead_member(
        &self,
        id: &MemberId,
        accept_profile_loss: bool,
    ) -> Result<ForgetMemberOutcome, RingError> {
        let view = View::from(self.store.list().await?);
        let member = view.members.get(id).ok_or_else(|| {
            RingError::NotFound(format!("no member of the cluster has the id {id}: `flamelake ring` lists the members"))
        })?;
        let member = Arc::clone(&member.value);
        if view.is_healthy(&member) {
            return Err(RingError::Refused(format!(
                "cannot remove the cluster member {id} because it is still alive: stop it, or wait until its lease has expired"
            )));
        }
        if let Some(log_url) = member.log_url.as_deref().filter(|_| !member.has_wal_in_object_store()) {
            return if accept_profile_loss {
                self.abandon_log(&view, id, log_url).await
            } else {
                Err(local_log_error(id, log_url))
            };
        }
        if member.log_url.is_some() {
            let guards = vec![crate::store::RevisionPrecondition::Member(id.clone(), view.member_revision(id))];
            let marked = self
                .store
                .commit(MemberStoreTransaction { guards, writes: vec![MemberStoreWrite::Forget(id.clone())] })
                .await?;
            return audit_forget(marked, id, ForgetMemberOutcome::Marked);
        }
        let removed = self.store.commit(removal_transaction(&view, id, self.member_list_version())).await?;
        audit_forget(removed, id, ForgetMemberOutcome::Removed)
    }

    /// Removes a member whose write-ahead log no other ingester can recover. It logs a warning, which serves as the audit record that the
    /// operator accepted the data loss.
    async fn abandon_log(&self, view: &View, id: &MemberId, log_url: &str) -> Result<ForgetMemberOutcome, RingError> {
        if !self.store.commit(removal_transaction(view, id, self.member_list_version())).await? {
            return Err(RingError::Contended);
        }
        self.shared.metrics.logs_given_up_total.inc();
        warn!(
            audit = "forget",
            member = %id,
            log_url,
            "an operator gave up a log on a lost disk: acknowledged profiles that were not yet in blocks are lost"
        );
        Ok(ForgetMemberOutcome::RemovedWithItsLog)
    }

    /// Removes a dead member from the ring after another ingester has recovered its write-ahead log. If the removal is skipped, the
    /// caller should check again.
    #[boxed]
    pub async fn try_remove_after_log_recovery(
        &self,
        member: &ClusterMemberRecord,
    ) -> Result<MemberRemovalOutcome, RingError> {
        let view = View::from(self.store.list().await?);
        let same = view.members.get(&member.id).is_some_and(|stored| stored.value.incarnation == member.incarnation);
        if !same || view.is_healthy(member) {
            return Ok(MemberRemovalOutcome::Skipped);
        }
        let committed = self.store.commit(removal_transaction(&view, &member.id, self.member_list_version())).await?;
        Ok(if committed { MemberRemovalOutcome::Removed } else { MemberRemovalOutcome::Skipped })
    }
}

/// Writes the audit log entry for an operator's request to remove a dead member, and returns the outcome `what`. If `committed` is false,
/// the transaction lost to a concurrent change, so this logs nothing and returns a conflict error.
fn audit_forget(
    committed: bool,
    member: &MemberId,
    what: ForgetMemberOutcome,
) -> Result<ForgetMemberOutcome, RingError> {
    if !committed {
        return Err(RingError::Contended);
    }
    info!(audit = "forget", %member, ?what, "an operator requested the removal of a member from the ring");
    Ok(what)
}

fn local_log_error(id: &MemberId, log_url: &str) -> RingError {
    RingError::Refused(format!(
        "cannot remove the member {id}: its write-ahead log is on its own disk ({log_url}), which only this member can read. Start the member again. If that disk is lost for good, \
         `flamelake ring --forget {id} --accept-loss` removes the member, and its profiles that are not yet in blocks are lost \
         (docs/runbooks/members.md#a-volume-is-lost)"
    ))
}

/// The result of an attempt to remove a dead member from the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRemovalOutcome {
    /// The member was removed.
    Removed,
    /// The ring was left as it is, because the member is alive or has registered again, or because the ring has changed.
    Skipped,
}

/// The outcome of [`RingHandle::forget_dead_member`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetMemberOutcome {
    /// The member was removed.
    Removed,
    /// Another ingester will recover the member's write-ahead log and then remove the member.
    Marked,
    /// The member was removed, and the data that was only in its log is lost.
    RemovedWithItsLog,
}

#[cfg(test)]
pub(crate) mod tests;
