//! The routes that transfer the file itself: `POST` and `HEAD /debuginfo.v1alpha1.DebuginfoService/Upload/{gnu_build_id}`.

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use flamelake_model::{ErrorCode, StatusError};
use flamelake_rpc::{HttpError, TenancyMode};
use http::{HeaderMap, StatusCode};

use crate::DebugInfoUploads;

/// The HTTP header that holds a byte offset in the uploaded file, for resuming an upload. It has the same name as in the IETF draft on
/// resumable uploads.
const OFFSET: &str = "upload-offset";

impl DebugInfoUploads {
    /// The routes on the public port.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        let route = post(receive).head(offset);
        Router::new()
            .route("/debuginfo.v1alpha1.DebuginfoService/Upload/{gnu_build_id}", route)
            .with_state((self.clone(), tenancy))
    }
}

async fn receive(
    State((uploads, tenancy)): State<(DebugInfoUploads, TenancyMode)>,
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let offset = match headers.get(OFFSET) {
        None => 0,
        Some(given) => given
            .to_str()
            .ok()
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| StatusError::invalid_argument("the header Upload-Offset must be a number of bytes"))?,
    };
    let announced_bytes = body.size_hint().exact().unwrap_or(0);
    let body = body.into_data_stream();
    let received = uploads.receive(tenants.single_tenant_for_write()?, &id, offset, announced_bytes, body).await;
    received.map(|()| StatusCode::OK).map_err(to_http_error)
}

async fn offset(
    State((uploads, tenancy)): State<(DebugInfoUploads, TenancyMode)>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let bytes = uploads.offset(tenants.single_tenant_for_write()?, &id).await.map_err(to_http_error)?;
    Ok((StatusCode::OK, [(OFFSET, bytes.to_string())]).into_response())
}

fn to_http_error(error: StatusError) -> HttpError {
    let status = match error.code {
        ErrorCode::FailedPrecondition => StatusCode::PRECONDITION_FAILED,
        ErrorCode::OutOfRange => StatusCode::CONFLICT,
        ErrorCode::ResourceExhausted => StatusCode::PAYLOAD_TOO_LARGE,
        _ => return error.into(),
    };
    HttpError { status, error }
}
