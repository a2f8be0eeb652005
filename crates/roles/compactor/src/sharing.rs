//! Shares the merges of a large tenant among all compactors (docs/design/shards.md#which-compactor-merges).
//!
//! The compactor that is responsible for the tenant puts a notice (an empty marker object) into the bucket, so that the other compactors
//! need not poll every catalog. Sharing only divides the work: if two processes run the same job, the catalog accepts just one result.

use bytes::Bytes;
use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_model::TenantId;

use crate::Compactor;
use crate::plan::MergeTask;
use crate::shared_tenants::TakeoverTimer;

const FOLDER: &str = "shared-merges/";
/// Other compactors help with a tenant's merges once its unmerged blocks would fill this many merge jobs. A tenant whose blocks are divided
/// by service into shards gets help however small its backlog is.
const BACKLOG_JOBS: usize = 4;

impl Compactor {
    /// Returns the tenants whose merges are shared among all compactors, by listing their marker objects in the bucket. A compactor that
    /// works alone sends no request.
    pub(crate) async fn list_shared_tenants(&self) -> Result<Vec<TenantId>, CatalogError> {
        let notices =
            if self.deps.ownership.position().is_some() { self.deps.bucket.list(FOLDER).await? } else { Vec::new() };
        let tenants: Vec<TenantId> =
            notices.iter().filter_map(|notice| TenantId::parse(notice.key.strip_prefix(FOLDER)?).ok()).collect();
        let mut shared = self.shared.0.lock();
        *shared = tenants.iter().map(|tenant| (tenant.clone(), shared.get(tenant).copied().flatten())).collect();
        Ok(tenants)
    }

    /// Whether this process may merge blocks of the tenant now.
    pub(crate) fn may_merge(&self, tenant: &TenantId) -> bool {
        self.deps.ownership.owns(tenant)
            || (self.shared.contains(tenant)
                && self.deps.ownership.position().is_some()
                && !self.deps.ownership.is_barred(tenant))
    }

    /// Writes the marker object that requests help from other compactors when the tenant has enough merges for several. Removes the marker
    /// when all merges are done. Does nothing unless this process is responsible for the tenant.
    pub(crate) async fn update_sharing_notice(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        tasks: &[MergeTask],
    ) -> Result<(), CatalogError> {
        if !self.deps.ownership.owns(tenant) || self.deps.ownership.position().is_none() {
            return Ok(());
        }
        let has_shards =
            |task: &MergeTask| task.split_bits > 0 || !state.blocks[&task.job.blocks[0]].shard.has_all_services();
        let blocks: usize = tasks.iter().map(|task| task.job.blocks.len()).sum();
        let is_large = tasks.iter().any(has_shards) || blocks / BACKLOG_JOBS >= self.config.blocks_per_merge_max.max(2);
        let key = format!("{FOLDER}{tenant}");
        let is_shared = self.shared.contains(tenant);
        if is_shared && (tasks.is_empty() || !state.supports_sharded_blocks()) {
            self.deps.bucket.delete(&key).await?;
            self.shared.0.lock().remove(tenant);
        } else if !is_shared && is_large && state.supports_sharded_blocks() {
            self.deps.bucket.put(&key, Bytes::new()).await?;
            self.shared.0.lock().insert(tenant.clone(), None);
        }
        Ok(())
    }

    /// Picks the next merge task that this process should run, if any. If several compactors share the tenant's merges, it prefers the
    /// first task that is assigned to this one.
    pub(crate) fn pick_own_task(&self, tenant: &TenantId, mut tasks: Vec<MergeTask>) -> Option<MergeTask> {
        let mut shared = self.shared.0.lock();
        let (Some(wait), Some(position)) = (shared.get_mut(tenant), self.deps.ownership.position()) else {
            return tasks.into_iter().next();
        };
        if let Some(at) = tasks.iter().position(|task| task.lane % position.count == position.index) {
            return Some(tasks.swap_remove(at));
        }
        // All remaining jobs are assigned to other compactors. Take over the first job if it stays undone for half of
        // `compactor.first-window`, because later jobs depend on it. The assigned compactor may be stuck. It may also have excluded a block
        // of the job from merging, which only that compactor knows.
        let first = tasks.into_iter().next()?;
        let now = self.deps.clock.monotonic();
        let first_block = first.job.blocks[0];
        let since = wait.filter(|wait| wait.first_block == first_block).map_or(now, |wait| wait.since);
        *wait = Some(TakeoverTimer { first_block, since });
        (now.saturating_sub(since) >= self.config.first_window / 2).then_some(first)
    }
}
