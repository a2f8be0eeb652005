//! Brings the rows of a tenant into the target: its live blocks, and new blocks of the rows that are only in logs.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Context as _;
use flamelake_block::meta::{BlockMeta, META_FILE, Ulid};
use flamelake_block::verify::verify_block;
use flamelake_block::writer::block_folder;
use flamelake_catalog::CatalogState;
use flamelake_ingester::BlockBuilder;
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::progress::count;
use crate::spool::{LoggedFrames, Spool};
use crate::{Direction, Event, Transfer};

/// Maximum number of blocks of one tenant that are copied at the same time.
const BLOCKS_AT_ONCE: usize = 4;
/// Logged rows become a block when they take this much memory.
const BUILDER_BYTES_MAX: u64 = 32 << 20;

impl Transfer<'_> {
    /// Copies the blocks of `state` that the target lacks.
    pub(crate) async fn copy_blocks(&self, tenant: &TenantId, state: &CatalogState) -> anyhow::Result<()> {
        let missing = self.target.catalog.incomplete_blocks(tenant, state).await?;
        count(&self.progress.bytes_planned, missing.iter().map(|block| state.blocks[block].bytes).sum());
        let copy = |block: Ulid| async move {
            match self.copy_block(tenant, block).await.with_context(|| format!("block {block}")) {
                // A restore saves what it can, and answers then name the block. A backup must not replace good rows with damaged ones.
                Err(error) if self.direction == Direction::Restore => {
                    (self.report)(Event::Fault(format!("{tenant}: {error:#}")));
                    Ok(())
                }
                outcome => outcome,
            }
        };
        stream::iter(missing).map(copy).buffer_unordered(BLOCKS_AT_ONCE).try_collect().await
    }

    async fn copy_block(&self, tenant: &TenantId, block: Ulid) -> anyhow::Result<()> {
        let folder = block_folder(tenant, block);
        let description = self.source.bucket.get(&format!("{folder}{META_FILE}")).await?;
        for file in &BlockMeta::from_json(&description)?.files {
            let checksums = Some(file).filter(|_| self.direction != Direction::Restore);
            self.copy_object(&format!("{folder}{}", file.name), file.bytes, checksums).await?;
        }
        self.put_object(&format!("{folder}{META_FILE}"), description).await
    }

    /// Writes the logged rows above the watermarks into blocks, and adds these to `state`.
    pub(crate) async fn add_logged_rows(
        &self,
        tenant: &TenantId,
        spool: &Spool,
        state: &mut CatalogState,
    ) -> anyhow::Result<()> {
        let mut builder = BlockBuilder::new(tenant, state)?;
        for (log, segments) in spool.tenants.get(tenant).into_iter().flatten() {
            for (seq, places) in segments.range(state.watermark(log) + 1..) {
                builder.add(log, *seq, &spool.frames(places)?)?;
                if builder.bytes() > BUILDER_BYTES_MAX {
                    self.store_blocks(tenant, &builder, state).await?;
                }
            }
        }
        self.store_blocks(tenant, &builder, state).await
    }

    async fn store_blocks(
        &self,
        tenant: &TenantId,
        builder: &BlockBuilder,
        state: &mut CatalogState,
    ) -> anyhow::Result<()> {
        for block in builder.take_blocks(&self.target.catalog, state)? {
            for (name, bytes) in block.files {
                self.put_object(&format!("{}{name}", block_folder(tenant, block.meta.ulid)), bytes).await?;
            }
            state.add_flush(&Arc::new(block.meta));
        }
        Ok(())
    }

    /// Reads every byte of the target's blocks, and reports those that differ from their checksums.
    pub(crate) async fn verify_blocks(&self, tenant: &TenantId, state: &CatalogState) {
        let verify = |block: Ulid| async move {
            let faults = verify_block(&self.target.bucket, tenant, block).await;
            for fault in faults.unwrap_or_else(|error| vec![error.to_string()]) {
                (self.report)(Event::Fault(format!("{tenant}: block {block}: {fault}")));
            }
        };
        stream::iter(state.blocks.keys().copied()).for_each_concurrent(BLOCKS_AT_ONCE, verify).await;
    }
}

/// Adds the blocks that an `earlier` backup has made of rows which are still above the watermarks. No delete can have removed such a row,
/// because a delete first moves the watermarks.
pub(crate) fn reuse_logged_rows(
    state: &mut CatalogState,
    earlier: &CatalogState,
    incomplete: &BTreeSet<Ulid>,
    logged: &LoggedFrames,
) {
    // A log that has neither a watermark nor segments has ended long ago, and its rows have expired or were deleted.
    let continues = |state: &CatalogState, meta: &BlockMeta| {
        let mut logs = meta.log_ranges.iter().map(|range| &range.log);
        !meta.log_ranges.is_empty()
            && state.accepts_flush(meta)
            && !incomplete.contains(&meta.ulid)
            && logs.all(|log| state.covered.contains_key(log) || logged.contains_key(log))
    };
    while let Some(meta) = earlier.blocks.values().find(|meta| continues(state, meta)) {
        state.add_flush(meta);
    }
}
