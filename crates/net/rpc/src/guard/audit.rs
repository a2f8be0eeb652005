//! The audit log: one log message for each request that deletes data, writes settings or operates the server, also if it is refused. Pushes
//! are left out, because there are too many and metrics count them.

use std::net::SocketAddr;

use axum::body::Body;
use axum::extract::MatchedPath;
use flamelake_auth::{AccessGuard, AccessRight, RequiredAccess};
use http::{HeaderValue, Method, Request, Response};
use tracing::info;

use crate::CallerAddress;
use crate::measure::outcome;

/// Maximum length of a request path in the audit log. Longer paths are truncated, because a client can send very long ones.
const PATH_CHARS_MAX: usize = 200;

/// The details of one request for the audit log, such as a request that deletes data or changes settings.
#[derive(Debug)]
pub(super) struct Change {
    token: String,
    token_source: &'static str,
    token_id: String,
    caller: Option<SocketAddr>,
    tenants: String,
    method: Method,
    path: String,
    is_admitted: bool,
}

impl Change {
    /// Builds the audit log entry for a request. Returns `None` for requests that are not audited: reads, pushes, and paths without a
    /// route.
    pub(super) fn from_request(
        required: RequiredAccess,
        request: &Request<Body>,
        token: Option<&str>,
        tenants: Option<&HeaderValue>,
    ) -> Option<Self> {
        let changes = (is_for_admins(required)
            || matches!(required, RequiredAccess::Needs(AccessRight::WriteSettings | AccessRight::Delete)))
            && !matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS)
            && !is_reading(request.uri().path());
        changes.then(|| Self::describe(request, token, tenants))?
    }

    /// Builds the audit log entry for a refused request. Returns `None` if the request is not audited: a refused read is audited only if it
    /// requires the permission `admin`. The entry omits the tenant header, because the client could have put a secret access token there by
    /// mistake.
    pub(super) fn from_refused(required: RequiredAccess, request: &Request<Body>, token: Option<&str>) -> Option<Self> {
        let attempt = match is_for_admins(required) {
            true => Self::describe(request, token, None),
            false => Self::from_request(required, request, token, None),
        };
        attempt.map(|attempt| Self { is_admitted: false, ..attempt })
    }

    fn describe(request: &Request<Body>, token: Option<&str>, tenants: Option<&HeaderValue>) -> Option<Self> {
        request.extensions().get::<MatchedPath>().map(|_| Self {
            is_admitted: true,
            token: token.unwrap_or_default().to_owned(),
            token_source: "",
            token_id: String::new(),
            caller: request.extensions().get::<CallerAddress>().map(|caller| caller.address),
            tenants: tenants.and_then(|tenants| tenants.to_str().ok()).unwrap_or_default().to_owned(),
            method: request.method().clone(),
            path: request.uri().path().chars().take(PATH_CHARS_MAX).collect(),
        })
    }

    /// Adds what identifies the token besides its name, which a customer can choose. The request must still have its credentials.
    pub(super) fn with_token_of(self, guard: &AccessGuard, request: &Request<Body>) -> Self {
        let (token_source, token_id) = guard.find_token_source_and_id(request.headers());
        Self { token_source, token_id, ..self }
    }

    /// Logs the request with the status of its response.
    pub(super) fn log(self, response: &Response<Body>) {
        let Self { token, token_source, token_id, caller, tenants, method, path, is_admitted } = self;
        let message = if is_admitted { "a change was requested" } else { "a request was refused" };
        let caller = caller.map(|caller| caller.to_string()).unwrap_or_default();
        let status = outcome(response).as_u16();
        // Log pipelines may select audit lines by this target, so it is fixed instead of derived from the module path.
        info!(target: "flamelake_rpc::auth::audit", audit = "request", token, caller, tenants, %method, path, status, token_source, token_id, "{message}");
    }
}

fn is_for_admins(required: RequiredAccess) -> bool {
    matches!(
        required,
        RequiredAccess::Operator | RequiredAccess::TenantAdmin | RequiredAccess::Needs(AccessRight::Admin)
    )
}

/// Whether `path` is a read-only RPC method, which means that its name starts with `Get`. The HTTP method cannot show this, because reads
/// use POST too.
fn is_reading(path: &str) -> bool {
    path.rsplit_once('/').is_some_and(|(service, method)| service.contains('.') && method.starts_with("Get"))
}
