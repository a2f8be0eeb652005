//! Preloads the indexes of blocks into the empty cache after startup, before the first queries need them.

use std::sync::Arc;

use flamelake_block::meta::Ulid;
use flamelake_block::reader::ReadError;
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt};
use tracing::debug;

use crate::block_cache::CacheTier;
use crate::shared::GatewayState;

/// The number of blocks loaded concurrently. It is low so that queries are not slowed down.
const BLOCKS_CONCURRENT: usize = 2;
/// Preloading block indexes at startup may fill `1 / CACHE_SHARE` of `store-gateway.cache-bytes-max`. The remaining space is left for the
/// symbols and samples that queries read.
const CACHE_SHARE: u64 = 4;

/// Loads indexes in the given order until they fill their share of the cache, and returns how many it loaded. Unreadable blocks are
/// skipped; the queries that need them report the error.
pub(crate) async fn warm_up(shared: &Arc<GatewayState>, blocks: Vec<(TenantId, Ulid)>) -> usize {
    let bytes_max = shared.config.cache_bytes_max.0 / CACHE_SHARE;
    let load = |(tenant, block): (TenantId, Ulid)| async move {
        let loaded = load(shared, &tenant, block, bytes_max).await;
        loaded.unwrap_or_else(|error| {
            debug!(%tenant, %block, %error, "cannot preload the index of a block");
            Some(0)
        })
    };
    let mut loads = stream::iter(blocks).map(load).buffered(BLOCKS_CONCURRENT);
    let mut count = 0;
    let mut bytes = 0;
    while let Some(Some(more)) = loads.next().await {
        count += usize::from(more > 0);
        bytes += more;
        if bytes >= bytes_max {
            break;
        }
    }
    count
}

/// Loads one index. Returns the block's memory use afterwards, or `None` if the index does not fit.
async fn load(
    shared: &GatewayState,
    tenant: &TenantId,
    block: Ulid,
    bytes_max: u64,
) -> Result<Option<u64>, Arc<ReadError>> {
    let reader = shared.cache.get(CacheTier::Main, tenant, block).await?;
    if shared.cache.bytes() + reader.estimate_index_bytes() as u64 > bytes_max {
        return Ok(None);
    }
    shared.budget.compute(tenant, reader.load_index()).await.map_err(Arc::new)?;
    let bytes = reader.memory_bytes() as u64;
    shared.cache.update_weight(CacheTier::Main, tenant, block, reader).await;
    Ok(Some(bytes))
}
