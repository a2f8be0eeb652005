//! Tests the check for a time range without profiles.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{
    ClusterMemberClient, IngesterQuery, IngesterQueryApi, QueryExecutor as _, StoreGatewayApi, StoreGatewayQuery,
};
use flamelake_catalog::CatalogState;
use flamelake_config::Limits;
use flamelake_model::TenantId;
use flamelake_query_model::query::{PartialAnswer, QueryStats};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

use super::*;
use crate::plan::Catalog;
use crate::{Querier, QuerierConfig};

/// A tenant whose newest catalog has one block at second 10, which the cached catalog lacks. Its ingester has rows at second 20, and fails
/// for ranges from second 30 on.
struct Returned;

#[async_trait]
impl Catalog for Returned {
    async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        let ulid = flamelake_catalog::Ulid::from_parts(1, 1);
        let time_ns = 10_000_000_000_i64;
        let block = serde_json::json!({
            "version": 1, "ulid": ulid.to_string(), "tenant": tenant.as_str(), "min_time_ns": time_ns, "max_time_ns": time_ns,
            "bytes": 1, "level": 0, "log_ranges": [], "sources": [], "partitions": [], "files": [],
        });
        let mut state = CatalogState::default();
        state.blocks.insert(ulid, Arc::new(serde_json::from_str(&block.to_string()).unwrap()));
        Ok(Arc::new(state))
    }

    fn cached_state(&self, _: &TenantId) -> Option<Arc<CatalogState>> {
        Some(Arc::default())
    }
}

#[async_trait]
impl IngesterQueryApi for Returned {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        if request.query.selection.range.start().0 >= 30_000 {
            return Err(StatusError::internal("broken"));
        }
        let at = flamelake_model::TimestampNs(20_000_000_000);
        let result = PartialResult::TimeSpan(Some(TimeRange::covering(at, at)));
        Ok(PartialAnswer { result, stats: QueryStats::default() })
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl StoreGatewayApi for Returned {
    async fn query(&self, _request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        Err(StatusError::unimplemented("the check reads no blocks"))
    }
}

#[tokio::test]
async fn a_range_is_silent_only_if_neither_blocks_nor_ingesters_can_have_rows_in_it() {
    let member = ClusterMemberClient { name: "one".to_owned(), api: Arc::new(Returned) as Arc<dyn IngesterQueryApi> };
    let querier = Querier::with_catalog(
        QuerierConfig::default(),
        Arc::new(flamelake_api::roles::StandaloneIngester(member)),
        Arc::new(Returned),
        Arc::new(Returned),
        Arc::new(Arc::new(Limits::default())),
        SystemClock::shared(),
        &Registry::new(),
    );
    let cases = [(1, true, true), (9, false, true), (9, true, false), (19, false, false), (30, true, false)];
    for (second, is_confirmed, is_silent) in cases {
        let tenant = TenantId::parse("a").unwrap();
        let start_ms = second * 1000;
        let query = ProfileAbsenceQuery { tenant, start_ms, end_ms: start_ms + 1000, is_confirmed };
        assert_eq!(querier.is_silent(&query).await, is_silent, "after second {second}, confirmed: {is_confirmed}");
    }
}
