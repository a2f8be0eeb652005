//! Frees the space of the chosen blocks. They become hourly sums if their tenant keeps such sums, and are destroyed otherwise.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::{
    BlockMeta, CatalogError, CatalogState, RemovalReason, estimate_disk_bytes, is_non_final_block_of_flush,
};
use flamelake_config::format_duration;
use flamelake_model::TenantId;
use flamelake_object_storage::SizeLimit;
use tracing::{info, warn};

use super::census::Census;
use super::choice::{Candidate, line_up};
use crate::Compactor;
use crate::compact::MergeOutcome;
use crate::error::MergeError;
use crate::removals::describe_blocks_to_remove;
use crate::retention::time_past_retention;

impl Compactor {
    /// Lists the blocks of all tenants in the order in which they make room.
    pub(super) fn line_up_blocks(&self, census: &Census, limit: SizeLimit) -> Vec<Candidate> {
        let now_ns = self.deps.clock.unix_nanos();
        let mut candidates = Vec::new();
        for (tenant, state) in &census.states {
            let retention = self.deps.limits.for_tenant(tenant).longest_retention_period();
            candidates.extend(state.blocks.values().map(|meta| Candidate {
                tenant: tenant.clone(),
                block: meta.ulid,
                newest_ns: meta.max_time_ns,
                bytes: estimate_disk_bytes(meta),
                is_expired: time_past_retention(meta.max_time_ns, retention, now_ns).is_some(),
                is_hourly: meta.is_hourly,
            }));
        }
        line_up(candidates, limit)
    }

    /// Evicts the blocks, and adds the space that this frees to `freed_bytes`. That count is also right after an error.
    pub(super) async fn evict_blocks(
        &self,
        census: &Census,
        chosen: &[Candidate],
        freed_bytes: &mut u64,
    ) -> Result<(), CatalogError> {
        let mut doomed: BTreeMap<&TenantId, Vec<&Candidate>> = BTreeMap::new();
        for candidate in chosen {
            match self.try_to_sum(candidate).await {
                Ok(Some(bytes)) => *freed_bytes += bytes,
                Ok(None) => doomed.entry(&candidate.tenant).or_default().push(candidate),
                // Pushes must go on, so the block makes room all the same.
                Err(error) => {
                    warn!(tenant = %candidate.tenant, block = %candidate.block, error = &error as &dyn std::error::Error, "cannot replace the oldest profiles with hourly sums, so they are destroyed to stay below compactor.retention-size");
                    doomed.entry(&candidate.tenant).or_default().push(candidate);
                }
            }
        }
        for (tenant, blocks) in doomed {
            *freed_bytes += self.destroy_blocks(tenant, &census.states[tenant], &blocks).await?;
        }
        Ok(())
    }

    /// Replaces a block with hourly sums, and returns the space that this frees. Returns `None` if the block cannot become sums.
    async fn try_to_sum(&self, candidate: &Candidate) -> Result<Option<u64>, MergeError> {
        let Candidate { tenant, block, .. } = candidate;
        let keeps_sums = self.deps.limits.for_tenant(tenant).profile_age_for_hourly_sums().is_some();
        if !keeps_sums || candidate.is_hourly || candidate.is_expired {
            return Ok(None);
        }
        let before = self.deps.catalog.load_without_periodic_listing(tenant).await?;
        let Some(meta) = before.blocks.get(block) else { return Ok(Some(0)) };
        let is_held = self.blocks_held_by_deletes(tenant, &before).await?.is_none_or(|held| held.contains(block));
        let has_format = before.supports_sharded_blocks() && self.may_write_version_3(&before);
        if is_held || !has_format || is_non_final_block_of_flush(meta) {
            return Ok(None);
        }
        self.begin_removal(tenant, &describe_blocks_to_remove([&**meta])).await;
        let task = self.plan_hourly_sum(tenant, *block);
        if self.replace_blocks(tenant, &before, &task, RemovalReason::Expired).await? == MergeOutcome::Conflict {
            return Ok(Some(0));
        }
        self.deps.catalog.delete_expired_blocks_now(tenant, &[]).await?;
        self.metrics.blocks_evicted_total.inc();
        info!(%tenant, %block, "compactor.retention-size is reached: the oldest profiles were replaced with hourly sums");
        let after = self.deps.catalog.load_without_periodic_listing(tenant).await?;
        let is_result = |meta: &&Arc<BlockMeta>| meta.is_hourly && !before.blocks.contains_key(&meta.ulid);
        let sums_bytes = after.blocks.values().filter(is_result).map(|meta| estimate_disk_bytes(meta)).sum();
        Ok(Some(candidate.bytes.saturating_sub(sums_bytes)))
    }

    /// Destroys blocks of one tenant, and returns the space that this frees.
    async fn destroy_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        oldest: &[&Candidate],
    ) -> Result<u64, CatalogError> {
        let blocks = Vec::from_iter(oldest.iter().map(|candidate| candidate.block));
        let leaving = describe_blocks_to_remove(blocks.iter().map(|block| &*state.blocks[block]));
        self.begin_removal(tenant, &leaving).await;
        let removed = self.deps.catalog.delete_expired_blocks_now(tenant, &blocks).await;
        self.end_removal(tenant, &leaving).await;
        // If a merge has just replaced one of the blocks, nothing is removed. The next check chooses again.
        if removed? == 0 {
            return Ok(0);
        }
        let early = Vec::from_iter(oldest.iter().filter(|candidate| !candidate.is_expired));
        self.metrics.blocks_expired_total.inc_by((oldest.len() - early.len()) as u64);
        self.metrics.blocks_evicted_total.inc_by(early.len() as u64);
        if let Some(newest_ns) = early.iter().map(|candidate| candidate.newest_ns).max() {
            let age_seconds = self.deps.clock.unix_nanos().saturating_sub(newest_ns).max(0) / 1_000_000_000;
            let history = format_duration(Duration::from_secs(age_seconds.unsigned_abs()));
            info!(%tenant, blocks = early.len(), %history, "compactor.retention-size is reached: the oldest blocks were destroyed");
        }
        Ok(oldest.iter().map(|candidate| candidate.bytes).sum())
    }
}
