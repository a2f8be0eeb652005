//! Deliberate bugs, which prove that the simulation can find real bugs. They are implemented as wrappers around the traits between
//! components, so the server's own code is unchanged.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::roles::{
    AppendRequest, FlushedBlock, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi,
};
use flamelake_catalog::{CatalogError, CatalogState, CatalogStore, Commit, IngesterMark, StoredCommit};
use flamelake_journal::log::{ReplayableLog, SegmentPutError, SegmentStream, WritableLog};
use flamelake_journal::{JournalError, JournalMetrics, LogId, LogStore};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_query_model::query::PartialAnswer;
use flamelake_runtime::clock::SharedClock;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use ulid::Ulid;

use crate::mistake::{ORPHAN_GRACE, RETENTION_GRACE};

/// A bug that is injected into the simulated cluster on purpose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PlantedBug {
    /// No bug is injected.
    #[default]
    Nothing,
    /// The log reports a segment as durable before it has been written.
    AcknowledgeBeforeDurable,
    /// The catalog commit that adds a flushed block does not record which segments of the write-ahead log the block contains.
    CommitWithoutCovered,
    /// Queriers request all rows from ingesters, including those that are already in blocks.
    IgnoreWatermarks,
    /// An ingester that reads another ingester's write-ahead log misses the newest segment, unless that log has been sealed (closed for
    /// writing).
    OpenLogLags,
    /// Garbage collection deletes every block that the catalog does not list, as soon as the creation time in the block's id is older than
    /// the grace period.
    SweepByAge,
    /// Expired blocks are removed without a grace period.
    RetentionWithoutGrace,
    /// An ingester fails to record in the catalog that its write-ahead log holds unflushed rows of the tenant. Its commit omits that entry,
    /// the `IngesterMark`.
    MissingMark,
    /// An ingester answers for every block that it was ever offered, even if a merge or a delete has replaced it since.
    AnswerForReplacedBlocks,
    /// An ingester does not say which rows it has counted, so the querier cannot find the retries that another one has stored too.
    HeadIsNotCompared,
}

impl PlantedBug {
    /// All variants except [`Self::Nothing`].
    pub const ALL: [Self; 9] = [
        Self::AcknowledgeBeforeDurable,
        Self::CommitWithoutCovered,
        Self::IgnoreWatermarks,
        Self::OpenLogLags,
        Self::SweepByAge,
        Self::RetentionWithoutGrace,
        Self::MissingMark,
        Self::AnswerForReplacedBlocks,
        Self::HeadIsNotCompared,
    ];

    pub(crate) fn retention_grace(self) -> Duration {
        if self == Self::RetentionWithoutGrace { Duration::ZERO } else { RETENTION_GRACE }
    }

    /// Runs a faulty garbage collector next to the compactor, if the bug [`Self::SweepByAge`] is injected. Never returns.
    pub(crate) async fn sweep(self, bucket: Bucket, catalog: Arc<CatalogStore>, clock: SharedClock) {
        if self != Self::SweepByAge {
            return std::future::pending().await;
        }
        loop {
            for tenant in catalog.tenants().await.unwrap_or_default() {
                // Ignore failures, because the next round retries.
                let _ = sweep_by_age(&bucket, &catalog, &clock, &tenant).await;
            }
            clock.sleep(SWEEP_INTERVAL).await;
        }
    }

    pub(crate) fn logs(self, logs: Arc<dyn LogStore>) -> Arc<dyn LogStore> {
        match self {
            Self::AcknowledgeBeforeDurable | Self::OpenLogLags => Arc::new(PlantedLogs { logs, plant: self }),
            _ => logs,
        }
    }

    /// Returns the bytes to store under `key`. Only [`Self::CommitWithoutCovered`] and [`Self::MissingMark`] change them.
    pub(crate) fn tamper_with_write(self, key: &str, bytes: Bytes) -> Bytes {
        let is_tampering = matches!(self, Self::CommitWithoutCovered | Self::MissingMark);
        if !is_tampering || !key.contains("/catalog/") || key.contains("/checkpoints/") {
            return bytes;
        }
        let Ok(mut stored) = StoredCommit::parse(&bytes) else { return bytes };
        stored.commit.covered.retain(|key, _| IngesterMark::from_key(key).is_some() != (self == Self::MissingMark));
        stored.to_bytes().into()
    }

    pub(crate) fn wrap_ingester(self, ingester: Arc<dyn IngesterApi>) -> Arc<dyn IngesterApi> {
        match self {
            Self::IgnoreWatermarks | Self::AnswerForReplacedBlocks | Self::HeadIsNotCompared => {
                Arc::new(PlantedIngester { inner: ingester, plant: self, offered: Mutex::default() })
            }
            _ => ingester,
        }
    }
}

/// The faulty garbage collector runs this often, so that it finds a lost catalog before another process repairs it.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

async fn sweep_by_age(
    bucket: &Bucket,
    catalog: &CatalogStore,
    clock: &SharedClock,
    tenant: &TenantId,
) -> Result<(), CatalogError> {
    // Loading a lost catalog would repair it. The planted sweeper takes it for an empty one.
    let is_lost = !catalog.has_commits(tenant).await?;
    let mut state = if is_lost { Arc::default() } else { catalog.load(tenant).await? };
    let stored = catalog.stored_blocks(tenant).await?;
    let now_ms = u64::try_from(clock.unix_nanos() / 1_000_000).unwrap_or(0);
    // Few simulated blocks are older than the grace period when a catalog is lost. Without a shorter one, the bug would need hundreds of runs.
    let grace = if is_lost { SWEEP_INTERVAL } else { ORPHAN_GRACE };
    let floor = Ulid::from_parts(now_ms.saturating_sub(grace.as_secs() * 1000), 0);
    let orphans = |state: &CatalogState| -> Vec<Ulid> {
        let is_unlisted = |block: &Ulid| !state.blocks.contains_key(block) && !state.removed.contains_key(block);
        stored.iter().copied().filter(|block| *block <= floor && is_unlisted(block)).collect()
    };
    if orphans(&state).is_empty() {
        return Ok(());
    }
    if !is_lost {
        let commit = Commit { floor: Some(floor.max(state.floor)), ..Commit::default() };
        state = Arc::clone(catalog.commit(tenant, commit).await?.state());
    }
    for block in orphans(&state) {
        let files = bucket.list(&format!("tenants/{tenant}/blocks/{block}/")).await?;
        bucket.delete_all(&files.into_iter().map(|file| file.key).collect::<Vec<_>>()).await?;
    }
    Ok(())
}

/// The delay between acknowledging a segment and writing it. This imitates a disk with a volatile write cache.
const WRITTEN_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct PlantedLogs {
    logs: Arc<dyn LogStore>,
    plant: PlantedBug,
}

#[async_trait]
impl LogStore for PlantedLogs {
    fn clock(&self) -> &SharedClock {
        self.logs.clock()
    }

    fn metrics(&self) -> &JournalMetrics {
        self.logs.metrics()
    }

    fn flush_interval(&self) -> Duration {
        self.logs.flush_interval()
    }

    fn flush_bytes(&self) -> usize {
        self.logs.flush_bytes()
    }

    fn is_compressed(&self) -> bool {
        self.logs.is_compressed()
    }

    fn can_restart_epoch(&self) -> bool {
        self.logs.can_restart_epoch()
    }

    async fn ingesters(&self) -> Result<Vec<String>, JournalError> {
        self.logs.ingesters().await
    }

    async fn epochs(&self, ingester: &str) -> Result<Vec<Ulid>, JournalError> {
        self.logs.epochs(ingester).await
    }

    async fn create(&self, log: &LogId) -> Result<Box<dyn WritableLog>, JournalError> {
        if self.plant != PlantedBug::AcknowledgeBeforeDurable {
            return self.logs.create(log).await;
        }
        let log: Arc<dyn WritableLog> = Arc::from(self.logs.create(log).await?);
        Ok(Box::new(EagerLog { log, clock: Arc::clone(self.clock()), last: Arc::default() }))
    }

    async fn open_old(&self, log: &LogId) -> Result<Box<dyn ReplayableLog>, JournalError> {
        let old = self.logs.open_old(log).await?;
        let lags = self.plant == PlantedBug::OpenLogLags;
        Ok(if lags { Box::new(LaggingLog { old, is_sealed: AtomicBool::new(false) }) } else { old })
    }
}

struct EagerLog {
    log: Arc<dyn WritableLog>,
    clock: SharedClock,
    /// Keeps the delayed writes in order.
    last: Arc<tokio::sync::Mutex<()>>,
}

#[async_trait]
impl WritableLog for EagerLog {
    async fn put(&self, seq: u64, bytes: Bytes) -> Result<(), SegmentPutError> {
        if seq == 1 {
            return self.log.put(seq, bytes).await;
        }
        let log = Arc::clone(&self.log);
        let turn = Arc::clone(&self.last).lock_owned().await;
        let pause = self.clock.sleep(WRITTEN_AFTER);
        tokio::spawn(async move {
            let _turn = turn;
            pause.await;
            let _ = log.put(seq, bytes).await;
        });
        Ok(())
    }

    async fn delete_through(&self, seq: u64) -> Result<(), JournalError> {
        self.log.delete_through(seq).await
    }

    async fn cut(&self) -> Result<(), JournalError> {
        let _turn = self.last.lock().await;
        self.log.cut().await
    }

    async fn close(&self, seq: u64) -> Result<(), JournalError> {
        let _turn = self.last.lock().await;
        self.log.close(seq).await
    }
}

struct LaggingLog {
    old: Box<dyn ReplayableLog>,
    is_sealed: AtomicBool,
}

#[async_trait]
impl ReplayableLog for LaggingLog {
    async fn seal(&self) -> Result<u64, JournalError> {
        let last = self.old.seal().await?;
        self.is_sealed.store(true, Ordering::Relaxed);
        Ok(last)
    }

    async fn segments(&self, after: u64) -> Result<SegmentStream, JournalError> {
        let segments = self.old.segments(after).await?;
        if self.is_sealed.load(Ordering::Relaxed) {
            return Ok(segments);
        }
        let mut seen: Vec<_> = segments.collect().await;
        seen.pop();
        Ok(stream::iter(seen).boxed())
    }

    async fn bytes(&self) -> Result<u64, JournalError> {
        self.old.bytes().await
    }

    async fn delete(&self) -> Result<bool, JournalError> {
        self.old.delete().await
    }
}

/// An ingester that gets queries with wrong watermarks or wrong blocks.
struct PlantedIngester {
    inner: Arc<dyn IngesterApi>,
    plant: PlantedBug,
    offered: Mutex<Vec<FlushedBlock>>,
}

#[async_trait]
impl IngesterAppendApi for PlantedIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        self.inner.append(request).await
    }
}

#[async_trait]
impl IngesterQueryApi for PlantedIngester {
    async fn query(&self, mut request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        if self.plant == PlantedBug::HeadIsNotCompared {
            let mut answer = self.inner.query(request).await?;
            answer.stats.head = None;
            return Ok(answer);
        }
        if self.plant == PlantedBug::IgnoreWatermarks {
            request.watermarks.clear();
        } else {
            let mut offered = self.offered.lock();
            offered.append(&mut request.offered_blocks);
            request.offered_blocks.clone_from(&offered);
        }
        self.inner.query(request).await
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        self.inner.query_for(missing, request).await
    }
}

#[async_trait]
impl IngesterAdminApi for PlantedIngester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        self.inner.flush(tenant).await
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.inner.purge_log().await
    }
}
