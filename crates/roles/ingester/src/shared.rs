//! What the activities of one ingester share: its head, its log, and what is known of older logs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::CatalogStore;
use flamelake_debuginfo::Symboliser;
use flamelake_journal::{Journal, OldEpoch};
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use flamelake_runtime::Tasks;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::fair::FairTurns;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::apply::ApplyToHead;
use crate::config::IngesterConfig;
use crate::decoded_frames::DecodedBudget;
use crate::dedup::DedupWindow;
use crate::deps::IngesterDeps;
use crate::error::IngesterError;
use crate::head::memory::MemoryAccount;
use crate::head::{Head, TenantHead};
use crate::metrics::Metrics;
use crate::open_log::OpenLog;

/// Damaged logs named in answers; more are only counted.
const DAMAGED_LOGS_MAX: usize = 100;

/// See the module.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: IngesterConfig,
    pub(crate) head: Arc<Head>,
    pub(crate) dedup: Arc<DedupWindow>,
    pub(crate) bucket: Bucket,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) symboliser: Option<Symboliser>,
    pub(crate) clock: SharedClock,
    /// One a core, for questions. Tenants take turns.
    pub(crate) cores: FairTurns<TenantId>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) flush_wanted: Arc<Notify>,
    pub(crate) stopping: CancellationToken,
    pub(crate) log: OpenLog,
    /// Flushes, the cleaner of logs, and the keeper of the log.
    pub(crate) tasks: Tasks,
    /// Sealed logs whose rows lie in blocks or in the head: of this ingester, and of those that it recovered.
    old_logs: Mutex<Vec<Arc<OldEpoch>>>,
    /// Covered logs may lie there to be deleted.
    pub(crate) clean_wanted: Notify,
    /// Held by who deletes logs.
    pub(crate) cleaning: tokio::sync::Mutex<()>,
    /// How far blocks of any tenant cover each log, as far as this process has read. It never sinks.
    covered: Mutex<BTreeMap<String, u64>>,
    /// One purge at a time.
    pub(crate) purging: tokio::sync::Mutex<()>,
    /// Logs with damage that this process met: what they held is missing in every answer.
    damaged_logs: Mutex<BTreeSet<String>>,
    pub(crate) apply: Arc<ApplyToHead>,
    pub(crate) decoded_budget: DecodedBudget,
    pub(crate) log_bytes_max: u64,
}

impl Shared {
    pub(crate) fn new(
        config: IngesterConfig,
        head_bytes_max: u64,
        log_bytes_max: u64,
        deps: &IngesterDeps,
        metrics: Arc<Metrics>,
    ) -> Self {
        let memory = MemoryAccount::new(head_bytes_max);
        let head = Arc::new(Head::new(memory, config.tenants_max, config.partition_stacks_max));
        let flush_wanted = Arc::new(Notify::new());
        let apply = Arc::new(ApplyToHead::new(
            Arc::clone(&head),
            Arc::clone(&deps.clock),
            Arc::clone(&metrics),
            config.flush_bytes.0,
            Arc::clone(&flush_wanted),
        ));
        Self {
            dedup: DedupWindow::new(config.dedup_window, config.dedup_ids_max),
            config,
            head,
            bucket: deps.bucket.clone(),
            catalog: Arc::clone(&deps.catalog),
            symboliser: deps.symboliser.clone(),
            clock: Arc::clone(&deps.clock),
            cores: FairTurns::one_a_core(),
            metrics,
            flush_wanted,
            stopping: CancellationToken::new(),
            log: OpenLog::default(),
            tasks: Tasks::default(),
            old_logs: Mutex::default(),
            clean_wanted: Notify::new(),
            cleaning: tokio::sync::Mutex::default(),
            covered: Mutex::default(),
            purging: tokio::sync::Mutex::default(),
            damaged_logs: Mutex::default(),
            log_bytes_max,
            apply,
            decoded_budget: DecodedBudget::default(),
        }
    }

    /// The open log.
    pub(crate) fn journal(&self) -> Result<Arc<Journal>, IngesterError> {
        self.log.journal()
    }

    /// Sealed logs that may go once all of their rows are in blocks.
    pub(crate) fn add_old_logs(&self, epochs: Vec<OldEpoch>) {
        let mut known = self.old_logs.lock();
        for epoch in epochs {
            if known.iter().all(|other| other.id() != epoch.id()) {
                known.push(Arc::new(epoch));
            }
        }
        self.clean_wanted.notify_one();
    }

    pub(crate) fn old_logs(&self) -> Vec<Arc<OldEpoch>> {
        self.old_logs.lock().clone()
    }

    /// Nothing of it is left.
    pub(crate) fn forget_old_log(&self, log: &str) {
        self.old_logs.lock().retain(|epoch| epoch.log_name() != log);
    }

    /// Watermarks of a tenant's catalog.
    pub(crate) fn note_covered(&self, watermarks: &BTreeMap<String, u64>) {
        let mut covered = self.covered.lock();
        for (log, through) in watermarks {
            let known = covered.entry(log.clone()).or_default();
            *known = (*through).max(*known);
        }
    }

    /// Blocks hold rows of this log up to here, at least.
    pub(crate) fn known_covered(&self, log: &str) -> u64 {
        self.covered.lock().get(log).copied().unwrap_or_default()
    }

    /// Something of a log is set aside; who logs it, says what.
    pub(crate) fn note_damage(&self, log: &str) {
        self.metrics.log_damage_total.inc();
        let mut damaged = self.damaged_logs.lock();
        if damaged.len() < DAMAGED_LOGS_MAX {
            damaged.insert(log.to_owned());
        }
    }

    /// For answers: what they leave out.
    pub(crate) fn damaged_logs(&self) -> Vec<String> {
        self.damaged_logs.lock().iter().map(|log| format!("log {log}: damaged")).collect()
    }

    /// The tenant's head; at the first meeting its catalog is read, so that older plans can be told.
    pub(crate) async fn open_tenant(&self, tenant: &TenantId) -> Result<Arc<TenantHead>, IngesterError> {
        if let Some(known) = self.head.tenant(tenant) {
            return Ok(known);
        }
        let catalog_error = |source| IngesterError::Catalog { tenant: tenant.clone(), source };
        let state = self.catalog.load(tenant).await.map_err(catalog_error)?;
        self.head.open_tenant(tenant, state.version, &state.covered)
    }

    /// Damage that another ingester's logs have stays known here: it is missing in every answer.
    pub(crate) fn take_over_damage(&self, of: &Self) {
        let damaged = std::mem::take(&mut *of.damaged_logs.lock());
        self.damaged_logs.lock().extend(damaged.into_iter().take(DAMAGED_LOGS_MAX));
    }

    /// Committed rows leave memory after a while, at once when memory is short.
    pub(crate) fn drop_retained(&self) {
        let now = self.clock.monotonic();
        let memory = &self.head.memory;
        let retain = if memory.is_near_full() { Duration::ZERO } else { self.config.retain_after_commit };
        // Symbols are worth keeping over a flush or two: a cold partition costs about twice a warm one.
        let idle = if memory.is_near_full() { Duration::ZERO } else { self.config.flush_interval * 2 };
        for tenant in self.head.tenants() {
            // A plan that is older than what was dropped is made anew by the querier; that is better than memory that grows with the rate.
            let bytes_max = self.config.flush_bytes.0;
            tenant.drop_retained(memory, now.saturating_sub(retain), bytes_max, now.saturating_sub(idle));
        }
    }
}
