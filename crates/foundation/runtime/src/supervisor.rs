//! The order of a process's life: parts start one after the other, and stop in the reverse order, each within its time. Parts of one stage
//! stop together.
//!
//! A part is either a task that runs until it is told to stop, or something started already that has a stop to be awaited. A task
//! that ends by itself, fails or panics ends the process: a server that limps on with a part missing is worse than a restart.

use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinError};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, warn};

use crate::clock::SharedClock;
use crate::tasks::{doomed, panic_text};
use crate::{SupervisorError, with_causes};

/// Longest time for each stage after a task has failed.
const AFTER_FAILURE: Duration = Duration::from_secs(5);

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

/// All parts of a process in the order they were started.
pub struct Supervisor {
    clock: SharedClock,
    parts: Vec<Part>,
    /// Of the parts to come; `None`: each is a stage of its own.
    stage: Option<usize>,
    ended: mpsc::Receiver<SupervisorError>,
    report: mpsc::Sender<SupervisorError>,
}

impl Supervisor {
    /// Nothing runs yet. The clock measures how long parts take to stop.
    pub fn new(clock: SharedClock) -> Self {
        // Only the first report counts: whoever finds the place taken has nothing to add.
        let (report, ended) = mpsc::channel(1);
        Self { clock, parts: Vec::new(), stage: None, ended, report }
    }

    /// What is started from now on belongs to this stage; the highest stops first.
    pub fn stage(&mut self, stage: usize) -> &mut Self {
        self.stage = Some(stage);
        self
    }

    /// Does something that must not outlast the failure of a task.
    pub async fn unless_failed<T>(&mut self, work: impl Future<Output = T>) -> Result<T, SupervisorError> {
        tokio::select! {
            biased;
            Some(error) = self.ended.recv() => Err(error),
            done = work => Ok(done),
        }
    }

    /// Starts a task that runs until its token is cancelled; `within` is the time it has to end after that.
    pub fn task<F, E>(&mut self, name: &'static str, within: Duration, run: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: std::error::Error + Send + 'static,
    {
        let (stop, done) = (CancellationToken::new(), CancellationToken::new());
        let task = tokio::spawn(doomed(name, run(stop.clone())));
        let abort = task.abort_handle();
        let watcher = Watcher { part: name, stop: stop.clone(), done: done.clone(), report: self.report.clone() };
        tokio::spawn(
            async move { watcher.ended(task.await.map(|result| result.map_err(|error| with_causes(&error)))) },
        );
        self.push(name, within, Work::Task { stop, done, abort });
    }

    /// Notes how something that runs already is stopped, and the time that may take.
    pub fn on_stop(&mut self, name: &'static str, within: Duration, stop: impl Future<Output = ()> + Send + 'static) {
        self.push(name, within, Work::Hook(Box::pin(stop)));
    }

    fn push(&mut self, name: &'static str, within: Duration, work: Work) {
        let stage = self.stage.unwrap_or(self.parts.len());
        self.parts.push(Part { stage, name, within, work });
    }

    /// Waits until `stop` is done or a task ends, then stops all parts, the last started first.
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), SupervisorError> {
        let outcome = tokio::select! {
            biased;
            () = stop => Ok(()),
            Some(error) = self.ended.recv() => Err(error),
        };
        if let Err(error) = &outcome {
            error!(%error, "a part of the process is gone, stopping the rest");
        }
        // What is broken may keep others from ending, and a restart mends it.
        let within_max = if outcome.is_ok() { Duration::MAX } else { AFTER_FAILURE };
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
                let late = is_late(clock, within, done.cancelled()).await;
                if late {
                    abort.abort();
                }
                late
            }
            Work::Hook(stop) => is_late(clock, within, stop).await,
        };
        if late {
            warn!(part = self.name, within = ?within, "did not stop in time and was cut off");
        }
    }
}

async fn is_late(clock: &SharedClock, within: Duration, work: impl Future<Output = ()>) -> bool {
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
    fn ended(self, outcome: Result<Result<(), String>, JoinError>) {
        let part = self.part;
        let error = match outcome {
            Ok(Ok(())) if self.stop.is_cancelled() => None,
            Ok(Ok(())) => Some(SupervisorError::Ended { part }),
            Ok(Err(message)) => Some(SupervisorError::Failed { part, message }),
            Err(error) if error.is_panic() => {
                Some(SupervisorError::Panicked { part, message: panic_text(&*error.into_panic()) })
            }
            // Aborted by us: it was late.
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
