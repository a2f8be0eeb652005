//! One budget for what the queries of a process build, whichever role builds it (docs/operations/memory.md#queries).
//!
//! Code that builds something large holds a [`Charge`] of that size. If a charge does not fit, the largest query is dropped and starts
//! again later, frugally and without other large ones. No query waits while it holds what another one waits for, so there is no deadlock.
//! A refusal ends the query's future from outside, so the code in between cannot mistake it for the failure of a block or a member.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::clock::SharedClock;
use crate::memory::MemoryPressure;

/// Charges change in steps of this size, so that small queries take no lock.
const STEP_BYTES: u64 = 1 << 20;
/// A query with less than this share of the budget is small: it runs even while other parts of the process use all memory.
const SMALL_SHARE: u64 = 64;
/// A query that starts again waits until the others hold less than this share.
const QUIET_SHARE: u64 = 8;
/// Attempts of a query, including the first.
const ATTEMPTS_MAX: u32 = 3;
/// How long a charge waits for memory that is on its way back. The allocator returns freed memory after a second.
const WAIT_MAX: Duration = Duration::from_secs(3);
const CHECK_EVERY: Duration = Duration::from_millis(20);

static OF_PROCESS: OnceLock<Arc<QueryBudget>> = OnceLock::new();

tokio::task_local! {
    static CURRENT: QueryMemory;
}

/// A query that did not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the query needs more memory than is free; queries may use {} MiB (memory.limit): select fewer services or labels, or shorten the range",
    bytes_max >> 20
)]
pub struct QueryTooLarge {
    /// The budget of all queries.
    pub bytes_max: u64,
}

/// The memory of all queries of a process.
#[derive(Debug)]
pub struct QueryBudget {
    bytes_max: u64,
    /// Charges are estimates, and other parts of the process need memory too. So what the process really holds counts as well.
    pressure: MemoryPressure,
    clock: SharedClock,
    accounts: Mutex<Accounts>,
    /// Held by the query that has started again. The others queue for it.
    second_chance: tokio::sync::Mutex<()>,
    next_id: AtomicU64,
    restarts: AtomicU64,
    refusals: AtomicU64,
}

#[derive(Debug, Default)]
struct Accounts {
    bytes: u64,
    /// Only of queries that hold something.
    by_id: BTreeMap<u64, (u64, Arc<Attempt>)>,
}

/// One attempt of one query.
#[derive(Debug)]
struct Attempt {
    id: u64,
    is_frugal: bool,
    /// Cancelled to drop it.
    dropped: CancellationToken,
    /// It has its answer, and holds memory only until that is sent.
    is_done: AtomicBool,
}

/// What a query is charged to. Clones are of the same query.
#[derive(Clone, Debug, Default)]
pub struct QueryMemory(Option<(Arc<QueryBudget>, Arc<Attempt>)>);

/// Bytes that count against a query until this is dropped.
#[derive(Debug)]
pub struct Charge {
    memory: QueryMemory,
    bytes: u64,
}

/// Runs a query within the budget of the process, if it has one. `attempt` is called again if the query had to give way.
pub async fn within_budget<F: Future>(attempt: impl Fn() -> F) -> Result<F::Output, QueryTooLarge> {
    match OF_PROCESS.get() {
        Some(budget) => budget.run(attempt).await,
        None => Ok(attempt().await),
    }
}

impl QueryBudget {
    /// Queries may hold `bytes_max` together, and may not raise the process above `pressure`.
    pub fn new(bytes_max: u64, pressure: MemoryPressure, clock: SharedClock) -> Arc<Self> {
        let (accounts, second_chance) = Default::default();
        let [next_id, restarts, refusals] = Default::default();
        Arc::new(Self { bytes_max, pressure, clock, accounts, second_chance, next_id, restarts, refusals })
    }

    /// Makes this the budget of [`within_budget`]. Called once, at the start.
    pub fn install(self: &Arc<Self>) {
        OF_PROCESS.get_or_init(|| Arc::clone(self));
    }

    /// What queries hold now.
    pub fn bytes(&self) -> u64 {
        self.accounts.lock().bytes
    }

    /// How often a query has had to start again, and how many queries have failed.
    pub fn restarts_and_refusals(&self) -> (u64, u64) {
        (self.restarts.load(Ordering::Relaxed), self.refusals.load(Ordering::Relaxed))
    }

    /// Runs a query. Within another query, such as a role that the querier calls in memory, it is a part of that one.
    pub async fn run<F: Future>(self: &Arc<Self>, attempt: impl Fn() -> F) -> Result<F::Output, QueryTooLarge> {
        if QueryMemory::current().0.is_some() {
            return Ok(attempt().await);
        }
        if let Some(output) = self.attempt(false, &attempt).await {
            return Ok(output);
        }
        let _alone = self.second_chance.lock().await;
        for _ in 1..ATTEMPTS_MAX {
            self.restarts.fetch_add(1, Ordering::Relaxed);
            self.until_quiet().await;
            if let Some(output) = self.attempt(true, &attempt).await {
                return Ok(output);
            }
            // Without large queries beside it, another attempt would end the same way.
            if self.until_quiet().await {
                break;
            }
        }
        self.refusals.fetch_add(1, Ordering::Relaxed);
        Err(QueryTooLarge { bytes_max: self.bytes_max })
    }

    /// `None` if it was dropped.
    async fn attempt<F: Future>(self: &Arc<Self>, is_frugal: bool, work: &impl Fn() -> F) -> Option<F::Output> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let attempt = Arc::new(Attempt { id, is_frugal, dropped: CancellationToken::new(), is_done: false.into() });
        let memory = QueryMemory(Some((Arc::clone(self), Arc::clone(&attempt))));
        let output = attempt.dropped.run_until_cancelled(memory.scope(async { work().await })).await;
        attempt.is_done.store(output.is_some(), Ordering::Relaxed);
        output
    }

    /// Waits until no large query holds memory. True if no other one did: what a dropped query holds is on its way back.
    async fn until_quiet(&self) -> bool {
        let mut was_quiet = true;
        let until = self.clock.monotonic() + 10 * WAIT_MAX;
        while self.bytes() > self.bytes_max / QUIET_SHARE && self.clock.monotonic() < until {
            let running = |accounts: &Accounts| -> u64 {
                let running = accounts.by_id.values().filter(|(_, attempt)| !attempt.dropped.is_cancelled());
                running.map(|(bytes, _)| bytes).sum()
            };
            was_quiet &= running(&self.accounts.lock()) <= self.bytes_max / QUIET_SHARE;
            self.clock.sleep(CHECK_EVERY).await;
        }
        was_quiet
    }

    /// Ends when the bytes are granted. Never ends if the attempt is dropped instead.
    async fn take(&self, attempt: &Arc<Attempt>, bytes: u64) {
        let until = self.clock.monotonic() + WAIT_MAX;
        while !self.try_take(attempt, bytes, self.clock.monotonic() < until) {
            if attempt.dropped.is_cancelled() {
                return std::future::pending().await;
            }
            self.clock.sleep(CHECK_EVERY).await;
        }
    }

    /// Grants the bytes, or drops the largest query so that the next call can.
    fn try_take(&self, attempt: &Arc<Attempt>, bytes: u64, can_wait: bool) -> bool {
        let room = self.pressure.room_bytes().unwrap_or(u64::MAX);
        let mut accounts = self.accounts.lock();
        let wanted = accounts.by_id.get(&attempt.id).map_or(0, |(held, _)| *held).saturating_add(bytes);
        let is_small = wanted <= self.bytes_max / SMALL_SHARE;
        if is_small || (accounts.bytes.saturating_add(bytes) <= self.bytes_max && bytes <= room) {
            accounts.bytes += bytes;
            accounts.by_id.insert(attempt.id, (wanted, Arc::clone(attempt)));
            return true;
        }
        let others = || accounts.by_id.values().filter(|(_, other)| other.id != attempt.id);
        let is_leaving = |other: &Attempt| other.dropped.is_cancelled() || other.is_done.load(Ordering::Relaxed);
        let leaving: u64 = others().filter(|(_, other)| is_leaving(other)).map(|(held, _)| held).sum();
        // A query that has started again has given way once. Otherwise a stream of new queries could use up its attempts.
        let is_large = |held: u64| held > self.bytes_max / SMALL_SHARE;
        let large = || others().filter(|(held, other)| is_large(*held) && !is_leaving(other));
        match large().max_by_key(|(held, other)| (!other.is_frugal, *held)) {
            _ if wanted > self.bytes_max || !can_wait => attempt.dropped.cancel(),
            _ if leaving >= bytes => {}
            Some((held, other)) if !other.is_frugal && (attempt.is_frugal || *held > wanted) => other.dropped.cancel(),
            Some(_) => attempt.dropped.cancel(),
            // No query is in the way: the allocator may be about to return memory.
            None => {}
        }
        false
    }

    fn give_back(&self, attempt: &Attempt, bytes: u64) {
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

impl QueryMemory {
    /// That of the query which this task works for; without a limit outside of a query. Other tasks have to be given it.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Makes this the [`current`](Self::current) one of a future.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }

    /// Has the query been dropped before? Then it should save memory, even if that takes longer.
    pub fn is_frugal(&self) -> bool {
        self.0.as_ref().is_some_and(|(_, attempt)| attempt.is_frugal)
    }
}

impl Charge {
    /// No bytes yet, of the current query.
    pub fn empty() -> Self {
        Self { memory: QueryMemory::current(), bytes: 0 }
    }

    /// These bytes of the current query; see [`set`](Self::set).
    pub async fn of(bytes: usize) -> Self {
        let mut charge = Self::empty();
        charge.set(bytes).await;
        charge
    }

    /// Changes the size. If it does not fit, this waits, or the future of the query is dropped.
    pub async fn set(&mut self, bytes: usize) {
        let Some((budget, attempt)) = &self.memory.0 else { return };
        let bytes = bytes as u64 / STEP_BYTES * STEP_BYTES;
        if bytes > self.bytes {
            budget.take(attempt, bytes - self.bytes).await;
        } else if bytes < self.bytes {
            budget.give_back(attempt, self.bytes - bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Some((budget, attempt)) = self.memory.0.as_ref().filter(|_| self.bytes > 0) {
            budget.give_back(attempt, self.bytes);
        }
    }
}

#[cfg(test)]
mod tests;
