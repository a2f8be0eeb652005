//! The read path. Every query takes the same steps, and each step has its own module:
//!
//! 1. **Check** (`check`): validate the request against the tenant's limits.
//! 2. **Plan** (`plan`): choose the blocks and the recent rows to read, at one version of the catalog.
//! 3. **Fan out** (`fan_out`): query ingesters and store-gateways. Retry at a newer version if data has moved in the meantime.
//! 4. **Merge** (`merge`): combine the partial results exactly, within the size limits.
//! 5. **Truncate** (`render`, `series`, `heatmap`): apply the limit on nodes or series.
//! 6. **Render** (the same modules, and `labels`): build what the client draws, off the async threads.
//!
//! `answers` has one method with these steps for each kind of query. `functions` and `compare` hold the queries that run the steps more
//! than once. This file adds what all queries share: the queue, the timeout and the metrics.

mod top_k;
mod received_tries;
mod stack_filter;
mod exports;
mod answers;
mod sums;

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::meter::UsageMeter;
use flamelake_api::roles::{OwnCodeRuleStore, QueryIngesterLocator, StoreGatewayApi};
use flamelake_catalog::CatalogStore;
use flamelake_config::{Limits, LimitsSource};
pub(crate) use flamelake_model::PossiblyIncompleteAnswer;
use flamelake_model::query::{PartialQuery, ProfileSelectionCriteria};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TenantId, TimeRange, TimestampNs};
use flamelake_runtime::clock::SharedClock;
use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::Registry;
use tracing::Instrument as _;

pub(crate) use self::answers::ResultPayload;
use self::received_tries::ReceivedTries;
use crate::admission::Admission;
use crate::budget::in_budget;
use crate::check::{Checker, Now, check_selected_ids};
use crate::config::QuerierConfig;
use crate::error::QuerierError;
use crate::failover::failover_timeout;
use crate::fan_out::FanOut;
use crate::limits::QueryLimits;
use crate::metering::run_metered;
use crate::metrics::Metrics;
use crate::plan::Catalog;
use crate::range_cut::{self, RangeCut};
use crate::tenant_label::CorrectionsByTenant;

/// The dependencies of a [`Querier`].
#[derive(Clone)]
pub struct QuerierDeps {
    /// The source of recent rows, which are not in blocks yet.
    pub ingesters: Arc<dyn QueryIngesterLocator>,
    /// The source of the rows in committed blocks.
    pub gateways: Arc<dyn StoreGatewayApi>,
    /// Lists each tenant's current blocks, and up to which segment each write-ahead log is stored in them.
    pub catalog: Arc<CatalogStore>,
    /// The limits of each tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// The clock for timeouts, relative times and the look-back limit.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl std::fmt::Debug for QuerierDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QuerierDeps").finish_non_exhaustive()
    }
}

/// The public query API. Cheap to clone.
#[derive(Clone)]
pub struct Querier {
    shared: Arc<Shared>,
    own_code: Option<Arc<dyn OwnCodeRuleStore>>,
}

struct Shared {
    config: QuerierConfig,
    admission: Admission,
    fan_out: FanOut,
    limits: Arc<dyn LimitsSource>,
    clock: SharedClock,
    metrics: Metrics,
    meter: Arc<UsageMeter>,
    tries: ReceivedTries,
}

impl std::fmt::Debug for Querier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Querier").field("config", &self.shared.config).finish_non_exhaustive()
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

impl Querier {
    /// Gives direct access to the ingesters, store-gateways and catalog. It is for cheap checks that should not wait in the query queue.
    pub(crate) fn fan_out(&self) -> &FanOut {
        &self.shared.fan_out
    }

    /// Creates a querier and registers its metrics.
    pub fn new(config: QuerierConfig, deps: QuerierDeps) -> Self {
        let QuerierDeps { ingesters, gateways, catalog, limits, clock, registry } = deps;
        Self::with_catalog(config, ingesters, gateways, catalog, limits, clock, &registry)
    }

    /// Like [`Self::new`], but accepts any [`Catalog`], so that tests can pass a fake.
    pub(crate) fn with_catalog(
        config: QuerierConfig,
        ingesters: Arc<dyn QueryIngesterLocator>,
        gateways: Arc<dyn StoreGatewayApi>,
        catalog: Arc<dyn Catalog>,
        limits: Arc<dyn LimitsSource>,
        clock: SharedClock,
        registry: &Registry,
    ) -> Self {
        let metrics = Metrics::register(registry);
        let admission = Admission::new(config.max_concurrent, config.max_queued);
        let partial = config.partial_results;
        let failover_timeout = failover_timeout(config.timeout);
        let own_clock = Arc::clone(&clock);
        let fan_out = FanOut {
            catalog,
            ingesters,
            gateways,
            partial,
            clock: own_clock,
            failover_timeout,
            metrics: metrics.clone(),
        };
        let tries = ReceivedTries::new(config.cache_bytes_max.as_usize());
        Self {
            shared: Arc::new(Shared {
                meter: Arc::new(UsageMeter::new(limits.lives())),
                config,
                admission,
                fan_out,
                limits,
                clock,
                metrics,
                tries,
            }),
            own_code: None,
        }
    }

    /// Returns the meter that counts the query work of each tenant.
    pub fn usage_meter(&self) -> &Arc<UsageMeter> {
        &self.shared.meter
    }

    /// Drops the cached data of a tenant that was removed.
    pub fn evict_tenant_caches(&self, tenant: &TenantId) {
        self.shared.tries.forget(tenant);
    }

    /// Whether no query is running.
    pub(crate) fn is_idle(&self) -> bool {
        self.shared.admission.is_idle()
    }

    /// Returns all limits of a tenant.
    pub(crate) fn tenant_limits(&self, tenant: &TenantId) -> Arc<Limits> {
        self.shared.limits.for_tenant(tenant)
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
        self.run_boxed(caller, method, Box::pin(call.map_ok(|value| answer = Some(value)))).await?;
        Ok(PossiblyIncompleteAnswer {
            value: answer.expect("a call that succeeds stores its answer"),
            excluded: caller.list_excluded(),
        })
    }

    /// The body of [`Self::run`]. It has no type parameters, so it is compiled once instead of once per kind of query.
    async fn run_boxed(
        &self,
        caller: &Caller,
        method: &'static str,
        call: BoxFuture<'_, Result<(), StatusError>>,
    ) -> Result<(), StatusError> {
        let started = self.shared.clock.monotonic();
        // The wait in the queue is inside this future, so it counts towards the timeout.
        let in_turn = async {
            let _turn = self.shared.admission.enter(&caller.tenants, self.limits(caller).concurrency).await?;
            run_metered(&self.shared.meter, &self.shared.clock, &caller.tenants, method, call).await
        };
        let span = tracing::trace_span!(target: "flamelake::span", "query", method, tenants = caller.tenants.len());
        let result = self.within_timeout(in_turn).instrument(span).await;
        let outcome = result.as_ref().map_or_else(|error| error.code.name(), |_| "ok");
        let took = self.shared.clock.monotonic().saturating_sub(started);
        self.shared.metrics.query_seconds.with_label_values(&[method, outcome]).observe(took.as_secs_f64());
        result
    }

    async fn within_timeout<T>(&self, call: impl Future<Output = Result<T, StatusError>>) -> Result<T, StatusError> {
        let timeout = self.shared.config.timeout;
        if timeout == Duration::ZERO {
            return call.await;
        }
        tokio::select! {
            // If the call and the timer are both ready, the finished answer wins.
            biased;
            result = call => result,
            () = self.shared.clock.sleep(timeout) => Err(StatusError::from_error_with_code(&QuerierError::Timeout { timeout })),
        }
    }

    /// Validates a request by calling `check`. The callback gets the current time, the tenants' limits, and the hours for which only hourly
    /// sums are stored. `start` is the start of the requested range. This is step 1 in the module documentation.
    pub(crate) async fn check<T>(
        &self,
        caller: &Caller,
        start: i64,
        check: impl FnOnce(&Checker<'_>) -> Result<T, StatusError>,
    ) -> Result<T, StatusError> {
        let sums = &Box::pin(self.hourly_sums(caller, start)).await?;
        check(&Checker { limits: &self.limits(caller), now: self.now(), sums })
    }

    /// Plans a query, sends it to ingesters and store-gateways, and merges their answers. These are steps 2 to 4 in the module
    /// documentation. Data that cannot be read is left out of the answer and recorded in `caller`.
    pub(crate) async fn execute<T: ResultPayload>(
        &self,
        caller: &Caller,
        query: PartialQuery,
    ) -> Result<T, StatusError> {
        let corrections = match query.stack_filter() {
            Some(_) => Box::pin(self.prepare_stack_filter(caller, &query)).await?,
            None => CorrectionsByTenant::new(),
        };
        let samples_max = self.limits(caller).samples;
        // This future is large. Boxing it here keeps the futures of all callers small.
        let fan_out = || Box::pin(self.shared.fan_out.query(&caller.tenants, &query, &corrections, samples_max));
        let answer = in_budget(fan_out).await?;
        self.report_sums(caller, &query);
        if answer.stats.profiles == 0 {
            check_selected_ids(&query)?;
        }
        caller.excluded.lock().extend(answer.stats.excluded);
        T::from_result(answer.result).ok_or_else(|| StatusError::from_error_with_code(&QuerierError::Mismatch))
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
        self.shared.config.promql_samples_max
    }

    /// Sleeps on the querier's clock.
    pub(crate) async fn sleep(&self, duration: Duration) {
        self.shared.clock.sleep(duration).await;
    }

    /// Returns the current time, against which requests are validated.
    pub(crate) fn now(&self) -> Now {
        Now(TimestampNs(self.shared.clock.unix_nanos()).to_ms())
    }
}
