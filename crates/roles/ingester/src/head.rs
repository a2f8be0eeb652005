//! The head: the rows of all tenants that are not yet in a committed block, or were committed only recently.
//!
//! A tenant's rows are kept in *generations*, which pass through three states:
//!
//! - *Open* generations accept rows. There is one per write-ahead log: the current log and each older one that was replayed.
//! - *Flushing* generations are being written into a block.
//! - *Retained* generations are committed, and stay as a cache of their block.
//!
//! Each tenant has one lock. It is held to append the rows of a segment or to take a snapshot, never to scan rows or to do I/O.

pub(crate) mod generation;
mod live_symbols;
mod copies;
pub(crate) mod mark;
pub(crate) mod memory;
mod packed;
pub(crate) mod retained;
pub(crate) mod rows;
pub(crate) mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::row_origin::{LogHash, RowOrigin};
use flamelake_model::{TenantId, TimestampNs};
use flamelake_runtime::Backoff;
use hashbrown::HashMap;
use parking_lot::{Mutex, RwLock};
use tracing::Span;

use self::generation::{AppendBuffers, Generation, PARTITION_BYTES, PartitionHead};
use self::live_symbols::LiveSymbols;
use self::mark::TenantMark;
use self::memory::{MemoryAccount, SymbolAccount};
use self::retained::RetainedFlush;
use crate::decoded_frames::FingerprintedFrame;
use crate::error::IngesterError;

/// Delay after a failed flush. It doubles with each further failure.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Maximum number of open tracing spans per tenant. The span of a traced push stays open until the pushed rows are in a block, and further
/// spans are closed early.
const TRACES_MAX: usize = 8;
/// Maximum delay between attempts to flush.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);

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
    /// In the order of their commits.
    retained: Vec<RetainedFlush>,
    /// For each write-ahead log, the last segment whose rows are in blocks or are being flushed. The next batch of rows starts after it.
    pub(crate) cut: BTreeMap<String, u64>,
    /// Per log, the lowest watermark that this ingester accepts in a query. It no longer answers for the rows up to there as unflushed.
    oldest_watermarks: BTreeMap<String, u64>,
    /// The oldest catalog version that this ingester accepts in a query of this tenant. With an older version, the query could miss rows
    /// that are neither in that version's blocks nor in this ingester's memory.
    pub(crate) first_version: u64,
    /// The catalog version after the last flush. Its blocks contain every flushed row, whether or not the row is still in memory.
    flushed_version: u64,
    /// Whether a profile was skipped because the head had it already.
    has_skipped_copies: bool,
}

impl TenantHead {
    /// Adds this tenant's profiles from one log segment. Queries see either all of them or none. The rows join the batch that collects this
    /// log's rows for the next flush. Returns the size of that batch in bytes, as `size_before..size_after`.
    pub(crate) fn apply(
        &self,
        head: &Head,
        log: &str,
        seq: u64,
        frames: impl IntoIterator<Item = FingerprintedFrame>,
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
        let log_hash = LogHash::new(log);
        for FingerprintedFrame { frame, prints, arrival } in frames {
            let service: Arc<str> = Arc::from(frame.strings.get(frame.service_name));
            let live = live.entry(Arc::clone(&service)).or_insert_with(|| LiveSymbols::new(&self.symbol_account));
            let (symbols, rollovers) = live.table_for_new_rows(&self.symbol_account, head.partition_stacks_max);
            let mut growth = 0;
            let partition = generation.partitions.entry((Arc::clone(&service), rollovers)).or_insert_with(|| {
                growth = PARTITION_BYTES;
                PartitionHead::new(service, symbols)
            });
            let log = arrival.is_new.then_some(log_hash);
            RowOrigin::of_profile(log, arrival.shard_key, frame.id, TimestampNs(frame.time_ns))
                .add_to(&mut partition.origins);
            growth += partition.append(seq, &frame, &prints, scratch);
            live.record_use(&scratch.stacks, now);
            generation.bytes += growth;
            head.memory.grow(growth);
        }
        bytes_before..generation.bytes
    }

    /// Stops adding rows to the current generations (batches of in-memory rows), and returns all generations to flush. Those left by an
    /// earlier failed flush come first.
    pub(crate) fn close_generations(&self) -> Vec<Arc<Generation>> {
        let mut state = self.state.lock();
        let left_over = state.flushing.len();
        for (log, generation) in std::mem::take(&mut state.open) {
            if !generation.is_empty() {
                state.cut.insert(log, generation.to);
                state.flushing.push(Arc::new(generation));
            }
        }
        if state.flushing.len() > left_over {
            let flushes_in_memory = state.retained.len() + left_over + 1;
            for live in state.symbols.values_mut() {
                live.begin_flush(flushes_in_memory);
            }
        }
        state.flushing.clone()
    }

    /// Drops the symbol tables that have no rows, and have not been used since `idle_cutoff`.
    pub(crate) fn drop_idle_symbols(&self, idle_cutoff: Duration) {
        let mut state = self.state.lock();
        state.symbols.retain(|_, live| !live.is_idle_since(idle_cutoff));
        // The memory limit counts the map's entries, but not its spare capacity. Shrink the map, so that a burst of services leaves no
        // uncounted memory behind.
        let room = 4 * state.symbols.len();
        state.symbols.shrink_to(room);
    }

    /// Drops all committed rows and unused symbol tables. Tables that newer rows still use are marked for replacement, because a service
    /// that pushes continuously would otherwise never release its symbols.
    pub(crate) fn release_memory(&self, memory: &MemoryAccount) {
        self.drop_retained(memory, Duration::MAX);
        self.drop_idle_symbols(Duration::MAX);
        self.retire_symbols();
    }

    /// Makes the next row of each service start a new symbol table.
    pub(crate) fn retire_symbols(&self) {
        for symbols in self.state.lock().symbols.values_mut() {
            symbols.retire();
        }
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

#[cfg(test)]
mod tests;
