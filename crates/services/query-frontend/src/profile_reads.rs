//! Runs the queries of the background task that looks for findings, such as regressions and leaks. These queries have a lower priority than
//! those of clients.

use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{ProfileQueryRunner, QueryDescription, QueryPriority};
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::{ErrorCode, PossiblyIncompleteAnswer, StatusError, TenantId};
use flamelake_query_model::coverage::Coverage;
use flamelake_query_model::query::{PartialResult, Query, Selection};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use futures::future::BoxFuture;

use crate::QueryFrontend;
use crate::batcher::BatcherHandle;
use crate::coverage::CoverageInput;
use crate::request::{BatchOwner, Request};

/// The interval at which a waiting background query checks whether the querier is idle.
const YIELD_PAUSE: Duration = Duration::from_millis(50);
/// A background query waits for the querier to become idle, but for at most this many pauses. Otherwise a busy querier would never check
/// new releases of services for regressions.
const YIELD_PAUSES_MAX: u32 = 10;

#[async_trait]
impl ProfileQueryRunner for QueryFrontend {
    async fn read(
        &self,
        tenant: &TenantId,
        mut query: Query,
        urgency: QueryPriority,
    ) -> Result<PartialResult, StatusError> {
        let request = self.begin_check_request(tenant, urgency);
        self.exclude_sums(&request, &mut query.selection).await?;
        Box::pin(self.run_complete(&request, urgency, self.execute(&request, query))).await
    }

    async fn read_pushes(
        &self,
        tenant: &TenantId,
        mut selection: Selection,
        cell_ms: i64,
        urgency: QueryPriority,
    ) -> Result<(Coverage, SampleLabelNamesByService), StatusError> {
        let request = self.begin_check_request(tenant, urgency);
        self.exclude_sums(&request, &mut selection).await?;
        let input = CoverageInput::per_process(selection, None);
        let mut sample_labels = SampleLabelNamesByService::default();
        let fetch = self.fetch_coverage(&request, &input, cell_ms, &mut sample_labels);
        let mut parts = Box::pin(self.run_complete(&request, urgency, fetch)).await?;
        Ok((parts.pop().unwrap_or_else(|| Coverage::new(cell_ms)), sample_labels))
    }
}

impl QueryFrontend {
    fn begin_check_request(&self, tenant: &TenantId, urgency: QueryPriority) -> Request {
        match urgency {
            QueryPriority::Interactive => self.begin_own_request(tenant),
            QueryPriority::Background => self.begin_background_request(tenant),
        }
    }

    /// Makes a selection skip old data that is stored as one sum per hour. The search for regressions and leaks needs values per process
    /// and per minute, which these sums do not have.
    async fn exclude_sums(&self, request: &Request, selection: &mut Selection) -> Result<(), StatusError> {
        Box::pin(self.hourly_sums(request, selection.range.start().0)).await?.exclude(selection);
        Ok(())
    }

    /// Runs a query, and fails if its answer is incomplete. Missing data would otherwise look like a change in the profiled code.
    pub async fn run_complete<T: Send>(
        &self,
        request: &Request,
        urgency: QueryPriority,
        call: impl Future<Output = Result<T, StatusError>> + Send,
    ) -> Result<T, StatusError> {
        for _ in 0..YIELD_PAUSES_MAX {
            if urgency == QueryPriority::Interactive || self.executor().is_idle() {
                break;
            }
            self.sleep(YIELD_PAUSE).await;
        }
        let PossiblyIncompleteAnswer { value, excluded } =
            self.run(request, QueryDescription::of_method("Findings"), call).await?;
        match excluded.first() {
            None => Ok(value),
            Some(what) => Err(StatusError::new(ErrorCode::DataLoss, format!("some data could not be read: {what}"))),
        }
    }

    /// Runs a query of the detector that has the `batcher`.
    pub(crate) async fn execute_in_batch(
        &self,
        batcher: &BatcherHandle<BatchOwner>,
        request: &Request,
        query: Query,
    ) -> Result<PartialResult, StatusError> {
        // An attempt that was restarted for lack of memory keeps other such attempts waiting, so it must not wait for them.
        if request.memory.should_minimise_memory_use() {
            return self.execute_for_owner(batcher.owner(), query, &request.memory).await;
        }
        batcher.ask(query).await
    }

    /// Runs a query of a batch now. That of a request is like its other queries. That of the check for incidents waits in the tenant's
    /// queue, has a deadline of its own, and fails if its answer is incomplete.
    pub fn execute_for_owner(
        &self,
        owner: &BatchOwner,
        query: Query,
        memory: &QueryMemoryAccount,
    ) -> BoxFuture<'_, Result<PartialResult, StatusError>> {
        let (request, has_left_queue) = match owner {
            BatchOwner::Check(tenant) => (self.begin_background_request(tenant), false),
            BatchOwner::Request(request) => (Request::clone(request), true),
        };
        let request = Request { memory: memory.clone(), ..request };
        Box::pin(async move {
            let execute = self.execute_any_kind(&request, query);
            if has_left_queue {
                return execute.await;
            }
            // An incident must be found within minutes, so the query does not wait for the querier to become idle.
            self.run_complete(&request, QueryPriority::Interactive, execute).await
        })
    }
}
