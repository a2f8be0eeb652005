//! The last check before the files of a duplicate block are deleted. A duplicate is a block whose rows seem to be in other blocks too. The
//! check looks up each of its profiles by id in those other blocks.
//!
//! It is not enough to compare which segments of the write-ahead log the blocks claim to hold. A block that was written from a log with
//! missing segments holds fewer rows than it claims.

use std::collections::HashSet;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::{BlockReader, ReadError};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{TenantId, TimestampNs};

use crate::audit::{Audit, GarbageReason, OrphanBlockKeepReason};
use crate::{CatalogError, CatalogStore};

/// A set of profile ids.
type Profiles = HashSet<[u8; 16]>;

impl CatalogStore {
    /// Checks that the profiles of each duplicate block really are in other blocks. Only the blocks for which `is_due` returns true are
    /// checked. If a profile is not found elsewhere, the block is kept instead of being deleted as garbage.
    pub(crate) async fn confirm_duplicates(
        &self,
        tenant: &TenantId,
        audit: &mut Audit,
        is_due: impl Fn(Ulid) -> bool,
    ) -> Result<(), CatalogError> {
        for (meta, live_blocks) in std::mem::take(&mut audit.duplicates) {
            // Skip a block that is not due for deletion yet. Also skip a block with missing files, for example after an interrupted
            // deletion, because its profiles cannot be read. It still counts as a duplicate, because other blocks cover the same segments
            // of the write-ahead logs.
            if !is_due(meta.ulid) || !audit.inventory.is_complete(&meta) {
                continue;
            }
            let reason = match Box::pin(self.is_held(tenant, &meta, &live_blocks)).await {
                Ok(true) => continue,
                Ok(false) => OrphanBlockKeepReason::PartlyHeld,
                Err(error) => OrphanBlockKeepReason::NotComparable(CatalogError::message_if_permanent(error)?),
            };
            debug_assert_eq!(audit.garbage.get(&meta.ulid), Some(&GarbageReason::Duplicate));
            audit.garbage.remove(&meta.ulid);
            audit.kept.insert(meta.ulid, reason);
        }
        Ok(())
    }

    /// Whether `live_blocks` contain every profile of the block. Compares one service at a time, so that memory use does not grow with the
    /// size of the blocks.
    async fn is_held(&self, tenant: &TenantId, meta: &BlockMeta, live_blocks: &[Ulid]) -> Result<bool, ReadError> {
        if meta.partitions.is_empty() {
            return Ok(true);
        }
        let open = |block| BlockReader::open(self.inner.bucket.clone(), tenant, block);
        let mut own = open(meta.ulid).await?;
        let mut live_blocks = futures::future::try_join_all(live_blocks.iter().copied().map(open)).await?;
        for partition in &meta.partitions {
            let mut missing = Profiles::new();
            each_profile(&mut own, partition.part, |id| _ = missing.insert(id)).await?;
            for live_block in &mut live_blocks {
                let same_service =
                    live_block.meta().partitions.iter().filter(|other| other.service_name == partition.service_name);
                for part in same_service.map(|other| other.part).collect::<Vec<_>>() {
                    each_profile(live_block, part, |id| _ = missing.remove(&id)).await?;
                }
            }
            if !missing.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

async fn each_profile(
    reader: &mut BlockReader,
    part: u16,
    mut found: impl FnMut([u8; 16]) + Send,
) -> Result<(), ReadError> {
    let series: Vec<u32> = (0..reader.read_partition_series(part).await?.len() as u32).collect();
    let mut sink = |_: u32, rows: &[ProfileRow]| {
        for row in rows {
            found(row.id.0);
        }
    };
    reader.read_profile_rows(part, &series, TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut sink).await?;
    reader.evict_partition(part);
    Ok(())
}
