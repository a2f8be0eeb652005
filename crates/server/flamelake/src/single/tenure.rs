//! The time for which a single server owns its bucket: until the record after its own exists.
//!
//! Every query checks that, after it has arrived. So no clock decides, and a replaced server never answers without its successor's rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use async_trait::async_trait;
use flamelake_api::roles::{AppendRequest, IngesterApi, IngesterQuery};
use flamelake_ingester::Registrar;
use flamelake_model::query::PartialAnswer;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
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
pub(crate) struct Tenure {
    bucket: Bucket,
    clock: SharedClock,
    /// Of the newest record that this server has written or continued from.
    number: AtomicU64,
    /// False in a folder, whose lock keeps other servers out.
    can_be_replaced: bool,
    replaced: CancellationToken,
}

impl Tenure {
    pub(super) fn new(bucket: Bucket, clock: SharedClock, number: u64, can_be_replaced: bool) -> Self {
        Self { bucket, clock, number: AtomicU64::new(number), can_be_replaced, replaced: CancellationToken::new() }
    }

    /// Writes the next record. Nothing may confirm the tenure meanwhile.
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

    /// After a stop that left no log: the next server does not need this one's disk.
    pub(crate) async fn release_disks(&self) {
        let release = async {
            let (number, newest) = ServerRecord::newest(&self.bucket).await?;
            let is_needed = number == self.number.load(Ordering::Relaxed) && !newest.disks.is_empty();
            if is_needed { self.record(Vec::new()).await } else { Ok(()) }
        };
        if let Err(error) = release.await {
            warn!(
                error = format!("{error:#}"),
                "the clean stop was not recorded: the next start needs the disk of the log"
            );
        }
    }

    /// Succeeds if no other server had claimed the bucket when this was called.
    pub(crate) async fn confirm(&self) -> Result<(), StatusError> {
        if self.can_be_replaced && !self.replaced.is_cancelled() {
            let exists = ServerRecord::exists(&self.bucket, self.number.load(Ordering::Relaxed) + 1).await;
            if exists.map_err(|error| StatusError::from_coded(&error))? {
                self.replaced.cancel();
            }
        }
        self.check()
    }

    /// By what is known, without a request.
    fn check(&self) -> Result<(), StatusError> {
        if self.replaced.is_cancelled() { Err(StatusError::unavailable(REPLACED)) } else { Ok(()) }
    }

    /// Ends when another server has taken over. The process stays: if it ended, its supervisor would restart it, and it would take over again.
    pub(crate) async fn until_replaced(&self) {
        while self.replaced.run_until_cancelled(self.clock.sleep(CHECK_EVERY)).await.is_some() {
            // A bucket that does not answer is reported by everything else.
            let _ = self.confirm().await;
        }
        error!("{REPLACED}");
    }

    /// The ingester, refusing everything once the tenure is over.
    pub(crate) fn guard(self: &Arc<Self>, ingester: Arc<dyn IngesterApi>) -> Arc<dyn IngesterApi> {
        if self.can_be_replaced { Arc::new(TenureGuard { tenure: Arc::clone(self), ingester }) } else { ingester }
    }
}

/// The successor seals this server's log. A new log must not accept pushes then, because nobody would read it.
#[async_trait]
impl Registrar for Tenure {
    async fn register_anew(&self) {
        while self.confirm().await.is_err() {
            self.clock.sleep(Duration::from_secs(1)).await;
        }
    }
}

struct TenureGuard {
    tenure: Arc<Tenure>,
    ingester: Arc<dyn IngesterApi>,
}

#[async_trait]
impl IngesterApi for TenureGuard {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        self.tenure.check()?;
        self.ingester.append(request).await
    }

    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let (confirmed, answer) = tokio::join!(self.tenure.confirm(), self.ingester.query(request));
        confirmed.and(answer)
    }

    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        self.tenure.confirm().await?;
        self.ingester.flush(tenant).await
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.tenure.confirm().await?;
        self.ingester.purge_log().await
    }
}
