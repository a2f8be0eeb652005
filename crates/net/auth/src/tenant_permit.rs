//! Lets a handler check the tenants that a label of a profile or of an alert chooses.
//! The access check cannot do that, because it does not read the body.

use std::sync::Arc;

use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId};

use crate::{AccessAttempt, AccessRight, TenantAndTokenDirectory, TenantList, TenantRemovalDetector, TenantScope};

/// The tenants to which the caller may write. It is stored in the extensions of an admitted push or change of settings if multi-tenancy is
/// on. Without it, a request reaches only the tenant that it names.
#[derive(Clone, Debug)]
pub struct TenantPermit {
    /// The permission that the request requires.
    pub(crate) right: AccessRight,
    pub(crate) scope: TenantScope,
    pub(crate) token_name: Option<Arc<str>>,
    pub(crate) address: String,
    pub(crate) gate: Arc<dyn TenantAndTokenDirectory>,
    pub(crate) list: Arc<dyn TenantList>,
}

impl TenantPermit {
    /// Checks a tenant as if the request had named it in its header. The write must then run under the returned detector.
    pub fn check(&self, tenant: &TenantId) -> Result<TenantRemovalDetector, StatusError> {
        if !self.scope.allows(tenant) {
            let message = format!("this token does not allow the tenant {tenant}");
            return Err(StatusError::new(ErrorCode::PermissionDenied, message));
        }
        // Note the tenant's life first. An erasure that begins after the check then still stops the write.
        let detector = TenantRemovalDetector::new(&self.gate, vec![tenant.clone()]);
        self.gate.check_tenant(tenant, self.right)?;
        Ok(detector)
    }

    /// Lists the tenants that begin with `prefix`, have profiles, and are allowed by the token.
    pub async fn list_with_prefix(&self, prefix: &str) -> Result<Vec<TenantId>, StatusError> {
        let mut tenants = self.list.find_matching(&[NamePattern::any()]).await?;
        tenants.retain(|tenant| tenant.as_str().starts_with(prefix) && self.scope.allows(tenant));
        Ok(tenants)
    }

    /// Lists the caller among the refused senders, because a label of its push to `sender` could not choose a tenant.
    pub fn record_refusal(&self, sender: &TenantId, reason: &str) {
        self.gate.record_request(AccessAttempt {
            token: self.token_name.as_deref().unwrap_or_default(),
            sha256: "",
            address: self.address.clone(),
            tenant: sender.as_str(),
            refusal: Some(reason),
        });
    }

    /// See [`TenantList::add_within_limit`].
    pub async fn add_within_limit(&self, tenant: &TenantId, prefix: &str, max: usize) -> bool {
        self.list.add_within_limit(tenant, prefix, max).await
    }
}
