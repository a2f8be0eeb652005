//! Holds the log to which pushes are written, or the reason why no log is open. `keep_log` opens the logs.

use std::sync::Arc;

use flamelake_journal::{Journal, JournalError};
use tokio::sync::watch;

use crate::error::IngesterError;

/// The currently open write-ahead log. Pushes can get the log, or wait until a new one is open.
#[derive(Debug, Default)]
pub(crate) struct OpenLog {
    slot: watch::Sender<LogState>,
}

/// The state of the current log.
#[derive(Debug, Default)]
pub(crate) enum LogState {
    /// The ingester has not finished starting, or has stopped.
    #[default]
    Closed,
    /// A new log is being opened. Until then, pushes fail with this error.
    Opening(JournalError),
    Open(Arc<Journal>),
}

impl OpenLog {
    pub(crate) fn journal(&self) -> Result<Arc<Journal>, IngesterError> {
        match &*self.slot.borrow() {
            LogState::Closed => Err(IngesterError::ShuttingDown),
            LogState::Opening(error) => Err(error.clone().into()),
            LogState::Open(journal) => Ok(Arc::clone(journal)),
        }
    }

    /// Waits until a log other than `sealed` is open. Returns `false` if the ingester stops first.
    pub(crate) async fn wait_for_next_log(&self, sealed: &str) -> bool {
        let mut slot = self.slot.subscribe();
        let is_settled = |slot: &LogState| match slot {
            LogState::Closed => true,
            LogState::Opening(_) => false,
            LogState::Open(journal) => journal.log_name() != sealed,
        };
        slot.wait_for(is_settled).await.is_ok_and(|slot| matches!(*slot, LogState::Open(_)))
    }

    /// Takes the open log out of this holder and returns it, so that all later pushes fail. The log's data is not deleted.
    pub(crate) fn take(&self) -> Option<Arc<Journal>> {
        match self.slot.send_replace(LogState::Closed) {
            LogState::Open(journal) => Some(journal),
            LogState::Closed | LogState::Opening(_) => None,
        }
    }

    pub(crate) fn set(&self, slot: LogState) {
        self.slot.send_replace(slot);
    }
}
