//! Preloads the indexes of the newest blocks that this store-gateway owns, at startup and whenever a ring change may have moved blocks.

use std::sync::Arc;

use flamelake_catalog::CatalogStore;
use flamelake_ring::{MemberId, RingHandle};
use flamelake_store_gateway::StoreGateway;
use tracing::{info, warn};

/// The maximum number of blocks to consider. The cache holds the indexes of fewer blocks than this.
const BLOCKS_MAX: usize = 10_000;

/// The background task that warms up the store-gateway's cache.
pub(crate) struct WarmUp {
    pub(crate) gateway: StoreGateway,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) ring: RingHandle,
    pub(crate) own: MemberId,
}

impl WarmUp {
    pub(crate) async fn run(self) {
        loop {
            let ring = self.ring.snapshot();
            // If the ring has no store-gateway, this process is alone and owns every block.
            let is_own = |block| ring.gateways_for(block, 1).first().is_none_or(|owner| owner.id == self.own);
            match self.catalog.newest_blocks(BLOCKS_MAX, is_own).await {
                Ok(blocks) => {
                    let loaded = self.gateway.warm_up(blocks).await;
                    info!(blocks = loaded, "indexes of the newest blocks are loaded");
                }
                Err(error) => warn!(error = &error as &dyn std::error::Error, "no indexes of blocks are loaded ahead"),
            }
            self.ring.until(|newer| newer.epoch() > ring.epoch()).await;
        }
    }
}
