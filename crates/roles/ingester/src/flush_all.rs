//! Flushes many tenants concurrently, which hides the latency of a remote object store. Tenants with many rows in memory are flushed one at
//! a time, because rows are copied while they are written.

use std::sync::Arc;

use futures::stream::{BoxStream, StreamExt};
use tokio::sync::Semaphore;

use crate::error::IngesterError;
use crate::flush::flush_tenant;
use crate::head::TenantHead;
use crate::shared::IngesterState;

/// Maximum number of tenants that are flushed concurrently.
const CONCURRENT_TENANTS: usize = 32;
/// How many bytes of in-memory rows one permit of the flush semaphore represents.
const BYTES_PER_PERMIT: u64 = 64 << 10;
/// The permits of the flush semaphore, which limit concurrent flushes to 64 MiB of rows in total. A tenant with more rows takes all permits
/// and is flushed alone.
const PERMITS: u32 = 1024;

/// Flushes the tenants and returns the outcome of each. A failure does not stop the other flushes.
pub(crate) async fn flush_many(
    shared: &Arc<IngesterState>,
    tenants: Vec<Arc<TenantHead>>,
) -> Vec<(Arc<TenantHead>, Result<(), IngesterError>)> {
    flush_each(shared, tenants).collect().await
}

/// Like [`flush_many`], but yields each outcome as soon as it is known. Flushes start in the order of `tenants`.
pub(crate) fn flush_each(
    shared: &Arc<IngesterState>,
    tenants: Vec<Arc<TenantHead>>,
) -> BoxStream<'static, (Arc<TenantHead>, Result<(), IngesterError>)> {
    let shared = Arc::clone(shared);
    let budget = Arc::new(Semaphore::new(PERMITS as usize));
    let flushes = tenants.into_iter().map(move |tenant| {
        let shared = Arc::clone(&shared);
        let budget = Arc::clone(&budget);
        async move {
            let units = tenant.uncommitted_bytes_and_start().0 / BYTES_PER_PERMIT;
            // Ignoring the result is safe: acquiring fails only on a closed semaphore, and this one is never closed.
            let _permits = budget.acquire_many_owned(u32::try_from(units).unwrap_or(PERMITS).clamp(1, PERMITS)).await;
            let outcome = flush_tenant(&shared, &tenant).await;
            (tenant, outcome)
        }
    });
    futures::stream::iter(flushes).buffer_unordered(CONCURRENT_TENANTS).boxed()
}

/// Flushes every tenant and returns the first error.
pub(crate) async fn flush_all(shared: &Arc<IngesterState>) -> Result<(), IngesterError> {
    flush_many(shared, shared.head.tenants()).await.into_iter().try_for_each(|(_, outcome)| outcome)
}
