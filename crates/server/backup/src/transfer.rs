//! What a backup or a restore copies, and from where to where.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_journal::LogStore;
use flamelake_model::TenantId;

use crate::{Event, Place, Progress};

/// What a transfer is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From a storage to its backup.
    Backup,
    /// The same, also if the storage seems to have lost what the backup has.
    ReplaceBackup,
    /// From a backup, or from a plain copy of a storage, to a storage.
    Restore,
}

/// A backup or a restore.
pub struct Transfer<'a> {
    /// What it is for.
    pub direction: Direction,
    /// The place that is read.
    pub source: Place,
    /// The logs that belong to the source.
    pub logs: Vec<Arc<dyn LogStore>>,
    /// The place that is written.
    pub target: Place,
    /// The tenants to copy. Empty: all.
    pub tenants: BTreeSet<TenantId>,
    /// Is updated all the time.
    pub progress: &'a Progress,
    /// Gets the news as they happen.
    pub report: &'a dyn Fn(Event),
}

impl std::fmt::Debug for Transfer<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Transfer({:?})", self.direction)
    }
}
