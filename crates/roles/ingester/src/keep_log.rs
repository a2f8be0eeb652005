//! Keeps a write-ahead log open for pushes (docs/design/log.md#reading-an-open-log). It opens a new log when another process has
//! permanently closed (*sealed*) the current one. It also opens one when space becomes free after a start on a full disk.
//!
//! The rows of a sealed log stay in memory, under that log's name, until they are in a block. The new log is not written until all rows of
//! the sealed one are in memory.

use std::sync::Arc;
use std::time::Duration;

use flamelake_journal::{
    Journal, JournalConfig, JournalEntry, JournalError, LogId, LogStore, ReplayableLogHandle, UnconfirmedSegment,
    open_replayable_logs,
};
use flamelake_model::{ErrorCode, HasErrorCode};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_runtime::Backoff;
use tracing::{error, info, warn};

use crate::append::NEXT_LOG_WAIT;
use crate::dedup::copy_times;
use crate::deps::RingRegistrar;
use crate::error::IngesterError;
use crate::open_log::LogState;
use crate::recovery::{LogOwner, load_catalog, replay};
use crate::shared::IngesterState;

/// Delay after the first failure to open a log. It doubles with each further failure.
const PAUSE: Duration = Duration::from_millis(200);
/// Maximum delay between attempts to open a log.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Opens the log, or continues without one if the disk is full. Returns the task that keeps a log open from then on.
pub(crate) async fn open_and_maintain(
    shared: &Arc<IngesterState>,
    logs: Arc<dyn LogStore>,
    ingester: &str,
    config: JournalConfig,
    registrar: Arc<dyn RingRegistrar>,
) -> Result<impl Future<Output = ()> + use<>, IngesterError> {
    let keeper = LogKeeper { shared: Arc::clone(shared), logs, ingester: ingester.to_owned(), config, registrar };
    match keeper.open().await {
        Ok(journal) => {
            keeper.replay_later_logs(&journal).await?;
            shared.log.set(LogState::Open(journal));
        }
        Err(error) if error.code() == ErrorCode::ResourceExhausted => {
            error!(
                error = &error as &dyn std::error::Error,
                "the storage for the write-ahead log is full, so no log can be opened. This ingester refuses pushes until you free some space there"
            );
            shared.log.set(LogState::Opening(error));
        }
        Err(error) => return Err(error.into()),
    }
    Ok(keeper.run())
}

struct LogKeeper {
    shared: Arc<IngesterState>,
    logs: Arc<dyn LogStore>,
    ingester: String,
    config: JournalConfig,
    registrar: Arc<dyn RingRegistrar>,
}

impl LogKeeper {
    async fn open(&self) -> Result<Arc<Journal>, JournalError> {
        let apply = Arc::clone(&self.shared.apply);
        let journal = Journal::start(Arc::clone(&self.logs), &self.ingester, self.config.clone(), apply).await?;
        self.shared.claim_log(&journal.log_name());
        info!(log = %journal.log_name(), "log opened");
        Ok(Arc::new(journal))
    }

    /// Replays the write-ahead logs that were created while this process was starting. They can exist if an earlier process with the same
    /// ingester name is still running. The replay at startup closes the log of that process, which then opens a new one.
    async fn replay_later_logs(&self, own: &Journal) -> Result<(), IngesterError> {
        let replayed = self.shared.old_logs();
        let mut later = open_replayable_logs(&self.logs, &self.ingester, Some(&own.log_name())).await?;
        later.retain(|epoch| replayed.iter().all(|old| old.id() != epoch.id()));
        for epoch in &later {
            let rows = replay(&self.shared, epoch, 0, LogOwner::Own).await?;
            info!(
                log = epoch.log_name(),
                profiles = rows,
                "replayed a write-ahead log that another process with this ingester's name opened during the startup"
            );
        }
        self.shared.add_old_logs(later);
        Ok(())
    }

    /// Opens a new log, and registers in the ring (the cluster's member list) again before it accepts pushes.
    async fn reopen(&self) -> Result<(), IngesterError> {
        let journal = self.open().await?;
        self.registrar.register_again().await;
        self.shared.log.set(LogState::Open(journal));
        Ok(())
    }

    async fn run(self) {
        let stopping = self.shared.stopping.clone();
        stopping.run_until_cancelled(self.keep()).await;
    }

    async fn keep(&self) {
        loop {
            if let Ok(journal) = self.shared.journal() {
                let error = tokio::select! {
                    biased;
                    error = journal.wait_until_unwritable() => error,
                    broken = journal.wait_for_task_failure() => {
                        self.shared.tasks.report_failure(broken);
                        return std::future::pending().await;
                    }
                };
                error!(log = %journal.log_name(), error = &error as &dyn std::error::Error, "this ingester can no longer write to its write-ahead log, and is opening a new log. Pushes to this ingester may fail until the new log is open");
                self.shared.log.set(LogState::Opening(error));
                // When this returns, the rows of every log segment that is known to be durable are in memory.
                journal.close().await;
                self.retry_until_ok("cannot replay the end of the sealed write-ahead log; retrying", || {
                    self.replay_sealed_tail(&journal)
                })
                .await;
                self.shared.metrics.logs_reopened_total.inc();
            }
            self.retry_until_ok("cannot open a new write-ahead log; retrying", || self.reopen()).await;
        }
    }

    /// Replays the end of this ingester's write-ahead log after another process has permanently closed the log. The last segment may have
    /// been stored although its upload was not confirmed. Its rows are then not in memory yet.
    async fn replay_sealed_tail(&self, journal: &Journal) -> Result<(), IngesterError> {
        let log = journal.log_name();
        let Some(id) = LogId::parse(&log) else { return Ok(()) };
        let applied = self.shared.apply.epochs().iter().find(|epoch| epoch.log == log).map_or(0, |epoch| epoch.seq);
        let epoch = ReplayableLogHandle::open(&self.logs, id).await?;
        let rows = replay(&self.shared, &epoch, applied, LogOwner::Own).await?;
        if let Some(late) = journal.unconfirmed_segment() {
            self.restore_late_ids(&epoch, &late).await?;
        }
        info!(log, applied, profiles = rows, "replayed the rest of the sealed write-ahead log");
        self.shared.add_old_logs(vec![epoch]);
        Ok(())
    }

    /// Prevents duplicates after another ingester has closed this ingester's log while the segment `late` was being written. The pushes in
    /// that segment were not acknowledged and will be retried, although the other ingester may have stored them in blocks. If it has, this
    /// records their profile ids, so that the retries are recognised. A replay would not find the ids if the other ingester has already
    /// deleted the segment.
    async fn restore_late_ids(
        &self,
        epoch: &ReplayableLogHandle,
        late: &UnconfirmedSegment,
    ) -> Result<(), IngesterError> {
        let log = epoch.log_name();
        let now = self.shared.clock.monotonic();
        let mut in_blocks = false;
        for JournalEntry { tenant, frames } in &late.entries {
            if load_catalog(&self.shared, tenant).await?.last_flushed_segment(&log) < late.seq {
                continue;
            }
            in_blocks = true;
            for header in frames.iter().filter_map(|frame| ProfileFrame::peek_header(frame).ok()) {
                let key = self.shared.dedup_key(tenant, header.service_name, header.id);
                self.shared.dedup.restore(key, copy_times(header.id, header.time_ns), now);
            }
        }
        if !in_blocks && epoch.seal().await? == 0 {
            // It is impossible to tell from the log or the catalog whether the segment was stored. Its pushes are waiting for the next log
            // to open, and writing them there could store them twice. So delay the next log until they have timed out.
            self.shared.clock.sleep(NEXT_LOG_WAIT).await;
        }
        Ok(())
    }

    async fn retry_until_ok<F: Future<Output = Result<(), IngesterError>>>(&self, what: &str, work: impl Fn() -> F) {
        let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
        while let Err(error) = work().await {
            if backoff.retry_count() == 0 {
                warn!(error = &error as &dyn std::error::Error, "{what}");
            }
            if let IngesterError::Journal(error) = error {
                self.shared.log.set(LogState::Opening(error));
            }
            self.shared.clock.sleep(backoff.next_pause()).await;
        }
    }
}
