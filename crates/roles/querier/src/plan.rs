//! Plans a query at one version of a tenant's catalog. The plan has the blocks that may hold matching rows, and the watermarks that
//! separate the rows in blocks from the rows in ingesters' heads.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{IngesterQuery, StoreGatewayQuery, Watermark};
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::query::{PartialAnswer, PartialQuery, PartialResult, QueryStats, Selection, TimeSpan};
use flamelake_model::{StatusError, TenantId, TimestampNs, label_name};

/// The querier's view of the catalog. It is a trait so that tests can control the versions.
#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    /// Returns the tenant's newest state, as confirmed after this call began. A tenant without any data has the empty state.
    async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError>;

    /// Returns the cached state, which may be outdated. If it is still the newest, [`load`](Self::load) returns the same `Arc`.
    fn known(&self, tenant: &TenantId) -> Option<Arc<CatalogState>>;
}

#[async_trait]
impl Catalog for CatalogStore {
    async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        Self::load(self, tenant).await.map_err(|error| StatusError::from_coded(&error))
    }

    fn known(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.cached(tenant)
    }
}

/// The requests to send to ingesters and store-gateways for one query.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) ingesters: IngesterQuery,
    /// `None` when no block can hold a matching row.
    pub(crate) gateways: Option<StoreGatewayQuery>,
    /// The answer for the blocks, if the catalog alone provides it. No store-gateway is queried then.
    pub(crate) known: Option<PartialAnswer>,
}

impl Plan {
    /// If `set_missing_aside` is true, a live block with a missing file is treated as damaged rather than moved.
    pub(crate) fn new(tenant: &TenantId, state: &CatalogState, query: &PartialQuery, set_missing_aside: bool) -> Self {
        let filter = BlockFilter::new(query);
        let may_match = state.blocks.iter().filter(|(_, block)| {
            filter.overlaps(block.min_time_ns, block.max_time_ns)
                && block.partitions.iter().any(|partition| {
                    filter.overlaps(partition.min_time_ns, partition.max_time_ns)
                        && filter.has_type(&partition.profile_types)
                        && filter.selection.selector.admits(label_name::SERVICE_NAME, &partition.service_name)
                })
        });
        let (mut blocks, mut known) = (Vec::new(), None);
        if matches!(query, PartialQuery::TimeSpan(_)) {
            // A block that has only empty profiles lists no type, and does not count as data.
            let with_data =
                may_match.filter(|(_, block)| block.partitions.iter().any(|part| !part.profile_types.is_empty()));
            let spans = with_data.map(|(_, block)| {
                Some(TimeSpan { min: TimestampNs(block.min_time_ns), max: TimestampNs(block.max_time_ns) })
            });
            let result = PartialResult::TimeSpan(spans.fold(None, TimeSpan::join));
            known = Some(PartialAnswer { result, stats: QueryStats::default() });
        } else {
            blocks = may_match.map(|(ulid, _)| ulid.to_string()).collect();
        }
        let watermarks = state.covered.iter().map(|(log, through)| Watermark { log: log.clone(), through: *through });
        let ingesters = IngesterQuery {
            tenant: tenant.clone(),
            catalog_version: state.version,
            watermarks: watermarks.collect(),
            query: query.clone(),
        };
        let gateways = (!blocks.is_empty()).then(|| StoreGatewayQuery {
            tenant: tenant.clone(),
            blocks,
            query: query.clone(),
            set_missing_aside,
        });
        Self { ingesters, gateways, known }
    }
}

/// The conditions under which a block may hold rows that match the query.
struct BlockFilter<'a> {
    from: TimestampNs,
    to: TimestampNs,
    type_id: Option<String>,
    selection: &'a Selection,
}

impl<'a> BlockFilter<'a> {
    fn new(query: &'a PartialQuery) -> Self {
        let ((from, to), selection) = (query.rows(), query.selection());
        Self { from, to, type_id: selection.profile_type.as_ref().map(ToString::to_string), selection }
    }

    fn overlaps(&self, min_ns: i64, max_ns: i64) -> bool {
        self.from.0 <= max_ns && min_ns <= self.to.0
    }

    fn has_type(&self, sorted_ids: &[String]) -> bool {
        self.type_id.as_ref().is_none_or(|id| sorted_ids.binary_search(id).is_ok())
    }
}
