//! Moves long-running work off the threads that serve sockets.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{JoinError, JoinHandle};

/// Runs `work` on a blocking thread. On a single-threaded runtime, it runs as an ordinary task instead. Nothing runs in parallel there,
/// which keeps simulations and tests deterministic.
///
/// # Panics
/// If called outside a runtime.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> BlockingTask<T> {
    spawn_blocking_unless(false, work)
}

/// Like [`spawn_blocking`], but work that `is_quick` runs as an ordinary task, usually on the caller's thread. A handover to another thread
/// costs system calls, and leaves the data behind in the caches of the first core.
pub fn spawn_blocking_unless<T: Send + 'static>(
    is_quick: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> BlockingTask<T> {
    BlockingTask(spawn_erased(is_quick, Box::new(move || Box::new(work()))), PhantomData)
}

type AnyOutput = Box<dyn Any + Send>;

/// A future for the result of [`spawn_blocking`]. Dropping it does not cancel the work.
#[derive(Debug)]
pub struct BlockingTask<T>(JoinHandle<AnyOutput>, PhantomData<fn() -> T>);

impl<T: 'static> Future for BlockingTask<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map_ok(|output| *output.downcast().expect("the work returns this type"))
    }
}

/// Spawns type-erased work. Tokio's task code is compiled once per task type, so using a single type saves compile time and binary size.
#[expect(clippy::disallowed_methods, reason = "all other code calls this function instead")]
fn spawn_erased(is_quick: bool, work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    if is_quick || Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        tokio::spawn(async move { work() })
    } else {
        tokio::task::spawn_blocking(work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_single_thread_does_all() {
        let here = std::thread::current().id();
        assert_eq!(spawn_blocking(|| std::thread::current().id()).await.unwrap(), here);
        assert!(spawn_blocking(|| panic!("as a task would")).await.unwrap_err().is_panic());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn elsewhere_it_has_a_thread_of_its_own() {
        let worker = tokio::spawn(async { std::thread::current().id() }).await.unwrap();
        assert_ne!(spawn_blocking(|| std::thread::current().id()).await.unwrap(), worker);
        assert_eq!(spawn_blocking_unless(true, || std::thread::current().id()).await.unwrap(), worker);
    }
}
