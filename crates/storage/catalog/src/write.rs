//! Writes catalog commits. The response to a write does not always show what was stored, for example after a timeout or a race with another
//! writer. In that case, the catalog is read again to find out whether the commit succeeded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use flamelake_model::TenantId;
use flamelake_object_storage::{DISK_PAGE_BYTES, PutOutcome};
use flamelake_runtime::boxed;
use futures::future::BoxFuture;

use crate::cache::ConfirmedState;
use crate::chain::CommitIds;
use crate::commit::{CATALOG_FORMAT_WITH_SHARDS, Commit, FORMAT, FORMAT_WITH_ADMIN_RETENTION, StoredCommit};
use crate::entry::to_catalog_entry;
use crate::inventory::estimate_disk_bytes;
use crate::load::ListingPolicy;
use crate::{CatalogError, CatalogState, CatalogStore, InvalidCommitError, keys};

/// About so many commits follow from one flush: they add its block, mark its log, merge the block, and remove what it displaces. They stay
/// for `catalog.delete-delay`, so they belong to the space that new profiles take.
const COMMITS_PER_FLUSH: u64 = 8;
/// Maximum number of attempts for one commit. An attempt fails if another writer creates the next version first.
const ATTEMPTS_MAX: u32 = 64;
/// Maximum number of consecutive puts with an unknown outcome before a commit fails.
const UNCLEAR_MAX: u32 = 5;

/// The outcome of a catalog commit. Every variant contains the newest state of the catalog.
#[derive(Clone, Debug)]
pub enum CatalogCommitOutcome {
    /// The commit was stored, and is now part of the catalog.
    Committed(Arc<CatalogState>),
    /// The same change had already been committed, by this writer or another. If the caller's block is not among the blocks that queries
    /// read in the returned state, it is a duplicate and can be deleted.
    AlreadyDone(Arc<CatalogState>),
    /// Another commit has already added blocks for some, but not all, of the write-ahead log segments in this commit. The caller must build
    /// its block again from the remaining rows.
    Rebuild {
        /// The newest state of the catalog.
        state: Arc<CatalogState>,
        /// For each write-ahead log in the commit, the last segment that is already in blocks.
        watermarks: BTreeMap<String, u64>,
    },
    /// The commit conflicts with the catalog, and a retry will not help.
    Invalid {
        /// The newest state of the catalog.
        state: Arc<CatalogState>,
        /// The first rule that the commit violates.
        why: InvalidCommitError,
    },
}

impl CatalogCommitOutcome {
    /// Returns the newest state of the catalog.
    pub fn state(&self) -> &Arc<CatalogState> {
        match self {
            Self::Committed(state) | Self::AlreadyDone(state) => state,
            Self::Rebuild { state, .. } | Self::Invalid { state, .. } => state,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Committed(_) => "committed",
            Self::AlreadyDone(_) => "already_done",
            Self::Rebuild { .. } => "rebuild",
            Self::Invalid { .. } => "invalid",
        }
    }
}

impl CatalogStore {
    /// Commits a change as the next version of the catalog. After an error, the commit may or may not have been stored, and it is safe to
    /// repeat it.
    pub fn commit<'a>(
        &'a self,
        tenant: &'a TenantId,
        commit: Commit,
    ) -> BoxFuture<'a, Result<CatalogCommitOutcome, CatalogError>> {
        // The future is boxed, so that its code is not compiled again into each caller.
        Box::pin(async move {
            let is_flush = !commit.covered.is_empty() && !commit.add.is_empty();
            let added_bytes: u64 = commit.add.iter().map(|meta| estimate_disk_bytes(meta)).sum();
            let outcome = self.commit_until_resolved(tenant, commit).await?;
            if is_flush && matches!(outcome, CatalogCommitOutcome::Committed(_)) {
                self.inner
                    .flushed_bytes
                    .fetch_add(added_bytes + COMMITS_PER_FLUSH * DISK_PAGE_BYTES, Ordering::Release);
            }
            self.inner.metrics.commits.with_label_values(&[outcome.name()]).inc();
            Ok(outcome)
        })
    }

    /// Permanently upgrades a tenant's catalog to format 2, which supports splitting the tenant's blocks by service. Call this only while
    /// [`max_writable_format_version`](Self::max_writable_format_version) is at least 2.
    #[boxed]
    pub async fn upgrade_catalog_to_format_2(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        let outcome = self.commit(tenant, Commit { upgrades: true, ..Commit::default() }).await?;
        Ok(Arc::clone(outcome.state()))
    }

    /// Whether `catalog.format-max` allows the format that
    /// [`protect_retention_against_downgrade`](Self::protect_retention_against_downgrade) needs.
    pub fn format_limit_allows_custom_retention(&self) -> bool {
        self.inner.config.format_max >= FORMAT_WITH_ADMIN_RETENTION
    }

    /// Protects a retention that was set through the admin API against earlier releases. Releases without that API would delete blocks
    /// according to their default retention. So the tenant's catalog is upgraded to a format that they refuse to read.
    ///
    /// Every commit does this too, so only tenants without new commits need the call.
    #[boxed]
    pub async fn protect_retention_against_downgrade(&self, tenant: &TenantId) -> Result<(), CatalogError> {
        if self.format_for_retention(tenant) > FORMAT && self.load(tenant).await?.version > 0 {
            self.upgrade_catalog_to_format_2(tenant).await?;
        }
        Ok(())
    }

    /// Returns the catalog format that protects a retention which was set through the admin API. Earlier releases ignore such a retention
    /// and would delete blocks at the wrong time, so this is a format that they cannot read. Returns the lowest format if the tenant has no
    /// such retention, or if the cluster cannot use the newer format.
    ///
    /// The upgrade does not wait for `catalog.upgrade-delay`, because a rollback can happen during that delay.
    fn format_for_retention(&self, tenant: &TenantId) -> u32 {
        let is_needed = self.inner.limits.get().is_some_and(|limits| limits.has_stored_retention(tenant));
        let is_readable = || self.inner.upgrade.common_format(&self.inner.config) >= FORMAT_WITH_ADMIN_RETENTION;
        if is_needed && is_readable() { FORMAT_WITH_ADMIN_RETENTION } else { FORMAT }
    }

    /// Returns the catalog format in which `commit` must be written when it is applied to `state`.
    fn format_of(&self, tenant: &TenantId, state: &CatalogState, commit: &Commit) -> u32 {
        let begins_with_shards = state.version == 0
            && self.inner.upgrade.format_allowed_without_delay(&self.inner.config) >= CATALOG_FORMAT_WITH_SHARDS;
        let wanted = if commit.upgrades || begins_with_shards { CATALOG_FORMAT_WITH_SHARDS } else { FORMAT };
        commit
            .add
            .iter()
            .map(|meta| meta.version)
            .fold(wanted.max(state.format).max(self.format_for_retention(tenant)), u32::max)
    }

    async fn commit_until_resolved(
        &self,
        tenant: &TenantId,
        commit: Commit,
    ) -> Result<CatalogCommitOutcome, CatalogError> {
        let mut stored =
            StoredCommit { format: FORMAT, version: 0, id: self.new_id(), after: None, at_ms: self.now_ms(), commit };
        let mut unclear = 0;
        // Whether this call has tried to write the commit yet. Only then can the commit's id be among those of the stored commits.
        let mut has_put = false;
        for attempt in 0..ATTEMPTS_MAX {
            let mut commit_ids = CommitIds::new();
            let confirmed = self.load_confirmed(tenant, &mut commit_ids, ListingPolicy::IfDue).await?;
            // An earlier put may have succeeded although its response was lost.
            if has_put && commit_ids.contains(&stored.id) {
                return Ok(CatalogCommitOutcome::Committed(confirmed.state));
            }
            let format = self.format_of(tenant, &confirmed.state, &stored.commit);
            let is_upgrade_due = stored.commit.upgrades && format > confirmed.state.format;
            if !is_upgrade_due && let Some(outcome) = outcome_from_state(&confirmed.state, &stored.commit) {
                return Ok(outcome);
            }
            if let Some(error) = confirmed.store_error {
                // The catalog was repaired in memory, but storing the repair failed, so no commit can follow it yet. Drop the cached state,
                // so that the next load tries to store the repair again.
                self.cache_for(tenant).forget(tenant);
                return Err(error);
            }
            stored.version = confirmed.state.version + 1;
            stored.after = confirmed.state.id;
            stored.format = stored.format.max(format);
            if stored.format >= CATALOG_FORMAT_WITH_SHARDS {
                for meta in &mut stored.commit.add {
                    *meta = to_catalog_entry(meta);
                }
            }
            has_put = true;
            match self.put_next(tenant, &confirmed, &stored).await {
                Ok(Some(state)) => return Ok(CatalogCommitOutcome::Committed(state)),
                Ok(None) => unclear = 0,
                Err(error) => {
                    unclear += 1;
                    if unclear >= UNCLEAR_MAX {
                        return Err(error);
                    }
                    tracing::debug!(%tenant, attempt, error = &error as &dyn std::error::Error, "a catalog commit failed and may or may not have been stored; checking again");
                }
            }
            self.inner.clock.sleep(Duration::from_millis(u64::from(attempt.min(20)))).await;
        }
        Err(CatalogError::Contention { tenant: tenant.clone(), attempts: ATTEMPTS_MAX })
    }

    /// Writes the commit as the next version of the catalog. Returns the new state if the commit certainly succeeded, or `None` if the
    /// catalog must be read again to find out.
    async fn put_next(
        &self,
        tenant: &TenantId,
        confirmed: &ConfirmedState,
        stored: &StoredCommit,
    ) -> Result<Option<Arc<CatalogState>>, CatalogError> {
        let key = keys::commit(tenant, stored.version);
        let put = self.inner.bucket.put_if_absent(&key, Bytes::from(stored.to_bytes())).await;
        // If this process was suspended for a long time, old commits may have been deleted meanwhile. The write may then have reused the
        // version number of a deleted commit. Only a fresh listing shows whether readers will see the new commit.
        let stale = self.is_stale(confirmed.at);
        if stale {
            self.cache_for(tenant).forget(tenant);
        }
        if put? == PutOutcome::AlreadyExists || stale {
            return Ok(None);
        }
        let mut state = CatalogState::clone(&confirmed.state);
        state.apply(stored).map_err(|reason| CatalogError::Broken { key, reason })?;
        let state = Arc::new(state);
        self.inner.upgrade.record_stored_format(state.format);
        self.cache_for(tenant).put(tenant, ConfirmedState { state: Arc::clone(&state), ..confirmed.clone() });
        // Write a checkpoint right after a format upgrade. Otherwise readers would keep fetching the last checkpoint in format 1, which is
        // much larger.
        if stored.commit.upgrades || self.is_checkpoint_due(&state) {
            self.write_checkpoint(tenant, &state).await;
        }
        Ok(Some(state))
    }
}

/// Determines the outcome of `commit` from the catalog's current `state`, without writing anything. Returns `None` if the commit is valid
/// and should be attempted.
fn outcome_from_state(state: &Arc<CatalogState>, commit: &Commit) -> Option<CatalogCommitOutcome> {
    let done = || Some(CatalogCommitOutcome::AlreadyDone(Arc::clone(state)));
    if commit.is_empty() || (commit.upgrades && state.supports_sharded_blocks()) || is_done_by_blocks(state, commit) {
        return done();
    }
    let coverage = |log: &String, (from, to): &(u64, u64)| match state.position(log) {
        0 => Coverage::Open,
        at if at >= *to => Coverage::Done,
        at if at > *from => Coverage::Partial,
        _ => Coverage::Open,
    };
    let coverages: Vec<Coverage> = commit.covered.iter().map(|(log, range)| coverage(log, range)).collect();
    // Another process may already have committed some or all of the same rows, for example after it recovered this ingester's write-ahead
    // log.
    if !coverages.is_empty() && coverages.iter().all(|coverage| *coverage == Coverage::Done) {
        return done();
    }
    if coverages.iter().any(|coverage| *coverage != Coverage::Open) {
        let watermarks = commit.covered.keys().map(|log| (log.clone(), state.last_flushed_segment(log))).collect();
        return Some(CatalogCommitOutcome::Rebuild { state: Arc::clone(state), watermarks });
    }
    let why = state.check_commit(commit).err()?;
    Some(CatalogCommitOutcome::Invalid { state: Arc::clone(state), why })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Coverage {
    Done,
    Partial,
    Open,
}

/// Whether an earlier attempt of this commit has succeeded, judged by its block ids, which are unique. A commit that adds blocks has
/// succeeded if the catalog lists all of them. A commit that only removes blocks has succeeded if all of them are removed.
fn is_done_by_blocks(state: &CatalogState, commit: &Commit) -> bool {
    if !commit.add.is_empty() {
        return commit.add.iter().all(|meta| state.lists_block(meta.ulid));
    }
    commit.covered.is_empty()
        && !commit.remove.is_empty()
        && commit.remove.iter().all(|block| !state.blocks.contains_key(block))
}
