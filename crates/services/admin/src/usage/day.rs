//! Recounts the profiles of one day. Removed and newly arrived profiles are counted separately, so that they do not cancel out.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_block::meta::{BLOCK_META_FILE_NAME, BlockMeta, Ulid};
use flamelake_block::writer::block_folder;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::StorageError;

use super::blocks::BlockCounter;
use super::statement::{DayUsage, PendingRemoval};
use crate::changes::to_status;

impl BlockCounter<'_> {
    /// Counts the day's profiles again, and updates `usage`. `blocks` are the blocks that the catalog lists for that day. Nothing is read
    /// if they are the same as at the last count, unless that count was an estimate.
    pub(super) async fn recount_day(
        &self,
        tenant: &TenantId,
        day: i64,
        blocks: &[&BlockMeta],
        usage: &mut DayUsage,
    ) -> Result<(), StatusError> {
        let digest = blocks.iter().fold(0, |digest, block| digest ^ block.ulid.random() as u64);
        // Skip an unchanged day, unless its count is an estimate. The damaged block that made it an estimate may have been restored since.
        if usage.digest == digest && !usage.is_estimate {
            return Ok(());
        }
        usage.digest = digest;

        // Suppose that 10 profiles have expired and 3 have arrived. A single count would show 7 removed profiles, and the 3 would not be
        // billed. So first count the day together with the removed blocks, whose files stay for `catalog.delete-delay`.
        let removed = usage.removal.as_ref().map(|removal| removal.list_hiding_blocks(blocks)).unwrap_or_default();
        if !removed.is_empty() {
            let removed_blocks = self.read_descriptions(tenant, &removed).await?;
            let all: Vec<_> = blocks.iter().copied().chain(&removed_blocks).collect();
            let counts = self.count_profiles(tenant, &all, day).await?;
            usage.may_lack_profiles |= counts.is_estimate || removed_blocks.len() < removed.len();
            usage.set_stored(&counts);
        }

        let counts = self.count_profiles(tenant, blocks, day).await?;
        usage.set_stored(&counts);
        let has_removed = usage.services.values().any(|service| service.profiles.removed > 0);
        usage.is_estimate = counts.is_estimate || (usage.is_estimate && has_removed);
        Ok(())
    }

    /// Reads the `block.json` of each block. Blocks that have been deleted or are damaged are skipped.
    async fn read_descriptions(&self, tenant: &TenantId, blocks: &[Ulid]) -> Result<Vec<BlockMeta>, StatusError> {
        let mut descriptions = Vec::new();
        for &block in blocks {
            match self.bucket.get(&format!("{}{BLOCK_META_FILE_NAME}", block_folder(tenant, block))).await {
                Err(StorageError::NotFound { .. }) => {}
                read => descriptions.extend(BlockMeta::from_json(&read.map_err(to_status)?).ok()),
            }
        }
        Ok(descriptions)
    }
}

impl PendingRemoval {
    /// Creates the record of an upcoming removal for one day. `blocks` are the day's blocks, and `leaving` has the ids of the blocks about
    /// to be removed, from any day. Returns `None` if no block is in both.
    pub(super) fn from_blocks(leaving: &BTreeSet<Ulid>, blocks: &[&BlockMeta]) -> Option<Self> {
        let live: BTreeSet<_> = blocks.iter().map(|block| block.ulid).filter(|block| leaving.contains(block)).collect();
        let mut log_ends = BTreeMap::<String, u64>::new();
        for range in blocks.iter().flat_map(|block| &block.log_ranges) {
            let end = log_ends.entry(range.log.clone()).or_default();
            *end = range.to.max(*end);
        }
        (!live.is_empty()).then_some(Self { blocks: live, log_ends })
    }

    /// Returns the blocks that were removed since usage was last counted, or an empty list if no new profiles arrived in that time. The
    /// caller counts these blocks to separate additions from removals. Without them, 10 removed and 3 new profiles would look like 7
    /// removed ones.
    fn list_hiding_blocks(&self, live: &[&BlockMeta]) -> Vec<Ulid> {
        let mut ranges = live.iter().flat_map(|block| &block.log_ranges);
        let has_new_profiles = ranges.any(|range| self.log_ends.get(&range.log).is_none_or(|end| range.to > *end));
        if !has_new_profiles {
            return Vec::new();
        }
        self.blocks.iter().copied().filter(|id| live.iter().all(|block| block.ulid != *id)).collect()
    }
}
