//! Accounts for the memory of the head and enforces its limit (promise P5 in `ARCHITECTURE.md`).
//!
//! Memory is *reserved* before rows are written to the write-ahead log, so that durable rows always fit. Once the rows have been added to
//! the head, their memory counts as *held*.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::IngesterError;

/// Counts the memory that recent rows and their symbols use, summed over all tenants.
#[derive(Debug)]
pub(crate) struct MemoryAccount {
    held: AtomicU64,
    reserved: AtomicU64,
    /// The part of `held` that is rows which are in blocks too.
    retained: AtomicU64,
    max: u64,
}

impl MemoryAccount {
    pub(crate) fn new(max: u64) -> Arc<Self> {
        Arc::new(Self { held: AtomicU64::new(0), reserved: AtomicU64::new(0), retained: AtomicU64::new(0), max })
    }

    /// Reserves memory, or fails with the current usage if the limit would be exceeded.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: u64) -> Result<Reservation, IngesterError> {
        let reserved = self.reserved.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let reservation = Reservation { account: Arc::clone(self), bytes };
        let held = self.used_bytes() + reserved;
        if held > self.max { Err(IngesterError::HeadFull { held, max: self.max }) } else { Ok(reservation) }
    }

    pub(crate) fn grow(&self, bytes: u64) {
        self.held.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn shrink(&self, bytes: u64) {
        let _ = self.held.try_update(Ordering::Relaxed, Ordering::Relaxed, |held| Some(held.saturating_sub(bytes)));
    }

    /// Records that rows of this size are now in blocks, and stay in memory only for queries.
    pub(crate) fn retain(&self, bytes: u64) {
        self.retained.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn release_retained(&self, bytes: u64) {
        self.retained.fetch_sub(bytes, Ordering::Relaxed);
        self.shrink(bytes);
    }

    pub(crate) fn retained_bytes(&self) -> u64 {
        self.retained.load(Ordering::Relaxed)
    }

    /// The bytes of rows and symbols in memory, including rows that are already in blocks and are kept only for queries.
    pub(crate) fn used_bytes(&self) -> u64 {
        self.held.load(Ordering::Relaxed)
    }

    /// The limit in bytes.
    pub(crate) fn max(&self) -> u64 {
        self.max
    }

    /// Whether more than three quarters of the limit are in use. The ingester then drops the rows that are already in blocks, and flushes
    /// early.
    pub(crate) fn is_near_full(&self) -> bool {
        self.used_bytes() + self.reserved.load(Ordering::Relaxed) > self.near_full_bytes()
    }

    /// Returns the memory usage in bytes above which the memory for recent rows is [nearly full](Self::is_near_full).
    pub(crate) fn near_full_bytes(&self) -> u64 {
        self.max / 4 * 3
    }

    /// Returns how many bytes should be released when memory is low. The goal is to get down to five eighths of the limit, so that the
    /// next push does not cause another shortage.
    ///
    /// Memory can also be low only because running pushes have reserved much of it. The result is then 1, so that a flush still starts.
    pub(crate) fn excess_bytes(&self) -> u64 {
        self.used_bytes().saturating_sub(self.max / 8 * 5).max(u64::from(self.is_near_full()))
    }
}

/// Tracks the memory of one tenant's symbol tables. Changes are also applied to the total memory count of all tenants.
#[derive(Debug)]
pub(crate) struct SymbolAccount {
    bytes: AtomicU64,
    memory: Arc<MemoryAccount>,
}

impl SymbolAccount {
    pub(crate) fn new(memory: &Arc<MemoryAccount>) -> Arc<Self> {
        Arc::new(Self { bytes: AtomicU64::new(0), memory: Arc::clone(memory) })
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Records that the size of a symbol table has changed from `before` to `after` bytes.
    pub(crate) fn resize(&self, before: u64, after: u64) {
        if after > before {
            self.bytes.fetch_add(after - before, Ordering::Relaxed);
            self.memory.grow(after - before);
        } else if after < before {
            self.bytes.fetch_sub(before - after, Ordering::Relaxed);
            self.memory.shrink(before - after);
        }
    }
}

/// Reserved memory, which is released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    account: Arc<MemoryAccount>,
    bytes: u64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.account.reserved.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Returns the default memory limit for recent rows: a quarter of the memory available to this process, and at least 64 MiB.
pub(crate) fn default_bytes_max() -> u64 {
    const UNKNOWN_BYTES: u64 = 4 << 30;
    (flamelake_runtime::memory::available_bytes().unwrap_or(UNKNOWN_BYTES) / 4).max(64 << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_is_reserved_up_to_the_bound_and_given_back() {
        let account = MemoryAccount::new(100);
        account.grow(50);
        let first = account.reserve(50).unwrap();
        assert!(account.reserve(1).is_err());
        drop(first);
        assert!(account.reserve(50).is_ok());
        account.shrink(80);
        assert_eq!(account.used_bytes(), 0);
    }
}
