//! A process: a runtime of its own that is run until all its tasks wait for something.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::clock::ProcessClock;
use crate::face::{Ending, Face};

/// One start of a process.
pub(crate) struct Process {
    /// The member it is; two starts may share it.
    pub(crate) name: String,
    /// Where messages find this start.
    pub(crate) address: String,
    pub(crate) is_frozen: bool,
    pub(crate) face: Face,
    pub(crate) clock: ProcessClock,
    /// Ends it in order.
    pub(crate) stop: Option<oneshot::Sender<Ending>>,
    runtime: Option<Runtime>,
    idle: Arc<Idle>,
}

/// Told by the runtime that nothing is left to run.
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
        // Neither timers nor I/O: whoever asks the machine for either fails at once.
        let runtime = Builder::new_current_thread()
            .on_thread_park(move || parked.parked())
            .build()
            .expect("a runtime without drivers needs nothing");
        Self {
            name: name.to_owned(),
            address: address.to_owned(),
            is_frozen: false,
            face: Face::default(),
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

    /// Runs its tasks until all of them wait.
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

    /// Drops all tasks where they stand.
    pub(crate) fn kill(&mut self) {
        self.stop = None;
        self.face.clear();
        if let Some(runtime) = self.runtime.take() {
            drop(runtime);
        }
    }
}
