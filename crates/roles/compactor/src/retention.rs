//! Removes blocks that have been past their tenant's retention for the grace period (docs/design/catalog.md#retention).
//!
//! Queries filter out expired rows themselves. So a block simply stays in the catalog during its grace period, and raising the retention
//! needs no undo step.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::{
    BlockRemovalCondition, CatalogCommitOutcome, CatalogError, CatalogState, CleanupOnset, Commit, GracePeriodProgress,
    RemovalReason,
};
use flamelake_config::{SHORTEST_PLAUSIBLE_RETENTION_PERIOD, format_duration};
use flamelake_model::{HOUR_MS, TenantId};
use flamelake_object_storage::FreeSpaceLevel;
use tracing::{info, warn};

use crate::Compactor;
use crate::removals::describe_blocks_to_remove;
use crate::schedule::CatalogSummary;

/// Operators are alerted if a large part of a tenant's history expires at once: 10 means more than a tenth. The part is measured in hours
/// covered, not in bytes. Old profiles may be reduced to one sum per hour, so an old year can be smaller than a recent day.
const SUDDEN_SHARE: u32 = 10;
/// Operators are alerted if more than this duration of a tenant's history expires at once. A single block never spans two weeks, so
/// normal expiry does not trigger the alert.
const SUDDEN_SPAN: Duration = Duration::from_secs(14 * 24 * 3600);

/// The result of a retention check for one tenant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetentionReport {
    /// Size of the expired blocks that are still in their grace period.
    pub(crate) waiting_bytes: u64,
    /// Whether a large part of the tenant's history has expired at once, which may indicate a wrong retention or clock.
    pub(crate) is_sudden: bool,
}

impl Compactor {
    /// Whether any of the tenant's blocks has passed its retention. The check sends no request to the bucket. So the compactor can run it
    /// in every round, and notices a changed retention quickly.
    pub(crate) fn has_expired_block(&self, tenant: &TenantId, facts: &CatalogSummary) -> bool {
        let limits = self.deps.limits.for_tenant(tenant);
        let now_ns = self.deps.clock.unix_nanos();
        let ages =
            [(facts.oldest_ns, limits.longest_retention_period()), (facts.oldest_single_ns, limits.retention_period)];
        ages.into_iter().any(|(time_ns, retention)| {
            time_ns.is_some_and(|time_ns| time_past_retention(time_ns, retention, now_ns).is_some())
        })
    }

    pub(crate) async fn apply_retention(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<RetentionReport, CatalogError> {
        let retention = self.deps.limits.for_tenant(tenant).longest_retention_period();
        let is_disk_full = self.must_skip_grace_periods();
        let (due, expiry) = self
            .find_overdue_blocks(tenant, state, BlockRemovalCondition::Expired, retention, self.grace_period())
            .await?;
        let leaving = describe_blocks_to_remove(due.iter().map(|block| &*state.blocks[block]));
        let removed = if is_disk_full { self.evict(tenant, &due).await } else { self.remove(tenant, due).await };
        self.end_removal(tenant, &leaving).await;
        self.metrics.blocks_expired_total.inc_by(removed? as u64);
        Ok(expiry)
    }

    /// Whether the disk is nearly full, and only the retention can free space. With `compactor.retention-size`, the oldest blocks make room
    /// instead, so a mistyped retention keeps its grace period.
    pub(crate) fn must_skip_grace_periods(&self) -> bool {
        self.size_account.is_none() && self.deps.bucket.free_disk_space_level() < FreeSpaceLevel::Enough
    }

    /// Returns how long a block stays after it has passed its retention.
    pub(crate) fn grace_period(&self) -> Duration {
        if self.must_skip_grace_periods() { Duration::ZERO } else { self.config.retention_grace }
    }

    /// Returns the blocks that have been older than `retention` for the whole `grace` period, oldest first. It also notifies the usage
    /// accounting that they are about to be removed.
    pub(crate) async fn find_overdue_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        condition: BlockRemovalCondition,
        retention: Duration,
        grace: Duration,
    ) -> Result<(Vec<Ulid>, RetentionReport), CatalogError> {
        let now_ns = self.deps.clock.unix_nanos();
        // Decide whether a block has expired unexpectedly. Normally, the compactor notices an expired block within one cleanup interval. If
        // the block expired much earlier, the retention or the clock must have changed. An implausibly short retention always counts as
        // unexpected.
        let is_sudden =
            |overdue| retention < SHORTEST_PLAUSIBLE_RETENTION_PERIOD || overdue > 2 * self.config.cleanup_interval;
        let onset = |overdue| if is_sudden(overdue) { CleanupOnset::Sudden } else { CleanupOnset::Normal };
        let expired =
            |meta: &BlockMeta| Some((meta.ulid, onset(time_past_retention(meta.max_time_ns, retention, now_ns)?)));
        let blocks =
            state.blocks.values().filter(|meta| !meta.is_hourly || condition == BlockRemovalCondition::Expired);
        let blocks: Vec<_> = blocks.map(Arc::as_ref).collect();
        let expired = blocks.iter().filter_map(|meta| expired(meta)).collect();
        let waits =
            self.deps.catalog.track_grace_periods(tenant, condition, expired, self.config.retention_grace).await?;
        let is_sudden = warn_if_sudden(tenant, &blocks, &waits, retention, grace);
        let (mut due, waiting): (Vec<Ulid>, Vec<Ulid>) =
            waits.keys().partition(|block| waits[block].elapsed() >= grace);
        due.sort_by_key(|block| state.blocks[block].max_time_ns);
        self.begin_removal(tenant, &describe_blocks_to_remove(due.iter().map(|block| &*state.blocks[block]))).await;
        Ok((
            due,
            RetentionReport { waiting_bytes: waiting.iter().map(|block| state.blocks[block].bytes).sum(), is_sudden },
        ))
    }

    async fn remove(&self, tenant: &TenantId, due: Vec<Ulid>) -> Result<usize, CatalogError> {
        let blocks = due.len();
        if blocks == 0 {
            return Ok(0);
        }
        let commit = Commit { remove: due, reason: Some(RemovalReason::Expired), ..Commit::default() };
        // The commit fails if a merge has consumed one of the blocks meanwhile. The next round then checks again.
        let CatalogCommitOutcome::Committed(_) = self.deps.catalog.commit(tenant, commit).await? else { return Ok(0) };
        info!(%tenant, blocks, "removed blocks that are past their retention");
        Ok(blocks)
    }

    async fn evict(&self, tenant: &TenantId, due: &[Ulid]) -> Result<usize, CatalogError> {
        if !due.is_empty() {
            warn!(%tenant, blocks = due.len(), "the disk is nearly full, so profiles past their retention period are being permanently deleted now, without waiting for compactor.retention-grace. Free some space, or enlarge the disk");
        }
        self.deps.catalog.delete_expired_blocks_now(tenant, due).await
    }
}

/// How long ago the block's newest row passed the retention, or `None` if it has not. A retention of 0 means that data is kept for ever.
pub(crate) fn time_past_retention(newest_ns: i64, retention: Duration, now_ns: i64) -> Option<Duration> {
    let retention_ns = i64::try_from(retention.as_nanos()).ok().filter(|ns| *ns > 0)?;
    let overdue_ns = now_ns.saturating_sub(retention_ns).saturating_sub(newest_ns);
    u64::try_from(overdue_ns).ok().filter(|ns| *ns > 0).map(Duration::from_nanos)
}

/// Returns how much time the blocks cover, counted in whole hours. An hour counts once if any block overlaps it.
fn span<'a>(blocks: impl IntoIterator<Item = &'a BlockMeta>) -> Duration {
    let hour = |ns: i64| ns.div_euclid(HOUR_MS * 1_000_000);
    let mut ranges: Vec<_> =
        blocks.into_iter().map(|meta| (hour(meta.min_time_ns), hour(meta.max_time_ns) + 1)).collect();
    ranges.sort_unstable();
    // Add up the union of the ranges, so that an hour with several blocks counts once.
    let mut hours = 0;
    let mut counted = i64::MIN;
    for (first, end) in ranges {
        hours += (end - first.max(counted)).max(0).unsigned_abs();
        counted = counted.max(end);
    }
    Duration::from_secs(hours * 3600)
}

/// Logs a warning and returns `true` if a large part of the history has expired at once. The warning repeats in every round of the grace
/// period, so that the newest server logs show how much time is left. `blocks` are all blocks to which the retention applies.
fn warn_if_sudden(
    tenant: &TenantId,
    blocks: &[&BlockMeta],
    waits: &BTreeMap<Ulid, GracePeriodProgress>,
    retention: Duration,
    grace: Duration,
) -> bool {
    let sudden = || blocks.iter().copied().filter(|meta| waits.get(&meta.ulid).is_some_and(|wait| wait.is_sudden));
    let lost = span(sudden());
    let history = span(blocks.iter().copied());
    if lost <= (history / SUDDEN_SHARE).min(SUDDEN_SPAN) {
        return false;
    }
    let waited = sudden().map(|meta| waits[&meta.ulid].elapsed()).max().unwrap_or_default();
    let left = Duration::from_secs(grace.saturating_sub(waited).as_secs());
    warn!(
        %tenant, retention = %format_duration(retention), span = %format_duration(lost), history = %format_duration(history),
        percent = lost.as_secs() * 100 / history.as_secs(), blocks = sudden().count(),
        bytes = sudden().map(|meta| meta.bytes).sum::<u64>(), destroyed_in = %format_duration(left),
        "a large part of the tenant's profiles has suddenly become older than the retention period: if that is a mistake, correct the retention or the system clock before the data is deleted"
    );
    true
}
