//! Checks the tenants of a request against those that its token allows.

use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError, TenantId};
use http::{HeaderMap, HeaderValue, Method, Request};

use super::{CallerIdentity, RequiredAccess, denied};
use crate::tokens::Identity;
use crate::{AccessRight, TENANT_HEADER, TenancyMode, TenantScope};

/// Returns the name under which a caller's changes are recorded. Customers choose the names of their tokens, so such a name could be
/// the operator's. The customer's tenants therefore come first.
pub(super) fn name_caller(identity: &Identity, required: RequiredAccess, tenancy: TenancyMode) -> Arc<str> {
    match find_own_tenants(identity, tenancy).filter(|_| required == RequiredAccess::TenantAdmin) {
        Some(own) => {
            let tenants = own.iter().map(TenantId::as_str).collect::<Vec<_>>().join(", ");
            format!("tenant {tenants}: {}", identity.name).into()
        }
        None => Arc::clone(&identity.name),
    }
}

/// Returns the tenants to which a token or signed-in user is restricted. Returns `None` if there is no restriction, which includes a token
/// for `anonymous` on a server without multi-tenancy. Patterns are left out, because they never give the permission `admin`.
pub(super) fn find_own_tenants(identity: &Identity, tenancy: TenancyMode) -> Option<&[TenantId]> {
    match &identity.grant.tenants {
        TenantScope::Some { names: own, .. }
            if tenancy == TenancyMode::Multi || !own.contains(&TenantId::anonymous()) =>
        {
            Some(own)
        }
        _ => None,
    }
}

pub(super) fn check_operator_scope(
    caller: CallerIdentity,
    tenancy: TenancyMode,
) -> Result<CallerIdentity, StatusError> {
    if caller.token.as_ref().is_some_and(|identity| find_own_tenants(identity, tenancy).is_none()) {
        return Ok(caller);
    }
    Err(denied(
        "this request requires the permission admin for all tenants (*), and this token has it only for some"
            .to_owned(),
    ))
}

/// With multi-tenancy disabled, all data belongs to `anonymous`, so a request for data requires a token that allows that tenant.
pub(super) fn check_single_tenant(
    identity: &Identity,
    required: RequiredAccess,
) -> Result<Option<HeaderValue>, StatusError> {
    let about_data = match required {
        RequiredAccess::Needs(
            AccessRight::Push | AccessRight::Query | AccessRight::WriteSettings | AccessRight::Delete,
        ) => true,
        RequiredAccess::Needs(AccessRight::Admin)
        | RequiredAccess::AnyToken
        | RequiredAccess::Open
        | RequiredAccess::Account
        | RequiredAccess::Operator
        | RequiredAccess::TenantAdmin => false,
    };
    if about_data && !identity.grant.tenants.allows(&TenantId::anonymous()) {
        return Err(denied(
            "this token does not allow the tenant anonymous, which owns all data while auth.multitenancy-enabled is false"
                .to_owned(),
        ));
    }
    Ok(None)
}

/// Returns the tenants that the request names, if the token allows them all. If it names no tenant, returns the token's default tenant, if
/// any.
pub(super) fn tenant_header(scope: &TenantScope, headers: &HeaderMap) -> Result<Option<HeaderValue>, StatusError> {
    if headers.get(TENANT_HEADER).is_none_or(HeaderValue::is_empty) {
        return to_header(scope.single_tenant().map_or(&[], std::slice::from_ref));
    }
    let named = TenancyMode::Multi.tenants(headers)?;
    check_scope(scope, named.as_slice())?;
    to_header(named.as_slice())
}

pub(super) fn describe_choices(scope: &TenantScope) -> String {
    match scope {
        TenantScope::All => "any tenant".to_owned(),
        TenantScope::Some { .. } => scope.to_string(),
    }
}

pub(super) fn check_scope(scope: &TenantScope, named: &[TenantId]) -> Result<(), StatusError> {
    match named.iter().find(|tenant| !scope.allows(tenant)) {
        Some(other) if scope.lost().contains(other) => Err(refuse_lost_tenant(other)),
        Some(other) => {
            Err(denied(format!("this token does not allow the tenant {other}, which the header X-Scope-OrgID names")))
        }
        None => Ok(()),
    }
}

/// Refuses a caller that has lost all its tenants.
pub(super) fn check_has_tenants(identity: Identity) -> Result<Identity, StatusError> {
    let scope = &identity.grant.tenants;
    match scope.lost().first().filter(|_| scope.is_empty()) {
        Some(tenant) => Err(refuse_lost_tenant(tenant)),
        None => Ok(identity),
    }
}

fn refuse_lost_tenant(tenant: &TenantId) -> StatusError {
    denied(format!(
        "this token or group belongs to an earlier tenant named {tenant}, which was erased: ask the operator for a new token, or for a line \
         `group:` with a new name in auth.tokens-file"
    ))
}

/// With multi-tenancy disabled, all profiles belong to one tenant. A request that names another one would destroy more than its sender means.
pub(super) fn refuse_ignored_tenant<B>(required: RequiredAccess, request: &Request<B>) -> Result<(), StatusError> {
    let is_destructive = match required {
        RequiredAccess::Needs(AccessRight::Delete) => !request.method().is_safe(),
        RequiredAccess::Needs(AccessRight::WriteSettings) => {
            let rpc_method = request.uri().path().rsplit('/').next().unwrap_or_default();
            request.method() == Method::DELETE || rpc_method.starts_with("Delete")
        }
        _ => false,
    };
    let is_ignored = |named: &HeaderValue| !named.is_empty() && named != TenantId::anonymous().as_str();
    if is_destructive && request.headers().get_all(TENANT_HEADER).iter().any(is_ignored) {
        return Err(StatusError::new(
            ErrorCode::FailedPrecondition,
            "nothing was deleted: the request names a tenant, but auth.multitenancy-enabled is false, so this server keeps the data of all \
             senders together. To delete from all of it, send the request without a tenant (--tenant, X-Scope-OrgID)",
        ));
    }
    Ok(())
}

/// Returns the value of a tenant header, or `None` for an empty list.
pub(super) fn to_header(tenants: &[TenantId]) -> Result<Option<HeaderValue>, StatusError> {
    let text = tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|");
    let value = (!text.is_empty()).then(|| HeaderValue::try_from(text)).transpose();
    value.map_err(|_| StatusError::internal("the tenant id contains characters that are not valid in an HTTP header"))
}
