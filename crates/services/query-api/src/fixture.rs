//! Builds a query API for tests, whose results come from a function instead of a cluster.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{
    Allowance, Budget, ProfileAbsenceQuery, QuerierRequest, QueryExecutor, RequestOrigin, RequestWork,
};
use flamelake_config::Limits;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::query::{PartialAnswer, PartialResult, Query, QueryStats};
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

use crate::{QueryApi, QueryApiDeps};

/// Returns an API that answers every query with `result`. Each answer also says that it has left out `block X: cut`.
pub(crate) fn api_with_results(limits: Limits, result: fn(&Query) -> PartialResult) -> QueryApi {
    QueryApi::new(QueryApiDeps {
        executor: Arc::new(FixedResults(result)),
        limits: Arc::new(Arc::new(limits)),
        promql_samples_max: usize::MAX,
        kept_paths_bytes_max: 0,
        clock: SystemClock::shared(),
        registry: Registry::new(),
        budget: Budget::without_memory_limit(),
    })
}

#[derive(Clone, Debug)]
struct FixedResults(fn(&Query) -> PartialResult);

#[async_trait]
impl QueryExecutor for FixedResults {
    fn begin_request(&self, _: &[TenantId], _: RequestOrigin) -> Arc<dyn QuerierRequest> {
        Arc::new(self.clone())
    }

    async fn is_silent(&self, _: &ProfileAbsenceQuery) -> bool {
        false
    }

    fn is_idle(&self) -> bool {
        true
    }
}

#[async_trait]
impl QuerierRequest for FixedResults {
    async fn run_in_turn(&self, _: &'static str, _: usize, work: RequestWork<'_>) -> Result<(), StatusError> {
        work.await
    }

    fn narrow(&self, _: Arc<[TenantId]>, _: bool) -> Arc<dyn QuerierRequest> {
        Arc::new(self.clone())
    }

    async fn execute(&self, query: &Query, _: &Allowance) -> Result<PartialAnswer, StatusError> {
        let stats = QueryStats { excluded: vec!["block X: cut".to_owned()], ..QueryStats::default() };
        Ok(PartialAnswer { result: self.0(query), stats })
    }

    async fn load_hourly_sums(&self, _: i64) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError> {
        Ok(Vec::new())
    }

    fn cached_hourly_sums(&self) -> Vec<Arc<dyn HourlySumsBlock>> {
        Vec::new()
    }
}
