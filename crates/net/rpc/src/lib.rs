//! The server's ports: Connect, gRPC, gRPC-Web and plain HTTP on one socket, with TLS, deadlines, limits and error mapping.
//!
//! This crate does not depend on specific RPC messages or server components: its users supply the handlers and paths. Only [`code`] decides
//! how an error appears on the wire.

pub mod code;
mod accept;
mod host;
mod caller;
mod query_caller;
mod context;
mod request_memory;
pub mod metered;
mod unpack;
mod codec;
mod rpc_error;
mod router;
mod content_type;
pub mod content_encoding;
mod connect;
mod service;
mod otlp;
mod small_gzip;
pub mod large_answers;
mod http_error;
mod health;
mod reflection;
mod config;
mod metrics;
mod layers;
mod measure;
mod guard;
mod route_limits;
mod browser;
mod app;
mod bounded_body;
mod large_bodies;
mod connection_limit;
mod request_path;
pub mod tls;
mod server;
pub mod peer;
mod peer_bodies;

pub use app::RouterBuilder;
pub use caller::CallerAddress;
pub use config::ServerConfig;
pub use context::{RequestContext, ResponseWithHeaders};
pub use flamelake_auth::{
    RefusedPushListener, RequestTenants, TENANT_HEADER, TENANT_PATTERN_HEADER, TenancyMode, TenantPermit,
    TenantRemovalDetector,
};
pub use guard::{AdminCaller, CallerName, ManageableTenants};
pub use health::ServiceHealth;
pub use host::AllowedHosts;
pub use http_error::HttpError;
pub use metrics::ServerMetrics;
pub use query_caller::{QUERY_CALLER_HEADER, read_query_caller};
pub use request_memory::{RequestMemoryAccount, RequestMemoryPool};
pub use request_path::PathPrefix;
pub use route_limits::{RouteKind, RouteLimits};
pub use router::{MethodDeclaration, MethodIdempotence, RpcRouter};
pub use rpc_error::RpcError;
pub use server::{Server, ServerError};
pub use unpack::gunzip;
