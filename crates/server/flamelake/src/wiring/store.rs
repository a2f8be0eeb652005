//! Tests the bucket, and opens the catalogs.

use std::sync::Arc;

use flamelake_admin::TenantDirectory;
use flamelake_catalog::{CATALOG_FORMAT_MAX, CatalogStore};
use flamelake_config::TenantLimits;
use flamelake_debuginfo::{Symboliser, SymboliserDeps};
use flamelake_object_storage::Bucket;

use super::Deps;
use crate::contribution::Contribution;
use crate::upload_quota::StoredBytesQuota;
use crate::{arbiter, retention_size};

/// The storage that the roles of this process share. Clones share all state.
pub(super) struct Store {
    pub(super) bucket: Bucket,
    pub(super) catalog: Arc<CatalogStore>,
    pub(super) directory: Arc<TenantDirectory>,
    /// `None` if symbolisation is disabled, in which case addresses stay unresolved.
    pub(super) symboliser: Option<Symboliser>,
}

impl Store {
    /// Returns the check of `max_stored_bytes` for the services that accept uploads.
    pub(super) fn upload_quota(&self, deps: &Deps<'_>) -> Arc<StoredBytesQuota> {
        let Self { bucket, catalog, .. } = self;
        Arc::new(StoredBytesQuota {
            bucket: bucket.clone(),
            catalog: Arc::clone(catalog),
            limits: Arc::clone(&deps.limits),
        })
    }
}

/// Opens the catalogs, the directory of tenants and tokens, and the symboliser. Also returns their background tasks.
pub(super) async fn open(
    deps: &Deps<'_>,
    bucket: Bucket,
    limits: &Arc<TenantLimits>,
) -> anyhow::Result<(Store, Contribution)> {
    let bucket = retention_size::limit(bucket, deps.settings);
    // Only ingesters and compactors test the object store at startup, so a read-only process needs no write permission.
    if deps.roles.writes_blocks() {
        arbiter::check_store(&bucket, deps.settings, deps.clock).await?;
    }
    let directory = TenantDirectory::new(
        bucket.clone(),
        Arc::clone(deps.clock),
        Arc::clone(limits),
        deps.settings.require_created_tenants,
    );
    let bucket = crate::tenant_keys::for_server(bucket, &directory, deps.settings);
    let config = deps.settings.catalog.clone();
    let catalog = CatalogStore::new(bucket.clone(), Arc::clone(deps.clock), config, deps.registry)
        .with_limits(Arc::clone(&deps.limits));
    let catalog = match (deps.cluster.is_single_server(), deps.cluster.members()) {
        (true, _) => catalog.with_automatic_format_upgrades(|| Some(CATALOG_FORMAT_MAX), drop),
        (false, members) => {
            // Use weak references to avoid a cycle: `members` holds the local ingester, and the ingester holds this catalog.
            let asked = Arc::downgrade(&members);
            let told = Arc::downgrade(&members);
            let announce = move |format| {
                if let Some(members) = &told.upgrade() {
                    members.announce_catalog_format_version(format);
                }
            };
            catalog
                .with_automatic_format_upgrades(move || asked.upgrade()?.highest_mutually_readable_format(), announce)
        }
    };
    let symbolizer = &deps.settings.symbolizer;
    let symboliser_deps = || SymboliserDeps {
        bucket: bucket.clone(),
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
        lives: deps.limits.lives(),
    };
    let symboliser = symbolizer.enabled.then(|| Symboliser::new(symbolizer, symboliser_deps()));
    let (symboliser, debuginfod) = symboliser.unzip();
    let fetching =
        debuginfod.flatten().map(|debuginfod| Contribution::default().with_finite_task("debuginfod", debuginfod.run()));
    let forgetting = symboliser.clone().map(|symboliser| {
        Contribution::default().with_cache(move |tenant| {
            let symboliser = symboliser.clone();
            async move { symboliser.evict_tenant(&tenant).await }
        })
    });
    let testing_keys =
        Contribution::default().with_finite_task("refused encryption keys", bucket.clone().watch_refused_keys());
    Ok((
        Store { bucket, catalog: Arc::new(catalog), directory, symboliser },
        fetching.into_iter().chain(forgetting).chain([testing_keys]).collect(),
    ))
}
