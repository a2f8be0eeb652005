//! Builds a query API for tests, whose results come from a function instead of a cluster.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{ComparedPaths, ProfileAbsenceQuery, QueryExecutor, RequestWork};
use flamelake_config::Limits;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::query::{PartialQuery, PartialResult, PartialResultWithStats, QueryStats};
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

use crate::{QueryApi, QueryApiDeps};

/// Returns an API that answers every query with `result`. Each answer also says that it has left out `block X: cut`.
pub(crate) fn api_with_results(limits: Limits, result: fn(&PartialQuery) -> PartialResult) -> QueryApi {
    QueryApi::new(QueryApiDeps {
        executor: Arc::new(FixedResults(result)),
        limits: Arc::new(Arc::new(limits)),
        promql_samples_max: usize::MAX,
        clock: SystemClock::shared(),
        registry: Registry::new(),
    })
}

struct FixedResults(fn(&PartialQuery) -> PartialResult);

#[async_trait]
impl QueryExecutor for FixedResults {
    async fn run_in_turn(
        &self,
        _tenants: &[TenantId],
        _method: &'static str,
        _concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError> {
        work.await
    }

    async fn execute(
        &self,
        _tenants: &[TenantId],
        query: &PartialQuery,
        _samples_max: u64,
    ) -> Result<PartialResultWithStats, StatusError> {
        let stats = QueryStats { excluded: vec!["block X: cut".to_owned()], ..QueryStats::default() };
        Ok(PartialResultWithStats { result: self.0(query), stats })
    }

    async fn load_hourly_sums(&self, _: &[TenantId], _: i64) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError> {
        Ok(Vec::new())
    }

    fn cached_hourly_sums(&self, _: &[TenantId]) -> Vec<Arc<dyn HourlySumsBlock>> {
        Vec::new()
    }

    fn take_compared_paths(&self, _: &[TenantId], _: &str) -> Option<ComparedPaths> {
        None
    }

    fn keep_compared_paths(&self, _: &[TenantId], _: ComparedPaths) {}

    async fn is_silent(&self, _: &ProfileAbsenceQuery) -> bool {
        false
    }

    fn is_idle(&self) -> bool {
        true
    }
}
