//! Recognises the blocks of flushes whose commit can no longer be valid, because another commit has moved a watermark or the floor.
//!
//! Such a block can have rows that no live block holds, like the block of a lost commit. But while these rows are in the log, an ingester
//! writes them again, and the block must not replace live ones.

use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, LogRange};

use super::classify::Evidence;
use crate::inventory::StoredMeta;
use crate::ranges::{Rows, is_part_of_a_flush, share_rows};
use crate::{CatalogError, CatalogStore, keys};

impl CatalogStore {
    pub(super) async fn leave_out_late_flushes(&self, evidence: &mut Evidence<'_>) -> Result<(), CatalogError> {
        let blocks: Vec<_> = evidence.found.values().filter_map(StoredMeta::read).cloned().collect();
        for meta in blocks {
            // A log on a disk cannot be checked, so its ingester gets some time.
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

/// Returns the rows of a late flush that are above the watermarks, and nothing for any other block.
fn rows_to_flush_again(evidence: &Evidence<'_>, meta: &BlockMeta) -> Vec<LogRange> {
    let state = evidence.state;
    let live = || evidence.state.blocks.values().map(Arc::as_ref);
    let is_in_time = state.accepts_flush(meta) && !live().any(|other| share_rows(meta, other));
    if !meta.sources.is_empty() || is_in_time || is_part_of_a_flush(meta) {
        return Vec::new();
    }
    let own = Rows::of(meta).without_blocks(live()).without(&evidence.erasures.emptied);
    let above: Vec<_> = own.ranges().filter(|range| range.to > state.watermark(&range.log)).cloned().collect();
    // A flush begins at a watermark, so a gap proves that a commit is lost.
    if above.iter().any(|range| range.from > state.watermark(&range.log)) { Vec::new() } else { above }
}
