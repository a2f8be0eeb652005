//! The admin API: tenants with their plans, limits and tokens, usage, and the removal of a tenant (docs/design/admin.md).
//!
//! The [`TenantDirectory`] is the list of tenants, limits and tokens. Every process keeps a copy of it up to date and serves the routes.
//! The compactor that owns a tenant counts the tenant's usage in the background, and erases its data after a removal.
//!
//! Terms in this crate:
//! - A *life* is one tenant's use of a name, until the tenant is erased. If `acme` is erased and created again, that is a second life.
//! - A *receipt* is the record that proves that a tenant was erased.
//! - A *meter* is a set of usage counters in the memory of one process.
//! - A *statement* is the stored usage of one life in one month. Closing the month stores a copy that never changes.

mod records;
mod token_keys;
mod changes;
mod access_tracker;
mod directory;
mod accounts;
mod service;
mod members;
mod limit_changes;
mod put_mode;
mod tenants;
mod plans;
mod known_tenants;
mod tenant_list;
mod token_rules;
mod tokens;
mod token_uses;
mod usage;
mod quotas;
mod former_access;
mod lost_tenants;
mod redaction;
mod audit_trail;
mod removal;
mod rounds;
mod http;
mod queries;
mod settings;
mod copy;
mod rollback;
mod restore;
mod tenant_keys;

pub use copy::TenantsAndTokensSnapshot;
pub use directory::TenantDirectory;
pub use queries::query_list_routes;
pub use records::RestoreRecord;
pub use restore::{TenantRestoreRequest, TenantsInRestoreTarget};
pub use rollback::{RollbackOutcome, TenantsAndTokensRollback};
pub use service::{AdminService, AdminServiceDeps};
pub use settings::TenantSettings;
pub use tenant_keys::TenantKeys;
pub use tenant_list::{UnflushedTenants, list_unflushed_tenants};
pub use usage::RestoreBillingExempter;

#[cfg(test)]
mod tests;
