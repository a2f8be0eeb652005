//! `GET /api/v1/costs`: the cost of each of the tenant's services in this process since its start.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use flamelake_rpc::{HttpError, Tenancy, large_answers};
use http::HeaderMap;
use serde::Serialize;

use crate::Distributor;
use crate::costs::Cost;

#[derive(Serialize)]
struct CostsResponse {
    services: Vec<Cost>,
}

pub(super) fn route(distributor: Arc<Distributor>, tenancy: Tenancy) -> Router {
    Router::new().route("/api/v1/costs", get(list)).with_state((distributor, tenancy))
}

async fn list(
    State((distributor, tenancy)): State<(Arc<Distributor>, Tenancy)>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let tenant = tenancy.tenants(&headers)?.single()?.clone();
    let encode =
        move || Json(CostsResponse { services: distributor.metrics.costs.for_tenant(&tenant) }).into_response();
    Ok(large_answers::run_blocking(encode).await?)
}
