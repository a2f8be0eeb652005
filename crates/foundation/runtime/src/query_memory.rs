//! A single memory budget for all queries of a process, in all its components (docs/design/memory.md#queries).
//!
//! Code that builds something large first reserves its size with a [`MemoryReservation`]. If a reservation does not fit, the largest query
//! is cancelled. That query restarts later, without other large queries, and then saves memory at the cost of time. A query never waits
//! while it holds memory that another is waiting for, so there is no deadlock.
//!
//! Cancelling drops the query's future instead of returning an error through it. The query's code therefore cannot mistake a lack of memory
//! for a damaged block or a failed server process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::clock::SharedClock;
use crate::memory::MemoryPressure;

/// Memory reservations are rounded down to a multiple of this size. Anything smaller therefore reserves nothing and takes no lock.
const STEP_BYTES: u64 = 1 << 20;
/// A query counts as small while it holds no more than the memory budget divided by this number. Small queries always get their memory,
/// even if the rest of the process has used up the memory limit.
const SMALL_SHARE: u64 = 64;
/// A query that was cancelled for lack of memory waits before it restarts. It waits until the other queries hold no more than the memory
/// budget divided by this number.
const QUIET_SHARE: u64 = 8;
/// Maximum number of attempts per query, including the first.
const ATTEMPTS_MAX: u32 = 3;
/// How long a query waits for memory that is about to be freed. The allocator returns freed memory to the system after a second.
const WAIT_MAX: Duration = Duration::from_secs(3);
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// The error for a query that does not fit into the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the query needs more memory than is free on the server, where all running queries share at most {} MiB. Select fewer services or labels, shorten the range, or ask the operator for more memory (`memory.limit`)",
    bytes_max >> 20
)]
pub struct QueryTooLarge {
    /// The memory budget that all queries of this process share, in bytes.
    pub bytes_max: u64,
}

/// How often queries have run short of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueryRestartAndRefusalCounts {
    /// The number of times that a query was cancelled to free memory, and started again.
    pub restarts: u64,
    /// The number of queries that failed for lack of memory.
    pub refusals: u64,
}

/// The memory budget that all queries of a process share.
#[derive(Debug)]
pub struct QueryMemoryBudget {
    bytes_max: u64,
    /// Measures the actual memory use of the process. It is checked too, because the reservations of queries are estimates and other
    /// components also need memory.
    pressure: MemoryPressure,
    clock: SharedClock,
    accounts: Mutex<Accounts>,
    /// Held by a restarted query, so that restarted queries run one at a time.
    restart_lock: tokio::sync::Mutex<()>,
    next_id: AtomicU64,
    restarts: AtomicU64,
    refusals: AtomicU64,
}

#[derive(Debug, Default)]
struct Accounts {
    bytes: u64,
    /// The bytes that each running attempt of a query has reserved, by attempt ID. Attempts without a reservation have no entry.
    by_id: BTreeMap<u64, (u64, Arc<Attempt>)>,
}

/// One run of a query. A query that is cancelled for lack of memory is restarted as a new attempt.
#[derive(Debug)]
struct Attempt {
    id: u64,
    is_frugal: bool,
    /// Cancelling this token drops the attempt's future.
    dropped: CancellationToken,
    /// Whether this attempt to run the query has finished. If so, it holds memory only until its result is sent.
    is_done: AtomicBool,
}

/// The account to which the memory of one attempt at a query is charged. Clones refer to the same attempt.
///
/// The default belongs to no attempt. Nothing could be cancelled to free its memory, so it reserves none.
#[derive(Clone, Debug, Default)]
pub struct QueryMemoryAccount(Option<(Arc<QueryMemoryBudget>, Arc<Attempt>)>);

/// A memory reservation that counts against a query's budget until it is dropped.
#[derive(Debug)]
pub struct MemoryReservation {
    memory: QueryMemoryAccount,
    bytes: u64,
}

impl QueryMemoryBudget {
    /// Creates a memory budget of `bytes_max` for all queries together. `pressure` adds a second check: a large query is denied memory if
    /// the whole process would then exceed its memory limit.
    pub fn new(bytes_max: u64, pressure: MemoryPressure, clock: SharedClock) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            pressure,
            clock,
            accounts: Mutex::default(),
            restart_lock: tokio::sync::Mutex::default(),
            next_id: AtomicU64::default(),
            restarts: AtomicU64::default(),
            refusals: AtomicU64::default(),
        })
    }

    /// The bytes that queries currently hold.
    pub fn reserved_bytes(&self) -> u64 {
        self.accounts.lock().bytes
    }

    /// Whether the whole process uses so much memory that large queries get no more. Each call measures the process.
    pub fn is_process_short_of_memory(&self) -> bool {
        self.pressure.headroom_bytes() == Some(0)
    }

    /// The number of query restarts, and the number of queries that failed for lack of memory.
    pub fn restarted_and_refused_query_counts(&self) -> QueryRestartAndRefusalCounts {
        QueryRestartAndRefusalCounts {
            restarts: self.restarts.load(Ordering::Relaxed),
            refusals: self.refusals.load(Ordering::Relaxed),
        }
    }

    /// Runs a query within this budget. `start_attempt` is called again if the query was cancelled to free memory. If `outer` belongs to
    /// an attempt, the query is a part of that one, as when the querier calls an ingester in the same process.
    pub async fn run_query_with_restarts<F: Future>(
        self: &Arc<Self>,
        outer: &QueryMemoryAccount,
        start_attempt: impl Fn(QueryMemoryAccount) -> F,
    ) -> Result<F::Output, QueryTooLarge> {
        if outer.0.is_some() {
            return Ok(start_attempt(outer.clone()).await);
        }
        if let Some(output) = self.attempt(false, &start_attempt).await {
            return Ok(output);
        }
        let _alone = self.restart_lock.lock().await;
        for _ in 1..ATTEMPTS_MAX {
            self.restarts.fetch_add(1, Ordering::Relaxed);
            self.until_quiet().await;
            if let Some(output) = self.attempt(true, &start_attempt).await {
                return Ok(output);
            }
            // The query ran out of memory again. `until_quiet` returns true if the other running queries hold little memory. They are then
            // not the cause, and another attempt would fail in the same way, so give up.
            if self.until_quiet().await {
                break;
            }
        }
        self.refusals.fetch_add(1, Ordering::Relaxed);
        Err(QueryTooLarge { bytes_max: self.bytes_max })
    }

    /// Runs one attempt. Returns `None` if it was cancelled.
    async fn attempt<F: Future>(
        self: &Arc<Self>,
        is_frugal: bool,
        work: &impl Fn(QueryMemoryAccount) -> F,
    ) -> Option<F::Output> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let attempt = Arc::new(Attempt { id, is_frugal, dropped: CancellationToken::new(), is_done: false.into() });
        let memory = QueryMemoryAccount(Some((Arc::clone(self), Arc::clone(&attempt))));
        let output = attempt.dropped.run_until_cancelled(work(memory)).await;
        attempt.is_done.store(output.is_some(), Ordering::Relaxed);
        output
    }

    /// Waits, for a limited time, until the memory that all queries hold is at most the budget divided by `QUIET_SHARE`.
    ///
    /// Returns true if the queries that are still running stayed within that amount for the whole wait. The wait, if any, was then only for
    /// cancelled queries to free their memory.
    async fn until_quiet(&self) -> bool {
        let mut was_quiet = true;
        let until = self.clock.monotonic() + 10 * WAIT_MAX;
        while self.reserved_bytes() > self.bytes_max / QUIET_SHARE && self.clock.monotonic() < until {
            let running = |accounts: &Accounts| -> u64 {
                let running = accounts.by_id.values().filter(|(_, attempt)| !attempt.dropped.is_cancelled());
                running.map(|(bytes, _)| bytes).sum()
            };
            was_quiet &= running(&self.accounts.lock()) <= self.bytes_max / QUIET_SHARE;
            self.clock.sleep(CHECK_EVERY).await;
        }
        was_quiet
    }

    /// Waits until `bytes` more are reserved for this attempt of a query. Never completes if the attempt is cancelled instead.
    async fn take(&self, attempt: &Arc<Attempt>, bytes: u64) {
        let until = self.clock.monotonic() + WAIT_MAX;
        while !self.try_take(attempt, bytes, self.clock.monotonic() < until) {
            if attempt.dropped.is_cancelled() {
                return std::future::pending().await;
            }
            self.clock.sleep(CHECK_EVERY).await;
        }
    }

    /// Reserves `bytes` more for this attempt of a query, and returns true if they fit into the budget. Otherwise it may cancel a large
    /// query to free memory, which can be this one. If `can_wait` is false, it always cancels this one when the bytes do not fit.
    fn try_take(&self, attempt: &Arc<Attempt>, bytes: u64, can_wait: bool) -> bool {
        let held = |accounts: &Accounts| accounts.by_id.get(&attempt.id).map_or(0, |(held, _)| *held);
        let is_small = held(&self.accounts.lock()).saturating_add(bytes) <= self.bytes_max / SMALL_SHARE;
        // Measuring the memory use of the process is slow. So skip it for small queries, and do it without holding the lock.
        let room = if is_small { u64::MAX } else { self.pressure.headroom_bytes().unwrap_or(u64::MAX) };
        let mut accounts = self.accounts.lock();
        let wanted = held(&accounts).saturating_add(bytes);
        if is_small || (accounts.bytes.saturating_add(bytes) <= self.bytes_max && bytes <= room) {
            accounts.bytes += bytes;
            accounts.by_id.insert(attempt.id, (wanted, Arc::clone(attempt)));
            return true;
        }
        let others = || accounts.by_id.values().filter(|(_, other)| other.id != attempt.id);
        let is_leaving = |other: &Attempt| other.dropped.is_cancelled() || other.is_done.load(Ordering::Relaxed);
        let leaving: u64 = others().filter(|(_, other)| is_leaving(other)).map(|(held, _)| held).sum();
        // Choose which query to cancel to free memory. Prefer one that has not been restarted yet. Otherwise a stream of new queries could
        // cancel the same query until it has no attempts left.
        let is_large = |held: u64| held > self.bytes_max / SMALL_SHARE;
        let large = || others().filter(|(held, other)| is_large(*held) && !is_leaving(other));
        match large().max_by_key(|(held, other)| (!other.is_frugal, *held)) {
            _ if wanted > self.bytes_max || !can_wait => attempt.dropped.cancel(),
            _ if leaving >= bytes => {}
            Some((held, other)) if !other.is_frugal && (attempt.is_frugal || *held > wanted) => other.dropped.cancel(),
            Some(_) => attempt.dropped.cancel(),
            // There is no other large query to cancel. Let this query wait, because the allocator may be about to return memory to the
            // system.
            None => {}
        }
        false
    }

    fn release(&self, attempt: &Attempt, bytes: u64) {
        let mut accounts = self.accounts.lock();
        accounts.bytes -= bytes;
        if let Some((held, _)) = accounts.by_id.get_mut(&attempt.id) {
            *held -= bytes;
            if *held == 0 {
                accounts.by_id.remove(&attempt.id);
            }
        }
    }
}

impl QueryMemoryAccount {
    /// Returns a reservation of 0 bytes.
    pub fn reserve_nothing(&self) -> MemoryReservation {
        MemoryReservation { memory: self.clone(), bytes: 0 }
    }

    /// Reserves `bytes`. Like [`MemoryReservation::resize_to_bytes`], it waits or cancels the query if they do not fit into the budget.
    pub async fn reserve(&self, bytes: usize) -> MemoryReservation {
        let mut charge = self.reserve_nothing();
        charge.resize_to_bytes(bytes).await;
        charge
    }

    /// Whether the query was restarted for lack of memory. If so, it should save memory even at the cost of time.
    pub fn should_minimise_memory_use(&self) -> bool {
        self.0.as_ref().is_some_and(|(_, attempt)| attempt.is_frugal)
    }
}

impl MemoryReservation {
    /// Changes the size of this memory reservation. If the new size does not fit into the budget, this waits for memory, or the query is
    /// cancelled by dropping its future.
    pub async fn resize_to_bytes(&mut self, bytes: usize) {
        let Some((budget, attempt)) = &self.memory.0 else { return };
        let bytes = bytes as u64 / STEP_BYTES * STEP_BYTES;
        if bytes > self.bytes {
            budget.take(attempt, bytes - self.bytes).await;
        } else if bytes < self.bytes {
            budget.release(attempt, self.bytes - bytes);
        }
        self.bytes = bytes;
    }

    /// Enlarges this reservation by `bytes` without waiting, and returns whether they fit into the budget. This is for threads that cannot
    /// await. If it returns false, the query should wait for the memory with [`resize_to_bytes`](Self::resize_to_bytes).
    pub fn try_reserve_more_bytes(&mut self, bytes: usize) -> bool {
        let Some((budget, attempt)) = &self.memory.0 else { return true };
        let bytes = bytes as u64 / STEP_BYTES * STEP_BYTES;
        let fits = bytes == 0 || budget.try_take(attempt, bytes, true);
        self.bytes += if fits { bytes } else { 0 };
        fits
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        if let Some((budget, attempt)) = self.memory.0.as_ref().filter(|_| self.bytes > 0) {
            budget.release(attempt, self.bytes);
        }
    }
}

#[cfg(test)]
mod tests;
