//! Decides which blocks are read at the same time.
//!
//! A query waits for the permit of its first block, and tenants get those fairly. It reads further blocks only if a permit is free at once,
//! and the memory too. They never take all permits, or each small query would wait until a block of a large one is done.

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::fair::{FairPermit, FairSemaphore};
use flamelake_runtime::memory::MemoryPressure;
use parking_lot::Mutex;

/// The memory that is reserved for reading one block: enough for the symbols of a large service and its partial answer.
pub const MEMORY_PER_BLOCK_READ_BYTES: u64 = 32 << 20;

/// How long a measurement of the process's memory is reused. Measuring takes a tenth of the time of a small query.
const MEASURE_EVERY: Duration = Duration::from_millis(10);

/// One in so many permits is left for the first blocks of queries.
const RESERVED_SHARE: usize = 4;

/// Maximum number of first blocks that are read without regard to the free memory.
const UNMEASURED_READS_MAX: usize = 16;

/// Limits how many blocks a store-gateway reads at the same time.
#[derive(Debug)]
pub(crate) struct BlockPermits {
    permits: FairSemaphore<TenantId>,
    /// A first block needs one of these too, unless it is known to fit into the free memory.
    unmeasured: FairSemaphore<TenantId>,
    /// While this many blocks are being read, no query gets a further one.
    shared_max: usize,
    /// Each [`BlockPermit`] holds a clone, so the count of references tells how many blocks are being read.
    reads: Arc<()>,
    memory: MemoryPressure,
    clock: SharedClock,
    measured: Mutex<Measurement>,
}

#[derive(Debug, Default)]
struct Measurement {
    fitting: usize,
    valid_until: Duration,
}

/// The right to read one block, until it is dropped.
#[derive(Debug)]
pub(crate) struct BlockPermit {
    _permit: FairPermit<TenantId>,
    _unmeasured: Option<FairPermit<TenantId>>,
    _counted: Arc<()>,
}

impl BlockPermits {
    pub(crate) fn new(blocks_max: usize, memory: MemoryPressure, clock: SharedClock) -> Self {
        Self {
            permits: FairSemaphore::new(blocks_max),
            unmeasured: FairSemaphore::new(UNMEASURED_READS_MAX),
            shared_max: blocks_max - blocks_max / RESERVED_SHARE,
            reads: Arc::default(),
            memory,
            clock,
            measured: Mutex::default(),
        }
    }

    /// Waits for the permit of a query that reads no other block. It comes even if memory is short, so that every query makes progress.
    pub(crate) async fn take_first(&self, tenant: &TenantId) -> BlockPermit {
        let mut unmeasured = self.unmeasured.try_acquire();
        // The count includes the reference of `self`, which stands for this read.
        if unmeasured.is_none() && Arc::strong_count(&self.reads) > self.fitting() {
            unmeasured = Some(self.unmeasured.acquire(tenant).await);
        }
        let permit = self.permits.acquire(tenant).await;
        BlockPermit { _permit: permit, _unmeasured: unmeasured, _counted: Arc::clone(&self.reads) }
    }

    /// Takes the permit of a further block, if there is room for it now.
    pub(crate) fn try_take_further(&self) -> Option<BlockPermit> {
        let counted = Arc::clone(&self.reads);
        let reads = Arc::strong_count(&counted) - 1;
        let has_room = reads <= self.shared_max && reads <= self.fitting();
        Some(BlockPermit {
            _permit: has_room.then(|| self.permits.try_acquire())??,
            _unmeasured: None,
            _counted: counted,
        })
    }

    /// How many reads fit into the free memory. An ingester or uploads in the same process may use most of it.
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
    use std::sync::atomic::{AtomicU64, Ordering};

    use flamelake_testkit::FakeClock;
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn queries_share_the_free_memory() {
        let memory = MemoryPressure::with_limit_and_usage_probe(3 * MEMORY_PER_BLOCK_READ_BYTES, || {
            Some(MEMORY_PER_BLOCK_READ_BYTES)
        });
        let permits = BlockPermits::new(16, memory, FakeClock::default().to_shared_clock());
        let first_query = [permits.take_first(&TenantId::anonymous()).await, permits.try_take_further().unwrap()];
        let _second_query = permits.take_first(&TenantId::anonymous()).await;
        assert!(permits.try_take_further().is_none());
        drop(first_query);
        assert!(permits.try_take_further().is_some());
    }

    #[test]
    fn few_first_blocks_are_read_beyond_the_free_memory() {
        let memory = MemoryPressure::with_limit_and_usage_probe(3 * MEMORY_PER_BLOCK_READ_BYTES, || Some(0));
        let permits = BlockPermits::new(64, memory, FakeClock::default().to_shared_clock());
        let taken: Vec<_> = (0..64).map_while(|_| permits.take_first(&TenantId::anonymous()).now_or_never()).collect();
        assert_eq!(taken.len(), UNMEASURED_READS_MAX);
    }

    #[test]
    fn a_measurement_is_reused_for_a_short_time() {
        let clock = FakeClock::default();
        let used = Arc::new(AtomicU64::new(0));
        let seen = Arc::clone(&used);
        let memory = MemoryPressure::with_limit_and_usage_probe(MEMORY_PER_BLOCK_READ_BYTES, move || {
            Some(seen.load(Ordering::Relaxed))
        });
        let permits = BlockPermits::new(16, memory, clock.to_shared_clock());
        assert!(permits.try_take_further().is_some());
        used.store(1, Ordering::Relaxed);
        assert!(permits.try_take_further().is_some());
        clock.advance(MEASURE_EVERY);
        assert!(permits.try_take_further().is_none());
    }
}
