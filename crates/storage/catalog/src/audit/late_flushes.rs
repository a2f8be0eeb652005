//! Recognises the blocks of late flushes. The commit of a late flush can no longer succeed, because another commit has
//! moved a watermark or the floor.
//!
//! Such a block can have rows that are in no live block, just like the block of a lost commit. But as long as these
//! rows are in the write-ahead log, an ingester flushes them again, so the block must not replace live blocks.

use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, LogRange};

use super::classify::AuditInput;
use crate::inventory::StoredMeta;
use crate::ranges::{RowSet, is_part_of_a_flush, share_rows};
use crate::{CatalogError, CatalogStore, keys};

impl CatalogStore {
    /// Removes the blocks of late flushes from the audit's input, as long as their rows are still in the write-ahead
    /// log.
    pub(super) async fn leave_out_late_flushes(&self, evidence: &mut AuditInput<'_>) -> Result<(), CatalogError> {
        let blocks: Vec<_> = evidence.found.values().filter_map(StoredMeta::read).cloned().collect();
        for meta in blocks {
            // A log on an ingester's disk cannot be checked from here, so assume that the rows of a recent block are
            // still in it.
            let is_recent = self.is_recent(meta.ulid);
            for range in rows_to_flush_again(evidence, &meta) {
                if is_recent || self.inner.bucket.head(&keys::segment(&range.log, range.to)).await?.is_some() {
                    evidence.found.remove(&meta.ulid);
                    break;
                }
            }
        }
        Ok(())
    }
}

/// If the block comes from a late flush, returns its rows that are above the watermarks. For any other block, the list
/// is empty.
fn rows_to_flush_again(evidence: &AuditInput<'_>, meta: &BlockMeta) -> Vec<LogRange> {
    let state = evidence.state;
    let live = || evidence.state.blocks.values().map(Arc::as_ref);
    let is_in_time = state.accepts_flush(meta) && !live().any(|other| share_rows(meta, other));
    if !meta.sources.is_empty() || is_in_time || is_part_of_a_flush(meta) {
        return Vec::new();
    }
    let own = RowSet::from_block(meta).without_blocks(live()).without(&evidence.erasures.emptied);
    let above: Vec<_> = own.ranges().filter(|range| range.to > state.watermark(&range.log)).cloned().collect();
    // A flush begins at a watermark, so a gap proves that a commit is lost.
    if above.iter().any(|range| range.from > state.watermark(&range.log)) { Vec::new() } else { above }
}
