//! The compactor merges blocks, removes whole blocks past their retention, runs deletes by selector, and sweeps files that no catalog
//! version needs.
//!
//! The compactor has no local state. Work that it does twice or too late is wasted but never loses data, because the catalog decides
//! which commits take effect (docs/design/catalog.md#merging).
//!
//! Terms that the modules use:
//!
//! - Each tenant has one *owner* among the compactors. A *round* is one pass over all owned tenants.
//! - A *window* is a fixed period whose blocks are merged together: 2 hours for level 1 and a day for level 2, by default.
//! - A *shard* is a subset of the services, chosen by a hash of their names. A *split* divides a block into smaller shards, and a *cut*
//!   divides it by time.
//! - A *partition* is the part of a block that holds the rows of a single service.
//! - The *fence* of a delete is the position in each write-ahead log up to which the delete applies.
//! - To *sweep* is to delete the files that the catalog no longer needs.

mod config;
mod ownership;
mod schedule;
mod shared_tenants;
mod tenants;
mod service;
mod plan;
mod sharing;
mod compact;
mod merge;
mod delete;
mod removals;
mod retention;
mod size_account;
mod size_retention;
mod hourly;
mod uploaded_files;
mod marks;
mod live_list;
mod active_merges;
mod status;
mod error;
mod metrics;

pub use compact::MergeOutcome;
pub use config::{CompactorConfig, RetentionSize};
pub use delete::{BlockAfterDelete, BlockRewrite, DeleteRequest, delete_api_routes};
pub use error::{MergeError, ProfileDeletionError};
pub use merge::ProfileIdsBySeries;
pub use ownership::{CompactorIndexAndCount, SingleCompactorOwnership, TenantOwnership};
pub use plan::{MergeInputs, MergePlanLimits, MergeTask, plan_merges, plan_sharded_merges};
pub use service::{Compactor, CompactorDeps, DeleteRequestFilter};
pub use status::{CompactorStatusRpcHandler, compactor_status_grpc_service, compactor_status_routes};
pub use uploaded_files::measure_uploads;
