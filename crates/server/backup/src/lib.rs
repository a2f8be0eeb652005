//! Backups and restores (docs/design/backup.md). A [`BackupRequest`] adds a snapshot to a backup location, and a [`RestoreRequest`] copies
//! a snapshot back into a storage. A [`RepairRequest`] replaces damaged blocks, with or without a backup.
//!
//! In backups and restores, each tenant succeeds or fails independently. The decisions are pure functions with unit tests:
//!
//! | Question | Module |
//! |---|---|
//! | Which snapshots have a wrong time? | `timeline` |
//! | What may a backup remove? | `backup::expiry` |
//! | Which snapshots does a restore read? | `restore::choice` |
//! | May this tenant get these profiles? | `restore::permission` |
//! | Which profiles does it lack? | `restore::comparison` |
//!
//! Terms that all modules use:
//!
//! - The *storage* is the bucket that the servers use. A *place* is a storage or a backup.
//! - The *directory* is the list of tenants, limits and tokens. An *owner* is a tenant or the directory.
//! - A snapshot is stored as a *manifest*, with one *part* per owner. A part refers to an *index*, which lists the owner's objects.
//! - A *document* is an object that belongs neither to a block nor to the catalog, such as a tenant's settings.
//! - The *layout* is the set of objects under the keys that a storage uses. In a backup, it holds the newest snapshot.
//! - A *life* is one use of a tenant's name, until that tenant is erased. The *target* is the tenant that a restore writes to.
//!
//! The crate does not read the configuration and prints nothing.

mod place;
mod progress;
mod objects;
mod stored_block;
mod spool;
mod index;
mod manifest;
mod layout;
mod timeline;
mod history;
mod listing;
mod patterns;
mod lease;
mod backup;
mod restore;

pub use backup::{BackupReport, BackupRequest};
pub use listing::{SnapshotSummary, list_snapshots};
pub use patterns::{find_stored_tenants, find_tenants_of_snapshot};
pub use place::StorageOrBackup;
pub use progress::{ProgressCounters, ProgressEvent, ProgressReporter, format_timestamp};
pub use restore::{ChangesToUndo, RepairCounts, RepairRequest, RestoreRequest, RestoredProfileCounts};
