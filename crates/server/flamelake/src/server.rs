//! The life of the server: start in order, serve, stop in reverse order.

use std::sync::Arc;

use anyhow::Context as _;
use flamelake_auth::Guard;
use flamelake_cluster::{Cluster, Life};
use flamelake_config::{Show, Values, show};
use flamelake_rpc::Health;
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::{Readiness, doom_task, stop_signal};
use flamelake_telemetry::{Exemplars, TelemetryGuard};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::admin::{self, Admin, ConfigTexts};
use crate::certificates;
use crate::check;
use crate::config::ServerSettings;
use crate::contribution::Contribution;
use crate::disks;
use crate::greeting::greet;
use crate::guard;
use crate::ingester_routes::{self, IngesterPlace};
use crate::membership;
use crate::memory;
use crate::ports::Ports;
use crate::private_folders;
use crate::process::Process;
use crate::query_budget;
use crate::reload::Reloader;
use crate::self_profiling;
use crate::single::Tenure;
use crate::target::Roles;
use crate::tls::Tls;
use crate::wiring::{self, System};

/// What a process that is not ready waits for, as `/ready` names it.
const RING: &str = "ring (etcd)";
const REPLAY: &str = "replay of older logs";
const BUCKET: &str = "the bucket, which another server has taken over";
const START: &str = "start";

/// Runs until SIGTERM or SIGINT. `flamelake_cluster::Life` tells in which order all of this stops.
pub(crate) async fn run(given: ServerSettings, values: &Values) -> anyhow::Result<()> {
    let mut settings = given.clone();
    memory::derive(&mut settings, values);
    let roles = Roles::parse(&settings.target, settings.has_peers())?;
    let _telemetry = start_telemetry(&settings)?;
    for warning in check::settings(&given, values)? {
        warn!("{warning}");
    }
    let (clock, registry) = (SystemClock::shared(), flamelake_telemetry::new_registry()?);
    let started = clock.monotonic();
    let process = Process { tls: Tls::open(&settings)?, settings, roles, clock, registry };
    let Process { settings, clock, registry, .. } = &process;
    query_budget::install(&process)?;
    let state = State::new();
    let mut life = Life::new(Arc::clone(clock));

    // 1. The ports open, and tell how the start goes.
    let admin = Admin {
        readiness: Arc::clone(&state.readiness),
        registry: registry.clone(),
        exemplars: Exemplars::default(),
        ingester: None,
        config: Arc::new(config_texts(&given, settings, values)),
    };
    let ports = Ports::open(&mut life, &process, &admin, values).await?;
    let listening = ports.listening.clone();
    private_folders::close(settings);

    // 2. The ring is read.
    let cluster = Arc::new(life.unless_failed(membership::open(&process)).await??);
    life.ring(&cluster);
    state.readiness.set(RING, true);

    // 3. The roles are built. An ingester reads its older logs now.
    let built = Box::pin(wiring::build(&process, &cluster));
    let system = life.unless_failed(built).await?.context("start")?;
    let (ingester, tenure) = (system.ingester.clone(), system.tenure.clone());
    state.readiness.set(REPLAY, true);

    // 4. The ports serve what every part contributes, and the tasks begin.
    let admin = Admin { ingester: ingester.clone().map(|ingester| ingester as _), ..admin };
    let (guard, mut parts) = parts(&process, &cluster, &admin, system)?;
    let tasks = std::mem::take(&mut parts.tasks);
    ports.serve(&mut life, settings, guard, &state.health, &admin, parts)?;
    tasks.into_iter().for_each(|begin| begin(&mut life));
    state.tell_the_end(&mut life);
    if let Some(tenure) = &tenure {
        state.follow(tenure, &mut life);
    }

    // 5. The process joins the ring, and takes pushes until it is asked to stop.
    let ready = || {
        state.set_ready(true);
        greet(settings, &listening, clock.monotonic().saturating_sub(started));
    };
    let stopping = CancellationToken::new();
    let asked = async {
        asked_to_stop(&cluster).await;
        stopping.cancel();
        state.set_ready(false);
    };
    tokio::select! {
        stopped = life.run(&cluster, ingester.as_ref(), ready, asked) => stopped?,
        signal = asked_again(&stopping) => warn!(signal = signal?, "stopping at once after the second signal: the next start reads the log"),
    }
    if let Some(tenure) = tenure.filter(|_| ingester.is_some_and(|ingester| ingester.has_left_nothing())) {
        tenure.release_disks().await;
    }
    info!("stopped");
    Ok(())
}

/// Everything that this process serves and does, one line for each part; the roles are put together in `wiring::build`.
fn parts(
    process: &Process,
    cluster: &Arc<Cluster>,
    admin: &Admin,
    system: System,
) -> anyhow::Result<(Guard, Contribution)> {
    let Process { settings, tls, clock, registry, .. } = process;
    disks::register(settings, registry)?;
    certificates::register(settings, tls, registry)?;
    let mut reloader = Reloader::new(registry)?;
    reloader.limits(&system.limits);
    reloader.tls(tls);
    let (guard, sign_on) = guard::open(process, &mut reloader)?;
    let place = IngesterPlace::new(cluster, system.ingester.as_ref(), &admin.readiness);
    let parts = [
        system.contribution,
        sign_on,
        admin::contribution(admin.clone()),
        ingester_routes::contribution(place),
        self_profiling::contribution(process, cluster.own_id().to_string())?,
        reloader.contribution(Arc::clone(clock)),
    ];
    Ok((guard, parts.into_iter().collect()))
}

/// Logs and traces, until the guard is dropped. Then a test may doom a task.
fn start_telemetry(settings: &ServerSettings) -> anyhow::Result<TelemetryGuard> {
    let about =
        [("service.instance.id", settings.ring.instance_id.as_str()), ("flamelake.target", settings.target.as_str())];
    let telemetry = flamelake_telemetry::init(&settings.telemetry, &about)?;
    if !settings.testing_panic.is_empty() {
        doom_task(&settings.testing_panic);
    }
    Ok(telemetry)
}

/// What the process tells of itself, at `/ready` and as `grpc.health.v1`.
struct State {
    readiness: Arc<Readiness>,
    health: Health,
}

impl State {
    fn new() -> Self {
        let readiness = Arc::new(Readiness::default());
        for step in [RING, REPLAY, START] {
            readiness.set(step, false);
        }
        Self { readiness, health: Health::new() }
    }

    fn set_ready(&self, is_ready: bool) {
        self.readiness.set(START, is_ready);
        self.health.set("", is_ready);
    }

    /// A single server that another one has replaced is not ready any more, so that no load balancer sends it requests.
    fn follow(&self, tenure: &Arc<Tenure>, life: &mut Life) {
        let (tenure, readiness, health) = (Arc::clone(tenure), Arc::clone(&self.readiness), self.health.clone());
        life.background("tenure", |stop| async move {
            if stop.run_until_cancelled(tenure.until_replaced()).await.is_some() {
                readiness.set(BUCKET, false);
                health.set("", false);
                stop.cancelled().await;
            }
        });
    }

    /// Also if a part fails, whoever asks hears that this process goes.
    fn tell_the_end(&self, life: &mut Life) {
        let state = Self { readiness: Arc::clone(&self.readiness), health: self.health.clone() };
        life.tell("readiness", async move {
            state.set_ready(false);
            state.health.end();
        });
    }
}

fn config_texts(given: &ServerSettings, settings: &ServerSettings, values: &Values) -> ConfigTexts {
    ConfigTexts {
        all: show(settings, values, Show::All),
        diff: show(given, values, Show::Diff),
        defaults: show(settings, values, Show::Defaults),
    }
}

async fn asked_to_stop(cluster: &Cluster) {
    let signal = tokio::select! {
        signal = stop_signal() => signal.unwrap_or("signals cannot be received"),
        () = cluster.superseded() => "another process has this one's ring.instance-id",
    };
    info!(signal, "stopping");
}

async fn asked_again(stopping: &CancellationToken) -> std::io::Result<&'static str> {
    stopping.cancelled().await;
    stop_signal().await
}
