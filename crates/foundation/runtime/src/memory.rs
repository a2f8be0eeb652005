//! Finds out how much memory this process may use, and whether it is close to that limit.
//!
//! The memory limits of individual components are based on estimates, so they do not guarantee a total. The kernel kills a process based on
//! its actual usage, so this module measures the resident memory as well.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub use crate::system::{available_bytes, resident_bytes};

/// How often the memory use of the process is measured: once per this many bytes that callers report they are about to allocate.
const MEASURE_EVERY_BYTES: u64 = 1 << 20;

static LIMIT: AtomicU64 = AtomicU64::new(u64::MAX);

/// Sets `memory.limit`. Call it once, at startup.
pub fn set_memory_limit_bytes(bytes: u64) {
    LIMIT.store(bytes, Ordering::Relaxed);
}

/// `memory.limit` in bytes, from which the maximum sizes of query results are derived.
pub fn memory_limit_bytes() -> u64 {
    LIMIT.load(Ordering::Relaxed)
}

/// Checks whether the process uses more memory than its limit. Clones share the last measurement.
#[derive(Clone)]
pub struct MemoryPressure(Option<Arc<Monitor>>);

struct Monitor {
    max: u64,
    resident: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    /// The bytes that callers have reported they are about to allocate, summed since the memory use was last measured.
    requested: AtomicU64,
    is_high: AtomicBool,
}

/// The process uses more memory than its limit allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimitExceeded {
    /// The memory limit of the process.
    pub limit_bytes: u64,
}

impl MemoryPressure {
    /// Creates an instance that never reports memory pressure.
    pub fn disabled() -> Self {
        Self(None)
    }

    /// Reports pressure when the process uses more than `limit_bytes` bytes.
    pub fn with_limit_bytes(limit_bytes: u64) -> Self {
        Self::with_limit_and_usage_probe(limit_bytes, resident_bytes)
    }

    /// Like [`with_limit_bytes`](Self::with_limit_bytes), with a custom function that measures the process.
    pub fn with_limit_and_usage_probe(
        limit_bytes: u64,
        measure_resident_bytes: impl Fn() -> Option<u64> + Send + Sync + 'static,
    ) -> Self {
        let requested = AtomicU64::new(0);
        let is_high = AtomicBool::new(false);
        Self(Some(Arc::new(Monitor {
            max: limit_bytes,
            resident: Box::new(measure_resident_bytes),
            requested,
            is_high,
        })))
    }

    /// How many more bytes the process may use now. `None` if there is no limit or the system does not report the usage.
    pub fn headroom_bytes(&self) -> Option<u64> {
        let Monitor { max, resident, .. } = self.0.as_deref()?;
        Some(max.saturating_sub(resident()?))
    }

    /// Checks whether the process is above its memory limit. Fails if it is.
    ///
    /// `bytes_to_allocate`, the size of the caller's next allocation, only decides when to measure again. Measuring takes a few
    /// microseconds, so while the process is below the limit, it is done once per 1 MiB of such allocations.
    pub fn check_process_limit(&self, bytes_to_allocate: u64) -> Result<(), MemoryLimitExceeded> {
        let Some(Monitor { max, resident, requested, is_high }) = self.0.as_deref() else { return Ok(()) };
        let due = requested.fetch_add(bytes_to_allocate, Ordering::Relaxed).saturating_add(bytes_to_allocate)
            >= MEASURE_EVERY_BYTES;
        if due || is_high.load(Ordering::Relaxed) {
            requested.store(0, Ordering::Relaxed);
            is_high.store(resident().is_some_and(|resident| resident > *max), Ordering::Relaxed);
        }
        if is_high.load(Ordering::Relaxed) { Err(MemoryLimitExceeded { limit_bytes: *max }) } else { Ok(()) }
    }
}

impl std::fmt::Debug for MemoryPressure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("MemoryPressure").field(&self.0.as_ref().map(|monitor| monitor.max)).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pressure_is_seen_and_ends() {
        let resident = Arc::new(AtomicU64::new(50));
        let seen = Arc::clone(&resident);
        let pressure = MemoryPressure::with_limit_and_usage_probe(100, move || Some(seen.load(Ordering::Relaxed)));
        resident.store(101, Ordering::Relaxed);
        assert_eq!(pressure.check_process_limit(1), Ok(()), "not looked at yet");
        assert_eq!(pressure.check_process_limit(MEASURE_EVERY_BYTES), Err(MemoryLimitExceeded { limit_bytes: 100 }));
        assert_eq!(pressure.check_process_limit(1), Err(MemoryLimitExceeded { limit_bytes: 100 }));
        resident.store(99, Ordering::Relaxed);
        assert_eq!(pressure.check_process_limit(1), Ok(()), "looked at each time while it is high");
        assert_eq!(MemoryPressure::disabled().check_process_limit(u64::MAX), Ok(()));
    }

    #[test]
    fn this_machine_has_memory() {
        assert!(available_bytes().is_some_and(|bytes| bytes > 1 << 20));
        assert!(resident_bytes().is_some_and(|bytes| bytes > 1 << 10));
    }
}
