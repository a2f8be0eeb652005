//! This process as a member of the ring: how it joins and how it leaves.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_api::roles::IngesterApi;
use flamelake_ingester::{Ingester, RingRegistrar};
use flamelake_ring::{
    ClusterRole, IngesterReadOnlyStatus, MemberId, MemberIdentity, MemberLifecycleState, MemberStatus, Ring, RingError,
    RingHandle,
};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use tracing::warn;

use crate::admission::{Admission, AdmittingIngester, AdmittingSingleIngester};
use crate::health::{HealthMonitor, OwnHealth};
use crate::members::LocalRingView;
use crate::recovery::Recoverer;
use crate::registration::Registration;
use crate::remote::MemberConnector;

/// How long a stopping process tries to update the ring. If that fails, the other members notice when its lease expires.
const RING_UPDATE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member that has left the ring keeps answering queries that started before it left.
const LINGER: Duration = Duration::from_secs(2);
/// How long an ingester that has left may spend deleting its write-ahead log. Another ingester deletes what remains.
const LOG_DELETION_TIMEOUT: Duration = Duration::from_secs(10);

/// How this process takes part in the cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// True if this process is a single server and not part of a cluster. It then has no other process to pass refused pushes to, or to
    /// notify at shutdown.
    pub is_alone: bool,
    /// If true, the process writes all in-memory rows to blocks and leaves the cluster at SIGTERM. If false, it keeps its write-ahead log
    /// for the next start.
    pub leaves_at_stop: bool,
    /// The timeout for writing the ingester's in-memory rows to blocks at shutdown.
    pub commit_within: Duration,
    /// How long the ring considers a process alive after its last lease renewal.
    pub lease_ttl: Duration,
}

/// The dependencies of a [`Cluster`].
#[derive(Debug)]
pub struct ClusterDeps {
    /// The list of members.
    pub ring: Ring,
    /// The connections to other members.
    pub remote: Arc<dyn MemberConnector>,
    /// The source of time for timeouts and retries.
    pub clock: SharedClock,
}

/// The ring, and this process's membership in it.
#[derive(Debug)]
pub struct Cluster {
    config: ClusterConfig,
    ring: Ring,
    instance: MemberIdentity,
    members: Arc<LocalRingView>,
    registration: Arc<Registration>,
    admission: Admission,
    health: OwnHealth,
    remote: Arc<dyn MemberConnector>,
    /// Whether the process leaves the ring at SIGTERM.
    leaves: AtomicBool,
    /// Whether an orderly shutdown has begun. It stays false if the process stops because one of its components has failed.
    is_stop_requested: AtomicBool,
    clock: SharedClock,
}

impl Cluster {
    /// Creates the cluster state. The process can see the members, but has not joined yet.
    pub fn new(config: ClusterConfig, instance: MemberIdentity, deps: ClusterDeps) -> Self {
        let ClusterDeps { ring, remote, clock } = deps;
        let admission = Admission::default();
        let members =
            LocalRingView::new(ring.handle(), instance.id.clone(), Arc::clone(&remote), SharedClock::clone(&clock));
        let registration = Registration::new(
            ring.handle(),
            instance.clone(),
            admission.clone(),
            Arc::clone(&remote),
            SharedClock::clone(&clock),
            config.lease_ttl,
        );
        Self {
            leaves: AtomicBool::new(config.leaves_at_stop),
            is_stop_requested: AtomicBool::new(false),
            config,
            ring,
            instance,
            members: Arc::new(members),
            registration: Arc::new(registration),
            admission,
            health: OwnHealth::default(),
            remote,
            clock,
        }
    }

    /// A handle for reading the ring.
    pub fn ring_handle(&self) -> RingHandle {
        self.ring.handle()
    }

    /// The id of this process in the ring.
    pub fn local_member_id(&self) -> &MemberId {
        &self.instance.id
    }

    /// Returns the lookup through which the roles of this process find the cluster's ingesters and store-gateways.
    pub fn members(&self) -> Arc<LocalRingView> {
        Arc::clone(&self.members)
    }

    /// The health of this process.
    pub fn health(&self) -> &OwnHealth {
        &self.health
    }

    /// Whether this process is sick, and healthier members do all its work. Load balancers should then avoid it.
    pub fn is_relieved(&self) -> bool {
        self.ring.handle().snapshot().get(&self.instance.id).is_some_and(MemberStatus::is_fully_relieved)
    }

    /// Waits until [`is_relieved`](Self::is_relieved) has this value.
    pub async fn wait_until_relieved_is(&self, is_relieved: bool) {
        self.ring.handle().wait_for_snapshot(|_| self.is_relieved() == is_relieved).await;
    }

    pub(crate) fn health_monitor(&self) -> HealthMonitor {
        HealthMonitor {
            own_id: self.instance.id.clone(),
            own: self.health.clone(),
            is_alone: self.config.is_alone,
            ring: self.ring_handle(),
            members: self.members(),
            remote: Arc::clone(&self.remote),
            clock: SharedClock::clone(&self.clock),
        }
    }

    /// Whether this is a single server.
    pub fn is_single_server(&self) -> bool {
        self.config.is_alone
    }

    /// Returns the hook with which this process's ingester rejoins the cluster. It is needed if another ingester has wrongly considered
    /// this one dead and has closed its write-ahead log.
    pub fn ring_registrar(&self) -> Arc<dyn RingRegistrar> {
        Arc::clone(&self.registration) as _
    }

    /// Wraps this process's ingester so that it admits pushes only while it is registered. Also makes it available to the other
    /// roles of this process.
    pub fn gate_pushes_on_membership(&self, ingester: Arc<dyn IngesterApi>) -> Arc<dyn IngesterApi> {
        let admission = self.admission.clone();
        let admitting: Arc<dyn IngesterApi> = if self.config.is_alone {
            Arc::new(AdmittingSingleIngester { inner: ingester, admission })
        } else {
            Arc::new(AdmittingIngester {
                inner: ingester,
                admission,
                ring: self.ring_handle(),
                own: self.instance.id.clone(),
            })
        };
        self.members.set_ingester(Arc::clone(&admitting));
        admitting
    }

    /// Creates the task in which this process's ingester writes the write-ahead logs of dead ingesters into blocks.
    pub(crate) fn recoverer(&self, ingester: &Arc<Ingester>) -> Recoverer {
        Recoverer {
            ring: self.ring_handle(),
            own: self.instance.id.clone(),
            ingester: Arc::clone(ingester),
            clock: SharedClock::clone(&self.clock),
        }
    }

    /// Registers in the ring, waits until the other members know this process, and then accepts work.
    pub(crate) async fn join(&self) -> Result<(), RingError> {
        let membership = self.ring.join(self.instance.clone(), MemberLifecycleState::Joining).await?;
        self.registration.begin(membership).await;
        Ok(())
    }

    /// Returns the task that publishes this process's storage format and routing rules to the cluster. This function also reads those of
    /// the other members at once, so that they are known before any push is routed.
    pub(crate) fn announcer(&self) -> impl Future<Output = ()> + use<> {
        let members = self.members();
        let ring = self.ring_handle();
        let registration = Arc::clone(&self.registration);
        let routes = self.instance.roles.contains(&ClusterRole::Distributor);
        let clock = SharedClock::clone(&self.clock);
        members.announcements.exchange(&ring.snapshot(), routes, clock.unix_nanos());
        async move { members.announcements.publish_changes(&ring, &registration, routes, &clock).await }
    }

    /// Returns when another process has registered with this process's id.
    pub async fn wait_for_id_takeover(&self) {
        self.registration.superseded().await;
    }

    /// Stops accepting pushes and changes the state to `LEAVING`, so that other members send their work elsewhere.
    #[boxed]
    pub async fn stop_accepting_work(&self) {
        self.admission.close();
        run_with_timeout(
            &self.clock,
            "mark this process as LEAVING in the ring",
            RING_UPDATE_TIMEOUT,
            self.registration.set_state(MemberLifecycleState::Leaving),
        )
        .await;
    }

    /// Sets whether, at shutdown, the process writes its in-memory rows to blocks and leaves the ring. This overrides the configuration.
    pub fn set_should_leave_ring_at_shutdown(&self, should_leave: bool) {
        self.leaves.store(should_leave, Ordering::Relaxed);
    }

    /// Whether the process will leave the ring when it stops.
    pub fn should_leave_ring_at_shutdown(&self) -> bool {
        self.leaves.load(Ordering::Relaxed)
    }

    /// The time in Unix milliseconds since which the ingester is read-only, or `None` if it accepts pushes.
    pub fn read_only_since_ms(&self) -> Option<i64> {
        self.admission.read_only_since_ms()
    }

    /// Switches the ingester's read-only mode on or off. Returns the new status.
    pub async fn set_read_only(&self, read_only: bool) -> Result<IngesterReadOnlyStatus, RingError> {
        let since_ms = self.registration.set_read_only(read_only).await?;
        Ok(IngesterReadOnlyStatus { since_ms })
    }

    /// Leaves the ring during shutdown if `should_leave_ring_at_shutdown` is true. Otherwise the process stays a member. This is the last
    /// step before the ports close.
    pub(crate) async fn leave_at_stop(&self, ingester: Option<&Arc<Ingester>>) {
        self.is_stop_requested.store(true, Ordering::Relaxed);
        if self.should_leave_ring_at_shutdown() {
            self.try_leave_ring(ingester, LINGER).await;
        }
    }

    /// Closes the ingester's write-ahead log. Call it after the ports have closed.
    ///
    /// A single server first writes all rows into blocks, because no other process would read its log and its next start may have other
    /// settings. It skips that if it is stopping because of a failure, since the rows in memory may then be incomplete.
    pub(crate) async fn stop_ingester(&self, ingester: &Ingester) {
        if self.config.is_alone && self.is_stop_requested.load(Ordering::Relaxed) {
            let what = "write all rows into blocks (they stay in the write-ahead log for the next start)";
            run_with_timeout(
                &self.clock,
                what,
                self.config.commit_within,
                ingester.flush_and_delete_write_ahead_logs(),
            )
            .await;
        }
        ingester.stop().await;
    }

    /// How long [`stop_ingester`](Self::stop_ingester) may spend writing blocks.
    pub(crate) fn commit_within(&self) -> Duration {
        self.config.commit_within
    }

    /// Writes the ingester's rows to blocks, closes its write-ahead log, and leaves the cluster. It then waits for `query_drain_time`, so
    /// that running queries can finish, and deletes the log.
    #[boxed]
    pub async fn try_leave_ring(
        &self,
        ingester_to_flush: Option<&Arc<Ingester>>,
        query_drain_time: Duration,
    ) -> LeaveRingOutcome {
        if let Some(ingester) = ingester_to_flush
            && !run_with_timeout(
                &self.clock,
                "write all rows into blocks before leaving the ring",
                self.config.commit_within,
                ingester.stop_pushes_and_flush(),
            )
            .await
        {
            return LeaveRingOutcome::StillMember;
        }
        if self.config.is_alone {
            return LeaveRingOutcome::Left;
        }
        let left =
            run_with_timeout(&self.clock, "leave the ring", RING_UPDATE_TIMEOUT, self.registration.leave()).await;
        if !left {
            return LeaveRingOutcome::StillMember;
        }
        self.clock.sleep(query_drain_time).await;
        if let Some(ingester) = ingester_to_flush {
            let what = "delete the write-ahead log, whose rows are all in blocks";
            run_with_timeout(&self.clock, what, LOG_DELETION_TIMEOUT, ingester.delete_write_ahead_logs()).await;
        }
        LeaveRingOutcome::Left
    }

    /// Revokes this process's etcd lease if it is still a member, so that the other members see that it is not running. This is the last
    /// step of a shutdown.
    pub(crate) async fn end_liveness(&self) {
        run_with_timeout(
            &self.clock,
            "revoke this process's lease in the ring",
            RING_UPDATE_TIMEOUT,
            self.registration.pause(),
        )
        .await;
    }
}

/// The result of [`Cluster::try_leave_ring`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaveRingOutcome {
    /// The ingester's rows, if any, are in blocks, and the process has left the cluster or runs without one.
    Left,
    /// Writing the blocks or updating the ring failed. The process stays a member, and its write-ahead log is read at its next start or by
    /// another ingester.
    StillMember,
}

/// Runs `work` with a timeout, and logs a warning if it fails. Returns whether it succeeded.
async fn run_with_timeout<E: std::fmt::Display>(
    clock: &SharedClock,
    what: &str,
    within: Duration,
    work: impl Future<Output = Result<(), E>>,
) -> bool {
    tokio::select! {
        biased;
        outcome = work => match outcome {
            Ok(()) => true,
            Err(error) => {
                warn!(%error, "could not {what}");
                false
            }
        },
        () = clock.sleep(within) => {
            warn!("could not {what}: timed out after {within:?}");
            false
        }
    }
}
