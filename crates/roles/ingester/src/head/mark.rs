//! An ingester's in-memory state for its marks in one tenant's catalog. A mark is a catalog entry that directs the tenant's queries to this
//! ingester. The module `marks` opens and closes them.

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_catalog::UnflushedLogMarker;
use parking_lot::Mutex;

/// Tracks this ingester's marks for one tenant.
#[derive(Debug, Default)]
pub(crate) struct TenantMark {
    /// Held while this ingester opens or closes marks, so that two such commits never overlap.
    pub(crate) turn: tokio::sync::Mutex<()>,
    pub(crate) state: Mutex<MarkState>,
}

/// The state behind the lock of a [`TenantMark`]. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct MarkState {
    /// This ingester's current mark. Pushes to the write-ahead log that it names need no new mark. `None` if there is no such mark, or if
    /// this process has begun to close it.
    pub(crate) current: Option<UnflushedLogMarker>,
    /// The number of pushes in progress.
    pub(crate) pushes: usize,
    pub(crate) pushed_at: Option<Duration>,
    /// When to check next whether marks must be opened or closed. `None` if the catalog has no marks that this process may close.
    pub(crate) review_at: Option<Duration>,
    /// The marks of other ingesters in the tenant's catalog, as last read.
    pub(crate) other_marks: BTreeSet<UnflushedLogMarker>,
    /// When this process last found that the tenant's pushes had moved to or from another ingester.
    pub(crate) moved_at: Option<Duration>,
}
