//! Supervises the long-running components of a process. They start one after another and stop in reverse order, each within its timeout.
//! Components can be grouped into a shutdown stage, and then stop concurrently.
//!
//! A component is either a task that runs until it is cancelled, or a stop hook. A stop hook is a future that runs at shutdown to stop
//! something that was started elsewhere. If a task returns early, fails or panics, the process ends, because a restart is better than a
//! server with a component missing.

use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use futures::TryFutureExt as _;
use futures::future::{BoxFuture, join_all};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinHandle};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, warn};

use crate::clock::SharedClock;
use crate::tasks::{panic_if_injected, panic_text};
use crate::{SupervisorError, format_error_chain};

/// Maximum time for each shutdown stage when the process stops because a task has failed. A stage is a group of components that stop
/// concurrently.
const STOP_TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(5);

type Stop = Pin<Box<dyn Future<Output = ()> + Send>>;

enum Work {
    Task { stop: CancellationToken, done: CancellationToken, abort: AbortHandle },
    Hook(Stop),
}

struct Part {
    stage: usize,
    name: &'static str,
    within: Duration,
    work: Work,
}

/// Holds the long-running tasks and the stop hooks of a process, in the order in which they were started.
pub struct Supervisor {
    clock: SharedClock,
    parts: Vec<Part>,
    /// The shutdown stage of the components that are added next. Components of the same stage stop concurrently. With `None`, each
    /// component gets a stage of its own.
    stage: Option<usize>,
    ended: mpsc::Receiver<SupervisorError>,
    report: mpsc::Sender<SupervisorError>,
}

impl Supervisor {
    /// Creates a supervisor without any tasks. `clock` measures the shutdown timeouts.
    pub fn new(clock: SharedClock) -> Self {
        // Only the first failure is reported. Later ones find the channel full and are dropped.
        let (report, ended) = mpsc::channel(1);
        Self { clock, parts: Vec::new(), stage: None, ended, report }
    }

    /// Sets the shutdown stage of the tasks and stop hooks that are added from now on. Those in one stage stop concurrently, and the
    /// highest stage stops first.
    pub fn set_shutdown_stage_of_next_tasks(&mut self, stage: usize) -> &mut Self {
        self.stage = Some(stage);
        self
    }

    /// Runs `work`, but abandons it as soon as a task fails.
    pub async fn run_unless_task_fails<T>(&mut self, work: impl Future<Output = T>) -> Result<T, SupervisorError> {
        tokio::select! {
            biased;
            Some(error) = self.ended.recv() => Err(error),
            done = work => Ok(done),
        }
    }

    /// Starts a task that runs until its token is cancelled. It must then finish within `stop_timeout`, or it is aborted.
    pub fn spawn_task<F, E>(
        &mut self,
        name: &'static str,
        stop_timeout: Duration,
        run: impl FnOnce(CancellationToken) -> F,
    ) where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: std::error::Error + Send + 'static,
    {
        let stop = CancellationToken::new();
        let done = CancellationToken::new();
        let work: BoxFuture<'static, _> = Box::pin(run(stop.clone()).map_err(|error| format_error_chain(&error)));
        let task = tokio::spawn(panic_if_injected(name, work));
        let abort = task.abort_handle();
        let watcher = Watcher { part: name, stop: stop.clone(), done: done.clone(), report: self.report.clone() };
        tokio::spawn(watcher.watch(task));
        self.push(name, stop_timeout, Work::Task { stop, done, abort });
    }

    /// Registers the future `stop` to run at shutdown, to stop something that is already running. It must finish within `stop_timeout`.
    pub fn add_shutdown_hook(
        &mut self,
        name: &'static str,
        stop_timeout: Duration,
        stop: impl Future<Output = ()> + Send + 'static,
    ) {
        self.push(name, stop_timeout, Work::Hook(Box::pin(stop)));
    }

    fn push(&mut self, name: &'static str, within: Duration, work: Work) {
        let stage = self.stage.unwrap_or(self.parts.len());
        self.parts.push(Part { stage, name, within, work });
    }

    /// Waits until `stop` completes or a task ends. Then shuts down all tasks and runs all stop hooks, from the highest stage to the
    /// lowest. Without explicit stages, that is the reverse order of their start.
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), SupervisorError> {
        let outcome = tokio::select! {
            biased;
            () = stop => Ok(()),
            Some(error) = self.ended.recv() => Err(error),
        };
        if let Err(error) = &outcome {
            error!(%error, "a component of the server has failed; stopping all other components");
        }
        // After a failure, use short shutdown timeouts. The failed task may block the others, and restarting the process fixes that.
        let within_max = if outcome.is_ok() { Duration::MAX } else { STOP_TIMEOUT_AFTER_FAILURE };
        self.parts.sort_by_key(|part| part.stage);
        while let Some(stage) = self.parts.last().map(|part| part.stage) {
            let begin = self.parts.partition_point(|part| part.stage < stage);
            join_all(self.parts.drain(begin..).rev().map(|part| part.stop(&self.clock, within_max))).await;
        }
        // A task may have failed while it was stopping.
        outcome.and_then(|()| self.ended.try_recv().map_or(Ok(()), Err))
    }
}

impl Part {
    async fn stop(self, clock: &SharedClock, within_max: Duration) {
        let within = self.within.min(within_max);
        debug!(part = self.name, "stopping");
        let late = match self.work {
            Work::Task { stop, done, abort } => {
                stop.cancel();
                let late = times_out(clock, within, done.cancelled()).await;
                if late {
                    abort.abort();
                }
                late
            }
            Work::Hook(stop) => times_out(clock, within, stop).await,
        };
        if late {
            warn!(part = self.name, within = ?within, "a component did not stop within its shutdown timeout and was aborted");
        }
    }
}

async fn times_out(clock: &SharedClock, within: Duration, work: impl Future<Output = ()>) -> bool {
    tokio::select! {
        biased;
        () = work => false,
        () = clock.sleep(within) => true,
    }
}

struct Watcher {
    part: &'static str,
    stop: CancellationToken,
    done: CancellationToken,
    report: mpsc::Sender<SupervisorError>,
}

impl Watcher {
    async fn watch(self, task: JoinHandle<Result<(), String>>) {
        let outcome = task.await;
        let part = self.part;
        let error = match outcome {
            Ok(Ok(())) if self.stop.is_cancelled() => None,
            Ok(Ok(())) => Some(SupervisorError::Ended { part }),
            Ok(Err(message)) => Some(SupervisorError::Failed { part, message }),
            Err(error) if error.is_panic() => {
                Some(SupervisorError::Panicked { part, message: panic_text(&*error.into_panic()) })
            }
            // The supervisor aborted the task because it did not stop in time.
            Err(_) => None,
        };
        if let Some(error) = error {
            let _ = self.report.try_send(error);
        }
        self.done.cancel();
    }
}

impl fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.parts.iter().map(|part| part.name)).finish()
    }
}

#[cfg(test)]
mod tests;
