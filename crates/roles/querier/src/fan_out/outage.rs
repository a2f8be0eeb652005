//! Answers a query from the cached catalog while the bucket cannot confirm it, if no newer catalog could give another answer
//! (docs/design/health.md#queries-without-the-bucket).

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::UNCONFIRMED_CATALOG_AGE_MAX;
use flamelake_catalog::CatalogState;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_query_model::query::PartialAnswer;
use flamelake_runtime::health::Severity;
use futures::TryFutureExt as _;
use futures::future::BoxFuture;

use super::FanOut;
use crate::members::AllIngesters;
use crate::plan::Plan;
use crate::request_view::RequestView;

/// How often a query that waits for the bucket checks whether that is sick.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The catalog with which a query was planned, and the query's outcome.
pub(super) type Attempt = (Arc<CatalogState>, Result<PartialAnswer, StatusError>);

/// A query of one tenant, at one version of the member list.
pub(super) struct PlannedQuery<'a, P> {
    pub(super) tenant: &'a TenantId,
    pub(super) ring_epoch: u64,
    pub(super) ingesters: &'a AllIngesters,
    pub(super) plan: P,
}

impl FanOut {
    /// Returns the outcome of `confirmed`, which loads the newest catalog. If the bucket is sick or the load fails, uses the cached one.
    pub(super) async fn query_despite_outage<'a>(
        &self,
        confirmed: impl Future<Output = Result<Attempt, StatusError>>,
        query: PlannedQuery<'_, impl Fn(&CatalogState) -> BoxFuture<'a, Result<Plan, StatusError>>>,
    ) -> Result<Attempt, StatusError> {
        let error = tokio::select! {
            biased;
            outcome = confirmed => match outcome {
                Err(error) if error.code == ErrorCode::Unavailable => error,
                outcome => return outcome,
            },
            outcome = self.query_once_bucket_is_sick(&query) => return outcome,
        };
        Box::pin(self.query_cached_catalog(&query)).await.map_err(|why| explain(&error.message, &why))
    }

    /// Waits for as long as the bucket may still answer.
    async fn query_once_bucket_is_sick<'a>(
        &self,
        query: &PlannedQuery<'_, impl Fn(&CatalogState) -> BoxFuture<'a, Result<Plan, StatusError>>>,
    ) -> Result<Attempt, StatusError> {
        while self.catalog.bucket_sickness().is_none() {
            self.clock.sleep(CHECK_EVERY).await;
        }
        let why = match Box::pin(self.query_cached_catalog(query)).await {
            Ok(attempt) => return Ok(attempt),
            Err(why) => why,
        };
        loop {
            self.clock.sleep(CHECK_EVERY).await;
            if self.catalog.bucket_sickness() == Some(Severity::Failing) {
                return Err(explain("cannot access the catalog in the object store", &why));
            }
        }
    }

    /// The error says why the answer might be wrong.
    async fn query_cached_catalog<'a>(
        &self,
        query: &PlannedQuery<'_, impl Fn(&CatalogState) -> BoxFuture<'a, Result<Plan, StatusError>>>,
    ) -> Result<Attempt, String> {
        const RING_CHANGED: &str = "servers have joined or left since it last read the tenant's list of blocks";
        let PlannedQuery { tenant, ring_epoch, ingesters, plan } = query;
        if self.catalog.recent_state(tenant, UNCONFIRMED_CATALOG_AGE_MAX).is_none() {
            return Err("it has no recent list of the tenant's blocks".to_owned());
        }
        let ring_age = self.seen_ring.find_age(*ring_epoch, &self.clock);
        let state = self.catalog.recent_state(tenant, ring_age).ok_or(RING_CHANGED)?;
        // The view is new, so that no ingester is skipped. Each must say whether profiles were deleted.
        let plan = plan(&state).map_ok(Plan::into_unconfirmed);
        let answer = match self.run_plan(&RequestView::default(), ingesters, Box::pin(plan)).await {
            Ok(answer) => answer,
            Err(error) => match error.code {
                ErrorCode::FailedPrecondition | ErrorCode::NotFound => {
                    return Err("profiles have moved into blocks that it does not know yet".to_owned());
                }
                ErrorCode::Unavailable | ErrorCode::DeadlineExceeded => {
                    return Err(format!(
                        "a part of the range is not there, so try the last minutes ({})",
                        error.message
                    ));
                }
                _ => return Ok((state, Err(error))),
            },
        };
        if answer.stats.ring_epoch > *ring_epoch {
            return Err(RING_CHANGED.to_owned());
        }
        let is_newer_than = |age| self.catalog.recent_state(tenant, age).is_some_and(|now| Arc::ptr_eq(&now, &state));
        if !answer.stats.time_since_delete.is_none_or(is_newer_than) {
            return Err("profiles may have been deleted since it last read the tenant's list of blocks".to_owned());
        }
        self.metrics.answers_without_bucket.inc();
        Ok((state, Ok(answer)))
    }
}

fn explain(failure: &str, why: &str) -> StatusError {
    StatusError::unavailable(format!("{failure}. The server cannot answer from its memory alone, because {why}"))
}
