//! Decides when this ingester's marks in the tenants' catalogs (see `marks.rs`) are reviewed: at the start, once per flush interval, and
//! when a log has ended for good.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt};
use tracing::warn;

use crate::error::IngesterError;
use crate::head::TenantHead;
use crate::marks::{open_for_replayed, review};
use crate::shared::Shared;

/// Maximum number of tenants whose marks are read or written concurrently.
const CONCURRENT_TENANTS: usize = 64;
/// The number of times per flush interval that due reviews are looked for.
const TICKS_PER_INTERVAL: u32 = 15;
const TICK_MIN: Duration = Duration::from_secs(1);

/// Opens marks for all replayed rows. This must succeed before the ingester announces in the ring that queries can rely on its marks.
pub(crate) async fn open_replayed(shared: &Arc<Shared>) -> Result<(), IngesterError> {
    let open = |head: Arc<TenantHead>| async move { open_for_replayed(shared, &head).await };
    let outcomes: Vec<_> =
        stream::iter(shared.head.tenants()).map(open).buffer_unordered(CONCURRENT_TENANTS).collect().await;
    outcomes.into_iter().collect()
}

/// Reviews the marks that are due, until the ingester stops.
pub(crate) async fn keep(shared: Arc<Shared>) {
    let tick = (shared.config.flush_interval / TICKS_PER_INTERVAL).max(TICK_MIN);
    let rounds = async {
        loop {
            shared.clock.sleep(tick).await;
            let now = shared.clock.monotonic();
            let mut heads = shared.head.tenants();
            heads.retain(|head| {
                let review_at = head.mark.state.lock().review_at;
                // Rows from the unconfirmed end of a sealed log arrive without a push.
                review_at.map_or_else(|| !head.uncovered_logs().is_empty(), |at| at <= now)
            });
            let shared = &shared;
            let each = |head: Arc<TenantHead>| async move { report(&head, review_now(shared, &head).await) };
            stream::iter(heads).for_each_concurrent(CONCURRENT_TENANTS, each).await;
        }
    };
    shared.stopping.run_until_cancelled(rounds).await;
}

/// Reviews one tenant's marks while the ingester runs. Fails between two logs, when the head may still get rows of the older one.
pub(crate) async fn review_now(shared: &Shared, head: &TenantHead) -> Result<(), IngesterError> {
    review(shared, head, || Ok(Some(shared.journal()?.log_name()))).await
}

/// Closes the marks of logs that get no more rows, after all rows have been committed. A mark that stays open loses nothing, and the
/// compactor closes it later.
pub(crate) async fn close_all(shared: &Arc<Shared>) {
    let mut heads = shared.head.tenants();
    heads.retain(|head| head.mark.state.lock().review_at.is_some());
    let each = |head: Arc<TenantHead>| async move { report(&head, review(shared, &head, || Ok(None)).await) };
    stream::iter(heads).for_each_concurrent(CONCURRENT_TENANTS, each).await;
}

fn report(head: &TenantHead, outcome: Result<(), IngesterError>) {
    if let Err(error) = outcome {
        warn!(tenant = %head.tenant, error = &error as &dyn std::error::Error, "open marks could not be reviewed");
    }
}
