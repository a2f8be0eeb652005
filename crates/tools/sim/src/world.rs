//! The state that all processes share: the true time, the event queue, the random number generator, the network links and the trace.

pub(crate) mod etcd;
pub(crate) mod store;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;

use self::etcd::Etcd;
use self::store::Objects;
use crate::endpoints::PeerApis;
use crate::mistake::RETENTION;
use crate::plant::PlantedBug;
use crate::step::{LinkFault, Step, StoreFaultRates};

/// The start time of every simulation, 2026-11-22T15:00:00Z.
pub(crate) const EPOCH_NS: i64 = 1_795_359_600_000_000_000;

/// Identifies one run of a simulated server. A restart gets a new id, and ids are never reused.
pub(crate) type ProcessId = usize;

/// The name of the object store as an endpoint of network links.
pub(crate) const STORE: &str = "store";
/// The name of etcd as an endpoint of network links.
pub(crate) const ETCD: &str = "etcd";

/// A request that the receiving process runs as a task.
pub(crate) type Job = Box<dyn FnOnce(PeerApis) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send>;

/// An action outside of all processes. It runs even if the process that caused it has died.
pub(crate) type WorldAction = Box<dyn FnOnce(&Arc<World>) + Send>;

/// An entry of the event queue.
pub(crate) enum Event {
    /// A sleep in a process has elapsed.
    Wake(ProcessId, oneshot::Sender<()>),
    /// An action runs outside of all processes.
    Do(WorldAction),
    /// A request arrives at an address, on which a process may be listening.
    Deliver(String, Job),
    /// It is time to run one of the actions that were planned for this simulation run.
    Step(Step),
    /// A process has exited, for the given reason.
    Exited(ProcessId, String),
}

/// The environment of one simulation run.
pub(crate) struct World {
    state: Mutex<State>,
    pub(crate) objects: Mutex<Objects>,
    pub(crate) etcd: Mutex<Etcd>,
    pub(crate) plant: PlantedBug,
    /// How long the profiles of every tenant are kept, as the limits file currently specifies.
    pub(crate) retention: Mutex<Duration>,
    seed: u64,
    stand_in_answers: AtomicU64,
    answered_blocks: AtomicU64,
}

struct State {
    now: Duration,
    count: u64,
    events: BTreeMap<(Duration, u64), Event>,
    rng: StdRng,
    cut: BTreeSet<(String, String)>,
    link_faults: BTreeMap<(String, String), LinkFault>,
    fault_rates: StoreFaultRates,
    /// The processes that may have tasks ready to run.
    woken: BTreeSet<ProcessId>,
    all_woken: bool,
    trace: Trace,
    failures: Vec<String>,
}

/// The log of the events of a simulation run. A hash of its lines is always computed, but the lines themselves are kept only if tracing is
/// enabled.
#[derive(Default)]
struct Trace {
    lines: Option<Vec<String>>,
    hash: u64,
    count: u64,
}

impl World {
    pub(crate) fn new(seed: u64, plant: PlantedBug, traced: bool) -> Arc<Self> {
        let state = State {
            now: Duration::ZERO,
            count: 0,
            events: BTreeMap::new(),
            rng: StdRng::seed_from_u64(seed),
            cut: BTreeSet::new(),
            link_faults: BTreeMap::new(),
            fault_rates: StoreFaultRates::LOW,
            woken: BTreeSet::new(),
            all_woken: false,
            trace: Trace { lines: traced.then(Vec::new), ..Trace::default() },
            failures: Vec::new(),
        };
        let objects = Mutex::default();
        let etcd = Mutex::default();
        Arc::new(Self {
            state: Mutex::new(state),
            objects,
            etcd,
            plant,
            retention: Mutex::new(RETENTION),
            seed,
            stand_in_answers: AtomicU64::new(0),
            answered_blocks: AtomicU64::new(0),
        })
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// Records that the ingester `who` has answered a query in place of the unreachable ingester `missing`.
    pub(crate) fn record_stand_in_answer(&self, who: &str, missing: &str) {
        self.trace(who, || format!("has answered for {missing}"));
        self.stand_in_answers.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how often an ingester has answered a query in place of an unreachable one.
    pub(crate) fn stand_in_answers(&self) -> u64 {
        self.stand_in_answers.load(Ordering::Relaxed)
    }

    pub(crate) fn record_answered_blocks(&self, count: usize) {
        self.answered_blocks.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns how often an ingester has answered for a block from its memory.
    pub(crate) fn answered_blocks(&self) -> u64 {
        self.answered_blocks.load(Ordering::Relaxed)
    }

    /// Returns the simulated time since the start of the run, independent of the clock of any process.
    pub(crate) fn now(&self) -> Duration {
        self.state.lock().now
    }

    /// Returns the simulated Unix time in milliseconds, independent of the clock of any process. The object store uses it as its clock.
    pub(crate) fn unix_ms(&self) -> i64 {
        EPOCH_NS / 1_000_000 + i64::try_from(self.now().as_millis()).unwrap_or(i64::MAX)
    }

    pub(crate) fn schedule(&self, after: Duration, event: Event) {
        let mut state = self.state.lock();
        let at = (state.now + after, state.count);
        state.count += 1;
        state.events.insert(at, event);
    }

    /// Removes the next event from the queue and advances the time to it.
    pub(crate) fn next(&self) -> Option<Event> {
        let mut state = self.state.lock();
        let ((at, _), event) = state.events.pop_first()?;
        state.now = at;
        Some(event)
    }

    /// Runs `draw` with the simulation's random number generator. Changing the order of these calls changes the run of every seed.
    pub(crate) fn draw<T>(&self, draw: impl FnOnce(&mut StdRng) -> T) -> T {
        draw(&mut self.state.lock().rng)
    }

    /// Returns a random duration between the two bounds, skewed towards the lower one.
    pub(crate) fn latency(&self, from_ms: u64, to_ms: u64) -> Duration {
        let a = self.draw(|rng| rng.random_range(0.0..1.0_f64));
        let b = self.draw(|rng| rng.random_range(0.0..1.0_f64));
        Duration::from_millis(from_ms) + Duration::from_millis(to_ms - from_ms).mul_f64(a * b)
    }

    /// Marks a process as possibly having tasks ready to run.
    pub(crate) fn wake(&self, process: ProcessId) {
        self.state.lock().woken.insert(process);
    }

    /// Marks all processes as possibly having tasks ready to run.
    pub(crate) fn wake_all(&self) {
        self.state.lock().all_woken = true;
    }

    /// Returns the processes that were woken since the last call, and so may have tasks ready to run. `None` means all processes.
    pub(crate) fn take_woken(&self) -> Option<BTreeSet<ProcessId>> {
        let mut state = self.state.lock();
        let woken = std::mem::take(&mut state.woken);
        if std::mem::take(&mut state.all_woken) { None } else { Some(woken) }
    }

    /// Sends a request from a process to the object store or etcd.
    ///
    /// The request arrives after `request_delay`, and `work` then executes it, even if the process has died. The result reaches the process
    /// after a further `response_delay`. If that is `None`, the response is lost.
    pub(crate) fn send_request<T: Send + 'static>(
        self: &Arc<Self>,
        process: ProcessId,
        request_delay: Duration,
        response_delay: Option<Duration>,
        work: impl FnOnce(&Arc<Self>) -> T + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>> {
        let (reply, outcome) = oneshot::channel();
        let send_request = move |world: &Arc<Self>| {
            let result = work(world);
            let Some(response_delay) = response_delay else { return };
            let answer = move |world: &Arc<Self>| {
                if reply.send(result).is_ok() {
                    world.wake(process);
                }
            };
            world.schedule(response_delay, Event::Do(Box::new(answer)));
        };
        self.schedule(request_delay, Event::Do(Box::new(send_request)));
        Box::pin(async move {
            match outcome.await {
                Ok(result) => result,
                Err(_) => std::future::pending().await,
            }
        })
    }

    /// Returns true unless the link between `a` and `b` is cut.
    pub(crate) fn can_reach(&self, a: &str, b: &str) -> bool {
        let is_broken = matches!(self.link_fault(a, b), Some(LinkFault::Fails | LinkFault::Hangs));
        !is_broken && !self.state.lock().cut.contains(&link(a, b))
    }

    pub(crate) fn link_fault(&self, a: &str, b: &str) -> Option<LinkFault> {
        self.state.lock().link_faults.get(&link(a, b)).copied()
    }

    /// Returns the time that a slow link adds to a request.
    pub(crate) fn link_delay(&self, a: &str, b: &str) -> Duration {
        self.link_fault(a, b).map_or(Duration::ZERO, LinkFault::delay)
    }

    pub(crate) fn set_link_fault(&self, a: &str, b: &str, fault: Option<LinkFault>) {
        let faults = &mut self.state.lock().link_faults;
        faults.remove(&link(a, b));
        faults.extend(fault.map(|fault| (link(a, b), fault)));
    }

    pub(crate) fn set_cut(&self, a: &str, b: &str, is_cut: bool) {
        let cut = &mut self.state.lock().cut;
        if is_cut {
            cut.insert(link(a, b));
        } else {
            cut.remove(&link(a, b));
        }
    }

    pub(crate) fn heal_links(&self) {
        self.state.lock().cut.clear();
        self.state.lock().link_faults.clear();
    }

    pub(crate) fn fault_rates(&self) -> StoreFaultRates {
        self.state.lock().fault_rates
    }

    pub(crate) fn set_fault_rates(&self, fault_rates: StoreFaultRates) {
        self.state.lock().fault_rates = fault_rates;
    }

    /// Adds a line to the trace and to its hash.
    pub(crate) fn trace(&self, who: &str, what: impl FnOnce() -> String) {
        let mut state = self.state.lock();
        let now = state.now;
        let trace = &mut state.trace;
        let mut line = format!("{:>11.6} {who:<6} ", now.as_secs_f64());
        // Writing to a `String` cannot fail.
        let _ = write!(line, "{}", what());
        for byte in line.bytes() {
            trace.hash = (trace.hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        trace.count += 1;
        if let Some(lines) = &mut trace.lines {
            lines.push(line);
        }
    }

    /// Adds a log message of a process to the trace. It does not affect the hash.
    pub(crate) fn note(&self, who: &str, text: &str) {
        let mut state = self.state.lock();
        let now = state.now;
        if let Some(lines) = &mut state.trace.lines {
            lines.push(format!("{:>11.6} {who:<6} | {text}", now.as_secs_f64()));
        }
    }

    /// Records a violated guarantee, which fails the run.
    pub(crate) fn fail(&self, what: String) {
        self.trace("!!!", || what.clone());
        self.state.lock().failures.push(what);
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.state.lock().failures.is_empty()
    }

    /// Ends the run. Returns the failures, the lines of the trace, the hash of the trace and the number of hashed lines.
    pub(crate) fn finish(&self) -> (Vec<String>, Vec<String>, u64, u64) {
        let mut state = self.state.lock();
        let failures = std::mem::take(&mut state.failures);
        let lines = state.trace.lines.take();
        // Pending events hold references to the world. Drop them to break the cycle.
        let events = std::mem::take(&mut state.events);
        let hash = state.trace.hash;
        let count = state.trace.count;
        drop(state);
        drop(events);
        (failures, lines.unwrap_or_default(), hash, count)
    }
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("World")
    }
}

fn link(a: &str, b: &str) -> (String, String) {
    if a < b { (a.to_owned(), b.to_owned()) } else { (b.to_owned(), a.to_owned()) }
}

/// Extracts the message from the payload of a panic.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "the panic has no message".to_owned())
}
