//! What one port serves: RPC methods, plain HTTP routes, health and reflection, under the layers that all of them share.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use flamelake_auth::Guard;
use flamelake_model::StatusError;
use http::StatusCode;
use tonic::server::NamedService;

use crate::connect::{self, Engine};
use crate::content_type::{ContentType, Protocol};
use crate::health::WATCH;
use crate::layers::Layers;
use crate::metrics::ServerMetrics;
use crate::service::serve;
use crate::{AllowedHosts, Health, RpcRouter, ServerConfig, Tenancy, reflection};

/// Collects what a port serves.
#[derive(Debug, Default)]
pub struct App {
    rpc: RpcRouter,
    plain: Router,
    descriptor_sets: Vec<&'static [u8]>,
    guard: Option<Guard>,
    hosts: AllowedHosts,
}

impl App {
    /// Serves nothing but 404.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds RPC methods.
    pub fn rpc(mut self, router: RpcRouter) -> Self {
        self.rpc = self.rpc.merge(router);
        self
    }

    /// Adds plain HTTP routes or tonic services (`Router::route_service`). Overlapping routes panic.
    pub fn plain(mut self, routes: Router) -> Self {
        self.plain = self.plain.merge(routes);
        self
    }

    /// Adds the methods, routes and descriptors of another one. Its guard and its names are not taken over.
    pub fn merge(self, other: Self) -> Self {
        let mut merged = self.rpc(other.rpc).plain(other.plain);
        merged.descriptor_sets.extend(other.descriptor_sets);
        merged
    }

    /// Adds a tonic service: gRPC only, for ports that Flamelake's own processes speak to.
    pub fn grpc<S>(self, service: S) -> Self
    where
        S: tower::Service<Request, Error = Infallible> + NamedService + Clone + Send + Sync + 'static,
        S::Response: IntoResponse,
        S::Future: Send + 'static,
    {
        let path = format!("/{}/{{*method}}", S::NAME);
        self.plain(Router::new().route_service(&path, service))
    }

    /// Adds `grpc.health.v1`.
    pub fn health(self, health: &Health) -> Self {
        let watch = Router::new().route_service(WATCH, health.grpc_service());
        self.rpc(health.rpc()).plain(watch)
    }

    /// Adds gRPC reflection over an encoded file descriptor set; may be called for several.
    pub fn reflection(mut self, descriptor_set: &'static [u8]) -> Self {
        self.descriptor_sets.push(descriptor_set);
        self
    }

    /// Lets in only those whom the guard knows, whatever the route; without one everybody comes in.
    pub fn guard(mut self, guard: Option<Guard>) -> Self {
        self.guard = guard;
        self
    }

    /// Answers only requests that call the port by one of these names; without any, by every name.
    pub fn allowed_hosts(mut self, hosts: AllowedHosts) -> Self {
        self.hosts = hosts;
        self
    }

    /// The finished routes. The error names a descriptor set that cannot be read.
    pub fn build(self, config: &ServerConfig, tenancy: Tenancy, metrics: &ServerMetrics) -> Result<Router, String> {
        let rpc = rpc_routes(self.rpc, config, tenancy, metrics);
        let mut routes = self.plain.merge(rpc);
        if !self.descriptor_sets.is_empty() {
            routes = routes.merge(reflection::routes(&self.descriptor_sets)?);
        }
        let layers = Arc::new(Layers { metrics: metrics.clone(), hosts: self.hosts, guard: self.guard, tenancy });
        let layers = middleware::from_fn_with_state(layers, Layers::pass);
        // Puts routes and layers together now and not with each request.
        Ok(routes.fallback(not_found).layer(layers).with_state(()))
    }
}

fn rpc_routes(router: RpcRouter, config: &ServerConfig, tenancy: Tenancy, metrics: &ServerMetrics) -> Router {
    let otlp = |path: &str| router.otlp_paths.contains(path);
    let paths: Vec<_> = router.routes.iter().map(|(path, route)| (*path, route.idempotent, otlp(path))).collect();
    let engine = Engine::new(router, tenancy, config.body_bytes_max, metrics.clone());
    paths.into_iter().fold(Router::new(), |routes, (path, get, otlp)| {
        let engine = engine.clone();
        routes.route(path, any(move |request: Request<Body>| serve(engine.clone(), get, otlp, request)))
    })
}

/// Plain text, which Connect clients read as `unimplemented`; gRPC clients are told in their own words.
async fn not_found(request: Request) -> Response {
    match ContentType::parse(request.headers()).map(|content_type| content_type.protocol) {
        Some(Protocol::Grpc | Protocol::GrpcWeb) => {
            let error = StatusError::unimplemented(format!("unknown method {}", request.uri().path()));
            connect::error_response(&error, request.headers())
        }
        Some(Protocol::Connect) | None => (StatusCode::NOT_FOUND, "404 page not found\n").into_response(),
    }
}
