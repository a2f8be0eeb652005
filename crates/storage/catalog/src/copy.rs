//! Reads a catalog without changing it, and stores it in another place as a single checkpoint (docs/design/backup.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_model::TenantId;
use flamelake_runtime::boxed;

use crate::audit::ChainHealth;
use crate::chain::{Chain, CommitIds, Link};
use crate::ranges::Rows;
use crate::{CatalogError, CatalogState, CatalogStore, KeepReason, keys};

/// More commits than this never happen between two backups. If the version has risen by more, a repair has made it jump.
const COMMITS_MAX: u64 = 1 << 30;
/// Maximum number of attempts to read a catalog that looks damaged and keeps changing.
const ATTEMPTS_MAX: u32 = 16;

/// Why a catalog does not seem to continue an earlier copy of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogBreak {
    /// Its version is lower.
    #[error("its catalog is older than the one in the backup")]
    Older,
    /// It knows none of the copy's logs.
    #[error("it has no profile in common with the backup")]
    Unrelated,
    /// A repair has not found all rows.
    #[error("its catalog was repaired, and lacks profiles that the backup has")]
    LostRows,
}

impl CatalogStore {
    /// Returns the state that a server would use, and the blocks that it would keep for an operator. Damage is repaired in memory only.
    #[boxed]
    pub async fn read_repaired(
        &self,
        tenant: &TenantId,
    ) -> Result<(CatalogState, BTreeMap<Ulid, KeepReason>), CatalogError> {
        for _ in 0..ATTEMPTS_MAX {
            let Chain { mut state, damage, .. } = self.read_chain(tenant, &mut CommitIds::new()).await?;
            let health = if damage.is_empty() { ChainHealth::Intact } else { ChainHealth::Damaged };
            let audit = self.audit(tenant, &state, self.take_inventory(tenant).await?, health).await?;
            // Commits since the chain was read would look like a loss.
            if self.list_catalog(tenant).await?.last_version() == state.version {
                self.apply_audit(&mut state, &audit, &damage, &CatalogState::default());
                return Ok((state, audit.kept));
            } else if damage.is_empty() {
                return Ok((state, BTreeMap::new()));
            }
        }
        Err(CatalogError::Contention { tenant: tenant.clone(), attempts: ATTEMPTS_MAX })
    }

    /// Returns what [`write_copy`](Self::write_copy) has stored, or `None` if that is damaged. Version 0 means that nothing was stored.
    #[boxed]
    pub async fn read_copy(&self, tenant: &TenantId) -> Result<Option<CatalogState>, CatalogError> {
        let Chain { state, damage, .. } = self.read_chain(tenant, &mut CommitIds::new()).await?;
        Ok(damage.is_empty().then_some(state))
    }

    /// Says why `state` seems to have lost rows of an `earlier` copy by accident. `is_logged` says whether a log has rows of the tenant.
    #[boxed]
    pub async fn find_break(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        earlier: &CatalogState,
        is_logged: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Option<CatalogBreak>, CatalogError> {
        let found = state.break_from(earlier, is_logged);
        if found == Some(CatalogBreak::Unrelated) && self.may_have_dropped_logs(tenant, state, earlier).await? {
            return Ok(None);
        }
        Ok(found)
    }

    /// Whether the catalog may have dropped the logs of the `earlier` copy in the normal way, after all their rows expired or were deleted.
    /// The commits that did so name such a log or its blocks. A catalog that was lost and began again has no such commit.
    async fn may_have_dropped_logs(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        earlier: &CatalogState,
    ) -> Result<bool, CatalogError> {
        for version in earlier.version + 1..=state.version {
            let commit = match self.read_link(tenant, version).await? {
                Link::Commit(stored) => stored.commit,
                // The old commits have been swept, so this cannot be checked. The version has risen normally, so assume that nothing was
                // lost.
                Link::Absent => return Ok(true),
                Link::Seal(_) | Link::Unreadable(_) => return Ok(false),
            };
            let drops_known_log = commit.drop_logs.iter().any(|log| earlier.covered.contains_key(log));
            let removes_known_block = commit.remove.iter().any(|block| earlier.blocks.contains_key(block));
            if drops_known_log || removes_known_block {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a server has written to the catalog. A copy has no commits.
    pub async fn has_commits(&self, tenant: &TenantId) -> Result<bool, CatalogError> {
        Ok(!self.list_catalog(tenant).await?.commits.is_empty())
    }

    /// Makes `state` the whole catalog. No server may use this storage, and the files of all blocks must be there.
    #[boxed]
    pub async fn write_copy(&self, tenant: &TenantId, state: &CatalogState) -> Result<(), CatalogError> {
        self.inner.bucket.put(&keys::checkpoint(tenant, state.version), state.to_checkpoint().into()).await?;
        let others =
            self.list_catalog(tenant).await?.checkpoints.into_iter().filter(|(version, _)| *version != state.version);
        Ok(self.inner.bucket.delete_all(&others.map(|(_, entry)| entry.key).collect::<Vec<_>>()).await?)
    }
}

impl CatalogState {
    /// Returns the state without what only concerns its own storage: marks, and blocks that are not live.
    #[must_use]
    pub fn into_copy(self) -> Self {
        let covered = self.log_ends();
        let Self { format, version, blocks, lost, .. } = self;
        Self { format, version: version.max(1), blocks, covered, lost, ..Self::default() }
    }

    /// Makes the block of a flush live in a copy, and moves the watermarks over it.
    pub fn add_flush(&mut self, meta: &Arc<BlockMeta>) {
        self.insert(meta);
        self.covered.extend(meta.log_ranges.iter().map(|range| (range.log.clone(), range.to)));
    }

    /// Replaces a block of a copy with what a delete has left of it.
    pub fn replace_block(&mut self, block: Ulid, rest: Option<&Arc<BlockMeta>>) {
        self.blocks.remove(&block);
        rest.into_iter().for_each(|meta| self.insert(meta));
    }

    /// Like [`CatalogStore::find_break`], but judges by the two states alone, and so also suspects a tenant whose old rows have all gone.
    pub fn break_from(&self, earlier: &Self, is_logged: &dyn Fn(&str) -> bool) -> Option<CatalogBreak> {
        let is_known = |log: &String| self.covered.contains_key(log) || is_logged(log);
        let is_missing = |meta: &Arc<BlockMeta>| {
            let rows = Rows::of(meta).without_blocks(self.blocks.values().map(Arc::as_ref));
            rows.ranges().any(|range| !is_logged(&range.log) || range.to <= self.watermark(&range.log))
        };
        let mut replaced = earlier.blocks.values().filter(|meta| !self.blocks.contains_key(&meta.ulid));
        let has_expired = self.blocks.is_empty() && self.version > earlier.version;
        if earlier.blocks.is_empty() {
            None
        } else if self.version < earlier.version {
            Some(CatalogBreak::Older)
        } else if !has_expired && !earlier.covered.keys().any(is_known) {
            Some(CatalogBreak::Unrelated)
        } else {
            (self.version - earlier.version > COMMITS_MAX && replaced.any(is_missing)).then_some(CatalogBreak::LostRows)
        }
    }
}
