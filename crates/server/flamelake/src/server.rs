//! The lifecycle of the server: start in order, serve, and stop in reverse order.

use std::sync::Arc;

use anyhow::Context as _;
use flamelake_auth::AccessGuard;
use flamelake_cluster::{Cluster, ProcessLifecycle};
use flamelake_config::{ConfigOutputMode, ConfiguredValues, render_config_as_yaml};
use flamelake_object_storage::Bucket;
use flamelake_rpc::ServiceHealth;
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::{Readiness, inject_task_panic, listen_for_sigterm_or_sigint};
use flamelake_telemetry::{Exemplars, TelemetryGuard};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::admin::{self, ConfigTexts, StatusState};
use crate::banner::print_banner;
use crate::config::ServerSettings;
use crate::contribution::Contribution;
use crate::ingester_routes::{self, IngesterControl};
use crate::ports::Ports;
use crate::process::Process;
use crate::reload::Reloader;
use crate::single::Ownership;
use crate::target::Roles;
use crate::tls::Tls;
use crate::wiring::{self, BuiltRoles};
use crate::{
    allocator, arbiter, certificates, check, cluster_secret, disks, guard, listen_addresses, membership, memory,
    private_folders, self_profiling,
};

/// The conditions that a process can be waiting for, as `/ready` names them.
const RING: &str = "ring (etcd)";
const SECRET: &str = "the cluster's secret in the bucket";
const REPLAY: &str = "replay of older logs";
const BUCKET: &str = "the bucket, which another server has taken over";
const START: &str = "start";
const HEALTH: &str = "health (healthier members do its work, and /ring says why)";

/// Runs until SIGTERM or SIGINT. `flamelake_cluster::ProcessLifecycle` defines the order in which the parts stop.
pub(crate) async fn run(given: ServerSettings, values: &ConfiguredValues) -> anyhow::Result<()> {
    let mut settings = given.clone();
    memory::derive(&mut settings, values);
    crate::retention_size::derive(&mut settings, values);
    listen_addresses::derive(&mut settings, values);
    let roles = Roles::parse(&settings.target, settings.has_peers())?;
    let _telemetry = start_telemetry(&settings)?;
    for warning in check::check_settings(&given, values)? {
        warn!("{warning}");
    }
    crate::open_files::raise_limit();
    flamelake_runtime::system::warn_of_unreported_system_values();
    let clock = SystemClock::shared();
    let registry = flamelake_telemetry::new_registry();
    let started = clock.monotonic();
    let process = Process { tls: Tls::open(&settings)?, settings, roles, clock, registry };
    let Process { settings, clock, registry, .. } = &process;
    let state = State::new();
    state.readiness.set_condition(SECRET, !settings.has_peers());
    let mut lifecycle = ProcessLifecycle::new(Arc::clone(clock));
    let tuning = allocator::follow_memory_use(settings.memory_limit.0, Arc::clone(clock));
    lifecycle.spawn_background_task("allocator", |stop| async move {
        stop.run_until_cancelled(tuning).await;
    });

    // 1. Open the ports, which report the progress of the startup.
    let admin = StatusState {
        readiness: Arc::clone(&state.readiness),
        registry: registry.clone(),
        exemplars: Exemplars::default(),
        ingester: None,
        config: Arc::new(config_texts(&given, settings, values)),
    };
    let ports = Ports::open(&mut lifecycle, &process, &admin, values).await?;
    let listening = ports.listening.clone();
    private_folders::restrict(settings);

    // 2. Read the ring, and check that it belongs to the cluster of this storage.
    let ring = lifecycle.run_startup_step(membership::open_ring(&process)).await??;
    state.readiness.set_condition(RING, true);
    let bucket = arbiter::open_bucket(settings, clock, registry)?;
    let secret = lifecycle.run_startup_step(Box::pin(cluster_secret::adopt(&process, &bucket, &ring))).await??;
    state.readiness.set_condition(SECRET, true);
    let cluster = Arc::new(membership::create(&process, ring)?);
    lifecycle.supervise_membership(&cluster);

    // 3. Build the roles. An ingester replays its older logs now.
    let built = Box::pin(wiring::build(&process, &cluster, bucket.clone()));
    let system = lifecycle.run_startup_step(built).await?.context("start")?;
    let ingester = system.ingester.clone();
    let ownership = system.ownership.clone();
    state.readiness.set_condition(REPLAY, true);

    // 4. Serve the routes of all parts, and start their tasks.
    let admin = StatusState { ingester: ingester.clone().map(|ingester| ingester as _), ..admin };
    let (guard, mut parts) = parts(&process, &cluster, &bucket, &admin, system)?;
    let tasks = std::mem::take(&mut parts.tasks);
    ports.serve(&process, guard, &state.health, &admin, parts)?;
    for begin in tasks.into_iter().chain(secret.tasks) {
        begin(&mut lifecycle);
    }
    state.report_shutdown(&mut lifecycle);
    state.follow_health(&cluster, &mut lifecycle);
    if let Some(ownership) = &ownership {
        state.watch_ownership(ownership, &mut lifecycle);
    }

    // 5. Join the ring, and accept pushes until the process is told to stop.
    let stopping = CancellationToken::new();
    let serve = async {
        match listen_for_sigterm_or_sigint() {
            Ok(signal) => {
                state.set_ready(true);
                print_banner(settings, &listening, clock.monotonic().saturating_sub(started));
                wait_for_stop(&cluster, signal).await;
            }
            Err(error) => warn!(%error, "stopping, because signals cannot be received"),
        }
        stopping.cancel();
        state.set_ready(false);
    };
    tokio::select! {
        stopped = lifecycle.run(&cluster, ingester.as_ref(), serve) => stopped?,
        signal = wait_for_second_signal(&stopping) => warn!(signal = signal?, "stopping at once after the second signal: the next start replays the write-ahead log"),
    }
    if let Some(ownership) = ownership.filter(|_| ingester.is_some_and(|ingester| ingester.is_wal_deleted())) {
        ownership.release_disks().await;
    }
    info!("stopped");
    Ok(())
}

/// Collects the routes and tasks of all parts of the process. `wiring::build` has already combined those of the roles.
fn parts(
    process: &Process,
    cluster: &Arc<Cluster>,
    bucket: &Bucket,
    admin: &StatusState,
    system: BuiltRoles,
) -> anyhow::Result<(AccessGuard, Contribution)> {
    let Process { settings, tls, clock, registry, .. } = process;
    disks::register(settings, registry);
    certificates::register(settings, tls, registry);
    let mut reloader = Reloader::new(registry);
    reloader.watch_limits(&system.limits);
    reloader.watch_tls(tls);
    let is_remote = !matches!(settings.storage.backend.as_str(), "filesystem" | "in-memory");
    if is_remote {
        reloader.watch_bucket(bucket);
    }
    let mut bucket_health = Contribution::default();
    // A single server on its own disk has nothing to gain from tests.
    if is_remote || settings.has_peers() {
        cluster.health().add_checks(bucket.health_checks());
        let bucket = bucket.clone();
        let tests_when_idle = settings.has_peers();
        let watch = async move { bucket.watch_health(tests_when_idle).await };
        bucket_health = bucket_health.with_finite_task("health of the bucket", watch);
    }
    let (guard, sign_on) = guard::open(process, &system, &mut reloader)?;
    let control = IngesterControl::new(cluster, system.ingester.as_ref(), &admin.readiness);
    let parts = [
        system.contribution,
        sign_on,
        bucket_health,
        admin::contribution(admin.clone()),
        ingester_routes::contribution(control),
        self_profiling::contribution(process, cluster.local_member_id().to_string())?,
        reloader.contribution(Arc::clone(clock)),
    ];
    Ok((guard, parts.into_iter().collect()))
}

/// Starts server logs and traces, which run until the guard is dropped. Also arms the panic that a test may have requested with
/// `testing.panic`.
fn start_telemetry(settings: &ServerSettings) -> anyhow::Result<TelemetryGuard> {
    let about =
        [("service.instance.id", settings.ring.instance_id.as_str()), ("flamelake.target", settings.target.as_str())];
    let telemetry = flamelake_telemetry::init_logs_and_traces(&settings.telemetry, &about)?;
    if !settings.testing_panic.is_empty() {
        inject_task_panic(&settings.testing_panic);
    }
    Ok(telemetry)
}

/// The status that the process reports at `/ready` and through `grpc.health.v1`.
struct State {
    readiness: Arc<Readiness>,
    health: ServiceHealth,
}

impl State {
    fn new() -> Self {
        let readiness = Arc::new(Readiness::default());
        for step in [RING, REPLAY, START] {
            readiness.set_condition(step, false);
        }
        Self { readiness, health: ServiceHealth::new() }
    }

    fn set_ready(&self, is_ready: bool) {
        self.readiness.set_condition(START, is_ready);
        self.health.set_serving("", is_ready);
    }

    /// Reports the process as not ready while it is sick and healthier members do its work.
    fn follow_health(&self, cluster: &Arc<Cluster>, lifecycle: &mut ProcessLifecycle) {
        let cluster = Arc::clone(cluster);
        let readiness = Arc::clone(&self.readiness);
        let health = self.health.clone();
        lifecycle.spawn_background_task("readiness", |stop| async move {
            let mut is_relieved = false;
            while stop.run_until_cancelled(cluster.wait_until_relieved_is(!is_relieved)).await.is_some() {
                is_relieved = !is_relieved;
                readiness.set_condition(HEALTH, !is_relieved);
                health.set_serving("", readiness.check_all_conditions().is_ok());
            }
        });
    }

    /// Marks a single server as not ready once another one has replaced it, so that load balancers stop sending it requests.
    fn watch_ownership(&self, ownership: &Arc<Ownership>, lifecycle: &mut ProcessLifecycle) {
        let ownership = Arc::clone(ownership);
        let readiness = Arc::clone(&self.readiness);
        let health = self.health.clone();
        lifecycle.spawn_background_task("ownership", |stop| async move {
            if stop.run_until_cancelled(ownership.until_replaced()).await.is_some() {
                readiness.set_condition(BUCKET, false);
                health.set_serving("", false);
                stop.cancelled().await;
            }
        });
    }

    /// Reports the process as not ready when it stops, even if it stops because one of its parts failed.
    fn report_shutdown(&self, lifecycle: &mut ProcessLifecycle) {
        let state = Self { readiness: Arc::clone(&self.readiness), health: self.health.clone() };
        lifecycle.add_early_shutdown_hook("readiness", async move {
            state.set_ready(false);
            state.health.end_watch_streams();
        });
    }
}

fn config_texts(given: &ServerSettings, settings: &ServerSettings, values: &ConfiguredValues) -> ConfigTexts {
    ConfigTexts {
        all: render_config_as_yaml(settings, values, ConfigOutputMode::All),
        diff: render_config_as_yaml(given, values, ConfigOutputMode::Diff),
        defaults: render_config_as_yaml(settings, values, ConfigOutputMode::Defaults),
    }
}

async fn wait_for_stop(cluster: &Cluster, signal: impl Future<Output = &'static str>) {
    let signal = tokio::select! {
        signal = signal => signal,
        () = cluster.wait_for_id_takeover() => "another process uses the same ring.instance-id",
    };
    info!(signal, "stopping");
}

async fn wait_for_second_signal(stopping: &CancellationToken) -> std::io::Result<&'static str> {
    stopping.cancelled().await;
    Ok(listen_for_sigterm_or_sigint()?.await)
}
