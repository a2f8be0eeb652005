//! `GET /api/v1/discarded`: the tenant's profiles that this process refused recently, with the reasons.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use flamelake_rpc::{HttpError, Tenancy};
use http::HeaderMap;
use serde::Serialize;

use crate::Distributor;
use crate::refusals::{Refusal, Summary};

#[derive(Serialize)]
struct DiscardedResponse {
    discarded: Vec<Refusal>,
    recent: Vec<Summary>,
}

/// The route by itself. The tools of `/mcp` call it to explain why they find no profiles.
pub fn route(distributor: Arc<Distributor>, tenancy: Tenancy) -> Router {
    Router::new().route("/api/v1/discarded", get(list)).with_state((distributor, tenancy))
}

async fn list(
    State((distributor, tenancy)): State<(Arc<Distributor>, Tenancy)>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let discarded = distributor.metrics.refusals.for_tenant(tenants.single()?);
    let recent = distributor.metrics.refusals.summarise(&discarded);
    Ok(Json(DiscardedResponse { discarded, recent }).into_response())
}
