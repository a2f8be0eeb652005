//! `GET /api/v1/cardinality`: the tenant's active services and series in this process, and its labels by their number of values.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use flamelake_rpc::{HttpError, Tenancy};
use http::HeaderMap;

use crate::Distributor;
use crate::active_series::Cardinality;
use crate::limits::PushLimits;

pub(super) fn route(distributor: Arc<Distributor>, tenancy: Tenancy) -> Router {
    Router::new().route("/api/v1/cardinality", get(show)).with_state((distributor, tenancy))
}

async fn show(
    State((distributor, tenancy)): State<(Arc<Distributor>, Tenancy)>,
    headers: HeaderMap,
) -> Result<Json<Cardinality>, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let tenant = tenants.single()?;
    let limits = PushLimits::from(&*distributor.limits.for_tenant(tenant));
    Ok(Json(distributor.series.cardinality(tenant, limits.series)))
}
