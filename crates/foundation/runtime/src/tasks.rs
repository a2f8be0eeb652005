//! Tasks that a part of the process runs for as long as it lives. The first that ends though nobody told it to is the failure of the part, which
//! whoever supervises it awaits.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::OnceLock;

use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::SupervisorError;

/// See the module.
#[derive(Debug, Default)]
pub struct Tasks {
    running: Mutex<Vec<JoinHandle<()>>>,
    failed: watch::Sender<Option<SupervisorError>>,
}

impl Tasks {
    /// Runs a task that may end only once `stop` is cancelled.
    pub fn spawn(&self, name: &'static str, stop: &CancellationToken, work: impl Future<Output = ()> + Send + 'static) {
        let (stop, failed) = (stop.clone(), self.failed.clone());
        let task = async move {
            let error = match AssertUnwindSafe(doomed(name, work)).catch_unwind().await {
                Ok(()) if stop.is_cancelled() => return,
                Ok(()) => SupervisorError::Ended { part: name },
                Err(panic) => SupervisorError::Panicked { part: name, message: panic_text(&*panic) },
            };
            note(&failed, error);
        };
        self.running.lock().push(tokio::spawn(task));
    }

    /// Notes a failure of something that a task works with.
    pub fn fail(&self, error: SupervisorError) {
        note(&self.failed, error);
    }

    /// Ends with the first failure; never where there is none.
    pub async fn failed(&self) -> SupervisorError {
        let mut failed = self.failed.subscribe();
        match failed.wait_for(Option::is_some).await.ok().and_then(|error| error.clone()) {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }

    /// Waits until all of them have ended, which somebody must have told them to.
    pub async fn join(&self) {
        let running = std::mem::take(&mut *self.running.lock());
        for task in running {
            // One that was cancelled with the runtime has nothing left to do.
            let _ = task.await;
        }
    }
}

fn note(failed: &watch::Sender<Option<SupervisorError>>, error: SupervisorError) {
    failed.send_if_modified(|first| {
        let is_first = first.is_none();
        if is_first {
            *first = Some(error);
        }
        is_first
    });
}

/// The task that a test wants to panic. One for the whole process, so that no part must hand it down to the next.
static DOOMED: OnceLock<String> = OnceLock::new();

/// The task of this name panics when it begins: for tests of what the process makes of that.
pub fn doom_task(name: &str) {
    // Told once, at the start of the process.
    let _ = DOOMED.set(name.to_owned());
}

pub(crate) async fn doomed<T>(name: &'static str, work: impl Future<Output = T>) -> T {
    assert!(DOOMED.get().is_none_or(|doomed| doomed != name), "on purpose");
    work.await
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no text".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_that_ends_untold_is_the_failure() {
        let (tasks, stop) = (Tasks::default(), CancellationToken::new());
        let stopped = stop.clone();
        tasks.spawn("steady", &stop, async move { stopped.cancelled().await });
        tasks.spawn("rash", &stop, async { panic!("lost {}", 7) });
        assert_eq!(tasks.failed().await.to_string(), "rash panicked: lost 7");
        tasks.fail(SupervisorError::Ended { part: "late" });
        assert_eq!(tasks.failed().await.to_string(), "rash panicked: lost 7");
        stop.cancel();
        tasks.join().await;
        let tasks = Tasks::default();
        tasks.spawn("short", &CancellationToken::new(), async {});
        assert_eq!(tasks.failed().await.to_string(), "short ended by itself");
    }
}
