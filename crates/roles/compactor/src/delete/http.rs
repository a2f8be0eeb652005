//! The JSON API under `/api/v1/delete`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use bytes::Bytes;
use flamelake_block::meta::Ulid;
use flamelake_model::{StatusError, TenantId, TimestampMs};
use flamelake_rpc::{CallerName, HttpError, TenancyMode, large_answers};
use flamelake_wire::deletes::{DeleteProfilesRequestBody, DeleteRequestList, DeleteRequestState};
use http::{HeaderMap, StatusCode};

use super::request::DeleteRequest;
use crate::Compactor;
use crate::error::ProfileDeletionError;

/// Maximum size of a request body.
const BODY_BYTES_MAX: usize = 64 << 10;
/// Maximum number of deletes in a listing.
const LISTED_MAX: usize = 1000;

#[derive(Clone)]
struct Deletes {
    compactor: Arc<Compactor>,
    tenancy: TenancyMode,
}

/// The delete routes, for the public port of a process that runs a compactor.
pub fn delete_api_routes(compactor: Arc<Compactor>, tenancy: TenancyMode) -> Router {
    Router::new()
        .route("/api/v1/delete", post(create).get(list))
        .route("/api/v1/delete/{id}", get(show))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(Deletes { compactor, tenancy })
}

impl Deletes {
    fn tenant(&self, headers: &HeaderMap) -> Result<TenantId, StatusError> {
        Ok(self.tenancy.tenants(headers)?.require_single_tenant("a delete")?.clone())
    }
}

async fn create(
    State(deletes): State<Deletes>,
    caller: Option<Extension<CallerName>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, HttpError> {
    let tenant = deletes.tenant(&headers)?;
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await;
    let body = body.map_err(|_| {
        StatusError::invalid_argument(format!(
            "the request body cannot be read or is larger than {BODY_BYTES_MAX} bytes"
        ))
    })?;
    let by = caller.map(|Extension(CallerName(name))| name).unwrap_or_default();
    let request = DeleteRequest { by, ..parse(&body)? };
    // Spawn the work, so that it continues if the client disconnects.
    let work = async move { deletes.compactor.create_delete_request(&tenant, &request).await };
    let status = tokio::spawn(work).await.map_err(|_| {
        StatusError::internal(
            "the delete request was interrupted; check with GET /api/v1/delete whether it was accepted",
        )
    })?;
    let status = status.map_err(to_client_error)?;
    let code = if status.state == DeleteRequestState::Accepted { StatusCode::ACCEPTED } else { StatusCode::OK };
    Ok((code, Json(status)).into_response())
}

async fn list(State(deletes): State<Deletes>, headers: HeaderMap) -> Result<Response, HttpError> {
    let tenant = deletes.tenant(&headers)?;
    let all = deletes.compactor.list_delete_requests(&tenant, LISTED_MAX).await.map_err(to_client_error)?;
    Ok(large_answers::run_blocking(move || Json(DeleteRequestList { deletes: all }).into_response()).await?)
}

async fn show(
    State(deletes): State<Deletes>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let tenant = deletes.tenant(&headers)?;
    let id = Ulid::from_string(&id).map_err(|_| {
        StatusError::invalid_argument(
            "the id of the delete request is invalid: GET /api/v1/delete lists the existing requests with their ids",
        )
    })?;
    match deletes.compactor.delete_request_status(&tenant, id).await.map_err(to_client_error)? {
        Some(status) => Ok(Json(status).into_response()),
        None => Err(HttpError::new(StatusCode::NOT_FOUND, format!("no delete request with the id {id} exists"))),
    }
}

/// Parses and validates the JSON body of a delete request. It never panics, whatever the input.
pub(super) fn parse(body: &Bytes) -> Result<DeleteRequest, StatusError> {
    let DeleteProfilesRequestBody { selector, profile_type, start, end } = serde_json::from_slice(body).map_err(|error| {
        StatusError::invalid_argument(format!(
            "invalid body of the delete request: {error}: send {{\"selector\": \"{{service_name=\\\"a\\\"}}\", \"profile_type\": …, \"start\": Unix ms, \"end\": Unix ms}}"
        ))
    })?;
    DeleteRequest::parse(&selector, profile_type.as_deref(), start.map(TimestampMs), end.map(TimestampMs))?
        .refuse_sample_ids()
}

fn to_client_error(error: ProfileDeletionError) -> StatusError {
    StatusError::from_error_with_code(&error)
}
