//! Writes and lists notices. A notice is an empty marker object in the bucket for one unfinished delete request. By listing the notices, a
//! compactor finds the requests that other processes have accepted for its tenants.
//!
//! A notice is only a hint. It is written after the request has been stored, and removed after the request's final report has been written.

use std::collections::BTreeMap;

use bytes::Bytes;
use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StorageError};

const FOLDER: &str = "pending-deletes/";

pub(super) async fn put(bucket: &Bucket, tenant: &TenantId, id: Ulid) -> Result<(), StorageError> {
    bucket.put(&format!("{FOLDER}{tenant}/{id}"), Bytes::new()).await
}

/// Returns the keys of all notices (the marker objects of unfinished deletes), by tenant.
pub(super) async fn list(bucket: &Bucket) -> Result<BTreeMap<TenantId, Vec<String>>, StorageError> {
    let mut notices: BTreeMap<TenantId, Vec<String>> = BTreeMap::new();
    for entry in bucket.list(FOLDER).await? {
        let path = entry.key.strip_prefix(FOLDER).and_then(|path| path.split_once('/'));
        if let Some(tenant) = path.and_then(|(tenant, _)| TenantId::parse(tenant).ok()) {
            notices.entry(tenant).or_default().push(entry.key);
        }
    }
    Ok(notices)
}
