//! `GET /api/v1/tenant_limits` tells a tenant its limits.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use flamelake_config::{ConfigSection as _, Limits};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_rpc::HttpError;
use flamelake_wire::admin::TenantLimitValues;

use super::Routes;

pub(super) async fn tenant_limits(State(routes): State<Arc<Routes>>, head: RequestHead) -> Result<Response, HttpError> {
    let tenants = routes.tenancy.tenants(&head.headers)?;
    let limits = routes.api.frontend.tenant_limits(tenants.require_single_tenant("limits")?);
    Ok(Json(format_limits(&limits)).into_response())
}

/// Formats every limit with the key and the syntax that it has under `overrides:`.
fn format_limits(limits: &Limits) -> TenantLimitValues {
    TenantLimitValues(Limits::keys().into_iter().map(|spec| spec.field.to_owned()).zip(limits.texts()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_named_as_in_overrides() {
        let limits = format_limits(&Limits::default()).0;
        assert_eq!(limits["ingestion_rate_mb"], "4");
        assert_eq!(limits["max_query_length"], "0");
        assert_eq!(limits["retention_period"], "30d");
    }
}
