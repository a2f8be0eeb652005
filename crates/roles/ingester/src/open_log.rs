//! The log that pushes go to, or why there is none at the moment. `keep_log` keeps it open.

use std::sync::Arc;

use flamelake_journal::{Journal, JournalError};
use tokio::sync::watch;

use crate::error::IngesterError;

/// What pushes find.
#[derive(Debug, Default)]
pub(crate) struct OpenLog {
    slot: watch::Sender<Slot>,
}

/// The log of this moment.
#[derive(Debug, Default)]
pub(crate) enum Slot {
    /// Before `start` is done and after `stop`.
    #[default]
    Closed,
    /// A new one is being opened; until then pushes get this.
    Opening(JournalError),
    Open(Arc<Journal>),
}

impl OpenLog {
    pub(crate) fn journal(&self) -> Result<Arc<Journal>, IngesterError> {
        match &*self.slot.borrow() {
            Slot::Closed => Err(IngesterError::ShuttingDown),
            Slot::Opening(error) => Err(error.clone().into()),
            Slot::Open(journal) => Ok(Arc::clone(journal)),
        }
    }

    /// Waits until a log is open that is not `sealed`; `false`: none will be.
    pub(crate) async fn next_after(&self, sealed: &str) -> bool {
        let mut slot = self.slot.subscribe();
        let is_settled = |slot: &Slot| match slot {
            Slot::Closed => true,
            Slot::Opening(_) => false,
            Slot::Open(journal) => journal.log_name() != sealed,
        };
        slot.wait_for(is_settled).await.is_ok_and(|slot| matches!(*slot, Slot::Open(_)))
    }

    /// Takes it away for good.
    pub(crate) fn take(&self) -> Option<Arc<Journal>> {
        match self.slot.send_replace(Slot::Closed) {
            Slot::Open(journal) => Some(journal),
            Slot::Closed | Slot::Opening(_) => None,
        }
    }

    pub(crate) fn set(&self, slot: Slot) {
        self.slot.send_replace(slot);
    }
}
