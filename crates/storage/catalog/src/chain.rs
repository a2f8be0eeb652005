//! Reads a catalog's *chain*: its newest readable checkpoint (a full copy of the state), and the commits after it. Damage is recorded here,
//! but not repaired.

use std::collections::BTreeMap;

use flamelake_block::meta::Ulid;
use flamelake_model::TenantId;
use flamelake_object_storage::StorageError;
use flamelake_runtime::clock::MonotonicAndWallTime;
use futures::future::join_all;
use futures::stream::{self, StreamExt};

use crate::commit::{CATALOG_FORMAT_MAX, Seal, StoredCommit, is_newer};
use crate::keys::{self, CatalogListing};
use crate::{CatalogError, CatalogState, CatalogStore};

/// Number of commits that are fetched at once. It is the default distance between two checkpoints, plus one to confirm that no newer commit
/// exists.
pub(crate) const PREFETCH_COMMITS: u64 = 65;

/// The ids of the commits that were read while a catalog was loaded. If the response to a write was lost, the writer checks whether its own
/// commit is among them.
pub(crate) type CommitIds = Vec<Ulid>;

/// The object that is stored under the key of one catalog version. It is normally a commit. It can also be a seal, the marker with which a
/// repair ends a damaged sequence of commits.
#[derive(Debug)]
pub(crate) enum ChainObject {
    Commit(Box<StoredCommit>),
    Seal(Seal),
    Absent,
    /// The object cannot be parsed. The string gives the reason.
    Unreadable(String),
}

/// Catalog objects, by version, that were fetched speculatively to save a round trip.
type Prefetched = BTreeMap<u64, Result<ChainObject, CatalogError>>;

/// The result of reading a catalog's objects.
#[derive(Debug)]
pub(crate) struct Chain {
    /// The state after all readable commits. Its version is that of the last object, even if that object is unreadable.
    pub(crate) state: CatalogState,
    pub(crate) damage: Damage,
    /// Set if the last object is a seal, the marker with which a repair blocks further commits. The repair has then begun, but has not
    /// stored its result yet.
    pub(crate) seal: Option<Seal>,
    /// When the listing of the catalog's objects was requested from the bucket.
    pub(crate) listed_at: MonotonicAndWallTime,
    /// When the request was sent that confirmed that the bucket has no newer version of the catalog. `None` if no request confirmed that.
    pub(crate) confirmed_at: Option<MonotonicAndWallTime>,
}

/// The damage that was found in a chain of commits.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    /// The key of each damaged object, and what is wrong with it.
    pub(crate) objects: Vec<(String, String)>,
    /// Whether the catalog's oldest commits are missing, and no checkpoint includes their changes. These commits may have removed expired
    /// blocks. So a repair cannot tell whether flushed rows that are in no block were lost or have expired.
    pub(crate) base_lost: bool,
}

impl Damage {
    /// Records that the object `key` is damaged.
    pub(crate) fn note(&mut self, key: String, reason: impl Into<String>) {
        self.objects.push((key, reason.into()));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }
}

impl CatalogStore {
    pub(crate) async fn list_catalog(&self, tenant: &TenantId) -> Result<CatalogListing, CatalogError> {
        let entries = self.inner.bucket.list(&keys::catalog_folder(tenant)).await?;
        self.inner.store_time.update_from_modification_times(&entries);
        Ok(CatalogListing::from_entries(tenant, entries))
    }

    /// Lists and reads a catalog's newest checkpoint and the commits after it. This takes two rounds of requests if nothing is damaged.
    pub(crate) async fn read_chain(
        &self,
        tenant: &TenantId,
        commit_ids: &mut CommitIds,
    ) -> Result<Chain, CatalogError> {
        self.inner.metrics.listings.inc();
        let listed_at = MonotonicAndWallTime::now(&self.inner.clock);
        let listed = self.list_catalog(tenant).await?;
        let requested_at = MonotonicAndWallTime::now(&self.inner.clock);
        // Fetch the checkpoint and the commits above it concurrently, which saves a round trip.
        let (state, mut prefetched) =
            futures::join!(self.newest_checkpoint(tenant, &listed), self.prefetch(tenant, &listed));
        // The earlier batch of requests also asked for the version after the last listed one. If that version does not exist, this state is
        // the newest, and no further request is needed to confirm it.
        let is_newest =
            matches!(prefetched.remove(&listed.last_version().saturating_add(1)), Some(Ok(ChainObject::Absent)));
        let confirmed_at = is_newest.then_some(requested_at);
        let mut chain = Chain { state: state?, damage: Damage::default(), seal: None, listed_at, confirmed_at };
        let read = |version| {
            let prefetched = prefetched.remove(&version);
            async move {
                match prefetched {
                    Some(link) => (version, link),
                    None => (version, self.read_chain_object(tenant, version).await),
                }
            }
        };
        let versions = versions_above(chain.state.version, &listed);
        chain.damage.base_lost = chain.state.version == 0 && listed.commits.first().is_none_or(|(first, _)| *first > 1);
        let mut links = stream::iter(versions).map(read).buffered(PREFETCH_COMMITS as usize);
        while let Some((version, link)) = links.next().await {
            chain.follow(tenant, version, link?, listed.last_version(), commit_ids);
        }
        Ok(chain)
    }

    /// Fetches the commits after the newest checkpoint, assuming that this checkpoint is readable. Also requests the version after the last
    /// listed commit, to find out whether it exists.
    async fn prefetch(&self, tenant: &TenantId, listed: &CatalogListing) -> Prefetched {
        let versions = listed.last_checkpoint().saturating_add(1)..=listed.last_version().saturating_add(1);
        let read = |version| async move { (version, self.read_chain_object(tenant, version).await) };
        join_all(versions.take(PREFETCH_COMMITS as usize).map(read)).await.into_iter().collect()
    }

    /// Returns the state in the newest readable checkpoint, or the empty state if no checkpoint is readable.
    async fn newest_checkpoint(
        &self,
        tenant: &TenantId,
        listed: &CatalogListing,
    ) -> Result<CatalogState, CatalogError> {
        let erasures = self.tenant_erasure_count(tenant);
        for (version, entry) in listed.checkpoints.iter().rev() {
            let read = match self.inner.bucket.get(&entry.key).await {
                Ok(bytes) => match CatalogState::from_checkpoint(&bytes) {
                    Err(_) if is_newer(&bytes) => return Err(newer(&entry.key)),
                    read => read,
                },
                Err(StorageError::NotFound { .. }) if self.is_erased_meanwhile(tenant, erasures) => continue,
                Err(StorageError::NotFound { .. }) => {
                    Err("this checkpoint (a saved copy of the tenant's list of blocks) was deleted from the bucket just before it was read"
                        .to_owned())
                }
                Err(error) => return Err(error.into()),
            };
            let reason = match read {
                Ok(state) if state.version == *version => return Ok(state),
                Ok(state) => {
                    format!("the checkpoint contains version {}, which does not match its name", state.version)
                }
                Err(reason) => reason,
            };
            self.inner.metrics.damaged_objects.with_label_values(&[tenant.as_str()]).inc();
            tracing::error!(%tenant, key = entry.key, reason, "a checkpoint of the catalog is damaged; using the previous checkpoint");
        }
        Ok(CatalogState::default())
    }

    /// Reads the object that is stored under one version of the catalog.
    pub(crate) async fn read_chain_object(&self, tenant: &TenantId, version: u64) -> Result<ChainObject, CatalogError> {
        let key = keys::commit(tenant, version);
        match self.inner.bucket.get(&key).await {
            Ok(bytes) if is_newer(&bytes) => Err(newer(&key)),
            Ok(bytes) => Ok(match StoredCommit::parse(&bytes) {
                Ok(commit) if commit.version == version => ChainObject::Commit(Box::new(commit)),
                Ok(commit) => ChainObject::Unreadable(format!(
                    "the commit contains version {}, which does not match its name",
                    commit.version
                )),
                Err(reason) => Seal::parse(&bytes).map_or(ChainObject::Unreadable(reason), ChainObject::Seal),
            }),
            Err(StorageError::NotFound { .. }) => Ok(ChainObject::Absent),
            Err(error) => Err(error.into()),
        }
    }
}

impl Chain {
    /// Applies the object that is stored under `version` to the catalog state, and records damage if it is not a valid commit. `last` is
    /// the highest version in the listing.
    fn follow(&mut self, tenant: &TenantId, version: u64, link: ChainObject, last: u64, commit_ids: &mut CommitIds) {
        let key = keys::commit(tenant, version);
        let next = self.state.version + 1;
        if version > next {
            let reason = format!(
                "versions {next} to {} of the catalog (the tenant's list of blocks) are missing from the bucket. See docs/runbooks/storage.md#flamelakecatalogdamaged",
                version - 1
            );
            self.damage.note(keys::commit(tenant, next), reason);
            self.state.version = version - 1;
        }
        match link {
            ChainObject::Commit(commit) => {
                commit_ids.push(commit.id);
                if let Err(reason) = self.state.apply(&commit) {
                    self.damage
                        .note(key, format!("the commit conflicts with the readable commits before it: {reason}"));
                    self.state.apply_after_damage(&commit);
                }
            }
            ChainObject::Seal(seal) if version == last && seal.continues_at > last => self.seal = Some(seal),
            ChainObject::Seal(seal) => {
                self.damage.note(
                    keys::checkpoint(tenant, seal.continues_at),
                    "the checkpoint of an earlier repair is missing or unreadable",
                );
            }
            ChainObject::Absent => self.damage.note(key, "the commit is missing"),
            ChainObject::Unreadable(reason) => self.damage.note(key, reason),
        }
        self.state.version = version;
    }
}

/// Returns the catalog versions after `base` whose commits must be read, in ascending order. Short gaps in the listing are filled in,
/// because a listing can miss a commit that is written at the same time.
fn versions_above(base: u64, listed: &CatalogListing) -> Vec<u64> {
    // Include the highest listed version, because even an unreadable checkpoint shows which version the catalog had reached.
    let ends = listed.commits.iter().map(|(version, _)| *version).chain([listed.last_version()]);
    let mut versions = Vec::new();
    let mut previous = base;
    for version in ends {
        if version > previous {
            let first = if version - previous <= PREFETCH_COMMITS && previous > 0 { previous + 1 } else { version };
            versions.extend(first..=version);
            previous = version;
        }
    }
    versions
}

fn newer(key: &str) -> CatalogError {
    CatalogError::Newer {
        key: key.to_owned(),
        reason: format!("this release reads catalog formats up to {CATALOG_FORMAT_MAX}"),
    }
}
