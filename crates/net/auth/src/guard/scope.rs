//! Checks the tenants of a request against those that its token allows.

use std::sync::Arc;

use flamelake_model::{StatusError, TenantId};
use http::{HeaderMap, HeaderValue};

use super::{CallerIdentity, RequiredAccess, denied};
use crate::tokens::Identity;
use crate::{AccessRight, TENANT_HEADER, TenancyMode, TenantScope};

/// Returns the name under which a caller's changes are recorded. Customers choose the names of their tokens, so such a name could be
/// the operator's. The customer's tenants therefore come first.
pub(super) fn name_caller(identity: &Identity, required: RequiredAccess, tenancy: TenancyMode) -> Arc<str> {
    match find_own_tenants(identity, tenancy).filter(|_| required == RequiredAccess::TenantAdmin) {
        Some(own) => {
            let tenants = Vec::from_iter(own.iter().map(TenantId::as_str)).join(", ");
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
        RequiredAccess::Needs(AccessRight::Push | AccessRight::Query | AccessRight::WriteSettings) => true,
        // A token that has the permission `delete` itself must also allow the tenant `anonymous`. Tokens in the older format of the tokens
        // file are exempt. They may delete because they have `admin`, no matter which tenants they list.
        RequiredAccess::Needs(AccessRight::Delete) => identity.grant.rights.has(AccessRight::Delete),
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
        Some(other) => {
            Err(denied(format!("this token does not allow the tenant {other}, which the header X-Scope-OrgID names")))
        }
        None => Ok(()),
    }
}

/// Returns the value of a tenant header, or `None` for an empty list.
pub(super) fn to_header(tenants: &[TenantId]) -> Result<Option<HeaderValue>, StatusError> {
    let text = tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|");
    let value = (!text.is_empty()).then(|| HeaderValue::try_from(text)).transpose();
    value.map_err(|_| StatusError::internal("the tenant id contains characters that are not valid in an HTTP header"))
}
