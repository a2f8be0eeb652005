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
    Ok(match log_folder(&config.url)? {
        Some(folder) => Arc::new(FileLogStore::open(folder, config.file_bytes.0, clock, metrics)?),
        None => Arc::new(BucketLogStore::new(bucket.clone(), config.tombstone_keep, clock, metrics)),
    })
}

/// Returns the folder that a value of `log.url` names, or `None` for the bucket.
pub fn log_folder(url: &str) -> Result<Option<&Path>, JournalError> {
    // An empty `log.url` means the bucket here. If the storage is a local folder, the caller has already replaced the empty value with a
    // folder next to the blocks.
    if url == "bucket" || url.is_empty() {
        return Ok(None);
    }
    match url.strip_prefix("file://") {
        Some(path) if !path.is_empty() => Ok(Some(Path::new(path))),
        _ => Err(JournalError::Config { reason: format!("log.url is {url:?}; use file://<folder> or bucket") }),
    }
}
