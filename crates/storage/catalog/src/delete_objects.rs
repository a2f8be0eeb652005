//! The objects that the compactor writes for a delete, as far as repairs and backups read them (docs/design/deletes.md#format-version-1).

use std::collections::BTreeMap;

use flamelake_block::meta::{BlockMeta, LogRange, Ulid, check_checksum, with_checksum};
use flamelake_block::shard::Shard;
use flamelake_model::{StatusError, TenantId, TimestampMs};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::DeletePredicate;
use crate::commit::check_format;
use crate::ranges::is_part_of_a_flush;

/// The format that this code writes and reads.
pub const FORMAT: u32 = 1;
/// The name of the [`Request`].
pub const REQUEST: &str = "request.json";
/// The name of the [`Fence`].
pub const FENCE: &str = "fence.json";
/// Exists once no live block holds rows that match the delete.
pub const REWRITTEN: &str = "rewritten.json";
/// Exists once no stored byte of these rows is left, apart from what it names.
pub const RECEIPT: &str = "receipt.json";
/// Followed by `<block>.json`. One exists for each block that held matching rows.
pub const REMOVED: &str = "removed-";
/// The name of the [`Undone`].
pub const UNDONE: &str = "undone.json";
/// Followed by `<block>.json`. One exists for each block that had no rows left after the delete.
pub const EMPTIED: &str = "emptied-";

/// Returns the folder that has one subfolder per delete of the tenant.
pub fn folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/deletes/")
}

/// The accepted request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    format: u32,
    /// The id of the delete.
    pub id: Ulid,
    /// When it was accepted, in Unix milliseconds.
    pub at_ms: i64,
    /// The selector, as the client wrote it.
    pub selector: String,
    /// The only profile type to delete, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile_type: Option<String>,
    /// The inclusive start, in Unix milliseconds.
    pub start_ms: i64,
    /// The inclusive end, in Unix milliseconds.
    pub end_ms: i64,
}

impl Request {
    /// `selector` is the text from which the predicate was parsed.
    pub fn new(id: Ulid, at_ms: i64, selector: String, predicate: &DeletePredicate) -> Self {
        let range = predicate.range;
        let profile_type = predicate.profile_type.clone();
        Self { format: FORMAT, id, at_ms, selector, profile_type, start_ms: range.start().0, end_ms: range.end().0 }
    }

    /// The predicate for the rows to delete.
    pub fn predicate(&self) -> Result<DeletePredicate, StatusError> {
        let start = TimestampMs(self.start_ms);
        let end = TimestampMs(self.end_ms);
        DeletePredicate::parse(&self.selector, self.profile_type.as_deref(), start, end)
    }
}

/// Separates older rows from later ones. Rows at or below the fence existed when the delete began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    format: u32,
    /// When it was set, in Unix milliseconds.
    pub at_ms: i64,
    pub(crate) version: u64,
    pub(crate) logs: BTreeMap<String, u64>,
}

impl Fence {
    /// `logs` has the last segment of each log that is in the blocks of the catalog's `version`.
    pub fn new(at_ms: i64, version: u64, logs: BTreeMap<String, u64>) -> Self {
        Self { format: FORMAT, at_ms, version, logs }
    }

    /// Whether a block with these log ranges may contain rows from before the fence. A block without ranges may.
    pub fn holds(&self, ranges: &[LogRange]) -> bool {
        // An older version may have merged blocks across the fence. Such a block counts as entirely before it, because every older row must
        // be deleted.
        let starts_before = |range: &LogRange| self.logs.get(&range.log).is_some_and(|through| range.from < *through);
        ranges.is_empty() || ranges.iter().any(starts_before)
    }

    /// Whether a block with these log ranges contains only rows from before the fence.
    pub fn holds_all(&self, ranges: &[LogRange]) -> bool {
        ranges.iter().all(|range| self.logs.get(&range.log).is_some_and(|through| range.to <= *through))
    }

    /// Whether a match in this block is a row to delete. Blocks from both sides of the fence are merged only after the rewrite, so the
    /// matches in such a result were pushed later.
    pub fn applies_to(&self, meta: &BlockMeta) -> bool {
        if meta.level == 0 { self.holds(&meta.log_ranges) } else { self.holds_all(&meta.log_ranges) }
    }
}

/// Says that every row of a block is deleted. That is true whether or not the commit that removes the block succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmptiedBlock {
    format: u32,
    /// The block in which all rows matched.
    pub block: Ulid,
    /// The id that the result would have had.
    pub result: Ulid,
    /// The rows that the block held.
    pub log_ranges: Vec<LogRange>,
    /// The services whose rows of these ranges the block held.
    #[serde(default, skip_serializing_if = "Shard::is_whole")]
    pub shard: Shard,
}

impl EmptiedBlock {
    /// Creates the record for a block whose rewrite under the id `result` left no rows.
    pub fn new(block: &BlockMeta, result: Ulid) -> Self {
        // The other blocks of the same flush have the same ranges, and their rows are not deleted.
        let log_ranges = if is_part_of_a_flush(block) { Vec::new() } else { block.log_ranges.to_vec() };
        let is_plain = block.shard.is_whole() && log_ranges.iter().all(|range| range.period.is_always());
        let format = if is_plain { FORMAT } else { block.version };
        Self { format, block: block.ulid, result, log_ranges, shard: block.shard }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        check_format(bytes)?;
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// Says that an operator has restored the rows of the delete from a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undone {
    format: u32,
    /// When the rows were back, in Unix milliseconds.
    pub at_ms: i64,
    /// The time of the snapshot from which they came.
    pub snapshot_at_ms: i64,
}

impl Undone {
    /// Both times are in Unix milliseconds.
    pub fn new(at_ms: i64, snapshot_at_ms: i64) -> Self {
        Self { format: FORMAT, at_ms, snapshot_at_ms }
    }
}

/// Returns the stored form of an object, which begins with its checksum.
pub fn encode(object: &impl Serialize) -> Vec<u8> {
    with_checksum(&serde_json::to_vec(object).expect("strings and numbers only"))
}

/// Verifies and decodes a stored object. It never panics, whatever the input.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    if check_checksum(bytes) != Some(true) {
        return Err("its checksum differs".to_owned());
    }
    let Format { format } = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if format != FORMAT {
        return Err(format!("format is {format}, this binary reads {FORMAT}"));
    }
    serde_json::from_slice(bytes).map_err(|error| error.to_string())
}
