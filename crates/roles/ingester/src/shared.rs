//! The state that the tasks and requests of one ingester share. It includes the head, the current write-ahead log, and what is known about
//! older logs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{Budget, UNCONFIRMED_CATALOG_AGE_MAX};
use flamelake_catalog::CatalogStore;
use flamelake_debuginfo::Symboliser;
use flamelake_journal::{Journal, ReplayableLogHandle};
use flamelake_model::{ProfileId, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_query_engine::SharedQueryResultCache;
use flamelake_runtime::BackgroundTasks;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::health::{HealthCheck, Severity};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::apply::HeadApplier;
use crate::config::IngesterConfig;
use crate::decoded_frames::DecodedBudget;
use crate::dedup::{DedupKey, DedupWindow};
use crate::deps::IngesterDeps;
use crate::error::IngesterError;
use crate::head::memory::MemoryAccount;
use crate::head::{Head, TenantHead};
use crate::metrics::Metrics;
use crate::open_log::OpenLog;
use crate::previous::PreviousProfiles;
use crate::small_heads::small_flush_interval;

/// Maximum number of damaged logs that are named in query results. Further ones are only counted.
const DAMAGED_LOGS_MAX: usize = 100;
/// The size of the cache of query results is `ingester.head-bytes-max` divided by this number. The cache holds call trees. A service's call
/// tree needs about a fifth as much memory as its symbol table.
const RESULTS_SHARE: u64 = 4;
/// The memory for the previous profiles of processes is `ingester.head-bytes-max` divided by this number.
const PREVIOUS_PROFILES_SHARE: u64 = 8;
/// The rows of another ingester may use their limit divided by this number even while the process is short of memory. With less, a recovery
/// would write a block for each log segment.
const GUARANTEED_SHARE: u64 = 4;

/// The shared state of one ingester. While this ingester recovers or queries the write-ahead log of another ingester, a separate instance
/// holds the rows of that log.
#[derive(Debug)]
pub(crate) struct IngesterState {
    pub(crate) config: IngesterConfig,
    pub(crate) head: Arc<Head>,
    pub(crate) dedup: Arc<DedupWindow>,
    pub(crate) previous: PreviousProfiles,
    pub(crate) bucket: Bucket,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) symboliser: Option<Symboliser>,
    pub(crate) results: SharedQueryResultCache,
    pub(crate) clock: SharedClock,
    /// The cores and the memory that the roles of this process share.
    pub(crate) budget: Budget,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) flush_requested: Arc<Notify>,
    pub(crate) stopping: CancellationToken,
    pub(crate) log: OpenLog,
    pub(crate) log_health: Arc<HealthCheck>,
    /// When a delete last called this ingester, for the tenants of the last day.
    delete_times: Mutex<BTreeMap<TenantId, Duration>>,
    /// The background tasks. They flush rows into blocks, delete the write-ahead logs that are no longer needed, and keep a log open for
    /// pushes.
    pub(crate) tasks: BackgroundTasks,
    /// The write-ahead logs that accept no more writes, of this ingester and of the ingesters that it has recovered. Their rows are in
    /// blocks or in this ingester's memory.
    old_logs: Mutex<Vec<Arc<ReplayableLogHandle>>>,
    /// Notified when some write-ahead logs may be ready for deletion, because all their rows are in blocks.
    pub(crate) cleanup_requested: Notify,
    /// Held while logs are being deleted.
    pub(crate) cleaning: tokio::sync::Mutex<()>,
    /// For each write-ahead log, the highest watermark (last segment stored in blocks) that this process has read in any tenant's catalog.
    /// It never decreases.
    covered: Mutex<BTreeMap<String, u64>>,
    /// Held while `purge_log` writes all logged rows into blocks and deletes their log segments.
    pub(crate) purging: tokio::sync::Mutex<()>,
    /// The logs in which this process found damage. Their lost rows may be missing from any query result.
    damaged_logs: Mutex<BTreeSet<String>>,
    /// Whether a push must open a mark in the tenant's catalog before it is written. A mark tells queriers that this ingester's log may
    /// hold rows of the tenant.
    pub(crate) needs_marks: bool,
    /// The write-ahead logs that this process has written or replayed, or knows to be deleted. Every row of these logs is either in a block
    /// or in this ingester's memory.
    claimed_logs: Mutex<BTreeSet<String>>,
    pub(crate) apply: Arc<HeadApplier>,
    pub(crate) decoded_budget: DecodedBudget,
    pub(crate) log_bytes_max: u64,
    /// `ingester.small-flush-interval`, with its default resolved.
    pub(crate) small_flush_interval: Duration,
}

impl IngesterState {
    pub(crate) fn new(
        config: IngesterConfig,
        head_bytes_max: u64,
        log_bytes_max: u64,
        deps: &IngesterDeps,
        metrics: Arc<Metrics>,
    ) -> Self {
        let memory = MemoryAccount::new(head_bytes_max);
        let head = Arc::new(Head::new(memory, config.tenants_max, config.partition_stacks_max));
        let flush_requested = Arc::new(Notify::new());
        let apply = Arc::new(HeadApplier::new(
            Arc::clone(&head),
            Arc::clone(&deps.clock),
            Arc::clone(&metrics),
            config.flush_bytes.0,
            Arc::clone(&flush_requested),
        ));
        Self {
            dedup: DedupWindow::new(config.dedup_window, config.dedup_ids_max),
            previous: PreviousProfiles::new((head_bytes_max / PREVIOUS_PROFILES_SHARE) as usize),
            small_flush_interval: small_flush_interval(&config, deps.logs.can_restart_epoch()),
            config,
            head,
            bucket: deps.bucket.clone(),
            catalog: Arc::clone(&deps.catalog),
            symboliser: deps.symboliser.clone(),
            results: SharedQueryResultCache::new(head_bytes_max / RESULTS_SHARE),
            clock: Arc::clone(&deps.clock),
            budget: deps.budget.clone(),
            metrics,
            flush_requested,
            stopping: CancellationToken::new(),
            log: OpenLog::default(),
            log_health: Arc::new(HealthCheck::new("log", "writing", Severity::Failing)),
            delete_times: Mutex::default(),
            tasks: BackgroundTasks::default(),
            old_logs: Mutex::default(),
            cleanup_requested: Notify::new(),
            cleaning: tokio::sync::Mutex::default(),
            covered: Mutex::default(),
            purging: tokio::sync::Mutex::default(),
            damaged_logs: Mutex::default(),
            needs_marks: deps.registrar.needs_marks(),
            claimed_logs: Mutex::default(),
            log_bytes_max,
            apply,
            decoded_budget: DecodedBudget::default(),
        }
    }

    /// Returns the key by which a retried push of a profile is recognised.
    ///
    /// After a tenant is erased, a new tenant with the same name must be able to push the same profile again. So the key includes how often
    /// this process has seen a tenant of that name erased. `TenantLife` would also tell the two tenants apart, but it is not yet known
    /// while logs are replayed.
    pub(crate) fn dedup_key(&self, tenant: &TenantId, service_name: &str, id: ProfileId) -> DedupKey {
        DedupKey::new(tenant, self.catalog.tenant_erasure_count(tenant), service_name, id)
    }

    /// Records that a delete may just have removed profiles of the tenant. Queriers without the bucket learn of it from query results.
    pub(crate) fn record_delete(&self, tenant: &TenantId) {
        let now = self.clock.monotonic();
        let mut times = self.delete_times.lock();
        times.retain(|_, at| now.saturating_sub(*at) < UNCONFIRMED_CATALOG_AGE_MAX);
        times.insert(tenant.clone(), now);
    }

    pub(crate) fn time_since_delete(&self, tenant: &TenantId) -> Option<Duration> {
        self.delete_times.lock().get(tenant).map(|at| self.clock.monotonic().saturating_sub(*at))
    }

    /// For the state that holds the rows of another ingester: whether they must stop growing before their limit. The limits of a process add
    /// up to more than its memory, so these rows give way to its own pushes, as queries do (docs/design/memory.md#an-ingester).
    pub(crate) fn must_give_way(&self) -> bool {
        let memory = &self.head.memory;
        memory.used_bytes() > memory.max() / GUARANTEED_SHARE && self.budget.is_process_short_of_memory()
    }

    /// Returns the write-ahead log to which pushes are currently appended.
    pub(crate) fn journal(&self) -> Result<Arc<Journal>, IngesterError> {
        self.log.journal()
    }

    /// Returns the current write-ahead log if its data that is not yet in blocks exceeds half of `log.bytes-max`. Flushing starts at that
    /// point. At the full limit, pushes are refused.
    pub(crate) fn half_full_log(&self) -> Option<Arc<Journal>> {
        self.journal().ok().filter(|journal| journal.unflushed_bytes() > self.log_bytes_max / 2)
    }

    /// Starts tracking write-ahead logs that were permanently closed, so that they are deleted once all their rows are in blocks.
    pub(crate) fn add_old_logs(&self, epochs: Vec<ReplayableLogHandle>) {
        let mut known = self.old_logs.lock();
        for epoch in epochs {
            if known.iter().all(|other| other.id() != epoch.id()) {
                known.push(Arc::new(epoch));
            }
        }
        self.cleanup_requested.notify_one();
    }

    pub(crate) fn old_logs(&self) -> Vec<Arc<ReplayableLogHandle>> {
        self.old_logs.lock().clone()
    }

    /// Stops tracking a log that has been deleted completely.
    pub(crate) fn forget_old_log(&self, log: &str) {
        self.old_logs.lock().retain(|epoch| epoch.log_name() != log);
    }

    /// Records that this process is responsible for a write-ahead log, which allows it to close the log's marks. A mark is a catalog entry
    /// that tells queriers that a log may hold rows of a tenant.
    ///
    /// The caller must ensure two things. No other process may add rows to the log. The log's unflushed rows must be in this ingester's
    /// memory before the marks are next checked.
    pub(crate) fn claim_log(&self, log: &str) {
        self.claimed_logs.lock().insert(log.to_owned());
    }

    /// Whether this process may remove the marks of a write-ahead log. A mark is a catalog entry that directs a tenant's queries to the
    /// log's ingester.
    ///
    /// This process must be responsible for the log, so that it knows which rows are not yet in blocks. The log must also be undamaged. The
    /// marks of a damaged log are kept, so that queries keep getting the warning about the damage.
    pub(crate) fn may_close_marks_of(&self, log: &str) -> bool {
        self.claimed_logs.lock().contains(log) && !self.damaged_logs.lock().contains(log)
    }

    /// Records the watermarks of a tenant's catalog: for each write-ahead log, the last segment whose rows are stored in blocks.
    pub(crate) fn record_watermarks(&self, watermarks: &BTreeMap<String, u64>) {
        let mut covered = self.covered.lock();
        for (log, through) in watermarks {
            let known = covered.entry(log.clone()).or_default();
            *known = (*through).max(*known);
        }
    }

    /// Returns the last segment of this write-ahead log whose rows are in blocks, or 0 if none is known. It is the highest value in the
    /// tenants' catalogs that this process has read so far.
    pub(crate) fn known_covered_segment(&self, log: &str) -> u64 {
        self.covered.lock().get(log).copied().unwrap_or_default()
    }

    /// Records that part of a log was skipped as damaged. The caller logs the details.
    pub(crate) fn record_damage(&self, log: &str) {
        self.metrics.log_damage_total.inc();
        let mut damaged = self.damaged_logs.lock();
        if damaged.len() < DAMAGED_LOGS_MAX {
            damaged.insert(log.to_owned());
        }
    }

    /// One warning per damaged log, for query results.
    pub(crate) fn damaged_logs(&self) -> Vec<String> {
        self.damaged_logs.lock().iter().map(|log| format!("log {log}: damaged")).collect()
    }

    /// Returns the tenant's head. On first use it loads the tenant's catalog, so that queries planned with an older catalog version can be
    /// refused.
    pub(crate) async fn open_tenant(&self, tenant: &TenantId) -> Result<Arc<TenantHead>, IngesterError> {
        if let Some(known) = self.head.tenant(tenant) {
            return Ok(known);
        }
        let catalog_error = |source| IngesterError::Catalog { tenant: tenant.clone(), source };
        let state = self.catalog.load(tenant).await.map_err(catalog_error)?;
        self.head.open_tenant(tenant, state.version, &state.covered)
    }

    /// Moves the names of damaged write-ahead logs from `of` into this state, so that query results keep reporting the damage. `of` is the
    /// temporary state that was used to recover a dead ingester.
    pub(crate) fn adopt_damaged_logs(&self, of: &Self) {
        let damaged = std::mem::take(&mut *of.damaged_logs.lock());
        self.damaged_logs.lock().extend(damaged.into_iter().take(DAMAGED_LOGS_MAX));
    }
}
