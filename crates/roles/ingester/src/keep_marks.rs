//! Schedules the reviews of this ingester's marks (see `marks.rs`). A mark is an entry in a tenant's catalog that directs queries to this
//! ingester. A review adds missing marks and closes those that are no longer needed. It runs at startup, once per flush interval, and when
//! a log is closed permanently.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt};
use tracing::warn;

use crate::error::IngesterError;
use crate::head::TenantHead;
use crate::marks::{open_for_replayed, review};
use crate::shared::IngesterState;

/// Maximum number of tenants whose catalogs are read or written concurrently to update this ingester's marks, which direct queries to it.
const CONCURRENT_TENANTS: usize = 64;
/// How many times per `ingester.flush-interval` the ingester looks for tenants whose marks are due to be updated. A mark is a catalog entry
/// that directs queries to an ingester.
const TICKS_PER_INTERVAL: u32 = 15;
const TICK_MIN: Duration = Duration::from_secs(1);

/// Adds a mark (a catalog entry that directs queries to this ingester) for every tenant with rows that were replayed from write-ahead logs.
/// This must succeed before the ingester tells the cluster that queries can rely on its marks.
pub(crate) async fn open_marks_for_replayed_rows(shared: &Arc<IngesterState>) -> Result<(), IngesterError> {
    let open = |head: Arc<TenantHead>| async move { open_for_replayed(shared, &head).await };
    let outcomes: Vec<_> =
        stream::iter(shared.head.tenants()).map(open).buffer_unordered(CONCURRENT_TENANTS).collect().await;
    outcomes.into_iter().collect()
}

/// Periodically adds the missing catalog entries that direct queries to this ingester (marks), and removes unneeded ones, until the
/// ingester stops.
pub(crate) async fn review_periodically(shared: Arc<IngesterState>) {
    let tick = (shared.config.flush_interval / TICKS_PER_INTERVAL).max(TICK_MIN);
    let rounds = async {
        loop {
            shared.clock.sleep(tick).await;
            let now = shared.clock.monotonic();
            let mut heads = shared.head.tenants();
            heads.retain(|head| {
                let review_at = head.mark.state.lock().review_at;
                // Select the tenants whose marks (the catalog entries that direct queries to this ingester) are due to be checked. Also
                // select tenants with unflushed rows but no scheduled check. Normally a push schedules the check, but rows that are
                // replayed from a log arrive without a push.
                review_at.map_or_else(|| !head.uncovered_logs().is_empty(), |at| at <= now)
            });
            let shared = &shared;
            let each = |head: Arc<TenantHead>| async move { report(&head, review_now(shared, &head).await) };
            stream::iter(heads).for_each_concurrent(CONCURRENT_TENANTS, each).await;
        }
    };
    shared.stopping.run_until_cancelled(rounds).await;
}

/// Adds or removes, as needed, the entries in one tenant's catalog that direct queries to this ingester (marks). Fails if no write-ahead
/// log is open, because the replay of the previous log may then be unfinished.
pub(crate) async fn review_now(shared: &IngesterState, head: &TenantHead) -> Result<(), IngesterError> {
    review(shared, head, || Ok(Some(shared.journal()?.log_name()))).await
}

/// Removes the catalog entries that direct queries to this ingester (marks), once it accepts no more pushes. Call it after all rows have
/// been committed. A failure is harmless, because the compactor removes leftover marks later.
pub(crate) async fn close_all(shared: &Arc<IngesterState>) {
    let mut heads = shared.head.tenants();
    heads.retain(|head| head.mark.state.lock().review_at.is_some());
    let each = |head: Arc<TenantHead>| async move { report(&head, review(shared, &head, || Ok(None)).await) };
    stream::iter(heads).for_each_concurrent(CONCURRENT_TENANTS, each).await;
}

fn report(head: &TenantHead, outcome: Result<(), IngesterError>) {
    if let Err(error) = outcome {
        warn!(tenant = %head.tenant, error = &error as &dyn std::error::Error, "cannot update the tenant's record of which ingesters hold its recent profiles. Check this ingester's access to the bucket");
    }
}
