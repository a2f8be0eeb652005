//! The life of an ingester: replay, log, serve, flush, stop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{AppendRequest, IngesterAdminApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi};
use flamelake_journal::{JournalConfig, LogId, OldEpoch};
use flamelake_model::query::PartialAnswer;
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::SupervisorError;
use tracing::{info, warn};

use crate::append;
use crate::config::IngesterConfig;
use crate::deps::IngesterDeps;
use crate::error::IngesterError;
use crate::flush_all::{flush_all, flush_many};
use crate::head::TenantHead;
use crate::head::memory::default_max;
use crate::keep_log::keep_open;
use crate::metrics::Metrics;
use crate::query;
use crate::recovery::{self, Whose};
use crate::shared::Shared;
use crate::side_heads::SideHeads;

/// How often heads are looked at for age and size.
const TICK: Duration = Duration::from_secs(1);

/// A running ingester.
#[derive(Debug)]
pub struct Ingester {
    shared: Arc<Shared>,
    /// Of ingesters that do not answer.
    side_heads: Arc<SideHeads>,
    deps: IngesterDeps,
    has_left_nothing: AtomicBool,
}

impl Ingester {
    /// Replays what older epochs left, opens a new log, and starts to work. `id` names this ingester's folder of logs. On a full disk it
    /// starts without a log, and opens one when there is room again.
    pub async fn start(
        id: &str,
        config: IngesterConfig,
        journal_config: JournalConfig,
        deps: IngesterDeps,
    ) -> Result<Self, IngesterError> {
        let metrics = Arc::new(
            Metrics::new(&deps.registry).map_err(|_| IngesterError::TaskFailed { what: "metric registration" })?,
        );
        let max = if config.head_bytes_max.0 == 0 { default_max() } else { config.head_bytes_max.0 };
        metrics.head_bytes_max.set(max as i64);
        let shared = Arc::new(Shared::new(config, max, journal_config.bytes_max.0, &deps, metrics));
        shared.add_old_logs(recovery::recover(&shared, &deps.logs, id, Whose::Own).await?);
        let keeper =
            keep_open(&shared, Arc::clone(&deps.logs), id, journal_config, Arc::clone(&deps.registrar)).await?;
        let side_heads = Arc::new(SideHeads::default());
        let (maintenance, cleaning) =
            (maintain(Arc::clone(&shared), Arc::clone(&side_heads)), clean(Arc::clone(&shared)));
        shared.tasks.spawn("flush", &shared.stopping, maintenance);
        shared.tasks.spawn("log cleaner", &shared.stopping, cleaning);
        shared.tasks.spawn("log keeper", &shared.stopping, keeper);
        Ok(Self { shared, side_heads, deps, has_left_nothing: AtomicBool::new(false) })
    }

    /// For an ingester that will not come back: refuses new pushes, closes the log, and commits everything. It still answers queries.
    pub async fn finish(&self) -> Result<(), IngesterError> {
        // Most of it while the log still takes what was let in.
        flush_all(&self.shared).await?;
        self.stop().await;
        flush_all(&self.shared).await
    }

    /// Finishes, and deletes the logs that this process has written or read. Afterwards the blocks alone hold everything.
    pub async fn finish_without_logs(&self) -> Result<(), IngesterError> {
        let open = self.shared.journal().ok().map(|journal| journal.log_name());
        self.finish().await?;
        // Not all logs of this name: a server that has taken over may have the same one.
        let written = self.shared.apply.epochs().into_iter().map(|epoch| epoch.log).chain(open);
        for id in written.filter_map(|log| LogId::parse(&log)) {
            self.shared.add_old_logs(vec![OldEpoch::open(&self.deps.logs, id).await?]);
        }
        if let Some(log) = delete_covered(&self.shared).await.into_iter().next() {
            return Err(IngesterError::LogStays { log });
        }
        self.has_left_nothing.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Has [`finish_without_logs`](Self::finish_without_logs) succeeded?
    pub fn has_left_nothing(&self) -> bool {
        self.has_left_nothing.load(Ordering::Relaxed)
    }

    /// For a single server: recovers the logs of every other name, because they are its own from before `ring.instance-id` changed.
    pub async fn take_over_other_logs(&self, own: &str) -> Result<(), IngesterError> {
        for name in self.logged_ingesters().await?.iter().filter(|name| *name != own) {
            if recovery::has_segments(&self.deps.logs, name).await? {
                self.recover_peer(name).await?;
                info!(ingester = name, "the log of an earlier ring.instance-id is taken over");
            }
        }
        Ok(())
    }

    /// Seals all logs of an ingester that is gone, turns their uncovered rows into blocks and commits these. Nothing of it comes into
    /// this ingester's head; at most a quarter of its memory is used. May be repeated; the ingester may come back meanwhile: the catalog
    /// decides who commits which rows. When this returns, every row is in a block; the logs are deleted later.
    pub async fn recover_peer(&self, id: &str) -> Result<(), IngesterError> {
        let (own, apart) = (&self.shared, self.apart());
        let logs = recovery::recover(&apart, &self.deps.logs, id, Whose::Peer).await?;
        flush_all(&apart).await?;
        own.add_old_logs(logs);
        own.take_over_damage(&apart);
        own.metrics.peers_recovered_total.inc();
        Ok(())
    }

    /// An empty head beside this ingester's own, for rows of another one: a quarter of its memory.
    fn apart(&self) -> Arc<Shared> {
        let own = &self.shared;
        let (bytes_max, metrics) = (own.head.memory.max() / 4, Arc::clone(&own.metrics));
        let config = IngesterConfig { dedup_ids_max: own.config.dedup_ids_max / 4, ..own.config.clone() };
        Arc::new(Shared::new(config, bytes_max, own.log_bytes_max, &self.deps, metrics))
    }

    /// Does it write its log to a disk? Then nobody else sees the logs there, and it sees none in the bucket.
    pub fn sees_own_disk_only(&self) -> bool {
        self.deps.logs.renews()
    }

    /// Names of all ingesters with anything in their logs.
    pub async fn logged_ingesters(&self) -> Result<Vec<String>, IngesterError> {
        Ok(self.deps.logs.ingesters().await?)
    }

    /// Ends with a bug of ours: something that an ingester cannot be without is gone.
    pub async fn failed(&self) -> SupervisorError {
        self.shared.tasks.failed().await
    }

    /// Refuses new pushes, waits for those under way, and closes the log. What is in the head stays in the log for the next start.
    pub async fn stop(&self) {
        self.shared.stopping.cancel();
        self.shared.tasks.join().await;
        if let Some(journal) = self.shared.log.take() {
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
        if self.sees_own_disk_only() {
            let error = IngesterError::LogOutOfReach { ingester: missing.to_owned() };
            return Err(StatusError::from_coded(&error));
        }
        self.side_heads.query(&self.shared, &self.deps.logs, missing, request, || self.apart()).await
    }
}

#[async_trait]
impl IngesterAdminApi for Ingester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        let mut heads = self.shared.head.tenants();
        heads.retain(|head| tenant.as_ref().is_none_or(|wanted| *wanted == head.tenant));
        for (_, outcome) in flush_many(&self.shared, heads).await {
            outcome.map_err(|error| StatusError::from_coded(&error))?;
        }
        delete_covered(&self.shared).await;
        Ok(())
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        purge_log(&self.shared).await.map_err(|error| StatusError::from_coded(&error))
    }
}

/// Ages, sizes and deletions, once a tick or when somebody asks for room.
async fn maintain(shared: Arc<Shared>, side_heads: Arc<SideHeads>) {
    loop {
        tokio::select! {
            biased;
            () = shared.stopping.cancelled() => return,
            () = shared.clock.sleep(TICK) => {}
            () = shared.flush_wanted.notified() => {}
        }
        if flush_due(&shared).await {
            shared.clean_wanted.notify_one();
        }
        shared.drop_retained();
        side_heads.drop_idle(shared.clock.monotonic());
        shared.metrics.head_bytes.set(shared.head.memory.held() as i64);
        shared.metrics.dedup_ids.set(shared.dedup.len() as i64);
    }
}

/// Deletes logs that are covered, beside all else: it may take long.
async fn clean(shared: Arc<Shared>) {
    loop {
        tokio::select! {
            biased;
            () = shared.stopping.cancelled() => return,
            () = shared.clean_wanted.notified() => {}
        }
        if shared.stopping.run_until_cancelled(delete_covered(&shared)).await.is_none() {
            return;
        }
    }
}

/// Flushes what is old or large; when memory is short, the largest tenant too. Tells whether anything was flushed.
async fn flush_due(shared: &Arc<Shared>) -> bool {
    let now = shared.clock.monotonic();
    let mut loads: Vec<(u64, Duration, Arc<TenantHead>)> = Vec::new();
    for tenant in shared.head.tenants() {
        if let (bytes, Some(opened_at)) = tenant.uncommitted() {
            loads.push((bytes, now.saturating_sub(opened_at), tenant));
        }
    }
    shared
        .metrics
        .oldest_unflushed_seconds
        .set(loads.iter().map(|(_, age, _)| age.as_secs()).max().unwrap_or(0) as i64);
    loads.sort_by_key(|(bytes, _, _)| std::cmp::Reverse(*bytes));
    // Well before the log is full: at `log.bytes-max` pushes are refused.
    let log_full = shared.journal().is_ok_and(|journal| journal.uncovered_bytes() > shared.log_bytes_max / 2);
    let mut due = Vec::new();
    for (position, (bytes, age, tenant)) in loads.into_iter().enumerate() {
        let short = position == 0 && (shared.head.memory.is_near_full() || log_full);
        let is_due = age >= shared.config.flush_interval || bytes >= shared.config.flush_bytes.0 || short;
        if is_due && now >= tenant.retry.lock().not_before {
            due.push(tenant);
        }
    }
    let mut flushed = false;
    for (tenant, outcome) in flush_many(shared, due).await {
        match outcome {
            Ok(()) => flushed = true,
            Err(error) => {
                warn!(tenant = %tenant.tenant, error = &error as &dyn std::error::Error, "flush failed; it will be tried again");
            }
        }
    }
    flushed
}

/// Everything that was logged before the call goes into blocks, and its log away.
async fn purge_log(shared: &Arc<Shared>) -> Result<(), IngesterError> {
    let _one_at_a_time = shared.purging.lock().await;
    let journal = shared.journal()?;
    let (log, cut_at) = journal.cut().await?;
    flush_all(shared).await?;
    let old_logs = delete_covered(shared).await;
    let is_uncovered = |tenant: &Arc<TenantHead>| tenant.first_uncovered(&log).is_some_and(|first| first < cut_at);
    if shared.head.tenants().iter().any(is_uncovered) {
        return Err(IngesterError::LogStays { log });
    }
    journal.delete_covered_of(&log, cut_at - 1).await?;
    let ended = shared.apply.epochs().into_iter().map(|epoch| epoch.log).find(|other| *other != log);
    match ended.or_else(|| old_logs.into_iter().next()) {
        Some(log) => Err(IngesterError::LogStays { log }),
        None => Ok(()),
    }
}

/// Deletes log segments and old logs whose rows all lie in committed blocks; names old logs that stay.
async fn delete_covered(shared: &Arc<Shared>) -> Vec<String> {
    let _one_at_a_time = shared.cleaning.lock().await;
    // Read before the tenants are asked: what is applied meanwhile lies above it.
    let epochs = shared.apply.epochs();
    let tenants = shared.head.tenants();
    if let Ok(journal) = shared.journal() {
        for (position, epoch) in epochs.iter().enumerate() {
            let first = tenants.iter().filter_map(|tenant| tenant.first_uncovered(&epoch.log)).min();
            let through = first.map_or(epoch.seq, |first| first.saturating_sub(1).min(epoch.seq));
            match journal.delete_covered_of(&epoch.log, through).await {
                Ok(()) if first.is_none() && position + 1 < epochs.len() => shared.apply.forget_epoch(&epoch.log),
                Ok(()) => {}
                Err(error) => {
                    warn!(
                        log = epoch.log,
                        through,
                        error = &error as &dyn std::error::Error,
                        "covered log stays for now"
                    );
                }
            }
        }
    }
    recovery::delete_covered_logs(shared, &tenants).await
}
