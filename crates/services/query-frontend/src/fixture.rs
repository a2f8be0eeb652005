//! Builds a frontend for the tests of this crate and of the APIs. Its results come from a function instead of a cluster.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{
    Budget, ExecutionLimits, ProfileAbsenceQuery, QuerierRequest, QueryDescription, QueryExecutor, RequestOrigin,
    RequestWork,
};
use flamelake_config::Limits;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::{PartialAnswer, PartialResult, Query, QueryStats};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

use crate::{QueryFrontend, QueryFrontendDeps};

/// Returns a frontend that answers every query with `result`. Each answer also says that it has left out `block X: cut`.
pub fn api_with_results(limits: Limits, result: fn(&Query) -> PartialResult) -> QueryFrontend {
    let stats = QueryStats { excluded: vec!["block X: cut".to_owned()], ..QueryStats::default() };
    api_with_answers(limits, move |query| PartialAnswer { result: result(query), stats: stats.clone() })
}

/// Returns a frontend whose queries get what `answer` returns.
pub fn api_with_answers(
    limits: Limits,
    answer: impl Fn(&Query) -> PartialAnswer + Send + Sync + 'static,
) -> QueryFrontend {
    QueryFrontend::new(QueryFrontendDeps {
        executor: Arc::new(FixedResults(Arc::new(answer))),
        limits: Arc::new(Arc::new(limits)),
        clock: SystemClock::shared(),
        registry: Registry::new(),
        budget: Budget::without_memory_limit(),
    })
}

#[derive(Clone)]
struct FixedResults(Arc<dyn Fn(&Query) -> PartialAnswer + Send + Sync>);

impl std::fmt::Debug for FixedResults {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FixedResults").finish_non_exhaustive()
    }
}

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
    async fn run_when_admitted(
        &self,
        _: QueryDescription,
        _: &str,
        _: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError> {
        work.await
    }

    fn narrow(&self, _: Arc<[TenantId]>, _: bool) -> Arc<dyn QuerierRequest> {
        Arc::new(self.clone())
    }

    async fn execute(&self, query: &Query, _: &ExecutionLimits) -> Result<PartialAnswer, StatusError> {
        Ok(self.0(query))
    }

    async fn load_hourly_sums(&self, _: i64) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError> {
        Ok(Vec::new())
    }

    fn cached_hourly_sums(&self) -> Vec<Arc<dyn HourlySumsBlock>> {
        Vec::new()
    }
}
