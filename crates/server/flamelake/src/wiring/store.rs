//! Opens the bucket and the catalogs when the first role needs them. A process that only accepts pushes never opens a bucket.

use std::sync::Arc;

use flamelake_catalog::{CatalogStore, FORMAT_MAX};
use flamelake_debuginfo::{Debuginfod, Symboliser, SymboliserDeps};
use flamelake_object_storage::Bucket;
use flamelake_ring::Role;
use tokio::sync::OnceCell;

use super::Deps;
use crate::arbiter;
use crate::contribution::Contribution;

/// A [`Store`] that is opened on first use.
#[derive(Default)]
pub(super) struct LazyStore(OnceCell<(Store, Option<Debuginfod>)>);

/// The storage that the roles of this process share. Clones share all state.
pub(super) struct Store {
    pub(super) bucket: Bucket,
    pub(super) catalog: Arc<CatalogStore>,
    /// `None` if symbolisation is disabled, in which case addresses stay unresolved.
    pub(super) symboliser: Option<Symboliser>,
}

impl LazyStore {
    pub(super) async fn open(&self, deps: &Deps<'_>) -> anyhow::Result<&Store> {
        let (store, _) = self.0.get_or_try_init(|| open(deps)).await?;
        Ok(store)
    }

    /// Returns the task that fetches missing debug information from debuginfod, if the store was opened and that task exists.
    pub(super) fn into_contribution(self) -> Contribution {
        let debuginfod = self.0.into_inner().and_then(|(_, debuginfod)| debuginfod);
        match debuginfod {
            Some(debuginfod) => Contribution::default().finite_task("debuginfod", debuginfod.run()),
            None => Contribution::default(),
        }
    }
}

async fn open(deps: &Deps<'_>) -> anyhow::Result<(Store, Option<Debuginfod>)> {
    let bucket = arbiter::open_bucket(deps.settings, deps.clock, deps.registry)?;
    // Only roles that write check the store, so that a read-only process needs no write permission.
    if deps.roles.has(Role::Ingester) || deps.roles.has(Role::Compactor) {
        arbiter::check_store(&bucket, deps.settings, deps.clock).await?;
    }
    let config = deps.settings.catalog.clone();
    let catalog = CatalogStore::new(bucket.clone(), Arc::clone(deps.clock), config, deps.registry);
    let catalog = match (deps.cluster.is_alone(), deps.cluster.members()) {
        (true, _) => catalog.with_members(|| Some(FORMAT_MAX), drop),
        (false, members) => {
            // The members lead to the local ingester, and so back to this catalog.
            let (asked, told) = (Arc::downgrade(&members), Arc::downgrade(&members));
            let announce = move |format| told.upgrade().iter().for_each(|members| members.announce_format(format));
            catalog.with_members(move || asked.upgrade()?.storage_format(), announce)
        }
    };
    let symbolizer = &deps.settings.symbolizer;
    let symboliser_deps =
        || SymboliserDeps { bucket: bucket.clone(), clock: Arc::clone(deps.clock), registry: deps.registry.clone() };
    let symboliser = symbolizer.enabled.then(|| Symboliser::new(symbolizer, symboliser_deps()));
    let (symboliser, debuginfod) = symboliser.unzip();
    Ok((Store { bucket, catalog: Arc::new(catalog), symboliser }, debuginfod.flatten()))
}
