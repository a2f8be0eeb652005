//! The tools over HTTP.

use std::sync::Arc;

use axum::Router;
use axum::routing::post_service;
use flamelake_runtime::clock::SharedClock;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::{StreamableHttpServerConfig, StreamableHttpService};

use crate::handler::{Door, Handler};
use crate::inside::Inside;

/// Longest message of an assistant.
const BODY_BYTES_MAX: usize = 256 * 1024;

/// `POST /mcp`. `queries` has the routes of the query API without a guard; `has_tls` and `path_prefix` say how the web UI is reached.
pub fn routes(queries: Router, has_tls: bool, path_prefix: &str, clock: SharedClock) -> Router {
    let door = Door::Inside(Arc::new(Inside::new(queries, has_tls, path_prefix)));
    let handler = Handler::new(door, clock);
    // Each request is answered by itself, by any process: there is no session to keep. The port has checked host and origin.
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .with_max_request_body_bytes(BODY_BYTES_MAX)
        .disable_allowed_hosts()
        .disable_allowed_origins();
    let service =
        StreamableHttpService::new(move || Ok(handler.clone()), Arc::new(NeverSessionManager::default()), config);
    Router::new().route("/mcp", post_service(service))
}
