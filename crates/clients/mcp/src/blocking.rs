//! Runs MCP work on blocking threads, to keep it off the async threads that serve all tenants' connections.
//!
//! A tool alternates between waiting for queries and decoding their responses, and the protocol library encodes its
//! response inside its own future. There is no single piece of CPU work to offload, so every poll of the future runs on
//! a blocking thread.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use flamelake_runtime::spawn_blocking;
use tokio::sync::Notify;
use tokio::task::JoinError;

struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// Awaits `future`, but polls it on blocking threads. It occupies no thread while it waits. Fails if it panics, or if the process stops.
pub(crate) async fn poll_blocking<F>(future: F) -> Result<F::Output, JoinError>
where
    F: Future<Output: Send> + Send + 'static,
{
    let mut future = Box::pin(future);
    let wakeup = Arc::new(Wakeup(Notify::new()));
    loop {
        let waker = Waker::from(Arc::clone(&wakeup));
        let step = move || match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => Ok(output),
            Poll::Pending => Err(future),
        };
        match spawn_blocking(step).await? {
            Ok(output) => return Ok(output),
            Err(pending) => future = pending,
        }
        // Wait until the future is woken. A wake-up that came while it was being polled is not lost, because `notify_one` stores a permit.
        wakeup.0.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn no_step_runs_on_an_async_thread() {
        let steps = async {
            let first = thread::current().id();
            let worker = tokio::spawn(async { thread::current().id() }).await.unwrap();
            let second = thread::current().id();
            tokio::task::yield_now().await;
            (worker, [first, second, thread::current().id()])
        };
        let (worker, steps) = tokio::spawn(poll_blocking(steps)).await.unwrap().unwrap();
        assert!(!steps.contains(&worker));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_cancelled_call_drops_its_future() {
        let (started, has_started) = oneshot::channel();
        let (held, released) = oneshot::channel::<()>();
        let call = tokio::spawn(poll_blocking(async move {
            let _held = held;
            started.send(()).unwrap();
            std::future::pending::<()>().await;
        }));
        has_started.await.unwrap();
        call.abort();
        released.await.unwrap_err();
    }
}
