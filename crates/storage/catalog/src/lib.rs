//! The catalog: which blocks of a tenant are live, and how far blocks cover each log (promise P2; docs/design/catalog.md).
//!
//! A catalog is a chain of commits. Each commit is an object that can be created only once. A [`CatalogState`] is the result of the chain
//! up to some version. [`CatalogStore::load`] confirms the newest version, and [`CatalogStore::commit`] extends the chain. Both decide by
//! what is stored, never by an assumption about which writer won a race.
//!
//! The catalog is only an index of the blocks. A damaged catalog is therefore repaired from the blocks, and the sweeper destroys a block
//! only with proof that its rows are not needed (promise P9).
//!
//! Terms that the modules use:
//!
//! - A block is *live* if queries read it. A *removed* block is no longer live, but its files still exist. An *unlisted* block has files,
//!   but the catalog does not know it. To *adopt* it is to make it live.
//! - A *flush* is an ingester's writing of rows from its write-ahead log into blocks. A log's *watermark* is the last segment whose rows
//!   are in blocks.
//! - A *checkpoint* stores a whole state, so that readers need not apply all commits.
//! - The *floor* is a block id at or below which no block can be added. It keeps a late commit from adding a block that was swept.
//! - An *abridged* entry describes a block with a summary instead of its lists of files and partitions.
//!
//! The crate knows nothing about the ingesters' memory or the ring, and does not read samples.

mod config;
mod error;
mod commit;
mod ranges;
mod entry;
mod state;
mod marks;
mod keys;
mod footprint;
mod cache;
mod partition_list_cache;
mod upgrade;
mod store;
mod installation;
mod load;
mod chain;
mod changes;
mod newest;
mod checkpoints;
mod write;
mod inventory;
mod partition_lists;
mod predicate;
pub mod delete_objects;
mod erasures;
mod select;
mod audit;
mod duplicates;
mod repair;
mod adopt;
mod copy;
mod watermarks;
mod grace;
mod sweep;
mod metrics;
#[cfg(test)]
mod fuzz;

pub use audit::OrphanBlockKeepReason;
pub use commit::{CATALOG_FORMAT_MAX, CATALOG_FORMAT_WITH_SHARDS, Commit, RemovalReason, StoredCommit};
pub use config::CatalogConfig;
pub use copy::{CatalogRepairPreview, SuspectedDataLoss, WriteAheadLogName};
pub use entry::ServiceNamesInSelector;
pub use error::CatalogError;
pub use flamelake_block::meta::{BlockMeta, Ulid, WriteAheadLogRange};
pub use flamelake_block::shard::Shard;
pub use grace::{BlockRemovalCondition, CleanupOnset, GracePeriodProgress};
pub use inventory::estimate_disk_bytes;
pub use keys::damaged_blocks_folder;
pub use marks::{IngesterMark, IngestersToQuery};
pub use partition_list_cache::{PartitionList, PartitionSummary, ServiceWithProfileTypes};
pub use predicate::{DeletePredicate, SeriesMatchOutcome};
pub use ranges::is_non_final_block_of_flush;
pub use repair::CatalogVerificationReport;
pub use state::{CatalogState, InvalidCommitError};
pub use store::CatalogStore;
pub use sweep::GarbageCollectionReport;
pub use watermarks::BACKUP_RESTORE_LOG_NAME_PREFIX;
pub use write::CatalogCommitOutcome;
