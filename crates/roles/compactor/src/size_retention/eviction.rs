//! Frees the space of the chosen blocks. They become hourly sums if their tenant keeps such sums, and are destroyed otherwise.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::{
    BlockMeta, CatalogError, CatalogState, RemovalReason, estimate_disk_bytes, is_non_final_block_of_flush,
};
use flamelake_config::format_duration;
use flamelake_model::TenantId;
use flamelake_object_storage::DiskShortage;
use tracing::{info, warn};

use super::choice::Candidate;
use super::inventory::StorageInventory;
use crate::Compactor;
use crate::compact::MergeOutcome;
use crate::error::MergeError;
use crate::removals::describe_blocks_to_remove;
use crate::size_account::EvictionCause;

/// The result of an attempt to replace a block with hourly sums.
#[derive(Clone, Copy, Debug)]
enum Summing {
    /// The block is replaced, by its sums or by a merge that came first.
    Done { freed_bytes: u64 },
    /// The block should become sums, but cannot yet, for this reason.
    Later(&'static str),
    /// The block will never become sums.
    Never,
}

impl Compactor {
    /// Evicts the blocks, and adds the space that this frees to `freed_bytes`. That count is also right after an error.
    pub(super) async fn evict_blocks(
        &self,
        inventory: &StorageInventory,
        chosen: &[Candidate],
        cause: EvictionCause,
        freed_bytes: &mut u64,
    ) -> Result<(), CatalogError> {
        let mut missing_bytes = self.deps.bucket.measure_disk_shortage().map_or(0, DiskShortage::missing_bytes);
        let mut doomed: BTreeMap<&TenantId, Vec<&Candidate>> = BTreeMap::new();
        let mut waiting = BTreeMap::new();
        for candidate in chosen {
            let Candidate { tenant, block, .. } = candidate;
            let summing = self.try_to_sum(candidate, cause).await.unwrap_or_else(|error| {
                self.metrics.cleanup_failures_total.inc();
                warn!(%tenant, %block, error = &error as &dyn std::error::Error, "cannot replace the oldest profiles with hourly sums");
                Summing::Later("the last attempt failed")
            });
            match summing {
                Summing::Done { freed_bytes: bytes } => {
                    *freed_bytes += bytes;
                    missing_bytes = missing_bytes.saturating_sub(bytes);
                }
                Summing::Later(why) if missing_bytes == 0 => _ = waiting.insert(tenant, why),
                // Pushes must go on, so blocks wait for their sums only once the disk has room.
                Summing::Later(_) | Summing::Never => {
                    doomed.entry(tenant).or_default().push(candidate);
                    missing_bytes = missing_bytes.saturating_sub(candidate.bytes);
                }
            }
        }
        for (tenant, why) in waiting {
            warn!(%tenant, why, "compactor.retention-size is reached, but the oldest profiles stay until they can become hourly sums, or until the disk is nearly full");
        }
        for (tenant, blocks) in doomed {
            *freed_bytes += self.destroy_blocks(tenant, &inventory.states[tenant], &blocks, cause).await?;
        }
        Ok(())
    }

    async fn try_to_sum(&self, candidate: &Candidate, cause: EvictionCause) -> Result<Summing, MergeError> {
        let Candidate { tenant, block, .. } = candidate;
        let keeps_sums = self.deps.limits.for_tenant(tenant).profile_age_for_hourly_sums().is_some();
        if !keeps_sums || candidate.is_hourly {
            return Ok(Summing::Never);
        }
        let before = self.deps.catalog.load_without_periodic_listing(tenant).await?;
        let Some(meta) = before.blocks.get(block) else { return Ok(Summing::Done { freed_bytes: 0 }) };
        if is_non_final_block_of_flush(meta) || self.is_unmergeable(tenant, block) {
            return Ok(Summing::Never);
        }
        if !before.supports_sharded_blocks() || !self.may_write_version_3(&before) {
            return Ok(Summing::Later("their format waits for catalog.upgrade-delay, or is above catalog.format-max"));
        }
        if self.blocks_held_by_deletes(tenant, &before).await?.is_none_or(|held| held.contains(block)) {
            return Ok(Summing::Later("a delete is unfinished"));
        }
        self.begin_removal(tenant, &describe_blocks_to_remove([&**meta])).await;
        let task = self.plan_hourly_sum(tenant, *block);
        match self.replace_blocks(tenant, &before, &task, RemovalReason::Expired).await {
            Ok(MergeOutcome::Committed) => {}
            Ok(MergeOutcome::Conflict) => return Ok(Summing::Done { freed_bytes: 0 }),
            Err(failed) => {
                // This returns the errors that may pass. After any other, the block is damaged or gone.
                self.handle_failure(tenant, &task.job, failed).await?;
                return Ok(Summing::Never);
            }
        }
        self.report_eviction(candidate, cause, "replaced with hourly sums");
        self.deps.catalog.delete_expired_blocks_now(tenant, &[]).await?;
        let after = self.deps.catalog.load_without_periodic_listing(tenant).await?;
        let is_result = |meta: &&Arc<BlockMeta>| meta.is_hourly && !before.blocks.contains_key(&meta.ulid);
        let sums_bytes = after.blocks.values().filter(is_result).map(|meta| estimate_disk_bytes(meta)).sum();
        Ok(Summing::Done { freed_bytes: candidate.bytes.saturating_sub(sums_bytes) })
    }

    /// Destroys blocks of one tenant, and returns the space that this frees.
    async fn destroy_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        oldest: &[&Candidate],
        cause: EvictionCause,
    ) -> Result<u64, CatalogError> {
        let blocks: Vec<_> = oldest.iter().map(|candidate| candidate.block).collect();
        let leaving = describe_blocks_to_remove(blocks.iter().map(|block| &*state.blocks[block]));
        self.begin_removal(tenant, &leaving).await;
        let removed = self.deps.catalog.delete_expired_blocks_now(tenant, &blocks).await;
        self.end_removal(tenant, &leaving).await;
        // If a merge has just replaced one of the blocks, nothing is removed. The next check chooses again.
        if removed? == 0 {
            return Ok(0);
        }
        for candidate in oldest {
            self.report_eviction(candidate, cause, "destroyed");
        }
        Ok(oldest.iter().map(|candidate| candidate.bytes).sum())
    }

    /// Logs and counts one displaced block. The block's age is the history that its tenant has left.
    fn report_eviction(&self, candidate: &Candidate, cause: EvictionCause, fate: &str) {
        let Candidate { tenant, block, bytes, newest_ns, .. } = candidate;
        let age_seconds = self.deps.clock.unix_nanos().saturating_sub(*newest_ns).max(0) / 1_000_000_000;
        let history = format_duration(Duration::from_secs(age_seconds.unsigned_abs()));
        self.metrics.blocks_evicted_total.inc();
        match cause {
            EvictionCause::Size => {
                info!(%tenant, %block, bytes, %history, "compactor.retention-size is reached: the oldest block was {fate}");
            }
            EvictionCause::Disk => {
                self.metrics.blocks_evicted_for_disk_total.inc();
                warn!(%tenant, %block, bytes, %history, "the disk is nearly full, although the server stores less than the compactor.retention-size in force: the oldest block was {fate}. Check what else fills the disk");
            }
        }
    }
}
