//! Measures the objects below one folder of the bucket, and gives out the room that is left below a size limit
//! (docs/design/catalog.md#retention-by-size).
//!
//! Only the first measurement lists all objects. Later ones list just the folders in which this process has written or deleted something.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flamelake_runtime::boxed;
use parking_lot::Mutex;

use super::{Bucket, Inner, StoredObjectMetadata};
use crate::disk::SpacePurpose;
use crate::error::StorageError;

/// File systems allocate space in units of this size.
pub const DISK_PAGE_BYTES: u64 = 4096;
/// Profiles leave `1 / FREE_SHARE` of the limit free, for all other work.
const FREE_SHARE: u64 = 10;

/// The space that the objects of each folder take, without those of its subfolders. A folder's name ends in `/`.
pub type BytesByFolder = BTreeMap<String, u64>;

/// The maximum size of the limited objects, and how it is divided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SizeLimit {
    /// The size of all objects together.
    pub bytes_max: u64,
}

impl SizeLimit {
    /// A limit that is never reached.
    pub const UNLIMITED: Self = Self { bytes_max: u64::MAX };

    /// Returns the limit that a history of `bytes` has just reached.
    pub fn reached_by(bytes: u64) -> Self {
        Self { bytes_max: bytes.saturating_add(bytes / (FREE_SHARE - 1)) }
    }

    /// The room that new profiles never take.
    pub fn free_bytes(self) -> u64 {
        self.bytes_max / FREE_SHARE
    }

    /// The size above which new profiles displace old ones.
    pub fn history_bytes(self) -> u64 {
        self.bytes_max - self.free_bytes()
    }

    /// The room that uploads and restores never take, so that the largest merge always fits.
    pub fn merge_bytes(self) -> u64 {
        self.free_bytes() / 2
    }
}

/// Room that is reserved for objects which are being written. Dropping it gives the room back.
#[derive(Debug)]
#[must_use]
pub struct SpaceReservation {
    ledger: Option<Arc<SizeLedger>>,
    bytes: u64,
}

impl Drop for SpaceReservation {
    fn drop(&mut self) {
        if let Some(ledger) = &self.ledger {
            ledger.claimed_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

/// Computes the configured limit, which may be a share of a disk that can grow.
struct ConfiguredLimit(Box<dyn Fn() -> SizeLimit + Send + Sync>);

impl fmt::Debug for ConfiguredLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfiguredLimit").finish_non_exhaustive()
    }
}

/// What this process knows about the size of the limited objects.
#[derive(Debug)]
pub(super) struct SizeLedger {
    root: &'static str,
    configured: ConfiguredLimit,
    limit: Mutex<SizeLimit>,
    /// The last measurement, or `None` if the next one must list everything. The lock lets only one measurement or claim run at a time.
    measured: tokio::sync::Mutex<Option<BytesByFolder>>,
    changed_folders: Mutex<BTreeSet<String>>,
    claimed_bytes: AtomicU64,
}

impl Bucket {
    /// Limits the size of the objects below the folder `root`. Writes are not refused: a writer asks with [`Self::reserve_space`] first.
    pub fn with_size_limit(
        self,
        root: &'static str,
        configured: impl Fn() -> SizeLimit + Send + Sync + 'static,
    ) -> Self {
        let ledger = SizeLedger {
            root,
            limit: Mutex::new(configured()),
            configured: ConfiguredLimit(Box::new(configured)),
            measured: tokio::sync::Mutex::default(),
            changed_folders: Mutex::default(),
            claimed_bytes: AtomicU64::default(),
        };
        Self { inner: Arc::new(Inner { sizes: Some(Arc::new(ledger)), ..self.clone_inner() }) }
    }

    /// Returns the size limit, if there is one.
    pub fn size_limit(&self) -> Option<SizeLimit> {
        self.inner.sizes.as_ref().map(|ledger| *ledger.limit.lock())
    }

    /// Computes the configured size limit again, if there is one. It does not change the limit that applies.
    pub fn compute_configured_size_limit(&self) -> Option<SizeLimit> {
        self.inner.sizes.as_ref().map(|ledger| (ledger.configured.0)())
    }

    /// Replaces the size limit of this bucket and its clones. A bucket without a limit stays without one.
    pub fn change_size_limit(&self, limit: SizeLimit) {
        if let Some(ledger) = &self.inner.sizes {
            *ledger.limit.lock() = limit;
        }
    }

    /// Makes the next measurement list all objects, so that it sees what other processes have written.
    pub async fn forget_measured_sizes(&self) {
        if let Some(ledger) = &self.inner.sizes {
            *ledger.measured.lock().await = None;
        }
    }

    /// Returns the size of each folder that counts towards the limit. Without a limit, the result is empty.
    #[boxed]
    pub async fn measure_folders(&self) -> Result<BytesByFolder, StorageError> {
        let Some(ledger) = &self.inner.sizes else { return Ok(BytesByFolder::new()) };
        let mut measured = ledger.measured.lock().await;
        Ok(self.update_measurement(ledger, &mut measured).await?.clone())
    }

    /// Sets `bytes` aside until the result is dropped. Fails with [`StorageError::NoRoom`] if they do not fit below the size limit.
    #[boxed]
    pub async fn reserve_space(&self, bytes: u64, purpose: SpacePurpose) -> Result<SpaceReservation, StorageError> {
        let Some(ledger) = &self.inner.sizes else { return Ok(SpaceReservation { ledger: None, bytes }) };
        let mut measured = ledger.measured.lock().await;
        let stored_bytes: u64 = self.update_measurement(ledger, &mut measured).await?.values().sum();
        let limit = *ledger.limit.lock();
        let spared_bytes = if purpose == SpacePurpose::Addition { limit.merge_bytes() } else { 0 };
        let taken_bytes = stored_bytes + spared_bytes + ledger.claimed_bytes.load(Ordering::Relaxed);
        let free_bytes = limit.bytes_max.saturating_sub(taken_bytes);
        if bytes > free_bytes {
            return Err(StorageError::NoRoom { needed_bytes: bytes, free_bytes });
        }
        ledger.claimed_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(SpaceReservation { ledger: Some(Arc::clone(ledger)), bytes })
    }

    /// Records that an object was written or deleted.
    pub(super) fn note_change(&self, key: &str) {
        if let Some(ledger) = self.inner.sizes.as_ref().filter(|ledger| key.starts_with(ledger.root)) {
            ledger.changed_folders.lock().insert(folder_of(key).to_owned());
        }
    }

    async fn update_measurement<'a>(
        &self,
        ledger: &SizeLedger,
        measured: &'a mut Option<BytesByFolder>,
    ) -> Result<&'a BytesByFolder, StorageError> {
        let changed_folders = std::mem::take(&mut *ledger.changed_folders.lock());
        // The old measurement is taken out, so that everything is listed again if this call fails or is cancelled.
        let Some(mut sizes) = measured.take() else {
            return Ok(measured.insert(add_up(&self.list(ledger.root).await?)));
        };
        for folder in changed_folders {
            sizes.remove(&folder);
            sizes.extend(add_up(&self.list(&folder).await?));
        }
        Ok(measured.insert(sizes))
    }
}

fn folder_of(key: &str) -> &str {
    &key[..key.rfind('/').map_or(0, |slash| slash + 1)]
}

fn add_up(objects: &[StoredObjectMetadata]) -> BytesByFolder {
    let mut sizes = BytesByFolder::new();
    for object in objects {
        *sizes.entry(folder_of(&object.key).to_owned()).or_default() += object.bytes.next_multiple_of(DISK_PAGE_BYTES);
    }
    sizes
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: u64 = DISK_PAGE_BYTES;

    async fn measure(bucket: &Bucket) -> u64 {
        bucket.measure_folders().await.unwrap().values().sum()
    }

    #[tokio::test]
    async fn only_changed_folders_are_listed_again() {
        let other_process = Bucket::in_memory();
        other_process.put("t/a/1", "x".into()).await.unwrap();
        let bucket = other_process.clone().with_size_limit("t/", || SizeLimit { bytes_max: 100 * PAGE });
        assert_eq!(measure(&bucket).await, PAGE);

        other_process.put("t/a/2", "x".into()).await.unwrap();
        bucket.put("t/b/1", "x".into()).await.unwrap();
        bucket.put_if_absent("t/c/1", "x".into()).await.unwrap();
        bucket.copy("t/c/1", "t/d/1").await.unwrap();
        let mut upload = bucket.start_upload("t/e/1").await.unwrap();
        upload.write("x".into()).await.unwrap();
        upload.finish().await.unwrap();
        bucket.put("elsewhere/1", "x".into()).await.unwrap();
        assert_eq!(measure(&bucket).await, 5 * PAGE, "the folder a is not listed again");

        bucket.delete("t/b/1").await.unwrap();
        bucket.delete_all(&["t/c/1".to_owned(), "t/d/1".to_owned()]).await.unwrap();
        assert_eq!(measure(&bucket).await, 2 * PAGE);
        bucket.forget_measured_sizes().await;
        assert_eq!(measure(&bucket).await, 3 * PAGE);
    }

    #[tokio::test]
    async fn claims_share_the_free_room_and_additions_leave_some_for_merges() {
        let bucket = Bucket::in_memory().with_size_limit("t/", || SizeLimit { bytes_max: 100 * PAGE });
        bucket.put("t/a/1", vec![0; 90 * PAGE as usize].into()).await.unwrap();
        let upload = bucket.reserve_space(4 * PAGE, SpacePurpose::Addition).await.unwrap();
        let refusal = bucket.reserve_space(2 * PAGE, SpacePurpose::Addition).await.unwrap_err();
        assert!(matches!(refusal, StorageError::NoRoom { needed_bytes: 8192, free_bytes: PAGE }), "{refusal}");
        let merge = bucket.reserve_space(6 * PAGE, SpacePurpose::Replacement).await.unwrap();
        bucket.reserve_space(1, SpacePurpose::Replacement).await.unwrap_err();
        drop((upload, merge));
        drop(bucket.reserve_space(10 * PAGE, SpacePurpose::Replacement).await.unwrap());

        bucket.clone().change_size_limit(SizeLimit::UNLIMITED);
        drop(bucket.reserve_space(1000 * PAGE, SpacePurpose::Addition).await.unwrap());
        assert_eq!(SizeLimit::reached_by(90 * PAGE).history_bytes(), 90 * PAGE);
    }
}
