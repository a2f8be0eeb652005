//! Opens the log store that the configuration names.

use std::path::Path;
use std::sync::Arc;

use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

use crate::{BucketLogStore, FileLogStore, JournalConfig, JournalError, JournalMetrics, LogStore};

/// Opens the log store that `log.url` names.
pub fn open_log_store(
    config: &JournalConfig,
    bucket: &Bucket,
    clock: SharedClock,
    registry: &Registry,
) -> Result<Arc<dyn LogStore>, JournalError> {
    let metrics = JournalMetrics::register(registry);
    Ok(match LogLocation::from_url(&config.url)? {
        LogLocation::Folder(folder) => Arc::new(FileLogStore::open(folder, config.file_bytes.0, clock, metrics)?),
        LogLocation::Bucket => Arc::new(BucketLogStore::new(bucket.clone(), config.tombstone_keep, clock, metrics)),
    })
}

/// Where write-ahead logs are stored, as set by `log.url`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLocation<'a> {
    /// The logs are in the bucket.
    Bucket,
    /// The logs are in this folder on a local disk.
    Folder(&'a Path),
}

impl<'a> LogLocation<'a> {
    /// Parses a value of `log.url`.
    pub fn from_url(url: &'a str) -> Result<Self, JournalError> {
        // An empty `log.url` means the bucket here. If the storage is a local folder, the caller has already replaced the empty value with
        // a folder next to the blocks.
        if url == "bucket" || url.is_empty() {
            return Ok(Self::Bucket);
        }
        match url.strip_prefix("file://") {
            Some(path) if !path.is_empty() => Ok(Self::Folder(Path::new(path))),
            _ => Err(JournalError::Config { reason: format!("log.url is {url:?}; use file://<folder> or bucket") }),
        }
    }

    /// Returns the local folder, or `None` if the logs are in the bucket.
    pub fn as_folder(self) -> Option<&'a Path> {
        match self {
            Self::Bucket => None,
            Self::Folder(folder) => Some(folder),
        }
    }
}
