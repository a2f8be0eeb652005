//! An ingester's in-memory state for its marks in one tenant's catalog. A mark is a catalog entry that directs the tenant's queries to this
//! ingester. The module `marks` opens and closes them.

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_catalog::IngesterMark;
use parking_lot::Mutex;

/// Tracks the entries in one tenant's catalog that direct queries to this ingester (its marks).
#[derive(Debug, Default)]
pub(crate) struct TenantMark {
    /// Held while this ingester adds or removes its marks (the catalog entries that direct queries to it), so that two such commits never
    /// overlap.
    pub(crate) commit_lock: tokio::sync::Mutex<()>,
    pub(crate) state: Mutex<MarkState>,
}

/// The state behind the lock of a [`TenantMark`]. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct MarkState {
    /// The catalog entry (mark) that currently directs the tenant's queries to this ingester. Pushes to the write-ahead log that it names
    /// need no new mark. `None` if there is no such mark, or if this process has begun to remove it.
    pub(crate) current: Option<IngesterMark>,
    /// The number of pushes in progress.
    pub(crate) pushes: usize,
    pub(crate) pushed_at: Option<Duration>,
    /// When to check next whether the catalog entries that direct queries to this ingester (marks) must be added or removed. `None` if the
    /// catalog has no marks that this process may remove.
    pub(crate) review_at: Option<Duration>,
    /// The catalog entries (marks) that direct the tenant's queries to other ingesters, as last read.
    pub(crate) other_marks: BTreeSet<IngesterMark>,
    /// When this process last found that the tenant's pushes had moved to or from another ingester.
    pub(crate) moved_at: Option<Duration>,
}
