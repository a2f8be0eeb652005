//! Which tenants a caller may see in the metrics of the process.

use flamelake_model::TenantId;

use crate::TenantScope;

/// The tenants whose metrics a caller may see. It is stored in the extensions of every admitted request. If it is missing, no tenant is
/// visible.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum VisibleTenants {
    /// The caller sees no metrics that name a tenant.
    #[default]
    None,
    /// The tenants that the token may query or administer.
    Scope(TenantScope),
    /// Every tenant.
    All,
}

impl VisibleTenants {
    /// Whether the metrics may name `tenant`.
    pub fn includes(&self, tenant: &str) -> bool {
        match self {
            Self::None => false,
            Self::Scope(scope) => TenantId::parse(tenant).is_ok_and(|tenant| scope.allows(&tenant)),
            Self::All => true,
        }
    }
}
