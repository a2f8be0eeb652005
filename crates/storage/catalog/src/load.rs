//! Reading: a confirmed state, from the one at hand or from the newest checkpoint (docs/design/catalog.md#reading).

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use futures::future::{BoxFuture, join_all};

use crate::cache::{Confirmed, Moment};
use crate::chain::{FETCH_AHEAD, Link, MetIds};
use crate::repair::Repairing;
use crate::{CatalogError, CatalogState, CatalogStore};

/// How long a process relies on its state without a listing. A lost catalog has no next version either, so only a listing shows the loss.
const LIST_EVERY: Duration = Duration::from_secs(60);

/// A chain that has changed again each time it was listed is given up for now.
const ANEW_ATTEMPTS_MAX: u32 = 16;

/// Whether a load compares its state with a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listing {
    /// If the last one is older than [`LIST_EVERY`].
    IfDue,
    Now,
}

impl CatalogStore {
    /// The newest state, confirmed by a request that was sent after this call began. One small request if nothing changed.
    pub async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut MetIds::new(), Listing::IfDue).await?.state)
    }

    /// As [`load`](Self::load), and compared with a listing, which shows if versions in the middle of the chain were lost.
    pub async fn load_listed(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, CatalogError> {
        Ok(self.load_confirmed(tenant, &mut MetIds::new(), Listing::Now).await?.state)
    }

    /// Boxed, so that callers do not compile the work once more.
    pub(crate) fn load_confirmed<'a>(
        &'a self,
        tenant: &'a TenantId,
        met: &'a mut MetIds,
        listing: Listing,
    ) -> BoxFuture<'a, Result<Confirmed, CatalogError>> {
        Box::pin(async move {
            let clock = &self.inner.clock;
            let started = clock.monotonic();
            let cached = self.inner.cache.lock().get(tenant);
            let read_on = match cached {
                Some(known) if listing == Listing::Now || self.is_listing_due(&known) => {
                    self.read_on_and_compare(tenant, known, met).await?
                }
                // There is no chain in the bucket on which it could be confirmed.
                Some(known) if known.unstored.is_some() => Some(known),
                Some(known) => self.read_on(tenant, known, met).await?,
                None => None,
            };
            let confirmed = match read_on {
                Some(confirmed) => confirmed,
                None => self.load_anew(tenant, met, &mut Repairing::default()).await?,
            };
            self.inner.cache.lock().put(tenant, confirmed.clone());
            self.inner.metrics.load_seconds.observe(clock.monotonic().saturating_sub(started).as_secs_f64());
            Ok(confirmed)
        })
    }

    fn is_listing_due(&self, known: &Confirmed) -> bool {
        let every = if known.unstored.is_some() { LIST_EVERY / 12 } else { LIST_EVERY };
        known.listed_at.elapsed(&self.inner.clock) >= every
    }

    /// Reads on while the catalog is listed, so that the listing adds no round. `None` if the two do not end at the same version.
    async fn read_on_and_compare(
        &self,
        tenant: &TenantId,
        known: Confirmed,
        met: &mut MetIds,
    ) -> Result<Option<Confirmed>, CatalogError> {
        // Only a fresh load compares an absent catalog with the blocks, or stores a repair.
        if known.state.version == 0 || known.unstored.is_some() {
            return Ok(None);
        }
        let (known_version, listed_at) = (known.state.version, Moment::now(&self.inner.clock));
        let (listed, read) = futures::try_join!(self.list_catalog(tenant), self.read_on(tenant, known, met))?;
        let last = listed.last_version();
        let read = match read {
            // A commit came between the two requests.
            Some(read) if read.state.version < last => self.read_on(tenant, read, met).await?,
            read => read,
        };
        let agrees = |read: &Confirmed| (known_version..=read.state.version).contains(&last);
        Ok(read.filter(agrees).map(|read| Confirmed { listed_at, ..read }))
    }

    /// Reads the versions after a known state until one is absent. `None` if the chain does not simply go on, or if too much time passed
    /// since the state was last confirmed: names may have been deleted, and taken again by a writer that was suspended.
    async fn read_on(
        &self,
        tenant: &TenantId,
        mut known: Confirmed,
        met: &mut MetIds,
    ) -> Result<Option<Confirmed>, CatalogError> {
        let mut ahead = 1;
        loop {
            let (asked_at, version) = (Moment::now(&self.inner.clock), known.state.version);
            // Mostly there is none. If there is one, there are probably more, so they are not requested one by one.
            let links = join_all((1..=ahead).map(|next| self.read_link(tenant, version.saturating_add(next)))).await;
            if self.is_stale(known.at) {
                return Ok(None);
            }
            for link in links {
                match link? {
                    Link::Absent => return Ok(Some(Confirmed { at: asked_at, ..known })),
                    Link::Commit(commit) if Arc::make_mut(&mut known.state).apply(&commit).is_ok() => {
                        met.push(commit.id)
                    }
                    Link::Commit(_) | Link::Seal(_) | Link::Unreadable(_) => return Ok(None),
                }
            }
            ahead = (2 * ahead).min(FETCH_AHEAD);
        }
    }

    /// Has half of the keeping time passed since then?
    pub(crate) fn is_stale(&self, at: Moment) -> bool {
        let kept = self.inner.config.delete_delay;
        // With a delay of 0, every read would be stale before it ends.
        let kept = if kept.is_zero() { Duration::from_secs(1) } else { kept };
        at.elapsed(&self.inner.clock) >= kept / 2
    }

    /// Reads from the newest readable checkpoint, and repairs the catalog if it is damaged or if `repairing` asks for it.
    pub(crate) async fn load_anew(
        &self,
        tenant: &TenantId,
        met: &mut MetIds,
        repairing: &mut Repairing,
    ) -> Result<Confirmed, CatalogError> {
        // Taken before the listing, so that the listing must show this version unless it was lost.
        let known = self.inner.cache.lock().get(tenant).filter(|known| known.unstored.is_none());
        repairing.known = known.map(|known| known.state);
        let mut has_looked_twice = false;
        for _ in 0..ANEW_ATTEMPTS_MAX {
            let mut chain = self.read_chain(tenant, met).await?;
            self.note_losses(tenant, &mut chain, repairing).await?;
            // A listing is no snapshot, and a sweeper may be at work: real damage is still there at a second look.
            if !chain.damage.is_empty() && !std::mem::replace(&mut has_looked_twice, true) {
                continue;
            }
            if !chain.damage.is_empty() || chain.seal.is_some() || repairing.is_wanted() {
                match self.repair_chain(tenant, chain, repairing).await? {
                    Some(unstored) => return Ok(unstored),
                    None => continue,
                }
            }
            let found = Confirmed::listed(chain.state, chain.listed_at);
            let confirmed = match chain.confirmed_at {
                Some(at) if !self.is_stale(found.at) => Some(Confirmed { at, ..found }),
                _ => self.read_on(tenant, found, met).await?,
            };
            if let Some(confirmed) = confirmed {
                return Ok(confirmed);
            }
        }
        Err(CatalogError::Contention { tenant: tenant.clone(), attempts: ANEW_ATTEMPTS_MAX })
    }
}
