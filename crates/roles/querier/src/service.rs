//! The way out. Every query goes the same way, step by step, each step in a file of its name:
//!
//! 1. **check** (`check`): the request becomes a question that cannot be wrong, within the tenant's limits.
//! 2. **plan** (`plan`): from one version of the catalog, which blocks and which recent rows to ask.
//! 3. **fan out** (`fan_out`): both sides are asked, again on a newer version if data moved meanwhile.
//! 4. **merge** (`merge`): parts to the whole, exact and within bounds.
//! 5. **cut** and 6. **render** (`render`, `series`, `heatmap`, `labels`): what the client draws, off the async threads.
//!
//! `answers` has one method with these steps for each kind of query. `functions` and `compare` hold the queries that run the steps more than
//! once. This file adds what all queries share: the queue, the time limit and the metrics.

mod answers;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{QueryTargets, StoreGatewayApi};
use flamelake_catalog::CatalogStore;
use flamelake_config::{Limits, LimitsSource};
pub(crate) use flamelake_model::Answer;
use flamelake_model::query::PartialQuery;
use flamelake_model::{StatusError, TenantId, TimeRange, TimestampNs};
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;
use tracing::Instrument as _;

use self::answers::Whole;
use crate::admission::Admission;
use crate::budget::in_budget;
use crate::check::{Checker, Now};
use crate::config::QuerierConfig;
use crate::error::QuerierError;
use crate::fan_out::FanOut;
use crate::limits::QueryLimits;
use crate::metrics::Metrics;
use crate::missing::patience_of;
use crate::plan::Catalog;

/// What a querier works with.
#[derive(Clone)]
pub struct QuerierDeps {
    /// The recent side.
    pub ingesters: Arc<dyn QueryTargets>,
    /// The committed side.
    pub gateways: Arc<dyn StoreGatewayApi>,
    /// Which blocks are live.
    pub catalog: Arc<CatalogStore>,
    /// Limits of tenants.
    pub limits: Arc<dyn LimitsSource>,
    /// Time.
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
}

struct Shared {
    config: QuerierConfig,
    admission: Admission,
    fan_out: FanOut,
    limits: Arc<dyn LimitsSource>,
    clock: SharedClock,
    metrics: Metrics,
}

impl std::fmt::Debug for Querier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Querier").field("config", &self.shared.config).finish_non_exhaustive()
    }
}

/// Whose query it is and what the client can take.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) tenants: Vec<TenantId>,
    pub(crate) utf8_label_names: bool,
}

impl Querier {
    /// A querier over both sides. Registers its metrics.
    pub fn new(config: QuerierConfig, deps: QuerierDeps) -> Self {
        let QuerierDeps { ingesters, gateways, catalog, limits, clock, registry } = deps;
        Self::with_catalog(config, ingesters, gateways, catalog, limits, clock, &registry)
    }

    pub(crate) fn with_catalog(
        config: QuerierConfig,
        ingesters: Arc<dyn QueryTargets>,
        gateways: Arc<dyn StoreGatewayApi>,
        catalog: Arc<dyn Catalog>,
        limits: Arc<dyn LimitsSource>,
        clock: SharedClock,
        registry: &Registry,
    ) -> Self {
        let metrics = Metrics::register(registry);
        let admission = Admission::new(config.max_concurrent, config.max_queued);
        let partial = config.partial_results;
        let (patience, own_clock) = (patience_of(config.timeout), Arc::clone(&clock));
        let fan_out =
            FanOut { catalog, ingesters, gateways, partial, clock: own_clock, patience, metrics: metrics.clone() };
        Self { shared: Arc::new(Shared { config, admission, fan_out, limits, clock, metrics }) }
    }

    /// All limits of a tenant.
    pub(crate) fn limits_of(&self, tenant: &TenantId) -> Arc<Limits> {
        self.shared.limits.for_tenant(tenant)
    }

    /// Runs one call in its turn and within `querier.timeout`; dropping the future ends it. Measured by method and outcome.
    pub(crate) async fn run<T>(
        &self,
        caller: &Caller,
        method: &'static str,
        call: impl Future<Output = Result<T, StatusError>>,
    ) -> Result<T, StatusError> {
        let started = self.shared.clock.monotonic();
        let in_turn = async {
            let _turn = self.shared.admission.enter(&caller.tenants, self.limits(caller).concurrency).await?;
            call.await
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
            biased;
            result = call => result,
            () = self.shared.clock.sleep(timeout) => Err(StatusError::from_coded(&QuerierError::Timeout { timeout })),
        }
    }

    /// Step 1: checks a request against the current time and the limits of its tenants.
    pub(crate) fn check<T>(
        &self,
        caller: &Caller,
        check: impl FnOnce(&Checker<'_>) -> Result<T, StatusError>,
    ) -> Result<T, StatusError> {
        check(&Checker { limits: &self.limits(caller), now: self.now() })
    }

    /// Steps 2 to 4: plan, fan out, merge.
    pub(crate) async fn whole<T: Whole>(&self, caller: &Caller, query: PartialQuery) -> Result<Answer<T>, StatusError> {
        // Large: boxed here once and not in each future that asks.
        let answer = in_budget(|| Box::pin(self.shared.fan_out.ask(&caller.tenants, &query))).await?;
        let value = T::of(answer.result).ok_or_else(|| StatusError::from_coded(&QuerierError::Mismatch))?;
        Ok(Answer { value, set_aside: answer.stats.set_aside })
    }

    /// The limits of all tenants of a request together.
    pub(crate) fn limits(&self, caller: &Caller) -> QueryLimits {
        let of = |tenant| QueryLimits::of(&self.shared.limits.for_tenant(tenant));
        caller.tenants.iter().map(of).fold(QueryLimits::none(), QueryLimits::and)
    }

    /// The range of a question about labels; `None` where it lies before the look-back.
    pub(crate) fn checked_range(
        &self,
        caller: &Caller,
        start: i64,
        end: i64,
    ) -> Result<Option<TimeRange>, StatusError> {
        self.check(caller, |checker| checker.range(start, end))
    }

    /// `querier.promql-samples-max`.
    pub(crate) fn promql_samples_max(&self) -> usize {
        self.shared.config.promql_samples_max
    }

    /// By the querier's clock.
    pub(crate) async fn sleep(&self, duration: Duration) {
        self.shared.clock.sleep(duration).await;
    }

    /// The moment that requests are checked at.
    pub(crate) fn now(&self) -> Now {
        Now(TimestampNs(self.shared.clock.unix_nanos()).to_ms())
    }
}

/// The gaps of both, each named once.
pub(crate) fn joined(left: Vec<String>, right: Vec<String>) -> Vec<String> {
    let mut all: Vec<String> = left.into_iter().chain(right).collect();
    all.sort();
    all.dedup();
    all
}
