//! Imitates the routes of the Datadog agent that Datadog's libraries call (docs/agents.md#datadog). Only profiles are stored.

use axum::extract::Request;
use axum::middleware::map_request;
use axum::routing::{MethodRouter, any, get};
use axum::{Json, Router};
use http::Uri;
use serde_json::json;

/// Marks a request whose labels are the tags in its body. It is stored in the request's extensions.
#[derive(Clone, Copy, Debug)]
pub(super) struct TagsInBody;

pub(super) fn routes(ingest: MethodRouter) -> Router {
    let name = async |mut request: Request| {
        *request.uri_mut() = Uri::from_static("/ingest?name=unknown_service&spyName=datadog");
        request.extensions_mut().insert(TagsInBody);
        request
    };
    // Accept and ignore traces and telemetry, because a library logs an error for each batch that is refused.
    let ignore = any(async || Json(json!({"rate_by_service": {}})));
    let endpoints = ["/v0.4/traces", "/v0.5/traces", "/profiling/v1/input", "/debugger/v1/diagnostics"];
    Router::new()
        .route("/profiling/v1/input", ingest.layer(map_request(name)))
        .route("/info", get(async move || Json(json!({"endpoints": endpoints}))))
        .route("/v0.4/traces", ignore.clone())
        .route("/v0.5/traces", ignore.clone())
        .route("/v0.6/stats", ignore.clone())
        .route("/v0.7/config", ignore.clone())
        .route("/debugger/v1/diagnostics", ignore.clone())
        .route("/v1.0/traces", ignore.clone())
        .route("/telemetry/proxy/api/v2/apmtelemetry", ignore)
}
