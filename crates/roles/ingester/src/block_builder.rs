//! Turns logged frames into blocks without an ingester. A backup uses it for the rows that are only in logs.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_block::writer::FinishedBlock;
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::TenantId;
use flamelake_pprof::frame::Frame;

use crate::config::IngesterConfig;
use crate::dedup::DedupKey;
use crate::encode::encode_blocks;
use crate::error::IngesterError;
use crate::head::generation::Scratch;
use crate::head::memory::MemoryAccount;
use crate::head::{Head, TenantHead};

/// A head of one tenant. All of its methods are CPU-bound.
#[derive(Debug)]
pub struct BlockBuilder {
    head: Head,
    own: Arc<TenantHead>,
    seen: HashSet<DedupKey>,
}

impl BlockBuilder {
    /// Begins at the watermarks of `state`.
    pub fn new(tenant: &TenantId, state: &CatalogState) -> Result<Self, IngesterError> {
        let head = Head::new(MemoryAccount::new(u64::MAX), 1, IngesterConfig::default().partition_stacks_max);
        Ok(Self { own: head.open_tenant(tenant, state.version, &state.covered)?, head, seen: HashSet::new() })
    }

    /// Adds all of the tenant's frames in a segment. The segments of a log must ascend. A profile that is in two logs is added once.
    pub fn add(&mut self, log: &str, seq: u64, frames: &[Bytes]) -> Result<(), IngesterError> {
        let tenant = &self.own.tenant;
        let mut scratch = Scratch::default();
        for bytes in frames {
            let frame =
                Frame::decode(bytes).map_err(|source| IngesterError::Frame { tenant: tenant.clone(), source })?;
            if self.seen.insert(DedupKey::new(tenant, 0, frame.strings.get(frame.service_name), frame.id)) {
                self.own.apply(&self.head, log, seq, &[frame], Duration::ZERO, &mut scratch);
            }
        }
        Ok(())
    }

    /// The memory of the rows that were added since the last [`take_blocks`](Self::take_blocks).
    pub fn bytes(&self) -> u64 {
        self.head.memory.held()
    }

    /// Encodes these rows. `state` must cover the blocks that were taken before.
    pub fn take_blocks(
        &self,
        catalog: &CatalogStore,
        state: &CatalogState,
    ) -> Result<Vec<FinishedBlock>, IngesterError> {
        let tenant = &self.own.tenant;
        let generations = self.own.cut();
        let blocks = encode_blocks(catalog, tenant, state, &generations);
        self.own.mark_committed(&generations, state.version, Duration::ZERO);
        drop(generations);
        self.own.release_memory(&self.head.memory);
        blocks.map_err(|source| IngesterError::WriteBlock { tenant: tenant.clone(), source })
    }
}
