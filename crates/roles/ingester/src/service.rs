//! Runs an ingester from start to stop: replay old logs, open a new one, serve requests, flush, and stop.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{AppendRequest, IngesterAdminApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi};
use flamelake_journal::{JournalConfig, LogId, LogPosition, ReplayableLogHandle};
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::PartialAnswer;
use flamelake_runtime::{SupervisorError, boxed};
use tracing::{info, warn};

use crate::config::IngesterConfig;
use crate::deps::IngesterDeps;
use crate::error::IngesterError;
use crate::flush_all::{flush_all, flush_many};
use crate::flush_due::flush_due;
use crate::head::TenantHead;
use crate::head::memory::default_bytes_max;
use crate::keep_log::open_and_maintain;
use crate::metrics::Metrics;
use crate::recovery::{self, LogOwner};
use crate::retention::drop_retained;
use crate::shared::IngesterState;
use crate::stand_in_heads::StandInHeads;
use crate::{append, keep_marks, query};

/// How often the age and size of each tenant's in-memory rows are checked.
const TICK: Duration = Duration::from_secs(1);
/// How often an idle ingester checks whether its old logs can be deleted. A busy ingester checks after each flush.
const IDLE_CLEAN_INTERVAL: Duration = Duration::from_secs(3600);

/// A running ingester.
#[derive(Debug)]
pub struct Ingester {
    shared: Arc<IngesterState>,
    /// The rows of unreachable ingesters, read from their logs.
    stand_in_heads: Arc<StandInHeads>,
    deps: IngesterDeps,
    /// The name of the log that [`stop`](Self::stop) has closed.
    closed_log: OnceLock<String>,
    has_deleted_logs: AtomicBool,
}

impl Ingester {
    /// Replays the write-ahead logs of earlier runs, opens a new log, and starts the background tasks. `id` is the name of this ingester's
    /// folder of logs. On a full disk, it starts without a log and opens one when space becomes free.
    #[boxed]
    pub async fn start(
        id: &str,
        config: IngesterConfig,
        journal_config: JournalConfig,
        deps: IngesterDeps,
    ) -> Result<Self, IngesterError> {
        let metrics = Arc::new(Metrics::register(&deps.registry));
        let max = if config.head_bytes_max.0 == 0 { default_bytes_max() } else { config.head_bytes_max.0 };
        metrics.head_bytes_max.set(max as i64);
        let shared = Arc::new(IngesterState::new(config, max, journal_config.bytes_max.0, &deps, metrics));
        shared.add_old_logs(recovery::recover(&shared, &deps.logs, id, LogOwner::Own).await?.logs);
        let log_health = crate::log_health::watch(Arc::clone(&shared), journal_config.flush_interval);
        let keeper =
            open_and_maintain(&shared, Arc::clone(&deps.logs), id, journal_config, Arc::clone(&deps.registrar)).await?;
        if shared.needs_marks {
            keep_marks::open_marks_for_replayed_rows(&shared).await?;
            shared.tasks.spawn("marks", &shared.stopping, keep_marks::review_periodically(Arc::clone(&shared)));
        }
        let stand_in_heads = Arc::new(StandInHeads::default());
        let maintenance = maintain(Arc::clone(&shared), Arc::clone(&stand_in_heads));
        let cleaning = clean(Arc::clone(&shared));
        shared.tasks.spawn("flush", &shared.stopping, maintenance);
        shared.tasks.spawn("log cleaner", &shared.stopping, cleaning);
        shared.tasks.spawn("log keeper", &shared.stopping, keeper);
        shared.tasks.spawn("log health", &shared.stopping, log_health);
        Ok(Self { shared, stand_in_heads, deps, closed_log: OnceLock::new(), has_deleted_logs: AtomicBool::new(false) })
    }

    /// Refuses new pushes, closes the log, and commits all rows to blocks. Use it for an ingester that will not come back. Queries still
    /// work afterwards.
    #[boxed]
    pub async fn stop_pushes_and_flush(&self) -> Result<(), IngesterError> {
        // Flush most rows first, while the log still accepts the pushes that are in flight.
        flush_all(&self.shared).await?;
        self.stop().await;
        flush_all(&self.shared).await?;
        keep_marks::close_all(&self.shared).await;
        Ok(())
    }

    /// Calls [`stop_pushes_and_flush`](Self::stop_pushes_and_flush), and then deletes the logs that this process has written or replayed.
    /// Afterwards, all data is in blocks.
    #[boxed]
    pub async fn flush_and_delete_write_ahead_logs(&self) -> Result<(), IngesterError> {
        self.stop_pushes_and_flush().await?;
        self.delete_write_ahead_logs().await
    }

    /// Deletes the logs that this process has written or replayed. Call it after [`stop_pushes_and_flush`](Self::stop_pushes_and_flush) has
    /// succeeded.
    #[boxed]
    pub async fn delete_write_ahead_logs(&self) -> Result<(), IngesterError> {
        if self.is_wal_deleted() {
            return Ok(());
        }
        // Delete only the logs that this process has written, because a server that has taken over may use the same ingester name.
        let written =
            self.shared.apply.epochs().into_iter().map(|epoch| epoch.log).chain(self.closed_log.get().cloned());
        for id in written.filter_map(|log| LogId::parse(&log)) {
            self.shared.add_old_logs(vec![ReplayableLogHandle::open(&self.deps.logs, id).await?]);
        }
        if let Some(log) = delete_covered(&self.shared).await.into_iter().next() {
            return Err(IngesterError::LogNotDeleted { log });
        }
        self.has_deleted_logs.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Drops all state of a tenant that is being erased. Its pushes must already be refused. Returns `false`, and keeps the state, if the
    /// tenant has rows that are not in blocks.
    pub fn forget_tenant_if_fully_flushed(&self, tenant: &TenantId) -> bool {
        self.shared.results.forget_tenant(tenant);
        self.shared.metrics.result_cache_bytes.set(self.shared.results.memory_bytes() as i64);
        self.shared.head.forget(tenant)
    }

    /// Lists the tenants that have rows which are not in blocks.
    pub fn list_unflushed_tenants(&self) -> Vec<TenantId> {
        let heads = self.shared.head.tenants().into_iter();
        heads.filter(|head| !head.uncovered_logs().is_empty()).map(|head| head.tenant.clone()).collect()
    }

    /// Returns the check of whether this ingester can write to its log.
    pub fn log_health(&self) -> Arc<flamelake_runtime::health::HealthCheck> {
        Arc::clone(&self.shared.log_health)
    }

    /// Whether this ingester has written all its rows into blocks and deleted its logs.
    pub fn is_wal_deleted(&self) -> bool {
        self.has_deleted_logs.load(Ordering::Relaxed)
    }

    /// Recovers the write-ahead logs of all ingester ids other than `own_ingester_id`. Use it only on a server without a cluster. There,
    /// such logs were written by the same server under an earlier `ring.instance-id`.
    #[boxed]
    pub async fn recover_orphaned_wals(&self, own_ingester_id: &str) -> Result<(), IngesterError> {
        for name in self.ingester_ids_with_wal().await?.iter().filter(|name| *name != own_ingester_id) {
            if recovery::has_segments(&self.deps.logs, name).await? {
                self.recover_orphaned_logs(name).await?;
                info!(
                    ingester = name,
                    "recovered the write-ahead log that this server wrote under an earlier ring.instance-id"
                );
            }
        }
        Ok(())
    }

    /// Recovers a dead ingester. Permanently closes its write-ahead logs, writes the rows that are not yet in blocks into new blocks, and
    /// commits these. The logs are deleted later.
    ///
    /// The rows are held in separate memory, limited to a quarter of this ingester's limit. The call can be repeated, and the dead ingester
    /// may come back meanwhile, because the catalog lets only one process commit each row.
    #[boxed]
    pub async fn recover_dead_ingester(&self, id: &str) -> Result<(), IngesterError> {
        self.take_over_logs(id).await?;
        self.shared.metrics.peers_recovered_total.inc();
        Ok(())
    }

    /// Like [`recover_dead_ingester`](Self::recover_dead_ingester), for an ingester that is not a member. It may have left cleanly, because
    /// the end marker of its log stays in the bucket for `log.tombstone-keep`. So it counts as lost only if it has left profiles behind.
    /// Returns their number.
    #[boxed]
    pub async fn recover_orphaned_logs(&self, id: &str) -> Result<u64, IngesterError> {
        let profiles = self.take_over_logs(id).await?;
        if profiles > 0 {
            self.shared.metrics.peers_recovered_total.inc();
        }
        Ok(profiles)
    }

    /// Returns the number of profiles that were not in blocks yet.
    #[boxed]
    async fn take_over_logs(&self, id: &str) -> Result<u64, IngesterError> {
        let own = &self.shared;
        let peer_state = self.peer_state();
        let replayed = recovery::recover(&peer_state, &self.deps.logs, id, LogOwner::Peer).await?;
        flush_all(&peer_state).await?;
        keep_marks::close_all(&peer_state).await;
        own.add_old_logs(replayed.logs);
        own.adopt_damaged_logs(&peer_state);
        Ok(replayed.profiles)
    }

    /// Creates an empty in-memory store for the rows of another ingester, with a quarter of this ingester's memory limit.
    fn peer_state(&self) -> Arc<IngesterState> {
        let own = &self.shared;
        let bytes_max = own.head.memory.max() / 4;
        let metrics = Arc::clone(&own.metrics);
        let config = IngesterConfig { dedup_ids_max: own.config.dedup_ids_max / 4, ..own.config.clone() };
        Arc::new(IngesterState::new(config, bytes_max, own.log_bytes_max, &self.deps, metrics))
    }

    /// Whether the log is on a local disk. If so, other ingesters cannot read this ingester's log, and it does not read their logs in the
    /// bucket.
    pub fn is_log_on_local_disk(&self) -> bool {
        self.deps.logs.can_restart_epoch()
    }

    /// The names of all ingesters that have a log.
    pub async fn ingester_ids_with_wal(&self) -> Result<Vec<String>, IngesterError> {
        Ok(self.deps.logs.ingesters().await?)
    }

    /// Returns when an essential background task has ended unexpectedly, which is a bug.
    pub async fn wait_for_task_failure(&self) -> SupervisorError {
        self.shared.tasks.wait_for_first_failure().await
    }

    /// Refuses new pushes, waits for those in flight, and closes the log. Rows that are not in blocks stay in the log for the next start.
    #[boxed]
    pub async fn stop(&self) {
        self.shared.stopping.cancel();
        self.shared.tasks.join().await;
        if let Some(journal) = self.shared.log.take() {
            self.closed_log.get_or_init(|| journal.log_name());
            journal.close().await;
        }
    }
}

#[async_trait]
impl IngesterAppendApi for Ingester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        append::append(&self.shared, request).await
    }
}

#[async_trait]
impl IngesterQueryApi for Ingester {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        query::query(&self.shared, request).await
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        if self.is_log_on_local_disk() {
            let error = IngesterError::LogUnreachable { ingester: missing.to_owned() };
            return Err(StatusError::from_error_with_code(&error));
        }
        self.stand_in_heads.query(&self.shared, &self.deps.logs, missing, request, || self.peer_state()).await
    }
}

#[async_trait]
impl IngesterAdminApi for Ingester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        if let Some(tenant) = &tenant {
            self.shared.record_delete(tenant);
        }
        let mut heads = self.shared.head.tenants();
        heads.retain(|head| tenant.as_ref().is_none_or(|wanted| *wanted == head.tenant));
        // A delete flushes its tenant. The search for functions reads whole symbol tables, so later rows must not share a table with the
        // rows that are deleted.
        if tenant.is_some() {
            for head in &heads {
                head.retire_symbols();
            }
        }
        // A profile that is pushed again after the delete must not be taken for a retry.
        if let Some(tenant) = &tenant {
            self.shared.dedup.forget_tenant(tenant);
        }
        for (head, mut outcome) in flush_many(&self.shared, heads).await {
            // After the flush of a single tenant, update the entries in its catalog that direct queries to this ingester. A stopping
            // ingester skips this, because it acknowledges no more pushes.
            if outcome.is_ok() && tenant.is_some() && self.shared.needs_marks && !self.shared.stopping.is_cancelled() {
                outcome = keep_marks::review_now(&self.shared, &head).await;
            }
            outcome.map_err(|error| StatusError::from_error_with_code(&error))?;
        }
        delete_covered(&self.shared).await;
        Ok(())
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        purge_log(&self.shared).await.map_err(|error| StatusError::from_error_with_code(&error))
    }
}

/// Flushes the tenants that are due, frees rows that are already in blocks, and updates the gauges. Runs once per second, and whenever a
/// flush is requested.
async fn maintain(shared: Arc<IngesterState>, stand_in_heads: Arc<StandInHeads>) {
    loop {
        tokio::select! {
            biased;
            () = shared.stopping.cancelled() => return,
            () = shared.clock.sleep(TICK) => {}
            () = shared.flush_requested.notified() => {}
        }
        if flush_due(&shared).await {
            shared.cleanup_requested.notify_one();
        }
        drop_retained(&shared);
        stand_in_heads.drop_idle(shared.clock.monotonic());
        shared.metrics.head_bytes.set(shared.head.memory.used_bytes() as i64);
        shared.metrics.retained_bytes.set(shared.head.memory.retained_bytes() as i64);
        shared.metrics.dedup_ids.set(shared.dedup.len() as i64);
    }
}

/// Deletes write-ahead logs whose rows are all in blocks. This is a separate task, because deleting may take a long time and must not delay
/// flushes.
async fn clean(shared: Arc<IngesterState>) {
    loop {
        tokio::select! {
            biased;
            () = shared.stopping.cancelled() => return,
            () = shared.cleanup_requested.notified() => {}
            // A deleted log leaves a tombstone, an object that stops its former writer from appending. An idle ingester never flushes, so
            // it needs this timer to delete the tombstones when they expire.
            () = shared.clock.sleep(IDLE_CLEAN_INTERVAL) => {
                if shared.old_logs().is_empty() {
                    continue;
                }
            }
        }
        if shared.stopping.run_until_cancelled(delete_covered(&shared)).await.is_none() {
            return;
        }
    }
}

/// Writes all rows that were logged before the call into blocks, and deletes their log segments.
async fn purge_log(shared: &Arc<IngesterState>) -> Result<(), IngesterError> {
    let _one_at_a_time = shared.purging.lock().await;
    let journal = shared.journal()?;
    let LogPosition { log_name: log, segment_number: cut_at } = journal.start_new_log_file().await?;
    flush_all(shared).await?;
    let old_logs = delete_covered(shared).await;
    let is_uncovered =
        |tenant: &Arc<TenantHead>| tenant.first_uncovered_segment(&log).is_some_and(|first| first < cut_at);
    if shared.head.tenants().iter().any(is_uncovered) {
        return Err(IngesterError::LogNotDeleted { log });
    }
    let open = shared.apply.epochs().into_iter().find(|epoch| epoch.log == log);
    journal
        .delete_flushed_segments_of_log(&log, open.map_or(0, |epoch| epoch.last_segment_with_rows(cut_at - 1)))
        .await?;
    let ended = shared.apply.epochs().into_iter().map(|epoch| epoch.log).find(|other| *other != log);
    match ended.or_else(|| old_logs.into_iter().next()) {
        Some(log) => Err(IngesterError::LogNotDeleted { log }),
        None => Ok(()),
    }
}

/// Deletes the log segments and old logs whose rows are all in committed blocks. Returns the names of old logs that still contain rows.
async fn delete_covered(shared: &Arc<IngesterState>) -> Vec<String> {
    let _one_at_a_time = shared.cleaning.lock().await;
    // The order of the next two steps matters. First get the last segment of each log that has been loaded into memory. Then find the
    // segments whose rows are not flushed yet. No segment after the one from the first step is deleted, so segments that arrive in between
    // are safe.
    let epochs = shared.apply.epochs();
    let tenants = shared.head.tenants();
    if let Ok(journal) = shared.journal() {
        for (position, epoch) in epochs.iter().enumerate() {
            let first = tenants.iter().filter_map(|tenant| tenant.first_uncovered_segment(&epoch.log)).min();
            let through = first.map_or(epoch.seq, |first| first.saturating_sub(1).min(epoch.seq));
            let has_ended = first.is_none() && position + 1 < epochs.len();
            let through = if has_ended { through } else { epoch.last_segment_with_rows(through) };
            match journal.delete_flushed_segments_of_log(&epoch.log, through).await {
                Ok(()) if has_ended => shared.apply.forget_epoch(&epoch.log),
                Ok(()) => {}
                Err(error) => {
                    warn!(
                        log = epoch.log,
                        through,
                        error = &error as &dyn std::error::Error,
                        "cannot delete write-ahead log files that are no longer needed. No profiles are affected, and the deletion will be retried"
                    );
                }
            }
        }
    }
    recovery::delete_covered_logs(shared, &tenants).await
}
