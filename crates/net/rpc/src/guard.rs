//! The layer that applies an [`AccessGuard`] to every request of a port (`docs/security.md`).
//!
//! It is in front of all routes, so that no protocol or handler can skip it. An admitted request carries a tenant header that its token
//! allows. Its `Authorization` header and session cookie are removed, so that later code cannot log them.

mod audit;

use std::net::IpAddr;
use std::pin::pin;

use axum::body::Body;
use axum::extract::MatchedPath;
use axum::response::IntoResponse as _;
use flamelake_auth::{
    AccessGuard, AccessRight, AuthorisedAccess, RequestTransportInfo, RequiredAccess, TENANT_HEADER,
    TENANT_PATTERN_HEADER, TenancyMode, TenantRemovalDetector, normalise_datadog_auth_headers,
};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};

use crate::caller::LoopbackConnection;
use crate::connection_limit::Requester;
use crate::content_type::{ContentType, Protocol};
use crate::query_caller::{QUERY_CALLER_HEADER, write_query_caller};
use crate::{CallerAddress, HttpError, connect};

/// Gives the authentication code the facts that it needs about a request: whether it has a route, and where it comes from. They are read
/// from the request's extensions.
struct RoutedRequest<'a>(&'a Request<Body>);

impl RequestTransportInfo for RoutedRequest<'_> {
    fn is_routed(&self) -> bool {
        self.0.extensions().get::<MatchedPath>().is_some()
    }

    fn check_local(&self) -> Result<(), &'static str> {
        CallerAddress::check_local(self.0).map_err(|not| not.reason())
    }

    /// Returns the client's address as text. It always includes the connection's IP address, because any client can forge
    /// `X-Forwarded-For`.
    fn address(&self) -> String {
        let own = self
            .0
            .extensions()
            .get::<CallerAddress>()
            .map(|caller| caller.address.ip().to_string())
            .unwrap_or_default();
        let forwarded = self
            .0
            .headers()
            .get("x-forwarded-for")
            .and_then(|list| list.to_str().ok()?.split(',').next()?.trim().parse::<IpAddr>().ok());
        forwarded.map(|client| format!("{client} via {own}")).unwrap_or(own)
    }
}

/// The name and address of a caller of the admin API, for audit records. It is stored in the request's extensions.
#[derive(Clone, Debug)]
pub struct AdminCaller(pub String);

/// The name of the person or the token that changes a tenant's settings or deletes its data, if it has one. It is stored in the request's extensions.
#[derive(Clone, Debug)]
pub struct CallerName(pub String);

/// The tenants whose access tokens the caller may manage. The value is stored in the request's extensions.
#[derive(Clone, Debug)]
pub enum ManageableTenants {
    /// The caller is an operator, who is not restricted.
    All,
    /// The caller may manage only the tokens of these tenants.
    Only(Vec<TenantId>),
}

/// Checks the credentials and permissions of a request, and refuses it if they are insufficient. Otherwise passes it to `next`, with the
/// tenant header that `guard` chose.
pub(crate) async fn check<F: Future<Output = Response<Body>>>(
    guard: &AccessGuard,
    tenancy: TenancyMode,
    mut request: Request<Body>,
    next: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    if request.uri().path() == "/profiling/v1/input" {
        normalise_datadog_auth_headers(request.headers_mut(), tenancy);
    }
    // Operators see the names of all tenants in the metrics.
    if guard.depends_on_local_user(request.uri().path(), request.uri().path() == "/metrics") {
        LoopbackConnection::identify_user(request.extensions_mut()).await;
    }
    let mut admission = guard.admit(tenancy, &request, &RoutedRequest(&request));
    let has_valid_credentials = admission.is_ok();
    if let Ok(access) = &mut admission
        && let Err(error) = guard.resolve_tenants(access).await
    {
        admission = Err(error);
    }
    let AuthorisedAccess {
        access,
        tenants,
        caller_name,
        visible_tenants,
        own_tenants,
        lives,
        tenant_permit,
        pattern,
        missing_tenant_error,
        ..
    } = match admission {
        Ok(admission) => admission,
        Err(error) => {
            let mut response = error_response(error, request.method(), request.headers());
            if has_valid_credentials {
                remove_challenge(&mut response);
            } else if guard.is_single_sign_on_enabled() {
                offer_sign_on(&mut response);
            }
            let (access, name) = guard.required_access_and_token_name(&request);
            if let Some(attempt) = audit::Change::from_refused(access, &request, name.as_deref()) {
                attempt.with_token_of(guard, &request).log(&response);
            }
            return response;
        }
    };
    request.extensions_mut().insert(visible_tenants);
    if let Some(permit) = tenant_permit {
        request.extensions_mut().insert(permit);
    }
    request.extensions_mut().insert(match access {
        RequiredAccess::Operator | RequiredAccess::Needs(AccessRight::Admin) => Requester::Operator,
        // The tenant header of an open path is not checked.
        RequiredAccess::Open => Requester::Client(None),
        _ => Requester::Client(tenants.clone().filter(|_| tenancy == TenancyMode::Multi)),
    });
    if matches!(access, RequiredAccess::Operator | RequiredAccess::TenantAdmin) {
        let name = caller_name.as_deref().filter(|name| !name.is_empty()).unwrap_or("an operator");
        // Any client can forge `X-Forwarded-For`, so a record has only the address of the connection.
        let address = request.extensions().get::<CallerAddress>().map(|caller| caller.address.ip().to_string());
        let actor = AdminCaller(format!("{name} at {}", address.unwrap_or_default()));
        request.extensions_mut().insert(actor);
        request.extensions_mut().insert(own_tenants.map_or(ManageableTenants::All, ManageableTenants::Only));
    }
    if let (RequiredAccess::Needs(AccessRight::WriteSettings), Some(name)) = (access, caller_name.as_deref()) {
        request.extensions_mut().insert(CallerName(name.to_owned()));
    }
    request.headers_mut().remove(QUERY_CALLER_HEADER);
    if access == RequiredAccess::Needs(AccessRight::Query) {
        let address = RoutedRequest(&request).address();
        let name = caller_name.as_deref().map(|name| add_token_id(guard, name, request.headers()));
        write_query_caller(request.headers_mut(), name.as_deref(), &address);
    }
    if let (RequiredAccess::Needs(AccessRight::Delete), Some(name)) = (access, caller_name.as_deref()) {
        let name = add_token_id(guard, name, request.headers());
        request.extensions_mut().insert(CallerName(name));
    }
    let change = audit::Change::from_request(access, &request, caller_name.as_deref(), tenants.as_ref());
    let change = change.map(|change| change.with_token_of(guard, &request));
    // Without a tenant, a handler that needs one returns 401. That would suggest a bad token, so the code below replaces the response
    // with one that explains the real cause.
    let replacement = missing_tenant_error.map(|error| (error, request.method().clone(), request.headers().clone()));
    let headers = request.headers_mut();
    headers.remove(TENANT_HEADER);
    headers.extend(tenants.map(|tenants| (TENANT_HEADER, tenants)));
    headers.remove(TENANT_PATTERN_HEADER);
    headers.extend(pattern.map(|pattern| (TENANT_PATTERN_HEADER, pattern)));
    guard.strip_credentials(headers);
    let mut response = run_during(&lives, request, next).await;
    if let Some((error, method, headers)) = replacement
        && is_unauthenticated(&response)
    {
        response = error_response(error, &method, &headers);
        remove_challenge(&mut response);
    }
    if let Some(change) = change {
        change.log(&response);
    }
    response
}

/// Adds the token's id to a caller's name, because a customer can give a token the name of the operator's.
fn add_token_id(guard: &AccessGuard, name: &str, headers: &HeaderMap) -> String {
    let (_, id) = guard.find_token_source_and_id(headers);
    if id.is_empty() { name.to_owned() } else { format!("{name} (token {id})") }
}

/// Runs the handler, and aborts it with an error if one of the request's tenants is removed in the meantime.
async fn run_during<F: Future<Output = Response<Body>>>(
    lives: &TenantRemovalDetector,
    request: Request<Body>,
    next: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    let method = request.method().clone();
    let content_type = request.headers().get(header::CONTENT_TYPE).cloned();
    let handler = pin!(next(request));
    lives.run_while_tenants_exist(handler).await.unwrap_or_else(|error| {
        error_response(
            error,
            &method,
            &content_type.map(|value| (header::CONTENT_TYPE, value)).into_iter().collect::<HeaderMap>(),
        )
    })
}

/// Keeps a client whose token is valid from prompting for another one.
fn remove_challenge(response: &mut Response<Body>) {
    response.headers_mut().remove(header::WWW_AUTHENTICATE);
}

/// Changes the `WWW-Authenticate` header of a 401 response so that the web UI offers to sign in.
fn offer_sign_on(response: &mut Response<Body>) {
    if let Some(challenge) = response.headers_mut().get_mut(header::WWW_AUTHENTICATE) {
        *challenge = HeaderValue::from_static("Bearer realm=\"flamelake\", sign_on=\"/auth/login\"");
    }
}

fn is_unauthenticated(response: &Response<Body>) -> bool {
    response.status() == StatusCode::UNAUTHORIZED
        || response.extensions().get::<ErrorCode>() == Some(&ErrorCode::Unauthenticated)
}

/// Builds an error response in the request's protocol. Connect and plain routes use the same format.
pub(crate) fn error_response(error: StatusError, method: &Method, headers: &HeaderMap) -> Response<Body> {
    let code = error.code;
    let mut response = match ContentType::parse(headers).map(|content_type| content_type.protocol) {
        Some(Protocol::Grpc | Protocol::GrpcWeb) => connect::error_response(&error, headers),
        Some(Protocol::Connect) | None => HttpError::from(error).into_response(),
    };
    if code == ErrorCode::Unauthenticated {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge(method, headers));
    }
    response.extensions_mut().insert(code);
    response
}

/// Chooses the `WWW-Authenticate` challenge of a 401 response. A person who opens a page such as `/ring` gets `Basic`, so that the browser
/// prompts for a password and remembers it. All other requests get `Bearer`. This includes the web UI, which prompts for a token itself and
/// is recognised by `X-Requested-With`.
fn challenge(method: &Method, headers: &HeaderMap) -> HeaderValue {
    match method == Method::GET && !headers.contains_key("x-requested-with") {
        true => HeaderValue::from_static("Basic realm=\"flamelake\""),
        false => HeaderValue::from_static("Bearer realm=\"flamelake\""),
    }
}

#[cfg(test)]
mod tests;
