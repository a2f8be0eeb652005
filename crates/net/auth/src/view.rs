//! Whose figures somebody may see who asks for the metrics of the process.

use flamelake_model::TenantId;

use crate::TenantScope;

/// Noted in the extensions of every request that was let in. Without it, nobody's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TenantsShown {
    /// No tenant by name.
    #[default]
    None,
    /// Those that the token may query.
    Of(TenantScope),
    /// All.
    All,
}

impl TenantsShown {
    /// May this one be named?
    pub fn has(&self, tenant: &str) -> bool {
        match self {
            Self::None => false,
            Self::Of(scope) => TenantId::parse(tenant).is_ok_and(|tenant| scope.allows(&tenant)),
            Self::All => true,
        }
    }
}
