//! Removes rows from a snapshot's block before it is copied to the storage. The block is rewritten in a temporary folder with the
//! compactor's code.

use std::collections::BTreeMap;

use bytes::Bytes;
use flamelake_block::meta::BlockMeta;
use flamelake_compactor::{BlockAfterDelete, BlockRewrite, ProfileIdsBySeries};
use flamelake_model::{Labels, ProfileId};

use super::deletes::Delete;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use crate::{ProgressCounters, ProgressReporter, StorageOrBackup};

/// Maximum memory for buffered rows in one rewrite.
pub(super) const ROWS_BYTES_MAX: u64 = 32 << 20;

/// The result of applying deletes to a block.
#[derive(Debug)]
pub(super) struct DeleteResult {
    /// The remaining block, or `None` if all rows were deleted.
    pub(super) block: Option<LocatedBlock>,
    /// The keys and contents of the objects that record which rows each delete request has removed from the block. The request's final
    /// report (its receipt) is built from them.
    pub(super) records: Vec<(String, Bytes)>,
}

impl Transfer<'_> {
    /// Lists the delete requests that may match rows of the block. Requests that are undone are left out.
    pub(super) fn list_deletes_of<'s>(&'s self, block: &'s BlockMeta) -> impl Iterator<Item = &'s Delete> {
        let applied = self.plan.deletes.iter().filter(|delete| delete.is_applied());
        applied.filter(move |delete| delete.reaches(block) && delete.predicate.may_match(block))
    }

    pub(super) async fn apply_deletes(&self, source: &LocatedBlock) -> anyhow::Result<DeleteResult> {
        let tenant = &source.tenant;
        let mut rest = Some(source.clone());
        let mut folder = None;
        for Delete { id, predicate, .. } in self.list_deletes_of(&source.meta) {
            let Some(block) = &rest else { break };
            if !block.place.catalog.block_has_matching_rows(tenant, block.meta.ulid, predicate).await? {
                continue;
            }
            // If a previous delete request has rewritten the block, it is already in the temporary folder. Otherwise copy it there.
            let staged = if folder.is_some() { block.clone() } else { stage(block).await? };
            let outcome = self.prepare_rewrite(&staged).rewrite_without_deleted_rows(*id, predicate).await?;
            rest = match outcome {
                BlockAfterDelete::Rewritten(meta) => Some(LocatedBlock::new(&staged.place, tenant, &meta)),
                BlockAfterDelete::Emptied => None,
            };
            folder = Some(staged.place);
        }

        let mut records = Vec::new();
        if let Some(folder) = folder {
            for entry in folder.list_deletes(tenant).await? {
                let content = folder.bucket.get(&entry.key).await?;
                records.push((entry.key, content));
            }
        }
        Ok(DeleteResult { block: rest, records })
    }

    /// Builds a copy of the block `source` that contains only `profiles`, which lists profile ids by series.
    pub(super) async fn keep_only(
        &self,
        source: &LocatedBlock,
        profiles: BTreeMap<Labels, Vec<ProfileId>>,
    ) -> anyhow::Result<Option<LocatedBlock>> {
        let mut sorted = ProfileIdsBySeries::new();
        for (series, mut ids) in profiles {
            ids.sort_unstable();
            sorted.insert(series, ids.into());
        }
        let staged = stage(source).await?;
        let meta = self.prepare_rewrite(&staged).rewrite_with_only_profiles(&sorted).await?;
        Ok(meta.map(|meta| LocatedBlock::new(&staged.place, &staged.tenant, &meta)))
    }

    /// Builds a block with the hourly sums of `source`.
    pub(super) async fn sum_by_hour(
        &self,
        source: &LocatedBlock,
        labels: Vec<String>,
    ) -> anyhow::Result<Option<LocatedBlock>> {
        let staged = stage(source).await?;
        let meta = self.prepare_rewrite(&staged).sum_by_hour(labels).await?;
        Ok(meta.map(|meta| LocatedBlock::new(&staged.place, &staged.tenant, &meta)))
    }

    fn prepare_rewrite<'b>(&self, staged: &'b LocatedBlock) -> BlockRewrite<'b> {
        let catalog = &self.plan.snapshot.catalog;
        BlockRewrite {
            bucket: &staged.place.bucket,
            tenant: &staged.tenant,
            source: &staged.meta,
            result: staged.place.catalog.generate_replacement_block_id(catalog, &[staged.meta.ulid]),
            is_format_2: catalog.supports_sharded_blocks(),
            rows_bytes_max: ROWS_BYTES_MAX,
        }
    }
}

/// Copies a block to a new temporary folder, because a rewrite stores its result beside its source.
async fn stage(block: &LocatedBlock) -> anyhow::Result<LocatedBlock> {
    let folder = StorageOrBackup::temporary(&block.place.clock)?;
    block.open().await?.copy_to(&folder.bucket, ProgressReporter::silent(&ProgressCounters::default())).await?;
    Ok(LocatedBlock::new(&folder, &block.tenant, &block.meta))
}
