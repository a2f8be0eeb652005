//! Closes the write-ahead logs of an ingester's earlier runs, and replays them into memory. This happens at startup, before any request is
//! served, and when the logs of a dead ingester are recovered.
//!
//! An *epoch* is the log of one run of an ingester. *Sealing* closes it, so that its writer can never append again. A segment is *covered*
//! for a tenant if it is at or below the tenant's *watermark* for that log, which means that its rows are in blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::BlockMeta;
use flamelake_catalog::{CatalogState, Commit, IngesterMark};
use flamelake_journal::{
    JournalError, LogDeletionOutcome, LogId, LogStore, ReplayableLogHandle, WriteAheadLogSegment, open_replayable_logs,
};
use flamelake_model::{ErrorCode, HasErrorCode as _, TenantId};
use flamelake_pprof::frame::ProfileFrame;
use futures::{StreamExt, TryStreamExt};
use tracing::{info, warn};

use crate::decoded_frames::FingerprintedFrame;
use crate::dedup::copy_times;
use crate::error::IngesterError;
use crate::flush_all::flush_all;
use crate::head::TenantHead;
use crate::retention::{drop_all_retained, drop_retained};
use crate::shared::IngesterState;

/// Maximum number of tenants whose catalogs and blocks are read concurrently.
const CONCURRENT_TENANTS: usize = 64;

/// Deletes the old logs whose rows are all in blocks. Returns the names of the logs that still contain rows. Calls must not overlap.
pub(crate) async fn delete_covered_logs(shared: &IngesterState, tenants: &[Arc<TenantHead>]) -> Vec<String> {
    let mut with_rows = Vec::new();
    // Remove a log from the list only after it has been deleted, because this future may be cancelled.
    for epoch in shared.old_logs() {
        let log = epoch.log_name();
        if tenants.iter().any(|tenant| tenant.first_uncovered_segment(&log).is_some()) {
            with_rows.push(log);
            continue;
        }
        match epoch.try_delete().await {
            Ok(LogDeletionOutcome::Complete) => {
                info!(log, "deleted an old write-ahead log whose rows are all in blocks");
                shared.forget_old_log(&log);
                for tenant in tenants {
                    tenant.forget_log(&shared.head.memory, &log);
                }
            }
            // The log's rows are deleted, but one object remains in the bucket for `log.tombstone-keep`. That object, the tombstone, stops
            // the log's former writer from appending.
            Ok(LogDeletionOutcome::Incomplete) => {}
            Err(error) => {
                warn!(
                    log,
                    error = &error as &dyn std::error::Error,
                    "cannot delete an old write-ahead log whose rows are all in blocks; this will be retried"
                );
                with_rows.push(log);
            }
        }
    }
    with_rows
}

/// The owner of the logs that are replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogOwner {
    /// The logs belong to this ingester.
    Own,
    /// The logs belong to another ingester, which is dead.
    Peer,
}

/// The result of [`recover`].
#[derive(Debug)]
pub(crate) struct ReplayedLogs {
    pub(crate) logs: Vec<ReplayableLogHandle>,
    /// The number of profiles that were not in blocks yet.
    pub(crate) profiles: u64,
}

/// Closes (seals) and replays every earlier write-ahead log of an ingester, oldest first. Rows that are already in a committed block are
/// skipped. A profile that is in two logs, because its first push was never acknowledged, is applied once. The returned logs can be deleted
/// once their rows are in blocks.
pub(crate) async fn recover(
    shared: &Arc<IngesterState>,
    logs: &Arc<dyn LogStore>,
    ingester: &str,
    owner: LogOwner,
) -> Result<ReplayedLogs, IngesterError> {
    let started = shared.clock.monotonic();
    let epochs = open_replayable_logs(logs, ingester, None).await?;
    if !epochs.is_empty() {
        shared.catalog.disable_immediate_format_upgrade();
    }
    let mut existing_logs: BTreeSet<String> = epochs.iter().map(ReplayableLogHandle::log_name).collect();
    existing_logs.extend(logs_in_bucket(shared, ingester).await?);
    restore_tenants(shared, ingester, &epochs, &existing_logs, owner).await?;
    let mut rows = 0;
    for epoch in &epochs {
        rows += replay(shared, epoch, 0, owner).await?;
    }
    let took = shared.clock.monotonic().saturating_sub(started);
    info!(
        ingester,
        logs = epochs.len(),
        profiles = rows,
        milliseconds = took.as_millis() as u64,
        "older logs replayed"
    );
    Ok(ReplayedLogs { logs: epochs, profiles: rows })
}

/// Closes (seals) a write-ahead log, and loads the rows of its segments after `after` into memory. Returns the number of profiles loaded.
/// Damaged parts are reported and skipped, and the rest is still replayed.
pub(crate) async fn replay(
    shared: &Arc<IngesterState>,
    epoch: &ReplayableLogHandle,
    after: u64,
    owner: LogOwner,
) -> Result<u64, IngesterError> {
    let log = epoch.log_name();
    epoch.seal().await?;
    shared.claim_log(&log);
    let mut applied = 0;
    let mut first = after == 0;
    // A write-ahead log can hold more rows than fit into memory, so the replay may have to flush on the way.
    let mut flusher = ReplayFlusher::default();
    let mut segments = epoch.read_segments_after(after).await?;
    while let Some(segment) = segments.next().await {
        match segment {
            Ok(segment) => {
                if first {
                    check_first_segment(shared, &log, segment.seq).await?;
                }
                applied += replay_segment(shared, &log, &segment).await?;
            }
            Err(error @ JournalError::Damaged { .. }) => {
                warn!(
                    log,
                    error = &error as &dyn std::error::Error,
                    "a damaged log record is excluded from the replay; its profiles are lost"
                );
                shared.record_damage(&log);
            }
            // A gap in the log is harmless if the rows of the missing segments are in blocks. Segments are deleted in ascending order, so
            // the rows of all earlier segments must be in blocks too.
            Err(JournalError::Missing { from, to, .. }) if applied == 0 && is_covered(shared, &log, to).await? => {
                info!(
                    log,
                    from,
                    to,
                    "the write-ahead log has a gap, because a delayed write recreated a deleted segment; no data is lost, as the missing segments are in blocks"
                );
            }
            Err(error @ JournalError::Missing { .. }) => {
                warn!(
                    log,
                    error = &error as &dyn std::error::Error,
                    "the write-ahead log is damaged: segments are missing and their rows are not in any block"
                );
                shared.record_damage(&log);
            }
            // The segment's number can be above all watermarks, because the last segments of a log may have no rows. So the catalogs are
            // not asked here. If any later segment is left, it is checked as the log's first one.
            Err(JournalError::Vanished { seq, .. }) => {
                info!(
                    log,
                    seq,
                    "a log segment was deleted during the replay, because another ingester has written its rows into a block"
                );
                first = true;
                continue;
            }
            // Other errors may be transient. Continuing would treat the unread segments as replayed.
            Err(error) => return Err(error.into()),
        }
        first = false;
        if owner == LogOwner::Peer && shared.must_give_way() {
            // If this flush fails, the recovery ends and frees its rows. It is repeated later.
            flush_all(shared).await?;
            drop_all_retained(shared);
        }
        flusher.flush_if_full(shared).await?;
    }
    Ok(applied)
}

/// Reports the log as damaged if the rows before its first remaining segment are not in blocks. A segment is only ever deleted after its
/// rows are in blocks.
async fn check_first_segment(shared: &Arc<IngesterState>, log: &str, first: u64) -> Result<(), IngesterError> {
    // Segment 1 is always empty, because it only makes a new log visible in listings. So no rows are missing if the log starts at segment 1
    // or 2.
    if first > 2 && !is_covered(shared, log, first - 1).await? && !restore_commits(shared, log, first - 1).await? {
        warn!(
            log,
            first,
            "the write-ahead log is damaged: its earliest files are missing, and the profiles in them may be lost. See docs/runbooks/pushes.md"
        );
        shared.record_damage(log);
    }
    Ok(())
}

/// Repairs the catalogs that have lost the commit of a block, although segment `seq` of `log` is already deleted. Returns whether the rows
/// of that segment are in committed blocks afterwards.
///
/// This is needed if only the first log segments of the block are deleted. The regular check of the catalog sees that later ones still
/// exist. It therefore assumes that the flush was interrupted and will be repeated, and repairs nothing.
async fn restore_commits(shared: &Arc<IngesterState>, log: &str, seq: u64) -> Result<bool, IngesterError> {
    for tenant in tenants(shared).await? {
        let catalog_error = |source| IngesterError::Catalog { tenant: tenant.clone(), source };
        let state = load_catalog(shared, &tenant).await?;
        let found = shared.catalog.list_uncommitted_uploads(&tenant, &state).await.map_err(catalog_error)?;
        if found.iter().flat_map(|block| &block.log_ranges).any(|range| range.log == log && range.from < seq) {
            let evidence = format!("the catalog does not cover segment {seq} of log {log}, which is deleted");
            shared.catalog.repair_after_lost_commits(&tenant, evidence).await.map_err(catalog_error)?;
        }
    }
    is_covered(shared, log, seq).await
}

/// Whether the rows of log segment `seq` are stored in blocks. Each tenant's catalog records the last segment of this log that its blocks
/// contain. The result is true if any catalog records `seq` or a later segment.
pub(crate) async fn is_covered(shared: &Arc<IngesterState>, log: &str, seq: u64) -> Result<bool, IngesterError> {
    if shared.known_covered_segment(log) >= seq {
        return Ok(true);
    }
    let mut states = futures::stream::iter(tenants(shared).await?)
        .map(|tenant| async move { load_catalog(shared, &tenant).await })
        .buffer_unordered(CONCURRENT_TENANTS);
    while let Some(state) = states.next().await {
        if state?.last_flushed_segment(log) >= seq {
            return Ok(true);
        }
    }
    // The caller is about to report the log as damaged, so check again by listing the catalogs' files. A normal load cannot notice that a
    // commit in the middle is missing.
    let mut listed = futures::stream::iter(tenants(shared).await?)
        .map(|tenant| async move {
            let state = shared.catalog.load_and_detect_lost_commits(&tenant).await;
            state.map_err(|source| IngesterError::Catalog { tenant, source })
        })
        .buffer_unordered(CONCURRENT_TENANTS);
    while let Some(state) = listed.next().await {
        if state?.last_flushed_segment(log) >= seq {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Loads a tenant's catalog. For each write-ahead log, it remembers the last segment whose profiles have been written to blocks.
/// [`is_covered`] can then often answer without reading the bucket again.
pub(crate) async fn load_catalog(
    shared: &IngesterState,
    tenant: &TenantId,
) -> Result<Arc<CatalogState>, IngesterError> {
    let state = shared.catalog.load(tenant).await;
    let state = state.map_err(|source| IngesterError::Catalog { tenant: tenant.clone(), source })?;
    shared.record_watermarks(&state.covered);
    Ok(state)
}

async fn tenants(shared: &Arc<IngesterState>) -> Result<Vec<TenantId>, IngesterError> {
    let any = TenantId::anonymous();
    shared.catalog.tenants().await.map_err(|source| IngesterError::Catalog { tenant: any, source })
}

/// Loads the profiles of a log segment into memory, except those that are already in a block or are duplicates. Returns the number loaded.
pub(crate) async fn replay_segment(
    shared: &Arc<IngesterState>,
    log: &str,
    segment: &WriteAheadLogSegment,
) -> Result<u64, IngesterError> {
    let now = shared.clock.monotonic();
    open_tenants(shared, segment).await?;
    let mut by_tenant: BTreeMap<&TenantId, Vec<FingerprintedFrame>> = BTreeMap::new();
    for entry in &segment.entries {
        let tenant = &entry.tenant;
        let head = shared.open_tenant(tenant).await?;
        if segment.seq <= head.covered_segment(log) {
            continue;
        }
        let is_new = |frame: &ProfileFrame| {
            let service = frame.strings.get(frame.service_name);
            let times = copy_times(frame.id, frame.time_ns);
            // A profile with a known id is not skipped. Its first copy may be in a block that a delete removes.
            shared.dedup.restore(shared.dedup_key(tenant, service, frame.id), times, now)
                || !head.check_for_copy(service, frame.id, times)
        };
        let frames = entry.frames.iter().filter_map(|bytes| shared.apply.decode(tenant, bytes)).filter(is_new);
        by_tenant.entry(tenant).or_default().extend(frames.map(FingerprintedFrame::new));
    }
    let mut applied = 0;
    for (tenant, frames) in by_tenant {
        applied += frames.len() as u64;
        shared.apply.apply_tenant(tenant, log, segment.seq, frames);
    }
    Ok(applied)
}

/// Creates the in-memory state of the tenants that first appear in this log segment, and loads their catalogs concurrently.
async fn open_tenants(shared: &Arc<IngesterState>, segment: &WriteAheadLogSegment) -> Result<(), IngesterError> {
    let in_segment: BTreeSet<&TenantId> = segment.entries.iter().map(|entry| &entry.tenant).collect();
    let first: Vec<TenantId> =
        in_segment.into_iter().filter(|tenant| shared.head.tenant(tenant).is_none()).cloned().collect();
    let opened = futures::stream::iter(first).map(|tenant| async move { shared.open_tenant(&tenant).await.map(drop) });
    opened.buffer_unordered(CONCURRENT_TENANTS).try_collect().await
}

/// Flushes during a replay whenever memory is nearly full, so that a log of any size can be replayed.
#[derive(Debug, Default)]
struct ReplayFlusher {
    /// After a failed flush, the size of the in-memory rows in bytes at which to try again.
    retry_at_bytes: u64,
}

impl ReplayFlusher {
    async fn flush_if_full(&mut self, shared: &Arc<IngesterState>) -> Result<(), IngesterError> {
        let memory = &shared.head.memory;
        if !memory.is_near_full() || memory.used_bytes() < self.retry_at_bytes {
            return Ok(());
        }
        let flushed = flush_all(shared).await;
        drop_retained(shared);
        match flushed {
            // The flush failed, for example because the disk is full. Continue the replay as long as memory use is at most 25 % above the
            // limit. The rows should roughly fit, because they were all in memory before the crash.
            Err(error) if memory.used_bytes() <= memory.max() / 4 * 5 => {
                warn!(
                    error = &error as &dyn std::error::Error,
                    "memory is nearly full while reloading profiles from the write-ahead log, and writing them to the bucket failed. Reloading continues, but fails if memory use exceeds the limit by 25% and writes still fail"
                );
                self.retry_at_bytes = memory.used_bytes() + memory.max() / 16;
                Ok(())
            }
            flushed => flushed,
        }
    }
}

/// Lists this ingester's write-ahead logs in the bucket, even if the ingester now writes its log to a disk. As long as such a log exists,
/// the catalogs must record how much of it is in blocks. Otherwise its rows would be stored twice if the operator switched `log.url` back
/// to the bucket.
async fn logs_in_bucket(shared: &Arc<IngesterState>, ingester: &str) -> Result<Vec<String>, IngesterError> {
    let epochs = shared.bucket.list_folders(&format!("log/{ingester}/")).await.map_err(JournalError::from)?;
    Ok(epochs.into_iter().map(|epoch| format!("{ingester}/{epoch}")).collect())
}

/// Reads every tenant's catalog, and restores its state.
///
/// A catalog records for each write-ahead log how much of it is in blocks. This function also removes these records for deleted logs.
/// `existing_logs` has the names of the logs that still exist.
async fn restore_tenants(
    shared: &Arc<IngesterState>,
    ingester: &str,
    epochs: &[ReplayableLogHandle],
    existing_logs: &BTreeSet<String>,
    owner: LogOwner,
) -> Result<(), IngesterError> {
    let results: Vec<Result<_, IngesterError>> = futures::stream::iter(tenants(shared).await?)
        .map(|tenant| async move {
            let gone = restore_tenant(shared, ingester, epochs, existing_logs, owner, tenant.clone()).await?;
            Ok((tenant, gone))
        })
        .buffer_unordered(CONCURRENT_TENANTS)
        .collect()
        .await;
    drop_watermarks(shared, ingester, results.into_iter().collect::<Result<_, _>>()?).await
}

/// Removes deleted write-ahead logs from the catalogs, which record for each log how much of it is in blocks (its watermark). `candidates`
/// has, per tenant, the logs that an earlier listing did not show.
async fn drop_watermarks(
    shared: &Arc<IngesterState>,
    ingester: &str,
    mut candidates: Vec<(TenantId, Vec<String>)>,
) -> Result<(), IngesterError> {
    candidates.retain(|(_, logs)| !logs.is_empty());
    if candidates.is_empty() {
        return Ok(());
    }
    // List the logs again, now that the catalogs have been read. Another process with the same ingester name may have opened a log since
    // the first listing. That new log must not be mistaken for a deleted one.
    let existing = &logs_in_bucket(shared, ingester).await?;
    let drop_gone = |(tenant, mut logs): (TenantId, Vec<String>)| async move {
        logs.retain(|log| !existing.contains(log));
        if !logs.is_empty()
            && let Err(error) = shared.catalog.commit(&tenant, Commit { drop_logs: logs, ..Commit::default() }).await
        {
            warn!(%tenant, error = &error as &dyn std::error::Error, "cleanup failed: the tenant's catalog (its index in the bucket) still lists write-ahead logs that were deleted. No profiles are affected, and the cleanup will be retried later");
        }
    };
    futures::stream::iter(candidates).for_each_concurrent(CONCURRENT_TENANTS, drop_gone).await;
    Ok(())
}

/// Restores the state of one tenant from its catalog. Returns the write-ahead logs of this ingester that the catalog still records, but
/// that are not in `existing_logs`.
async fn restore_tenant(
    shared: &Arc<IngesterState>,
    ingester: &str,
    epochs: &[ReplayableLogHandle],
    existing_logs: &BTreeSet<String>,
    owner: LogOwner,
    tenant: TenantId,
) -> Result<Vec<String>, IngesterError> {
    let mut state = load_catalog(shared, &tenant).await?;
    match adopt_unlisted_blocks(shared, ingester, epochs, &tenant, &state).await {
        Ok(Some(newer)) => state = newer,
        Ok(None) => {}
        // A server must be able to start on a full disk. The compactor's cleanup adds the blocks to the catalog when there is room.
        Err(error) if error.code() == ErrorCode::ResourceExhausted => {
            warn!(%tenant, error = &error as &dyn std::error::Error, "some stored blocks are missing from the tenant's catalog and cannot be added, because the storage is full; the compactor will add them when space is freed");
        }
        Err(error) => return Err(error),
    }
    note_marks(shared, ingester, owner, &tenant, &state)?;
    let own = format!("{ingester}/");
    let is_gone = |log: &String| log.starts_with(&own) && !existing_logs.contains(log);
    Ok(state.covered.keys().filter(|log| is_gone(log)).cloned().collect())
}

/// Schedules a check of the marks that `ingester` has in the tenant's catalog, if there are any. A mark is an entry that directs queries to
/// an ingester. It may no longer be needed, because the rows may be in blocks by now.
fn note_marks(
    shared: &IngesterState,
    ingester: &str,
    owner: LogOwner,
    tenant: &TenantId,
    state: &CatalogState,
) -> Result<(), IngesterError> {
    let theirs = state.marks.iter().filter(|mark| mark.ingester() == Some(ingester));
    for log in theirs.filter_map(IngesterMark::log_name) {
        // At startup, claim every log of this ingester that the catalog still directs queries to. This allows the ingester to remove those
        // catalog entries once the logs have no unflushed rows. No rows are overlooked, because the ingester lists its logs again after
        // this step, and replays those that still exist.
        if owner == LogOwner::Own && shared.needs_marks {
            shared.claim_log(log);
        }
        let head = shared.head.open_tenant(tenant, state.version, &state.covered)?;
        head.mark.state.lock().review_at = Some(shared.clock.monotonic());
    }
    Ok(())
}

/// Repairs the catalog if some stored blocks with rows of this ingester's logs are missing from it. Returns the new catalog state in that
/// case.
///
/// Such a block's commit may have been lost after its log segments were deleted. A replay could then not read those rows. Without the
/// repair, the next flush would record the segments as stored, although no listed block contains them.
async fn adopt_unlisted_blocks(
    shared: &Arc<IngesterState>,
    ingester: &str,
    epochs: &[ReplayableLogHandle],
    tenant: &TenantId,
    state: &Arc<CatalogState>,
) -> Result<Option<Arc<CatalogState>>, IngesterError> {
    let catalog_error = |source| IngesterError::Catalog { tenant: tenant.clone(), source };
    let mut found = shared.catalog.list_uncommitted_uploads(tenant, state).await.map_err(catalog_error)?;
    let own = format!("{ingester}/");
    found.retain(|block| block.log_ranges.iter().any(|range| range.log.starts_with(&own)));
    let Some(block) = found.first() else { return Ok(None) };
    // Find out why the block is missing from the catalog. Log segments are deleted only after their block is committed. So if the segments
    // still exist, the flush was merely interrupted. If they are gone, the block was committed, and the catalog has lost that commit.
    //
    // Before concluding that, reload the catalog. Another ingester that recovers the same log may have committed the block just now.
    let is_lost = are_segments_deleted(ingester, epochs, block).await? && load_catalog(shared, tenant).await? == *state;
    let repaired = match is_lost {
        true => {
            let evidence = format!("the catalog does not list block {}, whose rows are gone from the log", block.ulid);
            shared.catalog.repair_after_lost_commits(tenant, evidence).await
        }
        false => shared.catalog.rebuild_from_stored_blocks(tenant).await,
    };
    let (adopted, newest) = repaired.map_err(catalog_error)?;
    shared.metrics.blocks_adopted_total.inc_by(adopted.len() as u64);
    shared.record_watermarks(&newest.covered);
    Ok(Some(newest))
}

/// Whether the log segments from which the block was written have all been deleted. Only the logs of `ingester` are checked, because
/// checking closes a log permanently, and other ingesters may still be writing theirs.
async fn are_segments_deleted(
    ingester: &str,
    epochs: &[ReplayableLogHandle],
    block: &BlockMeta,
) -> Result<bool, IngesterError> {
    for range in &block.log_ranges {
        if LogId::parse(&range.log).is_none_or(|id| id.ingester != ingester) {
            return Ok(false);
        }
        if let Some(epoch) = epochs.iter().find(|epoch| epoch.log_name() == range.log)
            && first_segment_with_rows(epoch).await?.is_some_and(|first| first <= range.to)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Permanently closes (seals) the write-ahead logs of an ingester, and returns whether any of them still holds rows.
pub(crate) async fn has_segments(logs: &Arc<dyn LogStore>, ingester: &str) -> Result<bool, IngesterError> {
    for epoch in open_replayable_logs(logs, ingester, None).await? {
        if first_segment_with_rows(&epoch).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Permanently closes (seals) a write-ahead log, and returns the number of its first remaining segment with rows, if any. Returns 0 if a
/// damaged or missing segment comes before that one, because the lost part may hold rows.
async fn first_segment_with_rows(epoch: &ReplayableLogHandle) -> Result<Option<u64>, IngesterError> {
    epoch.seal().await?;
    let mut segments = epoch.read_segments_after(0).await?;
    while let Some(segment) = segments.next().await {
        match segment {
            Ok(segment) if segment.entries.is_empty() => {}
            Ok(segment) => return Ok(Some(segment.seq)),
            // Another ingester has deleted the segment since it was listed, because its rows are in blocks.
            Err(JournalError::Vanished { .. }) => {}
            Err(JournalError::Damaged { .. } | JournalError::Missing { .. }) => return Ok(Some(0)),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(None)
}
