//! Decides whether a request may proceed: by its token or session, or, if the server requires no tokens, by where it comes from
//! (`docs/security.md`).
//!
//! This module knows no paths. The server supplies a function that returns the required access for each path.

use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError, TenantId};
use http::{HeaderMap, HeaderValue, Request, header};
use prometheus::{IntCounterVec, Opts, Registry};

use crate::session::SESSION_PREFIX;
use crate::tenant::unauthenticated;
use crate::tokens::Known;
use crate::{Right, Seal, TENANT_HEADER, Tenancy, TenantsShown, TokenGrant, Tokens, credentials};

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

/// What the port knows about a request in addition to its path and headers.
pub trait PortChecks {
    /// Whether a route matches the path.
    fn is_routed(&self) -> bool;

    /// Succeeds if the request comes directly from a program on this machine. Otherwise returns the reason, worded for the client.
    fn check_local(&self) -> Result<(), &'static str>;
}

/// The guard's decision for a request that may proceed.
#[derive(Debug)]
pub struct Admission {
    /// The access that the path requires.
    pub access: Access,
    /// The value that replaces the request's tenant header. `None`: remove the header.
    pub tenants: Option<HeaderValue>,
    /// The name of the token or of the signed-in user. `None` if the request has no valid credentials.
    pub caller_name: Option<Arc<str>>,
    /// The tenants whose metrics this caller may see.
    pub visible_tenants: TenantsShown,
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

    /// Whether users can sign in through single sign-on.
    pub fn has_sign_on(&self) -> bool {
        self.sign_on.is_some()
    }

    /// Decides whether the request may proceed, and counts it if it is refused.
    pub fn admit<B>(
        &self,
        tenancy: Tenancy,
        request: &Request<B>,
        port: &impl PortChecks,
    ) -> Result<Admission, StatusError> {
        let wants = (self.access)(request.uri().path());
        let admitted = match self.tokens {
            Some(_) => self.admit_by_token(tenancy, wants, request.headers()),
            None => self.admit_without_token(wants, request.headers(), port),
        };
        let Admitted { tenants, token } =
            admitted.inspect_err(|error| self.refused.with_label_values(&[error.code.name()]).inc())?;
        let visible_tenants = self.shown(port, token.as_ref());
        Ok(Admission { access: wants, tenants, caller_name: token.map(|token| token.name), visible_tenants })
    }

    /// Removes the token and the session from an admitted request, so that no handler can log them. A server without tokens leaves the
    /// headers unchanged.
    pub fn strip_credentials(&self, headers: &mut HeaderMap) {
        if self.tokens.is_some() {
            headers.remove(header::AUTHORIZATION);
            credentials::hide_session(headers);
        }
    }

    /// By its token.
    fn admit_by_token(&self, tenancy: Tenancy, wants: Access, headers: &HeaderMap) -> Result<Admitted, StatusError> {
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
    fn admit_without_token(
        &self,
        wants: Access,
        headers: &HeaderMap,
        port: &impl PortChecks,
    ) -> Result<Admitted, StatusError> {
        let is_for_operators = match wants {
            Access::Needs(right) => right.is_of_operators(),
            Access::Open | Access::AnyToken => false,
        };
        // Behind an unknown path is nothing to guard: it gets its 404.
        if is_for_operators && port.is_routed() {
            self.check_operator(port).map_err(|reason| {
                denied(format!(
                    "{reason}, and without tokens only this machine may operate the server: call http://127.0.0.1 there, or the admin port \
                     (server.admin-listen-port), or set auth.tokens-file or auth.open-admin"
                ))
            })?;
        }
        Ok(Admitted { tenants: headers.get(TENANT_HEADER).cloned(), token: None })
    }

    /// The error says why it is none, where no tokens are asked for.
    fn check_operator(&self, port: &impl PortChecks) -> Result<(), &'static str> {
        match self.operators {
            Operators::Everybody => Ok(()),
            Operators::Local => port.check_local(),
        }
    }

    /// Whose figures the metrics show to this caller.
    fn shown(&self, port: &impl PortChecks, token: Option<&Known>) -> TenantsShown {
        match (&self.tokens, token) {
            _ if self.is_admin_port => TenantsShown::All,
            (Some(_), Some(known)) if known.has(Right::Admin) => TenantsShown::All,
            (Some(_), Some(known)) if known.has(Right::Query) => TenantsShown::Of(known.grant.tenants.clone()),
            (None, _) if self.check_operator(port).is_ok() => TenantsShown::All,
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

fn denied(message: String) -> StatusError {
    StatusError::new(ErrorCode::PermissionDenied, message)
}

#[cfg(test)]
mod tests;
