//! Queries ingesters and store-gateways at one catalog version, and retries at a newer version if data has moved in the meantime
//! (docs/design/catalog.md#each-row-once).

mod copies;
mod outage;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{
    ExecutionLimits, IngesterMembershipSnapshot, QueryIngesterLocator, StoreGatewayApi, StoreGatewayQuery,
};
use flamelake_catalog::{CatalogState, WriteAheadLogRange};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_query_model::merge::ResultSizeLimits;
use flamelake_query_model::query::{PartialAnswer, Query, QueryStats};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Either, select, try_join_all};
use tracing::Instrument as _;

use self::copies::{CopyCache, CopySearch};
use self::outage::PlannedQuery;
use crate::error::QuerierError;
use crate::failover::FailoverDeadline;
use crate::members::{AllIngesters, merge_answers};
use crate::merge::{await_and_charge, gather, merge};
use crate::metrics::Metrics;
use crate::plan::{Catalog, Plan};
use crate::recent_catalog::{BACKGROUND_CATALOG_AGE_MAX, SeenRing};
use crate::request::RequestState;
use crate::request_view::RequestView;
use crate::tenant_label::{CorrectionsByTenant, TenantQuery};

/// The maximum number of times that a query is planned again.
const REPLANS_MAX: usize = 3;
/// The maximum number of tenants of one request that are queried concurrently.
const TENANTS_CONCURRENT_MAX: usize = 32;

/// Why a query is planned again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplanCause {
    /// An ingester has flushed and dropped rows that the plan expected in its memory. A newer catalog version lists the block that holds
    /// them.
    RowsFlushed,
    /// A file of a planned block is missing. The block was merged or deleted, or it is damaged.
    BlockMissing,
    /// Ingesters have joined or left since the plan was made.
    RingChanged,
}

impl ReplanCause {
    /// The label `cause` of `flamelake_querier_replans_total`.
    fn label(self) -> &'static str {
        match self {
            Self::RowsFlushed => "failed_precondition",
            Self::BlockMissing => "not_found",
            Self::RingChanged => "unavailable",
        }
    }
}

/// Distributes queries over ingesters and store-gateways, and merges their answers.
#[derive(Clone)]
pub(crate) struct FanOut {
    pub(crate) catalog: Arc<dyn Catalog>,
    pub(crate) ingesters: Arc<dyn QueryIngesterLocator>,
    pub(crate) gateways: Arc<dyn StoreGatewayApi>,
    /// The value of `querier.partial-results`.
    pub(crate) partial: bool,
    pub(crate) clock: SharedClock,
    /// How long a query waits for an unreachable ingester.
    pub(crate) failover_timeout: Duration,
    pub(crate) seen_ring: Arc<SeenRing>,
    pub(crate) copies: Arc<CopyCache>,
    pub(crate) metrics: Metrics,
}

/// Creates a span for the server's own traces (`flamelake_telemetry::SPAN`).
macro_rules! span {
    ($($parts:tt)*) => { tracing::trace_span!(target: "flamelake::span", $($parts)*) };
}

impl FanOut {
    /// Returns the cached catalog, if a background request may plan with it.
    pub(crate) fn find_recent_catalog(&self, tenant: &TenantId, ring_epoch: u64) -> Option<Arc<CatalogState>> {
        self.catalog
            .recent_state(tenant, self.seen_ring.find_age(ring_epoch, &self.clock).min(BACKGROUND_CATALOG_AGE_MAX))
    }

    /// Runs the query for each tenant and merges the results.
    pub(crate) async fn query(
        &self,
        request: &RequestState,
        query: &Query,
        corrections: &CorrectionsByTenant,
        execution_limits: &ExecutionLimits,
    ) -> Result<PartialAnswer, StatusError> {
        let ExecutionLimits { tenants, memory } = execution_limits;
        let mut parts = Vec::new();
        for batch in tenants.chunks(TENANTS_CONCURRENT_MAX) {
            let queries = batch.iter().filter_map(|tenant| TenantQuery::new(tenant, query, request.shows_tenant));
            let queries: Vec<_> = queries.map(|own| own.correct_own_code(corrections)).collect();
            // The futures of a tenant's query are boxed, because copying them takes a quarter of the time for a small tenant.
            let calls: Vec<_> = queries.iter().map(|own| Box::pin(self.query_labelled(request, own, memory))).collect();
            // Adding a part takes time for the whole result so far, so each batch is merged first.
            parts.push(merge(query, gather(calls, memory).await?, memory).await?);
        }
        let answer = merge(query, parts, memory).instrument(span!("merge", tenants = tenants.len())).await?;
        // Most size limits are checked during the merge. The rest can only be checked on the final result.
        let limits = ResultSizeLimits::for_memory_limit(flamelake_runtime::memory::memory_limit_bytes());
        answer.result.check_size(&limits, true)?;
        self.metrics.samples.inc_by(answer.stats.samples);
        self.metrics.profiles.inc_by(answer.stats.profiles);
        if !answer.stats.excluded.is_empty() {
            self.metrics.partial_answers.inc();
        }
        Ok(answer)
    }

    /// Runs the query of one tenant, adds the label `__tenant_id__` to the answer, and meters the rows that were read.
    async fn query_labelled(
        &self,
        request: &RequestState,
        own: &TenantQuery<'_>,
        memory: &QueryMemoryAccount,
    ) -> Result<PartialAnswer, StatusError> {
        let name_tenant = |error: StatusError| match request.shows_tenant {
            true => StatusError::new(error.code, format!("tenant {}: {}", own.tenant, error.message)),
            false => error,
        };
        let mut answer = self.query_tenant(request, own, memory).await.map_err(name_tenant)?;
        own.add_tenant_label(&mut answer.result);
        if let Some(meter) = &request.meter {
            meter.count_rows(own.tenant, &own.query, &answer.stats);
        }
        Ok(answer)
    }

    /// Runs the query of one tenant, and plans it again if data has moved or the ring has changed in the meantime.
    async fn query_tenant(
        &self,
        request: &RequestState,
        own: &TenantQuery<'_>,
        memory: &QueryMemoryAccount,
    ) -> Result<PartialAnswer, StatusError> {
        let tenant = own.tenant;
        let view = &*request.view;
        // Only the first attempt of a background request may trust a cached catalog.
        let mut may_be_cached = request.is_background;
        let mut replans = 0;
        // The catalog version at which an earlier attempt of this query found a block's file missing. `None` if that has not happened.
        let mut missed = None;
        let until = self.clock.monotonic() + self.failover_timeout;
        loop {
            // Read the list of ingesters before the catalog. An ingester that leaves between the two reads has first written its rows to
            // blocks, so the catalog lists them.
            let IngesterMembershipSnapshot { epoch, members, marking } = self.ingesters.all();
            self.seen_ring.record(epoch, &self.clock);
            let ring = Arc::clone(&self.ingesters);
            let clock = Arc::clone(&self.clock);
            // With partial results, the query does not wait for an unreachable ingester. Another ingester may still answer from its log.
            let until = if self.partial { Duration::ZERO } else { until };
            let failover = Some(FailoverDeadline { ring, epoch, clock, until });
            let ingesters = AllIngesters { members, marking, partial: self.partial, failover };
            // If a block's file was missing and the catalog has not changed since, the block was not merged or deleted. Treat it as
            // damaged.
            let plan = |state: &CatalogState| {
                let plan = Plan::new(tenant, state, &own.query, missed == Some(state.version), memory);
                let plan = if request.is_background { plan.into_background() } else { plan };
                plan.complete(&*self.catalog, own.samples_max).boxed()
            };
            let cached = std::mem::take(&mut may_be_cached).then(|| self.find_recent_catalog(tenant, epoch));
            let (state, answer) = match cached.flatten() {
                Some(state) => (Arc::clone(&state), Box::pin(self.run_plan(view, &ingesters, plan(&state))).await),
                None => {
                    let confirmed = self.query_newest_version(view, tenant, epoch, &ingesters, &plan);
                    let query = PlannedQuery { tenant, ring_epoch: epoch, ingesters: &ingesters, plan: &plan };
                    Box::pin(self.query_despite_outage(confirmed, query)).await?
                }
            };
            let (cause, message) = match answer {
                Ok(answer) if answer.stats.ring_epoch > epoch => {
                    // The answer reports a newer version of the member list, so an ingester may have joined that was not queried. Update
                    // the list and plan again.
                    self.ingesters.catch_up(answer.stats.ring_epoch).await?;
                    (
                        ReplanCause::RingChanged,
                        format!("the set of ingesters changed (ring epoch {epoch} to {})", answer.stats.ring_epoch),
                    )
                }
                Ok(answer) => return Ok(with_lost_rows(answer, &state)),
                Err(error) => match self.replan_cause(&error, epoch) {
                    Some(cause) => (cause, error.message),
                    None => return Err(error),
                },
            };
            view.forget(tenant);
            self.metrics.replans.with_label_values(&[cause.label()]).inc();
            match cause {
                ReplanCause::BlockMissing => missed = Some(state.version),
                // The set of ingesters changes rarely, so planning again for this reason is unlikely to repeat. Until the deadline, such
                // attempts therefore do not count towards `REPLANS_MAX`.
                ReplanCause::RingChanged if self.clock.monotonic() < until => continue,
                ReplanCause::RingChanged | ReplanCause::RowsFlushed => {}
            }
            if replans == REPLANS_MAX {
                let moving =
                    QuerierError::TooManyReplans { tenant: tenant.to_string(), attempts: replans + 1, last: message };
                return Err(StatusError::from_error_with_code(&moving));
            }
            replans += 1;
        }
    }

    /// Returns why the query should be planned again, or `None` if that cannot fix `error`. `epoch` is the version of the cluster's member
    /// list with which the query was planned.
    fn replan_cause(&self, error: &StatusError, epoch: u64) -> Option<ReplanCause> {
        match error.code {
            ErrorCode::FailedPrecondition => Some(ReplanCause::RowsFlushed),
            ErrorCode::NotFound => Some(ReplanCause::BlockMissing),
            // The ingester may have shut down cleanly, because the cluster's member list has changed since the query was planned. Retry
            // with the new list.
            ErrorCode::Unavailable if self.ingesters.all().epoch > epoch => Some(ReplanCause::RingChanged),
            _ => None,
        }
    }

    /// Runs the query on the newest version of the tenant's catalog that its request needs, and returns that version with the result.
    ///
    /// To save time, the query starts on the cached catalog while the newest one is loaded from the bucket. The two are usually the same.
    /// If they differ, the first result is discarded and the query runs again.
    async fn query_newest_version<'a>(
        &self,
        view: &RequestView,
        tenant: &TenantId,
        ring_epoch: u64,
        ingesters: &AllIngesters,
        plan: impl Fn(&CatalogState) -> BoxFuture<'a, Result<Plan, StatusError>>,
    ) -> Result<(Arc<CatalogState>, Result<PartialAnswer, StatusError>), StatusError> {
        let newest = pin!(view.load(&*self.catalog, tenant, ring_epoch).instrument(span!("plan", %tenant)));
        let newest = if let Some(known) = self.catalog.cached_state(tenant) {
            let early = Box::pin(self.run_plan(view, ingesters, plan(&known)));
            let (newest, early) = match select(newest, early).await {
                Either::Left((newest, early)) => (newest?, Either::Left(early)),
                Either::Right((answer, newest)) => (newest.await?, Either::Right(answer)),
            };
            // The query has already started on the cached catalog. Its answer is valid only if the catalog has not changed, in which case
            // loading returns the same `Arc`.
            if Arc::ptr_eq(&newest, &known) {
                let answer = match early {
                    Either::Left(early) => early.await,
                    Either::Right(answer) => answer,
                };
                return Ok((newest, answer));
            }
            newest
        } else {
            newest.await?
        };
        let answer = Box::pin(self.run_plan(view, ingesters, plan(&newest))).await;
        Ok((newest, answer))
    }

    /// Queries ingesters and store-gateways concurrently. The first error cancels the remaining calls.
    async fn run_plan(
        &self,
        view: &RequestView,
        ingesters: &AllIngesters,
        plan: BoxFuture<'_, Result<Plan, StatusError>>,
    ) -> Result<PartialAnswer, StatusError> {
        let mut plan = plan.await?;
        let mut search = CopySearch::new(self, ingesters, &plan);
        let copies = Box::pin(search.find_in_blocks()).await?;
        let excluded = search.excluded;
        plan.hide_copies(copies);
        let requests = [plan.gateways.take(), plan.narrowed.take(), plan.with_copies.take()].into_iter().flatten();
        let older = try_join_all(requests.map(|request| self.query_gateways(request)).collect::<Vec<_>>());
        let (recent, older) = futures::try_join!(self.query_recent_rows(view, ingesters, &plan), older)?;
        let parts = recent.into_iter().chain(older).map(|(part, _)| part).chain(plan.catalog_answer).collect();
        let mut answer = merge(&plan.ingesters.query, parts, &plan.ingesters.memory).await?;
        answer.stats.merge(QueryStats { excluded, ..QueryStats::default() });
        Ok(answer)
    }

    /// Queries the ingesters, and then the store-gateways for the offered blocks that the ingesters have declined.
    async fn query_recent_rows(
        &self,
        view: &RequestView,
        ingesters: &AllIngesters,
        plan: &Plan,
    ) -> Result<Vec<(PartialAnswer, MemoryReservation)>, StatusError> {
        let call = Box::pin(ingesters.query_each(&plan.ingesters, &plan.marked, view));
        let mut answers = call.instrument(span!("ask ingesters")).await?;
        let mut search = CopySearch::new(self, ingesters, plan);
        Box::pin(search.correct_heads(&mut answers)).await?;
        let call = Box::pin(merge_answers(&plan.ingesters, answers));
        let (mut answer, charge) = await_and_charge(call, &plan.ingesters.memory).await?;
        answer.stats.excluded.extend(search.excluded);
        let answered = std::mem::take(&mut answer.stats.answered_blocks);
        self.metrics.blocks_from_ingesters.inc_by(answered.len() as u64);
        let mut parts = vec![(answer, charge)];
        if let Some(request) = plan.request_declined_blocks(&answered) {
            parts.push(Box::pin(self.query_gateways(request)).await?);
        }
        Ok(parts)
    }

    async fn query_gateways(
        &self,
        request: StoreGatewayQuery,
    ) -> Result<(PartialAnswer, MemoryReservation), StatusError> {
        self.metrics.blocks.inc_by(request.blocks.len() as u64);
        let span = span!("ask store-gateways", blocks = request.blocks.len());
        let memory = request.memory.clone();
        let tenant = request.tenant.to_string();
        let (answer, charge) = await_and_charge(self.gateways.query(request).instrument(span), &memory).await?;
        // Grafana shows no warnings, so an answer without a damaged block would look like the whole total.
        if !self.partial
            && let Some(first) = answer.stats.excluded.first()
        {
            let damaged = QuerierError::Damaged { tenant, blocks: answer.stats.excluded.len(), first: first.clone() };
            return Err(StatusError::from_error_with_code(&damaged));
        }
        Ok((answer, charge))
    }
}

/// Reports lost data in the answer. Each range of write-ahead log segments that the catalog records as lost is added to the answer's list
/// of excluded data.
fn with_lost_rows(mut answer: PartialAnswer, state: &CatalogState) -> PartialAnswer {
    let note = |WriteAheadLogRange { log, from, to, .. }: &WriteAheadLogRange| {
        format!("segments {} to {to} of log {log}: lost", from + 1)
    };
    answer.stats.excluded.extend(state.lost.iter().map(note));
    answer
}

#[cfg(test)]
mod tests;
