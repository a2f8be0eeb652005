//! The HTTP routes with which a tenant manages its own receivers.

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::routing::{get, post, put};
use axum::{Extension, Json, Router};
use flamelake_model::{StatusError, TenantId};
use flamelake_rpc::{CallerName, HttpError, TenancyMode};
use flamelake_wire::receivers::{OwnReceiverList, OwnReceiverRequest, ReceiverTest};
use http::HeaderMap;

use crate::service::FindingsService;

const BODY_BYTES_MAX: usize = 16 << 10;

type Routes = State<(FindingsService, TenancyMode)>;
type Answer<T> = Result<Json<T>, HttpError>;

impl FindingsService {
    pub(super) fn receiver_routes(&self, tenancy: TenancyMode) -> Router {
        Router::new()
            .route("/api/v1/findings/receivers", get(list))
            .route("/api/v1/findings/receivers/{name}", put(set).delete(remove))
            .route("/api/v1/findings/receivers/{name}/test", post(test))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .with_state((self.clone(), tenancy))
    }
}

async fn list(State((findings, tenancy)): Routes, headers: HeaderMap) -> Answer<OwnReceiverList> {
    Ok(Json(findings.list_own_receivers(&find_tenant(tenancy, &headers)?).await?))
}

async fn set(
    State((findings, tenancy)): Routes,
    Path(name): Path<String>,
    caller: Option<Extension<CallerName>>,
    headers: HeaderMap,
    body: Bytes,
) -> Answer<OwnReceiverList> {
    let tenant = find_tenant(tenancy, &headers)?;
    let by = caller.map(|Extension(CallerName(name))| name).unwrap_or_default();
    findings.set_own_receiver(&tenant, &name, &parse_request(&body)?, &by).await?;
    Ok(Json(findings.list_own_receivers(&tenant).await?))
}

async fn remove(
    State((findings, tenancy)): Routes,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Answer<OwnReceiverList> {
    let tenant = find_tenant(tenancy, &headers)?;
    findings.remove_own_receiver(&tenant, &name).await?;
    Ok(Json(findings.list_own_receivers(&tenant).await?))
}

async fn test(
    State((findings, tenancy)): Routes,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Answer<ReceiverTest> {
    Ok(Json(Box::pin(findings.test_named_receiver(&find_tenant(tenancy, &headers)?, &name)).await?))
}

fn find_tenant(tenancy: TenancyMode, headers: &HeaderMap) -> Result<TenantId, StatusError> {
    tenancy.tenants(headers)?.require_single_tenant("a request for receivers").cloned()
}

/// The error does not quote the body, which has a secret.
fn parse_request(body: &[u8]) -> Result<OwnReceiverRequest, StatusError> {
    serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body)).map_err(|error| {
        StatusError::invalid_argument(format!(
            "the body must be JSON with the text url, and optionally the text format and the list kinds: see line {}, column {}",
            error.line(),
            error.column()
        ))
    })
}
