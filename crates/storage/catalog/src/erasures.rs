//! Finds the blocks that still contain rows which a user has deleted, so that a catalog repair never brings such rows back (promise P10;
//! docs/design/deletes.md#a-delete-is-final).
//!
//! The rows of a block are compared with the stored delete requests. The result therefore depends neither on the catalog nor on how the
//! block was created.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::ReadError;
use flamelake_model::TenantId;
use flamelake_object_storage::StorageError;
use futures::future::{join_all, try_join_all};

use crate::delete_objects::{
    self, BlockEmptiedByDelete, DELETE_LOG_POSITIONS_FILE_NAME, DELETE_REQUEST_FILE_NAME, DELETION_APPLIED_FILE_NAME,
    EMPTIED_BLOCK_RECORD_PREFIX, LogPositionsAtDeleteStart, REMOVED_BLOCK_RECORD_PREFIX, StoredDeleteRequest,
    verify_and_decode_record,
};
use crate::ranges::RowSet;
use crate::{CatalogError, CatalogState, CatalogStore, DeletePredicate};

/// Maximum number of objects or blocks that are read concurrently.
const CONCURRENT_READS: usize = 16;

/// A delete request whose [`LogPositionsAtDeleteStart`] has been stored. The cutoff is the position that each write-ahead log had when the delete began.
/// Rows that were pushed later are not deleted.
#[derive(Debug)]
pub(crate) struct FencedDelete {
    id: Ulid,
    predicate: DeletePredicate,
    pub(crate) fence: LogPositionsAtDeleteStart,
    /// Whether the delete request has finished rewriting all affected blocks. From then on, the deleted rows must never become visible
    /// again.
    is_final: bool,
}

/// A tenant's stored delete requests, and which blocks they affect. The affected blocks are filled in by
/// [`CatalogStore::find_deleted_rows`].
#[derive(Debug, Default)]
pub(crate) struct StoredDeletes {
    pub(crate) deletes: Vec<FencedDelete>,
    /// The rows of blocks in which delete requests matched every row. These rows are in no block any more, but they must not be reported as
    /// data loss.
    pub(crate) emptied: RowSet,
    /// For each write-ahead log, when a delete request last emptied a block whose rows came from that log, in Unix milliseconds.
    pub(crate) emptied_at_ms: BTreeMap<String, i64>,
    /// Whether `emptied` lacks some rows, because a stored record of a completely deleted block is damaged.
    pub(crate) is_emptied_incomplete: bool,
    /// The blocks that still contain rows which a finished delete request should have removed, each with the id of that request.
    pub(crate) deleted: BTreeMap<Ulid, Ulid>,
    /// For each checked block, the number of deletes that still have to rewrite it.
    pub(crate) pending: BTreeMap<Ulid, usize>,
    /// The blocks that could not be checked, with the reason.
    pub(crate) unreadable: BTreeMap<Ulid, String>,
}

impl StoredDeletes {
    /// Looks for proof that the catalog has lost commits, and returns the name of the write-ahead log that shows it.
    ///
    /// When a delete request removes all rows of a block, it records the block's log segments. The catalog must list these segments as
    /// flushed, unless it has lost a commit. The block itself no longer exists, so comparing the catalog with the stored blocks would miss
    /// this loss.
    pub(crate) fn uncovered_log(&self, state: &CatalogState) -> Option<String> {
        let is_behind = self.deletes.iter().any(|delete| delete.fence.version > state.version);
        let uncovered = self.emptied.ranges().find(|range| match state.last_flushed_segment(&range.log) {
            // The catalog has no record of how far this log was flushed. That alone proves nothing, because a healthy catalog forgets
            // deleted logs. It proves a loss only if a delete request has recorded a later catalog version than the current one.
            0 => is_behind,
            watermark => watermark < range.to,
        });
        uncovered.map(|range| range.log.clone())
    }
}

impl CatalogStore {
    /// Reads the stored deletes of a tenant.
    pub(crate) async fn read_stored_deletes(&self, tenant: &TenantId) -> Result<StoredDeletes, CatalogError> {
        let folder = delete_objects::delete_requests_folder(tenant);
        let entries = self.inner.bucket.list(&folder).await?;
        let paths = entries.iter().filter_map(|entry| entry.key.strip_prefix(&folder)?.split_once('/'));
        let objects: BTreeSet<(Ulid, &str)> = paths.filter_map(|(id, name)| Some((id.parse().ok()?, name))).collect();
        let mut erasures = StoredDeletes::default();
        let mut fenced = Vec::new();
        let mut emptied = Vec::new();
        for &(id, name) in &objects {
            let is_final = objects.contains(&(id, DELETION_APPLIED_FILE_NAME));
            if name == DELETE_LOG_POSITIONS_FILE_NAME {
                fenced.push((id, is_final));
            } else if name.starts_with(EMPTIED_BLOCK_RECORD_PREFIX) {
                emptied.push(format!("{folder}{id}/{name}"));
            } else if is_final && let Some(block) = name.strip_prefix(REMOVED_BLOCK_RECORD_PREFIX) {
                erasures.deleted.extend(block.trim_end_matches(".json").parse().map(|block: Ulid| (block, id)));
            }
        }
        for some in fenced.chunks(CONCURRENT_READS) {
            let read = try_join_all(some.iter().map(|&(id, is_final)| self.read_delete(&folder, id, is_final))).await?;
            erasures.deletes.extend(read.into_iter().flatten());
        }
        for some in emptied.chunks(CONCURRENT_READS) {
            let read = try_join_all(some.iter().map(|key| self.read_object(key, BlockEmptiedByDelete::parse))).await?;
            erasures.is_emptied_incomplete |= read.iter().any(Option::is_none);
            for block in read.iter().flatten() {
                erasures.emptied.add(RowSet::new(block.shard, &block.log_ranges));
                for range in &block.log_ranges {
                    let at_ms = erasures.emptied_at_ms.entry(range.log.clone()).or_default();
                    *at_ms = (*at_ms).max(block.result.timestamp_ms() as i64);
                }
            }
        }
        Ok(erasures)
    }

    async fn read_delete(&self, folder: &str, id: Ulid, is_final: bool) -> Result<Option<FencedDelete>, CatalogError> {
        let parse = |bytes: &[u8]| {
            verify_and_decode_record::<StoredDeleteRequest>(bytes)?.predicate().map_err(|error| error.message)
        };
        let predicate = self.read_object(&format!("{folder}{id}/{DELETE_REQUEST_FILE_NAME}"), parse).await?;
        let fence = self
            .read_object(&format!("{folder}{id}/{DELETE_LOG_POSITIONS_FILE_NAME}"), verify_and_decode_record)
            .await?;
        Ok(predicate.zip(fence).map(|(predicate, fence)| FencedDelete { id, predicate, fence, is_final }))
    }

    /// Reads and parses one of the objects that record a delete request. Returns `None` if the object is missing or damaged, because one
    /// small object must not make a catalog repair fail. The objects `removed-<block>.json` then still name the blocks that were rewritten.
    async fn read_object<T>(
        &self,
        key: &str,
        parse: fn(&[u8]) -> Result<T, String>,
    ) -> Result<Option<T>, CatalogError> {
        match self.inner.bucket.get(key).await {
            Ok(bytes) => {
                let report = |reason: &String| {
                    tracing::error!(key, reason, "a stored record of a delete request is damaged and is ignored")
                };
                Ok(parse(&bytes).inspect_err(report).ok())
            }
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks which blocks contain deleted rows, and records the result in `erasures`. A block is read only if it has
    /// not been checked yet and a delete may match it according to its metadata.
    pub(crate) async fn find_deleted_rows(
        &self,
        tenant: &TenantId,
        erasures: &mut StoredDeletes,
        mut blocks: Vec<Arc<BlockMeta>>,
    ) -> Result<(), CatalogError> {
        blocks.retain(|meta| !erasures.deleted.contains_key(&meta.ulid) && !erasures.pending.contains_key(&meta.ulid));
        for some in blocks.chunks(CONCURRENT_READS) {
            let found = join_all(some.iter().map(|meta| self.matching_deletes(tenant, &erasures.deletes, meta))).await;
            for (meta, found) in some.iter().zip(found) {
                match found {
                    Ok(deletes) => match deletes.iter().find(|delete| delete.is_final) {
                        Some(delete) => drop(erasures.deleted.insert(meta.ulid, delete.id)),
                        None => drop(erasures.pending.insert(meta.ulid, deletes.len())),
                    },
                    Err(error) => {
                        drop(erasures.unreadable.insert(meta.ulid, CatalogError::message_if_permanent(error)?))
                    }
                }
            }
        }
        Ok(())
    }

    async fn matching_deletes<'a>(
        &self,
        tenant: &TenantId,
        deletes: &'a [FencedDelete],
        meta: &BlockMeta,
    ) -> Result<Vec<&'a FencedDelete>, ReadError> {
        let mut deletes: Vec<_> = deletes.iter().collect();
        deletes.retain(|delete| delete.fence.applies_to(meta) && delete.predicate.may_match(meta));
        if deletes.is_empty() {
            return Ok(deletes);
        }
        let predicates: Vec<_> = deletes.iter().map(|delete| &delete.predicate).collect();
        let found = self.which_predicates_match(tenant, meta.ulid, &predicates).await?;
        Ok(deletes.into_iter().zip(found).filter_map(|(delete, found)| found.then_some(delete)).collect())
    }
}
