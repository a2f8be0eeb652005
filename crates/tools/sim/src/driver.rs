//! Runs one simulation: handles events in order, runs the processes that they wake, and injects the planned faults. At the end it checks
//! that no data is missing.

mod pushes;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::sync::{Arc, Once};
use std::time::Duration;

use flamelake_model::TenantId;
use http::StatusCode;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;
use tracing_subscriber::filter::dynamic_filter_fn;
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry};

use crate::clock::ProcessClock;
use crate::endpoints::{FrontEnd, ShutdownMode};
use crate::layout::Layout;
use crate::ledger::{DATA_LOSS_PREFIX, Ledger};
use crate::mistake::{Mistake, RETENTION};
use crate::plan::{Plan, TENANTS, draw};
use crate::plant::PlantedBug;
use crate::process::Process;
use crate::report::SimulationReport;
use crate::sickness::{self, HEALTH_MOVES_WORK_WITHIN, LOAD_BALANCER};
use crate::step::{AgentPush, Delete, EtcdFault, ProcessKind, Step, StoreFaultRates};
use crate::wiring::{ProcessContext, outcome_name};
use crate::world::{Event, ProcessId, World, panic_text};

/// After all faults are repaired, queries must succeed within this time.
const HEALED_WITHIN: Duration = Duration::from_secs(240);
/// How long the final check waits after a simulated operator mistake. In this time, every process reloads the catalog, and garbage
/// collection deletes all files that it considers unused. Any data loss then becomes visible.
const SWEPT_WITHIN: Duration = Duration::from_secs(200);
/// The interval between two rounds of the final check.
const CHECK_INTERVAL: Duration = Duration::from_secs(4);
/// Two phase numbers of the final check, used only after an operator mistake: wait for garbage collection, then restart all processes.
const SWEEPING: u32 = 3;
const RESTARTING: u32 = 4;
/// Maximum number of events per run. A run with more is assumed to be in an endless loop, and fails.
const EVENTS_MAX: u64 = 2_000_000;

/// Runs the simulation for one seed.
pub fn run_simulation(seed: u64, planted_bug: PlantedBug) -> SimulationReport {
    simulate(seed, planted_bug, false)
}

/// Like [`run_simulation`], but also records the trace.
pub fn run_simulation_with_trace(seed: u64, planted_bug: PlantedBug) -> SimulationReport {
    simulate(seed, planted_bug, true)
}

thread_local! {
    /// The name of the process that is running on this thread. `None` if this thread runs no simulation.
    static CURRENT: RefCell<Option<String>> = const { RefCell::new(None) };
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    /// The simulation whose trace receives the log messages of this thread.
    static TRACED: RefCell<Option<Arc<World>>> = const { RefCell::new(None) };
}

fn simulate(seed: u64, plant: PlantedBug, traced: bool) -> SimulationReport {
    watch_panics();
    if traced {
        collect_logs();
    }
    let world = World::new(seed, plant, traced);
    CURRENT.set(Some("world".to_owned()));
    let mut driver = Driver::new(Arc::clone(&world), seed);
    TRACED.set(traced.then(|| Arc::clone(&world)));
    driver.simulate();
    TRACED.set(None);
    let report = driver.end(seed);
    CURRENT.set(None);
    report
}

/// Installs a hook that records panics as failures. Without it, tokio would end the panicking task and the run would go on.
fn watch_panics() {
    static WATCH: Once = Once::new();
    WATCH.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| match CURRENT.with_borrow(Clone::clone) {
            Some(name) => {
                let place = panic.location().map(ToString::to_string).unwrap_or_default();
                let text = format!("{name} panicked at {place}: {}", panic_text(panic.payload()));
                PANICS.with_borrow_mut(|panics| panics.push(text));
            }
            None => before(panic),
        }));
    });
}

/// Adds the log messages of the processes to the trace.
///
/// The subscriber is global and permanent. `tracing` caches its interest in each call site globally, so a subscriber per run would race
/// with the runs on other threads.
fn collect_logs() {
    static COLLECT: Once = Once::new();
    COLLECT.call_once(|| {
        let wanted = |metadata: &tracing::Metadata<'_>, _: &Context<'_, Registry>| {
            *metadata.level() <= tracing::Level::DEBUG && TRACED.with_borrow(Option::is_some)
        };
        let lines = tracing_subscriber::fmt::layer().with_ansi(false).without_time().with_target(false);
        let lines = lines.with_writer(|| TraceWriter).with_filter(dynamic_filter_fn(wanted));
        // Installing fails if another subscriber already exists. Ignore that: the simulation's trace then only lacks the log messages.
        let _ = tracing_subscriber::registry().with(lines).try_init();
    });
}

struct TraceWriter;

impl Write for TraceWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let who = CURRENT.with_borrow(Clone::clone).unwrap_or_default();
        if let Some(world) = TRACED.with_borrow(Clone::clone) {
            world.note(&who, String::from_utf8_lossy(bytes).trim_end());
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

struct Driver {
    world: Arc<World>,
    processes: Vec<Process>,
    /// The most recently started process for each name in the cluster. A restarted process keeps its name.
    current: BTreeMap<String, ProcessId>,
    kinds: BTreeMap<String, ProcessKind>,
    /// The names of the processes that are not restarted until all injected faults have ended.
    kept_down: BTreeSet<String>,
    /// The restart delay of each process that is shutting down cleanly.
    restart_delays: BTreeMap<ProcessId, Duration>,
    ledger: Arc<Mutex<Ledger>>,
    final_check: FinalCheck,
    /// Whether a push or a query that begins now must succeed.
    demands_success: bool,
    events: u64,
    done: bool,
}

/// The number of queries in a round of the final check that have not succeeded yet, and the most recent error.
type PendingQueries = Arc<Mutex<(usize, Option<String>)>>;

/// The state of the final check, which runs after all faults are repaired.
#[derive(Default)]
struct FinalCheck {
    phase: u32,
    began: Duration,
    open: PendingQueries,
    has_queried: bool,
}

impl Driver {
    fn new(world: Arc<World>, seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x706c_616e);
        let Plan { steps, names } =
            if sickness::is_run_of_sickness(seed) { sickness::draw(rng) } else { draw(rng, Layout(seed)) };
        for (at, step) in steps {
            world.schedule(at, Event::Step(step));
        }
        Self {
            world,
            processes: Vec::new(),
            current: BTreeMap::new(),
            kinds: names.into_iter().collect(),
            kept_down: BTreeSet::new(),
            restart_delays: BTreeMap::new(),
            ledger: Arc::default(),
            final_check: FinalCheck::default(),
            demands_success: false,
            events: 0,
            done: false,
        }
    }

    fn simulate(&mut self) {
        while let Some(event) = self.world.next() {
            self.events += 1;
            self.handle(event);
            self.run_woken();
            for panic in PANICS.take() {
                self.world.fail(panic);
            }
            if self.events > EVENTS_MAX {
                self.world.fail(format!("more than {EVENTS_MAX} events: the run is probably in an endless loop"));
            }
            if self.done || self.world.has_failed() {
                return;
            }
        }
    }

    fn end(mut self, seed: u64) -> SimulationReport {
        for process in &mut self.processes {
            process.kill();
        }
        let took = self.world.now();
        let answered_blocks = self.world.answered_blocks();
        let stand_in_answers = self.world.stand_in_answers();
        let written = self.world.objects.lock().written;
        if written.repairs > 0 && !self.ledger.lock().has_mistake {
            self.world.fail("a catalog was repaired although the run did not damage it".to_owned());
        }
        let (failures, trace, hash, lines) = self.world.finish();
        PANICS.take();
        let ledger = self.ledger.lock();
        SimulationReport {
            seed,
            failures,
            trace,
            hash,
            lines,
            events: self.events,
            took,
            acknowledged: ledger.acknowledged,
            refused: ledger.refused,
            answered: ledger.answered,
            unanswered: ledger.unanswered,
            stand_in_answers,
            answered_blocks,
            written,
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Wake(process, wake) => {
                if wake.send(()).is_ok() {
                    self.world.wake(process);
                }
            }
            Event::Do(work) => work(&self.world),
            Event::Deliver(address, job) => self.deliver(&address, job),
            Event::Exited(process, why) => self.exited(process, &why),
            Event::Step(step) => self.step(step),
        }
    }

    fn run_woken(&mut self) {
        loop {
            let woken: Vec<ProcessId> = match self.world.take_woken() {
                None => (0..self.processes.len()).collect(),
                Some(woken) if woken.is_empty() => return,
                Some(woken) => woken.into_iter().collect(),
            };
            for process in woken {
                self.run(process);
            }
        }
    }

    fn run(&self, process: ProcessId) {
        let Some(process) = self.processes.get(process) else { return };
        CURRENT.with_borrow_mut(|current| current.get_or_insert_default().clone_from(&process.name));
        process.run_until_idle();
        CURRENT.with_borrow_mut(|current| *current = Some("world".to_owned()));
    }

    fn deliver(&mut self, address: &str, job: crate::world::Job) {
        let found = self.processes.iter().position(|process| process.address == address && process.is_alive());
        match found {
            Some(at) => {
                let process = &self.processes[at];
                process.spawn(job(process.endpoints.service()));
                self.world.wake(at);
            }
            // No process listens on this address. Drop the request, which makes the caller fail immediately.
            None => {
                drop(job);
                self.world.wake_all();
            }
        }
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Start(name, kind) => self.start(&name, kind),
            Step::Push { front, tenant, frames } => self.push(AgentPush { front, tenant, frames, retries: 0 }),
            Step::TimeOut { push } => self.time_out(push),
            Step::Query { front, tenant } => {
                if let Some((process, front)) = self.front(&front) {
                    self.query(process, front, tenant, None);
                }
            }
            Step::Flush { front } => self.flush(&front),
            Step::Delete { compactor, delete } => self.delete(&compactor, delete),
            Step::Kill { name, back_after } => self.kill(&name, back_after),
            Step::Stop { name, leaves, back_after } => self.stop(&name, leaves, back_after),
            Step::Freeze { name, time, suspended } => {
                if let Some(process) = self.alive(&name) {
                    self.freeze(process, time, suspended);
                }
            }
            Step::Thaw(process, suspended, time) => self.thaw(process, suspended, time),
            Step::StartDuplicate { name, time } => self.start_duplicate(&name, time),
            Step::Cut { a, b, time } => {
                self.world.trace("world", || format!("{a} and {b} cannot reach each other for {time:?}"));
                self.world.set_cut(&a, &b, true);
                self.world.schedule(time, Event::Step(Step::Reconnect { a, b }));
            }
            Step::Reconnect { a, b } => {
                self.world.trace("world", || format!("{a} and {b} reach each other again"));
                self.world.set_cut(&a, &b, false);
            }
            Step::SetLinkFault { name, to, fault } => {
                self.world.trace("world", || format!("the link from {name} to {to}: {fault:?}"));
                self.world.set_link_fault(&name, to, fault);
            }
            Step::DemandSuccess(demands_success) => self.demands_success = demands_success,
            Step::SetStoreFaultRates(fault_rates, time) => {
                self.world.trace("world", || format!("object store fault rates: {fault_rates:?}"));
                self.world.set_fault_rates(fault_rates);
                if !time.is_zero() {
                    self.world
                        .schedule(time, Event::Step(Step::SetStoreFaultRates(StoreFaultRates::LOW, Duration::ZERO)));
                }
            }
            Step::Etcd(fault, time) => {
                self.world.trace("world", || format!("etcd: {fault:?}"));
                self.world.inject_etcd_fault(fault);
                if fault == EtcdFault::Down {
                    self.world.schedule(time, Event::Step(Step::Etcd(EtcdFault::Up, Duration::ZERO)));
                }
            }
            Step::SetClock { name, error_ms } => {
                if let Some(process) = self.alive(&name) {
                    self.world.trace("world", || format!("the clock of {name} is wrong by {error_ms} ms"));
                    self.processes[process].clock.set_error(error_ms * 1_000_000);
                }
            }
            Step::Mistake(mistake) => self.make_mistake(mistake),
            Step::RestoreRetention => *self.world.retention.lock() = RETENTION,
            Step::PowerOff => {
                self.world.trace("world", || "the power is off".to_owned());
                for process in self.processes.iter_mut() {
                    process.kill();
                }
                self.kept_down.extend(self.kinds.keys().cloned());
                self.world.wake_all();
            }
            Step::PowerOn => {
                for name in std::mem::take(&mut self.kept_down) {
                    self.start_after(&name, self.world.latency(0, 3000));
                }
            }
            Step::Heal => self.heal(),
            Step::FinalCheck(number) => self.final_check(number),
        }
    }

    fn make_mistake(&mut self, mistake: Mistake) {
        self.world.trace("world", || format!("an operator's mistake: {mistake:?}"));
        self.ledger.lock().has_mistake = true;
        match mistake {
            Mistake::LoseCatalog { tenant, from, chance, cuts } => {
                let keys = self.world.objects.lock().catalog(tenant);
                for key in &keys[(keys.len() as f64 * from) as usize..] {
                    if self.world.draw(|rng| rng.random_bool(chance)) {
                        self.world.trace("world", || format!("{key} is lost"));
                        self.world.objects.lock().damage(key, cuts);
                    }
                }
            }
            Mistake::ShortenRetention(time) => {
                *self.world.retention.lock() = Duration::from_millis(1);
                self.world.schedule(time, Event::Step(Step::RestoreRetention));
            }
            Mistake::JumpClock { name: only, by_ms, time } => {
                let names = self.kinds.keys().filter(|name| only.as_ref().is_none_or(|only| only == *name));
                for name in names.cloned().collect::<Vec<_>>() {
                    self.step(Step::SetClock { name: name.clone(), error_ms: by_ms });
                    self.world.schedule(time, Event::Step(Step::SetClock { name, error_ms: 0 }));
                }
            }
        }
    }

    /// Returns the current process of the member `name`, if it is alive.
    fn alive(&self, name: &str) -> Option<ProcessId> {
        self.current.get(name).copied().filter(|process| self.processes[*process].is_alive())
    }

    fn start(&mut self, name: &str, kind: ProcessKind) {
        if self.alive(name).is_some() || self.kept_down.contains(name) {
            return;
        }
        let process = self.processes.len();
        let error_ns = self.world.draw(|rng| rng.random_range(-5_000_000_000..5_000_000_000));
        let clock = ProcessClock::new(&self.world, process, error_ns);
        let mut started = Process::new(name, &format!("{name}:{process}"), clock.clone());
        let (stop, stopped) = oneshot::channel();
        started.stop = Some(stop);
        let context = ProcessContext {
            world: Arc::clone(&self.world),
            process,
            name: name.to_owned(),
            address: started.address.clone(),
            clock: Arc::new(clock),
            endpoints: started.endpoints.clone(),
        };
        let world = Arc::clone(&self.world);
        self.world.trace("world", || format!("{name} starts as process {process}"));
        started.spawn(async move {
            let outcome = match kind {
                ProcessKind::Ingester => context.ingester(stopped).await,
                ProcessKind::FrontEnd => context.front(stopped).await,
                ProcessKind::Compactor => context.compactor(stopped).await,
            };
            let why = outcome.map_or_else(|error| format!("failed: {error}"), str::to_owned);
            world.schedule(Duration::ZERO, Event::Exited(process, why));
        });
        self.processes.push(started);
        self.current.insert(name.to_owned(), process);
        self.world.wake(process);
    }

    fn exited(&mut self, process: ProcessId, why: &str) {
        let name = self.processes[process].name.clone();
        self.world.trace(&name, || format!("process {process} exited: {why}"));
        self.processes[process].kill();
        self.world.wake_all();
        if self.current.get(&name) == Some(&process) {
            let after = self.restart_delays.remove(&process).unwrap_or(Duration::from_secs(1));
            self.start_after(&name, after);
        }
    }

    fn start_after(&self, name: &str, after: Duration) {
        if let Some(kind) = self.kinds.get(name) {
            self.world.schedule(after, Event::Step(Step::Start(name.to_owned(), *kind)));
        }
    }

    fn kill(&mut self, name: &str, back_after: Option<Duration>) {
        let Some(process) = self.alive(name) else { return };
        self.world.trace("world", || format!("{name} is killed, back after {back_after:?}"));
        self.processes[process].kill();
        self.world.wake_all();
        match back_after {
            Some(after) => self.start_after(name, after),
            None => drop(self.kept_down.insert(name.to_owned())),
        }
    }

    fn stop(&mut self, name: &str, leaves: bool, back_after: Option<Duration>) {
        let Some(process) = self.alive(name) else { return };
        let Some(stop) = self.processes[process].stop.take() else { return };
        self.world.trace("world", || format!("{name} is asked to {}", if leaves { "leave" } else { "stop" }));
        let _ = stop.send(if leaves { ShutdownMode::Leave } else { ShutdownMode::Pause });
        self.restart_delays.insert(process, back_after.unwrap_or(Duration::from_secs(1)));
        self.world.wake(process);
    }

    fn freeze(&mut self, process: ProcessId, time: Duration, suspended: bool) {
        let sleeper = &mut self.processes[process];
        if std::mem::replace(&mut sleeper.is_frozen, true) {
            return;
        }
        let name = sleeper.name.clone();
        self.world.trace("world", || format!("{name} is frozen for {time:?}"));
        self.world.schedule(time, Event::Step(Step::Thaw(process, suspended, time)));
    }

    fn thaw(&mut self, process: ProcessId, suspended: bool, time: Duration) {
        let sleeper = &mut self.processes[process];
        if !std::mem::take(&mut sleeper.is_frozen) || !sleeper.is_alive() {
            return;
        }
        if suspended {
            sleeper.clock.suspend(time);
        }
        let name = sleeper.name.clone();
        self.world.trace("world", || format!("{name} (process {process}) resumes"));
        self.world.wake(process);
    }

    fn start_duplicate(&mut self, name: &str, time: Duration) {
        let Some(process) = self.alive(name) else { return };
        self.freeze(process, time, false);
        self.current.remove(name);
        self.start(name, ProcessKind::Ingester);
    }

    /// Returns a function that fails the run if a push or a query fails although it must succeed.
    fn judge_failure(&self) -> impl Fn(&str) + use<> {
        let world = self.demands_success.then(|| Arc::clone(&self.world));
        move |failure| {
            if let Some(world) = &world {
                world.fail(format!("health: over {HEALTH_MOVES_WORK_WITHIN:?} after the last fault, {failure}"));
            }
        }
    }

    fn front(&self, name: &str) -> Option<(ProcessId, FrontEnd)> {
        if name == LOAD_BALANCER {
            let running = self.kinds.keys().filter_map(|name| self.front(name));
            let ready: Vec<_> = running.filter(|(_, front)| !front.cluster.is_relieved()).collect();
            if ready.is_empty() {
                self.judge_failure()("no front-end process is ready");
            }
            return self.world.draw(|rng| ready.choose(rng).cloned());
        }
        let process = self.alive(name)?;
        Some((process, self.processes[process].endpoints.front()?))
    }

    fn query(&self, process: ProcessId, front: FrontEnd, tenant: &'static str, final_check: Option<PendingQueries>) {
        let world = Arc::clone(&self.world);
        let ledger = Arc::clone(&self.ledger);
        let judge_failure = self.judge_failure();
        let seen = self.final_check.phase > 0 || world.stand_in_answers() == 0;
        let expected = ledger.lock().expected(&world, tenant, seen);
        let who = self.processes[process].name.clone();
        self.world.trace(&who, || format!("queries {tenant}, expecting at least {} frames", expected.present.len()));
        self.processes[process].spawn(async move {
            match front.query(tenant).await {
                Ok(answer) => {
                    world.trace(&who, || format!("query of {tenant} succeeded"));
                    let wrong = ledger.lock().check_answer(tenant, &expected, &answer);
                    let (missing, wrong): (Vec<_>, Vec<_>) =
                        wrong.into_iter().partition(|wrong| wrong.starts_with(DATA_LOSS_PREFIX));
                    for wrong in wrong { world.fail(wrong); }
                    match (final_check, missing.into_iter().next()) {
                        (Some(final_check), None) => final_check.lock().0 -= 1,
                        (Some(final_check), missing) => final_check.lock().1 = missing,
                        (None, _) => {}
                    }
                }
                Err((status, text)) => {
                    let text = text.replace('\n', " ");
                    world.trace(&who, || format!("query of {tenant} failed: {status} {text}"));
                    ledger.lock().unanswered += 1;
                    judge_failure(&format!("a query failed: {status} {text}"));
                    let reports_damage = status == StatusCode::OK || text.contains("#flamelakeblockdamaged");
                    let is_wrong =
                        if reports_damage { !ledger.lock().has_mistake } else { status == StatusCode::INTERNAL_SERVER_ERROR };
                    if is_wrong {
                        world.fail(format!("a query returned a partial answer or an internal error, which must not happen: {status} {text}"));
                    }
                    if let Some(final_check) = final_check {
                        final_check.lock().1 = Some(format!("{status} {text}"));
                    }
                }
            }
        });
        self.world.wake(process);
    }

    fn flush(&self, front: &str) {
        let Some((process, front)) = self.front(front) else { return };
        let world = Arc::clone(&self.world);
        let who = self.processes[process].name.clone();
        self.processes[process].spawn(async move {
            let members = front.admin.all_ingesters();
            let flushed = futures::future::join_all(members.iter().map(|member| member.api.flush(None))).await;
            let outcome: Result<(), _> = flushed.into_iter().collect();
            world.trace(&who, || format!("flush of all: {}", outcome_name(&outcome)));
        });
        self.world.wake(process);
    }

    fn delete(&self, name: &str, delete: Delete) {
        let Some(process) = self.alive(name) else { return };
        let Some(compactor) = self.processes[process].endpoints.compactor() else { return };
        self.world.trace(name, || format!("receives {delete:?}"));
        let tenant = TenantId::parse(delete.tenant).expect("the simulated tenant names are valid");
        let request = delete.request(Layout(self.world.seed()));
        self.ledger.lock().record_delete(delete);
        // Ignore the response, which can be lost. The checks read the delete's progress from the object store instead.
        self.processes[process].spawn(async move { drop(compactor.create_delete_request(&tenant, &request).await) });
        self.world.wake(process);
    }

    fn heal(&mut self) {
        self.world.trace("world", || "all faults are repaired".to_owned());
        self.world.set_fault_rates(StoreFaultRates::NONE);
        self.world.heal_links();
        self.world.inject_etcd_fault(EtcdFault::Up);
        for process in 0..self.processes.len() {
            if self.processes[process].is_frozen {
                self.thaw(process, false, Duration::ZERO);
            }
        }
        let mut kept_down = std::mem::take(&mut self.kept_down);
        // A killed ingester may stay down permanently. That tests that the other ingesters recover its write-ahead log.
        let living = |driver: &Self| {
            driver
                .kinds
                .iter()
                .filter(|(name, kind)| **kind == ProcessKind::Ingester && driver.alive(name).is_some())
                .count()
        };
        if living(self) > 0 && self.world.draw(|rng| rng.random_bool(0.5)) {
            self.kept_down = kept_down
                .iter()
                .filter(|name| self.kinds.get(*name) == Some(&ProcessKind::Ingester))
                .cloned()
                .collect();
            kept_down.retain(|name| !self.kept_down.contains(name));
        }
        for name in kept_down {
            self.start_after(&name, Duration::from_millis(100));
        }
        self.final_check.began = self.world.now();
        self.world.schedule(CHECK_INTERVAL, Event::Step(Step::FinalCheck(0)));
    }

    /// Runs one round of the final check, which queries every front-end process for every tenant until all queries succeed.
    ///
    /// The check is repeated after a flush and compactions, and again after a restart of all ingesters.
    fn final_check(&mut self, number: u32) {
        if self.final_check.has_queried {
            let (open, error) = self.final_check.open.lock().clone();
            if open == 0
                && self.final_check.phase == SWEEPING
                && self.world.now() < self.final_check.began + SWEPT_WITHIN
            {
                self.final_check.has_queried = false;
                return self.world.schedule(
                    self.final_check.began + SWEPT_WITHIN - self.world.now(),
                    Event::Step(Step::FinalCheck(number)),
                );
            } else if open == 0 {
                self.next_phase();
            } else if self.world.now()
                > self.final_check.began
                    + HEALED_WITHIN
                    + if self.final_check.phase >= 2 { SWEPT_WITHIN } else { Duration::ZERO }
            {
                let error = error.unwrap_or_else(|| "no query returned a response".to_owned());
                self.world.fail(format!(
                    "all faults were repaired {HEALED_WITHIN:?} ago, but queries still fail or miss data: {error}"
                ));
                return;
            }
        }
        if self.done {
            return;
        }
        let fronts: Vec<_> = self.kinds.keys().filter_map(|name| self.front(name)).collect();
        let names = self.kinds.values().filter(|kind| **kind == ProcessKind::FrontEnd).count();
        // To detect deleted profiles that reappear, phase 2 (after the ingesters restart) repeats its queries until all deletes are done.
        let unfinished = self.ledger.lock().unfinished_delete(&self.world).filter(|_| self.final_check.phase == 2);
        let why = unfinished.map(|delete| format!("{delete:?} has no receipt"));
        let is_slow = self.final_check.phase == 1 || why.is_some();
        self.final_check.open = Arc::new(Mutex::new((names * TENANTS.len() + usize::from(why.is_some()), why)));
        self.final_check.has_queried = true;
        for (process, front) in fronts {
            for tenant in TENANTS {
                self.query(process, front.clone(), tenant, Some(Arc::clone(&self.final_check.open)));
            }
        }
        let pause = if is_slow { Duration::from_secs(20) } else { CHECK_INTERVAL };
        self.world.schedule(pause, Event::Step(Step::FinalCheck(number + 1)));
    }

    fn next_phase(&mut self) {
        self.final_check.phase += 1;
        self.final_check.began = self.world.now();
        self.world.trace("world", || {
            format!("all queries returned the expected frames; starting phase {}", self.final_check.phase)
        });
        match self.final_check.phase {
            1 => self.flush("f0"),
            2 => {
                let ingesters: Vec<String> = self
                    .kinds
                    .iter()
                    .filter(|(_, kind)| **kind == ProcessKind::Ingester)
                    .map(|(name, _)| name.clone())
                    .collect();
                for name in ingesters {
                    self.kill(&name, Some(Duration::from_secs(1)));
                }
            }
            SWEEPING if self.ledger.lock().has_mistake => {}
            // Restart every process, so that cached state cannot hide a loss of data.
            RESTARTING => {
                for name in self.kinds.keys().cloned().collect::<Vec<_>>() {
                    self.kill(&name, Some(Duration::from_secs(1)));
                }
            }
            _ => self.done = true,
        }
    }
}
