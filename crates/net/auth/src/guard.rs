//! Decides whether a request may proceed: by its token or session, or, if the server requires no tokens, by where it comes from
//! (`docs/security.md`).
//!
//! This module does not define any paths. The server supplies a function that returns the required access for each path.

mod refused_push;
mod scope;

use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_runtime::metrics::Metric as _;
use http::{HeaderMap, HeaderValue, Request, header};
use prometheus::{IntCounterVec, Registry};

pub use self::refused_push::RefusedPushListener;
use self::scope::{
    check_has_tenants, check_operator_scope, check_scope, check_single_tenant, describe_choices, find_own_tenants,
    name_caller, refuse_ignored_tenant, tenant_header, to_header,
};
use crate::open_tenants::{CallerScopes, OpenTenants, ask_for_one_tenant, parse_patterns};
use crate::session::SESSION_PREFIX;
use crate::tenant::{has_conflicting_tenant_headers, unauthenticated};
use crate::tokens::{Identity, IdentitySource, looks_like_token, to_fingerprint, to_token_id};
use crate::{
    AccessAttempt, AccessRight, ExpiringCookieCipher, StoredToken, TENANT_HEADER, TenancyMode, TenantAndTokenDirectory,
    TenantList, TenantPermit, TenantRemovalDetector, TenantScope, TokenCreatorKind, TokensFile, VisibleTenants,
    credentials, hash_token, possible_tokens_in_tenant_header,
};

/// The credentials that a path requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredAccess {
    /// No credentials are required. Health probes and metrics scrapers use such paths.
    Open,
    /// Any valid token is sufficient, whatever its permissions.
    AnyToken,
    /// The token must have this permission.
    Needs(AccessRight),
    /// The token must have the permission `query` or `admin`. The request is allowed even for a suspended or removed tenant. This is for
    /// the paths that show a tenant's limits and usage.
    Account,
    /// The token must have the permission `admin` for all tenants, because these paths can create tokens for any tenant.
    Operator,
    /// The token must have the permission `admin`, for all tenants or only for some. In the second case, the request handler must act only
    /// on the tenants in [`AuthorisedAccess::own_tenants`].
    TenantAdmin,
}

/// Which clients may make administrative requests on a port that requires no tokens. Examples are deleting data, flushing and reading the
/// configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenlessAdminAccess {
    /// Only the server's user and root, through the loopback interface of this machine.
    Local,
    /// Everybody who reaches the port.
    Everybody,
}

/// The access policy of a port. Cheap to clone.
#[derive(Clone, Debug)]
pub struct AccessGuard {
    /// `None` if the port requires no tokens.
    tokens: Option<Arc<TokensFile>>,
    access: fn(&str) -> RequiredAccess,
    operators: TokenlessAdminAccess,
    /// Whether this is the admin port, whose metrics name all tenants.
    is_admin_port: bool,
    refused: IntCounterVec,
    /// Decrypts and checks the sessions of signed-in users. `None` if single sign-on is disabled.
    sign_on: Option<Arc<ExpiringCookieCipher>>,
    gate: Option<Arc<dyn TenantAndTokenDirectory>>,
    tenant_list: Option<Arc<dyn TenantList>>,
    refused_pushes: Option<Arc<dyn RefusedPushListener>>,
}

/// Information about a request that only the listening port can provide, such as its route and its origin.
pub trait RequestTransportInfo {
    /// Whether a route matches the path.
    fn is_routed(&self) -> bool;

    /// Succeeds if the request comes directly from the server's user or root on this machine. Otherwise returns the reason, worded for the
    /// client.
    fn check_local(&self) -> Result<(), &'static str>;

    /// The client's address, for display.
    fn address(&self) -> String;
}

/// The result of a successful access check: who the caller is, and which tenants the request may use.
#[derive(Debug)]
pub struct AuthorisedAccess {
    /// The access that the path requires.
    pub access: RequiredAccess,
    /// The value that replaces the request's tenant header. `None`: remove the header.
    pub tenants: Option<HeaderValue>,
    /// The name of the token or of the signed-in user. `None` if the request has no valid credentials.
    pub caller_name: Option<Arc<str>>,
    /// The tenants whose metrics this caller may see.
    pub visible_tenants: VisibleTenants,
    /// The tenants that the caller may administer. It is set only for paths that require [`RequiredAccess::TenantAdmin`]. It is `None` for
    /// an operator, who may administer all tenants.
    pub own_tenants: Option<Vec<TenantId>>,
    /// Detects whether one of the request's tenants is removed while the request runs. The request is then stopped.
    pub lives: TenantRemovalDetector,
    /// For a write with multi-tenancy, the further tenants that its labels may choose.
    pub tenant_permit: Option<TenantPermit>,
    /// The pattern that was expanded to `tenants`, if there is one.
    pub pattern: Option<HeaderValue>,
    /// The error to return if the route requires a tenant. It is set if the credentials are valid, but the request has no tenant.
    pub missing_tenant_error: Option<StatusError>,
    /// What [`AccessGuard::resolve_tenants`] has yet to add to `tenants`.
    open: Option<Box<OpenTenants>>,
}

/// The facts about a request that [`AccessGuard::admit`] passes on to the check for suspended or removed tenants.
#[derive(Clone, Copy, Debug)]
struct RequestFacts {
    tenancy: TenancyMode,
    required: RequiredAccess,
    /// Whether the client put a token into the tenant header by mistake. If so, the header's value must not be recorded.
    hides_tenant: bool,
}

/// The tenants and the identity with which a request proceeds.
#[derive(Debug)]
struct CallerIdentity {
    /// The tenant header that handlers will see.
    tenants: Option<HeaderValue>,
    /// The identity behind the token or session, if the request has a valid one.
    token: Option<Identity>,
    /// Describes further tenants, which have not been added to `tenants` yet.
    open: Option<Box<OpenTenants>>,
}

impl CallerIdentity {
    /// Leaves the request's tenant header as it is.
    fn with_own_header(headers: &HeaderMap, token: Option<Identity>) -> Self {
        Self { tenants: headers.get(TENANT_HEADER).cloned(), token, open: None }
    }

    /// The tenants that the request names besides its patterns must have been checked.
    fn with_open_tenants(open: OpenTenants, token: Option<Identity>) -> Result<Self, StatusError> {
        Ok(Self { tenants: to_header(&open.names)?, token, open: Some(Box::new(open)) })
    }
}

impl RequiredAccess {
    /// Whether a server without tokens admits only operators.
    fn is_for_operators(self) -> bool {
        match self {
            Self::Needs(right) => right.is_operator_only(),
            Self::Operator | Self::TenantAdmin => true,
            Self::Open | Self::AnyToken | Self::Account => false,
        }
    }

    /// Returns the permission for which the tenants of a pattern are checked. Returns `None` if the path has no use for patterns.
    fn right_for_patterns(self) -> Option<AccessRight> {
        match self {
            Self::Account => Some(AccessRight::Query),
            Self::Needs(right @ (AccessRight::Query | AccessRight::Delete | AccessRight::WriteSettings)) => Some(right),
            // Where an agent's profiles go must not depend on which tenants exist.
            Self::Needs(AccessRight::Push) => None,
            Self::Open | Self::AnyToken | Self::Operator | Self::TenantAdmin | Self::Needs(AccessRight::Admin) => None,
        }
    }
}

impl AccessGuard {
    /// Creates a guard that requires tokens. `access_for_path` returns what a path requires. For unknown paths it should return the
    /// strictest access.
    pub fn new(tokens: Arc<TokensFile>, access_for_path: fn(&str) -> RequiredAccess, registry: &Registry) -> Self {
        Self::build(Some(tokens), access_for_path, TokenlessAdminAccess::Local, registry)
    }

    /// Creates a guard that requires no tokens. Every client may push, query and write settings. `operators` decides which clients may also
    /// delete data and administer the server.
    pub fn without_authentication(
        operators: TokenlessAdminAccess,
        access_for_path: fn(&str) -> RequiredAccess,
        metrics_registry: &Registry,
    ) -> Self {
        Self::build(None, access_for_path, operators, metrics_registry)
    }

    fn build(
        tokens: Option<Arc<TokensFile>>,
        access: fn(&str) -> RequiredAccess,
        operators: TokenlessAdminAccess,
        registry: &Registry,
    ) -> Self {
        let refused = IntCounterVec::named(
            "flamelake_auth_refused_total",
            "Requests refused because the token or the permission was missing.",
            &["reason"],
        )
        .exported_to(registry);
        Self {
            tokens,
            access,
            operators,
            is_admin_port: false,
            refused,
            sign_on: None,
            gate: None,
            tenant_list: None,
            refused_pushes: None,
        }
    }

    /// Also accepts the sessions of signed-in users, which `session_cipher` decrypts. `None` means that single sign-on is disabled.
    pub fn with_session_cipher(self, session_cipher: Option<Arc<ExpiringCookieCipher>>) -> Self {
        Self { sign_on: session_cipher, ..self }
    }

    /// Also accepts the tokens that were created through the admin API, and refuses tenants that were suspended or removed there.
    /// `directory` provides that data.
    pub fn with_tenant_and_token_directory(self, directory: Arc<dyn TenantAndTokenDirectory>) -> Self {
        Self { gate: Some(directory), ..self }
    }

    /// Lets queries use patterns of tenants, and lets labels choose the tenants of pushes. Both also require the directory.
    pub fn with_tenant_list(self, tenant_list: Arc<dyn TenantList>) -> Self {
        Self { tenant_list: Some(tenant_list), ..self }
    }

    /// Adapts the guard to the admin port, whose metrics show all tenants. Without tokens, `access_without_tokens` says what its paths
    /// require.
    pub fn for_admin_port(self, access_without_tokens: fn(&str) -> RequiredAccess) -> Self {
        let access = if self.tokens.is_some() { self.access } else { access_without_tokens };
        Self { access, is_admin_port: true, ..self }
    }

    /// Whether [`admit`](Self::admit) needs to know which user of this machine has sent a request. `shows_tenants` says whether the response
    /// depends on the [`VisibleTenants`].
    pub fn depends_on_local_user(&self, path: &str, shows_tenants: bool) -> bool {
        let has_local_operators = self.tokens.is_none() && self.operators == TokenlessAdminAccess::Local;
        has_local_operators && ((self.access)(path).is_for_operators() || (shows_tenants && !self.is_admin_port))
    }

    /// Whether users can sign in through single sign-on.
    pub fn is_single_sign_on_enabled(&self) -> bool {
        self.sign_on.is_some()
    }

    /// Decides whether the request may proceed, and counts it if it is refused.
    pub fn admit<B>(
        &self,
        tenancy: TenancyMode,
        request: &Request<B>,
        transport: &impl RequestTransportInfo,
    ) -> Result<AuthorisedAccess, StatusError> {
        let required = (self.access)(request.uri().path());
        let reads_tenant = tenancy == TenancyMode::Multi && required != RequiredAccess::Open;
        // Tenant names appear in server logs, metrics and the bucket, so a secret that was sent in place of one must not get through.
        let hides_tenant = reads_tenant && self.names_a_token(request.headers());
        let admitted = match self.tokens {
            _ if hides_tenant => Err(unauthenticated(
                "a token was sent as the tenant or as the user: send it as the password, as in http://TENANT:TOKEN@HOST",
            )),
            _ if reads_tenant && has_conflicting_tenant_headers(request.headers()) => Err(unauthenticated(
                "the request has several different X-Scope-OrgID headers: send only one. A query can name several tenants in it, as in a|b",
            )),
            Some(_) => self.admit_by_token(tenancy, required, request.headers()),
            None => self.admit_without_token(tenancy, required, request.headers(), transport),
        };
        if let (Err(error), RequiredAccess::Needs(AccessRight::Push)) = (&admitted, required) {
            self.report_refused_push(tenancy, request.headers(), error);
        }
        let admitted = match tenancy {
            TenancyMode::Single => {
                admitted.and_then(|caller| refuse_ignored_tenant(required, request).map(|()| caller))
            }
            TenancyMode::Multi => admitted,
        };
        let admitted = match self.gate.as_deref().filter(|_| required != RequiredAccess::Open) {
            Some(gate) => {
                let facts = RequestFacts { tenancy, required, hides_tenant };
                self.pass_gate(gate, admitted, facts, request.headers(), transport)
            }
            None => admitted,
        };
        let CallerIdentity { tenants, token, open } =
            admitted.inspect_err(|error| self.refused.with_label_values(&[error.code.name()]).inc())?;
        let visible_tenants = self.visible_tenants(tenancy, transport, token.as_ref());
        let own_tenants = token
            .as_ref()
            .filter(|_| required == RequiredAccess::TenantAdmin)
            .and_then(|identity| find_own_tenants(identity, tenancy))
            .map(<[_]>::to_vec);
        // List the tenants to watch: if one of them is removed while this request runs, the request is stopped. The list is empty for an
        // operator's request, because that request may itself remove a tenant.
        let served = match (required, tenancy) {
            (
                RequiredAccess::Open
                | RequiredAccess::AnyToken
                | RequiredAccess::Operator
                | RequiredAccess::Needs(AccessRight::Admin),
                _,
            ) => Vec::new(),
            (RequiredAccess::TenantAdmin, _) => own_tenants.clone().unwrap_or_default(),
            (_, TenancyMode::Single) => vec![TenantId::anonymous()],
            (_, TenancyMode::Multi) => {
                let text = tenants.as_ref().and_then(|value| value.to_str().ok());
                text.and_then(|text| TenantId::parse_list(text).ok()).unwrap_or_default()
            }
        };
        let lives = self.gate.as_ref().map(|gate| TenantRemovalDetector::new(gate, served)).unwrap_or_default();
        let tenant_permit = match (tenancy, required) {
            (TenancyMode::Multi, RequiredAccess::Needs(right @ (AccessRight::Push | AccessRight::WriteSettings))) => {
                self.permit_tenants(right, token.as_ref(), transport)
            }
            _ => None,
        };
        let without_tenant = token.as_ref().filter(|_| tenancy == TenancyMode::Multi && tenants.is_none());
        let missing_tenant_error =
            without_tenant.map(|token| ask_for_one_tenant(&describe_choices(&token.grant.tenants)));
        let caller_name = token.map(|token| name_caller(&token, required, tenancy));
        Ok(AuthorisedAccess {
            access: required,
            tenants,
            caller_name,
            visible_tenants,
            own_tenants,
            lives,
            tenant_permit,
            pattern: None,
            missing_tenant_error,
            open,
        })
    }

    fn permit_tenants(
        &self,
        right: AccessRight,
        token: Option<&Identity>,
        transport: &impl RequestTransportInfo,
    ) -> Option<TenantPermit> {
        let scope = token.map_or(TenantScope::All, |identity| identity.grant.tenants.clone());
        let token_name = token.map(|identity| Arc::clone(&identity.name));
        Some(TenantPermit {
            right,
            scope,
            token_name,
            address: transport.address(),
            gate: self.gate.clone()?,
            list: self.tenant_list.clone()?,
        })
    }

    /// Completes the tenants of an admitted request that has patterns or names no tenant. Other requests pass unchanged.
    pub async fn resolve_tenants(&self, access: &mut AuthorisedAccess) -> Result<(), StatusError> {
        let Some(open) = access.open.take() else { return Ok(()) };
        let (Some(gate), Some(list)) = (&self.gate, &self.tenant_list) else {
            return Err(StatusError::unimplemented("this port does not support patterns of tenants"));
        };
        let tenants = Box::pin(open.resolve(&**list, &**gate)).await?;
        access.pattern = Some(open.to_header());
        access.missing_tenant_error.take_if(|_| !tenants.is_empty());
        access.tenants = to_header(&tenants)?;
        access.lives = TenantRemovalDetector::new(gate, tenants);
        Ok(())
    }

    /// Returns the access that a request's path requires, and the name of the request's token. The audit log records both for a refused
    /// request.
    pub fn required_access_and_token_name<B>(&self, request: &Request<B>) -> (RequiredAccess, Option<Arc<str>>) {
        ((self.access)(request.uri().path()), self.find_name(request.headers()))
    }

    /// Returns what tells a request's token from others of the same name, for the audit log: where it is defined, and its id. The source is
    /// empty unless the token is valid. The id is empty for a signed-in user, and for an unknown token, which may be a mistyped secret.
    pub fn find_token_source_and_id(&self, headers: &HeaderMap) -> (&'static str, String) {
        let source = self.identify(headers, RequiredAccess::AnyToken).map_or("", |identity| identity.source.name());
        let known = credentials::token(headers).ok().filter(|token| self.find_former_name(token).is_some());
        (source, known.map(|token| to_token_id(&hash_token(&token))).unwrap_or_default())
    }

    /// Whether the client has put a token into the tenant header by mistake. Such a token must never become a tenant name, because tenant
    /// names appear in messages, metrics and paths.
    ///
    /// Tokens that were stored by an administrator of only some tenants are ignored here. Such a user could store the hash of another
    /// tenant's name, and so get that tenant's requests refused.
    fn names_a_token(&self, headers: &HeaderMap) -> bool {
        let Some(tenants) = headers.get(TENANT_HEADER) else { return false };
        let is_token = |word: &[u8]| {
            let Some(file) = &self.tokens else { return false };
            let is_in_file = file.find(word).is_some() || file.find_deleted(word).is_some();
            let is_of_operator =
                self.find_stored(word).is_some_and(|stored| stored.author == TokenCreatorKind::Operator);
            let is_the_password = credentials::token(headers).is_ok_and(|password| password == word);
            is_in_file || is_of_operator || is_the_password
        };
        possible_tokens_in_tenant_header(tenants.as_bytes()).any(|word| looks_like_token(word) || is_token(word))
    }

    /// Refuses the request if the state of one of its tenants forbids it, for example because the tenant is suspended. Also records the use
    /// of the token or the refusal, which the admin API shows.
    fn pass_gate(
        &self,
        gate: &dyn TenantAndTokenDirectory,
        admitted: Result<CallerIdentity, StatusError>,
        facts: RequestFacts,
        headers: &HeaderMap,
        transport: &impl RequestTransportInfo,
    ) -> Result<CallerIdentity, StatusError> {
        let RequestFacts { tenancy, required, hides_tenant } = facts;
        let caller = admitted.as_ref().ok();
        let stated = caller
            .map_or(headers.get(TENANT_HEADER), |caller| caller.tenants.as_ref())
            .filter(|_| !hides_tenant)
            .and_then(|value| value.to_str().ok());
        let tenant = if tenancy == TenancyMode::Single { "anonymous" } else { stated.unwrap_or_default() };
        let checked = match required {
            // A tenant header that cannot be parsed passes this check. The request's handler refuses it later.
            RequiredAccess::Needs(right) if caller.is_some() && right != AccessRight::Admin => {
                TenantId::parse_list(tenant).iter().flatten().try_for_each(|tenant| gate.check_tenant(tenant, right))
            }
            // These paths manage the tokens of the caller's tenants. Refuse the request if one of those tenants is suspended or removed, so
            // that it cannot create new tokens.
            RequiredAccess::TenantAdmin => {
                let own = caller.and_then(|caller| find_own_tenants(caller.token.as_ref()?, tenancy));
                own.into_iter().flatten().try_for_each(|tenant| gate.check_tenant(tenant, AccessRight::Admin))
            }
            _ => Ok(()),
        };
        let refusal = admitted.as_ref().err().or(checked.as_ref().err()).map(|error| &*error.message);
        let token =
            caller.map_or_else(|| self.find_name(headers), |caller| Some(Arc::clone(&caller.token.as_ref()?.name)));
        let token = token.as_deref().unwrap_or_default();
        if transport.is_routed() && (refusal.is_some() || !token.is_empty()) {
            // Record the hash only for a token, and not for the session of a signed-in user. Each sign-in creates a new session, and the
            // admin API's list of tokens does not show sessions.
            let secret =
                credentials::token(headers).ok().filter(|secret| !secret.starts_with(SESSION_PREFIX.as_bytes()));
            let sha256 = secret.map(|secret| hash_token(&secret)).unwrap_or_default();
            gate.record_request(AccessAttempt {
                token,
                sha256: &sha256,
                address: transport.address(),
                tenant,
                refusal,
            });
        }
        checked.and(admitted)
    }

    /// Returns the name of the request's token or signed-in user, so that a refused request can be recorded. It also finds the names of
    /// tokens that were deleted or revoked, or have expired.
    fn find_name(&self, headers: &HeaderMap) -> Option<Arc<str>> {
        let valid = self.identify(headers, RequiredAccess::AnyToken).map(|identity| identity.name).ok();
        valid.or_else(|| self.find_former_name(&credentials::token(headers).ok()?))
    }

    /// Returns the name of a token that may no longer be valid. It looks among the present and deleted lines of the tokens file, and then
    /// among the tokens that the admin API has stored, including revoked and expired ones.
    fn find_former_name(&self, token: &[u8]) -> Option<Arc<str>> {
        let file = self.tokens.as_ref()?;
        let in_file = file.find(token).map(|identity| identity.name).or_else(|| Some(file.find_deleted(token)?.name));
        in_file.or_else(|| Some(self.find_stored(token)?.name))
    }

    fn find_stored(&self, token: &[u8]) -> Option<StoredToken> {
        self.gate.as_ref()?.find_token(&hash_token(token))
    }

    /// Looks up a token among those stored by the admin API and those in the file. If both have it, the stored token takes precedence, so
    /// that a revoked token stays revoked.
    fn find_token(&self, file: &TokensFile, token: &[u8]) -> Option<Result<Identity, StatusError>> {
        let Some(StoredToken { name, grant, author, .. }) = self.find_stored(token) else {
            return file.find(token).map(Ok);
        };
        // Prefer the entry in the tokens file if the tokens of the admin API cannot be read. Also prefer it if the stored token was created
        // by an administrator of only some tenants, who must not be able to override the file.
        let is_unreadable = grant.as_ref().is_err_and(|error| error.code == ErrorCode::Unavailable);
        if (is_unreadable || author == TokenCreatorKind::Customer)
            && let Some(identity) = file.find(token)
        {
            return Some(Ok(identity));
        }
        let source = if author == TokenCreatorKind::Customer { IdentitySource::Customer } else { IdentitySource::Api };
        Some(grant.map(|grant| Identity { grant, name, is_exact: true, source }))
    }

    /// Removes the token and the session from an admitted request, so that no handler can log them. A server without tokens leaves the
    /// headers unchanged.
    pub fn strip_credentials(&self, headers: &mut HeaderMap) {
        if self.tokens.is_some() {
            headers.remove(header::AUTHORIZATION);
            credentials::remove_session(headers);
        }
    }

    /// Checks the permissions and the tenants of the request's token or session.
    fn admit_by_token(
        &self,
        tenancy: TenancyMode,
        required: RequiredAccess,
        headers: &HeaderMap,
    ) -> Result<CallerIdentity, StatusError> {
        let with = |right| self.admit_with_right(tenancy, RequiredAccess::Needs(right), required, headers);
        match required {
            RequiredAccess::Account => with(AccessRight::Query).or_else(|error| {
                with(AccessRight::Admin)
                    .and_then(|caller| {
                        if tenancy == TenancyMode::Single { check_operator_scope(caller, tenancy) } else { Ok(caller) }
                    })
                    .map_err(|_| error)
            }),
            RequiredAccess::Operator => check_operator_scope(with(AccessRight::Admin)?, tenancy),
            // Paths that need the permission `admin` affect the whole process, and so every tenant. The token must therefore have that
            // permission for all tenants.
            RequiredAccess::Needs(AccessRight::Admin) if tenancy == TenancyMode::Multi => {
                check_operator_scope(with(AccessRight::Admin)?, tenancy)
            }
            RequiredAccess::TenantAdmin => with(AccessRight::Admin),
            _ => self.admit_with_right(tenancy, required, required, headers),
        }
    }

    /// `required` is one of the ways to get the access `of_path`.
    fn admit_with_right(
        &self,
        tenancy: TenancyMode,
        required: RequiredAccess,
        of_path: RequiredAccess,
        headers: &HeaderMap,
    ) -> Result<CallerIdentity, StatusError> {
        let identity = self.identify(headers, required);
        if required == RequiredAccess::Open {
            // Credentials are optional here, but a valid token can reveal more, such as the metrics of its tenants.
            return Ok(CallerIdentity::with_own_header(headers, identity.ok()));
        }
        let identity = identity?;
        if let RequiredAccess::Needs(right) = required
            && !identity.has(right)
        {
            return Err(denied(format!(
                "this token lacks the permission {}, which this request requires",
                right.name()
            )));
        }
        if tenancy == TenancyMode::Single {
            let tenants = check_single_tenant(&identity, required)?;
            return Ok(CallerIdentity { tenants, token: Some(identity), open: None });
        }
        let scope = &identity.grant.tenants;
        if let Some(right) = of_path.right_for_patterns()
            && let Some(open) = self.find_open_tenants(right, scope, headers)?
        {
            check_scope(scope, &open.names)?;
            return CallerIdentity::with_open_tenants(open, Some(identity));
        }
        // A client sends its pattern with every request, also to the paths that concern no tenant.
        let ignores_header = of_path != RequiredAccess::Needs(AccessRight::Push) && parse_patterns(headers)?.is_some();
        let tenants = if ignores_header { None } else { tenant_header(scope, headers)? };
        Ok(CallerIdentity { tenants, token: Some(identity), open: None })
    }

    /// Returns `None` if the header or the credentials name the tenants of the request. The caller has `right` for the tenants `allowed`.
    fn find_open_tenants(
        &self,
        right: AccessRight,
        allowed: &TenantScope,
        headers: &HeaderMap,
    ) -> Result<Option<OpenTenants>, StatusError> {
        let seen = match right {
            AccessRight::Query => allowed.clone(),
            _ => self.identify(headers, RequiredAccess::AnyToken)?.grant.tenants,
        };
        let caller = CallerScopes { right, allowed: allowed.clone(), seen };
        if headers.get(TENANT_HEADER).is_none_or(HeaderValue::is_empty) {
            return Ok(OpenTenants::all_of(caller).filter(|_| self.tenant_list.is_some()));
        }
        OpenTenants::from_header(headers, caller)
    }

    /// Identifies the caller by the `Authorization` header, which holds a token or a session, or else by the session cookie.
    fn identify(&self, headers: &HeaderMap, required: RequiredAccess) -> Result<Identity, StatusError> {
        let unknown = || {
            unauthenticated("the token is not known to this server: check that it is correct and has not been deleted")
        };
        let expired = || unauthenticated("the session has expired: sign in again");
        let tokens = self.tokens.as_ref().ok_or_else(unknown)?;
        let list_lost =
            |holder: &str| self.gate.as_ref().map(|gate| gate.list_lost_tenants(holder)).unwrap_or_default();
        let user = |text: &str| self.sign_on.as_ref().and_then(|seal| seal.open_session(text));
        let user = match credentials::session(headers).filter(|_| !headers.contains_key(header::AUTHORIZATION)) {
            Some(session) => user(session).ok_or_else(expired)?,
            None => {
                let token = credentials::token(headers)?;
                match std::str::from_utf8(&token).ok().and_then(user) {
                    Some(user) => user,
                    None if token.starts_with(SESSION_PREFIX.as_bytes()) => return Err(expired()),
                    None => {
                        let mut identity = self.find_token(tokens, &token).ok_or_else(unknown)??;
                        identity.grant.tenants.lose(list_lost(&to_fingerprint(&hash_token(&token))));
                        return check_has_tenants(identity);
                    }
                }
            }
        };
        let needed = match required {
            RequiredAccess::Needs(right) => Some(right),
            _ => None,
        };
        let none = || {
            denied(format!(
                "none of the groups of {} has any permissions on this server: ask the operator to add one to auth.tokens-file",
                user.name
            ))
        };
        check_has_tenants(tokens.identify_user(&user, needed, list_lost).ok_or_else(none)?)
    }

    /// Checks a request on a port that requires no tokens. Administrative requests, such as deletes, are admitted only from operators. All
    /// other requests are admitted.
    fn admit_without_token(
        &self,
        tenancy: TenancyMode,
        required: RequiredAccess,
        headers: &HeaderMap,
        transport: &impl RequestTransportInfo,
    ) -> Result<CallerIdentity, StatusError> {
        // An unknown path has no handler to protect, so let the router answer 404.
        if required.is_for_operators() && transport.is_routed() {
            self.check_operator(transport).map_err(|reason| {
                denied(format!(
                    "{reason}, and without tokens only the server's own user and root may operate it: call http://127.0.0.1 on its machine as one \
                     of them, for example with sudo, docker exec or kubectl port-forward, or set auth.tokens-file"
                ))
            })?;
        }
        if let Some(right) = required.right_for_patterns().filter(|_| tenancy == TenancyMode::Multi) {
            let caller = CallerScopes { right, allowed: TenantScope::All, seen: TenantScope::All };
            if let Some(open) = OpenTenants::from_header(headers, caller)? {
                return CallerIdentity::with_open_tenants(open, None);
            }
        }
        Ok(CallerIdentity::with_own_header(headers, None))
    }

    /// Checks whether the caller is an operator on a port without tokens. The error is the reason why not.
    fn check_operator(&self, transport: &impl RequestTransportInfo) -> Result<(), &'static str> {
        match self.operators {
            TokenlessAdminAccess::Everybody => Ok(()),
            TokenlessAdminAccess::Local => transport.check_local(),
        }
    }

    /// Returns the tenants whose metrics this caller may see.
    fn visible_tenants(
        &self,
        tenancy: TenancyMode,
        transport: &impl RequestTransportInfo,
        token: Option<&Identity>,
    ) -> VisibleTenants {
        match (&self.tokens, token) {
            _ if self.is_admin_port => VisibleTenants::All,
            (Some(_), Some(identity))
                if identity.has(AccessRight::Admin) && find_own_tenants(identity, tenancy).is_none() =>
            {
                VisibleTenants::All
            }
            (Some(_), Some(identity)) if identity.has(AccessRight::Query) || identity.has(AccessRight::Admin) => {
                VisibleTenants::Scope(identity.grant.tenants.clone())
            }
            (None, _) if self.check_operator(transport).is_ok() => VisibleTenants::All,
            _ => VisibleTenants::None,
        }
    }
}

fn denied(message: String) -> StatusError {
    StatusError::new(ErrorCode::PermissionDenied, message)
}

#[cfg(test)]
mod tests;
