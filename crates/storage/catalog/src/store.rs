//! The entry point to the catalogs of all tenants in a bucket.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_config::LimitsSource;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, ObjectStoreTimeEstimator};
use flamelake_runtime::clock::SharedClock;
use parking_lot::{Mutex, MutexGuard};
use prometheus::Registry;

use crate::cache::{Cache, ConfirmedState};
use crate::grace::GraceTimers;
use crate::metrics::Metrics;
use crate::partition_list_cache::PartitionListCache;
use crate::upgrade::{ClusterFormats, FormatUpgrade};
use crate::{CatalogConfig, CatalogError, CatalogState, keys};

/// Reads and writes the catalogs of all tenants in a bucket. It is cheap to clone, and clones share one cache.
#[derive(Clone, Debug)]
pub struct CatalogStore {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) bucket: Bucket,
    pub(crate) clock: SharedClock,
    pub(crate) store_time: ObjectStoreTimeEstimator,
    pub(crate) config: CatalogConfig,
    pub(crate) metrics: Metrics,
    cache: Mutex<Cache>,
    pub(crate) limits: OnceLock<Arc<dyn LimitsSource>>,
    pub(crate) countdowns: Mutex<GraceTimers>,
    pub(crate) partition_lists: Mutex<PartitionListCache>,
    pub(crate) upgrade: FormatUpgrade,
    pub(crate) flushed_bytes: AtomicU64,
}

impl CatalogStore {
    /// Creates a store for the catalogs in `bucket`, which must have passed the startup probe for conditional creates.
    pub fn new(bucket: Bucket, clock: SharedClock, config: CatalogConfig, registry: &Registry) -> Self {
        let cache = Mutex::new(Cache::new(&config));
        let metrics = Metrics::register(registry);
        flamelake_runtime::metrics::init_counters_to_zero(&metrics.damaged_objects, &[""]);
        let store_time = ObjectStoreTimeEstimator::new(Arc::clone(&clock));
        let partition_lists = Mutex::new(PartitionListCache::new(&config));
        let upgrade = FormatUpgrade::default();
        let countdowns = Mutex::default();
        Self {
            inner: Arc::new(Inner {
                bucket,
                clock,
                store_time,
                config,
                metrics,
                cache,
                limits: OnceLock::new(),
                countdowns,
                partition_lists,
                upgrade,
                flushed_bytes: AtomicU64::default(),
            }),
        }
    }

    /// Allows this store to upgrade catalogs to later storage formats.
    ///
    /// `newest_format_all_can_read` returns the highest format that all processes of the cluster can read. It returns `None` while
    /// the list of processes may be incomplete. `announce_format_in_use` is called whenever a catalog has a higher format than seen before.
    #[must_use]
    pub fn with_automatic_format_upgrades(
        self,
        newest_format_all_can_read: impl Fn() -> Option<u32> + Send + Sync + 'static,
        announce_format_in_use: impl Fn(u32) + Send + Sync + 'static,
    ) -> Self {
        self.inner.upgrade.set_members(ClusterFormats {
            common_format: Box::new(newest_format_all_can_read),
            announce: Box::new(announce_format_in_use),
        });
        self
    }

    /// Gives this store access to the tenant settings that were made through the admin API. From them, the store learns which tenants were
    /// erased, and which have a retention that was set through that API. Earlier releases would ignore such a retention, so these tenants'
    /// catalogs get a format that those releases refuse to read.
    #[must_use]
    pub fn with_limits(self, limits: Arc<dyn LimitsSource>) -> Self {
        self.inner.limits.get_or_init(|| limits);
        self
    }

    /// Returns how many times this process has seen a tenant with this name being erased. The name can be used again after an erasure, so a
    /// changed count shows that cached data belongs to the erased tenant.
    pub fn tenant_erasure_count(&self, tenant: &TenantId) -> u64 {
        self.inner.limits.get().map_or(0, |limits| limits.lives().tenant_removals_since_startup(tenant))
    }

    /// Whether what was read of a tenant belongs to an erased tenant, or to one whose objects are being deleted. `erasures_before` is the
    /// [`tenant_erasure_count`](Self::tenant_erasure_count) from before the reading.
    pub(crate) fn is_erased_meanwhile(&self, tenant: &TenantId, erasures_before: u64) -> bool {
        // The count rises before the erasure is marked as ended, so it is read second.
        self.inner.limits.get().is_some_and(|limits| limits.lives().is_being_erased(tenant))
            || self.tenant_erasure_count(tenant) != erasures_before
    }

    /// Caches a state, unless its tenant is being erased. The catalog of the next tenant with that name would seem to have lost commits.
    pub(crate) fn cache_unless_erased(&self, tenant: &TenantId, confirmed: ConfirmedState, erasures_before: u64) {
        let mut cache = self.cache_for(tenant);
        if !self.is_erased_meanwhile(tenant, erasures_before) {
            cache.put(tenant, confirmed);
        }
    }

    /// Returns the space that this process has filled with new profiles: their blocks, and the commits that follow from them.
    pub fn flushed_bytes(&self) -> u64 {
        self.inner.flushed_bytes.load(Ordering::Acquire)
    }

    /// Locks the cache of catalog states. A tenant's name can be reused after the tenant was erased, so any state that is still cached from
    /// the erased tenant is dropped first.
    pub(crate) fn cache_for(&self, tenant: &TenantId) -> MutexGuard<'_, Cache> {
        let mut cache = self.inner.cache.lock();
        cache.forget_if_erased(tenant, self.tenant_erasure_count(tenant));
        cache
    }

    /// Returns the highest storage format to which catalogs may be upgraded now. A format is allowed once all processes of the cluster have
    /// been able to read it for `catalog.upgrade-delay`. Call this regularly, because that delay is measured between calls.
    pub fn max_writable_format_version(&self) -> u32 {
        self.inner.upgrade.check(&self.inner.config, self.inner.clock.monotonic())
    }

    /// Records that an earlier process has left a write-ahead log. The installation then does not count as new, even if the bucket is
    /// empty. This matters because only a new installation may use the newest catalog format without a delay.
    pub fn disable_immediate_format_upgrade(&self) {
        self.inner.upgrade.record_new_installation(false);
    }

    /// Says how badly this process reads the bucket. `None` if reading works.
    pub fn bucket_sickness(&self) -> Option<flamelake_runtime::health::Severity> {
        self.inner.bucket.sickness_of_reads().map(|sickness| sickness.severity)
    }

    /// Returns the cached state without sending a request. It may be outdated.
    pub fn cached_state(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.cache_for(tenant).get(tenant).map(|confirmed| confirmed.state)
    }

    /// Like [`cached_state`](Self::cached_state), but only if it was the newest state less than `age_max` ago.
    pub fn recent_state(&self, tenant: &TenantId, age_max: Duration) -> Option<Arc<CatalogState>> {
        let confirmed = self.cache_for(tenant).get(tenant)?;
        (confirmed.at.max_elapsed_of_both_clocks(&self.inner.clock) < age_max).then_some(confirmed.state)
    }

    /// Forgets the cached catalog of a tenant that is being erased, and stops the timers that delay the deletion of its blocks. Otherwise
    /// the tenant's missing catalog would be mistaken for data loss.
    pub fn clear_in_memory_tenant_state(&self, tenant: &TenantId) {
        self.cache_for(tenant).forget(tenant);
        self.pause_grace_periods(tenant);
    }

    /// Returns how long the files of a removed block are kept (`catalog.delete-delay`).
    pub fn removed_block_delete_delay(&self) -> std::time::Duration {
        self.inner.config.delete_delay
    }

    /// Lists all tenants that have data in the bucket, sorted.
    pub async fn tenants(&self) -> Result<Vec<TenantId>, CatalogError> {
        let names = self.inner.bucket.list_folders(keys::TENANTS).await?;
        // If the bucket has no tenants, and no write-ahead log holds rows, the installation is new. It may use the newest catalog format
        // immediately, because there is no earlier release to roll back to.
        if names.is_empty() && !self.inner.upgrade.has_checked_installation() {
            let logs = self.inner.bucket.list(keys::LOGS).await?;
            self.inner.upgrade.record_new_installation(!logs.iter().any(|entry| keys::may_hold_rows(&entry.key)));
        }
        Ok(names.iter().filter_map(|name| TenantId::parse(name).ok()).collect())
    }

    /// Generates an id for a block that will be added to the catalog `state`. A catalog rejects blocks whose id is at or below a limit,
    /// called its floor. The generated id is above that limit even if the clock is wrong.
    pub fn generate_block_id(&self, state: &CatalogState) -> Ulid {
        self.generate_replacement_block_id(state, &[])
    }

    /// Like [`generate_block_id`](Self::generate_block_id), for a block that replaces `replaced_blocks`. The new id sorts after their ids, so a
    /// catalog repair prefers the new block to the replaced ones.
    pub fn generate_replacement_block_id(&self, state: &CatalogState, replaced_blocks: &[Ulid]) -> Ulid {
        let now_ms = u64::try_from(self.now_ms()).unwrap_or(0);
        let after = replaced_blocks.iter().copied().fold(state.floor, Ord::max);
        Ulid::from_parts(now_ms.max(after.timestamp_ms() + 1), self.inner.clock.random())
    }

    /// Generates a unique id for a commit, a catalog repair or an `IngesterMark`. That mark is the catalog entry which says that a
    /// write-ahead log holds unflushed rows of the tenant.
    pub(crate) fn new_id(&self) -> Ulid {
        Ulid::from_parts(u64::try_from(self.now_ms()).unwrap_or(0), self.inner.clock.random())
    }

    /// Returns the wall-clock time in Unix milliseconds.
    pub(crate) fn now_ms(&self) -> i64 {
        self.inner.clock.unix_nanos() / 1_000_000
    }

    /// Returns the wall-clock time `ago` before now, in Unix milliseconds.
    pub(crate) fn unix_ms_ago(&self, ago: Duration) -> i64 {
        self.now_ms().saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX))
    }
}
