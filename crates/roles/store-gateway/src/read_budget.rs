//! Limits the number of concurrent block reads to what fits into free memory. `store-gateway.blocks-concurrent-max` is not enough for that,
//! because an ingester's rows or uploads in the same process may use most of the memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::memory::MemoryPressure;
use parking_lot::Mutex;

/// The memory that is reserved for reading one block: enough for the symbols of a large service and its partial answer.
pub const MEMORY_PER_BLOCK_READ_BYTES: u64 = 32 << 20;

/// How long a measurement of the process's memory is reused. Measuring takes a tenth of the time of a small query.
const MEASURE_EVERY: Duration = Duration::from_millis(10);

/// Counts the block reads of all queries of a store-gateway against the free memory.
#[derive(Debug)]
pub(crate) struct ReadBudget {
    memory: MemoryPressure,
    clock: SharedClock,
    reads: Arc<AtomicUsize>,
    measured: Mutex<Measurement>,
}

#[derive(Debug, Default)]
struct Measurement {
    fitting: usize,
    valid_until: Duration,
}

/// A reservation of memory for one block read, which is released when it is dropped.
#[derive(Debug)]
pub(crate) struct ReadReservation(Arc<AtomicUsize>);

impl Drop for ReadReservation {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ReadBudget {
    pub(crate) fn new(memory: MemoryPressure, clock: SharedClock) -> Self {
        Self { memory, clock, reads: Arc::default(), measured: Mutex::default() }
    }

    /// Reserves the memory for reading a block, for a query that is not reading any yet. This always succeeds, so that every query can make
    /// progress.
    pub(crate) fn reserve(&self) -> ReadReservation {
        self.reads.fetch_add(1, Ordering::Relaxed);
        ReadReservation(Arc::clone(&self.reads))
    }

    /// Reserves the memory for reading one more block. Returns `None` if the block reads of all queries would then exceed the available
    /// memory.
    pub(crate) fn try_reserve(&self) -> Option<ReadReservation> {
        let fitting = self.fitting();
        let one_more = |reads| (reads < fitting).then_some(reads + 1);
        self.reads.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more).ok()?;
        Some(ReadReservation(Arc::clone(&self.reads)))
    }

    fn fitting(&self) -> usize {
        let now = self.clock.monotonic();
        let mut measured = self.measured.lock();
        if now >= measured.valid_until {
            let fitting =
                self.memory.headroom_bytes().map_or(usize::MAX, |room| (room / MEMORY_PER_BLOCK_READ_BYTES) as usize);
            *measured = Measurement { fitting, valid_until: now + MEASURE_EVERY };
        }
        measured.fitting
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;

    use flamelake_testkit::FakeClock;

    use super::*;

    #[test]
    fn queries_share_the_free_memory() {
        let memory = MemoryPressure::with_limit_and_usage_probe(3 * MEMORY_PER_BLOCK_READ_BYTES, || {
            Some(MEMORY_PER_BLOCK_READ_BYTES)
        });
        let budget = ReadBudget::new(memory, FakeClock::default().to_shared_clock());
        let first_query = [budget.reserve(), budget.try_reserve().unwrap()];
        let _second_query = budget.reserve();
        assert!(budget.try_reserve().is_none());
        drop(first_query);
        assert!(budget.try_reserve().is_some());
    }

    #[test]
    fn a_measurement_is_reused_for_a_short_time() {
        let clock = FakeClock::default();
        let used = Arc::new(AtomicU64::new(0));
        let seen = Arc::clone(&used);
        let memory = MemoryPressure::with_limit_and_usage_probe(MEMORY_PER_BLOCK_READ_BYTES, move || {
            Some(seen.load(Ordering::Relaxed))
        });
        let budget = ReadBudget::new(memory, clock.to_shared_clock());
        assert!(budget.try_reserve().is_some());
        used.store(1, Ordering::Relaxed);
        assert!(budget.try_reserve().is_some());
        clock.advance(MEASURE_EVERY);
        assert!(budget.try_reserve().is_none());
    }
}
