//! The objects in the bucket that record a request to delete profiles, and its progress (docs/design/deletes.md#format-version-1). The
//! compactor writes them. This module defines those that repairs and backups also read.

use std::collections::BTreeMap;

use flamelake_block::meta::{BlockMeta, Ulid, WriteAheadLogRange, add_checksum_to_json, has_valid_json_checksum};
use flamelake_block::shard::Shard;
use flamelake_model::{StatusError, TenantId, TimestampMs};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::DeletePredicate;
use crate::commit::check_format;
use crate::ranges::is_non_final_block_of_flush;

/// The format version of the objects that record a delete.
pub const DELETION_RECORD_FORMAT_VERSION: u32 = 1;
/// Name of the object that holds the [`StoredDeleteRequest`].
pub const DELETE_REQUEST_FILE_NAME: &str = "request.json";
/// Name of the object that holds the [`LogPositionsAtDeleteStart`], the positions in the write-ahead logs up to which a delete request applies.
pub const DELETE_LOG_POSITIONS_FILE_NAME: &str = "fence.json";
/// Name of the object that is written once no block in the catalog contains rows that match the delete request.
pub const DELETION_APPLIED_FILE_NAME: &str = "rewritten.json";
/// Name of the receipt, the object that reports the completion of a delete request. It is written once the deleted rows are gone from all
/// stored files, except for the files that the receipt lists.
pub const DELETE_RECEIPT_FILE_NAME: &str = "receipt.json";
/// Prefix of the objects `removed-<block>.json`. There is one for each block that contained matching rows.
pub const REMOVED_BLOCK_RECORD_PREFIX: &str = "removed-";
/// Name of the object that holds the [`DeleteUndoRecord`].
pub const DELETE_UNDO_RECORD_FILE_NAME: &str = "undone.json";
/// Prefix of the objects `emptied-<block>.json`. There is one for each block that had no rows left after the delete.
pub const EMPTIED_BLOCK_RECORD_PREFIX: &str = "emptied-";

/// Returns the folder that has one subfolder per delete of the tenant.
pub fn delete_requests_folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/deletes/")
}

/// A request to delete profiles, as it is stored after it was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredDeleteRequest {
    format: u32,
    /// The id of the delete.
    pub id: Ulid,
    /// When the request was accepted, in Unix milliseconds.
    pub at_ms: i64,
    /// The token or the person that sent the request. Empty if that is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// The selector, as the client wrote it.
    pub selector: String,
    /// The profile type to delete. `None` means all profile types.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile_type: Option<String>,
    /// Start of the time range to delete, inclusive, in Unix milliseconds.
    pub start_ms: i64,
    /// End of the time range to delete, inclusive, in Unix milliseconds.
    pub end_ms: i64,
}

impl StoredDeleteRequest {
    /// Creates a request in the current format. `selector_text` is the text from which the predicate was parsed.
    pub fn new(id: Ulid, accepted_at_ms: i64, by: String, selector_text: String, predicate: &DeletePredicate) -> Self {
        let range = predicate.range;
        let profile_type = predicate.profile_type.clone();
        Self {
            format: DELETION_RECORD_FORMAT_VERSION,
            id,
            at_ms: accepted_at_ms,
            by,
            selector: selector_text,
            profile_type,
            start_ms: range.start().0,
            end_ms: range.end().0,
        }
    }

    /// Parses the request into the predicate that selects the rows to delete.
    pub fn predicate(&self) -> Result<DeletePredicate, StatusError> {
        let start = TimestampMs(self.start_ms);
        let end = TimestampMs(self.end_ms);
        DeletePredicate::parse(&self.selector, self.profile_type.as_deref(), start, end)
    }
}

/// The position in each write-ahead log at which a delete request began, also called its *fence*. The delete applies to the rows up to
/// these positions, and not to rows that were pushed later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPositionsAtDeleteStart {
    format: u32,
    /// When these log positions were recorded, in Unix milliseconds.
    pub at_ms: i64,
    pub(crate) version: u64,
    pub(crate) logs: BTreeMap<String, u64>,
}

impl LogPositionsAtDeleteStart {
    /// Records the log positions up to which a delete request applies. For each write-ahead log, `last_flushed_segments` has the last segment
    /// that is stored in blocks, according to the catalog at `catalog_version`.
    pub fn new(recorded_at_ms: i64, catalog_version: u64, last_flushed_segments: BTreeMap<String, u64>) -> Self {
        Self {
            format: DELETION_RECORD_FORMAT_VERSION,
            at_ms: recorded_at_ms,
            version: catalog_version,
            logs: last_flushed_segments,
        }
    }

    /// Whether a block with these ranges of write-ahead logs may contain rows that were pushed before the delete began. This is assumed for
    /// a block without log ranges.
    pub fn may_cover_any_rows(&self, block_log_ranges: &[WriteAheadLogRange]) -> bool {
        // Compare with the start of each range. A block from an older release can have rows from both before and after the delete request
        // began. Such a block must match too, because its earlier rows must be deleted.
        let starts_before =
            |range: &WriteAheadLogRange| self.logs.get(&range.log).is_some_and(|through| range.from < *through);
        block_log_ranges.is_empty() || block_log_ranges.iter().any(starts_before)
    }

    /// Whether a block with these ranges of write-ahead logs contains only rows that were pushed before the delete began.
    pub fn were_all_rows_pushed_earlier(&self, block_log_ranges: &[WriteAheadLogRange]) -> bool {
        block_log_ranges.iter().all(|range| self.logs.get(&range.log).is_some_and(|through| range.to <= *through))
    }

    /// Whether the delete request must remove its matching rows from this block.
    ///
    /// This is false for a merged block with rows from both before and after the delete began. Old and new blocks are merged only after the
    /// delete has removed its rows from the old ones. Any rows that still match were therefore pushed later, and must stay.
    pub fn applies_to(&self, meta: &BlockMeta) -> bool {
        if meta.level == 0 {
            self.may_cover_any_rows(&meta.log_ranges)
        } else {
            self.were_all_rows_pushed_earlier(&meta.log_ranges)
        }
    }
}

/// A stored record which says that a delete request has matched every row of a block. It stays true even if the commit that removes the
/// block from the catalog fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockEmptiedByDelete {
    format: u32,
    /// The id of the block whose rows all matched the delete.
    pub block: Ulid,
    /// The id that was chosen for the rewritten copy of the block. That copy does not exist, because no rows were left.
    pub result: Ulid,
    /// The ranges of write-ahead logs that the block covered.
    pub log_ranges: Vec<WriteAheadLogRange>,
    /// The subset of the tenant's services that the block held.
    #[serde(default, skip_serializing_if = "Shard::has_all_services")]
    pub shard: Shard,
}

impl BlockEmptiedByDelete {
    /// Creates the record for a block whose rewrite left no rows. `id_reserved_for_rewrite` is the id that the rewritten copy would have had.
    pub fn new(block: &BlockMeta, id_reserved_for_rewrite: Ulid) -> Self {
        // If one flush wrote several blocks, they all have the same log ranges. Recording the ranges for one block would make the rows of
        // the others look deleted too. So record them only for the last block of a flush.
        let log_ranges = if is_non_final_block_of_flush(block) { Vec::new() } else { block.log_ranges.to_vec() };
        let is_plain = block.shard.has_all_services() && log_ranges.iter().all(|range| range.period.is_unbounded());
        let format = if is_plain { DELETION_RECORD_FORMAT_VERSION } else { block.version };
        Self { format, block: block.ulid, result: id_reserved_for_rewrite, log_ranges, shard: block.shard }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        check_format(bytes)?;
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// A stored record that an operator has undone a delete by restoring its rows from a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteUndoRecord {
    format: u32,
    /// When the rows were restored, in Unix milliseconds.
    pub at_ms: i64,
    /// The time of the snapshot from which the rows were restored, in Unix milliseconds.
    pub snapshot_at_ms: i64,
}

impl DeleteUndoRecord {
    /// Creates a record in the current format. Both times are in Unix milliseconds.
    pub fn new(undone_at_ms: i64, snapshot_taken_at_ms: i64) -> Self {
        Self { format: DELETION_RECORD_FORMAT_VERSION, at_ms: undone_at_ms, snapshot_at_ms: snapshot_taken_at_ms }
    }
}

/// Returns the stored form of a record of a delete request, which begins with its checksum.
pub fn encode_delete_record(record: &impl Serialize) -> Vec<u8> {
    add_checksum_to_json(&serde_json::to_vec(record).expect("strings and numbers only"))
}

/// Verifies and decodes a stored object. It never panics, whatever the input.
pub fn verify_and_decode_record<Record: DeserializeOwned>(stored_json: &[u8]) -> Result<Record, String> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    if !has_valid_json_checksum(stored_json) {
        return Err(
            "the record of a delete request is truncated or was modified: its checksum differs from the recorded value"
                .to_owned(),
        );
    }
    let Format { format } = serde_json::from_slice(stored_json).map_err(|error| error.to_string())?;
    if format != DELETION_RECORD_FORMAT_VERSION {
        return Err(format!(
            "the record of a delete request has format {format}, but this release reads only format {DELETION_RECORD_FORMAT_VERSION}"
        ));
    }
    serde_json::from_slice(stored_json).map_err(|error| error.to_string())
}
