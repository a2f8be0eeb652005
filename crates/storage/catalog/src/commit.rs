//! A commit is one atomic change of a catalog. This module has its requested and its stored form
//! (docs/design/catalog.md#format-version-1).

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{
    BLOCK_VERSION_MAX, BLOCK_VERSION_WITH_SHARDS, BlockMeta, Ulid, add_checksum_to_json, has_wrong_json_checksum,
};
use serde::{Deserialize, Serialize};

/// The first catalog format, which every release can read.
pub(crate) const FORMAT: u32 = 1;
/// The catalog format that introduced shards (blocks with a subset of a tenant's services), and entries that hold only a part of a block's
/// metadata.
pub const CATALOG_FORMAT_WITH_SHARDS: u32 = BLOCK_VERSION_WITH_SHARDS;
/// The format to which a catalog is upgraded when its retention period is set through the admin API. Older releases without that API would
/// ignore the retention period. The upgrade prevents that, because they refuse to read this format.
pub(crate) const FORMAT_WITH_ADMIN_RETENTION: u32 = flamelake_block::meta::BLOCK_VERSION_WITH_HOURLY_SUMS;
/// The highest catalog format that this release can read. The format of a catalog is at least as high as the version of
/// each of its blocks.
pub const CATALOG_FORMAT_MAX: u32 = BLOCK_VERSION_MAX;

/// A set of changes to a catalog, which are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Commit {
    /// Blocks that are added to the catalog, and so become visible to queries. Their files must already be durable.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<Arc<BlockMeta>>,
    /// The ids of the blocks to remove from the catalog.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<Ulid>,
    /// Why the blocks in `remove` are removed. Commits of earlier releases do not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<RemovalReason>,
    /// For each write-ahead log, a range of segments `(from, to)`. This tenant's rows in the segments `from < seq <= to` are stored in the
    /// blocks of `add`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub covered: BTreeMap<String, (u64, u64)>,
    /// After this commit, the catalog rejects new blocks with this id or a lower one. This keeps a delayed commit from adding a block whose
    /// files were already deleted as garbage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub floor: Option<Ulid>,
    /// Blocks that were removed earlier and whose files have now been deleted, so that the catalog can stop tracking them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub forget: Vec<Ulid>,
    /// The names of write-ahead logs that have been deleted completely. The catalog drops its record of how far each of them was flushed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drop_logs: Vec<String>,
    /// Whether this commit upgrades the catalog to format 2. This flag is not serialised; the stored commit has the new `format` instead.
    /// See [`CatalogStore::upgrade_catalog_to_format_2`](crate::CatalogStore::upgrade_catalog_to_format_2).
    #[serde(skip)]
    pub upgrades: bool,
}

/// Why a commit removes blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RemovalReason {
    /// The blocks were merged, and another block now holds their rows.
    Merged,
    /// The blocks have passed the retention period, and a further grace period has elapsed.
    Expired,
    /// A user requested the deletion of some or all of the blocks' rows.
    Deleted,
    /// The commit gives no reason, or a reason that this release does not recognise.
    #[serde(other)]
    Unknown,
}

impl Commit {
    /// Creates the commit that adds the blocks of one flush to the catalog. It also records the write-ahead log segments of these blocks as
    /// flushed.
    pub(crate) fn for_flush(add: Vec<Arc<BlockMeta>>) -> Self {
        let ranges = add.iter().flat_map(|meta| &meta.log_ranges);
        Self {
            covered: ranges.map(|range| (range.log.clone(), (range.from, range.to))).collect(),
            add,
            ..Self::default()
        }
    }

    /// Whether the commit changes nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Parses a stored commit and returns its changes. Never panics, whatever the input.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        StoredCommit::parse(bytes).map(|stored| stored.commit)
    }
}

/// A commit as it is stored in the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCommit {
    /// The format of the catalog from this commit on.
    pub format: u32,
    /// The catalog version that this commit creates.
    pub version: u64,
    /// A unique id, by which the writer recognises its own commit after a lost response.
    pub id: Ulid,
    /// The id of the previous commit, if the writer knew it. If the stored previous commit has another id, this commit was built on commits
    /// that have since been lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Ulid>,
    /// The time of the commit by the writer's clock, in Unix milliseconds.
    pub at_ms: i64,
    /// The changes that the commit makes.
    #[serde(flatten)]
    pub commit: Commit,
}

impl StoredCommit {
    /// Parses the stored object. Never panics, whatever the input.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        check_format(bytes)?;
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }

    /// Serialises the commit, with a checksum.
    pub fn to_bytes(&self) -> Vec<u8> {
        add_checksum_to_json(&serde_json::to_vec(self).expect("strings and numbers only"))
    }
}

/// A marker that a repair stores in place of a damaged catalog's next commit. It keeps every process from adding commits to the damaged
/// catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seal {
    format: u32,
    /// The version of the checkpoint that holds the repaired catalog.
    pub(crate) continues_at: u64,
}

impl Seal {
    pub(crate) fn new(continues_at: u64) -> Self {
        Self { format: FORMAT, continues_at }
    }

    /// Returns `None` if the object is not a valid seal.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        check_format(bytes).ok()?;
        serde_json::from_slice(bytes).ok()
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        add_checksum_to_json(&serde_json::to_vec(&self).expect("numbers only"))
    }
}

/// Checks the checksum and the format version, so that damaged or newer objects are rejected before their fields are parsed.
pub(crate) fn check_format(bytes: &[u8]) -> Result<(), String> {
    // Objects from early releases have no checksum.
    if has_wrong_json_checksum(bytes) {
        return Err(
            "the catalog object is truncated or was modified: its checksum differs from the recorded value".to_owned()
        );
    }
    let format = format_of(bytes)?;
    match (FORMAT..=CATALOG_FORMAT_MAX).contains(&format) {
        true => Ok(()),
        false => Err(format!(
            "the catalog object has format {format}, but this release reads formats up to {CATALOG_FORMAT_MAX}: upgrade Flamelake"
        )),
    }
}

/// Whether the object is intact and has a newer format. Such an object is not damaged, and must not trigger a repair.
pub(crate) fn is_newer(bytes: &[u8]) -> bool {
    !has_wrong_json_checksum(bytes) && format_of(bytes).is_ok_and(|format| format > CATALOG_FORMAT_MAX)
}

fn format_of(bytes: &[u8]) -> Result<u32, String> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let Format { format } = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    Ok(format)
}
