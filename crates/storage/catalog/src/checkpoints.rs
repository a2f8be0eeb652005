//! Decides who writes checkpoints: the writer of a commit while they are small, and the compactor once they would delay a flush.

use std::sync::Arc;

use bytes::Bytes;
use flamelake_model::TenantId;
use flamelake_runtime::boxed;

use crate::load::ListingPolicy;
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// The writers of commits still write every 16th checkpoint of a large catalog, in case no compactor runs.
const FALLBACK_EVERY: u64 = 16;

impl CatalogStore {
    /// Whether a catalog of format 2 with this many blocks needs a [`checkpoint`](Self::checkpoint) after this many commits.
    pub fn needs_checkpoint(&self, blocks: usize, commits: u64) -> bool {
        self.is_large(blocks) && commits >= self.inner.config.checkpoint_every
    }

    /// Writes a checkpoint of the newest state, and returns its version.
    #[boxed]
    pub async fn checkpoint(&self, tenant: &TenantId) -> Result<u64, CatalogError> {
        // Without the listing, the state could belong to a chain that was lost.
        let confirmed = self.load_confirmed(tenant, &mut Vec::new(), ListingPolicy::Now).await?;
        if let Some(error) = confirmed.unstored {
            return Err(error);
        }
        if confirmed.state.version > 0 {
            self.write_checkpoint(tenant, &confirmed.state).await;
        }
        Ok(confirmed.state.version)
    }

    /// Whether the writer of the commit that made this state writes a checkpoint.
    pub(crate) fn is_checkpoint_due(&self, state: &CatalogState) -> bool {
        let factor = if state.is_format_2() && self.is_large(state.blocks.len()) { FALLBACK_EVERY } else { 1 };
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
            tracing::warn!(%tenant, key, error = &error as &dyn std::error::Error, "a checkpoint of the catalog was not written");
        }
    }

    /// Whether checkpoints are too costly for the writer of a commit. By default, that is above 1,024 blocks. The limit falls with
    /// `catalog.checkpoint-every`, because they are then written more often.
    fn is_large(&self, blocks: usize) -> bool {
        blocks as u64 > self.inner.config.checkpoint_every.saturating_pow(2) / 4
    }
}
