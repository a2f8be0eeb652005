//! Measures grace periods: how long a block has been observed in a condition such as "expired", by this and earlier
//! processes (docs/design/catalog.md#grace-periods).
//!
//! Only the monotonic clock is used, and any failure can only make the wait longer.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use flamelake_block::meta::{Ulid, add_checksum_to_json};
use flamelake_model::TenantId;
use flamelake_object_storage::StorageError;
use flamelake_runtime::boxed;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::commit::{FORMAT, check_format};
use crate::{CatalogError, CatalogStore, keys};

/// Progress is saved at least this number of times per grace period, so a restart loses at most `1 / SAVES_PER_PERIOD`
/// of the period.
const SAVES_PER_PERIOD: u32 = 8;

/// A condition that a block must meet for a whole grace period (a safety delay) before the block is deleted or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BlockRemovalCondition {
    /// The block is live (queries read it), and is older than the retention period.
    Expired,
    /// The block is live, and is old enough for its profiles to be replaced by one sum per hour.
    Summable,
    /// A file that a user has uploaded is older than the retention period. This condition does not apply to blocks.
    ExpiredUpload,
    /// A finding or a release is older than the retention period. This condition does not apply to blocks, and a querier tracks it.
    ExpiredFinding,
    /// The block's files are in the bucket, but the catalog does not list the block for queries.
    Unlisted,
}

impl BlockRemovalCondition {
    fn key(self, tenant: &TenantId) -> String {
        let name = match self {
            Self::Expired => "expired",
            Self::ExpiredUpload => "uploads",
            Self::ExpiredFinding => "findings",
            Self::Summable => "summable",
            Self::Unlisted => "unlisted",
        };
        keys::grace(tenant, name)
    }
}

/// How a block became due for cleanup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupOnset {
    /// The block became due in the normal way, for example by ageing.
    Normal,
    /// The block became due suddenly, for example because the retention period was lowered.
    Sudden,
}

/// How much of a block's grace period has passed. The grace period is the safety delay before the block is deleted or replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GracePeriodProgress {
    waited_ms: u64,
    /// Whether the block met its condition suddenly instead of by ageing, for example because the retention period was lowered. The
    /// compactor sets this if the block was already long past its retention period when it was first seen as expired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sudden: bool,
}

impl GracePeriodProgress {
    /// Returns how long the block has been observed in its [`BlockRemovalCondition`], such as "expired".
    pub fn elapsed(self) -> Duration {
        Duration::from_millis(self.waited_ms)
    }
}

/// The running grace periods of the tenants that this process cleans up, by tenant and condition.
pub(crate) type GraceTimers = HashMap<(TenantId, BlockRemovalCondition), GraceTimer>;

/// Measures how long each block of one tenant has met one [`BlockRemovalCondition`], such as "expired". All times are from the monotonic
/// clock.
#[derive(Clone, Debug)]
pub(crate) struct GraceTimer {
    blocks: BTreeMap<Ulid, GracePeriodProgress>,
    began_at: Duration,
    seen_at: Duration,
    /// When the progress of the grace periods was last saved to the bucket, on the monotonic clock. `None` if the saved copy lists a
    /// different set of blocks, and so must be saved again.
    saved_at: Option<Duration>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredWaits {
    format: u32,
    blocks: BTreeMap<Ulid, GracePeriodProgress>,
}

impl CatalogStore {
    /// Records which blocks are due for cleanup for `reason` now, and returns how long each of them has been due. Pass their ids as the
    /// keys of `due_blocks`. The grace period of every other block is reset.
    ///
    /// A block's [`CleanupOnset`] is stored as [`GracePeriodProgress::is_sudden`] when its grace period begins.
    #[boxed]
    pub async fn track_grace_periods(
        &self,
        tenant: &TenantId,
        reason: BlockRemovalCondition,
        due_blocks: BTreeMap<Ulid, CleanupOnset>,
        grace_period: Duration,
    ) -> Result<BTreeMap<Ulid, GracePeriodProgress>, CatalogError> {
        let key = reason.key(tenant);
        let known = self.inner.countdowns.lock().get(&(tenant.clone(), reason)).cloned();
        let mut countdown = match known {
            Some(countdown) => countdown,
            None => self.read_countdown(&key).await?,
        };
        let now = self.inner.clock.monotonic();
        countdown.advance(due_blocks, now);
        if countdown.is_save_due(now, grace_period) {
            match self.save_countdown(&key, &countdown.blocks).await {
                Ok(()) => countdown.saved_at = Some(now),
                // Only log a warning if the progress cannot be saved. The disk may be full, and the deletion of blocks must continue in
                // that case.
                Err(error) => {
                    warn!(
                        key,
                        error = &error as &dyn std::error::Error,
                        "cannot save the countdown to the deletion of old blocks. Deletion continues, but a restart of this process may delay it"
                    )
                }
            }
        }
        let waits = countdown.blocks.clone();
        self.inner.countdowns.lock().insert((tenant.clone(), reason), countdown);
        Ok(waits)
    }

    /// Returns the blocks that have aged normally, and will be deleted or replaced by hourly sums when their grace period ends. Blocks that
    /// became due suddenly, for example because the retention was lowered or the clock jumped, are left out.
    #[boxed]
    pub async fn list_expiring_blocks(&self, tenant: &TenantId) -> Result<BTreeSet<Ulid>, CatalogError> {
        let mut blocks = BTreeSet::new();
        for condition in [BlockRemovalCondition::Expired, BlockRemovalCondition::Summable] {
            let waiting = self.read_countdown(&condition.key(tenant)).await?.blocks;
            blocks.extend(waiting.into_iter().filter(|(_, progress)| !progress.is_sudden).map(|(block, _)| block));
        }
        Ok(blocks)
    }

    /// Whether the caller should call [`track_grace_periods`](Self::track_grace_periods) again soon. That is the case while a block's
    /// grace period is running, or while the progress saved in the bucket is outdated.
    pub fn grace_periods_need_update(&self, tenant: &TenantId, reason: BlockRemovalCondition) -> bool {
        let countdowns = self.inner.countdowns.lock();
        let countdown = countdowns.get(&(tenant.clone(), reason));
        countdown.is_some_and(|countdown| !countdown.blocks.is_empty() || countdown.saved_at.is_none())
    }

    /// Stops the timers of the tenant's grace periods, the safety delays before its blocks are deleted. Call this when another process
    /// takes over the tenant's cleanup. Otherwise, if the cleanup returns to this process, it would count the time in between as waiting
    /// time without having watched the blocks.
    pub fn pause_grace_periods(&self, tenant: &TenantId) {
        for condition in [
            BlockRemovalCondition::Expired,
            BlockRemovalCondition::ExpiredUpload,
            BlockRemovalCondition::Summable,
            BlockRemovalCondition::Unlisted,
        ] {
            self.pause_grace_period(tenant, condition);
        }
    }

    /// Does what [`pause_grace_periods`](Self::pause_grace_periods) does, for one condition.
    pub fn pause_grace_period(&self, tenant: &TenantId, condition: BlockRemovalCondition) {
        self.inner.countdowns.lock().remove(&(tenant.clone(), condition));
    }

    async fn read_countdown(&self, key: &str) -> Result<GraceTimer, CatalogError> {
        let parse = |bytes: &[u8]| {
            check_format(bytes).ok()?;
            serde_json::from_slice::<StoredWaits>(bytes).ok().map(|stored| stored.blocks)
        };
        let blocks = match self.inner.bucket.get(key).await {
            Ok(bytes) => parse(&bytes),
            Err(StorageError::NotFound { .. }) => Some(BTreeMap::new()),
            Err(error) => return Err(error.into()),
        };
        let now = self.inner.clock.monotonic();
        let saved_at = blocks.is_some().then_some(now);
        Ok(GraceTimer { blocks: blocks.unwrap_or_default(), began_at: now, seen_at: now, saved_at })
    }

    async fn save_countdown(
        &self,
        key: &str,
        blocks: &BTreeMap<Ulid, GracePeriodProgress>,
    ) -> Result<(), StorageError> {
        if blocks.is_empty() {
            return self.inner.bucket.delete(key).await;
        }
        let json = serde_json::to_vec(&StoredWaits { format: FORMAT, blocks: blocks.clone() });
        self.inner.bucket.put(key, add_checksum_to_json(&json.expect("strings and numbers only")).into()).await
    }
}

impl GraceTimer {
    fn advance(&mut self, seen: BTreeMap<Ulid, CleanupOnset>, now: Duration) {
        if !self.blocks.keys().eq(seen.keys()) {
            self.saved_at = None;
        }
        let passed_ms = u64::try_from(now.saturating_sub(self.seen_at).as_millis()).unwrap_or(0);
        let wait = |(block, onset): (Ulid, CleanupOnset)| match self.blocks.get(&block) {
            Some(wait) => (block, GracePeriodProgress { waited_ms: wait.waited_ms.saturating_add(passed_ms), ..*wait }),
            None => (block, GracePeriodProgress { waited_ms: 0, is_sudden: onset == CleanupOnset::Sudden }),
        };
        self.blocks = seen.into_iter().map(wait).collect();
        self.seen_at = now;
    }

    /// Whether the progress of the grace periods should be saved to the bucket now. It is saved more often soon after the process starts.
    /// Otherwise a server that restarts every hour might never complete a grace period.
    fn is_save_due(&self, now: Duration, period: Duration) -> bool {
        let Some(saved_at) = self.saved_at else { return true };
        let every = (period / SAVES_PER_PERIOD).min(now.saturating_sub(self.began_at) / 2);
        !self.blocks.is_empty() && now.saturating_sub(saved_at) > every
    }
}
