//! Keeps the data of all tenants below `compactor.retention-size`, by destroying the oldest blocks
//! (docs/design/catalog.md#retention-by-size).
//!
//! Only a single server can do this, because one process must own all tenants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_config::format_duration;
use flamelake_model::TenantId;
use tracing::{info, warn};

use crate::Compactor;
use crate::plan::MergeTask;
use crate::removals::describe_blocks_to_remove;
use crate::retention::time_past_retention;

/// How often the bucket's counter of written bytes is checked. The counter is in memory, so this sends no request.
const POLL: Duration = Duration::from_millis(100);
/// The pause before a failed attempt to free space is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How many times in a row the catalog of a tenant may fail to load before space is freed without that tenant.
const TRIES_BEFORE_SKIPPING: u32 = 3;
/// Sets how often the stored size is measured: 64 means each time 1/64 of `compactor.retention-size` has been written. The same fraction of
/// the limit is kept free as a margin.
const STEPS: u64 = 64;
/// Limits the size of a merged block: 10 means at most a tenth of `compactor.retention-size`. A block can only be destroyed as a whole, so
/// a larger one would remove too much history at once.
///
/// The newest blocks, up to the same fraction of the limit in total, are not destroyed unless they have expired.
const SLICES: u64 = 10;
/// File systems allocate space in units of this size.
const PAGE_BYTES: u64 = 4096;

/// A block that may be destroyed to free space, with the values that are needed to choose the oldest blocks.
#[derive(Clone, Debug)]
struct Candidate {
    tenant: TenantId,
    block: Ulid,
    newest_ns: i64,
    bytes: u64,
    /// Whether the block has passed its tenant's retention, so that queries no longer show it.
    is_expired: bool,
}

/// For each tenant, how many times in a row its catalog failed to load.
///
/// A count is reset only when that tenant's catalog loads. So a permanently damaged catalog delays freeing space only the first time.
#[derive(Debug, Default)]
struct CatalogFailures(BTreeMap<TenantId, u32>);

impl CatalogFailures {
    fn record(&mut self, tenant: &TenantId) {
        *self.0.entry(tenant.clone()).or_default() += 1;
    }

    fn reset(&mut self, tenant: &TenantId) {
        self.0.remove(tenant);
    }

    /// Whether the tenant's catalog has failed so often that space may be freed without it.
    fn may_skip(&self, tenant: &TenantId) -> bool {
        self.0.get(tenant).is_some_and(|count| *count >= TRIES_BEFORE_SKIPPING)
    }
}

impl Compactor {
    /// Keeps the stored data below the size limit. This function never returns, and does nothing if there is no limit.
    pub(crate) async fn enforce_size_limit(&self) {
        let Some(bytes_max) = self.stored_bytes_max else { return std::future::pending().await };
        let mut failures = CatalogFailures::default();
        loop {
            let written = self.deps.bucket.written_bytes();
            if let Err(error) = Box::pin(self.shrink_to(bytes_max - bytes_max / STEPS, &mut failures)).await {
                self.metrics.cleanup_failures_total.inc();
                warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot delete old blocks to keep the stored data below compactor.retention-size; this will be retried"
                );
                self.deps.clock.sleep(RETRY_PAUSE).await;
                continue;
            }
            let due = self.deps.clock.monotonic() + self.config.cleanup_interval;
            while self.deps.clock.monotonic() < due && self.deps.bucket.written_bytes() - written <= bytes_max / STEPS {
                self.deps.clock.sleep(POLL).await;
            }
        }
    }

    /// Destroys the oldest blocks until the data fits into `bytes_max`. A tenant whose catalog repeatedly fails to load keeps its blocks,
    /// and the other tenants lose more of theirs.
    async fn shrink_to(&self, bytes_max: u64, failures: &mut CatalogFailures) -> Result<(), CatalogError> {
        if self.measure().await? <= bytes_max {
            return Ok(());
        }
        let mut states = BTreeMap::new();
        for tenant in self.owned_tenants().await? {
            match self.destroy_merged_sources(&tenant).await {
                Ok(state) => {
                    failures.reset(&tenant);
                    states.insert(tenant, state);
                }
                // The failure may be transient. Retry later, so that other tenants do not lose history in place of this tenant.
                Err(error) if !failures.may_skip(&tenant) => {
                    failures.record(&tenant);
                    return Err(error);
                }
                // One damaged catalog must not cause the disk to fill up for all tenants.
                Err(error) => {
                    self.metrics.cleanup_failures_total.inc();
                    warn!(%tenant, error = &error as &dyn std::error::Error, "cannot delete this tenant's oldest profiles, because its list of blocks cannot be read or updated. Until you fix this error, other tenants may lose more of their old profiles to keep storage below compactor.retention-size");
                }
            }
        }
        let excess = self.measure().await?.saturating_sub(bytes_max);
        let candidates = states.iter().flat_map(|(tenant, state)| self.list_candidates(tenant, state)).collect();
        let mut by_tenant: BTreeMap<TenantId, Vec<Candidate>> = BTreeMap::new();
        for candidate in choose_oldest(candidates, excess, bytes_max / SLICES) {
            by_tenant.entry(candidate.tenant.clone()).or_default().push(candidate);
        }
        for (tenant, oldest) in by_tenant {
            self.evict_oldest(&tenant, &states[&tenant], &oldest).await?;
        }
        Ok(())
    }

    /// Returns the total size of all files of all tenants.
    async fn measure(&self) -> Result<u64, CatalogError> {
        let entries = self.deps.bucket.list("tenants/").await?;
        Ok(entries.iter().map(|entry| entry.bytes.next_multiple_of(PAGE_BYTES)).sum())
    }

    /// Destroys the files of blocks that were already removed from the catalog, such as the sources of merges. This frees space without
    /// losing history. Returns the state of the catalog.
    async fn destroy_merged_sources(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        let state = self.deps.catalog.load_without_periodic_listing(tenant).await?;
        if !state.removed.is_empty() {
            self.deps.catalog.delete_obsolete_block_files_now(tenant).await?;
        }
        Ok(state)
    }

    fn list_candidates(&self, tenant: &TenantId, state: &CatalogState) -> Vec<Candidate> {
        let retention = self.deps.limits.for_tenant(tenant).longest_retention_period();
        let now_ns = self.deps.clock.unix_nanos();
        let to_candidate = |meta: &Arc<BlockMeta>| Candidate {
            tenant: tenant.clone(),
            block: meta.ulid,
            newest_ns: meta.max_time_ns,
            bytes: meta.bytes,
            is_expired: time_past_retention(meta.max_time_ns, retention, now_ns).is_some(),
        };
        state.blocks.values().map(to_candidate).collect()
    }

    async fn evict_oldest(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        oldest: &[Candidate],
    ) -> Result<(), CatalogError> {
        let blocks = Vec::from_iter(oldest.iter().map(|candidate| candidate.block));
        let leaving = describe_blocks_to_remove(blocks.iter().map(|block| &*state.blocks[block]));
        self.begin_removal(tenant, &leaving).await;
        // If a merge has just replaced one of the blocks, this commit removes nothing. Returning is safe: the bytes that the merge has
        // written soon trigger another check of the stored size.
        if self.deps.catalog.delete_expired_blocks_now(tenant, &blocks).await? == 0 {
            return Ok(());
        }
        self.end_removal(tenant, &leaving).await;
        let early = Vec::from_iter(oldest.iter().filter(|candidate| !candidate.is_expired));
        self.metrics.blocks_expired_total.inc_by((oldest.len() - early.len()) as u64);
        self.metrics.blocks_evicted_total.inc_by(early.len() as u64);
        if let Some(newest_ns) = early.iter().map(|candidate| candidate.newest_ns).max() {
            let age_seconds = self.deps.clock.unix_nanos().saturating_sub(newest_ns).max(0) / 1_000_000_000;
            let history = format_duration(Duration::from_secs(age_seconds.unsigned_abs()));
            info!(%tenant, blocks = early.len(), %history, "compactor.retention-size is reached: the oldest blocks were destroyed");
        }
        Ok(())
    }

    /// Whether the result of a merge would be small enough for `compactor.retention-size`. All blocks in the merge's time range may hold at
    /// most a tenth of that limit. The merged block can only be destroyed as a whole, so a larger one would remove too much history at
    /// once.
    pub(crate) fn fits_size_retention(&self, state: &CatalogState, task: &MergeTask) -> bool {
        // Tasks that create hourly sums are always allowed, because they only free space.
        let Some(bytes_max) = self.stored_bytes_max.filter(|_| task.hourly_labels.is_none()) else { return true };
        let sources = || task.job.blocks.iter().filter_map(|block| state.blocks.get(block));
        let from_ns = sources().map(|meta| meta.min_time_ns).min().unwrap_or_default();
        let to_ns = sources().map(|meta| meta.max_time_ns).max().unwrap_or_default();
        let within = state.blocks.values().filter(|meta| meta.min_time_ns >= from_ns && meta.max_time_ns <= to_ns);
        within.map(|meta| meta.bytes).sum::<u64>() <= bytes_max / SLICES
    }
}

/// Chooses blocks to destroy in order to free `excess` bytes: expired blocks first, then the oldest. It stops early if destroying an
/// unexpired block would leave less than `kept_bytes` of blocks. Otherwise other files that fill the storage, such as uploaded binaries,
/// could displace even the newest profiles.
fn choose_oldest(mut candidates: Vec<Candidate>, mut excess: u64, kept_bytes: u64) -> Vec<Candidate> {
    candidates.sort_by_key(|candidate| (!candidate.is_expired, candidate.newest_ns, candidate.block));
    let mut left: u64 = candidates.iter().map(|candidate| candidate.bytes).sum();
    let must_go = |candidate: &Candidate| {
        let is_needed = excess > 0;
        excess = excess.saturating_sub(candidate.bytes);
        left -= candidate.bytes;
        is_needed && (candidate.is_expired || left >= kept_bytes)
    };
    candidates.into_iter().take_while(must_go).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_tenant_is_skipped_until_its_own_catalog_loads() {
        let damaged = TenantId::parse("damaged").unwrap();
        let healthy = TenantId::parse("healthy").unwrap();
        let mut failures = CatalogFailures::default();
        for _ in 0..TRIES_BEFORE_SKIPPING {
            assert!(!failures.may_skip(&damaged));
            failures.record(&damaged);
            failures.reset(&healthy);
        }
        assert!(failures.may_skip(&damaged));

        // The first failure of another tenant is still retried.
        failures.record(&healthy);
        assert!(!failures.may_skip(&healthy));

        failures.reset(&healthy);
        assert!(failures.may_skip(&damaged));

        failures.reset(&damaged);
        assert!(!failures.may_skip(&damaged));
    }

    #[test]
    fn expired_blocks_go_first_and_the_newest_never() {
        let chosen = |excess, kept_bytes| {
            let candidate = |(tenant, newest_ns, is_expired): (&str, i64, bool)| Candidate {
                tenant: TenantId::parse(tenant).unwrap(),
                block: Ulid(newest_ns as u128),
                newest_ns,
                bytes: 10,
                is_expired,
            };
            let all = [("a", 5, false), ("a", 1, false), ("b", 2, false), ("c", 3, true), ("b", 4, false)];
            Vec::from_iter(choose_oldest(all.map(candidate).into(), excess, kept_bytes).iter().map(|it| it.newest_ns))
        };
        assert!(chosen(0, 1).is_empty());
        assert_eq!(chosen(10, 1), [3]);
        assert_eq!(chosen(21, 1), [3, 1, 2]);
        assert_eq!(chosen(1000, 1), [3, 1, 2, 4]);
        assert_eq!(chosen(1000, 25), [3, 1]);
    }
}
