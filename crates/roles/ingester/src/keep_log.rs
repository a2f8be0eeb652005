//! Keeps the log open that pushes go to: a new one is begun when it was sealed, and once there is room again after a start on a full disk
//! (docs/design/log.md#reading-an-open-log).
//!
//! A sealed log's rows stay in the head, under its own name, until a block covers them. Nothing is written to the new log before the
//! head holds all that the sealed one does.

use std::sync::Arc;
use std::time::Duration;

use flamelake_journal::{
    Journal, JournalConfig, JournalEntry, JournalError, Late, LogId, LogStore, OldEpoch, older_epochs,
};
use flamelake_model::{Coded, ErrorCode};
use flamelake_pprof::frame::Frame;
use flamelake_runtime::Backoff;
use tracing::{error, info, warn};

use crate::append::NEXT_LOG_WAIT;
use crate::dedup::DedupKey;
use crate::deps::Registrar;
use crate::error::IngesterError;
use crate::open_log::Slot;
use crate::recovery::{load_catalog, replay};
use crate::shared::Shared;

/// First pause after a log could not be opened; doubled each time.
const PAUSE: Duration = Duration::from_millis(200);
/// Longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Opens the log, or goes without for now if the disk is full; then hands out the work of keeping it open.
pub(crate) async fn keep_open(
    shared: &Arc<Shared>,
    logs: Arc<dyn LogStore>,
    ingester: &str,
    config: JournalConfig,
    registrar: Arc<dyn Registrar>,
) -> Result<impl Future<Output = ()> + use<>, IngesterError> {
    let keeper = Keeper { shared: Arc::clone(shared), logs, ingester: ingester.to_owned(), config, registrar };
    match keeper.open().await {
        Ok(journal) => {
            keeper.take_up_later_logs(&journal).await?;
            shared.log.set(Slot::Open(journal));
        }
        Err(error) if error.code() == ErrorCode::ResourceExhausted => {
            error!(
                error = &error as &dyn std::error::Error,
                "no log can be opened: pushes are refused until there is room"
            );
            shared.log.set(Slot::Opening(error));
        }
        Err(error) => return Err(error.into()),
    }
    Ok(keeper.run())
}

struct Keeper {
    shared: Arc<Shared>,
    logs: Arc<dyn LogStore>,
    ingester: String,
    config: JournalConfig,
    registrar: Arc<dyn Registrar>,
}

impl Keeper {
    async fn open(&self) -> Result<Arc<Journal>, JournalError> {
        let apply = Arc::clone(&self.shared.apply);
        let journal = Journal::start(Arc::clone(&self.logs), &self.ingester, self.config.clone(), apply).await?;
        info!(log = %journal.log_name(), "log opened");
        Ok(Arc::new(journal))
    }

    /// A process with the same name that still runs begins a new log when the replay seals its old one.
    async fn take_up_later_logs(&self, own: &Journal) -> Result<(), IngesterError> {
        let replayed = self.shared.old_logs();
        let mut later = older_epochs(&self.logs, &self.ingester, Some(&own.log_name())).await?;
        later.retain(|epoch| replayed.iter().all(|old| old.id() != epoch.id()));
        for epoch in &later {
            let rows = replay(&self.shared, epoch, 0).await?;
            info!(log = epoch.log_name(), profiles = rows, "a log that was begun during the replay is taken up");
        }
        self.shared.add_old_logs(later);
        Ok(())
    }

    /// Opens a log in the place of an ended one.
    async fn reopen(&self) -> Result<(), IngesterError> {
        let journal = self.open().await?;
        self.registrar.register_anew().await;
        self.shared.log.set(Slot::Open(journal));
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
                    error = journal.failed() => error,
                    broken = journal.broken() => {
                        self.shared.tasks.fail(broken);
                        return std::future::pending().await;
                    }
                };
                error!(log = %journal.log_name(), error = &error as &dyn std::error::Error, "the log ended: a new one is begun");
                self.shared.log.set(Slot::Opening(error));
                // Whatever is durable is in the head when this returns.
                journal.close().await;
                self.until_done("the end of a sealed log is not read yet", || self.take_up(&journal)).await;
                self.shared.metrics.logs_reopened_total.inc();
            }
            self.until_done("no log can be opened yet", || self.reopen()).await;
        }
    }

    /// Takes what the sealed log holds beyond what was applied: a segment whose put had no answer when the log was sealed.
    async fn take_up(&self, journal: &Journal) -> Result<(), IngesterError> {
        let log = journal.log_name();
        let Some(id) = LogId::parse(&log) else { return Ok(()) };
        let applied = self.shared.apply.epochs().iter().find(|epoch| epoch.log == log).map_or(0, |epoch| epoch.seq);
        let epoch = OldEpoch::open(&self.logs, id).await?;
        let rows = replay(&self.shared, &epoch, applied).await?;
        if let Some(late) = journal.late() {
            self.settle(&epoch, &late).await?;
        }
        info!(log, applied, profiles = rows, "the sealed log is taken up");
        self.shared.add_old_logs(vec![epoch]);
        Ok(())
    }

    /// What blocks have of a late segment is known as stored from now on: whoever sealed the log may have deleted that segment since.
    async fn settle(&self, epoch: &OldEpoch, late: &Late) -> Result<(), IngesterError> {
        let (log, now, mut in_blocks) = (epoch.log_name(), self.shared.clock.monotonic(), false);
        for JournalEntry { tenant, frames } in &late.entries {
            if load_catalog(&self.shared, tenant).await?.covered_of(&log) < late.seq {
                continue;
            }
            in_blocks = true;
            for header in frames.iter().filter_map(|frame| Frame::peek_header(frame).ok()) {
                self.shared.dedup.restore(DedupKey::new(tenant, header.service_name, header.id), now);
            }
        }
        if !in_blocks && epoch.seal().await? == 0 {
            // Nothing is left that could tell. Whoever waits to write it again gives up meanwhile.
            self.shared.clock.sleep(NEXT_LOG_WAIT).await;
        }
        Ok(())
    }

    async fn until_done<F: Future<Output = Result<(), IngesterError>>>(&self, what: &str, work: impl Fn() -> F) {
        let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
        while let Err(error) = work().await {
            if backoff.retries() == 0 {
                warn!(error = &error as &dyn std::error::Error, "{what}");
            }
            if let IngesterError::Journal(error) = error {
                self.shared.log.set(Slot::Opening(error));
            }
            self.shared.clock.sleep(backoff.next_pause()).await;
        }
    }
}
