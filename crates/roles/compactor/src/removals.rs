//! Notifies the usage accounting before and after profiles are removed, so that it can count them while they still exist
//! (docs/design/admin.md#usage).

use flamelake_api::roles::BlockThatMayLoseProfiles;
use flamelake_block::meta::BlockMeta;
use flamelake_model::TenantId;
use futures::future::join_all;

use crate::Compactor;

/// Returns the ids and time ranges of blocks that are about to be removed, so that their profiles can still be counted for the tenant's
/// usage. Blocks that hold only one sum per hour are left out, because their profiles were counted before the sums replaced them.
pub(crate) fn describe_blocks_to_remove<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
) -> Vec<BlockThatMayLoseProfiles> {
    let describe = |meta: &BlockMeta| BlockThatMayLoseProfiles {
        id: meta.ulid.0,
        min_time_ns: meta.min_time_ns,
        max_time_ns: meta.max_time_ns,
    };
    blocks.into_iter().filter(|meta| !meta.is_hourly).map(describe).collect()
}

impl Compactor {
    pub(crate) async fn begin_removal(&self, tenant: &TenantId, blocks: &[BlockThatMayLoseProfiles]) {
        if !blocks.is_empty() {
            join_all(self.derived.iter().map(|data| data.before_removal(tenant, blocks))).await;
        }
    }

    pub(crate) async fn end_removal(&self, tenant: &TenantId, blocks: &[BlockThatMayLoseProfiles]) {
        if !blocks.is_empty() {
            join_all(self.derived.iter().map(|data| data.after_removal(tenant, blocks))).await;
        }
    }
}
