//! Gives all queries of one request the same view of where a tenant's rows are (docs/design/queries.md#a-request). They share one
//! version of the catalog, so that the request waits for the bucket only once. They also share what each ingester has said about its head,
//! so that it is not asked for times that only blocks hold.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_api::roles::IngesterQuery;
use flamelake_catalog::CatalogState;
use flamelake_model::{StatusError, TenantId, TimestampNs};
use flamelake_query_model::query::QueryStats;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::plan::Catalog;

/// A load of a catalog, which queries share while it runs and after it has ended.
type SharedLoad = Arc<OnceCell<Arc<CatalogState>>>;

#[derive(Default)]
struct View {
    /// The loads of catalogs, by tenant and by the epoch of the ring.
    loads: HashMap<(TenantId, u64), SharedLoad>,
    head_starts: HashMap<HeadSelection, TimestampNs>,
}

/// The rows of one ingester that a selector may match, and that one version of the catalog does not have in blocks.
#[derive(PartialEq, Eq, Hash)]
struct HeadSelection {
    tenant: TenantId,
    catalog_version: u64,
    ingester: String,
    selector: String,
}

impl HeadSelection {
    fn new(ingester: &str, request: &IngesterQuery) -> Self {
        Self {
            tenant: request.tenant.clone(),
            catalog_version: request.catalog_version,
            ingester: ingester.to_owned(),
            selector: request.query.selection.selector.to_string(),
        }
    }
}

/// What the queries of one request have learnt.
#[derive(Default)]
pub(crate) struct RequestView(Mutex<View>);

impl RequestView {
    /// Returns a catalog that has all changes from before the request began.
    ///
    /// `ring_epoch` must have been read before this call. An ingester that has left the ring has written its rows to blocks, which an earlier
    /// catalog does not list. So a catalog is shared only by queries that saw the same ingesters.
    pub(crate) async fn load(
        &self,
        catalog: &dyn Catalog,
        tenant: &TenantId,
        ring_epoch: u64,
    ) -> Result<Arc<CatalogState>, StatusError> {
        let shared = Arc::clone(self.0.lock().loads.entry((tenant.clone(), ring_epoch)).or_default());
        shared.get_or_try_init(|| catalog.load(tenant)).await.cloned()
    }

    /// Remembers when an ingester's head starts, from its answer to `request`. An ingester that reports missing rows gets every query, so
    /// that every answer has its warning.
    pub(crate) fn record_head_start(&self, ingester: &str, request: &IngesterQuery, answer: &QueryStats) {
        if let Some(start) = answer.head_start.filter(|_| answer.excluded.is_empty()) {
            self.0.lock().head_starts.insert(HeadSelection::new(ingester, request), start);
        }
    }

    /// Whether an earlier answer has shown that the ingester has no rows for `request`. Rows that it has received since were pushed after the
    /// request began, so the request need not see them.
    pub(crate) fn ends_before_head(&self, ingester: &str, request: &IngesterQuery) -> bool {
        let start = self.0.lock().head_starts.get(&HeadSelection::new(ingester, request)).copied();
        let (_, end) = request.query.scan_time_range();
        start.is_some_and(|start| end < start)
    }

    /// Makes the next query of the request look at the tenant's catalog and heads again, because data has moved since.
    pub(crate) fn forget(&self, tenant: &TenantId) {
        let mut view = self.0.lock();
        view.loads.retain(|(loaded, _), _| loaded != tenant);
        view.head_starts.retain(|head, _| head.tenant != *tenant);
    }
}
