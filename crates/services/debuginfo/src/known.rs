//! Caches which of a tenant's build ids have a symbol table, and which upload each table came from
//! (docs/formats/debuginfo.md#names-are-a-version).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLife, TenantLives};
use flamelake_query_engine::CacheKey;
use flamelake_runtime::clock::SharedClock;
use hashbrown::HashMap;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::build_id::BuildId;
use crate::store::{Store, TableStamp};

/// Maximum number of tenants in the cache. At this limit, the cache is cleared.
const TENANTS_MAX: usize = 10_000;
/// How long a symbol table must be listed with the same size and modification time before it counts as unchanged. Object stores list these
/// times in whole seconds, so two uploads in quick succession can look identical.
const STAMP_SETTLES_AFTER: Duration = Duration::from_secs(2);

/// Identifies one upload of a symbol table. It changes when the table of a build id is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TableVersion(CacheKey);

/// One listing of a tenant's symbol tables. Its contents do not change, so a query that holds it sees a consistent state.
#[derive(Debug)]
pub(crate) struct KnownTables {
    store: Store,
    tenant: TenantId,
    listed_at: Duration,
    tables: BTreeMap<BuildId, KnownTable>,
}

#[derive(Debug)]
struct KnownTable {
    stamp: TableStamp,
    /// When a listing first showed the table with its current size and modification time.
    first_listed_at: Duration,
    /// The table's version, which is read when a query first needs it. It holds `None` if the table was deleted after the listing.
    version: OnceCell<Option<TableVersion>>,
}

impl KnownTables {
    pub(crate) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    pub(crate) fn contains(&self, id: &BuildId) -> bool {
        self.tables.contains_key(id)
    }

    /// Returns the version of a build id's symbol table, or `None` if it has no table.
    pub(crate) async fn version_of(&self, id: &BuildId) -> Result<Option<TableVersion>, StatusError> {
        let Some(table) = self.tables.get(id) else { return Ok(None) };
        table.version.get_or_try_init(|| self.read_version(id, table.stamp)).await.copied()
    }

    async fn read_version(&self, id: &BuildId, stamp: TableStamp) -> Result<Option<TableVersion>, StatusError> {
        let upload = match self.store.read_table(&self.tenant, id).await {
            Ok(Some(stored)) => Some((stored.crc32c, stored.finished_at_ms)),
            Ok(None) => return Ok(None),
            // Ignore damaged metadata here. The damage is reported later, when the symbol table is loaded.
            Err(error) if error.code == ErrorCode::DataLoss => None,
            Err(error) => return Err(error),
        };
        Ok(Some(TableVersion(CacheKey::from_inputs(&(stamp, upload)))))
    }

    /// Returns the cached entry of a symbol table for reuse in a newer listing. Returns `None` if the table's size or modification time
    /// (`stamp`) has changed.
    fn carry_over(&self, id: &BuildId, stamp: TableStamp) -> Option<KnownTable> {
        let known = self.tables.get(id).filter(|known| known.stamp == stamp)?;
        let is_settled = self.listed_at.saturating_sub(known.first_listed_at) >= STAMP_SETTLES_AFTER;
        let version = known.version.get().copied().filter(|version| is_settled && version.is_some());
        Some(KnownTable { stamp, first_listed_at: known.first_listed_at, version: OnceCell::new_with(version) })
    }
}

/// The tables of each tenant, listed from the bucket at most once per refresh interval. Clones share the cache.
#[derive(Clone, Debug)]
pub(crate) struct TableListingCache {
    store: Store,
    clock: SharedClock,
    lives: TenantLives,
    refresh_interval: Duration,
    tenants: Arc<Mutex<Listings>>,
}

#[derive(Debug, Default)]
struct Listings {
    by_tenant: HashMap<TenantLife, Arc<KnownTables>>,
    /// The number of calls of [`TableListingCache::invalidate`]. If this number changes while the bucket is being listed, that listing may
    /// be outdated and is not cached.
    changes: u64,
}

impl TableListingCache {
    pub(crate) fn new(store: Store, clock: SharedClock, lives: TenantLives, refresh_interval: Duration) -> Self {
        Self { store, clock, lives, refresh_interval, tenants: Arc::default() }
    }

    /// Makes the next query list the tenant's tables again.
    pub(crate) fn invalidate(&self, tenant: &TenantId) {
        let mut tenants = self.tenants.lock();
        tenants.by_tenant.retain(|life, _| life.tenant != *tenant);
        tenants.changes += 1;
    }

    /// The tenant's tables, from the cache unless the entry has expired.
    pub(crate) async fn get(&self, tenant: &TenantId) -> Result<Arc<KnownTables>, StatusError> {
        self.get_within(tenant, Duration::ZERO).await
    }

    /// Like [`Self::get`], but accepts an entry of the age `age_max`, if that is more than the refresh interval.
    pub(crate) async fn get_within(
        &self,
        tenant: &TenantId,
        age_max: Duration,
    ) -> Result<Arc<KnownTables>, StatusError> {
        let age_max = age_max.max(self.refresh_interval);
        let now = self.clock.monotonic();
        let life = self.lives.current(tenant);
        let (earlier, changes) = {
            let tenants = self.tenants.lock();
            (tenants.by_tenant.get(&life).cloned(), tenants.changes)
        };
        if let Some(known) = earlier.as_ref().filter(|it| now.saturating_sub(it.listed_at) < age_max) {
            return Ok(Arc::clone(known));
        }
        let listed = self.store.list(tenant).await?;
        let first_listed_at = self.clock.monotonic();
        let mut tables = BTreeMap::new();
        for (id, listing) in listed.into_iter().filter(|(_, listing)| listing.has_table) {
            let stamp = listing.stamp;
            let known = earlier.as_ref().and_then(|earlier| earlier.carry_over(&id, stamp));
            tables.insert(id, known.unwrap_or_else(|| KnownTable { stamp, first_listed_at, version: OnceCell::new() }));
        }
        let known = Arc::new(KnownTables { store: self.store.clone(), tenant: tenant.clone(), listed_at: now, tables });
        let mut tenants = self.tenants.lock();
        if tenants.by_tenant.len() >= TENANTS_MAX {
            tenants.by_tenant.clear();
        }
        if tenants.changes == changes {
            tenants.by_tenant.insert(life, Arc::clone(&known));
        }
        Ok(known)
    }
}
