//! Opens and closes this ingester's marks in a tenant's catalog (docs/design/pushes.md#open-marks).
//!
//! A *mark* is an entry in the catalog that names a write-ahead log, and so directs the tenant's queries to that log's ingester. A log's
//! *watermark* is its last segment that the tenant's blocks cover.
//!
//! The invariant is that a log with acknowledged rows above its watermark has an open mark. Queries rely on it, because they are sent only
//! to the ingesters whose logs have a mark. A mark without rows only costs an unnecessary call.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::{CatalogState, Commit, IngesterMark};
use tracing::debug;

use crate::error::IngesterError;
use crate::head::TenantHead;
use crate::shared::IngesterState;

/// While a push is in progress, prevents the removal of the catalog entry that directs the tenant's queries to this ingester (its mark).
/// Drop this guard only when the rows are in memory, or the write has failed.
#[derive(Debug)]
pub(crate) struct MarkGuard(Arc<TenantHead>);

impl Drop for MarkGuard {
    fn drop(&mut self) {
        self.0.mark.state.lock().pushes -= 1;
    }
}

/// Makes sure that the tenant's catalog has a mark for `log`: an entry that directs queries to this ingester. Returns a guard that prevents
/// the mark's removal. Only the first push after an idle period needs a catalog commit.
pub(crate) async fn acquire(
    shared: &IngesterState,
    head: &Arc<TenantHead>,
    log: &str,
) -> Result<MarkGuard, IngesterError> {
    let now = shared.clock.monotonic();
    // Count this push as running before checking that the catalog has an entry (mark) that directs queries to this log. A concurrent
    // `review` then does not remove the entry during the push.
    let hold = {
        let mut state = head.mark.state.lock();
        state.pushes += 1;
        state.pushed_at = Some(now);
        MarkGuard(Arc::clone(head))
    };
    let is_open = || head.mark.state.lock().current.as_ref().is_some_and(|mark| mark.log_name() == Some(log));
    if !is_open() {
        let _guard = head.mark.commit_lock.lock().await;
        // Check again. While this push waited for the lock, another push may have added the catalog entry (mark) for this log.
        if !is_open() {
            // The commit below adds the catalog entry (mark) that directs queries to this log. It may take effect even if it reports a
            // failure. So first schedule the next `review`, which removes the entry when it is no longer needed.
            head.mark.state.lock().review_at.get_or_insert(now + shared.config.flush_interval);
            // Always create a new mark (the catalog entry that directs queries to this ingester). An existing one must not be reused,
            // because a commit that removes it may still be in flight.
            let mark = shared.catalog.generate_mark(log);
            commit(shared, head, std::slice::from_ref(&mark), &[]).await?;
            head.mark.state.lock().current = Some(mark);
            if let Some(state) = shared.catalog.cached_state(&head.tenant) {
                note_move(shared, head, &state, log, has_recent_rows_of_others(shared, &state, log));
            }
        }
    }
    Ok(hold)
}

/// Adds the missing catalog entries that direct the tenant's queries to this ingester (marks), and removes those that are no longer needed.
/// `open_log` returns the write-ahead log to which pushes are written, or `None` if the ingester accepts no more pushes.
pub(crate) async fn review(
    shared: &IngesterState,
    head: &TenantHead,
    open_log: impl FnOnce() -> Result<Option<String>, IngesterError>,
) -> Result<(), IngesterError> {
    let _guard = head.mark.commit_lock.lock().await;
    let state = shared.catalog.load_and_verify_last_commit(&head.tenant).await;
    let state = state.map_err(|source| IngesterError::Catalog { tenant: head.tenant.clone(), source })?;
    // Get the name of the open write-ahead log only after locking `commit_lock`. Otherwise a push could meanwhile add a catalog entry (mark) for a
    // newer log, and the code below would remove that entry as obsolete.
    let open_log = open_log()?;
    if let Some(log) = &open_log {
        note_move(shared, head, &state, log, false);
    }
    let needed = needed_logs(shared, head, &state, open_log);
    let is_obsolete = |log: &str| !needed.contains(log) && shared.may_close_marks_of(log);
    let close: Vec<IngesterMark> =
        state.marks.iter().filter(|mark| mark.log_name().is_some_and(is_obsolete)).cloned().collect();
    commit(shared, head, &missing_marks(shared, &state, &needed), &close).await?;
    let next = shared.clock.monotonic() + shared.config.flush_interval;
    head.mark.state.lock().review_at = (!needed.is_empty()).then_some(next);
    Ok(())
}

/// Adds a mark (a catalog entry that directs queries to this ingester) for each replayed write-ahead log that has unflushed rows but no
/// mark. The mark is missing if an earlier release wrote the rows, or if the catalog was lost.
pub(crate) async fn open_for_replayed(shared: &IngesterState, head: &TenantHead) -> Result<(), IngesterError> {
    let logs = head.uncovered_logs();
    if logs.is_empty() {
        return Ok(());
    }
    let state = shared.catalog.load_without_periodic_listing(&head.tenant).await;
    let state = state.map_err(|source| IngesterError::Catalog { tenant: head.tenant.clone(), source })?;
    commit(shared, head, &missing_marks(shared, &state, &logs), &[]).await?;
    head.mark.state.lock().review_at = Some(shared.clock.monotonic() + shared.config.flush_interval);
    Ok(())
}

/// Records the current time in `moved_at` if the tenant's pushes may have moved from one ingester to another. Both ingesters may then hold
/// a copy of a retried push. A move is assumed if `has_moved` is true, or if the catalog has begun to direct queries to another ingester's
/// log.
fn note_move(shared: &IngesterState, head: &TenantHead, state: &CatalogState, own_log: &str, has_moved: bool) {
    let other_marks = state.marks.iter().filter(|mark| mark.log_name().is_some_and(|log| is_of_another(log, own_log)));
    let other_marks: BTreeSet<IngesterMark> = other_marks.cloned().collect();
    let mut own = head.mark.state.lock();
    if has_moved || !other_marks.is_subset(&own.other_marks) {
        own.moved_at = Some(shared.clock.monotonic());
    }
    own.other_marks = other_marks;
}

/// Whether another ingester wrote one of the tenant's blocks within the last `ingester.dedup-window`. This shows that the tenant's pushes
/// recently went to that ingester, even if it has left the cluster since.
fn has_recent_rows_of_others(shared: &IngesterState, state: &CatalogState, own_log: &str) -> bool {
    let since =
        Duration::from_nanos(shared.clock.unix_nanos().unsigned_abs()).saturating_sub(shared.config.dedup_window);
    let recent =
        state.blocks.values().rev().take_while(|meta| Duration::from_millis(meta.ulid.timestamp_ms()) >= since);
    recent.flat_map(|meta| &meta.log_ranges).any(|range| is_of_another(&range.log, own_log))
}

/// Whether `log` belongs to another ingester. The name of a log is `<ingester>/<epoch>`, where the epoch is the id of one log of that
/// ingester.
fn is_of_another(log: &str, own_log: &str) -> bool {
    log.split('/').next() != own_log.split('/').next()
}

/// Returns the write-ahead logs that have unflushed rows of the tenant, or may soon get some. Each of them needs a mark: a catalog entry
/// that directs queries to this ingester.
///
/// Also forgets the current mark if the catalog has lost it, or if it is about to be removed. The next push then adds a new one.
fn needed_logs(
    shared: &IngesterState,
    head: &TenantHead,
    state: &CatalogState,
    open_log: Option<String>,
) -> BTreeSet<String> {
    let now = shared.clock.monotonic();
    // Holding this lock ensures that no concurrent push is overlooked. A finished push has its rows in memory, and a running push is
    // counted in `pushes`. A later push will see the result of this check, and opens its own mark if necessary.
    let mut own = head.mark.state.lock();
    let mut needed = head.uncovered_logs();
    let is_in_use = own.pushes > 0 || own.pushed_at.is_some_and(|at| now < at + shared.config.flush_interval);
    needed.extend(open_log.filter(|_| is_in_use));
    own.current.take_if(|mark| !state.marks.contains(mark) || mark.log_name().is_none_or(|log| !needed.contains(log)));
    needed
}

/// Returns a new mark (a catalog entry that directs queries to a log's ingester) for each of the `logs` that lacks one. The caller must
/// commit them.
fn missing_marks(shared: &IngesterState, state: &CatalogState, logs: &BTreeSet<String>) -> Vec<IngesterMark> {
    let is_marked = |log: &str| state.marks.iter().any(|mark| mark.log_name() == Some(log));
    logs.iter().filter(|log| !is_marked(log)).map(|log| shared.catalog.generate_mark(log)).collect()
}

async fn commit(
    shared: &IngesterState,
    head: &TenantHead,
    open: &[IngesterMark],
    close: &[IngesterMark],
) -> Result<(), IngesterError> {
    if open.is_empty() && close.is_empty() {
        return Ok(());
    }
    let tenant = &head.tenant;
    // This commit only adds or removes marks (entries that direct queries to an ingester). It cannot conflict with other commits, so every
    // `CatalogCommitOutcome` means success.
    let outcome = shared.catalog.commit(tenant, Commit::from_mark_changes(open, close)).await;
    let outcome = outcome.map_err(|source| IngesterError::Catalog { tenant: tenant.clone(), source })?;
    debug!(%tenant, version = outcome.state().version, opened = open.len(), closed = close.len(), "marks committed");
    shared.metrics.marks_opened_total.inc_by(open.len() as u64);
    shared.metrics.marks_closed_total.inc_by(close.len() as u64);
    Ok(())
}
