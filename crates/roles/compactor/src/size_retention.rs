//! Keeps the data of all tenants below `compactor.retention-size`, by destroying the oldest blocks (docs/design/catalog.md#retention-by-size).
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
use crate::plan::Task;
use crate::removals::list_leaving;
use crate::retention::overdue;

/// How often the count of written bytes is read. That costs no request.
const POLL: Duration = Duration::from_millis(100);
/// The pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// After this many failures in a row, a tenant that cannot be read counts as damaged.
const TRIES_BEFORE_SKIPPING: u32 = 3;
/// The storage is measured whenever this fraction of the limit has been written, and that much is freed in advance.
const STEPS: u64 = 64;
/// A block goes as a whole, so none may reach over more than this fraction of the limit. The newest blocks of this size always stay.
const SLICES: u64 = 10;
/// File systems allocate space in units of this size.
const PAGE_BYTES: u64 = 4096;

/// A live block, as far as the choice of the oldest needs it.
#[derive(Clone, Debug)]
struct Candidate {
    tenant: TenantId,
    block: Ulid,
    newest_ns: i64,
    bytes: u64,
    /// Whether it has passed its tenant's retention, so that no query shows it.
    is_expired: bool,
}

impl Compactor {
    /// Runs for ever. Without a limit, it does nothing.
    pub(crate) async fn keep_size(&self) {
        let Some(bytes_max) = self.stored_bytes_max else { return std::future::pending().await };
        let mut failures = 0;
        loop {
            let written = self.deps.bucket.written_bytes();
            let may_skip = failures >= TRIES_BEFORE_SKIPPING;
            if let Err(error) = Box::pin(self.shrink_to(bytes_max - bytes_max / STEPS, may_skip)).await {
                failures += 1;
                self.metrics.cleanup_failures_total.inc();
                warn!(error = &error as &dyn std::error::Error, "the retention by size failed; it is tried again");
                self.deps.clock.sleep(RETRY_PAUSE).await;
                continue;
            }
            failures = 0;
            let due = self.deps.clock.monotonic() + self.config.cleanup_interval;
            while self.deps.clock.monotonic() < due && self.deps.bucket.written_bytes() - written <= bytes_max / STEPS {
                self.deps.clock.sleep(POLL).await;
            }
        }
    }

    /// If `may_skip` is true, a tenant whose catalog cannot be read keeps its blocks, and the others lose more of theirs.
    async fn shrink_to(&self, bytes_max: u64, may_skip: bool) -> Result<(), CatalogError> {
        if self.measure().await? <= bytes_max {
            return Ok(());
        }
        let mut states = BTreeMap::new();
        for tenant in self.owned_tenants().await? {
            match self.destroy_merged_sources(&tenant).await {
                Ok(state) => drop(states.insert(tenant, state)),
                // A passing failure must not cost the other tenants their history in this one's place.
                Err(error) if !may_skip => return Err(error),
                // One damaged tenant must not let the disk fill up for all.
                Err(error) => {
                    self.metrics.cleanup_failures_total.inc();
                    warn!(%tenant, error = &error as &dyn std::error::Error, "the retention by size skips this tenant");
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

    /// The size of all files of all tenants.
    async fn measure(&self) -> Result<u64, CatalogError> {
        let entries = self.deps.bucket.list("tenants/").await?;
        Ok(entries.iter().map(|entry| entry.bytes.next_multiple_of(PAGE_BYTES)).sum())
    }

    /// The sources of merges go before any history, because their rows are in other blocks. Returns the state of the catalog.
    async fn destroy_merged_sources(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        let state = self.deps.catalog.load_unlisted(tenant).await?;
        if !state.removed.is_empty() {
            self.deps.catalog.destroy_removed(tenant).await?;
        }
        Ok(state)
    }

    fn list_candidates(&self, tenant: &TenantId, state: &CatalogState) -> Vec<Candidate> {
        let retention = self.deps.limits.for_tenant(tenant).whole_retention();
        let now_ns = self.deps.clock.unix_nanos();
        let to_candidate = |meta: &Arc<BlockMeta>| Candidate {
            tenant: tenant.clone(),
            block: meta.ulid,
            newest_ns: meta.max_time_ns,
            bytes: meta.bytes,
            is_expired: overdue(meta.max_time_ns, retention, now_ns).is_some(),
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
        let leaving = list_leaving(blocks.iter().map(|block| &*state.blocks[block]));
        self.begin_removal(tenant, &leaving).await;
        // If a merge has just replaced one of them, none is removed. The merge has written bytes, so the next check comes soon.
        if self.deps.catalog.evict(tenant, &blocks).await? == 0 {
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

    /// Whether the result of a task can later be destroyed without taking much newer data with it.
    pub(crate) fn fits_size_retention(&self, state: &CatalogState, task: &Task) -> bool {
        // Hourly sums only free space.
        let Some(bytes_max) = self.stored_bytes_max.filter(|_| task.hourly_labels.is_none()) else { return true };
        let sources = || task.job.blocks.iter().filter_map(|block| state.blocks.get(block));
        let from_ns = sources().map(|meta| meta.min_time_ns).min().unwrap_or_default();
        let to_ns = sources().map(|meta| meta.max_time_ns).max().unwrap_or_default();
        let within = state.blocks.values().filter(|meta| meta.min_time_ns >= from_ns && meta.max_time_ns <= to_ns);
        within.map(|meta| meta.bytes).sum::<u64>() <= bytes_max / SLICES
    }
}

/// Chooses blocks of at least `excess` bytes: first expired ones, then the oldest. The newest `kept_bytes` are never chosen, because other
/// files, such as uploaded binaries, may be what fills the storage.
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
