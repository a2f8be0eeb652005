//! Reads the part of an HTTP/1 request that has arrived in one turn of its task.
//!
//! hyper hands a body to the handler in pieces, through a channel whose two ends are in the same task. So each piece wakes the running task.
//! Tokio takes that for a yield: it wakes another thread, which often moves the request to another core.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

/// Polls a connection again at once if it wakes itself while it reads.
#[derive(Default)]
pub(super) struct ReadLoop {
    relay: Arc<Relay>,
}

/// The waker that the connection gets. It wakes the task only between polls.
#[derive(Default)]
struct Relay {
    state: Mutex<TaskState>,
}

#[derive(Default)]
enum TaskState {
    #[default]
    Polling,
    Woken,
    Waiting(Waker),
}

impl ReadLoop {
    /// Calls `poll_connection` until it waits for something, or `count_read_bytes` no longer grows. So a handler that computes can still
    /// yield. A fast sender cannot keep the thread either, because tokio limits the reads of a task in one turn.
    pub(super) fn poll<T>(
        &self,
        task: &Waker,
        count_read_bytes: impl Fn() -> usize,
        mut poll_connection: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let relay = Waker::from(Arc::clone(&self.relay));
        loop {
            let read_before = count_read_bytes();
            *self.relay.state.lock() = TaskState::Polling;
            let polled = poll_connection(&mut Context::from_waker(&relay));
            if polled.is_ready() || self.relay.wait_unless_woken(task) {
                return polled;
            }
            if count_read_bytes() == read_before {
                task.wake_by_ref();
                return Poll::Pending;
            }
        }
    }
}

impl Relay {
    /// Passes the next wake on to `task`. Returns false if a wake has come during the poll.
    fn wait_unless_woken(&self, task: &Waker) -> bool {
        let mut state = self.state.lock();
        if matches!(*state, TaskState::Woken) {
            return false;
        }
        *state = TaskState::Waiting(task.clone());
        true
    }
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        let before = std::mem::replace(&mut *self.state.lock(), TaskState::Woken);
        if let TaskState::Waiting(task) = before {
            task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[derive(Default)]
    struct WakeCount(AtomicUsize);

    impl Wake for WakeCount {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn pieces_of_a_body_do_not_wake_the_task_but_a_later_event_does() {
        let wakes = Arc::new(WakeCount::default());
        let pieces = Cell::new(0);
        let mut socket = None;
        let read_five_pieces = |context: &mut Context<'_>| {
            if pieces.get() < 5 {
                pieces.set(pieces.get() + 1);
                context.waker().wake_by_ref();
            }
            socket = Some(context.waker().clone());
            Poll::<()>::Pending
        };
        let polled = ReadLoop::default().poll(&Arc::clone(&wakes).into(), || pieces.get(), read_five_pieces);
        assert!(polled.is_pending());
        assert_eq!(pieces.get(), 5);
        assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
        socket.unwrap().wake();
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn a_handler_that_yields_gives_up_the_thread_and_runs_again() {
        let wakes = Arc::new(WakeCount::default());
        let task = Waker::from(Arc::clone(&wakes));
        let reads = ReadLoop::default();
        let mut handler = Box::pin(flamelake_runtime::yield_to_other_tasks());
        assert!(reads.poll(&task, || 0, |context| handler.as_mut().poll(context)).is_pending());
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        assert!(reads.poll(&task, || 0, |context| handler.as_mut().poll(context)).is_ready());
    }
}
