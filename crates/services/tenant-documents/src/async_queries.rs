//! Asynchronous queries: submitting, polling, and what happens when a querier stops or crashes (`docs/async-queries.md`).

mod slots;
mod store;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::querier::v1;
use flamelake_api::roles::StacktraceMerger;
use flamelake_config::{ByteSize, LimitsSource};
use flamelake_model::{ErrorCode, PossiblyIncompleteAnswer, StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::metrics::Metric as _;
use prometheus::{IntCounterVec, Registry};
use prost::Message as _;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use self::slots::{Slot, Slots};
use self::store::{Id, Outcome, Store};

/// How often a running query writes its heartbeat.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);
/// A query with no heartbeat for this long counts as abandoned.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);
/// How long results are kept.
const RETENTION: Duration = Duration::from_secs(30 * 60);
/// How often expired results are deleted.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// How long a shutdown waits for all queries to be marked as stopped.
const MARK_WITHIN: Duration = Duration::from_secs(10);
/// Maximum number of stored queries per tenant.
const STORED_MAX: usize = 1000;

const GONE: &str = "the querier that ran this query is no longer responding: submit the query again";
const STOPPED: &str = "the querier that ran this query was stopped: submit the query again";

/// The dependencies of [`AsyncQueries`].
#[derive(Clone)]
pub struct AsyncQueriesDeps {
    /// Runs the queries.
    pub querier: Arc<dyn StacktraceMerger>,
    /// Stores the results.
    pub bucket: Bucket,
    /// Limits how many queries a tenant may run at a time.
    pub limits: Arc<dyn LimitsSource>,
    /// Maximum size of a stored result (`query-frontend.async-result-bytes-max`).
    pub result_bytes_max: ByteSize,
    /// The source of time and of random ids.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl fmt::Debug for AsyncQueriesDeps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AsyncQueriesDeps").finish_non_exhaustive()
    }
}

/// Wraps a querier to run queries in the background and store their results in the bucket. Cheap to clone.
#[derive(Clone)]
pub struct AsyncQueries {
    shared: Arc<Shared>,
}

struct Shared {
    querier: Arc<dyn StacktraceMerger>,
    store: Store,
    limits: Arc<dyn LimitsSource>,
    result_bytes_max: usize,
    clock: SharedClock,
    /// Counts ended queries by outcome.
    ended: IntCounterVec,
    slots: Slots,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl fmt::Debug for AsyncQueries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AsyncQueries").field("store", &self.shared.store).finish_non_exhaustive()
    }
}

impl AsyncQueries {
    /// Registers the metrics. Call [`run`](Self::run) to delete old results.
    pub fn new(deps: AsyncQueriesDeps) -> Self {
        let AsyncQueriesDeps { querier, bucket, limits, result_bytes_max, clock, registry } = deps;
        let ended = IntCounterVec::named(
            "flamelake_querier_async_queries_total",
            "Asynchronous queries that ended here, by outcome.",
            &["outcome"],
        )
        .exported_to(&registry);
        let shared = Shared {
            querier,
            store: Store::new(bucket, SharedClock::clone(&clock)),
            limits,
            result_bytes_max: result_bytes_max.as_usize(),
            clock,
            ended,
            slots: Slots::default(),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Deletes expired results until `stop` is cancelled. Then cancels this process's queries and marks them as stopped.
    #[boxed]
    pub async fn run(self, stop: CancellationToken) {
        let sweeping = async {
            loop {
                self.sweep().await;
                self.shared.clock.sleep(SWEEP_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = sweeping => {}
        }
        self.shared.stop.cancel();
        self.shared.tasks.close();
        tokio::select! {
            biased;
            () = self.shared.tasks.wait() => {}
            () = self.shared.clock.sleep(MARK_WITHIN) => {
                warn!(running = self.shared.tasks.len(), "this server is shutting down with unfinished asynchronous queries. Clients will see these queries fail after about a minute, and must submit them again");
            }
        }
    }

    async fn submit(
        &self,
        tenant: &TenantId,
        caller: &str,
        request: v1::SelectMergeStacktracesRequest,
    ) -> Result<Id, StatusError> {
        let max = self.shared.limits.for_tenant(tenant).max_async_query_concurrency;
        if max == 0 {
            return Err(StatusError::unimplemented(
                "asynchronous queries are disabled for this tenant (query-frontend.max-async-query-concurrency is 0): send the query without `async`",
            ));
        }
        // First check the limit against the tenant's running queries in this process, which needs no request to the bucket. `admit` then
        // checks it against the queries of all processes.
        let slot = self.shared.slots.acquire(tenant, max).ok_or_else(|| too_many(max))?;
        let id = self.shared.store.begin(tenant).await?;
        if let Err(refused) = self.admit(tenant, max).await {
            self.shared.store.withdraw(tenant, &id).await;
            return Err(refused);
        }
        let task = Task { queries: self.clone(), tenant: tenant.clone(), caller: caller.to_owned(), id, _slot: slot };
        self.shared.tasks.spawn(task.run(request));
        Ok(id)
    }

    /// Checks the tenant's limits across all processes. The new query is already in the bucket, so the counts include it.
    async fn admit(&self, tenant: &TenantId, max: usize) -> Result<(), StatusError> {
        let kept = self.shared.store.list(tenant).await?;
        if kept.len() > STORED_MAX {
            return Err(StatusError::resource_exhausted(format!(
                "the tenant has reached the limit of {STORED_MAX} stored asynchronous queries, each of which is kept for {} minutes: try again later, or without `async`",
                RETENTION.as_secs() / 60
            )));
        }
        let open: Vec<Id> = kept.into_iter().filter(|kept| !kept.has_ended).map(|kept| kept.id).collect();
        let mut running = 0;
        for id in open {
            let heartbeat = self.shared.store.heartbeat(tenant, &id).await?;
            running += usize::from(heartbeat.is_some_and(|at_ms| !self.is_abandoned(at_ms)));
        }
        if running > max { Err(too_many(max)) } else { Ok(()) }
    }

    async fn poll(
        &self,
        tenant: &TenantId,
        id: &str,
    ) -> Result<PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>, StatusError> {
        let missing = || {
            let why = format!(
                "there is no asynchronous query {id:?}; results are kept for {} minutes",
                RETENTION.as_secs() / 60
            );
            StatusError::new(ErrorCode::NotFound, why)
        };
        let id = Id::parse(id).ok_or_else(missing)?;
        let store = &self.shared.store;
        if let Some(ended) = store.outcome(tenant, &id).await? {
            return Ok(outcome_response(&id, ended));
        }
        let beat_at_ms = store.heartbeat(tenant, &id).await?.ok_or_else(missing)?;
        if !self.is_abandoned(beat_at_ms) {
            return Ok(status_response(&id, v1::AsyncQueryStatus::InProgress, String::new()));
        }
        info!(%tenant, %id, "marking an asynchronous query as failed, because its querier stopped sending heartbeats");
        store.end(tenant, &id, Outcome::Failure { error: GONE.to_owned() }).await?;
        // Read the stored outcome instead of returning the failure. The query may have finished and stored its result just before the
        // failure was written.
        Ok(outcome_response(&id, store.outcome(tenant, &id).await?.ok_or_else(missing)?))
    }

    fn is_abandoned(&self, beat_at_ms: i64) -> bool {
        let now_ms = self.shared.clock.unix_nanos() / 1_000_000;
        now_ms.saturating_sub(beat_at_ms) > ABANDONED_AFTER.as_millis() as i64
    }

    async fn sweep(&self) {
        if let Err(error) = self.shared.store.sweep(RETENTION).await {
            info!(%error, "cannot delete expired results of asynchronous queries; will retry later");
        }
    }
}

#[async_trait]
impl StacktraceMerger for AsyncQueries {
    /// A request with `async` submits a query, or polls for its result if it contains an id. All other requests go to the querier.
    async fn merge_stacktraces(
        &self,
        tenants: &[TenantId],
        caller: &str,
        mut request: v1::SelectMergeStacktracesRequest,
    ) -> Result<PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>, StatusError> {
        let wanted = request.r#async.take().filter(|wanted| wanted.r#type == v1::AsyncQueryType::Force as i32);
        let Some(wanted) = wanted else { return self.shared.querier.merge_stacktraces(tenants, caller, request).await };
        let [tenant] = tenants else {
            return Err(StatusError::invalid_argument(format!(
                "an asynchronous query requires exactly one tenant, but the request names {} tenants",
                tenants.len()
            )));
        };
        if !wanted.request_id.is_empty() {
            return self.poll(tenant, &wanted.request_id).await;
        }
        let id = self.submit(tenant, caller, request).await?;
        Ok(status_response(&id, v1::AsyncQueryStatus::InProgress, String::new()))
    }
}

/// A running query.
struct Task {
    queries: AsyncQueries,
    tenant: TenantId,
    caller: String,
    id: Id,
    _slot: Slot,
}

impl Task {
    async fn run(self, request: v1::SelectMergeStacktracesRequest) {
        let Shared { store, stop, ended: count, .. } = &*self.queries.shared;
        let ended = tokio::select! {
            biased;
            () = stop.cancelled() => Outcome::Failure { error: STOPPED.to_owned() },
            ended = self.query(request) => ended,
            () = self.heartbeat() => Outcome::Failure { error: GONE.to_owned() },
        };
        count.with_label_values(&[ended.name()]).inc();
        if let Err(error) = store.end(&self.tenant, &self.id, ended).await {
            warn!(tenant = %self.tenant, id = %self.id, %error, "cannot store the outcome of an asynchronous query; polls will report it as failed");
        }
    }

    async fn query(&self, request: v1::SelectMergeStacktracesRequest) -> Outcome {
        let Shared { querier, result_bytes_max: bytes_max, .. } = &*self.queries.shared;
        let answer = match querier.merge_stacktraces(std::slice::from_ref(&self.tenant), &self.caller, request).await {
            Ok(answer) => answer,
            Err(error) => return Outcome::Failure { error: format!("{}: {error}", error.code) },
        };
        let bytes = answer.value.encoded_len();
        if bytes > *bytes_max {
            let error = format!(
                "resource_exhausted: the result has {bytes} bytes, but the limit is {bytes_max} (query-frontend.async-result-bytes-max): \
                 shorten the range, add matchers or lower max_nodes"
            );
            return Outcome::Failure { error };
        }
        Outcome::Success(Box::new(answer))
    }

    /// Writes heartbeats periodically. Never returns.
    async fn heartbeat(&self) {
        let Shared { store, clock, .. } = &*self.queries.shared;
        loop {
            clock.sleep(HEARTBEAT_EVERY).await;
            if let Err(error) = store.put_heartbeat(&self.tenant, &self.id).await {
                info!(tenant = %self.tenant, id = %self.id, %error, "cannot write the heartbeat of an asynchronous query");
            }
        }
    }
}

fn too_many(max: usize) -> StatusError {
    StatusError::resource_exhausted(format!(
        "the tenant is already running {max} asynchronous queries, which is the limit (query-frontend.max-async-query-concurrency): try again when one has finished"
    ))
}

fn outcome_response(id: &Id, ended: Outcome) -> PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse> {
    match ended {
        Outcome::Failure { error } => status_response(id, v1::AsyncQueryStatus::Failure, error),
        Outcome::Success(answer) => (*answer).map(|response| v1::SelectMergeStacktracesResponse {
            r#async: Some(message(id, v1::AsyncQueryStatus::Success, String::new())),
            ..response
        }),
    }
}

fn status_response(
    id: &Id,
    status: v1::AsyncQueryStatus,
    error: String,
) -> PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse> {
    let r#async = Some(message(id, status, error));
    PossiblyIncompleteAnswer {
        value: v1::SelectMergeStacktracesResponse { r#async, ..Default::default() },
        excluded: Vec::new(),
    }
}

fn message(id: &Id, status: v1::AsyncQueryStatus, error_message: String) -> v1::AsyncQueryResponse {
    v1::AsyncQueryResponse { request_id: id.to_string(), status: status as i32, error_message }
}
