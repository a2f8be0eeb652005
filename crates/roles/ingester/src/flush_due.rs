//! Decides which tenants are flushed now, and flushes them (docs/design/log.md#when-rows-are-flushed).
//!
//! This module decides only when rows move into blocks. Until then the rows are in the log and in the head, so durability and query results
//! do not depend on the choice.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use futures::StreamExt;
use tracing::warn;

use crate::flush_all::flush_each;
use crate::head::TenantHead;
use crate::retention::drop_retained;
use crate::shared::IngesterState;
use crate::small_heads::{DeferralBudget, limit_to_current_day, may_hold_duplicates};

/// Maximum number of tenants that one round flushes to free memory. The same limit applies separately to flushes for other reasons, such as
/// age. This keeps rounds short, so that thousands of due tenants cannot delay the reaction to low memory.
const ROUND_TENANTS_MAX: usize = 256;
/// When the bucket is down, all tenants fail, and each named one raises an alert.
const FAILING_TENANTS_NAMED_MAX: usize = 20;

/// A tenant with rows that are not in a committed block.
struct Backlog {
    head: Arc<TenantHead>,
    rows_bytes: u64,
    /// The memory that a flush can release: rows and symbols.
    memory_bytes: u64,
    age: Duration,
    /// Whether the flush is deliberately postponed: the rows are older than `ingester.flush-interval`, but small enough to wait.
    is_waiting: bool,
}

/// Runs one round of flushes, and requests the next one at once if more are needed. Returns whether any flush succeeded.
pub(crate) async fn flush_due(shared: &Arc<IngesterState>) -> bool {
    let now = shared.clock.monotonic();
    let memory = &shared.head.memory;
    let mut excess = 0;
    if memory.is_near_full() {
        // First free the rows that are already in blocks and were kept only for queries. That needs no requests to the bucket.
        drop_retained(shared);
        excess = memory.excess_bytes();
    }
    let mut backlogs = backlogs(shared, now);
    mark_waiting(shared, &mut backlogs, now);
    // Alerts treat old unflushed rows as a sign of failing flushes. So this gauge leaves out the small tenants whose flush is postponed on
    // purpose.
    let oldest =
        backlogs.iter().filter(|backlog| !backlog.is_waiting).map(|backlog| backlog.age).max().unwrap_or_default();
    shared.metrics.oldest_unflushed_seconds.set(oldest.as_secs() as i64);
    let failing = backlogs.iter().filter(|backlog| backlog.head.retry.lock().has_failed());
    let mut tenants = shared.bucket.list_refused_keys();
    tenants.extend(failing.map(|backlog| backlog.head.tenant.clone()));
    let failing = tenants.into_iter().map(|tenant| (tenant, 1));
    flamelake_telemetry::set_problems_by_tenant(&shared.metrics.failing_tenants, FAILING_TENANTS_NAMED_MAX, failing);
    backlogs.retain(|backlog| now >= backlog.head.retry.lock().not_before);
    let mut due = take_largest(&mut backlogs, excess);
    let for_memory: BTreeSet<TenantId> = due.iter().map(|head| head.tenant.clone()).collect();
    retain_due(shared, &mut backlogs);
    let has_more = backlogs.len() > ROUND_TENANTS_MAX;
    due.extend(backlogs.into_iter().take(ROUND_TENANTS_MAX).map(|backlog| backlog.head));

    let mut flushed = false;
    let mut outcomes = flush_each(shared, due);
    while let Some((head, outcome)) = outcomes.next().await {
        match outcome {
            Ok(()) => {
                flushed = true;
                if for_memory.contains(&head.tenant) {
                    head.release_memory(memory);
                }
            }
            Err(error) => {
                warn!(tenant = %head.tenant, error = &error as &dyn std::error::Error, "flush failed: cannot write the tenant's recent profiles into a block; this will be retried");
            }
        }
    }
    // Request another round only after a success, so that failing flushes do not cause a busy loop.
    if flushed && (has_more || memory.used_bytes() > memory.near_full_bytes()) {
        shared.flush_requested.notify_one();
    }
    flushed
}

/// The tenants with uncommitted rows, sorted by id. All later sorts are stable, so every choice is deterministic.
fn backlogs(shared: &IngesterState, now: Duration) -> Vec<Backlog> {
    let backlog = |head: Arc<TenantHead>| {
        let (rows_bytes, opened_at) = head.uncommitted_bytes_and_start();
        let age = now.saturating_sub(opened_at?);
        Some(Backlog {
            rows_bytes,
            memory_bytes: rows_bytes + head.symbol_account.bytes(),
            age,
            is_waiting: false,
            head,
        })
    };
    shared.head.tenants().into_iter().filter_map(backlog).collect()
}

/// Sets `is_waiting` for the tenants that have so few rows in memory that their flush may be postponed. The memory for postponed rows is
/// limited, so the smallest tenants are chosen first. Postponing them saves the most bucket requests per byte of memory.
fn mark_waiting(shared: &IngesterState, backlogs: &mut [Backlog], now: Duration) {
    let Ok(journal) = shared.journal() else { return };
    let interval = limit_to_current_day(shared.small_flush_interval, shared.clock.unix_nanos());
    let mut room = DeferralBudget::measure(&journal, interval, shared.log_bytes_max, shared.head.memory.max());
    backlogs.sort_by_key(|backlog| backlog.rows_bytes);
    for backlog in backlogs.iter_mut().filter(|backlog| backlog.age >= shared.config.flush_interval) {
        backlog.is_waiting = !may_hold_duplicates(&backlog.head, now - backlog.age)
            && room.admit(&backlog.head, backlog.rows_bytes, backlog.age);
    }
}

/// Chooses the tenants to flush in order to free `excess` bytes of memory, largest first. Removes them from `backlogs` and returns them.
fn take_largest(backlogs: &mut Vec<Backlog>, mut excess: u64) -> Vec<Arc<TenantHead>> {
    if excess == 0 {
        return Vec::new();
    }
    backlogs.sort_by_key(|backlog| Reverse(backlog.memory_bytes));
    let mut count = 0;
    while excess > 0 && count < backlogs.len().min(ROUND_TENANTS_MAX) {
        excess = excess.saturating_sub(backlogs[count].memory_bytes);
        count += 1;
    }
    backlogs.drain(..count).map(|backlog| backlog.head).collect()
}

/// Keeps only the tenants that are due for a flush. A tenant is due if its rows are large or old enough. It is also due if the write-ahead
/// log is half full, and the oldest segments hold its rows. The result has the large tenants first, and is then sorted by age.
fn retain_due(shared: &IngesterState, backlogs: &mut Vec<Backlog>) {
    // When the write-ahead log is half full, flush enough tenants to shrink it to a quarter of its limit. The gap between the two
    // thresholds makes such flushes rarer, and their blocks larger.
    let journal = shared.half_full_log();
    let oldest_segments =
        journal.map(|journal| journal.last_segment_to_flush_per_log(shared.log_bytes_max / 4)).unwrap_or_default();
    let is_large = |backlog: &Backlog| backlog.rows_bytes >= shared.config.flush_bytes.0;
    backlogs.retain(|backlog| {
        let is_old = backlog.age >= shared.config.flush_interval && !backlog.is_waiting;
        is_large(backlog) || is_old || backlog.head.has_rows_in(&oldest_segments)
    });
    backlogs.sort_by_key(|backlog| Reverse((is_large(backlog), backlog.age)));
}

#[cfg(test)]
mod tests;
