//! What the retention by size remembers from one check to the next, and across restarts
//! (docs/design/catalog.md#the-account-of-the-size).
//!
//! If the stored account is missing or unreadable, the configured size counts as the first one. So a failure can only make a wait longer.

mod effective_size;
mod debts;
mod failures;

use std::time::Duration;

use flamelake_block::meta::{add_checksum_to_json, has_valid_json_checksum};
use flamelake_object_storage::{Bucket, StorageError};
use serde::{Deserialize, Serialize};
use tracing::warn;

pub(crate) use self::debts::{Debts, EvictionCause, StoragePressure};
pub(crate) use self::effective_size::EffectiveSize;
pub(crate) use self::failures::CatalogFailures;

const KEY: &str = "grace/size.json";
const FORMAT: u32 = 1;

/// The size that applies, and the room that old profiles have to make for new ones.
#[derive(Debug)]
pub(crate) struct SizeAccount {
    pub(crate) size: EffectiveSize,
    pub(crate) debts: Debts,
    pub(crate) failures: CatalogFailures,
    /// The value of `CatalogStore::flushed_bytes` up to which `debts` includes the new profiles.
    pub(crate) flushed_bytes: u64,
    /// The value of `Bucket::count_bytes_pushed_in_disk_shortage` at the last check.
    bytes_pushed_in_shortage: u64,
    /// The size of the pushes of the current shortage, less the blocks that were written since.
    waiting_bytes: u64,
    /// The monotonic time up to which `size` has counted its wait.
    counted_until: Duration,
    saved: Option<StoredAccount>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredAccount {
    format: u32,
    size: EffectiveSize,
    debts: Debts,
}

impl SizeAccount {
    /// Continues the stored account with the limit of `bucket` as the configured size, and gives the bucket the size in force. Without a
    /// limit, it removes the stored account, so that a later size counts as the first.
    pub(crate) async fn open(bucket: &Bucket, now: Duration) -> Option<Self> {
        let Some(configured) = bucket.size_limit() else {
            remove(bucket).await.unwrap_or_else(|error| report_failure(&error));
            return None;
        };
        let saved = read(bucket).await.inspect_err(report_failure).ok().flatten();
        let size = match saved {
            Some(saved) => saved.size.change_to(configured),
            None if is_without_blocks(bucket).await => EffectiveSize::new(configured),
            None => EffectiveSize::first(configured),
        };
        let mut account = Self {
            size,
            debts: saved.map(|saved| saved.debts).unwrap_or_default(),
            failures: CatalogFailures::default(),
            flushed_bytes: 0,
            bytes_pushed_in_shortage: 0,
            waiting_bytes: 0,
            counted_until: now,
            saved,
        };
        bucket.change_size_limit(size.limit());
        account.save(bucket).await;
        Some(account)
    }

    /// Applies a share of the disk to an enlarged disk. A smaller disk counts only from the next start, because some file systems report a
    /// size that keeps changing.
    pub(crate) fn follow_larger_disk(&mut self, bucket: &Bucket) {
        if let Some(larger) = bucket.compute_configured_size_limit().filter(|limit| *limit > self.size.configured()) {
            self.size = self.size.change_to(larger);
            bucket.change_size_limit(self.size.limit());
        }
    }

    /// Counts the blocks and the pushes since the last call. `flushed_bytes` is the value of `CatalogStore::flushed_bytes`. Returns the size
    /// of the pushes that wait for room on the disk, or 0 if no push has arrived since the last call.
    pub(crate) fn count_new_profiles(&mut self, flushed_bytes: u64, bucket: &Bucket) -> u64 {
        let block_bytes = flushed_bytes - std::mem::replace(&mut self.flushed_bytes, flushed_bytes);
        self.debts.add_new_profiles(block_bytes);
        let all_pushed_bytes = bucket.count_bytes_pushed_in_disk_shortage();
        let pushed_bytes = all_pushed_bytes - std::mem::replace(&mut self.bytes_pushed_in_shortage, all_pushed_bytes);
        self.waiting_bytes = match bucket.measure_disk_shortage() {
            Some(_) => (self.waiting_bytes + pushed_bytes).saturating_sub(block_bytes),
            None => 0,
        };
        if pushed_bytes > 0 { self.waiting_bytes } else { 0 }
    }

    /// Adds the time since the last call to the wait of a smaller size.
    pub(crate) fn count_wait(&mut self, now: Duration) {
        self.size.add_wait(now.saturating_sub(self.counted_until));
        self.counted_until = now;
    }

    /// Stores the account if it has changed. A failure is only logged, because room must also be made on a full disk.
    pub(crate) async fn save(&mut self, bucket: &Bucket) {
        let stored = StoredAccount { format: FORMAT, size: self.size, debts: self.debts };
        if self.saved == Some(stored) {
            return;
        }
        let json = serde_json::to_vec(&stored).expect("numbers only");
        match bucket.put(KEY, add_checksum_to_json(&json).into()).await {
            Ok(()) => self.saved = Some(stored),
            Err(error) => report_failure(&error),
        }
    }
}

async fn read(bucket: &Bucket) -> Result<Option<StoredAccount>, StorageError> {
    let bytes = match bucket.get(KEY).await {
        Err(StorageError::NotFound { .. }) => return Ok(None),
        read => read?,
    };
    let stored = serde_json::from_slice::<StoredAccount>(&bytes).ok();
    Ok(stored.filter(|stored| stored.format == FORMAT && has_valid_json_checksum(&bytes)))
}

async fn remove(bucket: &Bucket) -> Result<(), StorageError> {
    // Most servers never had a size, and should not send a delete request at each start.
    if bucket.get_object_metadata(KEY).await?.is_some() {
        bucket.delete(KEY).await?;
    }
    Ok(())
}

/// Whether the bucket certainly has no history that a mistyped size could destroy.
async fn is_without_blocks(bucket: &Bucket) -> bool {
    let is_block = |folder: &String| folder.split('/').nth(2) == Some("blocks");
    bucket.measure_folders().await.is_ok_and(|sizes| !sizes.keys().any(is_block))
}

fn report_failure(error: &StorageError) {
    warn!(
        key = KEY,
        error = error as &dyn std::error::Error,
        "cannot read or update the record of compactor.retention-size. The server goes on, but the size may wait for compactor.retention-grace again"
    );
}

#[cfg(test)]
mod tests {
    use flamelake_object_storage::SizeLimit;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Starts a server with the size, lets it run for an hour, and returns the size in force and how long a smaller one has waited.
    async fn run_for_an_hour(bucket: &Bucket, bytes_max: u64) -> (u64, Option<Duration>) {
        let bucket = bucket.clone().with_size_limit("tenants/", move || SizeLimit { bytes_max });
        let mut account = SizeAccount::open(&bucket, 5 * HOUR).await.unwrap();
        account.count_wait(6 * HOUR);
        account.save(&bucket).await;
        (bucket.size_limit().unwrap().bytes_max, account.size.waited())
    }

    #[tokio::test]
    async fn the_wait_goes_on_after_a_restart_and_begins_again_if_the_account_is_unknown() {
        let bucket = Bucket::in_memory();
        assert_eq!(run_for_an_hour(&bucket, 100).await, (100, None), "a new server has nothing to lose");
        bucket.put("tenants/a/blocks/1/block.json", "{}".into()).await.unwrap();
        assert_eq!(run_for_an_hour(&bucket, 100).await, (100, None));
        assert_eq!(run_for_an_hour(&bucket, 10).await, (100, Some(HOUR)));
        assert_eq!(run_for_an_hour(&bucket, 10).await, (100, Some(2 * HOUR)));

        let text = String::from_utf8(bucket.get(KEY).await.unwrap().to_vec()).unwrap();
        bucket.put(KEY, text.replace("7200000", "9200000").into()).await.unwrap();
        assert_eq!(run_for_an_hour(&bucket, 10).await, (u64::MAX, Some(HOUR)), "a changed byte");

        bucket.put(KEY, text.into()).await.unwrap();
        assert!(SizeAccount::open(&bucket, HOUR).await.is_none());
        assert_eq!(run_for_an_hour(&bucket, 100).await, (u64::MAX, Some(HOUR)), "the last start had no size");
    }
}
