//! After a start the cache is empty: the indexes of blocks that will be asked for are loaded before anybody does.

use std::sync::Arc;

use flamelake_block::meta::Ulid;
use flamelake_block::reader::ReadError;
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt};
use tracing::debug;

use crate::shared::Shared;

/// Blocks loaded at the same time: few, because queries go first.
const BLOCKS_CONCURRENT: usize = 2;
/// One part in so many of the cache is filled. The rest is for what queries read: symbols and samples.
const CACHE_SHARE: u64 = 2;

/// Loads indexes in this order until they fill their share of the cache; tells how many. Blocks that cannot be read are left to queries, which
/// say why.
pub(crate) async fn warm_up(shared: &Arc<Shared>, blocks: Vec<(TenantId, Ulid)>) -> usize {
    let bytes_max = shared.config.cache_bytes_max.0 / CACHE_SHARE;
    let load = |(tenant, block): (TenantId, Ulid)| async move {
        let loaded = load(shared, &tenant, block, bytes_max).await;
        loaded.unwrap_or_else(|error| {
            debug!(%tenant, %block, %error, "the index of a block is not loaded ahead");
            Some(0)
        })
    };
    let mut loads = stream::iter(blocks).map(load).buffered(BLOCKS_CONCURRENT);
    let (mut count, mut bytes) = (0, 0);
    while let Some(Some(more)) = loads.next().await {
        count += usize::from(more > 0);
        bytes += more;
        if bytes >= bytes_max {
            break;
        }
    }
    count
}

/// Bytes that the block holds then; `None` if there is no room for it.
async fn load(shared: &Shared, tenant: &TenantId, block: Ulid, bytes_max: u64) -> Result<Option<u64>, Arc<ReadError>> {
    let reader = shared.cache.get(tenant, block).await?;
    if shared.cache.bytes() + reader.index_bytes() as u64 > bytes_max {
        return Ok(None);
    }
    shared.cores.share(tenant.clone(), reader.load_index()).await.map_err(Arc::new)?;
    let bytes = reader.memory_bytes() as u64;
    shared.cache.weigh_again(tenant, block, reader).await;
    Ok(Some(bytes))
}
