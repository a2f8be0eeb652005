//! Where blocks lie and which are live. The first role that needs it opens it: who only takes pushes has no use for a bucket.

use std::sync::Arc;

use anyhow::Context as _;
use flamelake_catalog::CatalogStore;
use flamelake_debuginfo::{Debuginfod, Symboliser, SymboliserDeps};
use flamelake_object_storage::Bucket;
use flamelake_ring::Role;
use tokio::sync::OnceCell;

use super::Deps;
use crate::arbiter;
use crate::contribution::Contribution;

/// See the module.
#[derive(Default)]
pub(super) struct LazyStore(OnceCell<(Store, Option<Debuginfod>)>);

/// Clones share everything.
pub(super) struct Store {
    pub(super) bucket: Bucket,
    pub(super) catalog: Arc<CatalogStore>,
    /// `None`: addresses stay as they are.
    pub(super) symboliser: Option<Symboliser>,
}

impl LazyStore {
    pub(super) async fn open(&self, deps: &Deps<'_>) -> anyhow::Result<&Store> {
        let (store, _) = self.0.get_or_try_init(|| open(deps)).await?;
        Ok(store)
    }

    /// Debug information that queries missed is fetched, if anything was opened.
    pub(super) fn into_contribution(self) -> Contribution {
        let debuginfod = self.0.into_inner().and_then(|(_, debuginfod)| debuginfod);
        match debuginfod {
            Some(debuginfod) => Contribution::default().chore("debuginfod", debuginfod.run()),
            None => Contribution::default(),
        }
    }
}

async fn open(deps: &Deps<'_>) -> anyhow::Result<(Store, Option<Debuginfod>)> {
    let bucket = arbiter::open_bucket(deps.settings, deps.clock, deps.registry)?;
    // Who only reads need not be allowed to write.
    if deps.roles.has(Role::Ingester) || deps.roles.has(Role::Compactor) {
        bucket.probe_put_if_absent().await.context("check the store")?;
        arbiter::sweep(&bucket).await;
        arbiter::warn_of_versions(&bucket, deps.settings).await;
    }
    let config = deps.settings.catalog.clone();
    let catalog = CatalogStore::new(bucket.clone(), Arc::clone(deps.clock), config, deps.registry);
    let symbolizer = &deps.settings.symbolizer;
    let symboliser_deps =
        || SymboliserDeps { bucket: bucket.clone(), clock: Arc::clone(deps.clock), registry: deps.registry.clone() };
    let symboliser = symbolizer.enabled.then(|| Symboliser::new(symbolizer, symboliser_deps()));
    let (symboliser, debuginfod) = symboliser.unzip();
    Ok((Store { bucket, catalog: Arc::new(catalog), symboliser }, debuginfod.flatten()))
}
