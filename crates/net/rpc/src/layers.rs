//! The middleware in front of every handler of a port. From outermost to innermost: the rewriting of OTLP errors, metrics, header checks,
//! panic recovery, authentication, the limit on busy connections, and the queue with its deadline.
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
use crate::connection_limit::{Requester, Slot};
use crate::measure::measure;
use crate::metrics::ServerMetrics;
use crate::otlp::OtlpContentType;
use crate::route_limits::{RouteKind, RouteLimits};
use crate::{AllowedHosts, HttpError, TenancyMode, browser, connect, guard, health};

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
            return response;
        }
        // Clients may announce optional features (capabilities) in the `Accept` header. Respond with 400 if they cannot be parsed
        // (docs/compatibility/wire.md#headers).
        if let Err(message) = Capabilities::from_headers(request.headers()) {
            return (StatusCode::BAD_REQUEST, message).into_response();
        }
        let within_limits = |request| self.run_within_limits(request, next);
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

    async fn run_within_limits(&self, request: Request, next: Next) -> Response {
        // A call from within the process has no connection.
        if !self.is_instant(&request)
            && let Some(slot) = request.extensions().get::<Arc<Slot>>()
        {
            let requester = request.extensions().get().cloned().unwrap_or(Requester::Client(None));
            if let Err(error) = slot.begin_work(&requester).await {
                return guard::error_response(error, request.method(), request.headers());
            }
        }
        match &self.limits {
            Some(limits) => limits.run(request, next).await,
            None => next.run(request).await,
        }
    }

    /// Whether the answer is ready in memory, as that of a health check is. Such a request does not make its connection busy.
    fn is_instant(&self, request: &Request) -> bool {
        match &self.limits {
            Some(limits) => limits.find_kind(request) == RouteKind::Instant,
            None => [health::CHECK, health::WATCH].contains(&request.uri().path()),
        }
    }
}
