//! A cache of open blocks with a memory limit. An open block uses more memory as its series and symbols are read, so its recorded size is
//! updated after each use.

use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_block::reader::{BlockReader, ReadError};
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use moka::future::Cache;

use crate::metrics::Metrics;

/// The unit in which the cache records the size of a block. The size is a 32-bit number, so a unit of 1 KiB allows blocks of up to 4 TiB.
const WEIGHT_BYTES: u64 = 1024;

/// The decoded samples of one block may use at most `1 / SAMPLES_SHARE` of the cache.
const SAMPLES_SHARE: u64 = 4;
/// See [`size_background_tier`].
const SMALL_CACHE_BYTES: u64 = 128 << 20;
/// The blocks of background queries are closed after this time without use. It is longer than the usual pause between two rounds of findings.
const BACKGROUND_IDLE_MAX: Duration = Duration::from_secs(7 * 60);

type Key = (TenantId, Ulid);

/// A part of the cache. Background queries have their own, so that they never evict what people use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CacheTier {
    Main,
    Background,
}

/// Keeps blocks open between queries, and evicts those that were not used recently. Cheap to clone.
#[derive(Clone)]
pub(crate) struct BlockCache {
    bucket: Bucket,
    /// In the order of [`CacheTier`].
    tiers: [OpenBlocks; 2],
    metrics: Metrics,
}

#[derive(Clone)]
struct OpenBlocks {
    readers: Cache<Key, Arc<BlockReader>, foldhash::fast::RandomState>,
    /// Maximum memory for the cached, decoded samples of one block.
    samples_bytes_max: usize,
    block_bytes_max: usize,
    bytes_max: u64,
}

impl std::fmt::Debug for BlockCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BlockCache").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}

impl OpenBlocks {
    fn new(bytes_max: u64, idle_max: Option<Duration>) -> Self {
        let mut builder = Cache::builder()
            .max_capacity(bytes_max / WEIGHT_BYTES)
            .weigher(|_: &Key, reader: &Arc<BlockReader>| weight(reader));
        if let Some(idle_max) = idle_max {
            builder = builder.time_to_idle(idle_max);
        }
        Self {
            readers: builder.build_with_hasher(foldhash::fast::RandomState::default()),
            samples_bytes_max: usize::try_from(bytes_max / SAMPLES_SHARE).unwrap_or(usize::MAX),
            // Limit the cached symbols of one block to 3/4 of the cache. A block that grew larger than the whole cache would be evicted
            // entirely.
            block_bytes_max: usize::try_from(bytes_max / 4 * 3).unwrap_or(usize::MAX),
            bytes_max,
        }
    }

    fn limit_caches(&self, reader: BlockReader) -> Arc<BlockReader> {
        Arc::new(reader.with_sample_cache(self.samples_bytes_max).with_symbol_cache_limit(self.block_bytes_max))
    }
}

impl BlockCache {
    pub(crate) fn new(bucket: Bucket, bytes_max: u64, metrics: Metrics) -> Self {
        let background_bytes = size_background_tier(bytes_max);
        let main = OpenBlocks::new(bytes_max - background_bytes, None);
        Self { bucket, tiers: [main, OpenBlocks::new(background_bytes, Some(BACKGROUND_IDLE_MAX))], metrics }
    }

    /// Returns the block, opening it if necessary. Concurrent callers share one open.
    pub(crate) async fn get(
        &self,
        tier: CacheTier,
        tenant: &TenantId,
        ulid: Ulid,
    ) -> Result<Arc<BlockReader>, Arc<ReadError>> {
        let blocks = &self.tiers[tier as usize];
        let open = async {
            self.metrics.blocks_opened.inc();
            Ok(blocks.limit_caches(BlockReader::open(self.bucket.clone(), tenant, ulid).await?))
        };
        blocks.readers.try_get_with((tenant.clone(), ulid), open).await
    }

    /// Drops what a tenant's background queries have decoded, before it pushes the tenant's own blocks out of the cache. The blocks stay
    /// open.
    ///
    /// A round of findings reads the same blocks for one service after the other. It never returns to a service, but opening a block of
    /// thousands of services takes far longer than reading one of them.
    pub(crate) async fn make_room_in_background(&self, tenant: &TenantId) {
        let blocks = &self.tiers[CacheTier::Background as usize];
        if blocks.readers.weighted_size() * WEIGHT_BYTES <= blocks.bytes_max / 2 {
            return;
        }
        let own: Vec<_> = blocks.readers.iter().filter(|(key, _)| key.0 == *tenant).collect();
        // The next query may decode as much again.
        let needed_bytes: usize = own.iter().map(|(_, reader)| reader.memory_bytes() + reader.cached_bytes()).sum();
        if needed_bytes as u64 <= blocks.bytes_max {
            return;
        }
        for (key, reader) in own.into_iter().filter(|(_, reader)| reader.cached_bytes() > 0) {
            blocks.readers.insert(Key::clone(&key), blocks.limit_caches(reader.reopen())).await;
        }
        self.settle().await;
    }

    /// Updates the size that the cache has recorded for a block, after a read has loaded more of the block into memory.
    pub(crate) async fn update_weight(&self, tier: CacheTier, tenant: &TenantId, ulid: Ulid, reader: Arc<BlockReader>) {
        self.tiers[tier as usize].readers.insert((tenant.clone(), ulid), reader).await;
        self.settle().await;
    }

    /// Evicts all blocks of a tenant.
    pub(crate) async fn evict_tenant(&self, tenant: &TenantId) {
        for OpenBlocks { readers, .. } in &self.tiers {
            for key in readers.iter().map(|(key, _)| key).filter(|key| key.0 == *tenant).collect::<Vec<_>>() {
                readers.invalidate(&*key).await;
            }
        }
        self.settle().await;
    }

    async fn settle(&self) {
        // Enforce the size limit now. The cache would otherwise wait for 64 changes, and blocks are large.
        for tier in &self.tiers {
            tier.readers.run_pending_tasks().await;
        }
        self.metrics.cache_bytes.set(i64::try_from(self.bytes()).unwrap_or(i64::MAX));
    }

    /// The memory used by all cached blocks.
    pub(crate) fn bytes(&self) -> u64 {
        self.tiers.iter().map(|tier| tier.readers.weighted_size().saturating_mul(WEIGHT_BYTES)).sum()
    }

    /// Evicts an unreadable block, so that the next query sees it if it has been repaired.
    pub(crate) async fn evict(&self, tenant: &TenantId, ulid: Ulid) {
        for tier in &self.tiers {
            tier.readers.invalidate(&(tenant.clone(), ulid)).await;
        }
    }
}

/// Background queries get an eighth of a small cache, and a quarter of any further memory. A large cache is meant for a large fleet, whose
/// unmerged blocks each have the metadata of all services.
fn size_background_tier(bytes_max: u64) -> u64 {
    let small_part = bytes_max.min(SMALL_CACHE_BYTES);
    small_part / 8 + (bytes_max - small_part) / 4
}

fn weight(reader: &BlockReader) -> u32 {
    u32::try_from((reader.memory_bytes() as u64).div_ceil(WEIGHT_BYTES)).unwrap_or(u32::MAX)
}
