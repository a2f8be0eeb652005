//! The last check before a duplicate block is destroyed: each of its profiles is looked up by id in the blocks that should hold it.
//!
//! Comparing log ranges is not enough, because a block that was written from a log with missing segments holds fewer rows than its ranges
//! claim.

use std::collections::HashSet;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::{BlockReader, ReadError};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{TenantId, TimestampNs};

use crate::audit::{Audit, GarbageReason, KeepReason};
use crate::{CatalogError, CatalogStore};

/// A set of profile ids.
type Profiles = HashSet<[u8; 16]>;

impl CatalogStore {
    /// Verifies each duplicate block that `is_due` selects. If some of its profiles are not found in the other blocks,
    /// the block is kept instead of being treated as garbage.
    pub(crate) async fn confirm_duplicates(
        &self,
        tenant: &TenantId,
        audit: &mut Audit,
        is_due: impl Fn(Ulid) -> bool,
    ) -> Result<(), CatalogError> {
        for (meta, live_blocks) in std::mem::take(&mut audit.duplicates) {
            // For an incomplete block, such as one whose destruction was interrupted, only the ranges can be compared.
            if !is_due(meta.ulid) || !audit.inventory.is_complete(&meta) {
                continue;
            }
            let reason = match Box::pin(self.is_held(tenant, &meta, &live_blocks)).await {
                Ok(true) => continue,
                Ok(false) => KeepReason::PartlyHeld,
                Err(error) => KeepReason::NotComparable(CatalogError::message_if_permanent(error)?),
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
    let series: Vec<u32> = (0..reader.series(part).await?.len() as u32).collect();
    let mut sink = |_: u32, rows: &[ProfileRow]| rows.iter().for_each(|row| found(row.id.0));
    reader.profiles(part, &series, TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut sink).await?;
    reader.forget(part);
    Ok(())
}
