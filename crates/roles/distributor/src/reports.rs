//! Serves `GET /api/v1/discarded`, `/api/v1/costs` and `/api/v1/cardinality`. Each distributor has data only about the pushes that it
//! handled, so the process that serves a request calls all distributors.

use std::sync::Arc;

use async_trait::async_trait;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use flamelake_api::roles::broadcast::{
    ClusterBroadcastHandler, ClusterBroadcastTopic, ClusterBroadcaster, decode_cluster_message_from_json,
    encode_cluster_message_as_json,
};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TenantId};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_rpc::{HttpError, RefusedPushListener, TenancyMode};
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::pushes::{IngestionTotalsByService, RefusalList};
use http::HeaderMap;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Distributor;
use crate::costs::sum_by_service;
use crate::error::DiscardReason;
use crate::limits::PushLimits;
use crate::refusals::{DiscardReport, REFUSALS_MAX, Refusal, summarise};

/// What a process requests from all distributors. It is sent together with a list of tenants.
#[derive(Serialize, Deserialize)]
pub(crate) enum ReportKind {
    Discarded,
    Costs,
    Cardinality,
    Arrivals,
    /// Takes the services that the selector of a delete can match out of the reports.
    Erase {
        selector: String,
    },
}

#[async_trait]
impl ClusterBroadcastHandler for Distributor {
    /// Returns this distributor's part of a report, with one entry for each requested tenant.
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError> {
        let (kind, names): (ReportKind, Vec<String>) = decode_cluster_message_from_json(request)?;
        let tenants = names.iter().flat_map(|name| TenantId::parse(name));
        let sample =
            |tenant: TenantId| self.series.sample(&tenant, PushLimits::from(&*self.limits.for_tenant(&tenant)).series);
        Ok(match kind {
            ReportKind::Discarded => encode_cluster_message_as_json(
                &tenants.map(|tenant| self.metrics.refusals.list_with_tallies(&tenant)).collect::<Vec<_>>(),
            ),
            ReportKind::Costs => encode_cluster_message_as_json(
                &tenants.map(|tenant| self.metrics.costs.for_tenant(&tenant)).collect::<Vec<_>>(),
            ),
            ReportKind::Cardinality => encode_cluster_message_as_json(&tenants.map(sample).collect::<Vec<_>>()),
            ReportKind::Arrivals => {
                encode_cluster_message_as_json(&tenants.map(|tenant| self.list_arrivals(&tenant)).collect::<Vec<_>>())
            }
            ReportKind::Erase { selector } => {
                let selector = Selector::parse(&selector)?;
                for tenant in tenants {
                    self.erase_from_reports(&tenant, &selector);
                }
                encode_cluster_message_as_json(&())
            }
        })
    }
}

impl RefusedPushListener for Distributor {
    /// The body was not read, so the push counts as one profile of an unknown service. It is not among the latest refusals, which the check
    /// for incidents reads. Otherwise a revoked token could hide a tenant's outages.
    fn note_refused_push(&self, tenant: &TenantId, message: &str) {
        let report =
            DiscardReport { reason: DiscardReason::TenantRefused, profiles: 1, bytes: 0, service: "", message };
        self.metrics.refusals.count(tenant, report);
    }
}

#[derive(Clone)]
struct Reports {
    members: Arc<dyn ClusterBroadcaster>,
    tenancy: TenancyMode,
    clock: SharedClock,
}

/// Returns the routes for the reports on discarded profiles, costs and cardinality. The tools of `/mcp` call them too, to explain why they
/// find no profiles.
pub fn routes_for_push_statistics(
    broadcaster: Arc<dyn ClusterBroadcaster>,
    tenancy: TenancyMode,
    clock: SharedClock,
) -> Router {
    Router::new()
        .route("/api/v1/discarded", get(discarded))
        .route("/api/v1/costs", get(costs))
        .route("/api/v1/cardinality", get(cardinality))
        .with_state(Reports { members: broadcaster, tenancy, clock })
}

impl Reports {
    /// Collects a report from all distributors. `join` receives each distributor's answers, one per tenant, and the number of distributors
    /// that did not answer.
    async fn respond<T: DeserializeOwned, R: Serialize>(
        &self,
        kind: ReportKind,
        headers: &HeaderMap,
        join: impl FnOnce(Vec<Vec<T>>, usize) -> R + Send + 'static,
    ) -> Result<Response, HttpError> {
        let names: Vec<_> = self.tenancy.tenants(headers)?.iter().map(TenantId::to_string).collect();
        let answers = self
            .members
            .ask_in_json(ClusterBroadcastTopic::Pushes, encode_cluster_message_as_json(&(kind, names)))
            .await;
        let encode = move || {
            let parts: Vec<_> = answers
                .iter()
                .filter_map(|(_, answer)| decode_cluster_message_from_json(answer.as_ref().ok()?).ok())
                .collect();
            let missing = answers.len() - parts.len();
            Json(join(parts, missing)).into_response()
        };
        Ok(run_blocking(encode).await?)
    }
}

async fn discarded(State(reports): State<Reports>, headers: HeaderMap) -> Result<Response, HttpError> {
    let now_ms = reports.clock.unix_nanos() / 1_000_000;
    let join = move |parts: Vec<Vec<Vec<Refusal>>>, distributors_missing| {
        let mut all = parts.concat().concat();
        all.sort_by_key(|refusal| -refusal.time_ms);
        let recent = summarise(&all, now_ms);
        all.truncate(REFUSALS_MAX);
        RefusalList { discarded: all, recent, distributors_missing }
    };
    reports.respond(ReportKind::Discarded, &headers, join).await
}

async fn costs(State(reports): State<Reports>, headers: HeaderMap) -> Result<Response, HttpError> {
    let join = |parts: Vec<Vec<Vec<_>>>, distributors_missing| IngestionTotalsByService {
        services: sum_by_service(parts.concat().concat()),
        distributors_missing,
    };
    reports.respond(ReportKind::Costs, &headers, join).await
}

async fn cardinality(State(reports): State<Reports>, headers: HeaderMap) -> Result<Response, HttpError> {
    reports.respond(ReportKind::Cardinality, &headers, crate::cardinality::merge_samples).await
}
