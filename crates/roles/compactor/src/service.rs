//! The compactor's main loops. Cleanup, merging and deletes each run in periodic rounds over the tenants that this process is responsible
//! for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{IngesterDiscoveryForDeletes, ProfileRemovalListener};
use flamelake_catalog::{BlockRemovalCondition, CatalogError, CatalogStore, Ulid};
use flamelake_config::LimitsSource;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, FreeSpaceLevel};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::active_merges::ActiveMerges;
use crate::config::{CompactorConfig, TENANTS_AT_ONCE};
use crate::error::ExclusionReason;
use crate::metrics::{Metrics, set_by_tenant};
use crate::ownership::TenantOwnership;
use crate::schedule::{CatalogSummary, Schedule};
use crate::shared_tenants::SharedTenants;
use crate::size_account::SizeAccount;

/// How often a starting compactor checks whether it can already tell which tenants it is responsible for.
const READY_POLL: Duration = Duration::from_millis(100);

/// The dependencies of a [`Compactor`].
#[derive(Clone)]
pub struct CompactorDeps {
    /// The bucket that holds the blocks.
    pub bucket: Bucket,
    /// The catalogs, which list each tenant's current blocks.
    pub catalog: Arc<CatalogStore>,
    /// Decides which tenants this process works for.
    pub ownership: Arc<dyn TenantOwnership>,
    /// The ingesters. A request to delete profiles must reach all of them, because they may hold matching rows that are not in blocks yet.
    pub ingesters: Arc<dyn IngesterDiscoveryForDeletes>,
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
    /// The stores of data that is derived from profiles, such as detected problems and usage counts. A delete request also erases the
    /// matching data in these stores. They are notified when blocks are removed.
    pub(crate) derived: Vec<Arc<dyn ProfileRemovalListener>>,
    /// `None` without `compactor.retention-size`. The lock lets only one task at a time make room.
    pub(crate) size_account: Option<tokio::sync::Mutex<SizeAccount>>,
    /// The size of the uploaded files of each tenant that has a limit on its stored bytes, at its last cleanup.
    pub(crate) upload_bytes: Mutex<BTreeMap<TenantId, u64>>,
    /// The blocks that are excluded from merging until a restart, because merging them failed permanently.
    pub(crate) excluded: Mutex<BTreeMap<TenantId, BTreeMap<Ulid, ExclusionReason>>>,
    /// For each tenant, the blocks whose profiles are due to be replaced by one sum per hour, oldest first.
    pub(crate) summable: Mutex<BTreeMap<TenantId, Vec<Ulid>>>,
    /// The number of failed cleanups at the end of the last round.
    cleanup_failures_recorded: Mutex<u64>,
    /// The tenants for which this process has accepted a request to delete profiles since it last processed such requests.
    pub(crate) new_delete_tenants: Mutex<BTreeSet<TenantId>>,
    pub(crate) delete_accepted: Notify,
    pub(crate) active_merges: ActiveMerges,
    pub(crate) schedule: Schedule,
    pub(crate) shared: SharedTenants,
    /// Limits the number of concurrent merges. The semaphore is fair, so tenants take turns.
    pub(crate) merge_permits: Semaphore,
}

/// Which delete requests a compactor works on in one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteRequestFilter {
    /// Only the requests of tenants for which this process has just accepted a request.
    NewlyAccepted,
    /// Also the pending requests of all tenants that this compactor is responsible for.
    AllOwnedTenants,
}

impl Compactor {
    /// Creates a compactor. It does nothing until you call [`Compactor::run`].
    pub fn new(config: CompactorConfig, deps: CompactorDeps) -> Self {
        let metrics = Metrics::register(&deps.registry);
        Self {
            schedule: Schedule::new(&config, deps.limits.lives()),
            merge_permits: Semaphore::new(config.merge_permits()),
            config,
            deps,
            metrics,
            derived: Vec::new(),
            size_account: None,
            upload_bytes: Mutex::default(),
            shared: SharedTenants::default(),
            excluded: Mutex::default(),
            summable: Mutex::default(),
            cleanup_failures_recorded: Mutex::default(),
            new_delete_tenants: Mutex::default(),
            delete_accepted: Notify::new(),
            active_merges: ActiveMerges::default(),
        }
    }

    /// Registers data that is derived from profiles, so that deletes remove its matching part too.
    #[must_use]
    pub fn with_removal_listener(mut self, listener: Arc<dyn ProfileRemovalListener>) -> Self {
        self.derived.push(listener);
        self
    }

    /// Lets the compactor keep the bucket within its size limit. Call this on every single server before it accepts pushes, also if there
    /// is no limit, because the server must remember that.
    #[boxed]
    pub async fn with_retention_by_size(mut self) -> Self {
        let CompactorDeps { bucket, clock, .. } = &self.deps;
        self.size_account = SizeAccount::open(bucket, clock.monotonic()).await.map(tokio::sync::Mutex::new);
        self
    }

    /// Runs until `stop` is cancelled. An unfinished merge is then abandoned, which loses no data.
    pub fn run(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        // Boxed, so that the merge code is not compiled again in the caller's crate.
        Box::pin(self.work_until(stop))
    }

    async fn work_until(&self, stop: CancellationToken) {
        while !self.deps.ownership.is_ready() {
            if stop.run_until_cancelled(self.deps.clock.sleep(READY_POLL)).await.is_none() {
                return;
            }
        }
        let cleaning = async {
            loop {
                self.clean_up_all_tenants().await;
                self.deps.clock.sleep(self.config.cleanup_interval).await;
            }
        };
        let merging = async {
            loop {
                if !self.merge_round().await {
                    self.deps.clock.sleep(self.config.compaction_interval).await;
                }
            }
        };
        let deleting = async {
            loop {
                self.process_delete_requests(DeleteRequestFilter::AllOwnedTenants).await;
                let next = self.deps.clock.sleep(self.config.cleanup_interval);
                let mut next = std::pin::pin!(next);
                loop {
                    tokio::select! {
                        biased;
                        () = &mut next => break,
                        () = self.delete_accepted.notified() => self.process_delete_requests(DeleteRequestFilter::NewlyAccepted).await,
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = cleaning => {}
            () = self.enforce_size_limit() => {}
            () = deleting => {}
            () = merging => {}
        }
        // A stopping server has just flushed its last profiles. The next process would not know that they still need room, nor how long a
        // smaller size has waited since the last round of cleanup.
        self.close_size_account().await;
    }

    /// Removes expired blocks and unused files, once for each tenant that this compactor is responsible for. A tenant that fails is retried
    /// in the next round.
    #[boxed]
    pub async fn clean_up_all_tenants(&self) {
        let tenants = match self.owned_tenants().await {
            Ok(tenants) => tenants,
            Err(error) => {
                self.metrics.cleanup_failures_total.inc();
                self.record_cleanup_end();
                warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot list the tenants; the cleanup will be retried in the next round"
                );
                return;
            }
        };
        let findings = Mutex::new(CleanupTotals::default());
        let sums = &findings;
        stream::iter(tenants)
            .for_each_concurrent(TENANTS_AT_ONCE, |tenant| async move {
                if let Err(error) = self.clean(&tenant, sums).await {
                    self.metrics.cleanup_failures_total.inc();
                    warn!(%tenant, error = &error as &dyn std::error::Error, "the cleanup of the tenant failed; it will be retried in the next round");
                }
            })
            .await;
        let mut findings = findings.into_inner();
        let held = self.review_effective_size().await;
        findings.expired_bytes += held.bytes;
        findings.sudden_expiries.extend(held.tenants);
        set_by_tenant(&self.metrics.blocks_kept, findings.blocks_kept);
        self.metrics.expired_bytes.set(i64::try_from(findings.expired_bytes).unwrap_or(i64::MAX));
        set_by_tenant(&self.metrics.sudden_expiries, findings.sudden_expiries.into_iter().map(|tenant| (tenant, 1)));
        // Update the block gauges after cleanup as well as after merging. When merging falls behind, its rounds take long, so the gauges
        // would be outdated just when they matter most.
        self.update_block_gauges();
        self.record_cleanup_end();
    }

    /// The failures of `compactor.retention-size` happen between the rounds, and count for the next one.
    fn record_cleanup_end(&self) {
        let failures = &self.metrics.cleanup_failures_total;
        let before = std::mem::replace(&mut *self.cleanup_failures_recorded.lock(), failures.get());
        self.metrics.record_round_end("cleanup", before, failures, self.deps.clock.unix_nanos());
    }

    /// Removes one tenant's expired blocks and unused files, if that is due.
    ///
    /// An expired block is first kept for a grace period. That period advances only while the compactor keeps checking the block, so a
    /// tenant with such a block is checked in every round.
    async fn clean(&self, tenant: &TenantId, findings: &Mutex<CleanupTotals>) -> Result<(), CatalogError> {
        // Only the compactor that is responsible for the tenant cleans up, so that each destroyed block is logged once.
        if !self.deps.ownership.owns(tenant) {
            self.deps.catalog.pause_grace_periods(tenant);
            self.summable.lock().remove(tenant);
            return Ok(());
        }
        let facts = self.facts(tenant).await?;
        self.metrics.cleanups_total.inc();
        if !self.schedule.is_retention_idle(tenant) || self.has_expired_block(tenant, &facts) {
            self.schedule.set_retention_idle(tenant, false);
            // A slightly outdated catalog state is good enough. Whether a block has expired depends on that block alone, and the commit
            // that removes it detects conflicts.
            let state = self.state_at_least(tenant, facts.version).await?;
            let expiry = self.apply_retention(tenant, &state).await?;
            let of_singles = self.find_summable_blocks(tenant, &state).await?;
            if let Err(error) = Box::pin(self.sum_on_full_disk(tenant)).await {
                self.metrics.cleanup_failures_total.inc();
                warn!(%tenant, error = &error as &dyn std::error::Error, "the disk is nearly full: free some space, or enlarge the disk. The compactor tried to make room by replacing old profiles with hourly summaries, but failed");
            }
            let waits = [BlockRemovalCondition::Expired, BlockRemovalCondition::Summable]
                .map(|condition| self.deps.catalog.grace_periods_need_update(tenant, condition));
            self.schedule.set_retention_idle(tenant, !waits.contains(&true));
            let mut findings = findings.lock();
            findings.expired_bytes += expiry.waiting_bytes + of_singles.waiting_bytes;
            if expiry.is_sudden || of_singles.is_sudden {
                findings.sudden_expiries.insert(tenant.clone());
            }
        }
        let is_sweeping = self.needs_sweep(tenant, &facts).await?;
        self.expire_uploads(tenant, is_sweeping).await?;
        self.measure_uploads_if_limited(tenant).await?;
        if is_sweeping {
            let kept = self.sweep(tenant, &facts).await?;
            findings.lock().blocks_kept.insert(tenant.clone(), kept);
        }
        Ok(())
    }

    async fn needs_sweep(&self, tenant: &TenantId, facts: &CatalogSummary) -> Result<bool, CatalogError> {
        let now = self.deps.clock.monotonic();
        if self.schedule.is_sweep_due(tenant, now, self.now_ms())
            || self.deps.catalog.grace_periods_need_update(tenant, BlockRemovalCondition::Unlisted)
            || self.deps.bucket.free_disk_space_level() != FreeSpaceLevel::Enough
        {
            return Ok(true);
        }
        if !self.schedule.is_existence_check_due(tenant, now) {
            return Ok(false);
        }
        // If the newest known catalog version has vanished from the bucket, the catalog was lost or replaced. Request a cleanup of unused
        // files, because that cleanup also repairs the catalog from the stored blocks.
        if !self.deps.catalog.is_version_stored(tenant, facts.version).await? {
            self.schedule.require_sweep(tenant);
            return Ok(true);
        }
        self.schedule.record_existence_check(tenant, now);
        Ok(false)
    }

    /// Deletes the tenant's unused files. Returns the number of stored blocks that need an operator's decision, because neither deleting
    /// them nor adding them to the catalog is safe.
    async fn sweep(&self, tenant: &TenantId, before: &CatalogSummary) -> Result<usize, CatalogError> {
        // External SQL engines read a published list of the tenant's current blocks. Update that list before destroying any files, so that
        // it does not name a destroyed block. Do so even if this process has already published it, because the tenant's previous compactor
        // may have overwritten it with an older list.
        if before.destruction_ms.is_some_and(|at_ms| at_ms <= self.now_ms()) {
            self.schedule.set_published(tenant, None);
            self.publish_live_blocks(tenant, before).await;
        }
        let report = self.deps.catalog.sweep_garbage(tenant).await?;
        let state = self.state_at_least(tenant, before.version).await?;
        if state.version != before.version {
            self.record_state(tenant, &state);
        }
        self.schedule.record_sweep(tenant, state.version, self.deps.clock.monotonic());
        for (meta, delete) in &report.to_rewrite {
            if let Err(error) = self.rewrite_unlisted(tenant, meta, *delete).await {
                self.metrics.delete_failures_total.inc();
                warn!(%tenant, block = %meta.ulid, error = &error as &dyn std::error::Error, "profiles that a user asked to delete are still stored in a block that queries do not read. Removing them failed, and will be retried");
            }
        }
        let ingesters = self.deps.ingesters.all_ingesters();
        // Remove the ingesters that have left the cluster from the tenant's catalog. Skip this if the list is empty, which means that this
        // process has not read the cluster's member list yet. Otherwise every ingester would seem to have left.
        if !ingesters.is_empty() {
            let names = ingesters.iter().map(|member| member.name.as_str()).collect();
            let retention = self.deps.limits.for_tenant(tenant).longest_retention_period();
            // Compute the time before which all profiles have expired. Add `compactor.retention-grace` to the retention as a margin,
            // because the timestamps of profiles can be slightly in the future.
            let age_ms =
                i64::try_from(retention.saturating_add(self.config.retention_grace).as_millis()).unwrap_or(i64::MAX);
            let expired_ms = if retention.is_zero() { i64::MIN } else { self.now_ms().saturating_sub(age_ms) };
            self.deps.catalog.prune_obsolete_watermarks(tenant, &state, &names, expired_ms).await?;
        }
        if self.close_stray_marks(tenant, &state).await.inspect_err(|_| self.schedule.require_sweep(tenant))? {
            self.schedule.require_sweep(tenant);
        }
        Ok(report.kept)
    }
}

/// The totals of one round of cleanup over all tenants, for the gauges.
#[derive(Debug, Default)]
struct CleanupTotals {
    blocks_kept: BTreeMap<TenantId, usize>,
    expired_bytes: u64,
    sudden_expiries: BTreeSet<TenantId>,
}
