//! Protects the files and columns that a later release has added to a block (docs/formats/block.md#versions).
//!
//! A merge writes only the data that this release knows. Most merges only save space and time, so they must leave such a block alone. A
//! delete or the retention must remove rows in any case, so it continues and reports the loss.

use flamelake_block::reader::BlockReader;
use tracing::warn;

use crate::error::MergeError;

/// Fails if the block has unknown data. If `may_lose` is set, it logs a warning instead.
pub(super) async fn check(reader: &BlockReader, may_lose: bool) -> Result<(), MergeError> {
    let block = reader.meta().ulid;
    // A merge does not open the files of an empty block, which has no rows to lose.
    if reader.meta().partitions.is_empty() {
        return Ok(());
    }
    let unknown = reader.find_unknown_data().await.map_err(|source| MergeError::Read { block, source })?;
    if unknown.is_empty() {
        return Ok(());
    }
    let data = unknown.join(", ");
    if !may_lose {
        return Err(MergeError::UnknownData { block, data });
    }
    warn!(tenant = %reader.meta().tenant, %block, data, "a delete, the retention or a repair rewrites a block that has data of a later release, and the new block will lack that data");
    Ok(())
}
