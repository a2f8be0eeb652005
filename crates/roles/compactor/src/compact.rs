//! Compacts a tenant's blocks: plans, merges, uploads and commits until nothing is left to merge.
//!
//! This module deletes no files. A merge that stops before its commit leaves files that no catalog refers to, and the sweeper removes them.
//! The commit replaces the sources with the result atomically, or changes nothing if a conflicting commit came first.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::{CatalogState, Commit, CommitOutcome, RemovalReason};
use flamelake_model::TenantId;
use flamelake_object_storage::FreeSpace;
use tracing::{error, info, warn};

use crate::Compactor;
use crate::error::MergeError;
use crate::merge::{MergeJob, MergeOutput, merge};
use crate::plan::{Job, PlanLimits, plan};

/// After this many commit conflicts in a row, the tenant waits for the next round.
const LOST_RACES_MAX: usize = 3;

impl Compactor {
    /// Merges a tenant's blocks until the plan is empty, and returns the number of committed merges.
    ///
    /// Returns the error of the first merge that fails for a possibly transient reason. Damaged blocks are excluded instead.
    pub async fn compact_tenant(&self, tenant: &TenantId) -> Result<usize, MergeError> {
        let limits = PlanLimits::from(&self.config);
        let (mut done, mut lost) = (0, 0);
        // Merge only while there is disk space, because the result and its sources coexist until the sources are deleted.
        while lost < LOST_RACES_MAX
            && self.deps.ownership.owns(tenant)
            && self.deps.bucket.free_space() == FreeSpace::Enough
        {
            let state = self.deps.catalog.load(tenant).await?;
            let mut excluded = self.excluded_blocks(tenant, &state);
            let now_ns = self.deps.clock.unix_nanos();
            let plan =
                |excluded: &BTreeSet<Ulid>| plan(state.blocks.values().map(Arc::as_ref), excluded, &limits, now_ns);
            if plan(&excluded).is_empty() {
                break;
            }
            // Read the deletes after the catalog state, not before. This order guarantees that blocks from the two sides of a delete's
            // fence are never merged.
            let Some(apart) = self.blocks_held_by_deletes(tenant, &state).await? else { break };
            excluded.extend(apart);
            let jobs = plan(&excluded);
            let Some(job) = jobs.first() else { break };
            match self.run_job(tenant, &state, job).await {
                Ok(true) => (done, lost) = (done + 1, 0),
                Ok(false) => lost += 1,
                Err(failed) => self.handle_failure(tenant, job, failed).await?,
            }
        }
        Ok(done)
    }

    /// Replaces the job's blocks with one block that holds the same rows. Returns `false` if another commit has already removed one of
    /// them.
    pub async fn run_job(&self, tenant: &TenantId, state: &CatalogState, job: &Job) -> Result<bool, MergeError> {
        let started = self.deps.clock.monotonic();
        let _active = self.active_merges.begin(tenant, job, self.deps.clock.unix_nanos() / 1_000_000);
        let id = self.deps.catalog.next_block_id_after(state, &job.blocks);
        let merge_job = MergeJob {
            ulid: id,
            level: job.level,
            sources: &job.blocks,
            rows_bytes_max: self.config.rows_bytes_max(),
            predicate: None,
        };
        let MergeOutput { block, uploads, counts } = merge(&self.deps.bucket, tenant, merge_job).await?;
        uploads.finish(&block).await?;
        let meta = Arc::new(block.meta);
        let commit = Commit {
            add: vec![Arc::clone(&meta)],
            remove: job.blocks.clone(),
            reason: Some(RemovalReason::Merged),
            ..Commit::default()
        };
        match self.deps.catalog.commit(tenant, commit).await? {
            CommitOutcome::Committed(_) | CommitOutcome::AlreadyDone(_) => {}
            CommitOutcome::Invalid { why, .. } => {
                self.metrics.lost_races_total.inc();
                info!(%tenant, block = %id, %why, "merge came too late: another commit was first");
                return Ok(false);
            }
            // Not expected, because only commits that cover logs get this outcome.
            CommitOutcome::Rebuild { .. } => return Ok(false),
        }
        let seconds = self.deps.clock.monotonic().saturating_sub(started).as_secs_f64();
        self.metrics.merge_seconds.observe(seconds);
        let bytes_in: u64 = job.blocks.iter().filter_map(|block| state.blocks.get(block)).map(|meta| meta.bytes).sum();
        self.metrics.merged(job.level, &counts, bytes_in, meta.bytes);
        info!(
            %tenant, block = %id, level = job.level, blocks = job.blocks.len(), profiles = counts.profiles,
            samples = counts.samples, duplicates = counts.duplicates, bytes_in, bytes = meta.bytes, seconds, "blocks merged"
        );
        Ok(true)
    }

    /// Excludes the blocks that would fail in the same way again. Any other error is returned, which ends the tenant's round.
    async fn handle_failure(&self, tenant: &TenantId, job: &Job, failed: MergeError) -> Result<(), MergeError> {
        let live = self.deps.catalog.load(tenant).await?;
        let is_live = |block: &Ulid| live.blocks.contains_key(block);
        let excluded: Vec<Ulid> = match (&failed, failed.missing_block()) {
            // The plan was outdated: another process has merged the block, and it has been swept.
            (_, Some(missing)) if !is_live(&missing) => return Ok(()),
            (_, Some(missing)) => vec![missing],
            (MergeError::Write(_), _) => job.blocks.clone(),
            _ => failed.damaged_block().into_iter().collect(),
        };
        if excluded.is_empty() {
            return Err(failed);
        }
        self.metrics.merge_failures_total.inc();
        for block in &excluded {
            error!(%tenant, %block, error = &failed as &dyn std::error::Error, "block excluded: it is not merged until the compactor restarts");
        }
        self.excluded.lock().entry(tenant.clone()).or_default().extend(excluded);
        Ok(())
    }

    /// The tenant's excluded blocks. Blocks that are no longer live are dropped from the set.
    fn excluded_blocks(&self, tenant: &TenantId, state: &CatalogState) -> BTreeSet<Ulid> {
        let mut all = self.excluded.lock();
        let Some(excluded) = all.get_mut(tenant) else { return BTreeSet::new() };
        excluded.retain(|block| state.blocks.contains_key(block));
        excluded.clone()
    }

    /// Runs one round of merges for all owned tenants. A tenant that fails is retried in the next round.
    pub async fn compact_all(&self) {
        use futures::StreamExt;
        let failures = self.metrics.merge_failures_total.get();
        let tenants = match self.deps.catalog.tenants().await {
            Ok(tenants) => tenants,
            Err(error) => {
                self.metrics.merge_failures_total.inc();
                warn!(
                    error = &error as &dyn std::error::Error,
                    "tenants cannot be listed; merging is tried again later"
                );
                return;
            }
        };
        let owned = tenants.iter().filter(|tenant| self.deps.ownership.owns(tenant));
        futures::stream::iter(owned)
            .for_each_concurrent(self.config.compaction_concurrency.max(1), |tenant| async move {
                if let Err(error) = self.compact_tenant(tenant).await {
                    self.metrics.merge_failures_total.inc();
                    warn!(%tenant, error = &error as &dyn std::error::Error, "merge failed; it is tried again later");
                }
            })
            .await;
        self.count_blocks(&tenants);
        let now_ns = self.deps.clock.unix_nanos();
        self.metrics.round_ended("merge", failures, &self.metrics.merge_failures_total, now_ns);
    }

    /// Updates the block gauges from the cached catalogs.
    pub(crate) fn count_blocks(&self, tenants: &[TenantId]) {
        let mut levels = [0_i64; 3];
        for state in tenants.iter().filter_map(|tenant| self.deps.catalog.cached(tenant)) {
            let level = |meta: &BlockMeta| (meta.level as usize).min(levels.len() - 1);
            let at: Vec<usize> = state.blocks.values().map(|meta| level(meta)).collect();
            at.into_iter().for_each(|at| levels[at] += 1);
        }
        for (level, count) in levels.into_iter().enumerate() {
            self.metrics.blocks.with_label_values(&[&level.to_string()]).set(count);
        }
        let excluded: usize = self.excluded.lock().values().map(BTreeSet::len).sum();
        self.metrics.blocks_aside.set(i64::try_from(excluded).unwrap_or(i64::MAX));
    }
}
