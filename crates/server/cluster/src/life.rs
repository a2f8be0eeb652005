//! The one order in which a process starts and stops. The server and the simulation go through it alike.
//!
//! Start:
//! 1. Ports open at once; they tell how the start goes ([`Life::port`]).
//! 2. The ring is read, and the process watches it ([`Life::ring`]).
//! 3. Roles are built. An ingester has read its older logs then, and is watched ([`Life::ingester`]).
//! 4. Everything that works in the background begins ([`Life::background`]).
//! 5. The process joins the ring, and takes pushes from then on ([`Life::run`]).
//!
//! Stop, each step after the one before has ended or used up its time:
//! 1. No new pushes: the others send them elsewhere. A process that leaves for good commits everything and is no member any more.
//! 2. Whoever watches the health of this process hears that it goes ([`Life::tell`]).
//! 3. Ports let nobody in and finish what is under way.
//! 4. The log gets its end mark. A single server commits everything first, and deletes its log.
//! 5. Background work ends.
//! 6. The others hear that a process that is still a member does not live.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use flamelake_ingester::Ingester;
use flamelake_ring::RingError;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::{Supervisor, SupervisorError};
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;

/// Steps 2 to 6 of the stop: the highest stage stops first.
const TOLD: usize = 4;
const PORTS: usize = 3;
const INGESTER: usize = 2;
const BACKGROUND: usize = 1;
const RING: usize = 0;

/// Beyond the time that something needs by itself.
const MARGIN: Duration = Duration::from_secs(2);
/// For work that can be taken up again at any point.
const BACKGROUND_WITHIN: Duration = Duration::from_secs(30);
/// For pushes that wait for the log, and its end mark.
const LOG_WITHIN: Duration = Duration::from_secs(60);

type Never = Result<(), Infallible>;

/// Why a process ended though nobody asked it to.
#[derive(Debug, thiserror::Error)]
pub enum LifeError {
    /// It cannot become a member.
    #[error(transparent)]
    Join(#[from] RingError),
    /// Something that it cannot be without is gone.
    #[error(transparent)]
    Part(#[from] SupervisorError),
}

/// Everything that runs in a process, under one supervisor: nothing is missing unnoticed.
#[derive(Debug)]
pub struct Life(Supervisor);

impl Life {
    /// Nothing runs yet.
    pub fn new(clock: SharedClock) -> Self {
        Self(Supervisor::new(clock))
    }

    /// A step of the start, given up when something that runs already fails.
    pub async fn unless_failed<T>(&mut self, step: impl Future<Output = T>) -> Result<T, SupervisorError> {
        self.0.unless_failed(step).await
    }

    /// A port, served until the token is cancelled; then requests under way get `drain`.
    pub fn port<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        name: &'static str,
        drain: Duration,
        serve: impl FnOnce(CancellationToken) -> F + Send + 'static,
    ) {
        self.0.stage(PORTS).task(name, drain + MARGIN, |stop| endless(serve(stop)));
    }

    /// The place in the ring, as soon as the ring is read.
    pub fn ring(&mut self, cluster: &Arc<Cluster>) {
        let (parting, ring) = (Arc::clone(cluster), cluster.handle());
        self.0.stage(RING).on_stop("place in the ring", BACKGROUND_WITHIN, async move { parting.part().await });
        self.0.stage(RING).task("ring", MARGIN, |stop| until_failed(stop, async move { ring.failed().await }));
    }

    /// The ingester of this process. It also recovers the logs of lost ones.
    pub fn ingester(&mut self, ingester: &Arc<Ingester>, cluster: &Arc<Cluster>) {
        let (stopping, failing) = (Arc::clone(ingester), Arc::clone(ingester));
        let (within, member) = (LOG_WITHIN + cluster.commit_within(), Arc::clone(cluster));
        self.0.stage(INGESTER).on_stop("log", within, async move { member.stop_ingester(&stopping).await });
        let failed = async move { failing.failed().await };
        self.0.stage(INGESTER).task("ingester", MARGIN, |stop| until_failed(stop, failed));
        let recoverer = cluster.recoverer(ingester);
        self.background("recovery of lost ingesters", |stop| recoverer.run(stop));
    }

    /// Something that works until the token is cancelled.
    pub fn background<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        name: &'static str,
        work: impl FnOnce(CancellationToken) -> F,
    ) {
        self.0.stage(BACKGROUND).task(name, BACKGROUND_WITHIN, |stop| endless(work(stop)));
    }

    /// What tells others that this process goes.
    pub fn tell(&mut self, name: &'static str, tell: impl Future<Output = ()> + Send + 'static) {
        self.0.stage(TOLD).on_stop(name, MARGIN, tell);
    }

    /// Joins the ring, is `ready`, works until it is `asked` to stop, and stops.
    pub async fn run(
        mut self,
        cluster: &Cluster,
        ingester: Option<&Arc<Ingester>>,
        ready: impl FnOnce(),
        asked: impl Future<Output = ()>,
    ) -> Result<(), LifeError> {
        self.unless_failed(cluster.join()).await??;
        ready();
        let farewell = async {
            asked.await;
            cluster.retire().await;
            cluster.leave_at_stop(ingester).await;
        };
        Ok(self.0.run_until(farewell).await?)
    }
}

async fn endless(work: impl Future<Output = ()>) -> Never {
    work.await;
    Ok(())
}

async fn until_failed(
    stop: CancellationToken,
    failed: impl Future<Output = SupervisorError>,
) -> Result<(), SupervisorError> {
    tokio::select! {
        biased;
        () = stop.cancelled() => Ok(()),
        error = failed => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use flamelake_ring::{Instance, MemberId, MemoryStore, Ring, RingConfig, RingDeps, Role};
    use flamelake_rpc::peer::{PeerConfig, Peers};
    use flamelake_runtime::clock::SystemClock;
    use parking_lot::Mutex;
    use prometheus::Registry;
    use ulid::Ulid;

    use super::*;
    use crate::{ClusterConfig, ClusterDeps, GrpcRemote};

    async fn cluster(leaves_at_stop: bool) -> Arc<Cluster> {
        let clock = SystemClock::shared();
        let deps = RingDeps { clock: Arc::clone(&clock), registry: Registry::new() };
        // The only member goes: a ring would doubt that for two minutes.
        let config = RingConfig { drop_grace: Duration::ZERO, ..RingConfig::default() };
        let ring = Ring::over(Arc::new(MemoryStore::new()), config, deps).await.unwrap();
        let second = Duration::from_secs(1);
        let config = ClusterConfig { is_alone: false, leaves_at_stop, commit_within: second, lease_ttl: second };
        let instance = Instance {
            id: MemberId::parse("a").unwrap(),
            incarnation: Ulid::new(),
            roles: vec![Role::Querier],
            address: "127.0.0.1:1".to_owned(),
            zone: String::new(),
            log_url: None,
        };
        let remote = Arc::new(GrpcRemote::new(Peers::new(PeerConfig::default())));
        Arc::new(Cluster::new(config, instance, ClusterDeps { ring, remote, clock }))
    }

    /// What happened, each with whether the process was a member then; and whether it is one after the end.
    async fn story(leaves_at_stop: bool) -> (Vec<(&'static str, bool)>, bool) {
        let cluster = cluster(leaves_at_stop).await;
        let is_member = {
            let (ring, id) = (cluster.handle(), cluster.own_id().clone());
            move || ring.snapshot().get(&id).is_some()
        };
        let diary = Arc::new(Mutex::new(Vec::new()));
        let note = {
            let (diary, is_member) = (Arc::clone(&diary), is_member.clone());
            move |what: &'static str| diary.lock().push((what, is_member()))
        };
        let until_stopped = |what: &'static str| {
            let note = note.clone();
            move |stop: CancellationToken| async move {
                stop.cancelled().await;
                note(what);
            }
        };
        let mut life = Life::new(SystemClock::shared());
        life.port("port", Duration::ZERO, until_stopped("port"));
        life.ring(&cluster);
        life.background("work", until_stopped("work"));
        let told = note.clone();
        life.tell("news", async move { told("news") });
        let (ready, asked) = (note.clone(), note.clone());
        life.run(&cluster, None, || ready("ready"), async move { asked("asked") }).await.unwrap();
        let story = diary.lock().clone();
        (story, is_member())
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_is_a_member_before_it_is_ready_and_stops_in_order() {
        let stays = [("ready", true), ("asked", true), ("news", true), ("port", true), ("work", true)];
        assert_eq!(story(false).await, (stays.to_vec(), true));
        let leaves = [("ready", true), ("asked", true), ("news", false), ("port", false), ("work", false)];
        assert_eq!(story(true).await, (leaves.to_vec(), false));
    }
}
