//! A single server's exclusive right to use its bucket. It ends when another server takes over by writing the next numbered record in
//! `server/`.
//!
//! The server checks for such a record after each query arrives, so it does not rely on clocks. A replaced server therefore never returns a
//! result that lacks the rows of its successor.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use async_trait::async_trait;
use flamelake_api::roles::{
    AppendRequest, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi,
};
use flamelake_ingester::RingRegistrar;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_query_model::query::PartialAnswer;
use flamelake_runtime::clock::SharedClock;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use super::disk::LogDisk;
use super::record::ServerRecord;

/// How soon an idle server notices that it was replaced.
const CHECK_EVERY: Duration = Duration::from_secs(10);
const REPLACED: &str = "another server without ring.etcd.endpoints has taken over this bucket: stop this one, or restart it to take the bucket back";

/// This server's claim on its bucket.
#[derive(Debug)]
pub(crate) struct Ownership {
    bucket: Bucket,
    clock: SharedClock,
    /// The number of the latest ownership record in `server/` that this server has written or has found at startup. If a record with the
    /// next number exists, another server has taken over.
    number: AtomicU64,
    /// Whether another server can take over the storage while this one runs. It is `false` if the storage is a folder, because a lock then
    /// keeps other servers out.
    can_be_replaced: bool,
    replaced: CancellationToken,
}

impl Ownership {
    pub(super) fn new(bucket: Bucket, clock: SharedClock, number: u64, can_be_replaced: bool) -> Self {
        Self { bucket, clock, number: AtomicU64::new(number), can_be_replaced, replaced: CancellationToken::new() }
    }

    /// Writes the next numbered record in `server/`, which claims the bucket and lists the `disks` with logs. Do not call [`Self::confirm`]
    /// concurrently, because it would take the new record for that of another server.
    pub(super) async fn record(&self, disks: Vec<LogDisk>) -> anyhow::Result<()> {
        let next = self.number.load(Ordering::Relaxed) + 1;
        let is_own = ServerRecord::new(self.clock.random(), disks).create(&self.bucket, next).await?;
        ensure!(
            is_own,
            "another server has started on this bucket at the same time: run only one, or set ring.etcd.endpoints"
        );
        self.number.store(next, Ordering::Relaxed);
        Ok(())
    }

    /// Records in the bucket that the next server does not need this server's log folder. Call it after a shutdown that has written all
    /// rows into blocks and deleted the log.
    pub(crate) async fn release_disks(&self) {
        let release = async {
            let (number, newest) = ServerRecord::newest(&self.bucket).await?;
            let is_needed = number == self.number.load(Ordering::Relaxed) && !newest.disks.is_empty();
            if is_needed { self.record(Vec::new()).await } else { Ok(()) }
        };
        if let Err(error) = release.await {
            warn!(
                error = format!("{error:#}"),
                "cannot record the clean shutdown, so the next start needs the disk with the write-ahead log"
            );
        }
    }

    /// Succeeds if no other server had claimed the bucket at the time of the call.
    pub(crate) async fn confirm(&self) -> Result<(), StatusError> {
        if self.can_be_replaced && !self.replaced.is_cancelled() {
            let exists = ServerRecord::exists(&self.bucket, self.number.load(Ordering::Relaxed) + 1).await;
            if exists.map_err(|error| StatusError::from_error_with_code(&error))? {
                self.replaced.cancel();
            }
        }
        self.check()
    }

    /// Like [`Self::confirm`], but uses only the last known state and sends no request.
    fn check(&self) -> Result<(), StatusError> {
        if self.replaced.is_cancelled() { Err(StatusError::unavailable(REPLACED)) } else { Ok(()) }
    }

    /// Returns when another server has taken over. The process keeps running, because if it exited, its supervisor would restart it and it
    /// would take the bucket back.
    pub(crate) async fn until_replaced(&self) {
        while self.replaced.run_until_cancelled(self.clock.sleep(CHECK_EVERY)).await.is_some() {
            // Ignore errors, because other components already report an unreachable bucket.
            let _ = self.confirm().await;
        }
        error!("{REPLACED}");
    }

    /// Wraps the ingester so that it refuses every call once the ownership has ended.
    pub(crate) fn guard(
        self: &Arc<Self>,
        ingester: Arc<dyn IngesterApi>,
        has_log_on_disk: bool,
    ) -> Arc<dyn IngesterApi> {
        if self.can_be_replaced {
            Arc::new(OwnershipGuard { ownership: Arc::clone(self), ingester, has_log_on_disk })
        } else {
            ingester
        }
    }
}

/// Keeps a server that another one has replaced from opening a new write-ahead log, which would never be read.
///
/// The new server closes the old server's log. The old ingester then calls `register_again` before it opens another log. That call blocks
/// for as long as this server cannot confirm that it owns the bucket.
#[async_trait]
impl RingRegistrar for Ownership {
    async fn register_again(&self) {
        while self.confirm().await.is_err() {
            self.clock.sleep(Duration::from_secs(1)).await;
        }
    }
}

struct OwnershipGuard {
    ownership: Arc<Ownership>,
    ingester: Arc<dyn IngesterApi>,
    /// Whether the write-ahead log is on this server's disk. No other server starts without that disk.
    has_log_on_disk: bool,
}

impl OwnershipGuard {
    /// Like [`Ownership::confirm`], but the log's disk is proof enough while the bucket is down.
    async fn confirm_for_query(&self) -> Result<(), StatusError> {
        let ownership = &self.ownership;
        if self.has_log_on_disk && ownership.bucket.sickness_of_reads().is_some() {
            return ownership.check();
        }
        let Err(error) = ownership.confirm().await else { return Ok(()) };
        ownership.check()?;
        if self.has_log_on_disk {
            return Ok(());
        }
        let message = format!("{}. Without it, this server cannot rule out that another has taken over", error.message);
        Err(StatusError { message, ..error })
    }
}

#[async_trait]
impl IngesterAppendApi for OwnershipGuard {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        self.ownership.check()?;
        self.ingester.append(request).await
    }
}

#[async_trait]
impl IngesterQueryApi for OwnershipGuard {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let (confirmed, answer) = tokio::join!(self.confirm_for_query(), self.ingester.query(request));
        confirmed.and(answer)
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let (confirmed, answer) = tokio::join!(self.ownership.confirm(), self.ingester.query_for(missing, request));
        confirmed.and(answer)
    }
}

#[async_trait]
impl IngesterAdminApi for OwnershipGuard {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        self.ownership.confirm().await?;
        self.ingester.flush(tenant).await
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.ownership.confirm().await?;
        self.ingester.purge_log().await
    }
}
