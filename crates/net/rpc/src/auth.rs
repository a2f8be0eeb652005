//! Who may do what on a port: by a request token, or where none are asked for, by where the caller is (`docs/security.md`).
//!
//! One layer in front of every route of a port, so that no protocol and no handler can forget it. What it lets through has a tenant header
//! that the token allows and no `Authorization` header and no session any more: nothing behind it can print a token. Which path wants which right is
//! handed in; this module knows no path.

mod audit;
mod credentials;
mod proof;
mod rights;
mod seal;
mod tokens;
mod view;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::MatchedPath;
use axum::middleware::Next;
use axum::response::IntoResponse as _;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use prometheus::{IntCounterVec, Opts, Registry};

use crate::content_type::{ContentType, Protocol};
use crate::service::refuse;
use crate::{Caller, HttpError, TENANT_HEADER, Tenancy, connect};

pub use credentials::SESSION_COOKIE;
pub use proof::{challenge_of, random_text};
pub use rights::{Right, Rights, TenantScope, TokenGrant};
pub use seal::{Person, Seal};
pub use tokens::{Drawn, Tokens, TokensError, draw};
pub use view::TenantsShown;

use seal::SESSION_PREFIX;
use tokens::Known;

/// What a path wants of its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Nothing: probes and scrapers.
    Open,
    /// Any valid token.
    AnyToken,
    /// A token with this right.
    Needs(Right),
}

/// Who may do what operators do (delete, flush, read the configuration) on a port that asks for no tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operators {
    /// Programs on this machine, which call by the loopback interface.
    Local,
    /// Everybody who reaches the port.
    Everybody,
}

/// Lets only those in who may. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Guard {
    /// `None`: nobody needs one.
    tokens: Option<Arc<Tokens>>,
    access: fn(&str) -> Access,
    operators: Operators,
    /// The port is for operators alone.
    is_admin_port: bool,
    refused: IntCounterVec,
    /// Opens the sessions of people who signed in; `None`: nobody can.
    sign_on: Option<Arc<Seal>>,
}

/// As whom a request goes on.
#[derive(Debug)]
struct Admitted {
    /// The tenant header from here on.
    tenants: Option<HeaderValue>,
    /// What was known of the token, if there is one.
    token: Option<Known>,
}

impl Guard {
    /// Asks for tokens. `access` says what each path wants; it should want the most of paths that it does not know.
    ///
    /// # Errors
    /// If its metric is registered already.
    pub fn new(
        tokens: Arc<Tokens>,
        access: fn(&str) -> Access,
        registry: &Registry,
    ) -> Result<Self, prometheus::Error> {
        Self::of(Some(tokens), access, Operators::Local, registry)
    }

    /// Asks for no tokens: everybody may push and query, and these may do the rest.
    ///
    /// # Errors
    /// If its metric is registered already.
    pub fn without_tokens(
        operators: Operators,
        access: fn(&str) -> Access,
        registry: &Registry,
    ) -> Result<Self, prometheus::Error> {
        Self::of(None, access, operators, registry)
    }

    fn of(
        tokens: Option<Arc<Tokens>>,
        access: fn(&str) -> Access,
        operators: Operators,
        registry: &Registry,
    ) -> Result<Self, prometheus::Error> {
        let opts =
            Opts::new("flamelake_auth_refused_total", "Requests refused because the token or the right was missing.");
        let refused = IntCounterVec::new(opts, &["reason"])?;
        registry.register(Box::new(refused.clone()))?;
        Ok(Self { tokens, access, operators, is_admin_port: false, refused, sign_on: None })
    }

    /// People may sign in too, besides tokens.
    pub fn with_sign_on(self, seal: Option<Arc<Seal>>) -> Self {
        Self { sign_on: seal, ..self }
    }

    /// The same for the port that only operators reach.
    pub fn for_admin_port(self) -> Self {
        Self { operators: Operators::Everybody, is_admin_port: true, ..self }
    }

    /// By its token.
    fn admit(&self, tenancy: Tenancy, wants: Access, headers: &HeaderMap) -> Result<Admitted, StatusError> {
        let known = self.identify(headers, wants);
        if wants == Access::Open {
            // It may still tell more to those whom it knows.
            return Ok(Admitted { tenants: headers.get(TENANT_HEADER).cloned(), token: known.ok() });
        }
        let known = known?;
        if let Access::Needs(right) = wants
            && !known.has(right)
        {
            return Err(denied(format!("this token lacks the right {}", right.name())));
        }
        let tenants = match tenancy {
            Tenancy::Single => only_tenant(&known, wants),
            Tenancy::Multi => tenant_header(&known.grant, headers),
        };
        Ok(Admitted { tenants: tenants?, token: Some(known) })
    }

    /// Who sends the request: by a token, or by a session in place of one or in a cookie.
    fn identify(&self, headers: &HeaderMap, wants: Access) -> Result<Known, StatusError> {
        let unknown = || unauthenticated("the token is not known here");
        let expired = || unauthenticated("the session has expired: sign in again");
        let tokens = self.tokens.as_ref().ok_or_else(unknown)?;
        let person = |text: &str| self.sign_on.as_ref().and_then(|seal| seal.person(text));
        let person = match credentials::session(headers).filter(|_| !headers.contains_key(header::AUTHORIZATION)) {
            Some(session) => person(session).ok_or_else(expired)?,
            None => {
                let token = credentials::token(headers)?;
                match std::str::from_utf8(&token).ok().and_then(person) {
                    Some(person) => person,
                    None if token.starts_with(SESSION_PREFIX.as_bytes()) => return Err(expired()),
                    None => return tokens.find(&token).ok_or_else(unknown),
                }
            }
        };
        let needed = match wants {
            Access::Needs(right) => Some(right),
            Access::AnyToken | Access::Open => None,
        };
        let none = || denied(format!("none of the groups of {} may do anything here", person.name));
        tokens.of_person(&person, needed).ok_or_else(none)
    }

    /// By where it comes from.
    fn admit_without_token(&self, wants: Access, request: &Request<Body>) -> Result<Admitted, StatusError> {
        let is_for_operators = match wants {
            Access::Needs(right) => right.is_of_operators(),
            Access::Open | Access::AnyToken => false,
        };
        // Behind an unknown path is nothing to guard: it gets its 404.
        if is_for_operators && request.extensions().get::<MatchedPath>().is_some() {
            self.check_operator(request).map_err(|reason| {
                denied(format!(
                    "{reason}, and without tokens only this machine may operate the server: call http://127.0.0.1 there, or the admin port \
                     (server.admin-listen-port), or set auth.tokens-file or auth.open-admin"
                ))
            })?;
        }
        Ok(Admitted { tenants: request.headers().get(TENANT_HEADER).cloned(), token: None })
    }

    /// The error says why it is none, where no tokens are asked for.
    fn check_operator(&self, request: &Request<Body>) -> Result<(), &'static str> {
        match self.operators {
            Operators::Everybody => Ok(()),
            Operators::Local => {
                let caller = request.extensions().get::<Caller>();
                Caller::check_local(caller, request.uri(), request.headers()).map_err(|not| not.reason())
            }
        }
    }

    /// The page asks people to sign in where they can.
    fn offer_sign_on(&self, response: &mut Response<Body>) {
        if let Some(challenge) = response.headers_mut().get_mut(header::WWW_AUTHENTICATE)
            && self.sign_on.is_some()
        {
            *challenge = HeaderValue::from_static("Bearer realm=\"flamelake\", sign_on=\"/auth/login\"");
        }
    }

    /// Whose figures the metrics show to this caller.
    fn shown(&self, request: &Request<Body>, token: Option<&Known>) -> TenantsShown {
        match (&self.tokens, token) {
            _ if self.is_admin_port => TenantsShown::All,
            (Some(_), Some(known)) if known.has(Right::Admin) => TenantsShown::All,
            (Some(_), Some(known)) if known.has(Right::Query) => TenantsShown::Of(known.grant.tenants.clone()),
            (None, _) if self.check_operator(request).is_ok() => TenantsShown::All,
            _ => TenantsShown::None,
        }
    }
}

/// Without tenants everything belongs to one, whom the token must name.
fn only_tenant(known: &Known, wants: Access) -> Result<Option<HeaderValue>, StatusError> {
    let about_data = match wants {
        Access::Needs(Right::Push | Right::Query | Right::WriteSettings) => true,
        // Older lines may delete because they may operate the process, whatever tenants they name.
        Access::Needs(Right::Delete) => known.grant.rights.has(Right::Delete),
        Access::Needs(Right::Admin) | Access::AnyToken | Access::Open => false,
    };
    if about_data && !known.grant.tenants.allows(&TenantId::anonymous()) {
        return Err(denied(
            "this token is for other tenants than anonymous, the only one while auth.multitenancy-enabled is off"
                .to_owned(),
        ));
    }
    Ok(None)
}

/// What the request names, if the token allows it; else the only tenant of the token.
fn tenant_header(grant: &TokenGrant, headers: &HeaderMap) -> Result<Option<HeaderValue>, StatusError> {
    let text = match headers.get(TENANT_HEADER).filter(|value| !value.is_empty()) {
        None => grant.tenants.only().map(|tenant| tenant.as_str().to_owned()),
        Some(_) => {
            let named = Tenancy::Multi.tenants(headers)?;
            if let Some(other) = named.iter().find(|tenant| !grant.tenants.allows(tenant)) {
                return Err(denied(format!("this token does not allow the tenant {other} of X-Scope-OrgID")));
            }
            Some(named.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|"))
        }
    };
    let value = text.as_deref().map(HeaderValue::from_str).transpose();
    value.map_err(|_| StatusError::internal("a tenant id does not fit into a header"))
}

fn unauthenticated(message: &str) -> StatusError {
    StatusError::new(ErrorCode::Unauthenticated, message)
}

fn denied(message: String) -> StatusError {
    StatusError::new(ErrorCode::PermissionDenied, message)
}

/// The layer.
pub(crate) async fn check(guard: &Guard, tenancy: Tenancy, mut request: Request<Body>, next: Next) -> Response<Body> {
    let wants = (guard.access)(request.uri().path());
    let admitted = match guard.tokens {
        Some(_) => guard.admit(tenancy, wants, request.headers()),
        None => guard.admit_without_token(wants, &request),
    };
    let Admitted { tenants, token } = match admitted {
        Ok(admitted) => admitted,
        Err(error) => {
            guard.refused.with_label_values(&[error.code.name()]).inc();
            let mut response = answer(error, request.method(), request.headers());
            guard.offer_sign_on(&mut response);
            return refuse(request, response).await;
        }
    };
    let shown = guard.shown(&request, token.as_ref());
    request.extensions_mut().insert(shown);
    let change = audit::Change::of(wants, &request, token.as_ref(), tenants.as_ref());
    // Whoever named no tenant is told how, if it comes to that.
    let names_none = tenancy == Tenancy::Multi && token.is_some() && tenants.is_none();
    let asked = names_none.then(|| (request.method().clone(), request.headers().clone()));
    let headers = request.headers_mut();
    headers.remove(TENANT_HEADER);
    headers.extend(tenants.map(|tenants| (TENANT_HEADER, tenants)));
    if guard.tokens.is_some() {
        headers.remove(header::AUTHORIZATION);
        credentials::hide_session(headers);
    }
    let mut response = next.run(request).await;
    if let Some((method, headers)) = asked
        && is_unauthenticated(&response)
    {
        let text = "no org id: this token is for several tenants, so name one in the header X-Scope-OrgID";
        response = answer(unauthenticated(text), &method, &headers);
        // The token is good: nobody needs to be asked for one.
        response.headers_mut().remove(header::WWW_AUTHENTICATE);
    }
    if let Some(change) = change {
        change.log(&response);
    }
    response
}

fn is_unauthenticated(response: &Response<Body>) -> bool {
    response.status() == StatusCode::UNAUTHORIZED
        || response.extensions().get::<ErrorCode>() == Some(&ErrorCode::Unauthenticated)
}

/// In the shape of the request's protocol: Connect and plain routes word errors alike.
pub(crate) fn answer(error: StatusError, method: &Method, headers: &HeaderMap) -> Response<Body> {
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

/// By `Basic` a browser asks its user in a window of its own, remembers the answer, and sends it with later requests by itself: that is for
/// people who open a page such as `/ring`. Scripts, such as our page, ask for the token themselves and say who they are.
fn challenge(method: &Method, headers: &HeaderMap) -> HeaderValue {
    match method == Method::GET && !headers.contains_key("x-requested-with") {
        true => HeaderValue::from_static("Basic realm=\"flamelake\""),
        false => HeaderValue::from_static("Bearer realm=\"flamelake\""),
    }
}

#[cfg(test)]
mod tests;
