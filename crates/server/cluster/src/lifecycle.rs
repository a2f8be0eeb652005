//! The order in which a process starts and stops. The server and the simulation both follow it.
//!
//! Startup:
//! 1. The ports open immediately and report the progress of the start ([`ProcessLifecycle::spawn_server`]).
//! 2. The process reads the ring and watches it for changes ([`ProcessLifecycle::supervise_membership`]).
//! 3. The roles are built. An ingester replays its older logs and is supervised from then on ([`ProcessLifecycle::supervise_ingester`]).
//! 4. The background tasks start ([`ProcessLifecycle::spawn_background_task`]).
//! 5. The process joins the ring, starts accepting pushes, and follows the health of all members ([`ProcessLifecycle::run`]).
//!
//! Shutdown, in which each step begins when the previous one has finished or timed out:
//! 1. The process refuses new pushes, so distributors send them elsewhere. If it leaves permanently, it commits all rows and leaves the
//!    ring.
//! 2. Health watchers are notified that the process is stopping ([`ProcessLifecycle::add_early_shutdown_hook`]).
//! 3. The ports stop accepting connections and finish the requests in flight.
//! 4. The write-ahead log is closed with an end marker. A single server first writes all rows into blocks and deletes its log.
//! 5. The background tasks stop.
//! 6. If the process is still a member, it removes the etcd key that shows that it is running.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use flamelake_ingester::Ingester;
use flamelake_ring::RingError;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::{Supervisor, SupervisorError};
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;

/// The shutdown stages, from `NOTIFY` down to `RING`. Tasks in a stage with a higher number stop first. They correspond to steps 2 to 6 of
/// the shutdown in the module documentation.
const NOTIFY: usize = 4;
const PORTS: usize = 3;
const INGESTER: usize = 2;
const BACKGROUND: usize = 1;
const RING: usize = 0;

/// Extra time that a task gets to stop, beyond its own deadline.
const MARGIN: Duration = Duration::from_secs(2);
/// How long a background task may take to stop. Its work can be resumed from any point.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(30);
/// At shutdown, how long the ingester may take to write pending pushes and the end marker to its write-ahead log.
const LOG_TIMEOUT: Duration = Duration::from_secs(60);

type NeverFails = Result<(), Infallible>;

/// Why a process stopped although no shutdown was requested.
#[derive(Debug, thiserror::Error)]
pub enum LifecycleError {
    /// The process could not join the ring.
    #[error(transparent)]
    Join(#[from] RingError),
    /// An essential task has failed.
    #[error(transparent)]
    Part(#[from] SupervisorError),
}

/// Runs all tasks of a process under one supervisor, so that the failure of any task is noticed.
#[derive(Debug)]
pub struct ProcessLifecycle(Supervisor);

impl ProcessLifecycle {
    /// Creates a supervisor without tasks.
    pub fn new(clock: SharedClock) -> Self {
        Self(Supervisor::new(clock))
    }

    /// Runs a step of the startup, and cancels it if a task that is already running fails.
    pub async fn run_startup_step<T>(&mut self, step: impl Future<Output = T>) -> Result<T, SupervisorError> {
        self.0.run_unless_task_fails(step).await
    }

    /// Starts a task that serves a port. At shutdown, the `CancellationToken` that is passed to `run_server` is cancelled. Requests in
    /// flight then have `drain_timeout` to finish.
    pub fn spawn_server<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        task_name: &'static str,
        drain_timeout: Duration,
        run_server: impl FnOnce(CancellationToken) -> F + Send + 'static,
    ) {
        self.0
            .set_shutdown_stage_of_next_tasks(PORTS)
            .spawn_task(task_name, drain_timeout + MARGIN, |stop| infallible(run_server(stop)));
    }

    /// Stops the process if watching the cluster's member list fails, and revokes the process's etcd lease at shutdown. Call it as soon as
    /// the member list has been read.
    pub fn supervise_membership(&mut self, cluster: &Arc<Cluster>) {
        let member = Arc::clone(cluster);
        let ring = cluster.ring_handle();
        self.0.set_shutdown_stage_of_next_tasks(RING).add_shutdown_hook(
            "place in the ring",
            BACKGROUND_TIMEOUT,
            async move { member.end_liveness().await },
        );
        self.0
            .set_shutdown_stage_of_next_tasks(RING)
            .spawn_task("ring", MARGIN, |stop| until_failed(stop, async move { ring.wait_for_task_failure().await }));
    }

    /// Supervises this process's ingester, and starts the task that recovers the logs of lost ingesters.
    pub fn supervise_ingester(&mut self, ingester: &Arc<Ingester>, cluster: &Arc<Cluster>) {
        let stopping = Arc::clone(ingester);
        let failing = Arc::clone(ingester);
        let within = LOG_TIMEOUT + cluster.commit_within();
        let member = Arc::clone(cluster);
        self.0
            .set_shutdown_stage_of_next_tasks(INGESTER)
            .add_shutdown_hook("log", within, async move { member.stop_ingester(&stopping).await });
        let failed = async move { failing.wait_for_task_failure().await };
        self.0
            .set_shutdown_stage_of_next_tasks(INGESTER)
            .spawn_task("ingester", MARGIN, |stop| until_failed(stop, failed));
        cluster.health().add_checks([ingester.log_health()]);
        let recoverer = cluster.recoverer(ingester);
        self.spawn_background_task("recovery of lost ingesters", |stop| recoverer.run(stop));
    }

    /// Starts a background task. At shutdown, the `CancellationToken` that is passed to `run_task` is cancelled, and the task must then
    /// end.
    pub fn spawn_background_task<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        name: &'static str,
        run_task: impl FnOnce(CancellationToken) -> F,
    ) {
        self.0
            .set_shutdown_stage_of_next_tasks(BACKGROUND)
            .spawn_task(name, BACKGROUND_TIMEOUT, |stop| infallible(run_task(stop)));
    }

    /// Adds a notification that runs at shutdown, before the ports close.
    pub fn add_early_shutdown_hook(&mut self, name: &'static str, hook: impl Future<Output = ()> + Send + 'static) {
        self.0.set_shutdown_stage_of_next_tasks(NOTIFY).add_shutdown_hook(name, MARGIN, hook);
    }

    /// Joins the ring, runs `serve` as a member, and stops all tasks in order when `serve` completes.
    pub async fn run(
        mut self,
        cluster: &Cluster,
        ingester: Option<&Arc<Ingester>>,
        serve: impl Future<Output = ()>,
    ) -> Result<(), LifecycleError> {
        let announcer = cluster.announcer();
        self.run_startup_step(cluster.join()).await??;
        self.spawn_background_task("announcements", |stop| async move {
            stop.run_until_cancelled(announcer).await.unwrap_or(())
        });
        let monitor = cluster.health_monitor();
        self.spawn_background_task("health of members", |stop| async move {
            stop.run_until_cancelled(monitor.run()).await.unwrap_or(())
        });
        let leave = async {
            serve.await;
            cluster.stop_accepting_work().await;
            cluster.leave_at_stop(ingester).await;
        };
        Ok(self.0.run_until(leave).await?)
    }
}

async fn infallible(work: impl Future<Output = ()>) -> NeverFails {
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
    use flamelake_ring::{ClusterRole, InMemoryMemberStore, MemberId, MemberIdentity, Ring, RingConfig, RingDeps};
    use flamelake_rpc::peer::{PeerChannels, PeerConfig};
    use flamelake_runtime::clock::SystemClock;
    use parking_lot::Mutex;
    use prometheus::Registry;
    use ulid::Ulid;

    use super::*;
    use crate::{ClusterConfig, ClusterDeps, GrpcMemberConnector};

    async fn cluster(leaves_at_stop: bool) -> Arc<Cluster> {
        let clock = SystemClock::shared();
        let deps = RingDeps { clock: Arc::clone(&clock), registry: Registry::new() };
        // The only member leaves. By default, the ring would distrust the empty list for two minutes.
        let config = RingConfig { drop_grace: Duration::ZERO, ..RingConfig::default() };
        let ring = Ring::open_with_member_store(Arc::new(InMemoryMemberStore::new()), config, deps).await.unwrap();
        let second = Duration::from_secs(1);
        let config = ClusterConfig { is_alone: false, leaves_at_stop, commit_within: second, lease_ttl: second };
        let instance = MemberIdentity {
            id: MemberId::parse("a").unwrap(),
            incarnation: Ulid::generate(),
            roles: vec![ClusterRole::Querier],
            address: "127.0.0.1:1".to_owned(),
            zone: String::new(),
            log_url: None,
            opens_marks: false,
            storage_format: None,
            reads_format: None,
        };
        let remote = Arc::new(GrpcMemberConnector::new(PeerChannels::new(PeerConfig::default())));
        Arc::new(Cluster::new(config, instance, ClusterDeps { ring, remote, clock }))
    }

    /// Runs a process and returns its events, each with whether it was a member at that time. Also returns whether it is a member at the
    /// end.
    async fn run_events(leaves_at_stop: bool) -> (Vec<(&'static str, bool)>, bool) {
        let cluster = cluster(leaves_at_stop).await;
        let is_member = {
            let ring = cluster.ring_handle();
            let id = cluster.local_member_id().clone();
            move || ring.snapshot().get(&id).is_some()
        };
        let events = Arc::new(Mutex::new(Vec::new()));
        let note = {
            let events = Arc::clone(&events);
            let is_member = is_member.clone();
            move |what: &'static str| events.lock().push((what, is_member()))
        };
        let until_stopped = |what: &'static str| {
            let note = note.clone();
            move |stop: CancellationToken| async move {
                stop.cancelled().await;
                note(what);
            }
        };
        let mut lifecycle = ProcessLifecycle::new(SystemClock::shared());
        lifecycle.spawn_server("port", Duration::ZERO, until_stopped("port"));
        lifecycle.supervise_membership(&cluster);
        lifecycle.spawn_background_task("work", until_stopped("work"));
        let told = note.clone();
        lifecycle.add_early_shutdown_hook("news", async move { told("news") });
        let serve = async {
            note("ready");
            note("asked");
        };
        lifecycle.run(&cluster, None, serve).await.unwrap();
        let run_events = events.lock().clone();
        (run_events, is_member())
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_is_a_member_before_it_is_ready_and_stops_in_order() {
        let stays = [("ready", true), ("asked", true), ("news", true), ("port", true), ("work", true)];
        assert_eq!(run_events(false).await, (stays.to_vec(), true));
        let leaves = [("ready", true), ("asked", true), ("news", false), ("port", false), ("work", false)];
        assert_eq!(run_events(true).await, (leaves.to_vec(), false));
    }
}
