//! Loads the newest state of a catalog, and confirms with the bucket that no later commit exists. It starts from the cached state or from
//! the newest checkpoint (docs/design/catalog.md#reading).

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::MonotonicAndWallTime;
use futures::future::{BoxFuture, join_all};

use crate::cache::ConfirmedState;
use crate::chain::{ChainObject, CommitIds, PREFETCH_COMMITS};
use crate::repair::RepairContext;
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// How often a cached catalog state is checked against a listing of the bucket. A normal load only checks whether the next commit exists,
/// which cannot reveal that the whole catalog was lost.
const LIST_EVERY: Duration = Duration::from_secs(60);

/// Maximum number of attempts to load a catalog whose objects change each time they are listed.
const LOAD_ATTEMPTS_MAX: u32 = 16;

/// Decides whether loading a catalog also lists the catalog's objects in the bucket. That listing detects lost commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListingPolicy {
    /// List the catalog's objects only if the last listing is older than [`LIST_EVERY`].
    IfDue,
    /// List the catalog's objects on every load.
    Now,
    /// List the catalog's objects only if the cached state cannot be brought up to date by reading the commits that follow it.
    IfNeeded,
}

impl CatalogStore {
    /// Returns the newest state of the tenant's catalog. It includes every commit that finished before this call began. If the catalog has
    /// not changed, this usually costs one small request.
    #[boxed]
    pub async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::IfDue).await?.state)
    }

    /// Like [`load`](Self::load), but always lists the catalog's objects too. The listing shows whether earlier commits have disappeared
    /// from the bucket.
    #[boxed]
    pub async fn load_and_detect_lost_commits(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::Now).await?.state)
    }

    /// Like [`load`](Self::load), but skips the periodic listing of the catalog's objects, and so does not notice if commits have
    /// disappeared from the bucket. Use it for polling, where listings would cause most of the cost.
    #[boxed]
    pub async fn load_without_periodic_listing(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::IfNeeded).await?.state)
    }

    /// Loads the newest state, and checks with one more small request that its last commit or checkpoint is still in the bucket. This
    /// detects a lost catalog. The catalog's objects are listed only if the check fails or the state must be loaded in full.
    #[boxed]
    pub async fn load_and_verify_last_commit(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        let state = self.load_without_periodic_listing(tenant).await?;
        let is_stored = match self.read_chain_object(tenant, state.version).await? {
            ChainObject::Commit(commit) => state.id.is_none_or(|id| id == commit.id),
            ChainObject::Absent => {
                self.inner.bucket.get_object_metadata(&keys::checkpoint(tenant, state.version)).await?.is_some()
            }
            ChainObject::Seal(_) | ChainObject::Unreadable(_) => false,
        };
        if is_stored { Ok(state) } else { self.load_and_detect_lost_commits(tenant).await }
    }

    /// Loads the newest state, updates the cache, and adds the ids of the commits that it reads to `commit_ids`. The
    /// future is boxed, so that its code is not compiled again into each caller.
    pub(crate) fn load_confirmed<'a>(
        &'a self,
        tenant: &'a TenantId,
        commit_ids: &'a mut CommitIds,
        listing: ListingPolicy,
    ) -> BoxFuture<'a, Result<ConfirmedState, CatalogError>> {
        Box::pin(async move {
            let clock = &self.inner.clock;
            let started = clock.monotonic();
            let erasures = self.tenant_erasure_count(tenant);
            let cached = self.cache_for(tenant).get(tenant);
            let caught_up = match cached {
                Some(known) if listing == ListingPolicy::IfNeeded && known.store_error.is_none() => {
                    self.catch_up(tenant, known, commit_ids).await?
                }
                Some(known) if listing == ListingPolicy::Now || self.is_listing_due(&known) => {
                    self.catch_up_and_compare(tenant, known, commit_ids).await?
                }
                // This process repaired the catalog in memory, but could not store the result. The bucket therefore has no later commits to
                // apply.
                Some(known) if known.store_error.is_some() => Some(known),
                Some(known) => self.catch_up(tenant, known, commit_ids).await?,
                None => None,
            };
            let confirmed = match caught_up {
                Some(confirmed) => confirmed,
                None => self.load_from_checkpoint(tenant, commit_ids, &mut RepairContext::default()).await?,
            };
            self.inner.upgrade.record_stored_format(confirmed.state.format);
            self.cache_unless_erased(tenant, confirmed.clone(), erasures);

            self.inner.metrics.load_seconds.observe(clock.monotonic().saturating_sub(started).as_secs_f64());
            Ok(confirmed)
        })
    }

    fn is_listing_due(&self, known: &ConfirmedState) -> bool {
        // If a repaired catalog could not be stored, list the catalog's objects more often. Each load with a listing also makes another
        // attempt to store the repaired catalog.
        let every = if known.store_error.is_some() { LIST_EVERY / 12 } else { LIST_EVERY };
        known.listed_at.max_elapsed_of_both_clocks(&self.inner.clock) >= every
    }

    /// Updates a cached state and lists the catalog concurrently, so that the listing adds no round trip. Returns
    /// `None` if the listing and the updated state disagree about the last version.
    async fn catch_up_and_compare(
        &self,
        tenant: &TenantId,
        known: ConfirmedState,
        commit_ids: &mut CommitIds,
    ) -> Result<Option<ConfirmedState>, CatalogError> {
        // Fall back to a full load in two cases. If the catalog is empty, only a full load checks whether blocks exist anyway. If a repair
        // could not be stored, only a full load retries it.
        if known.state.version == 0 || known.store_error.is_some() {
            return Ok(None);
        }
        let known_version = known.state.version;
        let listed_at = MonotonicAndWallTime::now(&self.inner.clock);
        let known_id = known.state.id;
        let (listed, stored, read) = futures::try_join!(
            self.list_catalog(tenant),
            self.read_chain_object(tenant, known_version),
            self.catch_up(tenant, known, commit_ids)
        )?;
        // The commit that the cached state ends with was lost from the bucket, and a different commit now has its version number.
        if matches!(stored, ChainObject::Commit(commit) if known_id.is_some_and(|id| id != commit.id)) {
            return Ok(None);
        }
        let last = listed.last_version();
        let read = match read {
            // A new commit was stored after the cached state was updated, but before the listing.
            Some(read) if read.state.version < last => self.catch_up(tenant, read, commit_ids).await?,
            read => read,
        };
        let agrees = |read: &ConfirmedState| (known_version..=read.state.version).contains(&last);
        Ok(read.filter(agrees).map(|read| ConfirmedState { listed_at, ..read }))
    }

    /// Reads and applies the commits that follow the `known` state, until the next version does not exist.
    ///
    /// Returns `None` if the caller must load the catalog in full:
    ///
    /// - A commit is damaged.
    /// - A repair has stored a marker that ends this sequence of commits.
    /// - `known` is too old. The commits after it may have been cleaned up, and a suspended writer may have reused their version numbers.
    async fn catch_up(
        &self,
        tenant: &TenantId,
        mut known: ConfirmedState,
        commit_ids: &mut CommitIds,
    ) -> Result<Option<ConfirmedState>, CatalogError> {
        let mut ahead = 1;
        loop {
            let requested_at = MonotonicAndWallTime::now(&self.inner.clock);
            let version = known.state.version;
            // Fetch the next `ahead` versions of the catalog in parallel. Usually there is no newer version. If all of them exist, more
            // probably follow, so the next round fetches twice as many.
            let links =
                join_all((1..=ahead).map(|next| self.read_chain_object(tenant, version.saturating_add(next)))).await;
            // Check this after the requests, because the process may have been suspended while they ran.
            if self.is_stale(known.at) {
                return Ok(None);
            }
            for link in links {
                match link? {
                    ChainObject::Absent => return Ok(Some(ConfirmedState { at: requested_at, ..known })),
                    ChainObject::Commit(commit) if Arc::make_mut(&mut known.state).apply(&commit).is_ok() => {
                        commit_ids.push(commit.id)
                    }
                    ChainObject::Commit(_) | ChainObject::Seal(_) | ChainObject::Unreadable(_) => return Ok(None),
                }
            }
            ahead = (2 * ahead).min(PREFETCH_COMMITS);
        }
    }

    /// Whether a catalog state that was the newest at the time `at` is too old to build on. That is the case after half of
    /// `catalog.delete-delay`, because the commits that followed it may soon be deleted.
    pub(crate) fn is_stale(&self, at: MonotonicAndWallTime) -> bool {
        let kept = self.inner.config.delete_delay;
        // If `catalog.delete-delay` is 0, use one second instead. Otherwise every state would count as too old before its read has
        // finished.
        let kept = if kept.is_zero() { Duration::from_secs(1) } else { kept };
        at.max_elapsed_of_both_clocks(&self.inner.clock) >= kept / 2
    }

    /// Loads the state from the newest readable checkpoint. Repairs the catalog if it is damaged or if `repairing` requests it.
    pub(crate) async fn load_from_checkpoint(
        &self,
        tenant: &TenantId,
        commit_ids: &mut CommitIds,
        repairing: &mut RepairContext,
    ) -> Result<ConfirmedState, CatalogError> {
        // Fetch the last state that this process has seen first, and list the catalog afterwards. In this order, the listing must reach at
        // least that state's version. If it does not, commits were really lost.
        let erasures = self.tenant_erasure_count(tenant);
        repairing.known = self.cache_for(tenant).last_seen(tenant);
        let mut has_read_twice = false;
        for _ in 0..LOAD_ATTEMPTS_MAX {
            let mut chain = self.read_chain(tenant, commit_ids).await?;
            self.detect_lost_commits(tenant, &mut chain, repairing).await?;
            // Read once more before reporting damage. A listing is not atomic, so a concurrent cleanup of old commits can look like damage.
            // Real damage is still there on the second read.
            if !chain.damage.is_empty() && !std::mem::replace(&mut has_read_twice, true) {
                continue;
            }
            if !chain.damage.is_empty() || chain.seal.is_some() || repairing.evidence.is_some() {
                // The objects of an erased tenant vanish on purpose. A repair would write a new catalog for it.
                if self.is_erased_meanwhile(tenant, erasures) {
                    return Ok(ConfirmedState::listed(CatalogState::default(), chain.listed_at));
                }
                match self.repair_chain(tenant, chain, repairing).await? {
                    Some(unstored) => return Ok(unstored),
                    None => continue,
                }
            }
            let found = ConfirmedState::listed(chain.state, chain.listed_at);
            let confirmed = match chain.confirmed_at {
                Some(at) if !self.is_stale(found.at) => Some(ConfirmedState { at, ..found }),
                _ => self.catch_up(tenant, found, commit_ids).await?,
            };
            if let Some(confirmed) = confirmed {
                return Ok(confirmed);
            }
        }
        Err(CatalogError::Contention { tenant: tenant.clone(), attempts: LOAD_ATTEMPTS_MAX })
    }
}
