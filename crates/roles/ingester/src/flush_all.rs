//! Flushes many tenants at once: a store that is far away answers many as fast as one. Small heads go side by side, large ones one after
//! the other, because each is copied while it is written.

use std::sync::Arc;

use futures::StreamExt;
use tokio::sync::Semaphore;

use crate::error::IngesterError;
use crate::flush::flush_tenant;
use crate::head::TenantHead;
use crate::shared::Shared;

/// Tenants flushed at once.
const TENANTS_AT_ONCE: usize = 32;
/// Unit in which the bytes of heads under way are counted.
const ROOM_UNIT: u64 = 64 << 10;
/// Heads under way hold 64 MiB together, or it is one alone.
const ROOM: u32 = 1024;

/// Flushes all of them; tells which failed. One that fails keeps none of the others from being flushed.
pub(crate) async fn flush_many(
    shared: &Arc<Shared>,
    tenants: Vec<Arc<TenantHead>>,
) -> Vec<(Arc<TenantHead>, Result<(), IngesterError>)> {
    let room = Arc::new(Semaphore::new(ROOM as usize));
    let flushes = tenants.into_iter().map(|tenant| {
        let (shared, room) = (Arc::clone(shared), Arc::clone(&room));
        async move {
            let units = tenant.uncommitted().0 / ROOM_UNIT;
            // The semaphore is never closed.
            let _room = room.acquire_many_owned(u32::try_from(units).unwrap_or(ROOM).clamp(1, ROOM)).await;
            let outcome = flush_tenant(&shared, &tenant).await;
            (tenant, outcome)
        }
    });
    futures::stream::iter(flushes).buffer_unordered(TENANTS_AT_ONCE).collect().await
}

/// Flushes every tenant; tells the first failure.
pub(crate) async fn flush_all(shared: &Arc<Shared>) -> Result<(), IngesterError> {
    flush_many(shared, shared.head.tenants()).await.into_iter().try_for_each(|(_, outcome)| outcome)
}
