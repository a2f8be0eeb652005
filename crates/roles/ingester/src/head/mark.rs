//! What an ingester remembers about its open marks in one tenant's catalog. `marks` reads and writes them.

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_catalog::OpenMark;
use parking_lot::Mutex;

/// The marks of one tenant.
#[derive(Debug, Default)]
pub(crate) struct TenantMark {
    /// Held while marks are opened or closed, so that their commits follow each other.
    pub(crate) turn: tokio::sync::Mutex<()>,
    pub(crate) state: Mutex<MarkState>,
}

/// The state behind the lock of a [`TenantMark`]. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct MarkState {
    /// A committed mark that this process has not begun to close. Pushes to its log need no other.
    pub(crate) current: Option<OpenMark>,
    /// The number of pushes that are under way.
    pub(crate) pushes: usize,
    pub(crate) pushed_at: Option<Duration>,
    /// When to compare the marks with the head. `None` if the catalog has no marks that this process may close.
    pub(crate) review_at: Option<Duration>,
    /// The marks of other ingesters, as the catalog last showed them.
    pub(crate) of_others: BTreeSet<OpenMark>,
    /// When this process last found that the tenant's pushes had moved to or from another ingester.
    pub(crate) moved_at: Option<Duration>,
}
