//! The state that all queries of a store-gateway share.

use std::collections::HashSet;

use flamelake_api::roles::Budget;
use flamelake_block::meta::Ulid;
use flamelake_debuginfo::Symboliser;
use flamelake_model::TenantId;
use flamelake_query_engine::SharedQueryResultCache;
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;

use crate::answer_cache::AnswerCache;
use crate::block_cache::BlockCache;
use crate::config::StoreGatewayConfig;
use crate::metrics::Metrics;
use crate::permits::BlockPermits;

/// Maximum number of damaged blocks that are remembered as logged. At this limit the set is cleared, so a block may be logged again.
const LOGGED_DAMAGE_MAX: usize = 10_000;

/// The configuration, cache and concurrency limits of a store-gateway.
#[derive(Debug)]
pub(crate) struct GatewayState {
    pub(crate) config: StoreGatewayConfig,
    pub(crate) cache: BlockCache,
    pub(crate) results: SharedQueryResultCache,
    pub(crate) answers: AnswerCache,
    /// Limits the number of concurrent block reads.
    pub(crate) permits: BlockPermits,
    pub(crate) symboliser: Option<Symboliser>,
    pub(crate) budget: Budget,
    pub(crate) metrics: Metrics,
    pub(crate) clock: SharedClock,
    pub(crate) logged_damage: Mutex<HashSet<(TenantId, Ulid)>>,
}

impl GatewayState {
    /// Records that a block is damaged. Returns true the first time, so that the damage is logged only once.
    pub(crate) fn record_damage(&self, tenant: &TenantId, block: Ulid) -> bool {
        let mut logged_damage = self.logged_damage.lock();
        if logged_damage.len() >= LOGGED_DAMAGE_MAX {
            logged_damage.clear();
        }
        logged_damage.insert((tenant.clone(), block))
    }
}
