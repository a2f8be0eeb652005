//! Runs one request: its wait in the queue, its deadline, and its queries.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{ExecutionLimits, QuerierRequest, QueryDescription, RequestWork};
use flamelake_call_tree::top_k::WholeSums;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::{Kind, PartialAnswer, PartialResult, Query, QueryStats};
use flamelake_runtime::admission::QueueFull;
use tracing::Instrument as _;

use super::{Querier, sums};
use crate::error::QuerierError;
use crate::request::RequestState;
use crate::tracker::{BLOCKED, TrackedQuery};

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
        description: QueryDescription,
        caller: &str,
        concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError> {
        let shared = &*self.querier.shared;
        let tenants = &self.state.tenants;
        let tracked = shared.tracker.begin(&self.state, &description, caller);
        if let Some(blocked) = self.find_blocking_rule(&description) {
            tracked.end(BLOCKED);
            return Err(StatusError::from_error_with_code(&blocked));
        }
        let _removal_watch = shared.tries.watch_for_removal(shared.limits.lives(), tenants);
        let method = description.method;
        let span = tracing::trace_span!(target: "flamelake::span", "query", method, tenants = tenants.len());
        let call = self.run_until_deadline(self.wait_and_run(&tracked, concurrency_max, work)).instrument(span);
        // Dropping the call resets its streams to ingesters and store-gateways, which then stop their parts of the query.
        let result = tokio::select! {
            biased;
            () = tracked.cancelled() => Err(StatusError::from_error_with_code(&QuerierError::Cancelled)),
            result = call => result,
        };
        tracked.end(result.as_ref().map_or_else(|error| error.code.name(), |()| "ok"));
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
        self.count_read(&answer.stats);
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
    /// Returns the error of a client's request that one of its tenants blocks.
    fn find_blocking_rule(&self, description: &QueryDescription) -> Option<QuerierError> {
        if !self.state.is_of_client() {
            return None;
        }
        let selector = description.selector();
        self.state.tenants.iter().find_map(|tenant| {
            let limits = self.querier.shared.limits.for_tenant(tenant);
            let reason = match limits.blocked_queries.find_reason(&selector, description.longest_range())? {
                "" => "ask the operator why",
                reason => reason,
            };
            Some(QuerierError::Blocked { tenant: tenant.to_string(), reason: reason.to_owned() })
        })
    }

    fn count_read(&self, stats: &QueryStats) {
        let mut read = self.state.read.lock();
        read.rows += stats.samples + stats.profiles;
        read.bytes += stats.block_bytes;
    }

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

    async fn wait_and_run(
        &self,
        tracked: &TrackedQuery<'_>,
        concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError> {
        let shared = &*self.querier.shared;
        let RequestState { tenants, meter, .. } = &self.state;
        let queue_key = tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|");
        let refuse = |QueueFull { waiting, waiting_max }| {
            StatusError::from_error_with_code(&QuerierError::TooManyQueries { waiting, waiting_max })
        };
        let _permit = shared.admission.enter(&queue_key, concurrency_max).await.map_err(refuse)?;
        tracked.admit();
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
