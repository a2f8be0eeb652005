//! Reads which blocks deletes have replaced. Deletes record this in their own objects, so that it survives the loss of the catalog
//! (docs/design/deletes.md#a-lost-catalog).

use std::collections::BTreeSet;

use flamelake_block::meta::{BlockMeta, LogRange, Ulid};
use flamelake_block::shard::Shard;
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt};
use serde::{Deserialize, Serialize};

use crate::commit::{FORMAT, FORMAT_MAX, check_format};
use crate::ranges::{Rows, is_part_of_a_flush};
use crate::{CatalogError, CatalogStore};

/// Maximum number of objects that are read concurrently.
const CONCURRENT_READS: usize = 16;

/// Names of the objects that the compactor writes for a delete, and that a repair reads (docs/design/deletes.md#format-version-1).
pub mod delete_objects {
    use flamelake_model::TenantId;

    /// Exists once no live block holds rows that match the delete.
    pub const REWRITTEN: &str = "rewritten.json";
    /// Followed by `<block>.json`. One exists for each block that held matching rows.
    pub const REMOVED: &str = "removed-";
    /// Followed by `<block>.json`. One exists for each block that had no rows left after the delete.
    pub const EMPTIED: &str = "emptied-";

    /// Returns the folder that has one subfolder per delete of the tenant.
    pub fn folder(tenant: &TenantId) -> String {
        format!("tenants/{tenant}/deletes/")
    }
}

/// A placeholder for the result of a rewrite that left no rows, so that a repair can treat it like any other result.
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
        let format = if block.shard.is_whole() { FORMAT } else { FORMAT_MAX };
        Self { format, block: block.ulid, result, log_ranges, shard: block.shard }
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        check_format(bytes)?;
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// The effects of a tenant's deletes. The blocks of a delete that is still rewriting are not included, because that delete handles
/// whichever blocks are live.
#[derive(Clone, Debug, Default)]
pub(crate) struct Erasures {
    /// Blocks that held matching rows.
    pub(crate) replaced: BTreeSet<Ulid>,
    /// The blocks in `replaced` that had no rows left.
    pub(crate) emptied: Vec<EmptiedBlock>,
    /// The rows of blocks that were emptied by a delete, finished or not. They must not be replayed from a log, and do not count as lost.
    pub(crate) rows: Rows,
}

impl CatalogStore {
    pub(crate) async fn read_erasures(&self, tenant: &TenantId) -> Result<Erasures, CatalogError> {
        let entries = self.inner.bucket.list(&delete_objects::folder(tenant)).await?;
        let objects: Vec<(&str, &str)> = entries.iter().filter_map(|entry| entry.key.rsplit_once('/')).collect();
        let rewritten = objects.iter().filter(|(_, name)| *name == delete_objects::REWRITTEN);
        let rewritten: BTreeSet<&str> = rewritten.map(|(delete, _)| *delete).collect();
        let (mut erasures, mut reads) = (Erasures::default(), Vec::new());
        for (delete, name) in &objects {
            if name.starts_with(delete_objects::EMPTIED) {
                reads.push((format!("{delete}/{name}"), rewritten.contains(delete)));
            } else if rewritten.contains(delete) {
                let block = name.strip_prefix(delete_objects::REMOVED).and_then(|name| name.strip_suffix(".json"));
                erasures.replaced.extend(block.and_then(|block| Ulid::from_string(block).ok()));
            }
        }
        let read = |(key, is_final): (String, bool)| async move { (self.inner.bucket.get(&key).await, key, is_final) };
        let mut reads = stream::iter(reads).map(read).buffered(CONCURRENT_READS);
        while let Some((bytes, key, is_final)) = reads.next().await {
            match EmptiedBlock::parse(&bytes?) {
                Ok(emptied) => {
                    erasures.rows.add(Rows::new(emptied.shard, &emptied.log_ranges));
                    erasures.emptied.extend(is_final.then_some(emptied));
                }
                // The block itself is still named by `removed-<block>.json`, and a repair must not depend on one small object.
                Err(reason) => tracing::error!(%tenant, key, reason, "an object of a delete is damaged and left out"),
            }
        }
        Ok(erasures)
    }
}
