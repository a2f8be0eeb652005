//! Tests the queries of recording rules. A window excludes its start and includes its end.

use std::sync::Arc;

use flamelake_api::roles::{ClusterMemberClient, IngesterQuery, IngesterQueryApi, StoreGatewayApi, StoreGatewayQuery};
use flamelake_catalog::CatalogState;
use flamelake_config::Limits;
use flamelake_model::function_series::{FunctionSelector, FunctionSeriesPoint, FunctionSeriesResult};
use flamelake_model::query::{PartialQuery, PartialResult, PartialResultWithStats, PartialTimeSeriesPoint, QueryStats};
use flamelake_model::selector::Selector;
use flamelake_model::{ProfileType, TenantId};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

use super::*;
use crate::QuerierConfig;
use crate::plan::Catalog;

struct Empty;

#[async_trait]
impl Catalog for Empty {
    async fn load(&self, _tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        Ok(Arc::default())
    }

    fn cached_state(&self, _: &TenantId) -> Option<Arc<CatalogState>> {
        None
    }
}

/// Returns the value 1 at the start of a range and 40 at its end. The values of functions are higher by 2.
struct Profiles;

#[async_trait]
impl IngesterQueryApi for Profiles {
    async fn query(&self, request: IngesterQuery) -> Result<PartialResultWithStats, StatusError> {
        let range = request.query.selection().range;
        let values = [(range.start(), 1), (range.end(), 40)];
        let result = match &request.query {
            PartialQuery::TimeSeries(query) => {
                assert_eq!(query.step_ms, range.end().0 - range.start().0);
                let point = |(timestamp, sum)| PartialTimeSeriesPoint {
                    timestamp,
                    sum,
                    profiles: 1,
                    exemplars: Vec::new(),
                    annotations: Vec::new(),
                };
                let group = query.group_by.iter().map(|name| Some(format!("a {name}"))).collect();
                PartialResult::TimeSeries(vec![PartialTimeSeries { group, points: values.map(point).to_vec() }])
            }
            PartialQuery::FunctionSeries(query) => {
                let FunctionSelector::Names(names) = &query.functions else { panic!("one function") };
                let point = |(timestamp, total)| FunctionSeriesPoint { timestamp, self_value: 7, total: total + 2 };
                let functions = names.iter().map(|name| FunctionTimeSeries {
                    group: vec![Some(name.clone())],
                    function: name.clone(),
                    points: values.map(point).to_vec(),
                });
                PartialResult::FunctionSeries(FunctionSeriesResult {
                    functions: functions.collect(),
                    totals: Vec::new(),
                })
            }
            other => panic!("unexpected {other:?}"),
        };
        let stats = QueryStats { excluded: vec!["block X: cut".to_owned()], ..QueryStats::default() };
        Ok(PartialResultWithStats { result, stats })
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialResultWithStats, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl StoreGatewayApi for Profiles {
    async fn query(&self, _request: StoreGatewayQuery) -> Result<PartialResultWithStats, StatusError> {
        Err(StatusError::unimplemented("there are no blocks"))
    }
}

async fn check(function: Option<&str>, group: &str, total: i64) {
    let member = ClusterMemberClient { name: "one".to_owned(), api: Arc::new(Profiles) as Arc<dyn IngesterQueryApi> };
    let querier = Querier::with_catalog(
        QuerierConfig::default(),
        Arc::new(flamelake_api::roles::StandaloneIngester(member)),
        Arc::new(Profiles),
        Arc::new(Empty),
        Arc::new(Arc::new(Limits::default())),
        SystemClock::shared(),
        &Registry::new(),
    );
    let now_ms = querier.now().0.0;
    let query = ProfileTotalsQuery {
        tenant: TenantId::parse("a").unwrap(),
        profile_type: ProfileType::parse("a:b:c:d:e").unwrap(),
        selector: Selector::all(),
        function: function.map(str::to_owned),
        group_by: vec!["pod".to_owned()],
        value: RecordingRuleAggregation::Sum,
        start_ms: now_ms - 60_000,
        end_ms: now_ms,
    };
    let expected = SeriesGroupAggregate { group: vec![Some(group.to_owned())], total };
    let answer = querier.window_totals(query).await.unwrap();
    assert_eq!(answer, PossiblyIncompleteAnswer { value: vec![expected], excluded: vec!["block X: cut".to_owned()] });
}

#[tokio::test]
async fn what_came_at_the_start_belongs_to_the_window_before() {
    check(None, "a pod", 40).await;
    check(Some("main.work"), "main.work", 42).await;
}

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
    async fn query(&self, request: IngesterQuery) -> Result<PartialResultWithStats, StatusError> {
        if request.query.selection().range.start().0 >= 30_000 {
            return Err(StatusError::internal("broken"));
        }
        let at = flamelake_model::TimestampNs(20_000_000_000);
        let result = PartialResult::TimeSpan(Some(flamelake_model::query::TimeSpan { min: at, max: at }));
        Ok(PartialResultWithStats { result, stats: QueryStats::default() })
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialResultWithStats, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[tokio::test]
async fn a_range_is_silent_only_if_neither_blocks_nor_ingesters_can_have_rows_in_it() {
    let member = ClusterMemberClient { name: "one".to_owned(), api: Arc::new(Returned) as Arc<dyn IngesterQueryApi> };
    let querier = Querier::with_catalog(
        QuerierConfig::default(),
        Arc::new(flamelake_api::roles::StandaloneIngester(member)),
        Arc::new(Profiles),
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
        assert_eq!(querier.is_silent(query).await, is_silent, "after second {second}, confirmed: {is_confirmed}");
    }
}
