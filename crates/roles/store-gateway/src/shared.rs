//! What the questions of one store-gateway share.

use std::collections::HashSet;

use flamelake_block::meta::Ulid;
use flamelake_debuginfo::Symboliser;
use flamelake_model::TenantId;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::fair::FairTurns;
use parking_lot::Mutex;

use crate::block_cache::BlockCache;
use crate::config::StoreGatewayConfig;
use crate::metrics::Metrics;
use crate::read_budget::ReadBudget;

/// Damaged blocks that are remembered as told; at it the memory starts anew and a block may be told twice.
const TOLD_MAX: usize = 10_000;

/// See the module.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: StoreGatewayConfig,
    pub(crate) cache: BlockCache,
    /// One a block that is being read. Tenants take turns.
    pub(crate) turns: FairTurns<TenantId>,
    /// One a core, for computing.
    pub(crate) cores: FairTurns<TenantId>,
    pub(crate) symboliser: Option<Symboliser>,
    pub(crate) budget: ReadBudget,
    pub(crate) metrics: Metrics,
    pub(crate) clock: SharedClock,
    pub(crate) told: Mutex<HashSet<(TenantId, Ulid)>>,
}

impl Shared {
    /// True the first time that a block is found damaged.
    pub(crate) fn is_news(&self, tenant: &TenantId, block: Ulid) -> bool {
        let mut told = self.told.lock();
        if told.len() >= TOLD_MAX {
            told.clear();
        }
        told.insert((tenant.clone(), block))
    }
}
