//! Publishes the blocks that a tenant's catalog currently lists (its live blocks) in a form that SQL engines can read
//! (docs/design/shards.md#the-list-of-live-blocks).
//!
//! The list is a copy of one version of the catalog, so it never contains both a merged block and its sources. The servers do not read the
//! list.

use flamelake_block::meta::Ulid;
use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_model::{ErrorCode, HasErrorCode as _, TenantId};
use serde::Serialize;
use tracing::warn;

use crate::Compactor;
use crate::schedule::CatalogSummary;

/// One line of `live/blocks.json`, which describes one block.
#[derive(Serialize)]
struct Line {
    block: Ulid,
    min_time_ns: i64,
    max_time_ns: i64,
    level: u32,
    shard: u32,
    shard_bits: u8,
    bytes: u64,
    catalog_version: u64,
}

impl Compactor {
    /// Writes `live/blocks.json`, which lists the tenant's current blocks for SQL engines. Does nothing if this process has already written
    /// a list with the same blocks. After a failure, the next round tries again.
    pub(crate) async fn publish_live_blocks(&self, tenant: &TenantId, facts: &CatalogSummary) {
        // Publish the block list only if the catalog has format version 2. With version 1, the cluster could still be rolled back to an
        // older release, which would let the list go stale.
        if !facts.is_format_2 || !self.deps.ownership.owns(tenant) || self.schedule.is_published(tenant, facts.digest) {
            return;
        }
        // Do not log errors caused by a full disk, because a separate alert covers that case.
        if let Err(error) = self.write_list(tenant, facts.version).await
            && error.code() != ErrorCode::ResourceExhausted
        {
            warn!(%tenant, error = &error as &dyn std::error::Error, "cannot write live/blocks.json, which lists the tenant's current blocks for SQL engines; this will be retried in the next round");
        }
    }

    async fn write_list(&self, tenant: &TenantId, version: u64) -> Result<(), CatalogError> {
        let state = self.state_at_least(tenant, version).await?;
        self.deps.bucket.put(&format!("tenants/{tenant}/live/blocks.json"), encode(&state).into()).await?;
        self.schedule.set_published(tenant, Some(CatalogSummary::from_state(&self.deps.catalog, &state).digest));
        Ok(())
    }
}

fn encode(state: &CatalogState) -> Vec<u8> {
    let mut text = Vec::new();
    for meta in state.blocks.values().filter(|meta| meta.partition_count() > 0) {
        let line = Line {
            block: meta.ulid,
            min_time_ns: meta.min_time_ns,
            max_time_ns: meta.max_time_ns,
            level: meta.level,
            shard: meta.shard.hash_prefix_value(),
            shard_bits: meta.shard.hash_prefix_length(),
            bytes: meta.bytes,
            catalog_version: state.version,
        };
        serde_json::to_writer(&mut text, &line).expect("strings and numbers always serialise to JSON");
        text.push(b'\n');
    }
    text
}
