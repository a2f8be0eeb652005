//! A bucket or local folder, with the few operations that the storage layer needs.

pub(crate) mod arbiter;
mod create;
pub(crate) mod credentials;
pub(crate) mod encryption;
mod folders;
mod health;
pub(crate) mod local_cache;
mod request;
pub(crate) mod size_limit;
pub(crate) mod upload;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::{SharedClock, SystemClock};
use futures::stream::{self, StreamExt, TryStreamExt};
use object_store::list::PaginatedListStore;
use object_store::path::Path;
use object_store::{
    CopyOptions, Extensions, ObjectMeta, ObjectStore, ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload,
    WriteMultipart,
};
use prometheus::Registry;
use tokio::sync::Semaphore;

use self::arbiter::ConcurrentWriteArbiter;
use self::credentials::CredentialRenewal;
use self::encryption::TenantKeyState;
use self::health::BucketHealth;
use self::local_cache::ObjectDiskCache;
use self::size_limit::SizeLedger;
use self::upload::ObjectUpload;
use crate::disk::{Disk, DiskShortage, FreeSpaceLevel, SpacePurpose};
use crate::error::StorageError;
use crate::hedge::HedgeBudget;
use crate::leftovers::is_file_of_finder;
use crate::metrics::Metrics;
use crate::ranges;
use crate::retry::RetryPolicy;

/// Maximum number of objects in one listing. More is an error, which keeps memory bounded.
const LIST_OBJECTS_MAX: usize = 2_000_000;
/// Number of concurrent requests that each `get_ranges` call may always send, even while other calls use all of the shared
/// `SPARE_REQUESTS`.
const REQUESTS_IN_FLIGHT_MAX: usize = 16;
/// Number of extra concurrent requests that all `get_ranges` calls share, on top of the fixed number per call. Sharing them limits the
/// total number of connections. One call takes at most half of them, and never waits for them to become free.
const SPARE_REQUESTS: usize = 96;
/// Maximum number of parts of one upload in flight.
const PARTS_IN_FLIGHT_MAX: usize = 4;
/// Maximum number of keys that S3 accepts in one delete request.
const DELETE_KEYS_MAX: usize = 1000;
const SOFT_DELETE: &str = "Google Cloud Storage keeps deleted objects for seven days, unless the soft delete policy of the bucket says otherwise; \
    until then its administrators can restore them";
/// Objects of more than twice this size are uploaded in parts of this size.
const UPLOAD_PART_BYTES: usize = 16 * 1024 * 1024;

/// The result of a put-if-absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutOutcome {
    /// The object did not exist, and has now been written durably.
    Created,
    /// The object already existed, and this attempt wrote nothing. An earlier attempt of the same call may have created
    /// it, if its response was lost. Read the object to find out.
    AlreadyExists,
}

/// One object of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredObjectMetadata {
    /// The object's key, relative to the bucket's prefix.
    pub key: String,
    /// Size of the object.
    pub bytes: u64,
    /// Time of the last modification in Unix milliseconds, according to the store's clock.
    pub last_modified_ms: i64,
}

/// The clock and the metrics registry that a bucket uses.
#[derive(Clone, Debug)]
pub struct BucketDependencies {
    /// The clock for timeouts and pauses.
    pub clock: SharedClock,
    /// The registry for request metrics.
    pub registry: Registry,
}

impl BucketDependencies {
    /// Uses the given clock and registry.
    pub fn new(clock: SharedClock, registry: &Registry) -> Self {
        Self { clock, registry: registry.clone() }
    }
}

impl Default for BucketDependencies {
    /// Uses the system clock and a registry that is not exported.
    fn default() -> Self {
        Self { clock: SystemClock::shared(), registry: Registry::new() }
    }
}

/// A handle to a bucket, which is cheap to clone. Keys are relative to the bucket's prefix and use `/` as the separator.
#[derive(Clone)]
pub struct Bucket {
    inner: Arc<Inner>,
}

struct Inner {
    store: Arc<dyn ObjectStore>,
    /// A client for multipart uploads. It retries for longer, because one failed part loses all earlier ones.
    uploads: Option<Arc<dyn ObjectStore>>,
    /// A client for paginated listings, if the store supports them.
    pages: Option<Arc<dyn PaginatedListStore>>,
    /// The prefix of all keys. It is either empty or ends in `/`.
    prefix: String,
    /// Whether the store keeps deleted objects for some time.
    has_soft_delete: bool,
    /// Whether the store keeps a folder after its last object is deleted. This is detected at startup. It is `None` if this type of store
    /// never keeps empty folders.
    has_folders: Option<Arc<AtomicBool>>,
    /// Whether the store is a local folder. Byte ranges are then read one by one, instead of being merged into fewer requests.
    local: bool,
    retry: RetryPolicy,
    clock: SharedClock,
    metrics: Metrics,
    hedges: Arc<HedgeBudget>,
    spare_requests: Arc<Semaphore>,
    /// Decides between concurrent creates of the same key. It is set only for a store without conditional creates.
    arbiter: Option<Arc<dyn ConcurrentWriteArbiter>>,
    local_cache: Option<ObjectDiskCache>,
    disk: Option<Arc<Disk>>,
    sizes: Option<Arc<SizeLedger>>,
    health: Arc<BucketHealth>,
    tenant_keys: Option<Arc<TenantKeyState>>,
    /// `None` for a local folder.
    renewal: Option<Arc<dyn CredentialRenewal>>,
    /// Whether the store has refused to list from a key, as the directory buckets of S3 do.
    lacks_listing_offsets: Arc<AtomicBool>,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({}, prefix {:?})", self.inner.store, self.inner.prefix)
    }
}

impl Bucket {
    /// Creates an empty bucket in memory, for tests and `storage.backend=in-memory`.
    pub fn in_memory() -> Self {
        let store = Arc::new(object_store::memory::InMemory::new());
        Self::from_store(store, RetryPolicy::single_attempt(), BucketDependencies::default())
    }

    /// Wraps any store, such as a [faulty](crate::faulty) one.
    pub fn from_store(store: Arc<dyn ObjectStore>, retry: RetryPolicy, deps: BucketDependencies) -> Self {
        let metrics = Metrics::register(&deps.registry);
        Self {
            inner: Arc::new(Inner {
                store,
                uploads: None,
                pages: None,
                prefix: String::new(),
                has_soft_delete: false,
                has_folders: None,
                local: false,
                retry,
                clock: deps.clock,
                metrics,
                hedges: Arc::default(),
                spare_requests: Arc::new(Semaphore::new(SPARE_REQUESTS)),
                arbiter: None,
                local_cache: None,
                disk: None,
                sizes: None,
                health: Arc::default(),
                tenant_keys: None,
                renewal: None,
                lacks_listing_offsets: Arc::default(),
            }),
        }
    }

    /// Places all keys below `prefix`, which replaces any earlier prefix. `local` marks the store as a local folder.
    pub(crate) fn with_layout(self, prefix: &str, local: bool) -> Self {
        let trimmed = prefix.trim_matches('/');
        let prefix = if trimmed.is_empty() { String::new() } else { format!("{trimmed}/") };
        Self { inner: Arc::new(Inner { prefix, local, ..self.clone_inner() }) }
    }

    /// Uses a separate client of the same store for multipart uploads.
    pub(crate) fn with_uploads(self, uploads: Option<Arc<dyn ObjectStore>>) -> Self {
        Self { inner: Arc::new(Inner { uploads, ..self.clone_inner() }) }
    }

    /// Uses a separate client of the same store to list page by page.
    pub(crate) fn with_pages(self, pages: Option<Arc<dyn PaginatedListStore>>) -> Self {
        Self { inner: Arc::new(Inner { pages, ..self.clone_inner() }) }
    }

    pub(crate) fn with_renewal(self, renewal: Option<Arc<dyn CredentialRenewal>>) -> Self {
        Self { inner: Arc::new(Inner { renewal, ..self.clone_inner() }) }
    }

    /// Whether listings from a key read the whole folder, because the store has refused to begin at a key.
    pub(crate) fn lacks_listing_offsets(&self) -> bool {
        self.inner.lacks_listing_offsets.load(Ordering::Relaxed)
    }

    /// Makes an external service (`arbiter`) decide which of several concurrent put-if-absent calls succeeds. Use it for stores that lack
    /// conditional creates.
    pub fn with_put_if_absent_arbiter(self, arbiter: Arc<dyn ConcurrentWriteArbiter>) -> Self {
        Self { inner: Arc::new(Inner { arbiter: Some(arbiter), ..self.clone_inner() }) }
    }

    /// Uses the store's own conditional creates to decide which put-if-absent succeeds.
    pub(crate) fn without_arbiter(self) -> Self {
        Self { inner: Arc::new(Inner { arbiter: None, ..self.clone_inner() }) }
    }

    /// Caches what [`get_immutable_ranges`](Self::get_immutable_ranges) reads on a local disk.
    pub fn with_local_cache(self, cache: ObjectDiskCache) -> Self {
        Self { inner: Arc::new(Inner { local_cache: Some(cache), ..self.clone_inner() }) }
    }

    fn clone_inner(&self) -> Inner {
        let Inner { store, uploads, pages, prefix, has_soft_delete, has_folders, local, retry, .. } = &*self.inner;
        let Inner { clock, metrics, hedges, spare_requests, arbiter, local_cache, disk, sizes, .. } = &*self.inner;
        Inner {
            store: Arc::clone(store),
            uploads: uploads.clone(),
            pages: pages.clone(),
            prefix: prefix.clone(),
            has_soft_delete: *has_soft_delete,
            has_folders: has_folders.clone(),
            local: *local,
            retry: retry.clone(),
            clock: Arc::clone(clock),
            metrics: metrics.clone(),
            hedges: Arc::clone(hedges),
            spare_requests: Arc::clone(spare_requests),
            arbiter: arbiter.clone(),
            local_cache: local_cache.clone(),
            disk: disk.clone(),
            sizes: sizes.clone(),
            health: Arc::clone(&self.inner.health),
            tenant_keys: self.inner.tenant_keys.clone(),
            renewal: self.inner.renewal.clone(),
            lacks_listing_offsets: Arc::clone(&self.inner.lacks_listing_offsets),
        }
    }

    /// Marks the store as one that keeps deleted objects for some time, as Google Cloud Storage does.
    pub fn with_soft_delete(self) -> Self {
        Self { inner: Arc::new(Inner { has_soft_delete: true, ..self.clone_inner() }) }
    }

    /// Returns a notice for users who need data to be deleted for good, if the store keeps deleted objects for some time.
    pub fn warning_if_deletes_are_recoverable(&self) -> Option<&'static str> {
        self.inner.has_soft_delete.then_some(SOFT_DELETE)
    }

    /// Marks the store as one that may keep a folder after its last object is deleted. Azure does that in accounts with a hierarchical
    /// namespace.
    pub(crate) fn with_possible_folders(self) -> Self {
        Self { inner: Arc::new(Inner { has_folders: Some(Arc::default()), ..self.clone_inner() }) }
    }

    /// Monitors the free space of `disk`, so that new data is refused before the disk is completely full.
    pub(crate) fn with_disk(self, disk: Disk) -> Self {
        Self { inner: Arc::new(Inner { disk: Some(Arc::new(disk)), ..self.clone_inner() }) }
    }

    /// Returns how much free space the disk has. A bucket that is not a folder always has enough.
    pub fn free_disk_space_level(&self) -> FreeSpaceLevel {
        self.measure_disk_shortage().into()
    }

    /// Returns the state of the disk, unless it has enough free space.
    pub fn measure_disk_shortage(&self) -> Option<DiskShortage> {
        self.inner.disk.as_ref()?.measure_shortage(&self.inner.clock)
    }

    /// Does what [`Self::check_free_space`] does, and counts the push's `bytes` if space is short. The retention by size then makes room
    /// for them.
    pub fn check_free_space_for_push(&self, bytes: u64) -> Result<(), StorageError> {
        let Some(disk) = self.inner.disk.as_ref().filter(|_| self.measure_disk_shortage().is_some()) else {
            return Ok(());
        };
        disk.bytes_pushed_in_shortage.fetch_add(bytes, Ordering::Relaxed);
        self.check_free_space()
    }

    /// Returns the size of the pushes that have arrived while the disk was short of space, whether they were accepted or not.
    pub fn count_bytes_pushed_in_disk_shortage(&self) -> u64 {
        self.inner.disk.as_ref().map_or(0, |disk| disk.bytes_pushed_in_shortage.load(Ordering::Relaxed))
    }

    /// Fails if the disk has only its reserve left (`storage.filesystem.reserve-bytes`). That space is kept for flushes, deletes and
    /// commits. Call this before accepting new data.
    pub fn check_free_space(&self) -> Result<(), StorageError> {
        if self.free_disk_space_level() == FreeSpaceLevel::Reserve {
            Err(StorageError::OnlyReserveLeft)
        } else {
            Ok(())
        }
    }

    /// Fails if `bytes` of a block would take the part of the disk's reserve that the catalogs and the cleanup need. Other writers use the
    /// disk too, so call this again before the last file of a block.
    pub fn check_free_space_for_block(&self, bytes: u64, purpose: SpacePurpose) -> Result<(), StorageError> {
        let has_room = self.inner.disk.as_ref().is_none_or(|disk| disk.has_room_for_block(bytes, purpose));
        if has_room { Ok(()) } else { Err(StorageError::OnlyReserveLeft) }
    }

    pub(crate) fn pages(&self) -> Option<&dyn PaginatedListStore> {
        self.inner.pages.as_deref()
    }

    pub(crate) fn arbiter(&self) -> Option<Arc<dyn ConcurrentWriteArbiter>> {
        self.inner.arbiter.clone()
    }

    pub(crate) async fn sleep(&self, pause: std::time::Duration) {
        self.inner.clock.sleep(pause).await;
    }

    /// Returns the local wall-clock time in Unix milliseconds.
    pub(crate) fn now_ms(&self) -> i64 {
        self.inner.clock.unix_nanos() / 1_000_000
    }

    /// Whether the bucket is a local folder.
    pub(crate) fn is_local(&self) -> bool {
        self.inner.local
    }

    /// Reads a whole object.
    #[boxed]
    pub async fn get(&self, key: &str) -> Result<Bytes, StorageError> {
        let path = self.path("get", key)?;
        let bytes = self.read("get", key, 0, || async { self.inner.store.get(&path).await?.bytes().await }).await?;
        self.count_bytes("read", bytes.len());
        Ok(bytes)
    }

    /// Reads several byte ranges of one object, and returns them in the requested order. Nearby ranges are fetched with one request. A
    /// range beyond the end is an error.
    #[boxed]
    pub async fn get_ranges(&self, key: &str, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, StorageError> {
        let path = self.path("get_ranges", key)?;
        if self.inner.local {
            return self.get_ranges_local(key, &path, ranges).await;
        }
        let requests = ranges::plan(ranges);
        let wanted = requests.len().saturating_sub(REQUESTS_IN_FLIGHT_MAX).min(SPARE_REQUESTS / 2);
        let spare: Vec<_> = (0..wanted).map_while(|_| self.inner.spare_requests.try_acquire().ok()).collect();
        let fetched: Vec<Bytes> = stream::iter(requests.clone())
            .map(|range| self.get_range(key, &path, range))
            .buffered(REQUESTS_IN_FLIGHT_MAX + spare.len())
            .try_collect()
            .await?;
        Ok(ranges::extract(ranges, &requests, &fetched))
    }

    /// Returns how many bytes [`get_ranges`](Self::get_ranges) transfers and holds, including the gaps between nearby ranges.
    pub fn download_size_including_gaps(&self, ranges: &[Range<u64>]) -> u64 {
        let sum = |ranges: &[Range<u64>]| ranges.iter().map(|range| range.end.saturating_sub(range.start)).sum();
        if self.inner.local { sum(ranges) } else { sum(&ranges::plan(ranges)) }
    }

    /// Returns the ranges that [`get_immutable_ranges`](Self::get_immutable_ranges) transfers for the ascending and disjoint `ranges`. It
    /// costs nothing more to request those. A folder and the local cache read no gaps.
    pub fn list_transferred_ranges(&self, ranges: &[Range<u64>]) -> Vec<Range<u64>> {
        if self.inner.local || self.inner.local_cache.is_some() { ranges.to_vec() } else { ranges::plan(ranges) }
    }

    /// Reads byte ranges of an object like [`get_ranges`](Self::get_ranges), but through the local cache if there is one. The object must
    /// never be overwritten, and `object_bytes` is its size. The cache does not detect corrupt data, so the caller must verify the bytes.
    #[boxed]
    pub async fn get_immutable_ranges(
        &self,
        key: &str,
        object_bytes: u64,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, StorageError> {
        match &self.inner.local_cache {
            Some(cache) => cache.get_ranges(self, key, object_bytes, ranges).await,
            None => self.get_ranges(key, ranges).await,
        }
    }

    /// Evicts an object from the local cache, after the caller found its bytes to be wrong. Returns false if there is no local cache.
    pub async fn try_evict_from_disk_cache(&self, key: &str, object_size_bytes: u64) -> bool {
        let Some(cache) = &self.inner.local_cache else { return false };
        cache.forget(key, object_size_bytes).await;
        true
    }

    async fn get_range(&self, key: &str, path: &Path, range: Range<u64>) -> Result<Bytes, StorageError> {
        let size = range.end - range.start;
        let bytes = self.read("get_ranges", key, size, || self.inner.store.get_range(path, range.clone())).await?;
        self.count_bytes("read", bytes.len());
        check_length(key, &range, &bytes)?;
        Ok(bytes)
    }

    /// Opens the file once and reads each range separately. On a disk, reading the gaps would only add cost.
    async fn get_ranges_local(
        &self,
        key: &str,
        path: &Path,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, StorageError> {
        let asked: Vec<Range<u64>> = ranges.iter().filter(|range| range.start < range.end).cloned().collect();
        let size = asked.iter().map(|range| range.end - range.start).sum();
        let fetched = self.request("get_ranges", key, size, || self.inner.store.get_ranges(path, &asked)).await?;
        for (range, bytes) in asked.iter().zip(&fetched) {
            self.count_bytes("read", bytes.len());
            check_length(key, range, bytes)?;
        }
        let mut fetched = fetched.into_iter();
        let fill = |range: &Range<u64>| {
            if range.start < range.end { fetched.next().unwrap_or_default() } else { Bytes::new() }
        };
        Ok(ranges.iter().map(fill).collect())
    }

    /// Returns the size and modification time of an object, or `None` if it does not exist. This is one cheap request: a stat or a HEAD.
    #[boxed]
    pub async fn get_object_metadata(&self, key: &str) -> Result<Option<StoredObjectMetadata>, StorageError> {
        let path = self.path("head", key)?;
        match self.request("head", key, 0, || self.inner.store.head(&path)).await {
            Ok(meta) => Ok(Some(self.entry(meta))),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes an object, replacing any existing one. Use it only for keys that no other process writes.
    #[boxed]
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        self.put_encrypted(key, bytes, self.choose_encryption(key).await?).await
    }

    async fn put_encrypted(&self, key: &str, bytes: Bytes, extensions: Extensions) -> Result<(), StorageError> {
        let path = self.path("put", key)?;
        let size = bytes.len();
        if size > 2 * UPLOAD_PART_BYTES {
            self.request("put", key, size as u64, || self.put_in_parts(&path, bytes.clone(), extensions.clone()))
                .await?;
        } else {
            let options = PutOptions { extensions, ..PutOptions::default() };
            let put = || self.inner.store.put_opts(&path, PutPayload::from_bytes(bytes.clone()), options.clone());
            self.request("put", key, size as u64, put).await?;
        }
        self.count_bytes("written", size);
        self.note_change(key);
        Ok(())
    }

    /// Returns the version id that the store reports when the object is read, if any.
    pub(crate) async fn version(&self, key: &str) -> Result<Option<String>, StorageError> {
        let path = self.path("get", key)?;
        Ok(self.request("get", key, 0, || self.inner.store.get(&path)).await?.meta.version)
    }

    async fn put_in_parts(&self, path: &Path, bytes: Bytes, extensions: Extensions) -> Result<(), object_store::Error> {
        let options = PutMultipartOptions { extensions, ..PutMultipartOptions::default() };
        let upload = self.inner.store.put_multipart_opts(path, options).await?;
        let mut upload = WriteMultipart::new_with_chunk_size(upload, UPLOAD_PART_BYTES);
        let mut rest = bytes;
        while !rest.is_empty() {
            upload.wait_for_capacity(PARTS_IN_FLIGHT_MAX).await?;
            upload.put(rest.split_to(UPLOAD_PART_BYTES.min(rest.len())));
        }
        upload.finish().await?;
        Ok(())
    }

    /// Starts a multipart upload, which replaces any existing object. It is invisible until [`ObjectUpload::finish`]. Use it only for names
    /// that no other writer uses.
    #[boxed]
    pub async fn start_upload(&self, key: &str) -> Result<ObjectUpload, StorageError> {
        let path = self.path("upload", key)?;
        let store = self.inner.uploads.as_ref().unwrap_or(&self.inner.store);
        let extensions = self.choose_encryption(key).await?;
        let options = PutMultipartOptions { extensions, ..PutMultipartOptions::default() };
        let upload = self.request("upload", key, 0, || store.put_multipart_opts(&path, options.clone())).await?;
        Ok(ObjectUpload::new(self.clone(), key, upload))
    }

    /// Copies an object within the store, replacing any existing target.
    #[boxed]
    pub async fn copy(&self, from: &str, to: &str) -> Result<(), StorageError> {
        let source = self.path("copy", from)?;
        let target = self.path("copy", to)?;
        let options = CopyOptions::new().with_extensions(self.choose_encryption(to).await?);
        self.request("copy", from, 0, || self.inner.store.copy_opts(&source, &target, options.clone())).await?;
        self.note_change(to);
        Ok(())
    }

    /// Deletes an object. Succeeds if it does not exist.
    #[boxed]
    pub async fn delete(&self, key: &str) -> Result<(), StorageError> {
        let path = self.path("delete", key)?;
        match self.request("delete", key, 0, || self.inner.store.delete(&path)).await {
            Ok(()) | Err(StorageError::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        self.note_change(key);
        self.remove_empty_folders(vec![key]).await;
        Ok(())
    }

    /// Deletes many objects in no particular order, up to 1,000 per request if the store supports that. Missing objects are ignored. After
    /// an error, any subset may have been deleted.
    #[boxed]
    pub async fn delete_all(&self, keys: &[String]) -> Result<(), StorageError> {
        for some in keys.chunks(DELETE_KEYS_MAX) {
            let paths = some.iter().map(|key| self.path("delete_all", key)).collect::<Result<Vec<_>, _>>()?;
            // Some stores delete the keys one by one, so allow more time for more keys. Each key extends the timeout as much as a transfer
            // of 64 KiB does.
            let allowance = (some.len() as u64) << 16;
            self.request("delete_all", &some[0], allowance, || self.delete_paths(paths.clone())).await?;
            for key in some {
                self.note_change(key);
            }
        }
        self.remove_empty_folders(keys.iter().map(String::as_str).collect()).await;
        Ok(())
    }

    async fn delete_paths(&self, paths: Vec<Path>) -> Result<(), object_store::Error> {
        let mut outcomes = self.inner.store.delete_stream(stream::iter(paths.into_iter().map(Ok)).boxed());
        while let Some(outcome) = outcomes.next().await {
            match outcome {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Lists all objects below `prefix`, sorted by key. The prefix is a folder that ends in `/`, or empty for the whole bucket.
    pub async fn list(&self, prefix: &str) -> Result<Vec<StoredObjectMetadata>, StorageError> {
        self.list_after(prefix, None).await
    }

    /// Like [`list`](Self::list), but leaves out the keys up to and including `after`. A remote store then sends only the remaining pages.
    #[boxed]
    pub async fn list_after(
        &self,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Vec<StoredObjectMetadata>, StorageError> {
        let path = self.path("list", prefix.trim_end_matches('/'))?;
        let offset = after.filter(|_| !self.lacks_listing_offsets()).map(|key| self.path("list", key)).transpose()?;
        let list = || async {
            let listing = self.inner.store.list(Some(&path)).take(LIST_OBJECTS_MAX + 1);
            listing.try_collect::<Vec<ObjectMeta>>().await
        };
        let found = match &self.inner.pages {
            Some(pages) => {
                match self.list_pages(&**pages, prefix, &path, offset.as_ref(), LIST_OBJECTS_MAX + 1).await {
                    Err(error) if offset.is_some() && error.failure().is_some_and(|failure| failure.is_bad_request) => {
                        let all = self.list_pages(&**pages, prefix, &path, None, LIST_OBJECTS_MAX + 1).await?;
                        self.inner.lacks_listing_offsets.store(true, Ordering::Relaxed);
                        all
                    }
                    found => found?,
                }
            }
            None => self.request("list", prefix, 64 << 20, list).await?,
        };
        if found.len() > LIST_OBJECTS_MAX {
            let reason = format!(
                "more than {LIST_OBJECTS_MAX} objects are stored below {prefix}: if the bucket is shared, set storage.prefix to a folder that only Flamelake uses"
            );
            return Err(StorageError::Unusable { reason });
        }
        let mut entries: Vec<StoredObjectMetadata> = found.into_iter().map(|meta| self.entry(meta)).collect();
        entries.retain(|entry| !is_file_of_finder(&entry.key));
        // Filter the keys again, because some stores ignore the offset.
        entries.retain(|entry| after.is_none_or(|after| entry.key.as_str() > after));
        entries.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Ok(entries)
    }

    /// Lists the names of the folders directly below `prefix`, sorted.
    #[boxed]
    pub async fn list_folders(&self, prefix: &str) -> Result<Vec<String>, StorageError> {
        let path = self.path("list_folders", prefix.trim_end_matches('/'))?;
        let list = || self.inner.store.list_with_delimiter(Some(&path));
        let found = self.request("list_folders", prefix, 0, list).await?;
        let name = |folder: &Path| folder.parts().next_back().map(|part| part.as_ref().to_owned());
        let mut names: Vec<String> = found.common_prefixes.iter().filter_map(name).collect();
        names.sort_unstable();
        Ok(names)
    }

    pub(crate) fn path(&self, operation: &'static str, key: &str) -> Result<Path, StorageError> {
        Path::parse(format!("{}{key}", self.inner.prefix)).map_err(|source| StorageError::Other {
            operation,
            key: key.to_owned(),
            source: Box::new(source),
        })
    }

    fn entry(&self, meta: ObjectMeta) -> StoredObjectMetadata {
        let full: &str = meta.location.as_ref();
        let key = full.strip_prefix(self.inner.prefix.as_str()).unwrap_or(full).to_owned();
        StoredObjectMetadata { key, bytes: meta.size, last_modified_ms: meta.last_modified.timestamp_millis() }
    }

    /// Returns the number of bytes that this process has written to the bucket.
    pub fn written_bytes(&self) -> u64 {
        self.inner.metrics.bytes.with_label_values(&["written"]).get()
    }

    pub(crate) fn count_bytes(&self, direction: &str, bytes: usize) {
        self.inner.metrics.bytes.with_label_values(&[direction]).inc_by(bytes as u64);
    }
}

fn check_length(key: &str, range: &Range<u64>, bytes: &Bytes) -> Result<(), StorageError> {
    if bytes.len() as u64 == range.end - range.start {
        return Ok(());
    }
    let reason = format!(
        "the object store returned the wrong amount of data: requested bytes {}..{}, but received {} bytes",
        range.start,
        range.end,
        bytes.len()
    );
    Err(StorageError::Other { operation: "get_ranges", key: key.to_owned(), source: reason.into() })
}
