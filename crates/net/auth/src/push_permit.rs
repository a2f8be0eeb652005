//! Lets the distributor check the tenants that a label chooses. The access check cannot do that, because it does not read the body.

use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError, TenantId};

use crate::{AccessAttempt, AccessRight, TenantAndTokenDirectory, TenantList, TenantRemovalDetector, TenantScope};

/// The tenants to which the caller may push. It is stored in the extensions of an admitted push if multi-tenancy is on. Without it, a
/// push reaches only the tenant that it names.
#[derive(Clone, Debug)]
pub struct PushPermit {
    pub(crate) scope: TenantScope,
    pub(crate) token_name: Option<Arc<str>>,
    pub(crate) address: String,
    pub(crate) gate: Arc<dyn TenantAndTokenDirectory>,
    pub(crate) list: Arc<dyn TenantList>,
}

impl PushPermit {
    /// Checks a tenant as if the request had named it in its header. The push must then run under the returned detector.
    pub fn check(&self, tenant: &TenantId) -> Result<TenantRemovalDetector, StatusError> {
        if !self.scope.allows(tenant) {
            let message = format!("this token does not allow the tenant {tenant}");
            return Err(StatusError::new(ErrorCode::PermissionDenied, message));
        }
        // Note the tenant's life first. An erasure that begins after the check then still stops the push.
        let detector = TenantRemovalDetector::new(&self.gate, vec![tenant.clone()]);
        self.gate.check_tenant(tenant, AccessRight::Push)?;
        Ok(detector)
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
