//! Keeps a single server within `compactor.retention-size` (docs/design/catalog.md#retention-by-size).
//!
//! There is one rule: old profiles make room only for new profiles, byte for byte. Merges, rewrites, uploads and restores use the room that
//! is free. If more is stored than the size allows, the excess waits for `compactor.retention-grace`, as expired blocks do.

mod census;
mod choice;
mod eviction;
mod room;

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_catalog::{BlockRemovalCondition, CatalogError, CleanupOnset};
use flamelake_config::{ByteSize, format_duration};
use flamelake_object_storage::{FreeSpaceLevel, SizeLimit};
use tracing::warn;

use self::census::Census;
use self::choice::{Candidate, count_displaced, count_needed};
use crate::Compactor;
use crate::size_account::SizeAccount;

/// How often the counters of written bytes are checked. They are in memory, so this sends no request.
const POLL: Duration = Duration::from_millis(100);
/// The pause before a failed attempt to free space is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The stored size is checked each time that `1 / STEPS` of the limit has been written.
const STEPS: u64 = 64;

/// The blocks that exceed the size, and wait for their grace period.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HeldBlocks {
    pub(crate) tenants: i64,
    pub(crate) bytes: u64,
}

impl Compactor {
    /// Makes room whenever something has been written. This function never returns, and does nothing if there is no limit.
    pub(crate) async fn enforce_size_limit(&self) {
        let Some(limit) = self.deps.bucket.size_limit() else { return std::future::pending().await };
        // A block counts twice: when its files are written, and when the commit makes it a part of the history.
        let activity = || self.deps.bucket.written_bytes() + self.deps.catalog.flushed_bytes();
        loop {
            let checked_at = activity();
            if !self.try_to_make_room().await {
                self.deps.clock.sleep(RETRY_PAUSE).await;
                continue;
            }
            while activity() - checked_at <= limit.bytes_max / STEPS {
                self.deps.clock.sleep(POLL).await;
                // A full disk refuses pushes and flushes. They cannot wait for the next round of cleanup.
                if self.is_full_above(limit).await {
                    self.hold_back_excess().await;
                }
                if self.is_full_above(limit).await {
                    self.deps.clock.sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    async fn is_full_above(&self, limit: SizeLimit) -> bool {
        let bucket = &self.deps.bucket;
        bucket.free_disk_space_level() < FreeSpaceLevel::Enough
            && bucket.measure_folders().await.is_ok_and(|sizes| sizes.values().sum::<u64>() > limit.bytes_max)
    }

    /// Makes room for the profiles that were flushed since the last call. Returns `false` after a failure, which it logs.
    pub(crate) async fn try_to_make_room(&self) -> bool {
        let Some(limit) = self.deps.bucket.size_limit() else { return true };
        let mut account = self.size_account.lock().await;
        let outcome = Box::pin(self.make_room(&mut account, limit)).await;
        outcome.inspect_err(|error| self.report_size_failure(error)).is_ok()
    }

    async fn make_room(&self, account: &mut SizeAccount, limit: SizeLimit) -> Result<(), CatalogError> {
        // The counter is read first, so that the measurement includes all blocks that it has counted.
        let flushed_bytes = self.deps.catalog.flushed_bytes();
        account.owed_bytes += (flushed_bytes - account.flushed_bytes) as i64;
        account.flushed_bytes = flushed_bytes;
        if self.deps.bucket.measure_folders().await?.values().sum::<u64>() <= limit.history_bytes() {
            account.owed_bytes = 0;
            return Ok(());
        }
        self.destroy_replaced_blocks().await?;
        // Hourly sums free only a part of a block's space, so several passes may be needed.
        loop {
            let census = self.take_census(&mut account.failures).await?;
            let excess_bytes = census.lasting_bytes.saturating_sub(limit.history_bytes());
            // New profiles that have found free room displace nothing.
            account.owed_bytes = if excess_bytes == 0 { 0 } else { account.owed_bytes.min(excess_bytes as i64) };
            let line = self.line_up_blocks(&census, limit);
            let owed_bytes = account.owed_bytes.max(0).unsigned_abs();
            let displaced = &line[..count_displaced(&line, owed_bytes, census.lasting_bytes, limit)];
            if displaced.is_empty() {
                return Ok(());
            }
            let mut freed_bytes = 0;
            let evicted = self.evict_blocks(&census, displaced, &mut freed_bytes).await;
            account.owed_bytes -= freed_bytes as i64;
            evicted?;
            // Sums that are no smaller than their profiles free nothing. They must not make all other blocks follow at once.
            if freed_bytes == 0 {
                return Ok(());
            }
        }
    }

    /// Checks whether more is stored than the size allows, and destroys the excess once it has waited for its grace period. Call it in each
    /// round of cleanup. It lists all files, because a restore writes from another process.
    pub(crate) async fn hold_back_excess(&self) -> HeldBlocks {
        let Some(limit) = self.deps.bucket.size_limit() else { return HeldBlocks::default() };
        let mut account = self.size_account.lock().await;
        self.deps.bucket.forget_measured_sizes().await;
        let check = async {
            self.make_room(&mut account, limit).await?;
            self.check_excess(&mut account, limit).await
        };
        Box::pin(check).await.inspect_err(|error| self.report_size_failure(error)).unwrap_or_default()
    }

    async fn check_excess(&self, account: &mut SizeAccount, limit: SizeLimit) -> Result<HeldBlocks, CatalogError> {
        let census = self.take_census(&mut account.failures).await?;
        // Profiles for which room is about to be made do not count as excess.
        let new_bytes =
            self.deps.catalog.flushed_bytes() - account.flushed_bytes + account.owed_bytes.max(0).unsigned_abs();
        let stored_bytes = census.lasting_bytes.saturating_sub(new_bytes);
        let excess_bytes = if stored_bytes > limit.bytes_max { stored_bytes - limit.history_bytes() } else { 0 };
        let line = self.line_up_blocks(&census, limit);
        let mut excess = self.track_excess(&census, &line[..count_needed(&line, excess_bytes)]).await?;

        let grace = self.config.retention_grace;
        let due = Vec::from_iter(excess.extract_if(.., |(_, waited)| *waited >= grace).map(|(candidate, _)| candidate));
        self.evict_blocks(&census, &due, &mut 0).await?;
        // A full disk refuses pushes, so no new profiles could ever displace the excess.
        while !excess.is_empty() && self.deps.bucket.free_disk_space_level() < FreeSpaceLevel::Enough {
            let (oldest, _) = excess.remove(0);
            warn!(tenant = %oldest.tenant, block = %oldest.block, "the disk is nearly full and holds more than compactor.retention-size, so the oldest block makes room now, without waiting for compactor.retention-grace");
            self.evict_blocks(&census, &[oldest], &mut 0).await?;
        }
        Ok(self.report_excess(&excess, stored_bytes))
    }

    /// Runs the grace periods of the blocks that exceed the size, and returns how long each has waited.
    async fn track_excess(
        &self,
        census: &Census,
        excess: &[Candidate],
    ) -> Result<Vec<(Candidate, Duration)>, CatalogError> {
        let mut waits = BTreeMap::new();
        for tenant in census.states.keys() {
            let own = excess.iter().filter(|candidate| candidate.tenant == *tenant);
            let due = own.map(|candidate| (candidate.block, CleanupOnset::Sudden)).collect();
            let grace = self.config.retention_grace;
            let own_waits = self.deps.catalog.track_grace_periods(tenant, BlockRemovalCondition::Oversize, due, grace);
            waits.insert(tenant, own_waits.await?);
        }
        let with_wait =
            |candidate: &Candidate| (candidate.clone(), waits[&candidate.tenant][&candidate.block].elapsed());
        Ok(excess.iter().map(with_wait).collect())
    }

    /// Logs a warning for each tenant that is about to lose blocks. It repeats in every round, and shows how much time is left.
    fn report_excess(&self, excess: &[(Candidate, Duration)], stored_bytes: u64) -> HeldBlocks {
        let mut by_tenant = BTreeMap::<_, (u64, Duration)>::new();
        for (candidate, waited) in excess {
            let (bytes, longest_wait) = by_tenant.entry(&candidate.tenant).or_default();
            *bytes += candidate.bytes;
            *longest_wait = (*waited).max(*longest_wait);
        }
        for (tenant, (bytes, waited)) in &by_tenant {
            let left = Duration::from_secs(self.config.retention_grace.saturating_sub(*waited).as_secs());
            warn!(
                %tenant, bytes, stored = ByteSize(stored_bytes).to_rounded_text(), destroyed_in = %format_duration(left),
                "more is stored than compactor.retention-size allows: if that is a mistake, raise the size before the oldest profiles are destroyed. To destroy them now, start once with compactor.retention-grace=0s"
            );
        }
        HeldBlocks { tenants: by_tenant.len() as i64, bytes: by_tenant.values().map(|(bytes, _)| bytes).sum() }
    }

    fn report_size_failure(&self, error: &CatalogError) {
        self.metrics.cleanup_failures_total.inc();
        warn!(
            error = error as &dyn std::error::Error,
            "cannot delete old blocks to keep the stored data below compactor.retention-size; this will be retried"
        );
    }
}
