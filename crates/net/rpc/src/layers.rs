//! The middleware in front of every handler of a port. From outermost to innermost: the rewriting of OTLP errors, metrics, header checks,
//! panic recovery, authentication, and the queue with its deadline.
//!
//! All of them form a single axum layer, because axum clones and boxes everything below a layer for each request.

use std::collections::HashSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use flamelake_auth::AccessGuard;
use futures::FutureExt as _;
use http::StatusCode;
use tracing::error;

use crate::accept::Capabilities;
use crate::measure::measure;
use crate::metrics::ServerMetrics;
use crate::otlp::OtlpContentType;
use crate::route_limits::RouteLimits;
use crate::service::refuse;
use crate::{AllowedHosts, HttpError, TenancyMode, browser, connect, guard};

/// The settings of one port.
#[derive(Debug)]
pub(crate) struct Layers {
    pub(crate) metrics: ServerMetrics,
    pub(crate) hosts: AllowedHosts,
    pub(crate) guard: Option<AccessGuard>,
    pub(crate) limits: Option<RouteLimits>,
    pub(crate) tenancy: TenancyMode,
    pub(crate) otlp_paths: HashSet<&'static str>,
}

impl Layers {
    pub(crate) async fn handle(State(layers): State<Arc<Self>>, request: Request, next: Next) -> Response {
        let otlp = OtlpContentType::from_request(&request, &layers.otlp_paths);
        let response = measure(&layers.metrics, request, |request| layers.check(request, next)).await;
        match otlp {
            Some(otlp) => otlp.rewrite_error(response).await,
            None => response,
        }
    }

    async fn check(&self, request: Request, next: Next) -> Response {
        if let Some(response) = browser::check_request(&self.hosts, &request) {
            return refuse(request, response).await;
        }
        // Clients may announce optional features (capabilities) in the `Accept` header. Respond with 400 if they cannot be parsed
        // (docs/compatibility/wire.md#headers).
        if let Err(message) = Capabilities::from_headers(request.headers()) {
            return (StatusCode::BAD_REQUEST, message).into_response();
        }
        let within_limits = |request| match &self.limits {
            Some(limits) => limits.run(request, next).left_future(),
            None => next.run(request).right_future(),
        };
        let guarded = match &self.guard {
            Some(guard) => guard::check(guard, self.tenancy, request, within_limits).left_future(),
            None => within_limits(request).right_future(),
        };
        AssertUnwindSafe(guarded).catch_unwind().await.unwrap_or_else(|panic| {
            self.metrics.panics().inc();
            error!(
                panic = connect::panic_text(&*panic),
                "a request handler panicked, which is a bug; please report this"
            );
            HttpError::from(connect::panicked()).into_response()
        })
    }
}
