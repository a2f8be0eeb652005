//! A local disk cache in front of the bucket. It keeps pages of immutable objects between reads and across restarts.
//!
//! The cache only saves requests. If it is full, slow, unwritable or modified by another program, reads fall back to the bucket. Callers
//! must verify the bytes that they get, and call [`Bucket::try_evict_from_disk_cache`] if they are wrong.
//!
//! Pages are evicted when space is needed, the least recently used first. A full cache may also refuse a page that is rarely read. Pages
//! expire [`ObjectDiskCacheConfig::age_max`] after they were fetched, which limits how long data that was deleted from the bucket stays
//! here.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::{boxed, spawn_blocking};
use moka::sync::Cache;
use prometheus::Registry;
use tracing::warn;
use xxhash_rust::xxh3::xxh3_128;

use crate::bucket::Bucket;
use crate::error::StorageError;
use crate::ranges;

/// Objects are cached in aligned pages of this size. The last page of an object is shorter.
const PAGE_BYTES: u64 = 256 * 1024;
/// How often expired pages are removed.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// Name of the lock file that keeps a second process from using the cache folder.
const LOCK_FILE: &str = "lock";
/// The highest subfolder number. Pages are spread over the subfolders `00` to `ff`.
const LAST_FOLDER: u8 = u8::MAX;

/// The location and limits of the local cache.
#[derive(Clone, Debug)]
pub struct ObjectDiskCacheConfig {
    /// The cache folder, which is created if necessary. Only one process can use it.
    pub dir: PathBuf,
    /// Maximum total size of the pages.
    pub bytes_max: u64,
    /// Maximum age of a cached page (a fixed-size piece of an object), counted from when it was fetched.
    pub age_max: Duration,
}

/// Identifies a page by the hash of its object's key and its number within the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PageId {
    object: u128,
    page: u64,
}

/// Metadata of a cached page.
#[derive(Clone, Copy, Debug)]
struct Page {
    bytes: u32,
    fetched_ms: i64,
}

/// A cache of pages of immutable objects on a local disk. It is cheap to clone.
#[derive(Clone)]
pub struct ObjectDiskCache {
    inner: Arc<Inner>,
}

struct Inner {
    dir: Arc<Path>,
    age_max: Duration,
    pages: Cache<PageId, Page, foldhash::fast::RandomState>,
    clock: SharedClock,
    metrics: CacheMetrics,
    /// The folder's lock, held until the cache is dropped.
    _lock: File,
}

impl std::fmt::Debug for ObjectDiskCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ObjectDiskCache").field("dir", &self.inner.dir).finish_non_exhaustive()
    }
}

impl ObjectDiskCache {
    /// Locks the cache folder, and reuses the cached data that an earlier process left in it. Fails if the folder cannot be created or
    /// another process has locked it.
    pub fn open(config: &ObjectDiskCacheConfig, clock: SharedClock, registry: &Registry) -> io::Result<Self> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&config.dir)?;
        let lock = File::create(config.dir.join(LOCK_FILE))?;
        lock.try_lock().map_err(io::Error::from)?;
        for folder in 0..=LAST_FOLDER {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(config.dir.join(format!("{folder:02x}")))?;
        }
        let dir: Arc<Path> = config.dir.as_path().into();
        let listener_dir = Arc::clone(&dir);
        let pages = Cache::builder()
            .max_capacity(config.bytes_max)
            .weigher(|_, page: &Page| page.bytes)
            .eviction_listener(move |id: Arc<PageId>, _, cause| {
                if cause != moka::notification::RemovalCause::Replaced {
                    // Ignore a failure to delete the evicted page's file. The next start scans the cache folder and finds the file again.
                    let _ = fs::remove_file(id.path(&listener_dir));
                }
            })
            .build_with_hasher(foldhash::fast::RandomState::default());
        let metrics = CacheMetrics::register(registry);
        let inner = Inner { dir, age_max: config.age_max, pages, clock, metrics, _lock: lock };
        let cache = Self { inner: Arc::new(inner) };
        cache.inner.adopt_pages()?;
        Ok(cache)
    }

    /// Removes expired pages periodically. Runs until it is dropped.
    #[boxed]
    pub async fn run_expiry_loop(self) {
        loop {
            self.inner.clock.sleep(SWEEP_EVERY).await;
            self.remove_expired_pages().await;
        }
    }

    /// Removes expired pages.
    pub(crate) async fn remove_expired_pages(&self) {
        let inner = Arc::clone(&self.inner);
        let swept = spawn_blocking(move || {
            let now_ms = inner.now_ms();
            let old = inner.pages.iter().filter(|(_, page)| inner.is_expired(page, now_ms));
            let old: Vec<PageId> = old.map(|(id, _)| *id).collect();
            for id in &old {
                inner.pages.invalidate(id);
            }
            inner.run_maintenance();
        });
        // Ignore the error, which occurs only while the process shuts down.
        let _ = swept.await;
    }

    /// Reads byte ranges through the cache, and fetches the missing pages from the bucket. See
    /// [`Bucket::get_immutable_ranges`].
    pub(crate) async fn get_ranges(
        &self,
        bucket: &Bucket,
        key: &str,
        object_bytes: u64,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, StorageError> {
        let object = xxh3_128(key.as_bytes());
        let mut wanted: Vec<u64> = ranges.iter().flat_map(pages_of).collect();
        wanted.sort_unstable();
        wanted.dedup();
        let mut pages = self.read(object, &wanted).await;
        let is_missing = |(page, bytes): (&u64, &Option<Bytes>)| bytes.is_none().then_some(*page);
        let missing: Vec<u64> = wanted.iter().zip(&pages).filter_map(is_missing).collect();
        self.inner.metrics.count(wanted.len() - missing.len(), missing.len());
        if !missing.is_empty() {
            let requests: Vec<Range<u64>> = missing.iter().map(|page| extent(*page, object_bytes)).collect();
            let fetched = bucket.get_ranges(key, &requests).await?;
            let mut fresh = fetched.iter().cloned();
            for page in pages.iter_mut().filter(|page| page.is_none()) {
                *page = fresh.next();
            }
            self.write(object, missing, fetched).await;
        }
        let extents: Vec<Range<u64>> = wanted.iter().map(|page| extent(*page, object_bytes)).collect();
        let pages: Vec<Bytes> = pages.into_iter().map(Option::unwrap_or_default).collect();
        Ok(ranges::extract(ranges, &extents, &pages))
    }

    /// Reads pages from the disk, with `None` for each miss.
    async fn read(&self, object: u128, pages: &[u64]) -> Vec<Option<Bytes>> {
        let inner = Arc::clone(&self.inner);
        let asked = pages.to_vec();
        let read = move || asked.into_iter().map(|page| inner.read(PageId { object, page })).collect();
        // If the task panics, treat all pages as misses and fall back to the bucket.
        spawn_blocking(read).await.unwrap_or_else(|_| vec![None; pages.len()])
    }

    async fn write(&self, object: u128, pages: Vec<u64>, contents: Vec<Bytes>) {
        let inner = Arc::clone(&self.inner);
        let write = move || {
            for (page, bytes) in pages.into_iter().zip(contents) {
                inner.write(PageId { object, page }, &bytes);
            }
            inner.run_maintenance();
        };
        let _ = spawn_blocking(write).await;
    }

    /// Evicts all pages of an object, given its size.
    pub(crate) async fn forget(&self, key: &str, object_bytes: u64) {
        let inner = Arc::clone(&self.inner);
        let object = xxh3_128(key.as_bytes());
        let forget = move || {
            for page in 0..object_bytes.div_ceil(PAGE_BYTES) {
                inner.pages.invalidate(&PageId { object, page });
            }
            inner.run_maintenance();
        };
        let _ = spawn_blocking(forget).await;
    }
}

impl Inner {
    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    /// Whether a page has expired. A page from the future, after the clock was set back, counts as expired because its age is unknown.
    fn is_expired(&self, page: &Page, now_ms: i64) -> bool {
        let age = now_ms.saturating_sub(page.fetched_ms);
        age < 0 || age as u128 > self.age_max.as_millis()
    }

    /// Adds the page files that an earlier process left in the folder to this cache. Removes expired pages, partly written pages and
    /// unknown files.
    fn adopt_pages(&self) -> io::Result<()> {
        let now_ms = self.now_ms();
        for folder in 0..=LAST_FOLDER {
            for entry in fs::read_dir(self.dir.join(format!("{folder:02x}")))? {
                let entry = entry?;
                let metadata = entry.metadata()?;
                let id = entry.file_name().to_str().and_then(PageId::parse);
                let page = Page {
                    bytes: u32::try_from(metadata.len()).unwrap_or(u32::MAX),
                    fetched_ms: metadata.mtime().saturating_mul(1000),
                };
                match id {
                    Some(id) if u64::from(page.bytes) <= PAGE_BYTES && !self.is_expired(&page, now_ms) => {
                        self.pages.insert(id, page);
                    }
                    _ => fs::remove_file(entry.path())?,
                }
            }
        }
        self.run_maintenance();
        Ok(())
    }

    fn read(&self, id: PageId) -> Option<Bytes> {
        let page = self.pages.get(&id)?;
        let read = || {
            let mut bytes = Vec::with_capacity(page.bytes as usize);
            File::open(id.path(&self.dir))?.take(PAGE_BYTES + 1).read_to_end(&mut bytes)?;
            if bytes.len() != page.bytes as usize {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof));
            }
            io::Result::Ok(bytes)
        };
        if !self.is_expired(&page, self.now_ms())
            && let Ok(bytes) = read()
        {
            return Some(bytes.into());
        }
        self.pages.invalidate(&id);
        None
    }

    /// Writes a page to a temporary file and renames it, so that readers never see a partial page.
    fn write(&self, id: PageId, bytes: &Bytes) {
        let path = id.path(&self.dir);
        let temporary = path.with_extension(format!("{:x}.tmp", self.clock.random()));
        let page = Page { bytes: u32::try_from(bytes.len()).unwrap_or(u32::MAX), fetched_ms: self.now_ms() };
        let write = || {
            let mut file = File::create(&temporary)?;
            file.write_all(bytes)?;
            // A later process derives the page's age from the modification time.
            file.set_modified(UNIX_EPOCH + Duration::from_millis(page.fetched_ms.unsigned_abs()))?;
            fs::rename(&temporary, &path)
        };
        let written = write();
        if let Err(error) = written {
            let _ = fs::remove_file(&temporary);
            // Warn only once, because a full disk would fail on every read.
            if self.metrics.failures.get() == 0 {
                warn!(%error, dir = %self.dir.display(), "cannot write to the local cache folder; reading from the bucket instead");
            }
            self.metrics.failures.inc();
            return;
        }
        self.pages.insert(id, page);
    }

    /// Runs the cache's deferred maintenance now, which deletes the files of evicted pages.
    fn run_maintenance(&self) {
        self.pages.run_pending_tasks();
        self.metrics.bytes.set(i64::try_from(self.pages.weighted_size()).unwrap_or(i64::MAX));
    }
}

impl PageId {
    fn path(&self, dir: &Path) -> PathBuf {
        let folder = (self.object & u128::from(LAST_FOLDER)) as u8;
        dir.join(format!("{folder:02x}")).join(format!("{:032x}-{}", self.object, self.page))
    }

    /// Parses a file name as `path` writes it.
    fn parse(name: &str) -> Option<Self> {
        let (object, page) = name.split_once('-')?;
        let id = Self { object: u128::from_str_radix(object, 16).ok()?, page: page.parse().ok()? };
        (format!("{:032x}-{}", id.object, id.page) == name).then_some(id)
    }
}

fn pages_of(range: &Range<u64>) -> Range<u64> {
    if range.is_empty() { 0..0 } else { range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES) }
}

fn extent(page: u64, object_bytes: u64) -> Range<u64> {
    page * PAGE_BYTES..((page + 1) * PAGE_BYTES).min(object_bytes)
}

flamelake_runtime::metrics! {
    struct CacheMetrics {
        pages: IntCounterVec = "flamelake_local_cache_pages_total", "Pages requested from the local cache folder, by result (hit, miss).",
            &["result"];
        bytes: IntGauge = "flamelake_local_cache_bytes", "Size of the pages in the local cache folder.";
        failures: IntCounter = "flamelake_local_cache_write_failures_total", "Pages that could not be written to the local cache folder.";
    }
}

impl CacheMetrics {
    fn count(&self, hits: usize, misses: usize) {
        self.pages.with_label_values(&["hit"]).inc_by(hits as u64);
        self.pages.with_label_values(&["miss"]).inc_by(misses as u64);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use flamelake_testkit::FakeClock;

    use super::*;
    use crate::bucket::BucketDependencies;
    use crate::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
    use crate::retry::RetryPolicy;

    const KEY: &str = "a/blocks/1/samples.parquet";
    const HOUR: Duration = Duration::from_secs(3600);

    struct World {
        folder: tempfile::TempDir,
        faults: StorageFaults,
        clock: FakeClock,
        bucket: Bucket,
        content: Bytes,
    }

    impl World {
        /// Creates a bucket with one object that is slightly larger than two pages.
        async fn new() -> Self {
            let faults = StorageFaults::default();
            let store = FaultyStore::new(Arc::new(object_store::memory::InMemory::new()), faults.clone());
            let bucket =
                Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
            let content: Bytes = (0..2 * PAGE_BYTES + 10).map(|at| (at % 251) as u8).collect::<Vec<_>>().into();
            bucket.put(KEY, content.clone()).await.unwrap();
            let folder = tempfile::tempdir().unwrap();
            let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
            Self { folder, faults, clock, bucket, content }
        }

        fn open(&self, bytes_max: u64) -> io::Result<ObjectDiskCache> {
            let config = ObjectDiskCacheConfig { dir: self.folder.path().join("cache"), bytes_max, age_max: HOUR };
            ObjectDiskCache::open(&config, self.clock.to_shared_clock(), &Registry::new())
        }

        /// Reads through the cache, and returns whether the bucket was needed.
        async fn needs_bucket(&self, cache: &ObjectDiskCache, range: Range<u64>) -> bool {
            let expected = self.content.slice(range.start as usize..range.end as usize);
            let bucket = self.bucket.clone().with_local_cache(cache.clone());
            self.faults.inject_for_matching_keys(StorageOperation::Get, KEY, 0, 1000, StorageFault::Fail);
            let size = self.content.len() as u64;
            let without = bucket.get_immutable_ranges(KEY, size, std::slice::from_ref(&range)).await;
            self.faults.clear();
            let with = bucket.get_immutable_ranges(KEY, size, &[range]).await.unwrap();
            assert_eq!(with, std::slice::from_ref(&expected));
            without.inspect(|bytes| assert_eq!(bytes, std::slice::from_ref(&expected))).is_err()
        }

        fn files(&self) -> BTreeSet<PathBuf> {
            let folders = fs::read_dir(self.folder.path().join("cache")).unwrap().map(|entry| entry.unwrap().path());
            let files = folders.filter(|path| path.is_dir()).flat_map(|folder| fs::read_dir(folder).unwrap());
            files.map(|entry| entry.unwrap().path()).collect()
        }
    }

    #[tokio::test]
    async fn what_was_read_once_needs_no_bucket_even_after_a_restart() {
        let world = World::new().await;
        let end = world.content.len() as u64;
        let cache = world.open(100 * PAGE_BYTES).unwrap();
        assert!(world.needs_bucket(&cache, 5..10).await);
        assert!(!world.needs_bucket(&cache, 0..PAGE_BYTES).await, "the whole page was fetched");
        assert!(world.needs_bucket(&cache, PAGE_BYTES - 1..end).await, "two pages are not there yet");
        assert!(!world.needs_bucket(&cache, 1..end).await);
        assert!(!world.needs_bucket(&cache, 7..7).await, "nothing is there already");
        assert!(world.open(1).is_err(), "the folder is taken");
        drop(cache);
        let again = world.open(100 * PAGE_BYTES).unwrap();
        assert!(!world.needs_bucket(&again, 0..end).await);
    }

    #[tokio::test]
    async fn the_least_used_pages_leave_when_room_is_needed() {
        let world = World::new().await;
        let end = world.content.len() as u64;
        let cache = world.open(PAGE_BYTES + 20).unwrap();
        for _ in 0..3 {
            assert!(world.needs_bucket(&cache, 0..end).await);
            let bytes: u64 = world.files().iter().map(|path| fs::metadata(path).unwrap().len()).sum();
            assert!(bytes <= PAGE_BYTES + 20, "{bytes}");
        }
    }

    #[tokio::test]
    async fn old_pages_are_not_used_and_leave() {
        let world = World::new().await;
        let cache = world.open(100 * PAGE_BYTES).unwrap();
        world.needs_bucket(&cache, 0..10).await;
        world.clock.advance(HOUR / 2);
        assert!(!world.needs_bucket(&cache, 0..10).await);
        world.clock.advance(HOUR);
        cache.remove_expired_pages().await;
        assert!(world.files().is_empty());
        assert!(world.needs_bucket(&cache, 0..10).await);
    }

    #[tokio::test]
    async fn damage_and_foreign_files_end_in_the_bucket_being_asked() {
        let world = World::new().await;
        let cache = world.open(100 * PAGE_BYTES).unwrap();
        world.needs_bucket(&cache, 0..10).await;
        fs::write(world.files().first().unwrap(), "short").unwrap();
        assert!(world.needs_bucket(&cache, 0..10).await);
        drop(cache);
        fs::write(world.folder.path().join("cache/00/left-over.tmp"), "half").unwrap();
        let cache = world.open(100 * PAGE_BYTES).unwrap();
        assert!(!world.needs_bucket(&cache, 0..10).await);
        assert_eq!(world.files().len(), 1, "what is no page is removed");
        // If a page has the right length but wrong content, the reader notices and has it evicted.
        let bucket = world.bucket.clone().with_local_cache(cache.clone());
        assert!(bucket.try_evict_from_disk_cache(KEY, world.content.len() as u64).await);
        assert!(world.files().is_empty());
        assert!(!world.bucket.try_evict_from_disk_cache(KEY, 1).await);
    }

    #[tokio::test]
    async fn a_folder_that_cannot_be_written_costs_only_requests() {
        let world = World::new().await;
        let cache = world.open(100 * PAGE_BYTES).unwrap();
        for folder in 0..=LAST_FOLDER {
            fs::remove_dir(world.folder.path().join(format!("cache/{folder:02x}"))).unwrap();
        }
        assert!(world.needs_bucket(&cache, 0..10).await);
        assert!(world.needs_bucket(&cache, 0..10).await);
        assert!(cache.inner.metrics.failures.get() > 0);
    }
}
