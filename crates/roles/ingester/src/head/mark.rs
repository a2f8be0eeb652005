//! An ingester's in-memory state for its marks in one tenant's catalog. A mark is a catalog entry that directs the tenant's queries to this
//! ingester. The module `marks` opens and closes them.

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_catalog::OpenLogMark;
use parking_lot::Mutex;

/// Tracks this ingester's marks for one tenant. A mark is the catalog entry that directs the tenant's queries to this ingester.
#[derive(Debug, Default)]
pub(crate) struct TenantMark {
    /// Held while marks (the catalog entries that direct queries to an ingester) are opened or closed, so that their commits do not
    /// overlap.
    pub(crate) turn: tokio::sync::Mutex<()>,
    pub(crate) state: Mutex<MarkState>,
}

/// The state behind the lock of a [`TenantMark`]. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct MarkState {
    /// The committed mark (the catalog entry that directs queries to this ingester), unless this process has begun to close it. Pushes to
    /// the log that it names need no new mark.
    pub(crate) current: Option<OpenLogMark>,
    /// The number of pushes in progress.
    pub(crate) pushes: usize,
    pub(crate) pushed_at: Option<Duration>,
    /// When to check next which marks (the catalog entries that direct queries to an ingester) must be opened or closed. `None` if the
    /// catalog has no marks that this process may close.
    pub(crate) review_at: Option<Duration>,
    /// The marks of other ingesters (the catalog entries that direct queries to them), as the catalog last showed them.
    pub(crate) other_marks: BTreeSet<OpenLogMark>,
    /// When this process last found that the tenant's pushes had moved to or from another ingester.
    pub(crate) moved_at: Option<Duration>,
}
