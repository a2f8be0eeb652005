//! What a start finds: logs of older epochs, sealed and replayed into the head before anything is served.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::BlockMeta;
use flamelake_block::reader::BlockReader;
use flamelake_catalog::{CatalogState, Commit};
use flamelake_journal::{JournalError, LogId, LogStore, OldEpoch, Segment, older_epochs};
use flamelake_model::{Coded as _, ErrorCode, TenantId, TimestampNs};
use flamelake_pprof::frame::Frame;
use futures::{StreamExt, TryStreamExt};
use tracing::{info, warn};

use crate::dedup::DedupKey;
use crate::error::IngesterError;
use crate::flush_all::flush_all;
use crate::head::TenantHead;
use crate::shared::Shared;

/// Catalogs read and blocks opened at once during a start.
const CONCURRENT_TENANTS: usize = 64;

/// Deletes the old logs that no tenant needs any more; names those of which rows stay. One at a time.
pub(crate) async fn delete_covered_logs(shared: &Shared, tenants: &[Arc<TenantHead>]) -> Vec<String> {
    let mut with_rows = Vec::new();
    // Each leaves the list only once it is gone: the caller may go away meanwhile.
    for epoch in shared.old_logs() {
        let log = epoch.log_name();
        if tenants.iter().any(|tenant| tenant.first_uncovered(&log).is_some()) {
            with_rows.push(log);
            continue;
        }
        match epoch.delete().await {
            Ok(true) => {
                info!(log, "covered log deleted");
                shared.forget_old_log(&log);
                for tenant in tenants {
                    tenant.forget_log(&shared.head.memory, &log);
                }
            }
            // The end mark of a log in a bucket stays for a while.
            Ok(false) => {}
            Err(error) => {
                warn!(log, error = &error as &dyn std::error::Error, "a covered log stays for now");
                with_rows.push(log);
            }
        }
    }
    with_rows
}

/// Whose logs are replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whose {
    /// This ingester's, which goes on with its ids.
    Own,
    /// Somebody's who is gone: nobody will push to it again, so that the ids in its blocks are of no use.
    Peer,
}

/// Seals and replays every older epoch of an ingester, oldest first. Rows that a committed block covers are skipped; a profile that
/// lies in two logs (its first push was never acknowledged) is applied once. The logs may go once their rows are in blocks.
pub(crate) async fn recover(
    shared: &Arc<Shared>,
    logs: &Arc<dyn LogStore>,
    ingester: &str,
    whose: Whose,
) -> Result<Vec<OldEpoch>, IngesterError> {
    let started = shared.clock.monotonic();
    let epochs = older_epochs(logs, ingester, None).await?;
    let mut there: BTreeSet<String> = epochs.iter().map(OldEpoch::log_name).collect();
    there.extend(logs_in_bucket(shared, ingester).await?);
    restore_tenants(shared, ingester, &epochs, &there, whose).await?;
    let mut rows = 0;
    for epoch in &epochs {
        rows += replay(shared, epoch, 0).await?;
    }
    let took = shared.clock.monotonic().saturating_sub(started);
    info!(
        ingester,
        logs = epochs.len(),
        profiles = rows,
        milliseconds = took.as_millis() as u64,
        "older logs replayed"
    );
    Ok(epochs)
}

/// Seals a log and applies what lies in it beyond `after`; tells how many profiles. Damage is named and set aside: nothing else is lost
/// by it.
pub(crate) async fn replay(shared: &Arc<Shared>, epoch: &OldEpoch, after: u64) -> Result<u64, IngesterError> {
    let log = epoch.log_name();
    epoch.seal().await?;
    let (mut applied, mut first, mut room) = (0, after == 0, Room::default());
    let mut segments = epoch.segments(after).await?;
    while let Some(segment) = segments.next().await {
        match segment {
            Ok(segment) => {
                if first {
                    check_begin(shared, &log, segment.seq).await?;
                }
                applied += replay_segment(shared, &log, &segment).await?;
            }
            Err(error @ JournalError::Damaged { .. }) => {
                warn!(log, error = &error as &dyn std::error::Error, "a damaged log record is excluded");
                shared.note_damage(&log);
            }
            // Segments are deleted in ascending order: nothing below a gap that blocks cover holds rows that they do not.
            Err(JournalError::Missing { from, to, .. }) if applied == 0 && is_covered(shared, &log, to).await? => {
                info!(log, from, to, "a segment below was put into a deleted name: those behind it are covered");
            }
            Err(error @ JournalError::Missing { .. }) => {
                warn!(
                    log,
                    error = &error as &dyn std::error::Error,
                    "the log is damaged: no block covers what is missing"
                );
                shared.note_damage(&log);
            }
            Err(JournalError::Vanished { seq, .. }) if is_covered(shared, &log, seq).await? => {
                info!(log, seq, "a segment was covered by a peer");
            }
            // Anything else may be gone at the next start; going on would take the rest for replayed.
            Err(error) => return Err(error.into()),
        }
        first = false;
        room.make(shared).await?;
    }
    Ok(applied)
}

/// Segments go once they are covered, so the first one left says how far the tenants of this log must be covered.
async fn check_begin(shared: &Arc<Shared>, log: &str, first: u64) -> Result<(), IngesterError> {
    // Number 1 is empty.
    if first > 2 && !is_covered(shared, log, first - 1).await? {
        warn!(log, first, "the log is damaged: segments before its first one are missing and no block covers them");
        shared.note_damage(log);
    }
    Ok(())
}

/// Do blocks of any tenant reach up to this segment?
pub(crate) async fn is_covered(shared: &Arc<Shared>, log: &str, seq: u64) -> Result<bool, IngesterError> {
    if shared.known_covered(log) >= seq {
        return Ok(true);
    }
    let mut states = futures::stream::iter(tenants(shared).await?)
        .map(|tenant| async move { load_catalog(shared, &tenant).await })
        .buffer_unordered(CONCURRENT_TENANTS);
    while let Some(state) = states.next().await {
        if state?.covered_of(log) >= seq {
            return Ok(true);
        }
    }
    // The caller is about to report damage. A chain that the bucket has lost confirms itself, and only a listing shows that.
    let mut listed = futures::stream::iter(tenants(shared).await?)
        .map(|tenant| async move {
            let state = shared.catalog.load_listed(&tenant).await;
            state.map_err(|source| IngesterError::Catalog { tenant, source })
        })
        .buffer_unordered(CONCURRENT_TENANTS);
    while let Some(state) = listed.next().await {
        if state?.covered_of(log) >= seq {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(crate) async fn load_catalog(shared: &Shared, tenant: &TenantId) -> Result<Arc<CatalogState>, IngesterError> {
    let state = shared.catalog.load(tenant).await;
    let state = state.map_err(|source| IngesterError::Catalog { tenant: tenant.clone(), source })?;
    shared.note_covered(&state.covered);
    Ok(state)
}

async fn tenants(shared: &Arc<Shared>) -> Result<Vec<TenantId>, IngesterError> {
    let any = TenantId::anonymous();
    shared.catalog.tenants().await.map_err(|source| IngesterError::Catalog { tenant: any, source })
}

pub(crate) async fn replay_segment(shared: &Arc<Shared>, log: &str, segment: &Segment) -> Result<u64, IngesterError> {
    let now = shared.clock.monotonic();
    open_tenants(shared, segment).await?;
    let mut by_tenant: BTreeMap<&TenantId, Vec<Frame>> = BTreeMap::new();
    for entry in &segment.entries {
        let tenant = &entry.tenant;
        let head = shared.open_tenant(tenant).await?;
        if segment.seq <= head.covered(log) {
            continue;
        }
        let is_new = |frame: &Frame| {
            shared.dedup.restore(DedupKey::new(tenant, frame.strings.get(frame.service_name), frame.id), now)
        };
        let frames = entry.frames.iter().filter_map(|bytes| shared.apply.decode(tenant, bytes)).filter(is_new);
        by_tenant.entry(tenant).or_default().extend(frames);
    }
    let mut applied = 0;
    for (tenant, frames) in by_tenant {
        applied += frames.len() as u64;
        shared.apply.apply_tenant(tenant, log, segment.seq, &frames);
    }
    Ok(applied)
}

/// Reads the catalogs of tenants that are met first, many at once.
async fn open_tenants(shared: &Arc<Shared>, segment: &Segment) -> Result<(), IngesterError> {
    let met: BTreeSet<&TenantId> = segment.entries.iter().map(|entry| &entry.tenant).collect();
    let first: Vec<TenantId> = met.into_iter().filter(|tenant| shared.head.tenant(tenant).is_none()).cloned().collect();
    let opened = futures::stream::iter(first).map(|tenant| async move { shared.open_tenant(&tenant).await.map(drop) });
    opened.buffer_unordered(CONCURRENT_TENANTS).try_collect().await
}

/// Replay goes on whatever the size of the log: what was read is flushed when the memory is nearly full.
#[derive(Debug, Default)]
struct Room {
    /// After a flush that failed, the next is tried when so many bytes are held.
    not_before: u64,
}

impl Room {
    async fn make(&mut self, shared: &Arc<Shared>) -> Result<(), IngesterError> {
        let memory = &shared.head.memory;
        if !memory.is_near_full() || memory.held() < self.not_before {
            return Ok(());
        }
        let flushed = flush_all(shared).await;
        shared.drop_retained();
        match flushed {
            // All of it was in memory before the crash, so it fits, if barely; a full disk must not keep it from being read.
            Err(error) if memory.held() <= memory.max() / 4 * 5 => {
                warn!(error = &error as &dyn std::error::Error, "no room can be made during the replay; it goes on");
                self.not_before = memory.held() + memory.max() / 16;
                Ok(())
            }
            flushed => flushed,
        }
    }
}

/// Logs of this ingester in the bucket, though it may write to a disk now: the older `log.url` may be set again, and what lies there must be
/// known as covered then.
async fn logs_in_bucket(shared: &Arc<Shared>, ingester: &str) -> Result<Vec<String>, IngesterError> {
    let epochs = shared.bucket.list_folders(&format!("log/{ingester}/")).await.map_err(JournalError::from)?;
    Ok(epochs.into_iter().map(|epoch| format!("{ingester}/{epoch}")).collect())
}

/// Reads every tenant's catalog: ids of recent blocks come back into the dedup window, watermarks of logs that are gone leave.
///
/// `there`: names of logs that exist.
async fn restore_tenants(
    shared: &Arc<Shared>,
    ingester: &str,
    epochs: &[OldEpoch],
    there: &BTreeSet<String>,
    whose: Whose,
) -> Result<(), IngesterError> {
    let results: Vec<Result<_, IngesterError>> = futures::stream::iter(tenants(shared).await?)
        .map(|tenant| async move {
            let gone = restore_tenant(shared, ingester, epochs, there, whose, tenant.clone()).await?;
            Ok((tenant, gone))
        })
        .buffer_unordered(CONCURRENT_TENANTS)
        .collect()
        .await;
    drop_watermarks(shared, ingester, results.into_iter().collect::<Result<_, _>>()?).await
}

/// Removes the watermarks of deleted logs from the catalogs. `candidates` has, per tenant, the logs that the first listing did not show.
async fn drop_watermarks(
    shared: &Arc<Shared>,
    ingester: &str,
    mut candidates: Vec<(TenantId, Vec<String>)>,
) -> Result<(), IngesterError> {
    candidates.retain(|(_, logs)| !logs.is_empty());
    if candidates.is_empty() {
        return Ok(());
    }
    // Only a listing after the catalogs were read proves that a log is gone: another process with this name may have begun one meanwhile.
    let existing = &logs_in_bucket(shared, ingester).await?;
    let drop_gone = |(tenant, mut logs): (TenantId, Vec<String>)| async move {
        logs.retain(|log| !existing.contains(log));
        if !logs.is_empty()
            && let Err(error) = shared.catalog.commit(&tenant, Commit { drop_logs: logs, ..Commit::default() }).await
        {
            warn!(%tenant, error = &error as &dyn std::error::Error, "watermarks of logs that are gone stay for now");
        }
    };
    futures::stream::iter(candidates).for_each_concurrent(CONCURRENT_TENANTS, drop_gone).await;
    Ok(())
}

/// Returns the logs of this ingester that have a watermark in the tenant's catalog and are not in `there`.
async fn restore_tenant(
    shared: &Arc<Shared>,
    ingester: &str,
    epochs: &[OldEpoch],
    there: &BTreeSet<String>,
    whose: Whose,
    tenant: TenantId,
) -> Result<Vec<String>, IngesterError> {
    let mut state = load_catalog(shared, &tenant).await?;
    match adopt(shared, ingester, epochs, &tenant, &state).await {
        Ok(Some(newer)) => state = newer,
        Ok(None) => {}
        // A server must start on a full disk. The sweeper adopts the blocks when there is room.
        Err(error) if error.code() == ErrorCode::ResourceExhausted => {
            warn!(%tenant, error = &error as &dyn std::error::Error, "blocks without a commit could not be made live");
        }
        Err(error) => return Err(error),
    }
    if whose == Whose::Own {
        restore_ids(shared, ingester, &tenant, &state).await;
    }
    let own = format!("{ingester}/");
    let is_gone = |log: &String| log.starts_with(&own) && !there.contains(log);
    Ok(state.covered.keys().filter(|log| is_gone(log)).cloned().collect())
}

/// Has the catalog repaired if unlisted blocks hold rows of this ingester's logs, and returns the newest state then.
///
/// A replay begins at the watermark. If a commit is lost, the log lacks some of the rows above it, and the next block would claim them.
async fn adopt(
    shared: &Arc<Shared>,
    ingester: &str,
    epochs: &[OldEpoch],
    tenant: &TenantId,
    state: &Arc<CatalogState>,
) -> Result<Option<Arc<CatalogState>>, IngesterError> {
    let catalog_error = |source| IngesterError::Catalog { tenant: tenant.clone(), source };
    let mut found = shared.catalog.uncommitted(tenant, state).await.map_err(catalog_error)?;
    let own = format!("{ingester}/");
    found.retain(|block| block.log_ranges.iter().any(|range| range.log.starts_with(&own)));
    let Some(block) = found.first() else { return Ok(None) };
    // A log goes only once its rows are covered. A crash amid a flush leaves an unlisted block too, but with its log. A peer that
    // recovers the same log may have committed the block since the state was read.
    let is_lost = is_gone_from_logs(ingester, epochs, block).await? && load_catalog(shared, tenant).await? == *state;
    let repaired = match is_lost {
        true => {
            let evidence = format!("it does not list block {}, whose rows are gone from the log", block.ulid);
            shared.catalog.repair(tenant, evidence).await
        }
        false => shared.catalog.rebuild(tenant).await,
    };
    let (adopted, newest) = repaired.map_err(catalog_error)?;
    shared.metrics.blocks_adopted_total.inc_by(adopted.len() as u64);
    shared.note_covered(&newest.covered);
    Ok(Some(newest))
}

/// Only of logs of our own: a peer may be at work on its.
async fn is_gone_from_logs(ingester: &str, epochs: &[OldEpoch], block: &BlockMeta) -> Result<bool, IngesterError> {
    for range in &block.log_ranges {
        if LogId::parse(&range.log).is_none_or(|id| id.ingester != ingester) {
            return Ok(false);
        }
        if let Some(epoch) = epochs.iter().find(|epoch| epoch.log_name() == range.log)
            && first_held(epoch).await?.is_some_and(|first| first <= range.to)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Seals the logs of an ingester, and tells whether any of them still holds rows.
pub(crate) async fn has_segments(logs: &Arc<dyn LogStore>, ingester: &str) -> Result<bool, IngesterError> {
    for epoch in older_epochs(logs, ingester, None).await? {
        if first_held(&epoch).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The first segment with rows that a log still holds. Behind damage nobody can tell: 0.
async fn first_held(epoch: &OldEpoch) -> Result<Option<u64>, IngesterError> {
    epoch.seal().await?;
    let mut segments = epoch.segments(0).await?;
    while let Some(segment) = segments.next().await {
        match segment {
            Ok(segment) if segment.entries.is_empty() => {}
            Ok(segment) => return Ok(Some(segment.seq)),
            Err(JournalError::Damaged { .. } | JournalError::Missing { .. }) => return Ok(Some(0)),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(None)
}

/// Ids of the profiles in blocks that this ingester cut within the dedup window. A block that cannot be read only weakens the
/// recognition of retries, so it is logged and passed over.
async fn restore_ids(shared: &Arc<Shared>, ingester: &str, tenant: &TenantId, state: &CatalogState) {
    let own = format!("{ingester}/");
    let window_ms = shared.config.dedup_window.as_millis() as i64;
    let cutoff_ms = shared.clock.unix_nanos() / 1_000_000 - window_ms;
    for block in state.blocks.values() {
        let recent = block.ulid.timestamp_ms() as i64 >= cutoff_ms;
        if recent
            && block.log_ranges.iter().any(|range| range.log.starts_with(&own))
            && let Err(error) = restore_block(shared, tenant, block.ulid).await
        {
            warn!(%tenant, block = %block.ulid, error = &error as &dyn std::error::Error, "profile ids of a block not read");
        }
    }
}

async fn restore_block(
    shared: &Arc<Shared>,
    tenant: &TenantId,
    ulid: flamelake_block::meta::Ulid,
) -> Result<(), flamelake_block::reader::ReadError> {
    let reader = BlockReader::open(shared.bucket.clone(), tenant, ulid).await?;
    reader.load_index().await?;
    let now = shared.clock.monotonic();
    for partition in &reader.meta().partitions {
        let series: Vec<u32> = (0..reader.series(partition.part).await?.len() as u32).collect();
        let mut restore = |_: u32, rows: &[flamelake_model::rows::ProfileRow]| {
            for row in rows {
                shared.dedup.restore(DedupKey::new(tenant, &partition.service_name, row.id), now);
            }
        };
        reader.profiles(partition.part, &series, TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut restore).await?;
    }
    Ok(())
}
