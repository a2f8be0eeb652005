//! The compactor's main loops. Cleanup, merging and deletes each run in periodic rounds over all tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_api::roles::AdminTargets;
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

use crate::active_merges::ActiveMerges;
use crate::config::CompactorConfig;
use crate::metrics::Metrics;
use crate::ownership::Ownership;

/// The dependencies of a [`Compactor`].
#[derive(Clone)]
pub struct CompactorDeps {
    /// The bucket that holds the blocks.
    pub bucket: Bucket,
    /// The catalogs, which list each tenant's live blocks.
    pub catalog: Arc<CatalogStore>,
    /// Decides which tenants this process works for.
    pub ownership: Arc<dyn Ownership>,
    /// The ingesters, which may hold rows that are not in blocks yet. A delete involves all of them.
    pub ingesters: Arc<dyn AdminTargets>,
    /// Provides each tenant's retention.
    pub limits: Arc<dyn LimitsSource>,
    /// The source of time.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl std::fmt::Debug for CompactorDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CompactorDeps")
    }
}

/// Merges blocks, applies retention and runs deletes for the tenants that this process owns.
#[derive(Debug)]
pub struct Compactor {
    pub(crate) config: CompactorConfig,
    pub(crate) deps: CompactorDeps,
    pub(crate) metrics: Metrics,
    /// The blocks that are excluded from merging until a restart, because merging them failed permanently.
    pub(crate) excluded: Mutex<BTreeMap<TenantId, BTreeSet<Ulid>>>,
    /// The tenants for which this process has accepted a delete since the last round.
    pub(crate) new_delete_tenants: Mutex<BTreeSet<TenantId>>,
    pub(crate) delete_accepted: Notify,
    pub(crate) active_merges: ActiveMerges,
}

impl Compactor {
    /// Creates a compactor. It does nothing until you call [`Compactor::run`].
    pub fn new(config: CompactorConfig, deps: CompactorDeps) -> Result<Self, prometheus::Error> {
        let metrics = Metrics::new(&deps.registry)?;
        Ok(Self {
            config,
            deps,
            metrics,
            excluded: Mutex::default(),
            new_delete_tenants: Mutex::default(),
            delete_accepted: Notify::new(),
            active_merges: ActiveMerges::default(),
        })
    }

    /// Runs until `stop` is cancelled. An unfinished merge is then abandoned, which loses no data.
    pub fn run(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        // Boxed, so that the merge code is not compiled again in the caller's crate.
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
                        () = self.delete_accepted.notified() => self.delete_round(false).await,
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

    /// Runs one round of retention and sweeping for all tenants. A tenant that fails is retried in the next round.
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
        // Update the gauges here too. If merging falls behind, its round ends late, just when the gauges matter most.
        self.count_blocks(&tenants);
        let now_ns = self.deps.clock.unix_nanos();
        self.metrics.round_ended("cleanup", failures, &self.metrics.cleanup_failures_total, now_ns);
    }

    async fn clean(&self, tenant: &TenantId, findings: &mut Findings) -> Result<(), CatalogError> {
        // Load the catalog even if another process owns the tenant, because the block gauges count all tenants.
        let state = self.deps.catalog.load(tenant).await?;
        // Only the owner cleans up, so that each destroyed block is logged once.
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
