//! Builds blocks from the profiles in a write-ahead log, without running an ingester. Backups use it for rows that are not in any block
//! yet.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_block::writer::FinishedBlock;
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::TenantId;
use flamelake_pprof::frame::ProfileFrame;

use crate::config::IngesterConfig;
use crate::decoded_frames::FingerprintedFrame;
use crate::dedup::DedupKey;
use crate::encode::encode_blocks;
use crate::error::IngesterError;
use crate::head::generation::AppendBuffers;
use crate::head::memory::MemoryAccount;
use crate::head::{Head, TenantHead};

/// Builds blocks from the profiles that one tenant has in write-ahead logs. It collects the profiles in memory until the caller asks for
/// the blocks. All methods are CPU-bound.
#[derive(Debug)]
pub struct BlockBuilder {
    head: Head,
    own: Arc<TenantHead>,
    seen: HashSet<DedupKey>,
}

impl BlockBuilder {
    /// Creates an empty builder. The catalog `state` tells up to which segment each write-ahead log is already in blocks. The new blocks
    /// start after those segments.
    pub fn new(tenant: &TenantId, state: &CatalogState) -> Result<Self, IngesterError> {
        let head = Head::new(MemoryAccount::new(u64::MAX), 1, IngesterConfig::default().partition_stacks_max);
        Ok(Self { own: head.open_tenant(tenant, state.version, &state.covered)?, head, seen: HashSet::new() })
    }

    /// Adds the tenant's encoded profiles from one log segment. The segments of a log must be added in ascending order. A profile that is
    /// in two logs is added once.
    pub fn add_log_segment(
        &mut self,
        log_name: &str,
        segment_number: u64,
        frames: &[Bytes],
    ) -> Result<(), IngesterError> {
        let tenant = &self.own.tenant;
        let mut scratch = AppendBuffers::default();
        for bytes in frames {
            let frame = ProfileFrame::decode(bytes)
                .map_err(|source| IngesterError::Frame { tenant: tenant.clone(), source })?;
            if self.seen.insert(DedupKey::new(tenant, 0, frame.strings.get(frame.service_name), frame.id)) {
                let frames = [FingerprintedFrame::new(frame)];
                self.own.apply(&self.head, log_name, segment_number, frames, Duration::ZERO, &mut scratch);
            }
        }
        Ok(())
    }

    /// Returns the memory used by the rows that were added since the last call of
    /// [`drain_into_blocks`](Self::drain_into_blocks).
    pub fn buffered_bytes(&self) -> u64 {
        self.head.memory.used_bytes()
    }

    /// Encodes the rows that were added since the last call as blocks, and frees them. If an earlier call returned blocks, `state` must
    /// already record their log segments as stored.
    pub fn drain_into_blocks(
        &self,
        catalog: &CatalogStore,
        state: &CatalogState,
    ) -> Result<Vec<FinishedBlock>, IngesterError> {
        let tenant = &self.own.tenant;
        let generations = self.own.close_generations();
        let blocks = encode_blocks(catalog, tenant, state, &generations);
        self.own.mark_committed(&self.head.memory, &generations, None, state.version, Duration::ZERO);
        drop(generations);
        self.own.release_memory(&self.head.memory);
        blocks.map_err(|source| IngesterError::WriteBlock { tenant: tenant.clone(), source })
    }
}
