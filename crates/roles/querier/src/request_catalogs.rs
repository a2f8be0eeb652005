//! Gives all queries of one request the same version of each tenant's catalog, so that the request waits for the bucket only once
//! (docs/design/queries.md#reading-from-the-bucket).

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_catalog::CatalogState;
use flamelake_model::{StatusError, TenantId};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::plan::Catalog;

/// A load of a catalog, which queries share while it runs and after it has ended.
type SharedLoad = Arc<OnceCell<Arc<CatalogState>>>;

tokio::task_local! {
    /// The loads of the request that this task serves, by tenant and by the epoch of the ring.
    static LOADS: Mutex<HashMap<(TenantId, u64), SharedLoad>>;
}

/// Runs a request whose queries share their catalogs.
pub(crate) fn share_catalogs<F: Future>(request: F) -> impl Future<Output = F::Output> {
    LOADS.scope(Mutex::default(), request)
}

/// Returns a catalog that has all changes from before the request began. Outside of a request, it loads the newest one.
///
/// `ring_epoch` must have been read before this call. An ingester that has left the ring has written its rows to blocks, which an earlier
/// catalog does not list. So a catalog is shared only by queries that saw the same ingesters.
pub(crate) async fn load(
    catalog: &dyn Catalog,
    tenant: &TenantId,
    ring_epoch: u64,
) -> Result<Arc<CatalogState>, StatusError> {
    let shared = LOADS.try_with(|loads| Arc::clone(loads.lock().entry((tenant.clone(), ring_epoch)).or_default()));
    shared.unwrap_or_default().get_or_try_init(|| catalog.load(tenant)).await.cloned()
}

/// Makes the next query of the request load the tenant's catalog again, because data has moved since.
pub(crate) fn forget(tenant: &TenantId) {
    let _ = LOADS.try_with(|loads| loads.lock().retain(|(loaded, _), _| loaded != tenant));
}
