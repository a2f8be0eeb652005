//! Decides which blocks are read at the same time. A query over many blocks must not take all turns, or each small query would wait until
//! one of those blocks is done.

use std::sync::Arc;

use flamelake_model::TenantId;
use flamelake_runtime::fair::{FairPermit, FairSemaphore};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// One in so many turns is left for queries that are not reading any other block.
const RESERVED_SHARE: usize = 4;

/// The turns of a store-gateway. Waiting tenants get them fairly.
#[derive(Debug)]
pub(crate) struct BlockTurns {
    all: FairSemaphore<TenantId>,
    /// Limits the blocks that queries read beside their first.
    further: FairSemaphore<TenantId>,
}

/// The right of one query to read a block at a time, whatever other queries read beside their first.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueryLane(Arc<Mutex<()>>);

/// The right to read one block, until it is dropped.
#[derive(Debug)]
pub(crate) struct BlockTurn {
    _turn: FairPermit<TenantId>,
    _lane: Option<OwnedMutexGuard<()>>,
    _further: Option<FairPermit<TenantId>>,
}

impl BlockTurns {
    pub(crate) fn new(blocks_max: usize) -> Self {
        Self {
            all: FairSemaphore::new(blocks_max),
            further: FairSemaphore::new(blocks_max - blocks_max / RESERVED_SHARE),
        }
    }

    /// Waits until the query that owns `lane` may read a block.
    pub(crate) async fn acquire(&self, tenant: &TenantId, lane: &QueryLane) -> BlockTurn {
        let (lane, further) = tokio::select! {
            biased;
            lane = Arc::clone(&lane.0).lock_owned() => (Some(lane), None),
            further = self.further.acquire(tenant) => (None, Some(further)),
        };
        BlockTurn { _turn: self.all.acquire(tenant).await, _lane: lane, _further: further }
    }
}
