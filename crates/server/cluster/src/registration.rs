//! Manages this process's entry in the ring, from `JOINING` until it has left.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_ingester::RingRegistrar;
use flamelake_ring::{
    ClusterMemberRecord, ClusterRole, LocalMemberRegistration, MemberIdentity, MemberLifecycleState,
    PublishedMemberState, RingError, RingHandle,
};
use flamelake_runtime::clock::SharedClock;
use futures::future::join_all;
use tokio::sync::{Mutex, OnceCell};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::admission::Admission;
use crate::remote::MemberConnector;

/// Delay between attempts to reach etcd or a member.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a joining process waits for other members to confirm that they know it, as a multiple of the etcd lease's TTL. A member that
/// has not confirmed by then is either considered dead, or will learn of the new process when it queries an ingester
/// (`IngesterMembershipSnapshot::epoch`).
const LEASES: u32 = 3;

/// Changes this process's state in the ring, and admits or refuses pushes accordingly.
#[derive(Debug)]
pub(crate) struct Registration {
    ring: RingHandle,
    instance: MemberIdentity,
    admission: Admission,
    remote: Arc<dyn MemberConnector>,
    clock: SharedClock,
    lease_ttl: Duration,
    /// `None` before the process joins and after it has left.
    membership: Mutex<Option<LocalMemberRegistration>>,
    superseded: OnceCell<CancellationToken>,
}

impl Registration {
    pub(crate) fn new(
        ring: RingHandle,
        instance: MemberIdentity,
        admission: Admission,
        remote: Arc<dyn MemberConnector>,
        clock: SharedClock,
        lease_ttl: Duration,
    ) -> Self {
        let membership = Mutex::default();
        let superseded = OnceCell::new();
        Self { ring, instance, admission, remote, clock, lease_ttl, membership, superseded }
    }

    /// Completes joining the cluster. `membership` is this process's new entry, in the state `JOINING`. It is announced to the other
    /// members and then changed to `ACTIVE`.
    pub(crate) async fn begin(&self, membership: LocalMemberRegistration) {
        let token = membership.token_cancelled_when_superseded();
        let _ = self.superseded.set(token);
        let mut slot = self.membership.lock().await;
        let membership = slot.insert(membership);
        self.announce_to_all().await;
        self.activate(membership).await;
    }

    /// Returns when another process has registered with this process's id. Never returns if it is called before this process has joined.
    pub(crate) async fn superseded(&self) {
        match self.superseded.get() {
            Some(token) => token.cancelled().await,
            None => std::future::pending().await,
        }
    }

    pub(crate) async fn set_state(&self, state: MemberLifecycleState) -> Result<(), RingError> {
        match self.membership.lock().await.as_ref() {
            Some(membership) => membership.set_state(state).await,
            None => Ok(()),
        }
    }

    pub(crate) async fn publish(&self, announcement: &PublishedMemberState) -> Result<(), RingError> {
        match self.membership.lock().await.as_ref() {
            Some(membership) => membership.publish_member_state(announcement).await,
            None => Ok(()),
        }
    }

    /// Switches read-only mode on or off. Returns the time in Unix milliseconds since which it is on.
    pub(crate) async fn set_read_only(&self, read_only: bool) -> Result<Option<i64>, RingError> {
        let slot = self.membership.lock().await;
        let Some(membership) = slot.as_ref() else { return Ok(None) };
        let since = membership.set_read_only(read_only).await?.since_ms;
        self.admission.set_read_only(since);
        Ok(since)
    }

    /// Removes this process from the ring.
    pub(crate) async fn leave(&self) -> Result<(), RingError> {
        match self.membership.lock().await.take() {
            Some(membership) => membership.leave().await,
            None => Ok(()),
        }
    }

    /// Marks this process as not running in etcd, but keeps it in the member list. Does nothing if the process has already left.
    pub(crate) async fn pause(&self) -> Result<(), RingError> {
        match self.membership.lock().await.take() {
            Some(membership) => membership.pause_for_restart().await,
            None => Ok(()),
        }
    }

    /// Changes this process's state in etcd to `ACTIVE`. The ingester starts accepting pushes before that, because a distributor may see
    /// the new state before etcd has confirmed it to this process.
    async fn activate(&self, membership: &LocalMemberRegistration) {
        let superseded = membership.token_cancelled_when_superseded();
        if superseded.is_cancelled() {
            return;
        }
        self.admission.open();
        self.retry_until_done(|| membership.set_state(MemberLifecycleState::Active)).await;
        if superseded.is_cancelled() {
            self.admission.close();
        }
    }

    /// Retries until `work` succeeds. It also returns if another process has registered with the same member id, because this process is
    /// then about to exit.
    async fn retry_until_done<F: Future<Output = Result<(), RingError>>>(&self, work: impl Fn() -> F) {
        loop {
            match work().await {
                Ok(()) | Err(RingError::Superseded { .. }) => return,
                Err(error) => {
                    warn!(%error, "cannot update this process's entry in the list of cluster members; retrying. If this continues, check the connection to etcd")
                }
            }
            self.clock.sleep(PAUSE).await;
        }
    }

    /// Returns once every healthy querier and ingester has seen a ring that includes this process, or after a timeout.
    async fn announce_to_all(&self) {
        let is_in = |snapshot: &flamelake_ring::RingSnapshot| {
            snapshot.get(&self.instance.id).is_some_and(|seen| seen.member.incarnation == self.instance.incarnation)
        };
        let snapshot = self.ring.wait_for_snapshot(is_in).await;
        self.admission.open_for_queries();
        // If this member was read-only before it restarted or registered again, keep it read-only.
        self.admission.set_read_only(snapshot.get(&self.instance.id).and_then(|seen| seen.member.read_only_since_ms));
        let others = snapshot.members().iter().filter(|seen| seen.member.id != self.instance.id && seen.healthy);
        let announce = join_all(others.map(|seen| self.announce(&seen.member, snapshot.member_list_version())));
        tokio::select! {
            biased;
            _ = announce => info!(epoch = snapshot.member_list_version(), "all live queriers and ingesters have seen this process join the ring"),
            () = self.clock.sleep(self.lease_ttl.max(self.ring.lease_ttl()) * LEASES) => {
                warn!(epoch = snapshot.member_list_version(), "some cluster members did not confirm in time that this process joined the cluster. Startup continues, because those members will learn of it when they next query an ingester");
            }
        }
    }

    async fn announce(&self, member: &ClusterMemberRecord, epoch: u64) {
        // Only queriers and ingesters need to know that this process has joined. Only they query ingesters, or answer in place of an
        // unreachable ingester.
        if !member.has_role(ClusterRole::Querier) && !member.has_role(ClusterRole::Ingester) {
            return;
        }
        loop {
            if self.remote.wait_for_epoch(member, epoch).await.is_ok_and(|noted| noted >= epoch) {
                return;
            }
            if !self.ring.snapshot().get(&member.id).is_some_and(|seen| seen.healthy) {
                return;
            }
            self.clock.sleep(PAUSE).await;
        }
    }
}

#[async_trait]
impl RingRegistrar for Registration {
    fn needs_marks(&self) -> bool {
        self.instance.opens_marks
    }

    async fn register_again(&self) {
        self.admission.close();
        let slot = self.membership.lock().await;
        let Some(membership) = slot.as_ref() else { return };
        self.retry_until_done(|| membership.set_state(MemberLifecycleState::Joining)).await;
        self.announce_to_all().await;
        self.activate(membership).await;
    }
}

#[cfg(test)]
mod tests {
    use flamelake_ring::{InMemoryMemberStore, MemberId, Ring, RingConfig, RingDeps};
    use flamelake_rpc::peer::{PeerChannels, PeerConfig};
    use flamelake_runtime::clock::SystemClock;
    use prometheus::Registry;
    use ulid::Ulid;

    use super::*;
    use crate::GrpcMemberConnector;

    /// A write to etcd that has failed or is still unconfirmed may nevertheless have reached the distributors.
    #[tokio::test(start_paused = true)]
    async fn pushes_pass_before_the_store_confirms_the_active_state() {
        let store = InMemoryMemberStore::new();
        let clock = SystemClock::shared();
        let admission = Admission::default();
        let deps = RingDeps { clock: Arc::clone(&clock), registry: Registry::new() };
        let ring = Ring::open_with_member_store(Arc::new(store.clone()), RingConfig::default(), deps).await.unwrap();
        let instance = MemberIdentity {
            id: MemberId::parse("a").unwrap(),
            incarnation: Ulid::generate(),
            roles: vec![ClusterRole::Ingester],
            address: "127.0.0.1:1".to_owned(),
            zone: String::new(),
            log_url: None,
            opens_marks: false,
            storage_format: None,
            reads_format: None,
        };
        let membership = ring.join(instance.clone(), MemberLifecycleState::Joining).await.unwrap();
        let remote = Arc::new(GrpcMemberConnector::new(PeerChannels::new(PeerConfig::default())));
        let registration = Registration::new(ring.handle(), instance, admission.clone(), remote, clock, PAUSE);
        assert!(admission.check().is_err());

        store.simulate_outage(true);
        let mut activated = std::pin::pin!(registration.activate(&membership));
        assert!(tokio::time::timeout(3 * PAUSE, &mut activated).await.is_err(), "the store has not confirmed it");
        assert!(admission.check().is_ok());
        store.simulate_outage(false);
        activated.await;
        assert!(admission.check().is_ok());
    }
}
