//! The bucket, which holds all durable data: backends, retries, metrics, the startup probe, fault injection, and a
//! conformance suite.
//!
//! The crate handles only keys and bytes, and small [`VersionedTenantDocument`]s. It has no code for blocks, logs or catalogs.
//! Those rely on two properties of a store, which [`Bucket::probe_put_if_absent`] checks at startup:
//!
//! - If several writers create the same key, exactly one wins.
//! - A listing shows every finished put.

mod bucket;
mod ranges;
mod pages;
mod numbered;
mod retry;
mod hedge;
mod probe;
mod leftovers;
mod config;
mod address_style;
mod open;
mod disk;
mod store_time;
mod error;
mod failure;
mod metrics;
pub mod backup_status;
pub mod faulty;
pub mod suite;

pub use bucket::arbiter::{ConcurrentWriteArbiter, ConcurrentWriteArbiterError, InterruptedWriteCleanupReport};
pub use bucket::encryption::TenantKeySource;
pub use bucket::local_cache::{ObjectDiskCache, ObjectDiskCacheConfig};
pub use bucket::size_limit::{BytesByFolder, DISK_PAGE_BYTES, SizeLimit, SpaceReservation};
pub use bucket::upload::ObjectUpload;
pub use bucket::{Bucket, BucketDependencies, PutOutcome, StoredObjectMetadata};
pub use config::{AzureConfig, FilesystemConfig, GcsConfig, S3Config, StorageConfig, StorageFaultInjectionConfig};
pub use disk::{DiskShortage, FreeSpaceLevel, SpacePurpose};
pub use error::StorageError;
pub use leftovers::{is_file_of_finder, remove_emptied_folder, remove_unfinished_files};
pub use numbered::{DocumentUpdate, DocumentVersionId, VersionWriteOutcome, VersionedTenantDocument};
pub use probe::{BUCKET_VERSIONING_WARNING, StoreFeatureCheck};
pub use retry::RetryPolicy;
pub use store_time::ObjectStoreTimeEstimator;
