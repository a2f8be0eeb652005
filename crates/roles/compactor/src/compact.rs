//! Compacts a tenant's blocks: plans, merges, uploads and commits until nothing is left to merge.
//!
//! This module deletes no files. A merge that stops before its commit leaves files that no catalog refers to, and the sweeper (the task
//! that deletes unused files) removes them. The commit replaces the sources with the result atomically, or changes nothing if a conflicting
//! commit came first.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_block::meta::{BLOCK_VERSION_WITH_HOURLY_SUMS, BlockMeta, Ulid};
use flamelake_catalog::{CATALOG_FORMAT_WITH_SHARDS, CatalogCommitOutcome, CatalogError, CatalogState, RemovalReason};
use flamelake_model::TenantId;
use flamelake_object_storage::FreeSpaceLevel;
use flamelake_query_engine::ProfileSourceError;
use flamelake_runtime::boxed;
use futures::future::join_all;
use futures::stream::{self, StreamExt};
use tracing::{error, info, warn};

use crate::Compactor;
use crate::config::{SMALL_MERGES, TENANTS_AT_ONCE};
use crate::error::{ExclusionReason, MergeError};
use crate::merge::{KeptRows, MergeJob, MergeOutput, MergedBlock, merge};
use crate::plan::{
    MergeInputs, MergePlanLimits, MergeTask, next_change_ns, next_completion_ns, plan_merges, plan_sharded_merges,
};

/// Maximum number of commit conflicts in a row. At this limit, the tenant's merges wait for the next round.
const LOST_RACES_MAX: usize = 3;
/// Maximum number of merges in one turn that find no room below `compactor.retention-size`.
const TOO_LARGE_MAX: usize = 8;
/// A merge counts as small if the total size of its source blocks is at most `1 / SMALL_SHARE` of `compactor.memory-bytes-max`.
const SMALL_SHARE: u64 = 1024;

/// Whether the catalog accepted the result of a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeOutcome {
    /// The merged blocks have replaced the source blocks.
    Committed,
    /// The catalog refused the merged blocks, for example because another commit had already removed one of the source blocks.
    Conflict,
}

/// The result of one tenant's turn at merging. Tenants take turns of limited length, so that one tenant cannot delay the others.
#[derive(Clone, Copy, Debug, Default)]
struct Turn {
    merges: usize,
    /// Whether the time ran out, so that the tenant may have more to merge.
    is_cut_short: bool,
}

impl Compactor {
    /// Merges a tenant's blocks until the plan is empty, and returns the number of committed merges.
    ///
    /// Returns the error of the first merge that fails for a possibly transient reason. Damaged blocks are excluded instead.
    #[boxed]
    pub async fn compact_tenant(&self, tenant: &TenantId) -> Result<usize, MergeError> {
        Ok(self.take_turn(tenant, Duration::MAX).await?.merges)
    }

    /// Merges the tenant's blocks until nothing is left to merge, or until the time `length` has passed. A running merge is not
    /// interrupted.
    async fn take_turn(&self, tenant: &TenantId, length: Duration) -> Result<Turn, MergeError> {
        let started = self.deps.clock.monotonic();
        let mut turn = Turn::default();
        let mut lost = 0;
        let mut permits_min = 1;
        let mut lacks_room = 0;
        let mut too_large = BTreeSet::new();
        // Merge only while there is disk space, because the merged block needs space beside its source blocks until those are deleted.
        while lost < LOST_RACES_MAX
            && lacks_room < TOO_LARGE_MAX
            && self.may_merge(tenant)
            && self.deps.bucket.free_disk_space_level() == FreeSpaceLevel::Enough
        {
            // Plan again for every merge, because the previous one and other processes have changed the blocks.
            let state = self.deps.catalog.load_without_periodic_listing(tenant).await?;
            let mut excluded = self.excluded_blocks(tenant, &state);
            excluded.extend(&too_large);
            let now_ns = self.deps.clock.unix_nanos();
            let tasks = self.plan(tenant, &state, &excluded, now_ns);
            self.update_sharing_notice(tenant, &state, &tasks).await?;
            if self.deps.ownership.owns(tenant) {
                self.note_plan(tenant, &state, tasks.is_empty() && too_large.is_empty(), now_ns);
            }
            let Some(first) = self.pick_own_task(tenant, tasks) else { break };
            // Stop when the tenant's time is used up. Allow at least one merge first, so that every tenant makes progress.
            if turn.merges > 0 && self.deps.clock.monotonic().saturating_sub(started) >= length {
                turn.is_cut_short = true;
                break;
            }
            // Acquire the merge permits before reading the pending delete requests. Waiting for the permits can take long, and a request
            // that arrives meanwhile must not be missed.
            //
            // A request that arrives after the read is safe too. A block's id contains its creation time. The delete therefore sees that
            // this merge began earlier and may have copied deleted rows, and waits for the merged block.
            let permits = self.permits_for(&state, &first.job).max(permits_min);
            let _permits = self.merge_permits.acquire_many(permits).await;
            if !self.may_merge(tenant) || self.deps.bucket.free_disk_space_level() != FreeSpaceLevel::Enough {
                break;
            }
            // Read the pending delete requests after the catalog state, not before. A request applies only to rows that were pushed before
            // it, so blocks from before the request must not be merged with blocks from after it. If `state` has a block from after a
            // request, this order guarantees that the request is seen.
            let Some(apart) = self.blocks_held_by_deletes(tenant, &state).await? else { break };
            let task = if apart.is_empty() {
                Some(first)
            } else {
                excluded.extend(apart);
                self.pick_own_task(tenant, self.plan(tenant, &state, &excluded, now_ns))
            };
            let Some(task) = task else { break };
            // Planning again may have chosen a large merge, while this task holds only the semaphore permit for a small one. In that case,
            // start over and acquire the permits for a large merge.
            if self.permits_for(&state, &task.job) > permits {
                permits_min = SMALL_MERGES;
                continue;
            }
            let Some(_room) = self.reserve_space_for_merge(&state, &task).await? else {
                // A smaller merge may fit. This one is tried again in the next round.
                too_large.extend(task.job.blocks);
                lacks_room += 1;
                continue;
            };
            match self.try_run_merge_task(tenant, &state, &task).await {
                Ok(MergeOutcome::Committed) => {
                    turn.merges += 1;
                    lost = 0;
                }
                Ok(MergeOutcome::Conflict) => lost += 1,
                Err(failed) => self.handle_failure(tenant, &task.job, failed).await?,
            }
        }
        Ok(turn)
    }

    fn plan_limits(&self, tenant: &TenantId, is_hourly: bool) -> MergePlanLimits {
        let limits = self.deps.limits.for_tenant(tenant);
        let retention = if is_hourly { limits.longest_retention_period() } else { limits.retention_period };
        MergePlanLimits {
            retention_ns: i64::try_from(retention.as_nanos()).ok().filter(|ns| *ns > 0),
            range_bytes_max: self.deps.bucket.size_limit().map_or(u64::MAX, |limit| limit.merge_bytes()),
            ..MergePlanLimits::from(&self.config)
        }
    }

    /// Whether all processes of the cluster can read block format 3. That format is needed to divide blocks by time and to store hourly
    /// sums.
    pub(crate) fn may_write_version_3(&self, state: &CatalogState) -> bool {
        state.format.max(self.deps.catalog.max_writable_format_version()) >= BLOCK_VERSION_WITH_HOURLY_SUMS
    }

    /// Plans the tenant's merges. If `compactor.retention-size` limits the total stored data, it skips merges whose time range holds more
    /// than a fixed fraction of that limit.
    pub(crate) fn plan(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        excluded: &BTreeSet<Ulid>,
        now_ns: i64,
    ) -> Vec<MergeTask> {
        let mut tasks = self.plan_by_format(tenant, state, excluded, now_ns);
        tasks.retain(|task| self.fits_size_retention(state, task));
        tasks
    }

    /// Plans merges by the rules for the catalog's format version. Blocks of hourly sums are merged only with each other.
    fn plan_by_format(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        excluded: &BTreeSet<Ulid>,
        now_ns: i64,
    ) -> Vec<MergeTask> {
        if !state.supports_sharded_blocks() {
            return plan_merges(blocks_of(state, false), excluded, &self.plan_limits(tenant, false), now_ns)
                .into_iter()
                .map(MergeTask::from)
                .collect();
        }
        let may_cut = self.may_write_version_3(state);
        let [of_singles, of_sums] = [false, true].map(|is_hourly| {
            let limits = MergePlanLimits { may_cut, ..self.plan_limits(tenant, is_hourly) };
            plan_sharded_merges(
                blocks_of(state, is_hourly),
                excluded,
                &limits,
                self.deps.ownership.position().map_or(1, |position| position.count),
                now_ns,
            )
        });
        let mut to_sum = self.plan_hourly_sums(tenant, state, &of_singles, now_ns);
        to_sum.retain(|task| may_cut && !excluded.contains(&task.job.blocks[0]));
        [of_singles, to_sum, of_sums].concat()
    }

    /// Records the tenant's catalog state in the compactor's schedule. Call it only for a tenant that this process is responsible for. If
    /// there is nothing to merge, also records when merging can next become due.
    fn note_plan(&self, tenant: &TenantId, state: &CatalogState, is_empty: bool, now_ns: i64) {
        if is_empty {
            let until_ns = |is_hourly: bool| {
                let blocks = blocks_of(state, is_hourly);
                let limits = self.plan_limits(tenant, is_hourly);
                match state.supports_sharded_blocks() {
                    true => next_change_ns(blocks, &limits, now_ns),
                    false => next_completion_ns(blocks, &limits, now_ns),
                }
            };
            self.schedule.record_nothing_to_merge(tenant, state.version, until_ns(false).min(until_ns(true)));
        }
        if self.schedule.facts(tenant).is_none_or(|known| known.version != state.version) {
            self.record_state(tenant, state);
        }
    }

    /// Returns how many permits of the merge semaphore a job needs: 1 for a small job, and `SMALL_MERGES` for any other.
    fn permits_for(&self, state: &CatalogState, job: &MergeInputs) -> u32 {
        let bytes: u64 = job.blocks.iter().filter_map(|block| state.blocks.get(block)).map(|meta| meta.bytes).sum();
        if bytes <= self.config.memory_bytes_max.0 / SMALL_SHARE { 1 } else { SMALL_MERGES }
    }

    /// Replaces the job's blocks with one block that holds the same rows.
    pub async fn try_merge_into_one_block(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        job: &MergeInputs,
    ) -> Result<MergeOutcome, MergeError> {
        self.try_run_merge_task(tenant, state, &MergeTask::from(job.clone())).await
    }

    /// Runs a merge whose rows may be divided among several result blocks, by shard (a subset of the tenant's services) or by time. A
    /// single commit adds all results.
    #[boxed]
    pub async fn try_run_merge_task(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        task: &MergeTask,
    ) -> Result<MergeOutcome, MergeError> {
        self.replace_blocks(tenant, state, task, RemovalReason::Merged).await
    }

    /// Runs a merge task and commits its result. The catalog records `reason` as the reason why the source blocks were removed.
    pub(crate) async fn replace_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        task: &MergeTask,
        reason: RemovalReason,
    ) -> Result<MergeOutcome, MergeError> {
        let job = &task.job;
        let started = self.deps.clock.monotonic();
        let _active = self.active_merges.begin(tenant, job, self.deps.clock.unix_nanos() / 1_000_000);
        // The task writes one block for each combination of a time period and a shard.
        let result_count = (task.cuts.len() + 1) << task.split_bits;
        let ids = (0..result_count).map(|_| self.deps.catalog.generate_replacement_block_id(state, &job.blocks));
        let ids: Vec<Ulid> = ids.collect();
        // Hourly sums keep only a part of a block anyway. A block that is due to become such sums may first need other merges.
        let expired_blocks = match task.hourly_labels {
            Some(_) => job.blocks.clone(),
            None => self.blocks_due_for_sums(tenant, state, self.deps.clock.unix_nanos()),
        };
        let merge_job = MergeJob {
            ulids: &ids,
            task,
            is_format_2: state.supports_sharded_blocks(),
            rows_bytes_max: self.config.rows_bytes_max(),
            kept: KeptRows::All,
            may_lose_unknown_data: &expired_blocks,
        };
        let MergeOutput { blocks, counts } = merge(&self.deps.bucket, tenant, merge_job).await?;
        // Wait for all uploads even if one fails, so that each failed upload is aborted properly.
        let add: Vec<Arc<BlockMeta>> =
            join_all(blocks.into_iter().map(MergedBlock::upload)).await.into_iter().collect::<Result<_, _>>()?;
        let id = ids[0];
        let results = add.len();
        let bytes = add.iter().map(|meta| meta.bytes).sum::<u64>();
        match self.deps.catalog.replace_blocks(tenant, &job.blocks, add, reason).await? {
            CatalogCommitOutcome::Committed(after) if task.hourly_labels.is_some() => {
                self.report_summed_blocks(tenant, job, state, &after).await;
            }
            CatalogCommitOutcome::Committed(_) | CatalogCommitOutcome::AlreadyDone(_) => {}
            CatalogCommitOutcome::Invalid { why, .. } => {
                self.metrics.lost_races_total.inc();
                info!(%tenant, block = %id, %why, "the merged block was discarded, because a concurrent commit changed its source blocks");
                return Ok(MergeOutcome::Conflict);
            }
            // `Rebuild` is not expected here. The catalog returns it only for a commit that adds rows from a write-ahead log, which a merge
            // never does.
            CatalogCommitOutcome::Rebuild { .. } => return Ok(MergeOutcome::Conflict),
        }
        let seconds = self.deps.clock.monotonic().saturating_sub(started).as_secs_f64();
        self.metrics.merge_seconds.observe(seconds);
        let bytes_in: u64 = job.blocks.iter().filter_map(|block| state.blocks.get(block)).map(|meta| meta.bytes).sum();
        self.metrics.record_merge(job.level, &counts, bytes_in, bytes);
        info!(
            %tenant, block = %id, level = job.level, blocks = job.blocks.len(), profiles = counts.profiles,
            samples = counts.samples, duplicates = counts.duplicates, bytes_in, bytes, results, seconds,
            hourly = task.hourly_labels.is_some().then_some(true), "blocks merged"
        );
        Ok(MergeOutcome::Committed)
    }

    /// Handles a failed merge. If a retry would fail in the same way, the blocks at fault are excluded from merging. Any other error is
    /// returned, which ends the tenant's round.
    pub(crate) async fn handle_failure(
        &self,
        tenant: &TenantId,
        job: &MergeInputs,
        failed: MergeError,
    ) -> Result<(), MergeError> {
        let live = self.deps.catalog.load(tenant).await?;
        let is_live = |block: &Ulid| live.blocks.contains_key(block);
        let excluded: Vec<Ulid> = match (&failed, failed.missing_block()) {
            // The plan was outdated: another process has already merged the missing block, and its files have been deleted.
            (_, Some(missing)) if !is_live(&missing) => return Ok(()),
            (_, Some(missing)) => vec![missing],
            (MergeError::UnknownData { block, .. }, _) => vec![*block],
            // The error cannot be attributed to one source block, so all blocks of the job are excluded from merging.
            (MergeError::Write(_) | MergeError::MixedShards, _) => job.blocks.clone(),
            (MergeError::Hourly(ProfileSourceError::Damaged { missing: false, .. }), _) => job.blocks.clone(),
            _ => failed.damaged_block().into_iter().collect(),
        };
        if excluded.is_empty() {
            return Err(failed);
        }
        self.metrics.merge_failures_total.inc();
        for block in &excluded {
            error!(%tenant, %block, error = &failed as &dyn std::error::Error, "cannot merge a block, and a retry would fail in the same way; the block is excluded from merging until the compactor restarts");
        }
        let has_unknown_data = matches!(failed, MergeError::UnknownData { .. });
        let reason = if has_unknown_data { ExclusionReason::UnknownData } else { ExclusionReason::Unmergeable };
        let excluded = excluded.into_iter().map(|block| (block, reason));
        self.excluded.lock().entry(tenant.clone()).or_default().extend(excluded);
        Ok(())
    }

    /// Returns the tenant's blocks that are excluded from merging. Blocks that the catalog no longer lists are dropped from the set. So
    /// are blocks with unknown data once they are due to become hourly sums.
    pub(crate) fn excluded_blocks(&self, tenant: &TenantId, state: &CatalogState) -> BTreeSet<Ulid> {
        let due = self.blocks_due_for_sums(tenant, state, self.deps.clock.unix_nanos());
        let mut all = self.excluded.lock();
        let Some(excluded) = all.get_mut(tenant) else { return BTreeSet::new() };
        excluded.retain(|block, reason| {
            let has_expired = *reason == ExclusionReason::UnknownData && due.contains(block);
            state.blocks.contains_key(block) && !has_expired
        });
        excluded.keys().copied().collect()
    }

    /// Whether any rewrite of the block would fail, even one that may lose unknown data.
    pub(crate) fn is_unmergeable(&self, tenant: &TenantId, block: &Ulid) -> bool {
        self.excluded.lock().get(tenant).and_then(|blocks| blocks.get(block)) == Some(&ExclusionReason::Unmergeable)
    }

    /// Runs one round of merges for all tenants that this compactor is responsible for. A tenant that fails is retried in the next round.
    #[boxed]
    pub async fn compact_all_owned_tenants(&self) {
        self.merge_round().await;
    }

    /// Runs one round of merges, with one turn for each tenant that may have something to merge. A turn has a time limit, so that a tenant
    /// with a backlog cannot starve the other tenants. Returns whether the next round should begin at once.
    pub(crate) async fn merge_round(&self) -> bool {
        let failures = self.metrics.merge_failures_total.get();
        let tenants = match self.tenants_to_merge().await {
            Ok(tenants) => tenants,
            Err(error) => {
                self.metrics.merge_failures_total.inc();
                self.metrics.failed_rounds.with_label_values(&["merge"]).inc();
                warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot list the tenants; merging will be retried in the next round"
                );
                return false;
            }
        };
        self.schedule.note_allowed_format(self.deps.catalog.max_writable_format_version());
        let has_backlog = &AtomicBool::new(false);
        stream::iter(tenants)
            .for_each_concurrent(TENANTS_AT_ONCE.max(self.config.compaction_concurrency), |tenant| async move {
                match self.take_turn_if_due(&tenant).await {
                    Ok(turn) if turn.is_cut_short => has_backlog.store(true, Ordering::Relaxed),
                    Ok(_) => {}
                    Err(error) => {
                        self.metrics.merge_failures_total.inc();
                        warn!(%tenant, error = &error as &dyn std::error::Error, "cannot merge the tenant's blocks (files of stored profiles) into larger ones; the compactor will try again in its next round");
                    }
                }
            })
            .await;
        self.update_block_gauges();
        let now_ns = self.deps.clock.unix_nanos();
        self.metrics.record_round_end("merge", failures, &self.metrics.merge_failures_total, now_ns);
        has_backlog.load(Ordering::Relaxed)
    }

    /// Returns the tenants that this process is responsible for, plus the large tenants whose merges are shared among all compactors.
    async fn tenants_to_merge(&self) -> Result<BTreeSet<TenantId>, CatalogError> {
        let shared = self.list_shared_tenants().await?;
        Ok(self.owned_tenants().await?.into_iter().chain(shared).collect())
    }

    async fn take_turn_if_due(&self, tenant: &TenantId) -> Result<Turn, MergeError> {
        if !self.deps.ownership.owns(tenant) {
            return self.take_turn(tenant, self.config.compaction_interval).await;
        }
        let mut facts = self.facts(tenant).await?;
        let has_room = self.deps.bucket.free_disk_space_level() == FreeSpaceLevel::Enough;
        if !facts.is_format_2
            && facts.version > 0
            && has_room
            && self.deps.catalog.max_writable_format_version() >= CATALOG_FORMAT_WITH_SHARDS
        {
            facts = self.record_state(tenant, &*self.deps.catalog.upgrade_catalog_to_format_2(tenant).await?);
            info!(%tenant, version = facts.version, "upgrade done: the catalog has format 2 now, which earlier releases cannot read");
        }
        self.schedule
            .note_retention(tenant, [false, true].map(|is_hourly| self.plan_limits(tenant, is_hourly).retention_ns));
        // Some tenants are checked for merges in every round, because the schedule cannot predict when they have work. These are tenants
        // whose merges several compactors share, and tenants with blocks to convert into hourly sums.
        let is_due = self.shared.contains(tenant)
            || self.summable.lock().contains_key(tenant)
            || self.schedule.is_merge_due(tenant, facts.version, self.deps.clock.unix_nanos());
        let turn =
            if is_due { self.take_turn(tenant, self.config.compaction_interval).await } else { Ok(Turn::default()) };
        let facts = self.schedule.facts(tenant).unwrap_or(facts);
        self.publish_live_blocks(tenant, &facts).await;
        // Write a checkpoint of the catalog if one is due. A checkpoint is a full copy of the catalog's state. Ingesters do not write the
        // checkpoints of a large catalog, because that would delay their flushes.
        let blocks = facts.levels.iter().sum::<i64>() as usize;
        let commits = self.schedule.commits_since_checkpoint(tenant, facts.version);
        if facts.is_format_2 && has_room && self.deps.catalog.needs_checkpoint(blocks, commits) {
            self.schedule.record_checkpoint(tenant, self.deps.catalog.checkpoint_newest_state(tenant).await?);
        }
        turn
    }

    /// Updates the gauges of live and excluded blocks, which cover the tenants that this process owns.
    pub(crate) fn update_block_gauges(&self) {
        for (level, count) in self.schedule.levels().into_iter().enumerate() {
            self.metrics.blocks.with_label_values(&[&level.to_string()]).set(count);
        }
        let excluded = self.excluded.lock();
        let counts = excluded.iter().map(|(tenant, blocks)| (tenant.clone(), blocks.len()));
        crate::metrics::set_by_tenant(&self.metrics.blocks_excluded, counts);
    }
}

fn blocks_of(state: &CatalogState, is_hourly: bool) -> impl Iterator<Item = &BlockMeta> {
    state.blocks.values().map(Arc::as_ref).filter(move |meta| meta.is_hourly == is_hourly)
}
