//! Rewrites the blocks below the fence without the rows to delete, until no live block contains a match.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::{BlockReader, Needs};
use flamelake_catalog::{CatalogState, Commit, CommitOutcome, EmptiedBlock, NamedServices, RemovalReason};
use flamelake_model::{TenantId, TimestampNs, label_name};
use tracing::info;

use super::objects::{Fence, Folder, RemovedRows, Rewritten};
use crate::Compactor;
use crate::error::{DeleteError, MergeError};
use crate::merge::{MergeJob, MergeOutput, merge};
use crate::predicate::DeletePredicate;

/// Maximum number of passes. If concurrent commits keep changing the blocks, the next round continues the work.
const PASSES_MAX: usize = 100;

impl Compactor {
    /// Rewrites blocks until a pass over a freshly loaded catalog state finds no match, and records that.
    pub(super) async fn rewrite_blocks(
        &self,
        tenant: &TenantId,
        folder: &Folder,
        fence: &Fence,
        predicate: &DeletePredicate,
    ) -> Result<Rewritten, DeleteError> {
        let state = self
            .rewrite_until_clean(tenant, folder, predicate, |state| fence.blocks_below(state).cloned().collect())
            .await?;
        let waiting = self.non_live_blocks(tenant, &state).await?;
        info!(%tenant, delete = %folder.id, version = state.version, "no live block holds a match of the delete");
        folder.put_or_get(&Rewritten::new(self.now_ms(), state.version, waiting)).await
    }

    /// Rewrites the blocks that `select` returns until none of them contains a match. Returns the catalog state for which that is true.
    pub(super) async fn rewrite_until_clean(
        &self,
        tenant: &TenantId,
        folder: &Folder,
        predicate: &DeletePredicate,
        select: impl Fn(&CatalogState) -> Vec<Arc<BlockMeta>>,
    ) -> Result<Arc<CatalogState>, DeleteError> {
        // Blocks are immutable, so a block without a match never needs to be checked again.
        let mut clean = BTreeSet::new();
        for _ in 0..PASSES_MAX {
            let state = self.deps.catalog.load(tenant).await?;
            let mut found = false;
            for meta in select(&state) {
                if clean.contains(&meta.ulid) || !may_hold(&meta, predicate) {
                    continue;
                }
                match self.holds_match(tenant, meta.ulid, predicate).await {
                    Ok(false) => drop(clean.insert(meta.ulid)),
                    Ok(true) => {
                        found = true;
                        self.rewrite_block(tenant, folder, &state, &meta, predicate).await?;
                    }
                    // The block may have been removed and swept since the state was loaded.
                    Err(error) if error.missing_block().is_some() => {
                        if self.deps.catalog.load(tenant).await?.blocks.contains_key(&meta.ulid) {
                            return Err(error.into());
                        }
                        found = true;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            if !found {
                return Ok(state);
            }
        }
        Err(DeleteError::Contention)
    }

    async fn holds_match(
        &self,
        tenant: &TenantId,
        block: Ulid,
        predicate: &DeletePredicate,
    ) -> Result<bool, MergeError> {
        let failed = |source| MergeError::Read { block, source };
        let mut reader = BlockReader::open(self.deps.bucket.clone(), tenant, block).await.map_err(failed)?;
        let parts: Vec<u16> = (0..reader.meta().partitions.len() as u16).collect();
        let needs = Needs { profiles: true, ..Needs::default() };
        for run in reader.runs_to_read_ahead(&parts, needs).map_err(failed)? {
            let _ahead = reader.read_ahead(run, needs).await.map_err(failed)?;
            for &part in run {
                let entries = reader.series(part).await.map_err(failed)?;
                let series: Vec<u32> = (0..)
                    .zip(entries.iter())
                    .filter(|(_, one)| predicate.matches_series(&one.labels))
                    .map(|(at, _)| at)
                    .collect();
                let mut found = false;
                let (from, to) = (predicate.range.start_ns(), predicate.range.end_ns());
                reader.profiles(part, &series, from, to, &mut |_, _| found = true).await.map_err(failed)?;
                if found {
                    return Ok(true);
                }
                reader.forget(part);
            }
        }
        Ok(false)
    }

    async fn rewrite_block(
        &self,
        tenant: &TenantId,
        folder: &Folder,
        state: &CatalogState,
        source: &Arc<BlockMeta>,
        predicate: &DeletePredicate,
    ) -> Result<(), DeleteError> {
        let ulid = self.deps.catalog.next_block_id_after(state, &[source.ulid]);
        let job = MergeJob {
            ulids: &[ulid],
            level: source.level,
            is_format_2: state.is_format_2(),
            sources: &[source.ulid],
            rows_bytes_max: self.config.rows_bytes_max(),
            predicate: Some(predicate),
        };
        let MergeOutput { mut blocks, counts } = merge(&self.deps.bucket, tenant, job).await?;
        let rest = match blocks.pop().filter(|merged| !merged.block.meta.partitions.is_empty()) {
            Some(merged) => Some(merged.upload().await?),
            None => folder.put_emptied(&EmptiedBlock::new(source, ulid)).await.map(|()| None)?,
        };
        let bytes = source.bytes.saturating_sub(rest.as_ref().map_or(0, |meta| meta.bytes));
        folder
            .put_removed(&RemovedRows::new(source.ulid, counts.deleted_profiles, counts.deleted_samples, bytes))
            .await?;
        let add = Vec::from_iter(rest);
        let commit =
            Commit { add, remove: vec![source.ulid], reason: Some(RemovalReason::Deleted), ..Commit::default() };
        match self.deps.catalog.commit(tenant, commit).await? {
            CommitOutcome::Committed(_) => {
                let RemovedRows { profiles, samples, .. } =
                    RemovedRows::new(source.ulid, counts.deleted_profiles, counts.deleted_samples, bytes);
                for (kind, count) in [("profile", profiles), ("sample", samples)] {
                    self.metrics.deleted_rows_total.with_label_values(&[kind]).inc_by(count);
                }
                info!(%tenant, delete = %folder.id, block = %source.ulid, profiles, samples, bytes, "block rewritten");
            }
            // Another process has rewritten the block and recorded the same counts.
            CommitOutcome::AlreadyDone(state) if !was_merged(&state, source.ulid) => {}
            CommitOutcome::AlreadyDone(state)
            | CommitOutcome::Invalid { state, .. }
            | CommitOutcome::Rebuild { state, .. } => {
                self.metrics.lost_races_total.inc();
                // If a merge that started before the delete has consumed the block, its result is rewritten instead, so drop this record.
                // If another process has rewritten the block, the record is correct.
                if was_merged(&state, source.ulid) {
                    folder.delete_rewrite_records(source.ulid).await?;
                }
            }
        }
        Ok(())
    }

    /// The blocks that have files in the bucket but are not live.
    pub(super) async fn non_live_blocks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<BTreeSet<Ulid>, DeleteError> {
        let mut blocks = self.deps.catalog.stored_blocks(tenant).await?;
        blocks.retain(|block| !state.blocks.contains_key(block));
        Ok(blocks)
    }
}

/// Whether a merge or a split has replaced the block.
fn was_merged(state: &CatalogState, block: Ulid) -> bool {
    state.reasons.get(&block) == Some(&RemovalReason::Merged)
        || state.blocks.values().any(|meta| (meta.sources.len() > 1 || meta.is_split) && meta.sources.contains(&block))
}

/// Whether the block may contain matching rows, judged by its catalog entry alone. The profile type cannot exclude a block, because the
/// entry does not list the types of empty profiles.
fn may_hold(meta: &BlockMeta, predicate: &DeletePredicate) -> bool {
    if meta.summary.is_some() {
        return predicate.range.overlaps(TimestampNs(meta.min_time_ns), TimestampNs(meta.max_time_ns))
            && NamedServices::of(&predicate.selector).may_be_in(meta);
    }
    meta.partitions.iter().any(|part| {
        predicate.range.overlaps(TimestampNs(part.min_time_ns), TimestampNs(part.max_time_ns))
            && predicate.selector.admits(label_name::SERVICE_NAME, &part.service_name)
    })
}
