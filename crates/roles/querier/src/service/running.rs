//! Runs one request: its wait in the queue, its deadline, and its queries.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{ExecutionLimits, QuerierRequest, RequestWork};
use flamelake_call_tree::top_k::WholeSums;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::{Kind, PartialAnswer, PartialResult, Query};
use flamelake_runtime::admission::QueueFull;
use tracing::Instrument as _;

use super::{Querier, sums};
use crate::error::QuerierError;
use crate::request::RequestState;

pub(super) struct RunningRequest {
    pub(super) querier: Querier,
    pub(super) state: RequestState,
}

impl std::fmt::Debug for RunningRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunningRequest").field("tenants", &self.state.tenants).finish_non_exhaustive()
    }
}

#[async_trait]
impl QuerierRequest for RunningRequest {
    async fn run_when_admitted(
        &self,
        method: &'static str,
        concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError> {
        let shared = &*self.querier.shared;
        let tenants = &self.state.tenants;
        let started = shared.clock.monotonic();
        let _removal_watch = shared.tries.watch_for_removal(shared.limits.lives(), tenants);
        let span = tracing::trace_span!(target: "flamelake::span", "query", method, tenants = tenants.len());
        let result = self.run_until_deadline(self.wait_and_run(concurrency_max, work)).instrument(span).await;
        let outcome = result.as_ref().map_or_else(|error| error.code.name(), |()| "ok");
        let took = shared.clock.monotonic().saturating_sub(started);
        shared.metrics.query_seconds.with_label_values(&[method, outcome]).observe(took.as_secs_f64());
        result
    }

    fn narrow(&self, tenants: Arc<[TenantId]>, shows_tenant: bool) -> Arc<dyn QuerierRequest> {
        let state = RequestState { tenants, shows_tenant, ..self.state.clone() };
        Arc::new(Self { querier: self.querier.clone(), state })
    }

    async fn execute(&self, query: &Query, execution_limits: &ExecutionLimits) -> Result<PartialAnswer, StatusError> {
        let shared = &*self.querier.shared;
        let corrections = self.querier.prepare_stack_filter(&execution_limits.tenants, query).await?;
        // A query that is short of memory asks for plain trees, and merges them as they arrive.
        let with_tries = if execution_limits.memory.should_minimise_memory_use() {
            None
        } else {
            self.with_known_tries(query, execution_limits.tenants.len())
        };
        let query = with_tries.as_ref().unwrap_or(query);
        let answer = shared.fan_out.query(&self.state, query, &corrections, execution_limits).await?;
        if let PartialResult::Sums(sums) = &answer.result {
            shared.tries.insert_from(&self.state.tenants, sums);
        }
        Ok(answer)
    }

    async fn load_hourly_sums(&self, start_ms: i64) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError> {
        let load = |tenant| self.querier.catalog_with_current_sums(&self.state, tenant, start_ms);
        let catalogs = futures::future::try_join_all(self.state.tenants.iter().map(load).collect::<Vec<_>>()).await?;
        Ok(sums::list_hourly_blocks(catalogs.into_iter().flatten()))
    }

    fn cached_hourly_sums(&self) -> Vec<Arc<dyn HourlySumsBlock>> {
        let catalog = &self.querier.shared.fan_out.catalog;
        sums::list_hourly_blocks(self.state.tenants.iter().filter_map(|tenant| catalog.cached_state(tenant)))
    }
}

impl RunningRequest {
    async fn run_until_deadline(&self, call: impl Future<Output = Result<(), StatusError>>) -> Result<(), StatusError> {
        let shared = &*self.querier.shared;
        let Some(deadline) = self.state.deadline else { return call.await };
        tokio::select! {
            // If the call and the timer are both ready, the finished answer wins.
            biased;
            result = call => result,
            () = shared.clock.sleep(deadline.saturating_sub(shared.clock.monotonic())) => {
                let timeout = shared.config.timeout;
                Err(StatusError::from_error_with_code(&match shared.fan_out.catalog.bucket_sickness() {
                    Some(_) => QuerierError::BucketTimeout { timeout },
                    None => QuerierError::Timeout { timeout },
                }))
            }
        }
    }

    async fn wait_and_run(&self, concurrency_max: usize, work: RequestWork<'_>) -> Result<(), StatusError> {
        let shared = &*self.querier.shared;
        let RequestState { tenants, meter, .. } = &self.state;
        let queue_key = tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|");
        let refuse = |QueueFull { waiting, waiting_max }| {
            StatusError::from_error_with_code(&QuerierError::TooManyQueries { waiting, waiting_max })
        };
        let _permit = shared.admission.enter(&queue_key, concurrency_max).await.map_err(refuse)?;
        let started = shared.clock.monotonic();
        let result = work.await;
        if let Some(meter) = meter {
            meter.count_request(tenants, shared.clock.monotonic().saturating_sub(started));
        }
        result
    }

    /// Returns a copy of a query for a call tree that lists the tries which are cached here. Other processes then send only their values.
    fn with_known_tries(&self, query: &Query, tenant_count: usize) -> Option<Query> {
        let Kind::CallTree(tree) = &query.kind else { return None };
        let shared = &*self.querier.shared;
        // All tries of the answer must fit into the cache. The ingesters may fill one half of it, and the store-gateways the other.
        let bytes_max = shared.config.cache_bytes_max.as_usize() / 2 / tenant_count.max(1);
        let known = Arc::new(shared.tries.known_tries(&self.state.tenants));
        let mut tree = tree.clone();
        tree.demand.whole = Some(WholeSums { bytes_max, known });
        Some(Query::new(query.selection.clone(), tree).with_filter(query.filter.clone()))
    }
}
