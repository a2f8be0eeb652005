//! The read path. Every query takes the same steps, and each step has its own module:
//!
//! 1. **Check** (`check`): validate the request against the tenant's limits.
//! 2. **Execute** ([`QueryExecutor`]): the querier plans the query, sends it to ingesters and store-gateways, and merges their results.
//! 3. **Truncate** (`render`, `series`, `heatmap`): apply the limit on nodes or series.
//! 4. **Render** (the same modules, and `labels`): build what the client draws, off the async threads.
//!
//! `answers` has one method with these steps for each kind of query. `functions` and `compare` hold the queries that run the steps more
//! than once. This file has what all of them share.

mod top_k;
mod exports;
mod answers;

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::QueryExecutor;
use flamelake_config::{Limits, LimitsSource};
pub(crate) use flamelake_model::PossiblyIncompleteAnswer;
use flamelake_model::query::{PartialQuery, PartialResult, ProfileSelectionCriteria};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TenantId, TenantLife, TimeRange, TimestampNs};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use futures::TryFutureExt as _;
use parking_lot::Mutex;
use prometheus::Registry;

pub(crate) use self::answers::ResultPayload;
use crate::budget::in_budget;
use crate::check::{Checker, Now, check_selected_ids};
use crate::error::QueryApiError;
use crate::hourly_sums::HourlySums;
use crate::limits::QueryLimits;
use crate::metrics::Metrics;
use crate::range_cut::{self, RangeCut};

/// The dependencies of a [`QueryApi`].
pub struct QueryApiDeps {
    /// Runs the validated queries.
    pub executor: Arc<dyn QueryExecutor>,
    /// The limits of each tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// The value of `querier.promql-samples-max`.
    pub promql_samples_max: usize,
    /// The clock for timeouts, relative times and the look-back limit.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl std::fmt::Debug for QueryApiDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueryApiDeps").finish_non_exhaustive()
    }
}

/// The public query API. Cheap to clone.
#[derive(Clone)]
pub struct QueryApi {
    shared: Arc<Shared>,
}

struct Shared {
    executor: Arc<dyn QueryExecutor>,
    limits: Arc<dyn LimitsSource>,
    promql_samples_max: usize,
    clock: SharedClock,
    metrics: Metrics,
}

impl std::fmt::Debug for QueryApi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueryApi").finish_non_exhaustive()
    }
}

/// The tenants of a request, the capabilities of its client, and the data that its queries had to leave out.
#[derive(Debug)]
pub(crate) struct Caller {
    pub(crate) tenants: Vec<TenantId>,
    pub(crate) utf8_label_names: bool,
    /// Describes the data that was left out, such as damaged blocks. Each query appends its entries, so an entry can occur several times.
    pub(crate) excluded: Mutex<Vec<String>>,
}

impl Caller {
    pub(crate) fn new(tenants: &[TenantId], utf8_label_names: bool) -> Self {
        Self { tenants: tenants.to_vec(), utf8_label_names, excluded: Mutex::default() }
    }

    /// Lists the data that was left out so far, sorted and without duplicates.
    pub(crate) fn list_excluded(&self) -> Vec<String> {
        BTreeSet::from_iter(self.excluded.lock().iter().cloned()).into_iter().collect()
    }
}

impl QueryApi {
    /// Creates the API and registers its metrics.
    pub fn new(deps: QueryApiDeps) -> Self {
        let QueryApiDeps { executor, limits, promql_samples_max, clock, registry } = deps;
        let metrics = Metrics::register(&registry);
        Self { shared: Arc::new(Shared { executor, limits, promql_samples_max, clock, metrics }) }
    }

    /// Gives direct access to the querier. It is for cheap checks that should not wait in the query queue.
    pub(crate) fn executor(&self) -> &dyn QueryExecutor {
        &*self.shared.executor
    }

    /// Returns all limits of a tenant.
    pub(crate) fn tenant_limits(&self, tenant: &TenantId) -> Arc<Limits> {
        self.shared.limits.for_tenant(tenant)
    }

    /// Identifies the tenants of a request, so that a later tenant with the same name is a different one.
    pub(crate) fn list_tenant_lives(&self, caller: &Caller) -> Vec<TenantLife> {
        let lives = self.shared.limits.lives();
        caller.tenants.iter().map(|tenant| lives.current(tenant)).collect()
    }

    /// Queues a call and runs it within `querier.timeout`. Records its duration by method and outcome. Dropping the future cancels the
    /// call.
    pub(crate) async fn run<T: Send>(
        &self,
        caller: &Caller,
        method: &'static str,
        call: impl Future<Output = Result<T, StatusError>> + Send,
    ) -> Result<PossiblyIncompleteAnswer<T>, StatusError> {
        let mut answer = None;
        let work = Box::pin(call.map_ok(|value| answer = Some(value)));
        self.executor().run_in_turn(&caller.tenants, method, self.limits(caller).concurrency, work).await?;
        Ok(PossiblyIncompleteAnswer {
            value: answer.expect("a call that succeeds stores its answer"),
            excluded: caller.list_excluded(),
        })
    }

    /// Validates a request by calling `check`. The callback gets the current time, the tenants' limits, and the hours for which only hourly
    /// sums are stored. `start` is the start of the requested range. This is step 1 in the module documentation.
    pub(crate) async fn check<T>(
        &self,
        caller: &Caller,
        start: i64,
        check: impl FnOnce(&Checker<'_>) -> Result<T, StatusError>,
    ) -> Result<T, StatusError> {
        let sums = &self.hourly_sums(caller, start).await?;
        check(&Checker { limits: &self.limits(caller), now: self.now(), sums })
    }

    /// Returns the hours that are stored as sums, for a range that begins at `start`.
    pub(crate) async fn hourly_sums(&self, caller: &Caller, start: i64) -> Result<HourlySums, StatusError> {
        self.executor().load_hourly_sums(&caller.tenants, start).await.map(HourlySums::new)
    }

    /// Like [`Self::hourly_sums`], but from the cached catalogs. They are up to date after a query, or after that method.
    pub(crate) fn cached_hourly_sums(&self, caller: &Caller) -> HourlySums {
        HourlySums::new(self.executor().cached_hourly_sums(&caller.tenants))
    }

    /// Has the querier run a query. This is step 2 in the module documentation. Data that cannot be read is left out of the answer and
    /// recorded in `caller`.
    pub(crate) async fn execute<T: ResultPayload>(
        &self,
        caller: &Caller,
        query: PartialQuery,
    ) -> Result<T, StatusError> {
        let result = self.execute_any_kind(caller, query).await?;
        T::from_result(result).ok_or_else(|| StatusError::from_error_with_code(&QueryApiError::Mismatch))
    }

    /// The body of [`Self::execute`]. It has no type parameters, so it is compiled once instead of once per kind of result.
    #[boxed]
    async fn execute_any_kind(&self, caller: &Caller, query: PartialQuery) -> Result<PartialResult, StatusError> {
        let samples_max = self.limits(caller).samples;
        let answer = in_budget(|| self.executor().execute(&caller.tenants, &query, samples_max)).await?;
        self.report_sums(caller, &query);
        if answer.stats.profiles == 0 {
            check_selected_ids(&query)?;
        }
        caller.excluded.lock().extend(answer.stats.excluded);
        Ok(answer.result)
    }

    /// Records a notice for the user if part of the query's range is stored as one sum per hour instead of single profiles. Call it after
    /// the query has run. It reads the cached catalogs, which the query has then brought up to date.
    fn report_sums(&self, caller: &Caller, query: &PartialQuery) {
        let group_by = match query {
            PartialQuery::TimeSpan(_) => return,
            PartialQuery::TimeSeries(query) => &query.group_by[..],
            PartialQuery::FunctionSeries(query) => &query.group_by[..],
            PartialQuery::Coverage(query) => &query.group_by[..],
            _ => &[],
        };
        let ProfileSelectionCriteria { range, selector, .. } = query.selection();
        let text = self.cached_hourly_sums(caller).describe(range.start().0, range.end().0, selector, group_by);
        range_cut::record_sums_notice(text.as_deref());
    }

    /// Returns the combined limits of all tenants of a request.
    pub(crate) fn limits(&self, caller: &Caller) -> QueryLimits {
        let of = |tenant| QueryLimits::from_limits(&self.shared.limits.for_tenant(tenant));
        caller.tenants.iter().map(of).fold(QueryLimits::unlimited(), QueryLimits::stricter)
    }

    /// Validates the range of a label query. Returns `None` if it is older than the look-back limit.
    pub(crate) async fn checked_range(
        &self,
        caller: &Caller,
        start: i64,
        end: i64,
    ) -> Result<Option<TimeRange>, StatusError> {
        self.check(caller, start, |checker| checker.range(start, end)).await
    }

    /// Returns a notice for the user if the look-back limit, the retention or hourly sums noticeably change the result for a range. The
    /// notice is also recorded for a response header.
    pub(crate) fn range_cut(
        &self,
        caller: &Caller,
        range: (i64, i64),
        selector: &str,
        group_by: &[String],
    ) -> Option<String> {
        let sums = Some(self.cached_hourly_sums(caller)).filter(|sums| sums.overlap(range.0, range.1));
        let sums = sums
            .and_then(|sums| sums.describe(range.0, range.1, &Selector::parse(selector).unwrap_or_default(), group_by));
        range_cut::record_sums_notice(sums.as_deref());
        let cut = RangeCut::check(range.0, range.1, self.now().0, &self.limits(caller));
        range_cut::join(cut, sums)
    }

    /// Returns the value of `querier.promql-samples-max`.
    pub(crate) fn promql_samples_max(&self) -> usize {
        self.shared.promql_samples_max
    }

    /// Sleeps on the server's clock.
    pub(crate) async fn sleep(&self, duration: Duration) {
        self.shared.clock.sleep(duration).await;
    }

    /// Returns the current time, against which requests are validated.
    pub(crate) fn now(&self) -> Now {
        Now(TimestampNs(self.shared.clock.unix_nanos()).to_ms())
    }
}
