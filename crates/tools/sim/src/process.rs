//! A simulated process: a separate tokio runtime that the driver runs until all its tasks are waiting.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::clock::ProcessClock;
use crate::endpoints::{Endpoints, ShutdownMode};

/// One run of a simulated server, from its start until it exits or is killed. A restart creates a new `Process`.
pub(crate) struct Process {
    /// The server's name in the cluster, which stays the same across restarts.
    pub(crate) name: String,
    /// The network address. Each restart gets a new one.
    pub(crate) address: String,
    pub(crate) is_frozen: bool,
    pub(crate) endpoints: Endpoints,
    pub(crate) clock: ProcessClock,
    /// Requests a clean shutdown.
    pub(crate) stop: Option<oneshot::Sender<ShutdownMode>>,
    runtime: Option<Runtime>,
    idle: Arc<Idle>,
}

/// Records that the runtime has no task ready to run. The runtime's park hook sets it and wakes [`Process::run_until_idle`].
#[derive(Default)]
struct Idle(Mutex<(bool, Option<Waker>)>);

impl Idle {
    fn parked(&self) {
        let mut state = self.0.lock();
        state.0 = true;
        if let Some(waker) = state.1.take() {
            drop(state);
            waker.wake();
        }
    }
}

impl Process {
    pub(crate) fn new(name: &str, address: &str, clock: ProcessClock) -> Self {
        let idle = Arc::new(Idle::default());
        let parked = Arc::clone(&idle);
        // Timers and I/O stay disabled, so code that bypasses the simulation panics immediately.
        let runtime = Builder::new_current_thread()
            .on_thread_park(move || parked.parked())
            .build()
            .expect("a runtime without timers and I/O can always be built");
        Self {
            name: name.to_owned(),
            address: address.to_owned(),
            is_frozen: false,
            endpoints: Endpoints::default(),
            clock,
            stop: None,
            runtime: Some(runtime),
            idle,
        }
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.runtime.is_some()
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &self.runtime {
            runtime.spawn(task);
        }
    }

    /// Runs the tasks until all of them are waiting. Does nothing if the process is frozen or dead.
    pub(crate) fn run_until_idle(&self) {
        let Some(runtime) = self.runtime.as_ref().filter(|_| !self.is_frozen) else { return };
        runtime.block_on(poll_fn(|context| {
            let mut state = self.idle.0.lock();
            if std::mem::take(&mut state.0) {
                return Poll::Ready(());
            }
            state.1 = Some(context.waker().clone());
            Poll::Pending
        }));
    }

    /// Kills the process by dropping all its tasks at their current await points.
    pub(crate) fn kill(&mut self) {
        self.stop = None;
        self.endpoints.clear();
        if let Some(runtime) = self.runtime.take() {
            drop(runtime);
        }
    }
}
