//! The catalog: which blocks of a tenant count, and up to where each log lies in blocks (promise P2; docs/design/catalog.md).
//!
//! A chain of commits, each an object whose name can be taken once; a [`CatalogState`] is what the chain up to a version says.
//! [`CatalogStore::load`] confirms and [`CatalogStore::commit`] extends it; both judge by what is stored, never by who they think won.
//!
//! The catalog is an index of the blocks, so a damaged one is repaired from them, and the sweeper destroys a block only with proof
//! (promise P9).
//!
//! Knows nothing of heads and rings, and reads no samples.

mod config;
mod error;
mod commit;
mod ranges;
mod state;
mod keys;
mod cache;
mod store;
mod load;
mod chain;
mod newest;
mod write;
mod inventory;
mod erasures;
mod select;
mod survey;
mod duplicates;
mod repair;
mod grace;
mod sweep;
mod metrics;
#[cfg(test)]
mod fuzz;

pub use commit::{Commit, Removal, StoredCommit};
pub use config::CatalogConfig;
pub use erasures::{EmptiedBlock, delete_objects};
pub use error::CatalogError;
pub use flamelake_block::meta::{LogRange, Ulid};
pub use grace::{Condition, Wait};
pub use repair::Verification;
pub use state::{CatalogState, InvalidCommit};
pub use store::CatalogStore;
pub use survey::KeepReason;
pub use sweep::SweepReport;
pub use write::CommitOutcome;
