//! The objects that record a delete's progress in the bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::delete_objects::{
    self, BlockEmptiedByDelete, DELETE_UNDO_RECORD_FILE_NAME, DELETION_RECORD_FORMAT_VERSION, DeleteUndoRecord,
    EMPTIED_BLOCK_RECORD_PREFIX, LogPositionsAtDeleteStart, REMOVED_BLOCK_RECORD_PREFIX, StoredDeleteRequest,
    verify_and_decode_record,
};
use flamelake_catalog::{CatalogState, DeletePredicate};
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StorageError};
use flamelake_wire::deletes::{DeleteRequestState, DeleteRequestStatus, DeletionReceipt, UndeletedDataNotice};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::ProfileDeletionError;
use crate::merge::MergeCounts;

/// An object that has a fixed name in the delete's folder.
pub(super) trait DeleteObject: Serialize + DeserializeOwned {
    const NAME: &'static str;
}

/// A progress record of a delete request. It states that the blocks in the catalog no longer contain any row that matches the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rewritten {
    pub(super) format: u32,
    pub(super) at_ms: i64,
    pub(super) version: u64,
    /// The blocks that were stored in the bucket but not listed in the catalog when the last matching row was removed. They may still hold
    /// deleted rows, so the delete request is done only when their files are gone.
    pub(super) waiting: BTreeSet<Ulid>,
    /// Whether the release that wrote this record could fill in `remaining`, the matching data that could not be deleted. If false, an
    /// absent `remaining` means unknown.
    #[serde(default)]
    pub(super) knows_remaining: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) remaining: Option<UndeletedDataNotice>,
}

/// Counts of the rows and bytes that the rewrite of one block removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RemovedRows {
    pub(super) format: u32,
    pub(super) block: Ulid,
    /// The ids of the blocks from which `block` was merged or rewritten.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sources: Vec<Ulid>,
    pub(super) profiles: u64,
    pub(super) samples: u64,
    pub(super) bytes: u64,
    /// The hashes of the services of these rows. Releases up to 0.7.0 do not write them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    services: Option<BTreeSet<u32>>,
}

impl DeleteObject for StoredDeleteRequest {
    const NAME: &'static str = delete_objects::DELETE_REQUEST_FILE_NAME;
}

impl DeleteObject for LogPositionsAtDeleteStart {
    const NAME: &'static str = delete_objects::DELETE_LOG_POSITIONS_FILE_NAME;
}

impl DeleteObject for Rewritten {
    const NAME: &'static str = delete_objects::DELETION_APPLIED_FILE_NAME;
}

impl DeleteObject for DeletionReceipt {
    const NAME: &'static str = delete_objects::DELETE_RECEIPT_FILE_NAME;
}

impl Rewritten {
    pub(super) fn new(
        at_ms: i64,
        version: u64,
        waiting: BTreeSet<Ulid>,
        remaining: Option<UndeletedDataNotice>,
    ) -> Self {
        Self { format: DELETION_RECORD_FORMAT_VERSION, at_ms, version, waiting, knows_remaining: true, remaining }
    }

    pub(super) fn to_receipt(
        &self,
        request: &StoredDeleteRequest,
        done_at_ms: i64,
        removed: &[RemovedRows],
    ) -> DeletionReceipt {
        let sum = |of: fn(&RemovedRows) -> u64| removed.iter().map(of).fold(0, u64::saturating_add);
        DeletionReceipt {
            format: DELETION_RECORD_FORMAT_VERSION,
            id: request.id,
            requested_at_ms: request.at_ms,
            rewritten_at_ms: self.at_ms,
            done_at_ms,
            blocks: removed.len() as u64,
            profiles: sum(|removed| removed.profiles),
            samples: sum(|removed| removed.samples),
            bytes: sum(|removed| removed.bytes),
            kept: None,
            remaining: self.remaining.clone(),
        }
    }

    /// Returns the blocks in the catalog that may still contain rows that the delete request should have removed. This happens if a catalog
    /// repair or a restored backup has brought an old block back. Blocks that were merged from such a block are included.
    pub(super) fn suspects(&self, fence: &LogPositionsAtDeleteStart, state: &CatalogState) -> Vec<Arc<BlockMeta>> {
        let was_not_live =
            |meta: &BlockMeta| meta.sources.iter().chain([&meta.ulid]).any(|id| self.waiting.contains(id));
        state
            .blocks
            .values()
            .filter(|meta| was_not_live(meta) && fence.were_all_rows_pushed_earlier(&meta.log_ranges))
            .cloned()
            .collect()
    }
}

impl RemovedRows {
    pub(super) fn new(block: &BlockMeta, counts: MergeCounts, bytes: u64) -> Self {
        Self {
            format: DELETION_RECORD_FORMAT_VERSION,
            block: block.ulid,
            sources: block.sources.clone(),
            profiles: counts.deleted_profiles,
            samples: counts.deleted_samples,
            services: Some(counts.deleted_services),
            bytes,
        }
    }
}

/// The folder that holds one delete's objects.
#[derive(Clone, Debug)]
pub(super) struct DeleteFolder {
    bucket: Bucket,
    prefix: String,
    pub(super) id: Ulid,
}

impl DeleteFolder {
    pub(super) fn new(bucket: &Bucket, tenant: &TenantId, id: Ulid) -> Self {
        Self { bucket: bucket.clone(), prefix: format!("{}{id}/", delete_objects::delete_requests_folder(tenant)), id }
    }

    /// Lists a tenant's delete requests by id, each with the names of the files in its folder. Folders in which the request itself is not
    /// stored are left out.
    pub(super) async fn list(
        bucket: &Bucket,
        tenant: &TenantId,
    ) -> Result<BTreeMap<Ulid, BTreeSet<String>>, ProfileDeletionError> {
        let prefix = delete_objects::delete_requests_folder(tenant);
        let entries = bucket.list(&prefix).await;
        let entries = entries.map_err(|source| ProfileDeletionError::Storage { key: prefix.clone(), source })?;
        let mut found: BTreeMap<Ulid, BTreeSet<String>> = BTreeMap::new();
        for entry in entries {
            let rest = entry.key.strip_prefix(&prefix).unwrap_or_default();
            if let Some((id, name)) = rest.split_once('/')
                && let Ok(id) = Ulid::from_string(id)
            {
                found.entry(id).or_default().insert(name.to_owned());
            }
        }
        found.retain(|_, files| files.contains(StoredDeleteRequest::NAME));
        Ok(found)
    }

    pub(super) async fn request(&self) -> Result<Option<StoredDeleteRequest>, ProfileDeletionError> {
        self.get().await
    }

    pub(super) async fn predicate(
        &self,
    ) -> Result<Option<(StoredDeleteRequest, DeletePredicate)>, ProfileDeletionError> {
        let Some(request) = self.request().await? else { return Ok(None) };
        let predicate = request.predicate().map_err(|error| self.damaged(StoredDeleteRequest::NAME, &error.message))?;
        Ok(Some((request, predicate)))
    }

    pub(super) async fn fence(&self) -> Result<Option<LogPositionsAtDeleteStart>, ProfileDeletionError> {
        self.get().await
    }

    pub(super) async fn rewritten(&self) -> Result<Option<Rewritten>, ProfileDeletionError> {
        self.get().await
    }

    /// Writes an object into the delete request's folder, unless it already exists. Another process may have written it first, so call
    /// [`Self::get`] to learn the content that counts.
    pub(super) async fn put_new<T: DeleteObject>(&self, object: &T) -> Result<(), ProfileDeletionError> {
        let key = format!("{}{}", self.prefix, T::NAME);
        let put = self.bucket.put_if_absent(&key, encode(object)).await;
        put.map_err(|source| ProfileDeletionError::Storage { key, source })?;
        Ok(())
    }

    /// Writes an object unless it already exists, and returns the stored version.
    pub(super) async fn put_or_get<T: DeleteObject>(&self, object: &T) -> Result<T, ProfileDeletionError> {
        self.put_new(object).await?;
        self.get().await?.ok_or_else(|| self.damaged(T::NAME, "the object is missing"))
    }

    async fn get<T: DeleteObject>(&self) -> Result<Option<T>, ProfileDeletionError> {
        self.read(T::NAME).await
    }

    async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ProfileDeletionError> {
        let key = format!("{}{name}", self.prefix);
        match self.bucket.get(&key).await {
            Ok(bytes) => verify_and_decode_record(&bytes)
                .map(Some)
                .map_err(|reason| ProfileDeletionError::Damaged { key, reason }),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(source) => Err(ProfileDeletionError::Storage { key, source }),
        }
    }

    pub(super) async fn put_removed(&self, removed: &RemovedRows) -> Result<(), ProfileDeletionError> {
        let key = format!("{}{REMOVED_BLOCK_RECORD_PREFIX}{}.json", self.prefix, removed.block);
        let put = self.bucket.put(&key, encode(removed)).await;
        put.map_err(|source| ProfileDeletionError::Storage { key, source })
    }

    pub(super) async fn put_emptied(&self, emptied: &BlockEmptiedByDelete) -> Result<(), ProfileDeletionError> {
        let key = format!("{}{EMPTIED_BLOCK_RECORD_PREFIX}{}.json", self.prefix, emptied.block);
        let put = self.bucket.put(&key, encode(emptied)).await;
        put.map_err(|source| ProfileDeletionError::Storage { key, source })
    }

    async fn read_removed(&self) -> Result<Vec<RemovedRows>, ProfileDeletionError> {
        let prefix = format!("{}{REMOVED_BLOCK_RECORD_PREFIX}", self.prefix);
        // List the whole folder and filter, because some object stores list only by whole path segments.
        let entries = self.bucket.list(&self.prefix).await;
        let entries = entries.map_err(|source| ProfileDeletionError::Storage { key: prefix.clone(), source })?;
        let mut all = Vec::new();
        for entry in entries.iter().filter(|entry| entry.key.starts_with(&prefix)) {
            all.extend(self.read::<RemovedRows>(&entry.key[self.prefix.len()..]).await?);
        }
        Ok(all)
    }

    /// Reads the records of the rows that the delete has removed, one for each rewritten block.
    pub(super) async fn removed(&self) -> Result<Vec<RemovedRows>, ProfileDeletionError> {
        let mut all = self.read_removed().await?;
        // Drop the records of rewrites that were never committed, so that no row counts twice. For example, block A is rewritten, but a
        // merge first replaces A with B, which is then rewritten too. Both records count the same rows. B's record lists A as a source, so
        // A's record is dropped.
        let lost: BTreeSet<Ulid> = all.iter().flat_map(|removed| removed.sources.clone()).collect();
        all.retain(|removed| !lost.contains(&removed.block));
        Ok(all)
    }

    /// Returns the hashes of the services from which the delete has removed rows, or `None` if a record lacks them.
    pub(super) async fn list_affected_services(&self) -> Result<Option<BTreeSet<u32>>, ProfileDeletionError> {
        let of_blocks: Option<Vec<_>> =
            self.read_removed().await?.into_iter().map(|removed| removed.services).collect();
        Ok(of_blocks.map(|of_blocks| of_blocks.into_iter().flatten().collect()))
    }

    pub(super) async fn status(&self) -> Result<Option<DeleteRequestStatus>, ProfileDeletionError> {
        let Some(request) = self.request().await? else { return Ok(None) };
        let fence = self.fence().await?;
        let rewritten = self.rewritten().await?;
        let receipt = self.get::<DeletionReceipt>().await?;
        let state = match (&receipt, &rewritten, &fence) {
            (Some(_), _, _) => DeleteRequestState::Done,
            (None, Some(_), _) => DeleteRequestState::Purging,
            (None, None, Some(_)) => DeleteRequestState::Rewriting,
            (None, None, None) => DeleteRequestState::Accepted,
        };
        Ok(Some(DeleteRequestStatus {
            id: request.id,
            state,
            selector: request.selector,
            profile_type: request.profile_type,
            start: Some(request.start_ms).filter(|start| *start != i64::MIN),
            end: Some(request.end_ms).filter(|end| *end != i64::MAX),
            requested_at_ms: request.at_ms,
            requested_by: request.by,
            fenced_at_ms: fence.map(|fence| fence.at_ms),
            rewritten_at_ms: rewritten.as_ref().map(|rewritten| rewritten.at_ms),
            expected_done_at_ms: None,
            remaining: receipt
                .as_ref()
                .and_then(|receipt| receipt.remaining.clone())
                .or(rewritten.and_then(|rewritten| rewritten.remaining)),
            receipt,
            undone_at_ms: self.read::<DeleteUndoRecord>(DELETE_UNDO_RECORD_FILE_NAME).await?.map(|undone| undone.at_ms),
        }))
    }

    pub(super) fn damaged(&self, name: &str, reason: &str) -> ProfileDeletionError {
        ProfileDeletionError::Damaged { key: format!("{}{name}", self.prefix), reason: reason.to_owned() }
    }
}

fn encode(object: &impl Serialize) -> Bytes {
    delete_objects::encode_delete_record(object).into()
}
