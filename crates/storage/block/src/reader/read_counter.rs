//! Counts the bytes that one query reads from the files of blocks. All queries share the reader of a block, so the counter belongs to the
//! task that reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

tokio::task_local! {
    static CURRENT: ReadCounter;
}

/// A count of bytes. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ReadCounter(Arc<AtomicU64>);

impl ReadCounter {
    /// Runs `work`, and counts what it reads. The reads of tasks that it spawns are not counted.
    pub fn count_reads_of<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), work)
    }

    /// Returns the bytes that were counted so far.
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Adds to the counter of the current task, if it has one.
    pub(super) fn add_to_current(bytes: usize) {
        CURRENT.try_with(|counter| counter.0.fetch_add(bytes as u64, Ordering::Relaxed)).ok();
    }
}
