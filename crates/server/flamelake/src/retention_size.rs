//! Divides `compactor.retention-size` between the write-ahead log and the data of the tenants (docs/design/catalog.md#retention-by-size).

use std::path::Path;

use anyhow::ensure;
use flamelake_compactor::RetentionSize;
use flamelake_config::{ByteSize, ConfigValueType as _, ConfiguredValues};
use flamelake_object_storage::{Bucket, SizeLimit, StorageConfig};

use crate::config::ServerSettings;

/// The write-ahead log gets `1 / LOG_SHARE` of `compactor.retention-size`.
const LOG_SHARE: u64 = 32;
/// The write-ahead log gets at least this many bytes, because a smaller log would fill up during a flush. If `compactor.retention-size` is
/// very small, the log gets only `1 / SMALL_LOG_SHARE` of it instead.
const SMALL_LOG_BYTES: u64 = 64 << 20;
const SMALL_LOG_SHARE: u64 = 6;
/// The space to reserve for the write-ahead log, as a multiple of its size limit. During a flush, its rows are stored twice: in the log and
/// in the new blocks.
const LOG_COPIES: u64 = 2;
/// The minimum number of files into which the write-ahead log is divided, because it frees space only in whole files.
const LOG_FILES: u64 = 8;
/// A warning is shown if `compactor.retention-size` exceeds this percentage of the disk. The rest of the disk must stay free as a reserve.
const DISK_PERCENT_MAX: u64 = 85;

/// Returns `compactor.retention-size` in bytes, or 0 if there is no limit.
fn resolve(settings: &ServerSettings) -> u64 {
    to_bytes(settings.compactor.retention_size, &settings.storage)
}

fn to_bytes(size: RetentionSize, storage: &StorageConfig) -> u64 {
    match size {
        RetentionSize::Bytes(size) => size.0,
        RetentionSize::PercentOfDisk(percent) => measure_disk(storage).unwrap_or(0) / 100 * u64::from(percent),
    }
}

/// Returns the size of the disk that holds the blocks. `None` if they are in a bucket, or if the disk reports no size.
fn measure_disk(storage: &StorageConfig) -> Option<u64> {
    let folder = Path::new(&storage.filesystem.dir);
    let bytes = folder.ancestors().chain([Path::new(".")]).find_map(|path| fs4::total_space(path).ok());
    bytes.filter(|bytes| storage.backend == "filesystem" && *bytes > 0)
}

/// Lowers the size limits of the write-ahead log to fit `compactor.retention-size`, unless the operator has set them.
pub(crate) fn derive(settings: &mut ServerSettings, values: &ConfiguredValues) {
    let size = resolve(settings);
    if size == 0 {
        return;
    }
    let log = &mut settings.journal;
    if !values.is_explicitly_set("log.bytes-max") {
        let share = (size / LOG_SHARE).max(SMALL_LOG_BYTES.min(size / SMALL_LOG_SHARE));
        log.bytes_max = ByteSize(log.bytes_max.0.min(share));
    }
    if !values.is_explicitly_set("log.file-bytes") {
        log.file_bytes = ByteSize(log.file_bytes.0.min(log.bytes_max.0 / LOG_FILES));
    }
}

/// Limits the tenants' files in `bucket` to the space that the write-ahead log leaves. The settings must have passed [`derive()`].
pub(crate) fn limit(bucket: Bucket, settings: &ServerSettings) -> Bucket {
    if resolve(settings) == 0 {
        return bucket;
    }
    let size = settings.compactor.retention_size;
    let storage = settings.storage.clone();
    let log_bytes = settings.journal.bytes_max.0.saturating_mul(LOG_COPIES);
    bucket.with_size_limit("tenants/", move || SizeLimit {
        bytes_max: to_bytes(size, &storage).saturating_sub(log_bytes),
    })
}

/// Refuses a size that cannot work, and returns a warning if it does not fit the disk.
pub(crate) fn check(settings: &ServerSettings, values: &ConfiguredValues) -> anyhow::Result<Option<String>> {
    let written = settings.compactor.retention_size;
    if written == RetentionSize::Bytes(ByteSize(0)) {
        return Ok(None);
    }
    let size = ByteSize(resolve(settings));
    ensure!(
        !settings.has_peers(),
        "compactor.retention-size works only on a single server, not in a cluster. Remove it, and limit each tenant's data \
         by age with retention-period or by size with distributor.max-stored-bytes"
    );
    ensure!(
        size.0 > 0,
        "compactor.retention-size is {}, but the storage is not a disk with a known size: write a size such as 40GiB",
        written.to_text()
    );
    ensure!(
        !values.is_explicitly_set("log.bytes-max") || settings.journal.bytes_max.0 <= size.0 / 4,
        "log.bytes-max is more than a quarter of compactor.retention-size, which includes the log: lower it, or leave it out"
    );
    Ok(measure_disk(&settings.storage).filter(|bytes| size.0 > bytes / 100 * DISK_PERCENT_MAX).map(|bytes| {
        format!(
            "compactor.retention-size is {}, but the disk has {} MiB, so it can fill up and refuse pushes: set at most \
             {DISK_PERCENT_MAX} % of the disk",
            written.to_text(),
            bytes >> 20
        )
    }))
}
