//! Serves the tools over HTTP.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::routing::post_service;
use flamelake_runtime::clock::SharedClock;
use http::StatusCode;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::{StreamableHttpServerConfig, StreamableHttpService};

use crate::blocking::poll_blocking;
use crate::handler::{Backend, Handler};
use crate::local::LocalRoutes;

/// Maximum size of a message from an assistant.
const BODY_BYTES_MAX: usize = 256 * 1024;

/// Builds the route `POST /mcp`. `query_routes` holds the routes of the query API without authentication. `has_tls` and `path_prefix` are
/// needed for links to the web UI.
pub fn build_mcp_routes(query_routes: Router, has_tls: bool, path_prefix: &str, clock: SharedClock) -> Router {
    let backend = Backend::Local(Arc::new(LocalRoutes::new(query_routes, has_tls, path_prefix)));
    let handler = Handler::new(backend, clock);
    // There are no sessions, so any process can handle any request. The HTTP server has already checked the `Host` and
    // `Origin` headers.
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .with_max_request_body_bytes(BODY_BYTES_MAX)
        .disable_allowed_hosts()
        .disable_allowed_origins();
    let service =
        StreamableHttpService::new(move || Ok(handler.clone()), Arc::new(NeverSessionManager::default()), config);
    Router::new().route("/mcp", post_service(service).layer(from_fn(leave_async_threads)))
}

/// Moves the decoding of the request and the encoding of the response to blocking threads.
async fn leave_async_threads(request: Request, next: Next) -> Result<Response, StatusCode> {
    poll_blocking(next.run(request)).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
}
