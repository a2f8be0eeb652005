//! Background tasks that a component runs for its whole lifetime. If a task ends before it is cancelled, the component has failed, and
//! [`BackgroundTasks::wait_for_first_failure`] reports the failure to the supervisor.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::OnceLock;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::SupervisorError;

/// The background tasks of one component, and the first failure among them.
#[derive(Debug, Default)]
pub struct BackgroundTasks {
    running: Mutex<Vec<JoinHandle<()>>>,
    failed: watch::Sender<Option<SupervisorError>>,
}

impl BackgroundTasks {
    /// Spawns a task. It counts as a failure if the task panics, or returns before `stop` is cancelled.
    pub fn spawn(&self, name: &'static str, stop: &CancellationToken, work: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, stop, work.boxed());
    }

    fn spawn_boxed(&self, name: &'static str, stop: &CancellationToken, work: BoxFuture<'static, ()>) {
        let stop = stop.clone();
        let failed = self.failed.clone();
        let task = async move {
            let error = match AssertUnwindSafe(panic_if_injected(name, work)).catch_unwind().await {
                Ok(()) if stop.is_cancelled() => return,
                Ok(()) => SupervisorError::Ended { part: name },
                Err(panic) => SupervisorError::Panicked { part: name, message: panic_text(&*panic) },
            };
            record_failure(&failed, error);
        };
        self.running.lock().push(tokio::spawn(task));
    }

    /// Records a failure that the component has detected itself. It is reported in the same way as the failure of one of its tasks.
    pub fn report_failure(&self, error: SupervisorError) {
        record_failure(&self.failed, error);
    }

    /// Waits for the first failure. Never completes if nothing fails.
    pub async fn wait_for_first_failure(&self) -> SupervisorError {
        let mut failed = self.failed.subscribe();
        match failed.wait_for(Option::is_some).await.ok().and_then(|error| error.clone()) {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }

    /// Waits until all tasks have ended. The caller must cancel their stop token first.
    pub async fn join(&self) {
        let running = std::mem::take(&mut *self.running.lock());
        for task in running {
            // A join error means that the runtime cancelled the task, so there is nothing left to wait for.
            let _ = task.await;
        }
    }
}

fn record_failure(failed: &watch::Sender<Option<SupervisorError>>, error: SupervisorError) {
    failed.send_if_modified(|first| {
        let is_first = first.is_none();
        if is_first {
            *first = Some(error);
        }
        is_first
    });
}

/// The name of the task that must panic at its start, for tests. It is global, so that components need not pass it along.
static PANICKING_TASK: OnceLock<String> = OnceLock::new();

/// Makes the task with this name panic when it starts, to test how the process handles that.
pub fn inject_task_panic(name: &str) {
    // This is set once, at startup; later calls are ignored.
    let _ = PANICKING_TASK.set(name.to_owned());
}

pub(crate) async fn panic_if_injected<T>(name: &'static str, work: impl Future<Output = T>) -> T {
    assert!(PANICKING_TASK.get().is_none_or(|task| task != name), "on purpose");
    work.await
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "the panic has no message".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_that_ends_untold_is_the_failure() {
        let tasks = BackgroundTasks::default();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        tasks.spawn("steady", &stop, async move { stopped.cancelled().await });
        tasks.spawn("rash", &stop, async { panic!("lost {}", 7) });
        assert_eq!(tasks.wait_for_first_failure().await.to_string(), "rash panicked: lost 7");
        tasks.report_failure(SupervisorError::Ended { part: "late" });
        assert_eq!(tasks.wait_for_first_failure().await.to_string(), "rash panicked: lost 7");
        stop.cancel();
        tasks.join().await;
        let tasks = BackgroundTasks::default();
        tasks.spawn("short", &CancellationToken::new(), async {});
        assert_eq!(
            tasks.wait_for_first_failure().await.to_string(),
            "the internal task short stopped unexpectedly, without an error: restart Flamelake, and report this as a bug"
        );
    }
}
