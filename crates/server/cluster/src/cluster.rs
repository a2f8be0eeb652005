//! This process as a member of the ring: when it joins, and how it goes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_api::roles::IngesterApi;
use flamelake_ingester::{Ingester, Registrar};
use flamelake_ring::{Instance, MemberId, Ring, RingError, RingHandle, State};
use flamelake_runtime::clock::SharedClock;
use tracing::warn;

use crate::gate::{Gate, Gated, GatedAlone};
use crate::members::RingMembers;
use crate::recovery::Recoverer;
use crate::registration::Registration;
use crate::remote::Remote;

/// A process that stops tells the others for no longer than this; then its lease tells them.
const TELL_WITHIN: Duration = Duration::from_secs(5);
/// Who has left answers queries that began before for so long.
const LINGER: Duration = Duration::from_secs(2);

/// How this process is a member.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// There is no other process, so nobody takes what this one refuses, and nobody is told that it leaves.
    pub is_alone: bool,
    /// At SIGTERM everything is committed and the process leaves the ring. Else its log waits for the next start.
    pub leaves_at_stop: bool,
    /// How long that commit may take.
    pub commit_within: Duration,
    /// How long the ring believes that a silent process lives.
    pub lease_ttl: Duration,
}

/// What it works with.
#[derive(Debug)]
pub struct ClusterDeps {
    /// Who is a member.
    pub ring: Ring,
    /// The way to the others.
    pub remote: Arc<dyn Remote>,
    /// Time.
    pub clock: SharedClock,
}

/// The ring, and this process in it.
#[derive(Debug)]
pub struct Cluster {
    config: ClusterConfig,
    ring: Ring,
    instance: Instance,
    members: Arc<RingMembers>,
    registration: Arc<Registration>,
    gate: Gate,
    /// At SIGTERM.
    leaves: AtomicBool,
    /// False if the process ends because a part has failed.
    is_asked_to_stop: AtomicBool,
    clock: SharedClock,
}

impl Cluster {
    /// Knows the members, and is none yet.
    pub fn new(config: ClusterConfig, instance: Instance, deps: ClusterDeps) -> Self {
        let ClusterDeps { ring, remote, clock } = deps;
        let gate = Gate::default();
        let members =
            RingMembers::new(ring.handle(), instance.id.clone(), Arc::clone(&remote), SharedClock::clone(&clock));
        let registration = Registration::new(
            ring.handle(),
            instance.id.clone(),
            instance.incarnation,
            gate.clone(),
            remote,
            SharedClock::clone(&clock),
            config.lease_ttl,
        );
        Self {
            leaves: AtomicBool::new(config.leaves_at_stop),
            is_asked_to_stop: AtomicBool::new(false),
            config,
            ring,
            instance,
            members: Arc::new(members),
            registration: Arc::new(registration),
            gate,
            clock,
        }
    }

    /// For whoever looks things up.
    pub fn handle(&self) -> RingHandle {
        self.ring.handle()
    }

    /// The name of this process.
    pub fn own_id(&self) -> &MemberId {
        &self.instance.id
    }

    /// Whom its roles call.
    pub fn members(&self) -> Arc<RingMembers> {
        Arc::clone(&self.members)
    }

    /// Is there no other process?
    pub fn is_alone(&self) -> bool {
        self.config.is_alone
    }

    /// What registers its ingester again.
    pub fn registrar(&self) -> Arc<dyn Registrar> {
        Arc::clone(&self.registration) as _
    }

    /// The ingester of this process behind its door: pushes pass only while it is registered. The roles of this process find it from now on.
    pub fn admit(&self, ingester: Arc<dyn IngesterApi>) -> Arc<dyn IngesterApi> {
        let gate = self.gate.clone();
        let gated: Arc<dyn IngesterApi> = if self.config.is_alone {
            Arc::new(GatedAlone { inner: ingester, gate })
        } else {
            Arc::new(Gated { inner: ingester, gate, ring: self.handle() })
        };
        self.members.set_ingester(Arc::clone(&gated));
        gated
    }

    /// Recovers the logs of lost ingesters with the one of this process.
    pub(crate) fn recoverer(&self, ingester: &Arc<Ingester>) -> Recoverer {
        Recoverer {
            ring: self.handle(),
            own: self.instance.id.clone(),
            ingester: Arc::clone(ingester),
            members: self.members(),
            clock: SharedClock::clone(&self.clock),
        }
    }

    /// Registers, tells everybody, and takes work from then on.
    pub(crate) async fn join(&self) -> Result<(), RingError> {
        let membership = self.ring.join(self.instance.clone(), State::Joining).await?;
        self.registration.begin(membership).await;
        Ok(())
    }

    /// Ends when another process has taken this one's id.
    pub async fn superseded(&self) {
        self.registration.superseded().await;
    }

    /// Takes no new work; the others send it elsewhere.
    pub async fn retire(&self) {
        self.gate.shut();
        bounded(&self.clock, "tell that this process leaves", TELL_WITHIN, self.registration.set_state(State::Leaving))
            .await;
    }

    /// Everything is committed at the stop, whatever the configuration says; or not.
    pub fn prepare_to_leave(&self, leaves: bool) {
        self.leaves.store(leaves, Ordering::Relaxed);
    }

    /// Will it leave at the stop?
    pub fn leaves_at_stop(&self) -> bool {
        self.leaves.load(Ordering::Relaxed)
    }

    /// Unix milliseconds since when it takes no pushes.
    pub fn read_only_since_ms(&self) -> Option<i64> {
        self.gate.read_only_since_ms()
    }

    /// Takes no pushes any more, or takes them again; tells since when.
    pub async fn set_read_only(&self, read_only: bool) -> Result<Option<i64>, RingError> {
        self.registration.set_read_only(read_only).await
    }

    /// The last thing before the ports close, if this process leaves for good.
    pub(crate) async fn leave_at_stop(&self, ingester: Option<&Arc<Ingester>>) {
        self.is_asked_to_stop.store(true, Ordering::Relaxed);
        if self.leaves_at_stop() {
            self.leave(ingester, LINGER).await;
        }
    }

    /// Closes the log, after the ports have closed. A single server first writes everything into blocks: no peer would read its log, and
    /// its next start may have other settings. After a failure it does not, because the head may be incomplete.
    pub(crate) async fn stop_ingester(&self, ingester: &Ingester) {
        if self.config.is_alone && self.is_asked_to_stop.load(Ordering::Relaxed) {
            let what = "write all rows into blocks; the next start reads them from the log";
            bounded(&self.clock, what, self.config.commit_within, ingester.finish_without_logs()).await;
        }
        ingester.stop().await;
    }

    /// How long [`stop_ingester`](Self::stop_ingester) may write blocks.
    pub(crate) fn commit_within(&self) -> Duration {
        self.config.commit_within
    }

    /// Commits what the ingester holds, closes its log, and is no member any more; still answers for `linger`. Else, `false`: it stays a
    /// member, and its log is read by the next start or by a peer.
    pub async fn leave(&self, ingester: Option<&Arc<Ingester>>, linger: Duration) -> bool {
        if let Some(ingester) = ingester
            && !bounded(&self.clock, "commit everything before leaving", self.config.commit_within, ingester.finish())
                .await
        {
            return false;
        }
        if self.config.is_alone {
            return true;
        }
        let left = bounded(&self.clock, "leave the ring", TELL_WITHIN, self.registration.leave()).await;
        if left {
            self.clock.sleep(linger).await;
        }
        left
    }

    /// The last thing: who is a member still tells that it does not live.
    pub(crate) async fn part(&self) {
        bounded(&self.clock, "tell that this process is gone", TELL_WITHIN, self.registration.pause()).await;
    }
}

/// True if it was done.
async fn bounded<E: std::fmt::Display>(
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
            warn!("could not {what} in {within:?}");
            false
        }
    }
}
