//! Decides which process writes a catalog's checkpoints, which are full copies of its state. For a small catalog, the process that makes a
//! commit also writes the checkpoint. For a large catalog, that would delay flushes, so the compactor writes it.

use std::sync::Arc;

use bytes::Bytes;
use flamelake_model::TenantId;
use flamelake_runtime::boxed;

use crate::load::ListingPolicy;
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// For a large catalog, the committing process still writes every 16th checkpoint, in case no compactor is running.
const FALLBACK_EVERY: u64 = 16;

impl CatalogStore {
    /// Whether the compactor should call [`checkpoint_newest_state`](Self::checkpoint_newest_state) for a catalog of format 2 or later.
    /// That is the case if the catalog is large, and has enough commits since its last checkpoint.
    pub fn needs_checkpoint(&self, block_count: usize, commits_since_checkpoint: u64) -> bool {
        self.is_large(block_count) && commits_since_checkpoint >= self.inner.config.checkpoint_every
    }

    /// Writes a checkpoint of the newest state, and returns its version.
    #[boxed]
    pub async fn checkpoint_newest_state(&self, tenant: &TenantId) -> Result<u64, CatalogError> {
        // Check the state against a listing of the bucket, so that no checkpoint is written from cached commits that the bucket has lost.
        let confirmed = self.load_confirmed(tenant, &mut Vec::new(), ListingPolicy::Now).await?;
        if let Some(error) = confirmed.store_error {
            return Err(error);
        }
        if confirmed.state.version > 0 {
            self.write_checkpoint(tenant, &confirmed.state).await;
        }
        Ok(confirmed.state.version)
    }

    /// Whether the process that committed this state should also write a checkpoint of it.
    pub(crate) fn is_checkpoint_due(&self, state: &CatalogState) -> bool {
        let factor =
            if state.supports_sharded_blocks() && self.is_large(state.blocks.len()) { FALLBACK_EVERY } else { 1 };
        state.version.is_multiple_of(self.inner.config.checkpoint_every.max(1).saturating_mul(factor))
    }

    pub(crate) async fn write_checkpoint(&self, tenant: &TenantId, state: &Arc<CatalogState>) {
        let key = keys::checkpoint(tenant, state.version);
        let state = Arc::clone(state);
        let bytes = match self.is_large(state.blocks.len()) {
            true => flamelake_runtime::spawn_blocking(move || state.to_checkpoint()).await.ok(),
            false => Some(state.to_checkpoint()),
        };
        let Some(bytes) = bytes else { return };
        if let Err(error) = self.inner.bucket.put_if_absent(&key, Bytes::from(bytes)).await {
            // This is not fatal: readers use the previous checkpoint until the next one is written.
            tracing::warn!(%tenant, key, error = &error as &dyn std::error::Error, "cannot write a checkpoint of the catalog; readers use the previous checkpoint");
        }
    }

    /// Whether a catalog has too many blocks for the committing process to write its checkpoints. The default limit is 1,024 blocks. A
    /// lower `catalog.checkpoint-every` lowers it, because checkpoints are then written more often.
    fn is_large(&self, blocks: usize) -> bool {
        blocks as u64 > self.inner.config.checkpoint_every.saturating_pow(2) / 4
    }
}
