//! The handle on all catalogs of a bucket.

use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StoreTime};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use prometheus::Registry;

use crate::cache::Cache;
use crate::grace::Countdowns;
use crate::metrics::Metrics;
use crate::{CatalogConfig, CatalogError, CatalogState, keys};

/// Cheap to clone; clones share what they have read.
#[derive(Clone, Debug)]
pub struct CatalogStore {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) bucket: Bucket,
    pub(crate) clock: SharedClock,
    pub(crate) store_time: StoreTime,
    pub(crate) config: CatalogConfig,
    pub(crate) metrics: Metrics,
    pub(crate) cache: Mutex<Cache>,
    pub(crate) countdowns: Mutex<Countdowns>,
}

impl CatalogStore {
    /// Catalogs in this bucket, which must have passed the probe.
    pub fn new(bucket: Bucket, clock: SharedClock, config: CatalogConfig, registry: &Registry) -> Self {
        let cache = Mutex::new(Cache::new(config.cached_tenants_max, config.cached_blocks_max));
        let metrics = Metrics::register(registry);
        let store_time = StoreTime::new(Arc::clone(&clock));
        Self {
            inner: Arc::new(Inner { bucket, clock, store_time, config, metrics, cache, countdowns: Mutex::default() }),
        }
    }

    /// The last state seen, without asking the store; it may be old.
    pub fn cached(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.inner.cache.lock().get(tenant).map(|confirmed| confirmed.state)
    }

    /// All tenants with anything in the bucket, sorted.
    pub async fn tenants(&self) -> Result<Vec<TenantId>, CatalogError> {
        let names = self.inner.bucket.list_folders(keys::TENANTS).await?;
        Ok(names.iter().filter_map(|name| TenantId::parse(name).ok()).collect())
    }

    /// An id for a block to be added to this state: above the floor, whatever the clock says.
    pub fn next_block_id(&self, state: &CatalogState) -> Ulid {
        self.next_block_id_after(state, &[])
    }

    /// The same for a block that replaces `sources`. Its id is later than theirs, by which a repair tells what a delete has replaced.
    pub fn next_block_id_after(&self, state: &CatalogState, sources: &[Ulid]) -> Ulid {
        let now_ms = u64::try_from(self.now_ms()).unwrap_or(0);
        let after = sources.iter().copied().fold(state.floor, Ulid::max);
        Ulid::from_parts(now_ms.max(after.timestamp_ms() + 1), self.inner.clock.random())
    }

    /// Unix milliseconds.
    pub(crate) fn now_ms(&self) -> i64 {
        self.inner.clock.unix_nanos() / 1_000_000
    }

    /// The Unix milliseconds of this long ago, by the wall clock.
    pub(crate) fn ms_before(&self, ago: Duration) -> i64 {
        self.now_ms().saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX))
    }
}
