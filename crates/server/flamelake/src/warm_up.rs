//! After a start, and when blocks have moved between store-gateways, this one loads the indexes of the newest blocks that are its own.

use std::sync::Arc;

use flamelake_catalog::CatalogStore;
use flamelake_ring::{MemberId, RingHandle};
use flamelake_store_gateway::StoreGateway;
use tracing::{info, warn};

/// Blocks that are looked at; the cache holds the indexes of fewer.
const BLOCKS_MAX: usize = 10_000;

/// See the module.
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
            // Without anybody in the ring this process is alone.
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
