//! The life of a compactor: rounds over all tenants, one kind for cleaning up, one for merging and one for deletes, each at its own interval.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_api::roles::Ingesters;
use flamelake_catalog::{CatalogError, CatalogStore, Ulid};
use flamelake_config::LimitsSource;
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::config::CompactorConfig;
use crate::metrics::Metrics;
use crate::ownership::Ownership;
use crate::under_way::UnderWay;

/// What a compactor works with.
#[derive(Clone)]
pub struct CompactorDeps {
    /// Where the blocks lie.
    pub bucket: Bucket,
    /// Whose blocks are live.
    pub catalog: Arc<CatalogStore>,
    /// Whose blocks this process merges.
    pub ownership: Arc<dyn Ownership>,
    /// Who may hold rows that no block holds: deletes ask all of them.
    pub ingesters: Arc<dyn Ingesters>,
    /// Retention of each tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// Time.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl std::fmt::Debug for CompactorDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CompactorDeps")
    }
}

/// See the crate.
#[derive(Debug)]
pub struct Compactor {
    pub(crate) config: CompactorConfig,
    pub(crate) deps: CompactorDeps,
    pub(crate) metrics: Metrics,
    /// Blocks that cannot be merged.
    pub(crate) aside: Mutex<BTreeMap<TenantId, BTreeSet<Ulid>>>,
    /// Tenants whose deletes were accepted here.
    pub(crate) wanted_deletes: Mutex<BTreeSet<TenantId>>,
    pub(crate) deletes_wanted: Notify,
    pub(crate) under_way: UnderWay,
}

impl Compactor {
    /// A compactor that does nothing until [`Compactor::run`].
    pub fn new(config: CompactorConfig, deps: CompactorDeps) -> Result<Self, prometheus::Error> {
        let metrics = Metrics::new(&deps.registry)?;
        Ok(Self {
            config,
            deps,
            metrics,
            aside: Mutex::default(),
            wanted_deletes: Mutex::default(),
            deletes_wanted: Notify::new(),
            under_way: UnderWay::default(),
        })
    }

    /// Works until stopped; a merge that is not done by then is dropped, which loses nothing.
    pub fn run(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        // Boxed, so that callers do not compile merges once more.
        Box::pin(self.work_until(stop))
    }

    async fn work_until(&self, stop: CancellationToken) {
        let cleaning = async {
            loop {
                self.clean_all().await;
                self.deps.clock.sleep(self.config.cleanup_interval).await;
            }
        };
        let merging = async {
            loop {
                self.compact_all().await;
                self.deps.clock.sleep(self.config.compaction_interval).await;
            }
        };
        let deleting = async {
            loop {
                self.delete_round(true).await;
                let next = self.deps.clock.sleep(self.config.cleanup_interval);
                let mut next = std::pin::pin!(next);
                loop {
                    tokio::select! {
                        () = &mut next => break,
                        () = self.deletes_wanted.notified() => self.delete_round(false).await,
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = cleaning => {}
            () = deleting => {}
            () = merging => {}
        }
    }

    /// One round over all tenants; a tenant that fails is tried again in the next.
    pub async fn clean_all(&self) {
        let failures = self.metrics.cleanup_failures_total.get();
        let tenants = match self.deps.catalog.tenants().await {
            Ok(tenants) => tenants,
            Err(error) => {
                self.metrics.cleanup_failures_total.inc();
                warn!(
                    error = &error as &dyn std::error::Error,
                    "tenants cannot be listed; cleanup is tried again later"
                );
                return;
            }
        };
        let mut findings = Findings::default();
        for tenant in &tenants {
            if let Err(error) = self.clean(tenant, &mut findings).await {
                self.metrics.cleanup_failures_total.inc();
                warn!(%tenant, error = &error as &dyn std::error::Error, "cleanup failed; it is tried again later");
            }
        }
        self.metrics.blocks_kept.set(i64::try_from(findings.blocks_kept).unwrap_or(i64::MAX));
        self.metrics.expired_bytes.set(i64::try_from(findings.expired_bytes).unwrap_or(i64::MAX));
        self.metrics.sudden_expiries.set(findings.sudden_expiries);
        // A round of merges that does not keep up ends late, and its numbers are wanted then most.
        self.count_blocks(&tenants);
        let now_ns = self.deps.clock.unix_nanos();
        self.metrics.round_ended("cleanup", failures, &self.metrics.cleanup_failures_total, now_ns);
    }

    async fn clean(&self, tenant: &TenantId, findings: &mut Findings) -> Result<(), CatalogError> {
        // Of every tenant, because the gauges of blocks count them all.
        let state = self.deps.catalog.load(tenant).await?;
        // With one cleaner for each tenant, a destroyed block has one log line.
        if !self.deps.ownership.owns(tenant) {
            self.deps.catalog.stop_observing(tenant);
            return Ok(());
        }
        self.metrics.cleanups_total.inc();
        let expiry = self.apply_retention(tenant, &state).await?;
        findings.expired_bytes += expiry.waiting_bytes;
        findings.sudden_expiries += i64::from(expiry.is_sudden);
        findings.blocks_kept += self.deps.catalog.sweep(tenant).await?.kept;
        Ok(())
    }
}

/// What a round of cleanup found, summed over the tenants.
#[derive(Debug, Default)]
struct Findings {
    blocks_kept: usize,
    expired_bytes: u64,
    sudden_expiries: i64,
}
