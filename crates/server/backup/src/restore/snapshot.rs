//! Opens the copy of one tenant in a snapshot.

use std::sync::Arc;

use anyhow::Context as _;
use flamelake_admin::TenantSettings;
use flamelake_block::meta::BlockMeta;
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;

use super::Run;
use super::permission::Life;
use crate::history::PartVersion;
use crate::index::IndexEntry;
use crate::objects::is_missing_or_damaged;
use crate::spool::Spool;
use crate::stored_block::StoredBlock;
use crate::{ProgressCounters, ProgressReporter, StorageOrBackup, format_timestamp};

/// A tenant's catalog, blocks and documents at one time.
#[derive(Debug)]
pub(super) struct TenantSnapshot {
    pub(super) tenant: TenantId,
    pub(super) at_ms: i64,
    pub(super) settings: TenantSettings,
    pub(super) catalog: CatalogState,
    pub(super) blocks: Vec<LocatedBlock>,
    pub(super) documents: Vec<IndexEntry>,
}

/// A block together with the location of its files.
#[derive(Clone, Debug)]
pub(super) struct LocatedBlock {
    pub(super) place: StorageOrBackup,
    pub(super) tenant: TenantId,
    pub(super) meta: Arc<BlockMeta>,
}

impl LocatedBlock {
    pub(super) fn new(place: &StorageOrBackup, tenant: &TenantId, meta: &Arc<BlockMeta>) -> Self {
        Self { place: place.clone(), tenant: tenant.clone(), meta: Arc::clone(meta) }
    }

    pub(super) async fn open(&self) -> anyhow::Result<StoredBlock> {
        StoredBlock::open(&self.place.bucket, &self.tenant, self.meta.ulid).await
    }
}

impl TenantSnapshot {
    pub(super) fn life(&self) -> Life<'_> {
        Life { tenant: &self.tenant, settings: &self.settings, catalog: &self.catalog }
    }
}

impl Run<'_> {
    pub(super) async fn open_snapshot(
        &self,
        tenant: &TenantId,
        version: PartVersion<'_>,
    ) -> anyhow::Result<TenantSnapshot> {
        let backup = self.request.backup;
        let at_ms = version.date().at_ms;
        let (mut catalog, documents) = match self.history.read_tenant(tenant, version.part).await {
            Err(error) if is_missing_or_damaged(&error) => {
                let advice = format!(
                    "the snapshot of {} is damaged: choose an earlier snapshot with --at",
                    format_timestamp(at_ms)
                );
                return Err(error).context(advice);
            }
            read => read?,
        };
        let mut blocks: Vec<_> = catalog.blocks.values().map(|meta| LocatedBlock::new(backup, tenant, meta)).collect();
        blocks.extend(self.build_logged_blocks(&self.backup_logs, tenant, &mut catalog).await?);
        let settings = version.part.settings.clone();
        Ok(TenantSnapshot { tenant: tenant.clone(), at_ms, settings, catalog, blocks, documents })
    }

    /// Builds temporary blocks from the rows in write-ahead logs that are not in any block of `catalog` yet. It adds the new blocks to
    /// `catalog`.
    pub(super) async fn build_logged_blocks(
        &self,
        logs: &Spool,
        tenant: &TenantId,
        catalog: &mut CatalogState,
    ) -> anyhow::Result<Vec<LocatedBlock>> {
        if !logs.has_rows_above(tenant, catalog) {
            return Ok(Vec::new());
        }
        let before = catalog.clone();
        let folder = StorageOrBackup::temporary(&self.request.storage.clock)?;
        logs.write_blocks(tenant, catalog, &folder, ProgressReporter::silent(&ProgressCounters::default())).await?;
        let new = catalog.blocks.values().filter(|meta| !before.blocks.contains_key(&meta.ulid));
        Ok(new.map(|meta| LocatedBlock::new(&folder, tenant, meta)).collect())
    }
}
