//! The head: the rows of all tenants that are not yet in a committed block, or were committed only recently.
//!
//! A tenant's rows are kept in *generations*, which pass through three states:
//!
//! - *Open* generations accept rows. There is one per write-ahead log: the current log and each older one that was replayed.
//! - *Flushing* generations are being written into a block.
//! - *Retained* generations are committed, and are kept briefly for queries that were planned before the commit.
//!
//! Each tenant has one lock. It is held to append the rows of a segment or to take a snapshot, never to scan rows or to do I/O.

pub(crate) mod generation;
pub(crate) mod mark;
pub(crate) mod memory;
mod packed;
pub(crate) mod rows;
pub(crate) mod snapshot;

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_pprof::frame::ProfileFrame;
use flamelake_runtime::Backoff;
use hashbrown::HashMap;
use parking_lot::{Mutex, RwLock};
use tracing::Span;

use self::generation::{AppendBuffers, Generation, PARTITION_BYTES, PartitionHead, PartitionSymbols};
use self::mark::TenantMark;
use self::memory::{MemoryAccount, SymbolAccount};
use crate::error::IngesterError;

/// Delay after a failed flush. It doubles with each further failure.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Maximum number of open tracing spans per tenant. The span of a traced push stays open until the pushed rows are in a block, and further
/// spans are closed early.
const TRACES_MAX: usize = 8;
/// Maximum delay between attempts to flush.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// A symbol table with fewer stacks is too small to be worth replacing.
const RENEWED_STACKS_MIN: u64 = 2048;

/// The recent rows in memory of all tenants, and the limits that the tenants share.
#[derive(Debug)]
pub(crate) struct Head {
    tenants: RwLock<HashMap<TenantId, Arc<TenantHead>>>,
    pub(crate) memory: Arc<MemoryAccount>,
    tenants_max: usize,
    partition_stacks_max: u64,
}

impl Head {
    pub(crate) fn new(memory: Arc<MemoryAccount>, tenants_max: usize, partition_stacks_max: u64) -> Self {
        Self { tenants: RwLock::default(), memory, tenants_max, partition_stacks_max }
    }

    pub(crate) fn tenant(&self, tenant: &TenantId) -> Option<Arc<TenantHead>> {
        self.tenants.read().get(tenant).cloned()
    }

    /// Removes a tenant's in-memory state, unless it has rows that are not in blocks. Returns true if no state of the tenant is left
    /// afterwards.
    pub(crate) fn forget(&self, tenant: &TenantId) -> bool {
        let mut tenants = self.tenants.write();
        if tenants.get(tenant).is_some_and(|head| head.uncovered_logs().is_empty()) {
            tenants.remove(tenant).inspect(|head| head.release_memory(&self.memory));
        }
        !tenants.contains_key(tenant)
    }

    /// All tenants that have state in memory, sorted by id.
    pub(crate) fn tenants(&self) -> Vec<Arc<TenantHead>> {
        let mut tenants: Vec<_> = self.tenants.read().values().cloned().collect();
        tenants.sort_by(|a, b| a.tenant.cmp(&b.tenant));
        tenants
    }

    /// Returns the tenant's in-memory state, and creates it if necessary. `catalog_version` and `covered` come from the tenant's current
    /// catalog. `covered` has the last segment of each log that is stored in blocks.
    pub(crate) fn open_tenant(
        &self,
        tenant: &TenantId,
        catalog_version: u64,
        covered: &BTreeMap<String, u64>,
    ) -> Result<Arc<TenantHead>, IngesterError> {
        let mut tenants = self.tenants.write();
        if let Some(known) = tenants.get(tenant) {
            return Ok(Arc::clone(known));
        }
        if tenants.len() >= self.tenants_max {
            return Err(IngesterError::TooManyTenants { max: self.tenants_max });
        }
        let head = Arc::new(TenantHead {
            tenant: tenant.clone(),
            flush: tokio::sync::Mutex::new(()),
            retry: Mutex::default(),
            mark: TenantMark::default(),
            traces: HeadTraces::default(),
            symbol_account: SymbolAccount::new(&self.memory),
            state: Mutex::new(TenantState {
                cut: covered.clone(),
                first_version: catalog_version,
                ..TenantState::default()
            }),
        });
        tenants.insert(tenant.clone(), Arc::clone(&head));
        Ok(head)
    }
}

/// The in-memory state of one tenant: its recent rows, its symbol tables and its flush state.
#[derive(Debug)]
pub(crate) struct TenantHead {
    pub(crate) tenant: TenantId,
    /// Held during a flush of this tenant, so that its log segments are committed to blocks in order.
    pub(crate) flush: tokio::sync::Mutex<()>,
    /// When to retry a failed flush.
    pub(crate) retry: Mutex<FlushRetry>,
    pub(crate) mark: TenantMark,
    /// The tracing spans of pushes whose rows are not yet in a block. They stay open until the flush.
    pub(crate) traces: HeadTraces,
    pub(crate) symbol_account: Arc<SymbolAccount>,
    pub(crate) state: Mutex<TenantState>,
}

/// The tracing spans of a tenant's traced pushes. Each span stays open until its rows are in a block.
#[derive(Debug, Default)]
pub(crate) struct HeadTraces(Mutex<Vec<Span>>);

impl HeadTraces {
    /// Keeps a span open until the next flush. Disabled spans and those beyond [`TRACES_MAX`] are not kept.
    pub(crate) fn track(&self, span: impl FnOnce() -> Span) {
        let mut spans = self.0.lock();
        if spans.len() < TRACES_MAX {
            spans.extend(Some(span()).filter(|span| !span.is_disabled()));
        }
    }

    /// Removes and returns all spans.
    pub(crate) fn take(&self) -> Vec<Span> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// The number of consecutive failed flushes, and the earliest time of the next attempt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FlushRetry {
    failures: u32,
    pub(crate) not_before: Duration,
}

impl FlushRetry {
    /// Whether the last flush has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// Records a failed flush and schedules the next attempt. The backoff is exponential, because each attempt encodes a whole block.
    pub(crate) fn record_failure(&mut self, now: Duration) {
        let pause = Backoff::new(RETRY_PAUSE, RETRY_PAUSE_MAX).pause_after_retries(self.failures);
        self.failures += 1;
        self.not_before = now + pause;
    }
}

/// The state behind the lock of a [`TenantHead`].
#[derive(Debug, Default)]
pub(crate) struct TenantState {
    symbols: HashMap<Arc<str>, LiveSymbols>,
    /// For each write-ahead log, the batch of rows (a generation) to which new rows from that log are added.
    pub(crate) open: BTreeMap<String, Generation>,
    pub(crate) flushing: Vec<Arc<Generation>>,
    pub(crate) retained: Vec<RetainedGeneration>,
    /// For each write-ahead log, the last segment whose rows are in blocks or are being flushed. The next batch of rows starts after it.
    pub(crate) cut: BTreeMap<String, u64>,
    /// Per log, the highest segment whose rows have been dropped from memory.
    pub(crate) dropped: BTreeMap<String, u64>,
    /// The oldest catalog version that this ingester accepts in a query of this tenant. With an older version, the query could miss rows
    /// that are neither in that version's blocks nor in this ingester's memory.
    pub(crate) first_version: u64,
    /// The catalog version after the last flush. Its blocks contain every flushed row, whether or not the row is still in memory.
    flushed_version: u64,
}

/// The symbol table to which a service's new rows are added.
#[derive(Debug)]
struct LiveSymbols {
    symbols: Arc<PartitionSymbols>,
    /// How many times the service's symbol table has been replaced by a new one. Rows that use different tables go into different
    /// partitions of a block.
    rollovers: u32,
    used_at: Duration,
    /// If true, the next row of the service starts a new symbol table, so that this table is freed together with its rows.
    is_retired: bool,
    /// How many stacks the table had when its first rows were flushed. `None` until then.
    stacks_at_first_flush: Option<u64>,
}

impl LiveSymbols {
    fn new(account: &Arc<SymbolAccount>, rollovers: u32, now: Duration) -> Self {
        let symbols = PartitionSymbols::new(account);
        Self { symbols, rollovers, used_at: now, is_retired: false, stacks_at_first_flush: None }
    }

    /// Retires the table at a flush if it has grown by half since its first one. Each deploy adds stacks that the version before never sends
    /// again. They would take memory, and each query with a stack filter would go through them.
    fn retire_if_outgrown(&mut self) {
        let stacks = self.symbols.stack_count();
        let first = *self.stacks_at_first_flush.get_or_insert(stacks);
        self.is_retired |= stacks >= RENEWED_STACKS_MIN && stacks > first + first / 2;
    }
}

/// A batch of rows (a generation) that is already in a block. It stays in memory for queries that were planned before the block was
/// committed.
#[derive(Debug)]
pub(crate) struct RetainedGeneration {
    pub(crate) generation: Arc<Generation>,
    pub(crate) committed_at: Duration,
}

impl TenantHead {
    /// Adds this tenant's profiles from one log segment. Queries see either all of them or none. The rows join the batch that collects this
    /// log's rows for the next flush. Returns the size of that batch in bytes, as `size_before..size_after`.
    pub(crate) fn apply(
        &self,
        head: &Head,
        log: &str,
        seq: u64,
        frames: &[impl Borrow<ProfileFrame>],
        now: Duration,
        scratch: &mut AppendBuffers,
    ) -> Range<u64> {
        let mut state = self.state.lock();
        let TenantState { symbols: live, open, cut, .. } = &mut *state;
        let generation = open
            .entry(log.to_owned())
            .or_insert_with(|| Generation::new(log, cut.get(log).copied().unwrap_or_default()));
        // Record the log segment in the batch before adding its rows. If adding the rows panics, the batch still refers to the segment, so
        // the write-ahead log is not deleted.
        generation.to = seq;
        generation.first_seq.get_or_insert(seq);
        generation.opened_at.get_or_insert(now);
        let bytes_before = generation.bytes;
        for frame in frames.iter().map(Borrow::borrow) {
            let service: Arc<str> = Arc::from(frame.strings.get(frame.service_name));
            let (symbols, rollovers) =
                current_symbols(live, &self.symbol_account, &service, now, head.partition_stacks_max);
            let mut growth = 0;
            let partition = generation.partitions.entry((Arc::clone(&service), rollovers)).or_insert_with(|| {
                growth = PARTITION_BYTES;
                PartitionHead::new(service, symbols)
            });
            growth += partition.append(seq, frame, scratch);
            generation.bytes += growth;
            head.memory.grow(growth);
        }
        bytes_before..generation.bytes
    }

    /// Stops adding rows to the current generations (batches of in-memory rows), and returns all generations to flush. Those left by an
    /// earlier failed flush come first.
    pub(crate) fn close_generations(&self) -> Vec<Arc<Generation>> {
        let mut state = self.state.lock();
        for (log, generation) in std::mem::take(&mut state.open) {
            if !generation.is_empty() {
                state.cut.insert(log, generation.to);
                state.flushing.push(Arc::new(generation));
            }
        }
        state.symbols.values_mut().for_each(LiveSymbols::retire_if_outgrown);
        state.flushing.clone()
    }

    /// Records that the generations are now in committed blocks. They stay in memory for a short time and are then dropped.
    pub(crate) fn mark_committed(&self, generations: &[Arc<Generation>], version: u64, now: Duration) {
        let mut state = self.state.lock();
        state.flushed_version = version;
        state.flushing.retain(|flushing| !generations.iter().any(|done| Arc::ptr_eq(flushing, done)));
        state.retained.extend(
            generations
                .iter()
                .map(|generation| RetainedGeneration { generation: Arc::clone(generation), committed_at: now }),
        );
    }

    /// Removes all state for a write-ahead log that has been deleted completely. The catalog may now also forget how much of that log is in
    /// blocks.
    pub(crate) fn forget_log(&self, memory: &MemoryAccount, log: &str) {
        let mut state = self.state.lock();
        let removed: Vec<RetainedGeneration> =
            state.retained.extract_if(.., |retained| retained.generation.log == log).collect();
        removed.iter().for_each(|retained| memory.shrink(retained.generation.bytes));
        if state.dropped.remove(log).is_some() || !removed.is_empty() {
            // The entry that was just removed from `dropped` recorded which rows of this log are no longer in memory. Without it, a query
            // that was planned before the last flush could miss those rows unnoticed. So refuse such queries from now on.
            state.first_version = state.flushed_version.max(state.first_version);
        }
    }

    /// Frees rows that are already in blocks: those committed before `cutoff`, and the oldest ones while they exceed `bytes_max` in total.
    /// Also drops symbol tables that have no rows and have not been used since `idle_cutoff`.
    pub(crate) fn drop_retained(
        &self,
        memory: &MemoryAccount,
        cutoff: Duration,
        bytes_max: u64,
        idle_cutoff: Duration,
    ) {
        let mut state = self.state.lock();
        let mut bytes: u64 = state.retained.iter().map(|retained| retained.generation.bytes).sum();
        // The list is in commit order, so the oldest rows are dropped first.
        let removed = state.retained.iter().take_while(|retained| {
            let is_expired = retained.committed_at <= cutoff || bytes > bytes_max;
            bytes -= retained.generation.bytes;
            is_expired
        });
        let removed = removed.count();
        for RetainedGeneration { generation, .. } in state.retained.drain(..removed).collect::<Vec<_>>() {
            let dropped = state.dropped.entry(generation.log.clone()).or_default();
            *dropped = generation.to.max(*dropped);
            memory.shrink(generation.bytes);
        }
        // The rows of a service hold a reference to their symbol table, so a count of 1 means that no rows use the table.
        state.symbols.retain(|_, live| Arc::strong_count(&live.symbols) > 1 || live.used_at > idle_cutoff);
        // The memory limit counts the map's entries, but not its spare capacity. Shrink the map, so that a burst of services leaves no
        // uncounted memory behind.
        let room = 4 * state.symbols.len();
        state.symbols.shrink_to(room);
    }

    /// Drops all committed rows and unused symbol tables. Tables that newer rows still use are marked for replacement, because a service
    /// that pushes continuously would otherwise never release its symbols.
    pub(crate) fn release_memory(&self, memory: &MemoryAccount) {
        self.drop_retained(memory, Duration::MAX, 0, Duration::MAX);
        self.state.lock().symbols.values_mut().for_each(|live| live.is_retired = true);
    }

    /// Whether the tenant has unflushed rows in any of the given write-ahead log segments. `segments` maps a log's name to a segment
    /// number, and stands for all segments up to and including that one.
    pub(crate) fn has_rows_in(&self, segments: &BTreeMap<String, u64>) -> bool {
        segments.iter().any(|(log, last)| self.first_uncovered_segment(log).is_some_and(|first| first <= *last))
    }

    /// The first segment of `log` with rows that are not in a committed block, or `None` if all its rows are in blocks.
    pub(crate) fn first_uncovered_segment(&self, log: &str) -> Option<u64> {
        let state = self.state.lock();
        let open = state.open.get(log).into_iter();
        let flushing = state.flushing.iter().map(Arc::as_ref).filter(|generation| generation.log == log);
        open.chain(flushing).filter_map(|generation| generation.first_seq).min()
    }

    /// Returns the first segment of `log` that holds unflushed rows of this tenant. Returns `None` if no segment does, or if the tenant's
    /// flush must not be postponed, which is so in these cases:
    ///
    /// - The tenant has no catalog yet. Queriers and compactors only discover a tenant when its first block is written.
    /// - A flush has begun or failed.
    /// - Some rows come from an older log that was replayed. Their real age is unknown, and the length of that log is not tracked.
    pub(crate) fn first_deferrable_segment(&self, log: &str) -> Option<u64> {
        let state = self.state.lock();
        let has_catalog = state.first_version.max(state.flushed_version) > 0;
        let is_deferrable = has_catalog && state.flushing.is_empty() && state.open.len() == 1;
        state.open.get(log).filter(|_| is_deferrable)?.first_seq
    }

    /// Returns the last segment of `log` whose rows are in blocks or are being flushed. A replay skips all segments up to it.
    pub(crate) fn covered_segment(&self, log: &str) -> u64 {
        self.state.lock().cut.get(log).copied().unwrap_or_default()
    }

    /// The logs with rows that are not in a committed block.
    pub(crate) fn uncovered_logs(&self) -> BTreeSet<String> {
        let state = self.state.lock();
        let generations = state.open.values().chain(state.flushing.iter().map(Arc::as_ref));
        generations.map(|generation| generation.log.clone()).collect()
    }

    /// The size of the rows that are not in a committed block, and the time at which the oldest of them arrived.
    pub(crate) fn uncommitted_bytes_and_start(&self) -> (u64, Option<Duration>) {
        let state = self.state.lock();
        let generations = || state.open.values().chain(state.flushing.iter().map(Arc::as_ref));
        let bytes = generations().map(|generation| generation.bytes).sum();
        let oldest = generations().filter_map(|generation| generation.opened_at).min();
        (bytes, oldest)
    }
}

/// Returns the symbol table for new rows of a service, and how often it has been replaced. A table that is marked for replacement or has
/// `stacks_max` stacks is replaced by an empty one.
fn current_symbols(
    live: &mut HashMap<Arc<str>, LiveSymbols>,
    account: &Arc<SymbolAccount>,
    service: &Arc<str>,
    now: Duration,
    stacks_max: u64,
) -> (Arc<PartitionSymbols>, u32) {
    let live = live.entry(Arc::clone(service)).or_insert_with(|| LiveSymbols::new(account, 0, now));
    if live.is_retired || live.symbols.stack_count() >= stacks_max {
        *live = LiveSymbols::new(account, live.rollovers + 1, now);
    }
    live.used_at = now;
    (Arc::clone(&live.symbols), live.rollovers)
}

#[cfg(test)]
mod tests;
