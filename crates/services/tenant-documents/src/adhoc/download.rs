//! Serves uploaded profile files unchanged. Some formats record when each sample was taken, and the web UI reads that timeline from the
//! original file. The merged call tree no longer has it.

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flamelake_rpc::{HttpError, TenancyMode};
use http::{HeaderMap, header};

use super::{AdHocProfiles, WHAT};

impl AdHocProfiles {
    /// The download route on the public port.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        Router::new().route("/api/v1/files/{id}", get(file)).with_state((self.clone(), tenancy))
    }
}

async fn file(
    State((profiles, tenancy)): State<(AdHocProfiles, TenancyMode)>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let tenants = tenancy.tenants(&headers)?;
    let (_, file) = profiles.store.get(tenants.require_single_tenant(WHAT)?, &id).await?;
    // An uploaded file can contain anything, so a browser must never render it as a page of this server.
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, file).into_response())
}
