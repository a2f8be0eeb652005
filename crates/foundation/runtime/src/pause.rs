//! Lets long computations yield the thread between steps. It works with any executor, because it only wakes its own task.

use std::task::Poll;

/// How many cheap loop iterations a computation runs before it yields to other tasks. An example of an iteration is adding one sample to a
/// sum. This many iterations take about half a millisecond.
pub const LOOP_ITERATIONS_BETWEEN_YIELDS: usize = 128 * 1024;

/// Yields to other tasks once. This is also where a cancelled query stops.
pub async fn yield_to_other_tasks() {
    let mut paused = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut paused, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
