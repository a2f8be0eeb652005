//! What deletes have replaced, read from their own objects, so that it outlives the catalog (docs/design/deletes.md#a-lost-catalog).

use std::collections::BTreeSet;

use flamelake_block::meta::{BlockMeta, LogRange, Ulid};
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt};
use serde::{Deserialize, Serialize};

use crate::commit::{FORMAT, check_format};
use crate::ranges::is_part_of_a_flush;
use crate::{CatalogError, CatalogStore};

/// Objects that are read at once.
const CONCURRENT_READS: usize = 16;

/// Names of the objects of deletes that the compactor writes and a repair reads (docs/formats/delete.md).
pub mod delete_objects {
    use flamelake_model::TenantId;

    /// Exists once no live block holds a match of the delete.
    pub const REWRITTEN: &str = "rewritten.json";
    /// Followed by `<block>.json`, for each block that held a match.
    pub const REMOVED: &str = "removed-";
    /// Followed by `<block>.json`, for each block of which nothing was left.
    pub const EMPTIED: &str = "emptied-";

    /// The folder with one folder for each delete of the tenant.
    pub fn folder(tenant: &TenantId) -> String {
        format!("tenants/{tenant}/deletes/")
    }
}

/// Stands for the result of a rewrite that left no row, so that a repair can treat it like any other result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmptiedBlock {
    format: u32,
    /// The block that held only matches.
    pub block: Ulid,
    /// The id that the result would have had.
    pub result: Ulid,
    /// The rows that the block held.
    pub log_ranges: Vec<LogRange>,
}

impl EmptiedBlock {
    /// The record for a block whose rewrite under the id `result` left no row.
    pub fn new(block: &BlockMeta, result: Ulid) -> Self {
        // The other blocks of the same flush have the same ranges, and their rows are not deleted.
        let log_ranges = if is_part_of_a_flush(block) { Vec::new() } else { block.log_ranges.clone() };
        Self { format: FORMAT, block: block.ulid, result, log_ranges }
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        check_format(bytes)?;
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// What the deletes of a tenant have done. A delete that is still rewriting handles whatever is live by itself, so its blocks are not named.
#[derive(Debug, Default)]
pub(crate) struct Erasures {
    /// Blocks that held a match.
    pub(crate) replaced: BTreeSet<Ulid>,
    /// Those of `replaced` of which nothing was left.
    pub(crate) emptied: Vec<EmptiedBlock>,
    /// Rows that any delete has removed altogether. They must not be read from a log again, and they are not lost.
    pub(crate) ranges: Vec<LogRange>,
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
                    erasures.ranges.extend(emptied.log_ranges.iter().cloned());
                    erasures.emptied.extend(is_final.then_some(emptied));
                }
                // The block itself is still named by `removed-<block>.json`, and a repair must not depend on one small object.
                Err(reason) => tracing::error!(%tenant, key, reason, "an object of a delete is damaged and left out"),
            }
        }
        Ok(erasures)
    }
}
