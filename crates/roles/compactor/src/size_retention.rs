//! Keeps a single server within `compactor.retention-size` (docs/design/catalog.md#retention-by-size).
//!
//! Old profiles make room only for new profiles, byte for byte, or for a smaller size that has waited for its grace period. Merges, rewrites,
//! uploads and restores use the room that is free.

mod inventory;
mod choice;
mod eviction;
mod smaller_size;
mod room;

use std::time::Duration;

use flamelake_catalog::CatalogError;
use flamelake_object_storage::SizeLimit;
use tracing::warn;

use self::choice::count_needed;
use crate::Compactor;
use crate::size_account::{SizeAccount, StoragePressure};

/// How often the counters of written bytes and of pushes are checked. They are in memory, so this sends no request.
const POLL: Duration = Duration::from_millis(100);
/// The pause before a failed attempt to free space is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The stored size is checked each time that `1 / STEPS` of the limit has been written.
const STEPS: u64 = 64;

impl Compactor {
    /// Makes room whenever something has been written, or a push finds the disk nearly full. This function never returns, and does nothing
    /// if there is no limit.
    pub(crate) async fn enforce_size_limit(&self) {
        let Some(account) = &self.size_account else { return std::future::pending().await };
        let bucket = &self.deps.bucket;
        let clock = &self.deps.clock;
        // A block counts twice: when its files are written, and when the commit makes it a part of the history.
        let activity = || bucket.written_bytes() + self.deps.catalog.flushed_bytes();
        loop {
            let step_bytes = account.lock().await.size.configured().bytes_max / STEPS;
            let checked_at = activity();
            let pushed_bytes = bucket.count_bytes_pushed_in_disk_shortage();
            if !self.try_to_make_room(&mut *account.lock().await).await {
                clock.sleep(RETRY_PAUSE).await;
                continue;
            }
            // If the shortage has outlasted this attempt, the next push alone will not change that.
            let pause = if bucket.measure_disk_shortage().is_some() { RETRY_PAUSE } else { POLL };
            let retry_at = clock.monotonic() + pause;
            let is_push_waiting =
                || bucket.count_bytes_pushed_in_disk_shortage() > pushed_bytes && clock.monotonic() >= retry_at;
            while activity() - checked_at <= step_bytes && !is_push_waiting() {
                clock.sleep(POLL).await;
            }
        }
    }

    /// Makes room for the last time, and saves the account for the next process.
    pub(crate) async fn close_size_account(&self) {
        let Some(account) = &self.size_account else { return };
        let mut account = account.lock().await;
        account.count_wait(self.deps.clock.monotonic());
        self.try_to_make_room(&mut account).await;
    }

    /// Makes room, and saves the account. Returns `false` after a failure, which it logs.
    async fn try_to_make_room(&self, account: &mut SizeAccount) -> bool {
        let outcome = Box::pin(self.make_room(account)).await;
        account.save(&self.deps.bucket).await;
        outcome.inspect_err(|error| self.report_size_failure(error)).is_ok()
    }

    /// Displaces the oldest blocks until their debts are paid.
    async fn make_room(&self, account: &mut SizeAccount) -> Result<(), CatalogError> {
        let bucket = &self.deps.bucket;
        account.follow_larger_disk(bucket);
        let limit = account.size.limit();
        // The counter is read first, so that the measurement includes all blocks that it has counted.
        let waiting_bytes = account.count_new_profiles(self.deps.catalog.flushed_bytes(), bucket);

        let stored_bytes: u64 = bucket.measure_folders().await?.values().sum();
        if stored_bytes <= limit.history_bytes() && bucket.measure_disk_shortage().is_none() {
            account.debts.settle(StoragePressure::default());
            return Ok(());
        }
        self.destroy_replaced_blocks().await?;
        // Hourly sums free only a part of a block's space, so several passes may be needed.
        loop {
            let inventory = self.take_inventory(&mut account.failures).await?;
            let demand = account.debts.settle(StoragePressure {
                lasting_bytes: inventory.lasting_bytes,
                excess_bytes: inventory.lasting_bytes.saturating_sub(limit.history_bytes()),
                shortage: bucket.measure_disk_shortage(),
                waiting_bytes,
            });
            // A full disk counts as a reached size.
            let line = inventory.line_up_blocks(limit.min(SizeLimit::reached_by(inventory.lasting_bytes)));
            let displaced = &line[..count_needed(&line, demand.bytes)];
            let mut freed_bytes = 0;
            let evicted = self.evict_blocks(&inventory, displaced, demand.cause, &mut freed_bytes).await;
            account.debts.pay(freed_bytes, demand.cause);
            evicted?;
            // Blocks that wait, or whose sums are no smaller, free nothing. They must not make all other blocks follow at once.
            if freed_bytes == 0 {
                return Ok(());
            }
        }
    }

    fn report_size_failure(&self, error: &CatalogError) {
        self.metrics.cleanup_failures_total.inc();
        warn!(
            error = error as &dyn std::error::Error,
            "cannot delete old blocks to keep the stored data below compactor.retention-size; this will be retried"
        );
    }
}
