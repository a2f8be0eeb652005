//! Builds the router of a port from RPC methods, plain HTTP routes, health checks and reflection, and wraps it in the middleware that all
//! ports use.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Router, middleware};
use flamelake_auth::AccessGuard;
use flamelake_model::StatusError;
use http::StatusCode;
use tonic::server::NamedService;
use tower::util::MapRequest;

use crate::connect::{self, Engine};
use crate::content_type::{ContentType, Protocol};
use crate::health::WATCH;
use crate::layers::Layers;
use crate::metrics::ServerMetrics;
use crate::peer_bodies::ReceivedBody;
use crate::route_limits::RouteLimits;
use crate::service::serve;
use crate::{AllowedHosts, HttpError, RpcRouter, ServerConfig, ServiceHealth, TenancyMode, reflection};

/// Explains to a client why a port does not serve a path. It returns `None` if there is nothing to add to "not found".
#[derive(Clone)]
struct MissingRouteAdvice(Arc<AdviceFn>);

type AdviceFn = dyn Fn(&str) -> Option<String> + Send + Sync;

impl Default for MissingRouteAdvice {
    fn default() -> Self {
        Self(Arc::new(|_| None))
    }
}

impl std::fmt::Debug for MissingRouteAdvice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MissingRouteAdvice")
    }
}

/// A builder for the routes of a port.
#[derive(Debug, Default)]
pub struct RouterBuilder {
    rpc: RpcRouter,
    plain: Router,
    descriptor_sets: Vec<&'static [u8]>,
    guard: Option<AccessGuard>,
    limits: Option<RouteLimits>,
    hosts: AllowedHosts,
    advice: MissingRouteAdvice,
}

impl RouterBuilder {
    /// Creates a builder without routes. Its router answers every request with 404.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds RPC methods.
    pub fn with_rpc_methods(mut self, router: RpcRouter) -> Self {
        self.rpc = self.rpc.merge(router);
        self
    }

    /// Adds plain HTTP routes or tonic services (`Router::route_service`). Overlapping routes panic.
    pub fn with_http_routes(mut self, routes: Router) -> Self {
        self.plain = self.plain.merge(routes);
        self
    }

    /// Adds the methods, routes and reflection descriptors of `other`. The authentication settings (`guard`) and the allowed hosts of
    /// `other` are ignored.
    pub fn merge(self, other: Self) -> Self {
        let mut merged = self.with_rpc_methods(other.rpc).with_http_routes(other.plain);
        merged.descriptor_sets.extend(other.descriptor_sets);
        merged
    }

    /// Adds a tonic service. It speaks only gRPC, so it is meant for the port that other Flamelake processes call.
    pub fn with_grpc_service<S>(self, service: S) -> Self
    where
        S: tower::Service<Request, Error = Infallible> + NamedService + Clone + Send + Sync + 'static,
        S::Response: IntoResponse,
        S::Future: Send + 'static,
    {
        let path = format!("/{}/{{*method}}", S::NAME);
        let service =
            MapRequest::new(service, |request: Request| request.map(|body| Body::new(ReceivedBody::new(body))));
        self.with_http_routes(Router::new().route_service(&path, service))
    }

    /// Adds `grpc.health.v1`.
    pub fn with_health_service(self, health: &ServiceHealth) -> Self {
        let watch = Router::new().route_service(WATCH, health.grpc_service());
        self.with_rpc_methods(health.rpc()).with_http_routes(watch)
    }

    /// Adds gRPC reflection for an encoded file descriptor set. Call it once for each set.
    pub fn with_grpc_reflection(mut self, descriptor_set: &'static [u8]) -> Self {
        self.descriptor_sets.push(descriptor_set);
        self
    }

    /// Makes `guard` check the credentials and permissions of every request. With `None`, every request is admitted.
    pub fn with_auth_guard(mut self, guard: Option<AccessGuard>) -> Self {
        self.guard = guard;
        self
    }

    /// Gives every route a queue and a deadline. The calls between members need none, because they are parts of a push or a query.
    pub fn with_route_limits(mut self, limits: RouteLimits) -> Self {
        self.limits = Some(limits);
        self
    }

    /// Serves only requests whose host name is in `hosts`. An empty list allows every name.
    pub fn with_allowed_hosts(mut self, hosts: AllowedHosts) -> Self {
        self.hosts = hosts;
        self
    }

    /// Sets the message for a path that has no route or handler, such as the name of the role that serves it.
    pub fn with_missing_route_advice(
        mut self,
        advise: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        self.advice = MissingRouteAdvice(Arc::new(advise));
        self
    }

    /// Builds the router. Fails if a descriptor set cannot be parsed.
    pub fn build(self, config: &ServerConfig, tenancy: TenancyMode, metrics: &ServerMetrics) -> Result<Router, String> {
        let otlp_paths = self.rpc.otlp_paths.clone();
        let rpc = rpc_routes(self.rpc.with_advice(&*self.advice.0), config, tenancy, metrics);
        let mut routes = self.plain.merge(rpc);
        if !self.descriptor_sets.is_empty() {
            routes = routes.merge(reflection::routes(&self.descriptor_sets)?);
        }
        let layers = Arc::new(Layers {
            metrics: metrics.clone(),
            hosts: self.hosts,
            guard: self.guard,
            limits: self.limits,
            tenancy,
            otlp_paths,
        });
        let layers = middleware::from_fn_with_state(layers, Layers::handle);
        let advice = self.advice;
        let fallback = move |request: Request| not_found((advice.0)(request.uri().path()), request);
        // `with_state` makes axum apply the layers to the routes once, instead of for each request.
        Ok(routes.fallback(fallback).layer(layers).with_state(()))
    }
}

fn rpc_routes(router: RpcRouter, config: &ServerConfig, tenancy: TenancyMode, metrics: &ServerMetrics) -> Router {
    let otlp = |path: &str| router.otlp_paths.contains(path);
    let paths: Vec<_> = router.routes.iter().map(|(path, route)| (*path, route.idempotent, otlp(path))).collect();
    let engine = Engine::new(router, tenancy, config.body_bytes_max, metrics.clone());
    paths.into_iter().fold(Router::new(), |routes, (path, get, otlp)| {
        let engine = engine.clone();
        routes.route(path, any(move |request: Request<Body>| serve(engine.clone(), get, otlp, request)))
    })
}

/// Answers an unknown path. Connect clients interpret a plain 404 as `unimplemented`, but gRPC clients need a gRPC status.
async fn not_found(advice: Option<String>, request: Request) -> Response {
    let protocol = ContentType::parse(request.headers()).map(|content_type| content_type.protocol);
    let is_grpc = matches!(protocol, Some(Protocol::Grpc | Protocol::GrpcWeb));
    if is_grpc {
        let message = advice.unwrap_or_else(|| {
            let path = request.uri().path();
            format!("unknown method {path}: this server has no such gRPC method. Check its name and the server address")
        });
        return connect::error_response(&StatusError::unimplemented(message), request.headers());
    }
    let Some(advice) = advice else { return (StatusCode::NOT_FOUND, "404 page not found\n").into_response() };
    let error = HttpError { status: StatusCode::NOT_FOUND, error: StatusError::unimplemented(advice) };
    error.into_response()
}
