//! Publishes a tenant's live blocks in a form that SQL engines can read (docs/design/shards.md#the-list-of-live-blocks).
//!
//! The list is a copy of one version of the catalog, so it never names a block together with its sources. No server reads it.

use flamelake_block::meta::Ulid;
use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_model::{Coded as _, ErrorCode, TenantId};
use serde::Serialize;
use tracing::warn;

use crate::Compactor;
use crate::agenda::CatalogFacts;

/// One line of the list.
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
    /// Writes the list unless this process has already written one with the same blocks. After a failure, the next round tries again.
    pub(crate) async fn publish_live_blocks(&self, tenant: &TenantId, facts: &CatalogFacts) {
        // An earlier release would not keep the list up to date after a rollback.
        if !facts.is_format_2 || !self.deps.ownership.owns(tenant) || self.agenda.is_published(tenant, facts.digest) {
            return;
        }
        // A full disk has its own alert.
        if let Err(error) = self.write_list(tenant, facts.version).await
            && error.code() != ErrorCode::ResourceExhausted
        {
            warn!(%tenant, error = &error as &dyn std::error::Error, "the list of live blocks for SQL engines is written later");
        }
    }

    async fn write_list(&self, tenant: &TenantId, version: u64) -> Result<(), CatalogError> {
        let state = self.state_from(tenant, version).await?;
        self.deps.bucket.put(&format!("tenants/{tenant}/live/blocks.json"), encode(&state).into()).await?;
        self.agenda.set_published(tenant, Some(CatalogFacts::of(&self.deps.catalog, &state).digest));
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
            shard: meta.shard.index(),
            shard_bits: meta.shard.bits(),
            bytes: meta.bytes,
            catalog_version: state.version,
        };
        serde_json::to_writer(&mut text, &line).expect("strings and numbers only");
        text.push(b'\n');
    }
    text
}
