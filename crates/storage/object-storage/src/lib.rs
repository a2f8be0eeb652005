//! The bucket, which holds all durable data: backends, retries, metrics, the startup probe, fault injection, and a
//! conformance suite.
//!
//! The crate handles only keys and bytes, and small [`NumberedDocument`]s. It has no code for blocks, logs or catalogs.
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
#[cfg(any(test, feature = "test-suite"))]
pub mod suite;

pub use bucket::arbiter::{ArbiterError, CreateArbiter};
pub use bucket::local_cache::{LocalCache, LocalCacheConfig};
pub use bucket::upload::ObjectUpload;
pub use bucket::{Bucket, BucketDeps, ObjectEntry, PutOutcome};
pub use config::{AzureConfig, FilesystemConfig, GcsConfig, S3Config, StorageConfig, TestingConfig};
pub use disk::FreeSpaceLevel;
pub use error::StorageError;
pub use leftovers::remove_unfinished_files;
pub use numbered::{DocumentStateId, NumberedDocument};
pub use probe::{StoreFeatureCheck, VERSIONING_WARNING};
pub use retry::RetryPolicy;
pub use store_time::StoreClockEstimate;
