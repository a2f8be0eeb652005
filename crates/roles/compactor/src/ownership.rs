//! Decides which compactor is responsible for (*owns*) which tenant. If two processes both own a tenant, work is duplicated but no data is
//! lost.

use std::fmt::Debug;

use flamelake_model::TenantId;

/// Decides whether this process merges a tenant's blocks.
pub trait TenantOwnership: Debug + Send + Sync {
    /// Whether this process is the compactor that is currently responsible for the tenant. Called before each merge.
    fn owns(&self, tenant: &TenantId) -> bool;

    /// Whether compaction of this tenant is currently forbidden. That applies to every compactor, not only to the one that is responsible
    /// for the tenant.
    fn is_barred(&self, _tenant: &TenantId) -> bool {
        false
    }

    /// This process's position among the compactors that share the merges of large tenants. `None` if it works alone.
    fn position(&self) -> Option<CompactorIndexAndCount> {
        None
    }

    /// Whether this process can already tell which tenants it is responsible for. The compactor's first rounds wait for this, because a
    /// round that runs too early does nothing, and the next one may be much later.
    fn is_ready(&self) -> bool {
        true
    }
}

/// A compactor's position among those that share the merges of large tenants, for example index 1 of 3. It runs the tasks for which
/// `task.lane % count == index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactorIndexAndCount {
    /// The position of this process, from 0.
    pub index: usize,
    /// The number of compactors.
    pub count: usize,
}

/// The ownership for a single process, which owns all tenants.
#[derive(Clone, Copy, Debug, Default)]
pub struct SingleCompactorOwnership;

impl TenantOwnership for SingleCompactorOwnership {
    fn owns(&self, _: &TenantId) -> bool {
        true
    }
}
