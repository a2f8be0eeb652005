//! Reports to a tenant the pushes that its own tokens can no longer make, for example because one was revoked.

use std::fmt::Debug;
use std::sync::Arc;

use flamelake_model::{StatusError, TenantId};
use http::HeaderMap;

use super::AccessGuard;
use super::scope::tenant_header;
use crate::{TenancyMode, TenantScope, credentials, hash_token, to_fingerprint};

/// Receives the pushes that were refused although their token is, or was, one of the tenant's own.
pub trait RefusedPushListener: Debug + Send + Sync {
    /// `message` names the token and the reason.
    fn note_refused_push(&self, tenant: &TenantId, message: &str);
}

impl AccessGuard {
    /// Reports refused pushes to `listener`. It is `None` in a process that accepts no pushes.
    pub fn with_refused_push_listener(self, listener: Option<Arc<dyn RefusedPushListener>>) -> Self {
        Self { refused_pushes: listener, ..self }
    }

    /// Anybody can name a tenant in a request. So a push is reported only if its token was created for that tenant.
    pub(super) fn report_refused_push(&self, tenancy: TenancyMode, headers: &HeaderMap, error: &StatusError) {
        let Some(listener) = &self.refused_pushes else { return };
        let Some((name, scope)) = self.find_former_scope(headers) else { return };
        if let Some(tenant) = find_pushed_tenant(tenancy, &scope, headers) {
            listener
                .note_refused_push(&tenant, &format!("a push with the token {name:?} was refused: {}", error.message));
        }
    }

    /// Returns the name and the tenants of the request's token, which need not be valid any more.
    fn find_former_scope(&self, headers: &HeaderMap) -> Option<(Arc<str>, TenantScope)> {
        let token = credentials::token(headers).ok()?;
        let file = self.tokens.as_ref()?;
        let (name, mut scope) = match file.find(&token).or_else(|| file.find_deleted(&token)) {
            Some(identity) => (identity.name, identity.grant.tenants),
            None => self.find_stored(&token).and_then(|stored| Some((stored.name, stored.tenants?)))?,
        };
        if let Some(gate) = &self.gate {
            scope.lose(gate.list_lost_tenants(&to_fingerprint(&hash_token(&token))));
        }
        Some((name, scope))
    }
}

/// Returns the tenant in which a push would have been stored, if `scope` allows it.
fn find_pushed_tenant(tenancy: TenancyMode, scope: &TenantScope, headers: &HeaderMap) -> Option<TenantId> {
    match tenancy {
        TenancyMode::Single => Some(TenantId::anonymous()).filter(|tenant| scope.allows(tenant)),
        TenancyMode::Multi => TenantId::parse(tenant_header(scope, headers).ok()??.to_str().ok()?).ok(),
    }
}
