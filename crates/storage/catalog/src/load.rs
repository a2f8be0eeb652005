//! Loads a confirmed state, starting from the cached state or from the newest checkpoint (docs/design/catalog.md#reading).

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::Moment;
use futures::future::{BoxFuture, join_all};

use crate::cache::ConfirmedState;
use crate::chain::{ChainObject, CommitIds, PREFETCH_COMMITS};
use crate::repair::RepairContext;
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// How often a cached state is checked against a listing of the bucket. Requesting the next version cannot reveal that
/// the whole catalog was lost; only a listing can.
const LIST_EVERY: Duration = Duration::from_secs(60);

/// Maximum number of attempts to load a chain that changes each time it is listed.
const LOAD_ATTEMPTS_MAX: u32 = 16;

/// Whether a load compares its state with a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListingPolicy {
    /// List only if the last listing is older than [`LIST_EVERY`].
    IfDue,
    /// Always list.
    Now,
    /// List only if the cached state cannot be updated from the following commits.
    IfNeeded,
}

impl CatalogStore {
    /// Returns the newest state, confirmed by a request that was sent after this call began. If nothing has changed, that is one small
    /// request.
    #[boxed]
    pub async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::IfDue).await?.state)
    }

    /// Like [`load`](Self::load), but always compares with a listing, which shows whether versions in the middle of the chain were lost.
    #[boxed]
    pub async fn load_with_listing(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::Now).await?.state)
    }

    /// Like [`load`](Self::load), but updates a cached state without the periodic listing, and so does not detect a
    /// lost catalog. Use it for polling, where listings would cause most of the cost.
    #[boxed]
    pub async fn load_without_listing(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::IfNeeded).await?.state)
    }

    /// Like [`load_without_listing`](Self::load_without_listing), but notices a lost catalog with a second small request instead of a listing.
    #[boxed]
    pub async fn load_checked(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        let state = self.load_without_listing(tenant).await?;
        let is_stored = match self.read_chain_object(tenant, state.version).await? {
            ChainObject::Commit(commit) => state.id.is_none_or(|id| id == commit.id),
            ChainObject::Absent => self.inner.bucket.head(&keys::checkpoint(tenant, state.version)).await?.is_some(),
            ChainObject::Seal(_) | ChainObject::Unreadable(_) => false,
        };
        if is_stored { Ok(state) } else { self.load_with_listing(tenant).await }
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
            let cached = self.cache_for(tenant).get(tenant);
            let caught_up = match cached {
                Some(known) if listing == ListingPolicy::IfNeeded && known.store_error.is_none() => {
                    self.catch_up(tenant, known, commit_ids).await?
                }
                Some(known) if listing == ListingPolicy::Now || self.is_listing_due(&known) => {
                    self.catch_up_and_compare(tenant, known, commit_ids).await?
                }
                // This state was repaired only in memory, so the bucket has no commits with which to confirm it.
                Some(known) if known.store_error.is_some() => Some(known),
                Some(known) => self.catch_up(tenant, known, commit_ids).await?,
                None => None,
            };
            let confirmed = match caught_up {
                Some(confirmed) => confirmed,
                None => self.load_from_checkpoint(tenant, commit_ids, &mut RepairContext::default()).await?,
            };
            self.inner.upgrade.record_stored_format(confirmed.state.format);
            self.cache_for(tenant).put(tenant, confirmed.clone());

            self.inner.metrics.load_seconds.observe(clock.monotonic().saturating_sub(started).as_secs_f64());
            Ok(confirmed)
        })
    }

    fn is_listing_due(&self, known: &ConfirmedState) -> bool {
        // After a repair that could not be stored, list more often, because each listing tries to store it again.
        let every = if known.store_error.is_some() { LIST_EVERY / 12 } else { LIST_EVERY };
        known.listed_at.elapsed(&self.inner.clock) >= every
    }

    /// Updates a cached state and lists the catalog concurrently, so that the listing adds no round trip. Returns
    /// `None` if the listing and the updated state disagree about the last version.
    async fn catch_up_and_compare(
        &self,
        tenant: &TenantId,
        known: ConfirmedState,
        commit_ids: &mut CommitIds,
    ) -> Result<Option<ConfirmedState>, CatalogError> {
        // Fall back to a full load, because only a full load compares a missing catalog with the blocks, or stores a
        // repair.
        if known.state.version == 0 || known.store_error.is_some() {
            return Ok(None);
        }
        let known_version = known.state.version;
        let listed_at = Moment::now(&self.inner.clock);
        let known_id = known.state.id;
        let (listed, stored, read) = futures::try_join!(
            self.list_catalog(tenant),
            self.read_chain_object(tenant, known_version),
            self.catch_up(tenant, known, commit_ids)
        )?;
        // The cached version was lost from the bucket, and another commit has reused its number.
        if matches!(stored, ChainObject::Commit(commit) if known_id.is_some_and(|id| id != commit.id)) {
            return Ok(None);
        }
        let last = listed.last_version();
        let read = match read {
            // A commit happened between the two requests.
            Some(read) if read.state.version < last => self.catch_up(tenant, read, commit_ids).await?,
            read => read,
        };
        let agrees = |read: &ConfirmedState| (known_version..=read.state.version).contains(&last);
        Ok(read.filter(agrees).map(|read| ConfirmedState { listed_at, ..read }))
    }

    /// Applies the versions after a known state until one is absent. Returns `None` at a seal or damage, or if the state was confirmed too
    /// long ago. In that case, versions may have been deleted and then recreated by a suspended writer.
    async fn catch_up(
        &self,
        tenant: &TenantId,
        mut known: ConfirmedState,
        commit_ids: &mut CommitIds,
    ) -> Result<Option<ConfirmedState>, CatalogError> {
        let mut ahead = 1;
        loop {
            let requested_at = Moment::now(&self.inner.clock);
            let version = known.state.version;
            // Usually the next version does not exist. If it does, more are likely, so the number of parallel requests doubles.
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

    /// Whether a confirmation from the time `at` is too old to rely on, because half of `catalog.delete-delay` has
    /// passed.
    pub(crate) fn is_stale(&self, at: Moment) -> bool {
        let kept = self.inner.config.delete_delay;
        // With a delay of 0, every read would be stale before it ends.
        let kept = if kept.is_zero() { Duration::from_secs(1) } else { kept };
        at.elapsed(&self.inner.clock) >= kept / 2
    }

    /// Loads the state from the newest readable checkpoint. Repairs the catalog if it is damaged or if `repairing` requests it.
    pub(crate) async fn load_from_checkpoint(
        &self,
        tenant: &TenantId,
        commit_ids: &mut CommitIds,
        repairing: &mut RepairContext,
    ) -> Result<ConfirmedState, CatalogError> {
        // Read the last seen state before listing the catalog. The listing must then contain its version, unless that
        // version was lost.
        repairing.known = self.cache_for(tenant).last_seen(tenant);
        let mut has_read_twice = false;
        for _ in 0..LOAD_ATTEMPTS_MAX {
            let mut chain = self.read_chain(tenant, commit_ids).await?;
            self.detect_lost_commits(tenant, &mut chain, repairing).await?;
            // A listing is not a snapshot, and a sweeper may be running. Real damage is still there on a second read.
            if !chain.damage.is_empty() && !std::mem::replace(&mut has_read_twice, true) {
                continue;
            }
            if !chain.damage.is_empty() || chain.seal.is_some() || repairing.evidence.is_some() {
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
