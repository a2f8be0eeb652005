//! Resolves addresses to frames with the symbol table of their build id. All caches are bounded.

use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLife, TenantLives};
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::metrics::init_counters_to_zero;
use hashbrown::HashMap;
use parking_lot::Mutex;
use prometheus::Registry;

use crate::address::BinaryLayout;
use crate::build_id::BuildId;
use crate::config::SymbolizerConfig;
use crate::debuginfod::{self, DebuginfodClient, FetchQueue};
use crate::known::{TableListingCache, TableVersion};
use crate::metrics::Metrics;
use crate::store::Store;
use crate::table::{FrameView, RowGroup, Table};
use crate::uses::{UseOutcome, UseRecorder};

/// Maximum number of decoded row groups cached per table. Each takes a few megabytes.
const GROUPS_MAX: usize = 16;

/// The dependencies of a [`Symboliser`].
#[derive(Clone, Debug)]
pub struct SymboliserDeps {
    /// The bucket that holds the symbol tables.
    pub bucket: Bucket,
    /// The clock that determines when the cached list of build ids is refreshed.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
    /// Provides, for each tenant, a number that distinguishes it from removed tenants with the same name. The number is part of the cache
    /// keys, so that a new tenant never sees a removed tenant's symbols.
    pub lives: TenantLives,
}

/// Loads and caches symbol tables, and resolves addresses with them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Symboliser {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    store: Store,
    known: TableListingCache,
    lives: TenantLives,
    tables: moka::future::Cache<TableKey, Arc<LoadedTable>>,
    metrics: Metrics,
    /// The queue of build ids to fetch from debuginfod servers. `None` if no such server is configured.
    fetch_queue: Option<FetchQueue>,
}

type TableKey = (TenantLife, BuildId, TableVersion);

/// A symbol table in memory, with its cache of decoded row groups.
#[derive(Debug)]
pub(crate) struct LoadedTable {
    key: TableKey,
    pub(crate) layout: BinaryLayout,
    pub(crate) uses: UseRecorder,
    table: Table,
    groups: Mutex<HashMap<usize, Arc<RowGroup>>>,
}

impl LoadedTable {
    fn group(&self, group: usize) -> Result<Arc<RowGroup>, parquet::errors::ParquetError> {
        if let Some(group) = self.groups.lock().get(&group) {
            return Ok(Arc::clone(group));
        }
        let decoded = Arc::new(self.table.group(group)?);
        let mut groups = self.groups.lock();
        if groups.len() >= GROUPS_MAX {
            groups.clear();
        }
        groups.insert(group, Arc::clone(&decoded));
        Ok(decoded)
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.groups.lock().values().map(|group| group.memory_bytes()).sum::<usize>()
    }
}

impl Symboliser {
    /// Creates a symboliser. Also returns a debuginfod client if any servers are configured.
    pub fn new(config: &SymbolizerConfig, deps: SymboliserDeps) -> (Self, Option<DebuginfodClient>) {
        let bytes_max = config.cache_bytes_max.0;
        let weight = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
        let tables = moka::future::Cache::builder()
            .max_capacity(bytes_max)
            .weigher(move |_, loaded_table: &Arc<LoadedTable>| weight(loaded_table.memory_bytes()))
            .build();
        let store = Store::new(deps.bucket);
        let clock = deps.clock;
        let metrics = Metrics::register(&deps.registry);
        init_counters_to_zero(&metrics.addresses, &["named", "unknown"]);
        init_counters_to_zero(&metrics.debuginfod, &["found", "absent", "failed"]);
        let known =
            TableListingCache::new(store.clone(), Arc::clone(&clock), deps.lives.clone(), config.refresh_interval);
        let (fetch_queue, receiver) = debuginfod::fetch_queue(config).unzip();
        let client = receiver.map(|fetch_queue| {
            DebuginfodClient::new(config.clone(), store.clone(), clock, known.clone(), metrics.clone(), fetch_queue)
        });
        let inner = Inner { store, known, lives: deps.lives, tables, metrics, fetch_queue };
        (Self { inner: Arc::new(inner) }, client)
    }

    /// Queues a build id that was not uploaded, in case a debuginfod server has it.
    pub(crate) fn request_fetch(&self, tenant: &TenantId, id: &BuildId) {
        if let Some(fetch_queue) = &self.inner.fetch_queue {
            fetch_queue.push(tenant, id);
        }
    }

    /// The cache of build ids that have a symbol table.
    pub(crate) fn listing_cache(&self) -> &TableListingCache {
        &self.inner.known
    }

    /// Drops the cached listings and symbol tables of a removed tenant.
    pub async fn evict_tenant(&self, tenant: &TenantId) {
        self.inner.known.invalidate(tenant);
        let keys = self.inner.tables.iter().map(|(key, _)| key);
        for key in keys.filter(|key| key.0.tenant == *tenant).collect::<Vec<_>>() {
            self.inner.tables.invalidate(&*key).await;
        }
        self.inner.tables.run_pending_tasks().await;
    }

    /// Returns the symbol table of a build id. It comes from the upload that `version` identifies, or from a later upload that has replaced
    /// it. Returns `None` if the table has been deleted or is damaged. Damage is logged.
    pub(crate) async fn table(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        version: TableVersion,
    ) -> Result<Option<Arc<LoadedTable>>, StatusError> {
        let key = (self.inner.lives.current(tenant), id.clone(), version);
        let loaded = self.inner.tables.try_get_with(key.clone(), self.load(key)).await;
        match loaded {
            Ok(loaded_table) => Ok(Some(loaded_table)),
            Err(error) => match error.code {
                ErrorCode::NotFound => Ok(None),
                ErrorCode::DataLoss => {
                    self.inner.metrics.tables_damaged.inc();
                    tracing::warn!(%tenant, build_id = %id, error = &*error as &dyn std::error::Error, "debug information is damaged: delete it and upload it again");
                    Ok(None)
                }
                _ => Err(StatusError::clone(&error)),
            },
        }
    }

    async fn load(&self, key: TableKey) -> Result<Arc<LoadedTable>, StatusError> {
        let (TenantLife { tenant, .. }, id, _) = &key;
        let gone = || StatusError::new(ErrorCode::NotFound, "the symbol table was deleted");
        let store = &self.inner.store;
        let stored = store.read_table(tenant, id).await?.ok_or_else(gone)?;
        let uses = UseRecorder::new(store, tenant, id, &stored);
        let bytes = store.table_bytes(tenant, id, &stored.crc32c).await?.ok_or_else(gone)?;
        let table = Table::open(bytes).map_err(|error| StatusError::new(ErrorCode::DataLoss, error.to_string()))?;
        Ok(Arc::new(LoadedTable { key, layout: stored.layout, uses, table, groups: Mutex::default() }))
    }

    /// Calls `each(index, frame)` for every frame of `addresses[index]`, innermost first. Addresses that are not in the table are skipped.
    pub(crate) async fn frames(
        &self,
        loaded_table: &Arc<LoadedTable>,
        addresses: &[u64],
        each: &mut (dyn FnMut(usize, FrameView<'_>) + Send),
    ) -> Result<(), StatusError> {
        let mut order: Vec<usize> = (0..addresses.len()).collect();
        order.sort_unstable_by_key(|at| addresses[*at]);
        let mut named = 0_u64;
        let mut decoded: Option<(usize, Arc<RowGroup>)> = None;
        for at in order {
            let Some(group) = loaded_table.table.group_of(addresses[at]) else { continue };
            if decoded.as_ref().is_none_or(|(known, _)| *known != group) {
                let loaded_table = Arc::clone(loaded_table);
                let work = move || loaded_table.group(group);
                let read = flamelake_runtime::spawn_blocking(work).await;
                let read = read.map_err(|error| StatusError::internal(error.to_string()))?;
                let read = read.map_err(|error| StatusError::new(ErrorCode::DataLoss, error.to_string()))?;
                decoded = Some((group, read));
            }
            let Some((_, group)) = &decoded else { continue };
            let mut found = 0;
            for frame in group.frames(addresses[at]) {
                each(at, frame);
                found = 1;
            }
            named += found;
        }
        // Record whether the symbol table has resolved a stack frame. For a source map, the caller records this instead. A JavaScript frame
        // needs several lookups, and one successful lookup does not mean that the frame was resolved.
        if !loaded_table.layout.is_from_source_map() && !addresses.is_empty() {
            loaded_table.uses.record(if named > 0 { UseOutcome::Named } else { UseOutcome::NoMatch });
        }
        let count = |outcome: &str, by: u64| self.inner.metrics.addresses.with_label_values(&[outcome]).inc_by(by);
        count("named", named);
        count("unknown", addresses.len() as u64 - named);
        // Insert the table into the cache again to update its recorded size, which has grown with the decoded row groups.
        self.inner.tables.insert(loaded_table.key.clone(), Arc::clone(loaded_table)).await;
        Ok(())
    }
}
