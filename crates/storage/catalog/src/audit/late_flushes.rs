//! Recognises the blocks of *late flushes*, which an ingester uploaded but can no longer commit. That happens if another commit has
//! meanwhile recorded the same log segments as flushed. It also happens if the catalog now accepts only higher block ids.
//!
//! Such a block can have rows that are in no block of the catalog, just like the block of a lost commit. But as long as these rows are in
//! the write-ahead log, an ingester flushes them again. So the block must not replace blocks in the catalog.

use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, WriteAheadLogRange};

use super::classify::AuditInput;
use crate::inventory::StoredMeta;
use crate::ranges::{RowSet, is_non_final_block_of_flush, share_rows};
use crate::{CatalogError, CatalogStore, keys};

impl CatalogStore {
    /// Removes from the audit's input the blocks that an ingester uploaded too late to commit them, as long as their rows are still in the
    /// write-ahead log.
    pub(super) async fn leave_out_late_flushes(&self, evidence: &mut AuditInput<'_>) -> Result<(), CatalogError> {
        let blocks: Vec<_> = evidence.found.values().filter_map(StoredMeta::read).cloned().collect();
        for meta in blocks {
            // A log on an ingester's disk cannot be checked from here, so assume that the rows of a recent block are
            // still in it.
            let is_recent = self.is_recent(meta.ulid);
            for range in rows_to_flush_again(evidence, &meta) {
                if is_recent
                    || self.inner.bucket.get_object_metadata(&keys::segment(&range.log, range.to)).await?.is_some()
                {
                    evidence.found.remove(&meta.ulid);
                    break;
                }
            }
        }
        Ok(())
    }
}

/// For a block that was uploaded too late to be committed, returns the log ranges that an ingester will flush again. These are the block's
/// ranges that the catalog does not record as flushed yet. For any other block, the list is empty.
fn rows_to_flush_again(evidence: &AuditInput<'_>, meta: &BlockMeta) -> Vec<WriteAheadLogRange> {
    let state = evidence.state;
    let live = || evidence.state.blocks.values().map(Arc::as_ref);
    let is_in_time = state.can_commit_flushed_block(meta) && !live().any(|other| share_rows(meta, other));
    if !meta.sources.is_empty() || is_in_time || is_non_final_block_of_flush(meta) {
        return Vec::new();
    }
    let own = RowSet::from_block(meta).without_blocks(live()).without(&evidence.erasures.emptied);
    let above: Vec<_> =
        own.ranges().filter(|range| range.to > state.last_flushed_segment(&range.log)).cloned().collect();
    // A flush begins right after the last log segment that the catalog records as flushed. If this block begins later, the commit for the
    // segments in between was lost. The block is then a sign of damage, not an upload that came too late.
    if above.iter().any(|range| range.from > state.last_flushed_segment(&range.log)) { Vec::new() } else { above }
}
