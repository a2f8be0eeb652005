//! Copies catalogs for backups: reads a catalog without changing it, and stores it in another bucket as a single
//! checkpoint (docs/design/backup.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_model::TenantId;
use flamelake_runtime::boxed;

use crate::audit::ChainHealth;
use crate::chain::{Chain, ChainObject, CommitIds};
use crate::ranges::RowSet;
use crate::{CatalogError, CatalogState, CatalogStore, OrphanBlockKeepReason, keys};

/// An upper bound on the number of commits between two backups. If the version has increased by more, the catalog was
/// repaired, because a repair skips many versions.
const COMMITS_MAX: u64 = 1 << 30;
/// Maximum number of attempts to read a catalog that looks damaged and keeps changing.
const ATTEMPTS_MAX: u32 = 16;

/// A sign that a tenant's catalog has lost data or was replaced since it was last backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SuspectedDataLoss {
    /// The catalog's version is lower than the version of the copy.
    #[error(
        "the tenant was not backed up, because the storage may have lost recent data: the tenant's catalog (its list of blocks) is older than the copy in the backup"
    )]
    Older,
    /// The catalog refers to none of the write-ahead logs that the copy refers to.
    #[error(
        "the tenant was not backed up, because it has no profile in common with the backup. Its data on the server may have been lost or replaced, but its earlier profiles are still in the backup"
    )]
    Unrelated,
    /// The catalog was repaired, and the repair did not find all rows that the copy has.
    #[error(
        "the tenant was not backed up, because the server has lost some of its profiles, as found during a repair of its catalog (its list of blocks). These profiles are still in the existing backup"
    )]
    LostRows,
}

/// The name of an ingester's write-ahead log: `<ingester>/<epoch>`.
pub type WriteAheadLogName = str;

/// The result that a repair of a tenant's catalog would have.
#[derive(Debug)]
pub struct CatalogRepairPreview {
    /// The catalog state that a server would use after repairing any damage.
    pub state: CatalogState,
    /// The blocks that the server would neither add to the catalog nor delete, each with the reason.
    pub kept_outside_catalog: BTreeMap<Ulid, OrphanBlockKeepReason>,
}

impl CatalogStore {
    /// Returns the catalog state that a server would use after repairing any damage. Also returns the blocks that the server would neither
    /// list nor delete, so that an operator can inspect them. Nothing is written to the bucket.
    #[boxed]
    pub async fn preview_repair(&self, tenant: &TenantId) -> Result<CatalogRepairPreview, CatalogError> {
        for _ in 0..ATTEMPTS_MAX {
            let Chain { mut state, damage, .. } = self.read_chain(tenant, &mut CommitIds::new()).await?;
            let health = if damage.is_empty() { ChainHealth::Intact } else { ChainHealth::Damaged };
            let audit = self.audit(tenant, &state, self.take_inventory(tenant).await?, health).await?;
            // Use the comparison with the stored blocks only if the catalog has not changed since it was read. New commits would look like
            // lost ones.
            if self.list_catalog(tenant).await?.last_version() == state.version {
                self.apply_audit(&mut state, &audit, &damage, &CatalogState::default());
                return Ok(CatalogRepairPreview { state, kept_outside_catalog: audit.kept });
            } else if damage.is_empty() {
                return Ok(CatalogRepairPreview { state, kept_outside_catalog: BTreeMap::new() });
            }
        }
        Err(CatalogError::Contention { tenant: tenant.clone(), attempts: ATTEMPTS_MAX })
    }

    /// Reads a catalog that [`write_backup_copy`](Self::write_backup_copy) has stored. Returns `None` if the copy is damaged, and a
    /// state of version 0 if no copy exists.
    #[boxed]
    pub async fn read_backup_copy(&self, tenant: &TenantId) -> Result<Option<CatalogState>, CatalogError> {
        let Chain { state, damage, .. } = self.read_chain(tenant, &mut CommitIds::new()).await?;
        Ok(damage.is_empty().then_some(state))
    }

    /// Checks whether the catalog `current_state` has accidentally lost rows that its backup copy, `backup_state`, has. If that seems so, returns
    /// the reason. `log_has_tenant_rows` returns whether the named write-ahead log has rows of the tenant.
    #[boxed]
    pub async fn detect_loss_since_backup(
        &self,
        tenant: &TenantId,
        current_state: &CatalogState,
        backup_state: &CatalogState,
        log_has_tenant_rows: &(dyn Fn(&WriteAheadLogName) -> bool + Sync),
    ) -> Result<Option<SuspectedDataLoss>, CatalogError> {
        let found = current_state.suspected_loss_since_backup(backup_state, log_has_tenant_rows);
        if found == Some(SuspectedDataLoss::Unrelated)
            && self.may_have_dropped_logs(tenant, current_state, backup_state).await?
        {
            return Ok(None);
        }
        Ok(found)
    }

    /// Whether normal expiry or deletion can explain why the catalog refers to none of the write-ahead logs in its backup copy, `earlier`.
    ///
    /// It looks for a commit since the backup that removes one of the backup's logs or blocks. A catalog that was lost and recreated has no
    /// such commit.
    async fn may_have_dropped_logs(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        earlier: &CatalogState,
    ) -> Result<bool, CatalogError> {
        for version in earlier.version + 1..=state.version {
            let commit = match self.read_chain_object(tenant, version).await? {
                ChainObject::Commit(stored) => stored.commit,
                // The old commits have already been cleaned up, so this cannot be checked. The version has risen normally, so assume that
                // nothing was lost.
                ChainObject::Absent => return Ok(true),
                ChainObject::Seal(_) | ChainObject::Unreadable(_) => return Ok(false),
            };
            let drops_known_log = commit.drop_logs.iter().any(|log| earlier.covered.contains_key(log));
            let removes_known_block = commit.remove.iter().any(|block| earlier.blocks.contains_key(block));
            if drops_known_log || removes_known_block {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the catalog has any commit, which shows that a server has written to it. A backup copy consists of a
    /// checkpoint only.
    pub async fn has_commits(&self, tenant: &TenantId) -> Result<bool, CatalogError> {
        Ok(!self.list_catalog(tenant).await?.commits.is_empty())
    }

    /// Stores `state` as the tenant's only checkpoint. No server may be using this bucket, and the files of all blocks
    /// must already be stored.
    #[boxed]
    pub async fn write_backup_copy(&self, tenant: &TenantId, state: &CatalogState) -> Result<(), CatalogError> {
        self.inner.bucket.put(&keys::checkpoint(tenant, state.version), state.to_checkpoint().into()).await?;
        let others =
            self.list_catalog(tenant).await?.checkpoints.into_iter().filter(|(version, _)| *version != state.version);
        Ok(self.inner.bucket.delete_all(&others.map(|(_, entry)| entry.key).collect::<Vec<_>>()).await?)
    }
}

impl CatalogState {
    /// Returns the state as a backup stores it. It drops what applies only to the original bucket: the record of which write-ahead logs
    /// hold unflushed rows, and the removed blocks that await deletion.
    #[must_use]
    pub fn into_backup_copy(self) -> Self {
        let covered = self.last_flushed_segments();
        let Self { format, version, blocks, lost, .. } = self;
        Self { format, version: version.max(1), blocks, covered, lost, ..Self::default() }
    }

    /// Adds a flushed block to a backup copy of the catalog. It also records the block's write-ahead log segments as flushed.
    pub fn add_flushed_block(&mut self, meta: &Arc<BlockMeta>) {
        self.insert(meta);
        self.covered.extend(meta.log_ranges.iter().map(|range| (range.log.clone(), range.to)));
    }

    /// Replaces a block in a backup copy of the catalog with `replacement`, the block that remains after a delete. With
    /// `None`, the block is only removed.
    pub fn replace_block(&mut self, block: Ulid, replacement: Option<&Arc<BlockMeta>>) {
        self.blocks.remove(&block);
        if let Some(meta) = replacement {
            self.insert(meta);
        }
    }

    /// Like [`CatalogStore::detect_loss_since_backup`], but compares only the two states and reads no commits. It can therefore also
    /// report a tenant whose old rows have all expired or been deleted.
    pub fn suspected_loss_since_backup(
        &self,
        backup_state: &Self,
        log_has_tenant_rows: &dyn Fn(&WriteAheadLogName) -> bool,
    ) -> Option<SuspectedDataLoss> {
        let is_known = |log: &String| self.covered.contains_key(log) || log_has_tenant_rows(log);
        let is_missing = |meta: &Arc<BlockMeta>| {
            let rows = RowSet::from_block(meta).without_blocks(self.blocks.values().map(Arc::as_ref));
            rows.ranges()
                .any(|range| !log_has_tenant_rows(&range.log) || range.to <= self.last_flushed_segment(&range.log))
        };
        let mut replaced = backup_state.blocks.values().filter(|meta| !self.blocks.contains_key(&meta.ulid));
        let has_expired = self.blocks.is_empty() && self.version > backup_state.version;
        if backup_state.blocks.is_empty() {
            None
        } else if self.version < backup_state.version {
            Some(SuspectedDataLoss::Older)
        } else if !has_expired && !backup_state.covered.keys().any(is_known) {
            Some(SuspectedDataLoss::Unrelated)
        } else {
            (self.version - backup_state.version > COMMITS_MAX && replaced.any(is_missing))
                .then_some(SuspectedDataLoss::LostRows)
        }
    }
}
