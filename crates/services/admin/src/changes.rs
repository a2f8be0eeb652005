//! Stores the tenants and tokens as a sequence of numbered changes. Changes are never deleted. So their numbers are never reused, and they
//! also serve as the audit trail. Only the erasure of a tenant [rewrites](crate::redaction) them.

use flamelake_api::roles::broadcast::encode_cluster_message_as_json;
use flamelake_block::meta::{add_checksum_to_json, has_valid_json_checksum};
use flamelake_model::{ErrorCode, HasErrorCode, StatusError};
use flamelake_object_storage::{Bucket, StorageError};
use futures::future::join_all;

use crate::records::Change;

const FORMAT: u32 = 1;
/// The format of a change that has plans. An earlier release must refuse it, because it would ignore the retention of a plan.
const FORMAT_WITH_PLANS: u32 = 2;
const FOLDER: &str = "admin/changes/";
/// The key of the version marker, an object that holds a recent version number of the directory of tenants and tokens. It is stored outside
/// `admin/`, so that a starting process notices if that whole folder was lost.
const VERSION_MARKER: &str = "tenants/@directory";
pub(crate) const REQUESTS_AT_ONCE: usize = 64;

pub(crate) fn to_status(error: impl HasErrorCode + std::error::Error) -> StatusError {
    StatusError::from_error_with_code(&error)
}

fn key(version: u64) -> String {
    format!("{FOLDER}{version:020}.json")
}

/// Returns the version number in the object key of a stored change to the tenants and tokens.
pub(crate) fn version_of(key: &str) -> Option<u64> {
    key.strip_prefix(FOLDER)?.strip_suffix(".json")?.parse().ok()
}

/// The result of reading the changes to the tenants and tokens that are newer than a known version.
#[derive(Debug, Default)]
pub(crate) struct NewChanges {
    /// The readable changes in ascending order. If they include full snapshots, the list starts at the newest snapshot.
    pub(crate) changes: Vec<Change>,
    pub(crate) last_version: u64,
    /// Describes a required change that is missing or unreadable, if there is one.
    pub(crate) damage: Option<String>,
}

pub(crate) async fn read(bucket: &Bucket, version: u64) -> Result<Change, StatusError> {
    let damaged = |why: &str| StatusError::new(ErrorCode::DataLoss, format!("{} {why}", key(version)));
    let bytes = match bucket.get(&key(version)).await {
        Err(StorageError::NotFound { .. }) => return Err(damaged("is missing")),
        read => read.map_err(to_status)?,
    };
    match serde_json::from_slice::<Change>(&bytes) {
        _ if !has_valid_json_checksum(&bytes) => Err(damaged("is damaged")),
        Ok(change) if (FORMAT..=FORMAT_WITH_PLANS).contains(&change.format) && change.version == version => Ok(change),
        _ => Err(damaged("has a format that this release does not support")),
    }
}

/// Reads the changes to the tenants and tokens after the `known` version. If `known` is `None`, reads all changes that are needed to build
/// the current state. If nothing has changed, this takes one request.
pub(crate) async fn read_after(bucket: &Bucket, known: Option<u64>) -> Result<NewChanges, StatusError> {
    let marked = match known {
        Some(version) => version,
        None => match bucket.get(VERSION_MARKER).await {
            Err(StorageError::NotFound { .. }) => 0,
            read => serde_json::from_slice::<u32>(&read.map_err(to_status)?).map_or(1, u64::from),
        },
    };
    let listed = bucket.list_after(FOLDER, known.map(key).as_deref()).await.map_err(to_status)?;
    let mut versions: Vec<_> = listed.iter().filter_map(|entry| version_of(&entry.key)).collect();
    versions.sort_unstable();
    let mut new_changes =
        NewChanges { last_version: versions.iter().copied().fold(marked, u64::max), ..NewChanges::default() };
    let mut needed = new_changes.last_version;
    // Read from newest to oldest, and stop at the first full snapshot. `needed` is the newest version that has not been read yet.
    'reading: for some in versions.rchunks(REQUESTS_AT_ONCE) {
        for found in join_all(some.iter().rev().map(|version| read(bucket, *version))).await {
            match found {
                Ok(change) => {
                    let is_snapshot = change.is_snapshot;
                    if change.version == needed {
                        needed = if is_snapshot { 0 } else { needed.saturating_sub(1) };
                    }
                    new_changes.changes.push(change);
                    if is_snapshot {
                        break 'reading;
                    }
                }
                Err(error) if error.code == ErrorCode::DataLoss => new_changes.damage = Some(error.message),
                Err(error) => return Err(error),
            }
        }
    }
    new_changes.damage =
        new_changes.damage.or_else(|| (needed > known.unwrap_or(0)).then(|| format!("{} is missing", key(needed))));
    new_changes.changes.reverse();
    Ok(new_changes)
}

/// Stores a change under its version number. Returns `false` if another writer has already used that number.
pub(crate) async fn append(bucket: &Bucket, change: &mut Change) -> Result<bool, StatusError> {
    change.format = if change.records.has_plans() { FORMAT_WITH_PLANS } else { FORMAT };
    bucket
        .put_if_absent(&key(change.version), add_checksum_to_json(&encode_cluster_message_as_json(change)).into())
        .await
        .map_err(to_status)?;
    // Read the change back to find out who wrote it. "Already exists" does not prove that another writer was first: this write may have
    // succeeded, lost its response, and been retried.
    Ok(read(bucket, change.version).await?.id == change.id)
}

/// Replaces a stored change. A later snapshot must exist, so that no process builds its records from this change.
pub(crate) async fn rewrite(bucket: &Bucket, change: &Change) -> Result<(), StatusError> {
    let json = add_checksum_to_json(&encode_cluster_message_as_json(change));
    bucket.put(&key(change.version), json.into()).await.map_err(to_status)
}

pub(crate) async fn write_version_marker(bucket: &Bucket, version: u64) -> Result<(), StatusError> {
    let written = if version == 0 {
        bucket.delete(VERSION_MARKER).await
    } else {
        bucket.put(VERSION_MARKER, encode_cluster_message_as_json(&version).into()).await
    };
    written.map_err(to_status)
}
