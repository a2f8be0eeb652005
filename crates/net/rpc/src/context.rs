//! The request metadata that an RPC handler receives, and the response headers that it can add.

use http::HeaderMap;
use tokio::time::Instant;

use crate::{RequestTenants, TenantPermit};

/// The metadata of a request.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// The tenants whose data the request is about.
    pub tenants: RequestTenants,
    /// For a push, the further tenants that its labels may choose.
    pub tenant_permit: Option<TenantPermit>,
    /// All request headers.
    pub headers: HeaderMap,
    /// When the client stops waiting, at which point the handler's future is dropped. `None` if there is no deadline.
    pub deadline: Option<Instant>,
    /// Whether the client accepts any UTF-8 in label names (capability `allow-utf8-labelnames`).
    pub utf8_label_names: bool,
    /// Whether the client wants the diagnostics of its query to be kept (`X-Pyroscope-Collect-Diagnostics: true`).
    pub collect_diagnostics: bool,
}

/// A response message with additional headers.
#[derive(Clone, Debug, Default)]
pub struct ResponseWithHeaders<M> {
    /// The response message.
    pub message: M,
    /// Headers that are sent before the message, in every protocol.
    pub headers: HeaderMap,
}

impl<M> From<M> for ResponseWithHeaders<M> {
    fn from(message: M) -> Self {
        Self { message, headers: HeaderMap::new() }
    }
}
