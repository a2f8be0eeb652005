//! Rewrites one block with only some of its rows. Deletes use this on the bucket, and restores and repairs use it in a temporary folder.

use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::SalvageLevel;
use flamelake_catalog::DeletePredicate;
use flamelake_catalog::delete_objects::BlockEmptiedByDelete;
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use futures::future::BoxFuture;

use super::objects::{DeleteFolder, RemovedRows};
use crate::error::{MergeError, ProfileDeletionError};
use crate::merge::{KeptRows, MergeCounts, MergeJob, MergeOutput, ProfileIdsBySeries, merge};
use crate::plan::{MergeInputs, MergeTask};

/// The parameters for rewriting one block with a subset of its rows. The rewrite does not change the catalog.
#[derive(Debug)]
pub struct BlockRewrite<'a> {
    /// The bucket that holds the source block and receives the new block.
    pub bucket: &'a Bucket,
    /// The tenant that the block belongs to.
    pub tenant: &'a TenantId,
    /// The block to read.
    pub source: &'a BlockMeta,
    /// The id of the block to write.
    pub result: Ulid,
    /// Whether the catalog has format version 2, which implies that all processes can read block format 2.
    pub is_format_2: bool,
    /// Maximum size of the rows held in memory during the rewrite.
    pub rows_bytes_max: u64,
}

/// What is left of a block after the rows that match a delete request are removed.
#[derive(Clone, Debug)]
pub enum BlockAfterDelete {
    /// The remaining rows were written to this new block.
    Rewritten(Arc<BlockMeta>),
    /// All rows matched, so there is no new block.
    Emptied,
}

impl<'a> BlockRewrite<'a> {
    /// Rewrites the block without the rows that match a delete request. It also stores how many rows were removed, for the final report of
    /// the request.
    pub fn rewrite_without_deleted_rows(
        self,
        delete_id: Ulid,
        predicate: &'a DeletePredicate,
    ) -> BoxFuture<'a, Result<BlockAfterDelete, ProfileDeletionError>> {
        Box::pin(async move {
            let folder = DeleteFolder::new(self.bucket, self.tenant, delete_id);
            let (rest, removed) = self.remove_matches(&folder, predicate).await?;
            folder.put_removed(&removed).await?;
            Ok(rest.map_or(BlockAfterDelete::Emptied, BlockAfterDelete::Rewritten))
        })
    }

    /// Rewrites the block with only the listed profiles. Returns `None` if the block has none of them.
    pub fn rewrite_with_only_profiles(
        self,
        profiles_to_keep: &'a ProfileIdsBySeries,
    ) -> BoxFuture<'a, Result<Option<Arc<BlockMeta>>, MergeError>> {
        Box::pin(async move { Ok(self.write(KeptRows::Listed(profiles_to_keep), &[]).await?.0) })
    }

    /// Rewrites a damaged block with those of the listed profiles that reach `level`. Returns `None` if no profile does.
    pub fn salvage_profiles(
        self,
        profiles_to_keep: &'a ProfileIdsBySeries,
        level: SalvageLevel,
    ) -> BoxFuture<'a, Result<Option<Arc<BlockMeta>>, MergeError>> {
        Box::pin(async move { Ok(self.write(KeptRows::Salvaged(profiles_to_keep, level), &[]).await?.0) })
    }

    /// Rewrites the block with the rows of `other_blocks` added, which must belong to the same shard. Returns `None` if all are empty.
    pub fn merge_with(self, other_blocks: &'a [Ulid]) -> BoxFuture<'a, Result<Option<Arc<BlockMeta>>, MergeError>> {
        Box::pin(async move { Ok(self.write(KeptRows::All, other_blocks).await?.0) })
    }

    /// Rewrites the block as hourly sums that keep `hourly_labels`. Returns `None` if it is empty.
    pub fn sum_by_hour(self, hourly_labels: Vec<String>) -> BoxFuture<'a, Result<Option<Arc<BlockMeta>>, MergeError>> {
        let task = MergeTask { hourly_labels: Some(hourly_labels), ..self.to_task(&[]) };
        Box::pin(async move { Ok(self.run(&task, KeptRows::All).await?.0) })
    }

    /// Uploads a new block with the rows that do not match the delete. If all rows match, records in the delete's folder that the block was
    /// emptied.
    pub(super) async fn remove_matches(
        &self,
        folder: &DeleteFolder,
        predicate: &DeletePredicate,
    ) -> Result<(Option<Arc<BlockMeta>>, RemovedRows), ProfileDeletionError> {
        let (rest, counts) = self.write(KeptRows::Undeleted(predicate), &[]).await?;
        if rest.is_none() {
            folder.put_emptied(&BlockEmptiedByDelete::new(self.source, self.result)).await?;
        }
        let bytes = self.source.bytes.saturating_sub(rest.as_ref().map_or(0, |meta| meta.bytes));
        Ok((rest, RemovedRows::new(self.source, counts, bytes)))
    }

    async fn write(
        &self,
        kept: KeptRows<'_>,
        other_blocks: &[Ulid],
    ) -> Result<(Option<Arc<BlockMeta>>, MergeCounts), MergeError> {
        self.run(&self.to_task(other_blocks), kept).await
    }

    fn to_task(&self, other_blocks: &[Ulid]) -> MergeTask {
        MergeTask::from(MergeInputs { level: self.source.level, blocks: [&[self.source.ulid], other_blocks].concat() })
    }

    async fn run(
        &self,
        task: &MergeTask,
        kept: KeptRows<'_>,
    ) -> Result<(Option<Arc<BlockMeta>>, MergeCounts), MergeError> {
        let job = MergeJob {
            ulids: &[self.result],
            task,
            is_format_2: self.is_format_2,
            rows_bytes_max: self.rows_bytes_max,
            kept,
            may_lose_unknown_data: &task.job.blocks,
        };
        let MergeOutput { mut blocks, counts } = merge(self.bucket, self.tenant, job).await?;
        match blocks.pop().filter(|merged| !merged.block.meta.partitions.is_empty()) {
            Some(merged) => Ok((Some(merged.upload().await?), counts)),
            None => Ok((None, counts)),
        }
    }
}
