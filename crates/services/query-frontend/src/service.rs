//! The steps that every query shares:
//!
//! 1. **Check** (`check`): validate the request against the tenant's limits.
//! 2. **Execute** ([`QueryExecutor`]): the querier plans the query, sends it to ingesters and store-gateways, and merges their results.
//!
//! The API that has asked then truncates the result and renders it, off the async threads.

mod top_k;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{Budget, ExecutionLimits, QueryDescription, QueryExecutor, RequestOrigin};
use flamelake_config::{Limits, LimitsSource};
use flamelake_model::selector::Selector;
use flamelake_model::{PossiblyIncompleteAnswer, StatusError, TenantId, TenantLife, TimeRange, TimestampNs};
use flamelake_query_model::query::{PartialResult, Query, Reads, Selection};
use flamelake_rpc::{RequestTenants, read_query_caller};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use futures::TryFutureExt as _;
use http::HeaderMap;
use prometheus::Registry;

pub use self::top_k::WeightedSelections;
use crate::check::{Checker, Now, check_selected_ids};
use crate::error::QueryApiError;
use crate::hourly_sums::HourlySums;
use crate::limits::{QueryLimits, TenantLimits};
use crate::metrics::Metrics;
use crate::notices::Notices;
use crate::range_clamp;
use crate::request::Request;

/// The dependencies of a [`QueryFrontend`].
pub struct QueryFrontendDeps {
    /// Runs the validated queries.
    pub executor: Arc<dyn QueryExecutor>,
    /// The limits of each tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// The clock for timeouts, relative times and the look-back limit.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
    /// The cores and the memory that the roles of this process share.
    pub budget: Budget,
}

impl std::fmt::Debug for QueryFrontendDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueryFrontendDeps").finish_non_exhaustive()
    }
}

/// Validates requests and has the querier run their queries. Cheap to clone.
#[derive(Clone)]
pub struct QueryFrontend {
    shared: Arc<Shared>,
}

struct Shared {
    executor: Arc<dyn QueryExecutor>,
    limits: Arc<dyn LimitsSource>,
    clock: SharedClock,
    metrics: Metrics,
    budget: Budget,
}

impl std::fmt::Debug for QueryFrontend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueryFrontend").finish_non_exhaustive()
    }
}

impl QueryFrontend {
    /// Creates the frontend and registers its metrics.
    pub fn new(deps: QueryFrontendDeps) -> Self {
        let QueryFrontendDeps { executor, limits, clock, registry, budget } = deps;
        let metrics = Metrics::register(&registry);
        Self { shared: Arc::new(Shared { executor, limits, clock, metrics, budget }) }
    }

    /// Begins the request of a client.
    pub fn begin_request(&self, tenants: &[TenantId], utf8_label_names: bool, notices: Notices) -> Request {
        Request { utf8_label_names, notices, ..self.begin(tenants, RequestOrigin::Client) }
    }

    /// Like [`Self::begin_request`], for a response that can name the tenant of each result. The `headers` name the caller.
    pub fn begin_labelled_request(
        &self,
        tenants: &RequestTenants,
        headers: &HeaderMap,
        utf8_label_names: bool,
        notices: Notices,
    ) -> Request {
        let request = self.begin_request(tenants.as_slice(), utf8_label_names, notices);
        Request { caller: read_query_caller(headers).into(), ..request }.showing_tenant(tenants.may_be_several())
    }

    /// Begins a request of the server itself, which does not count towards the tenant's usage.
    pub fn begin_own_request(&self, tenant: &TenantId) -> Request {
        self.begin(std::slice::from_ref(tenant), RequestOrigin::Server)
    }

    /// Like [`Self::begin_own_request`], for the periodic checks for findings.
    pub fn begin_background_request(&self, tenant: &TenantId) -> Request {
        self.begin(std::slice::from_ref(tenant), RequestOrigin::Background)
    }

    fn begin(&self, tenants: &[TenantId], origin: RequestOrigin) -> Request {
        let read_limits = |tenant: &TenantId| TenantLimits {
            tenant: tenant.clone(),
            limits: QueryLimits::from_limits(&self.tenant_limits(tenant)),
        };
        Request {
            tenants: tenants.into(),
            caller: Arc::default(),
            limits: Arc::new(tenants.iter().map(read_limits).collect()),
            shows_tenant: tenants.len() > 1,
            began: self.now(),
            utf8_label_names: true,
            notices: Notices::default(),
            querier: self.executor().begin_request(tenants, origin),
            memory: QueryMemoryAccount::default(),
            batcher: None,
            senders: None,
        }
    }

    /// Runs a part of a request within the memory budget. `attempt` gets the request with an account for its memory. It is called again
    /// if it had to release that memory for other queries.
    pub async fn in_budget<T, F: Future<Output = Result<T, StatusError>>>(
        &self,
        request: &Request,
        attempt: impl Fn(Request) -> F,
    ) -> Result<T, StatusError> {
        self.shared.budget.run_query(&request.memory, |memory| attempt(Request { memory, ..request.clone() })).await
    }

    /// Gives direct access to the querier. It is for cheap checks that should not wait in the query queue.
    pub(crate) fn executor(&self) -> &dyn QueryExecutor {
        &*self.shared.executor
    }

    /// Returns all limits of a tenant.
    pub fn tenant_limits(&self, tenant: &TenantId) -> Arc<Limits> {
        self.shared.limits.for_tenant(tenant)
    }

    /// Identifies the tenants of a request, so that a later tenant with the same name is a different one.
    pub fn list_tenant_lives(&self, request: &Request) -> Vec<TenantLife> {
        let lives = self.shared.limits.lives();
        request.tenants.iter().map(|tenant| lives.current(tenant)).collect()
    }

    /// Queues a call and runs it within `querier.timeout`. The querier counts and logs it by its `description`, and may
    /// block it. Dropping the future cancels the call.
    pub async fn run<T: Send>(
        &self,
        request: &Request,
        description: QueryDescription,
        call: impl Future<Output = Result<T, StatusError>> + Send,
    ) -> Result<PossiblyIncompleteAnswer<T>, StatusError> {
        let mut answer = None;
        let work = Box::pin(call.map_ok(|value| answer = Some(value)));
        request.querier.run_when_admitted(description, &request.caller, self.limits(request).concurrency, work).await?;
        Ok(PossiblyIncompleteAnswer {
            value: answer.expect("a call that succeeds stores its answer"),
            excluded: request.list_excluded(),
        })
    }

    /// Validates a request by calling `check`. The callback gets the current time, the tenants' limits, and the hours for which only hourly
    /// sums are stored. `start` is the start of the requested range. This is step 1 in the module documentation.
    pub async fn check<T>(
        &self,
        request: &Request,
        start: i64,
        check: impl FnOnce(&Checker<'_>) -> Result<T, StatusError>,
    ) -> Result<T, StatusError> {
        let sums = &self.hourly_sums(request, start).await?;
        check(&Checker {
            limits: &request.limits.widest,
            tenants: request.shown_tenants(),
            now: self.now(),
            sums,
            notices: &request.notices,
        })
    }

    /// Returns the hours that are stored as sums, for a range that begins at `start`.
    pub async fn hourly_sums(&self, request: &Request, start: i64) -> Result<HourlySums, StatusError> {
        request.querier.load_hourly_sums(start).await.map(HourlySums::new)
    }

    /// Like [`Self::hourly_sums`], but from the cached catalogs. They are up to date after a query, or after that method.
    pub fn cached_hourly_sums(&self, request: &Request) -> HourlySums {
        HourlySums::new(request.querier.cached_hourly_sums())
    }

    /// Has the querier run a query. This is step 2 in the module documentation. Data that cannot be read is left out of the answer and
    /// recorded in `request`.
    pub async fn execute<T: TryFrom<PartialResult>>(&self, request: &Request, query: Query) -> Result<T, StatusError> {
        let result = self.execute_any_kind(request, query).await?;
        T::try_from(result).map_err(|_| StatusError::from_error_with_code(&QueryApiError::Mismatch))
    }

    /// The body of [`Self::execute`]. It has no type parameters, so it is compiled once instead of once per kind of result.
    #[boxed]
    pub(crate) async fn execute_any_kind(&self, request: &Request, query: Query) -> Result<PartialResult, StatusError> {
        if let Some(batcher) = &request.batcher {
            return Box::pin(self.execute_in_batch(batcher, request, query)).await;
        }
        let tenants = request.list_read_limits(&query.selection.selector);
        let attempt = async |memory| {
            request.querier.execute(&query, &ExecutionLimits { tenants: Arc::clone(&tenants), memory }).await
        };
        let answer = self.shared.budget.run_query(&request.memory, attempt).await?;
        self.report_sums(request, &query);
        if answer.stats.profiles == 0 {
            check_selected_ids(&query)?;
        }
        request.notices.record_excluded(answer.stats.excluded);
        Ok(answer.result)
    }

    /// Records a notice for the user if part of the query's range is stored as one sum per hour instead of single profiles. Call it after
    /// the query has run. It reads the cached catalogs, which the query has then brought up to date.
    fn report_sums(&self, request: &Request, query: &Query) {
        if matches!(query.reads(), Reads::Metadata) {
            return;
        }
        let group_by = query.kind.group_by();
        let Selection { range, selector, .. } = &query.selection;
        let text = self.cached_hourly_sums(&request.narrow(selector)).describe(
            range.start().0,
            range.end().0,
            selector,
            group_by,
        );
        request.notices.record_hourly_sums(text.as_deref());
    }

    /// Returns the widest limits of the tenants of a request. A query that keeps to them is cut further for each tenant when it runs.
    pub fn limits(&self, request: &Request) -> QueryLimits {
        request.limits.widest.clone()
    }

    /// Validates the range of a label query. Returns `None` if it is older than the look-back limit.
    pub async fn checked_range(
        &self,
        request: &Request,
        start: i64,
        end: i64,
    ) -> Result<Option<TimeRange>, StatusError> {
        self.check(request, start, |checker| checker.range(start, end)).await
    }

    /// Returns a notice for the user if the look-back limit, the retention or hourly sums noticeably change the result for a range. The
    /// notice is also recorded for a response header.
    pub fn range_clamp(
        &self,
        request: &Request,
        range: (i64, i64),
        selector: &str,
        group_by: &[String],
    ) -> Option<String> {
        let request = &request.narrow_to_all(&[selector]);
        let sums = Some(self.cached_hourly_sums(request)).filter(|sums| sums.overlap(range.0, range.1));
        let sums = sums
            .and_then(|sums| sums.describe(range.0, range.1, &Selector::parse(selector).unwrap_or_default(), group_by));
        request.notices.record_hourly_sums(sums.as_deref());
        let cut = request.find_cut(range.0, range.1);
        request.notices.record_cut(cut.clone());
        range_clamp::join(cut, sums)
    }

    /// Counts a result with a limit on nodes that had to be cut from a whole tree.
    pub fn count_whole_tree(&self) {
        self.shared.metrics.whole_trees.inc();
    }

    /// Sleeps on the server's clock.
    pub async fn sleep(&self, duration: Duration) {
        self.shared.clock.sleep(duration).await;
    }

    /// Returns the current time, against which requests are validated.
    pub fn now(&self) -> Now {
        Now(TimestampNs(self.shared.clock.unix_nanos()).to_ms())
    }
}
