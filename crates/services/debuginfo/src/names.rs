//! The symbol tables that one query uses. The query sees one version of each table throughout, so that its results are cached under the
//! right key.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::{StatusError, TenantId};
use flamelake_query_engine::CacheKey;
use futures::future::try_join_all;
use tokio::sync::OnceCell;

use crate::build_id::BuildId;
use crate::known::{KnownTables, TableVersion};
use crate::symboliser::Symboliser;

/// Maximum number of symbol tables whose version one query reads from the bucket at the same time.
const READS_MAX: usize = 16;
/// Background queries run every minute, and list the tables only this often.
const BACKGROUND_AGE_MAX: Duration = Duration::from_secs(15 * 60);

/// A list of build ids, each with the version of its symbol table.
#[derive(Debug, Default, Hash)]
pub(crate) struct TableList(pub(crate) Vec<(BuildId, TableVersion)>);

impl TableList {
    pub(crate) fn version(&self) -> Option<CacheKey> {
        (!self.0.is_empty()).then(|| CacheKey::from_inputs(self))
    }
}

/// A tenant's symbol tables, as one query sees them. They are listed only when the query encounters native addresses.
#[derive(Debug)]
pub struct PerQuerySymbolTableLookup {
    pub(crate) tenant: TenantId,
    /// The symboliser that resolves native addresses. `None` if symbolisation is disabled, in which case addresses stay unresolved.
    pub(crate) symboliser: Option<Symboliser>,
    known: OnceCell<Arc<KnownTables>>,
    is_background: bool,
}

impl PerQuerySymbolTableLookup {
    /// Creates one query's view of the tenant's symbol tables. This sends no request to the bucket.
    pub fn new(tenant: &TenantId, symboliser: Option<&Symboliser>) -> Self {
        Self { tenant: tenant.clone(), symboliser: symboliser.cloned(), known: OnceCell::new(), is_background: false }
    }

    /// Says whether the query is a background query, which accepts an older list of the tables.
    #[must_use]
    pub fn in_background(self, is_background: bool) -> Self {
        Self { is_background, ..self }
    }

    /// Returns a cache key for the current symbol tables of these build ids, which are given as in pprof mappings. Returns `None` if none
    /// of them has a table.
    pub async fn symbols_cache_key(&self, build_ids: &[Arc<str>]) -> Result<Option<CacheKey>, StatusError> {
        Ok(self.find_tables(build_ids).await?.version())
    }

    /// Finds the symbol tables of these build ids. Missing tables are requested from debuginfod servers, so that later queries can use
    /// them.
    pub(crate) async fn find_tables(&self, build_ids: &[Arc<str>]) -> Result<TableList, StatusError> {
        let mut tables = TableList::default();
        let ids: BTreeSet<_> = build_ids.iter().filter_map(|id| BuildId::from_mapping(id)).collect();
        let Some(symboliser) = self.symboliser.as_ref().filter(|_| !ids.is_empty()) else { return Ok(tables) };
        let age_max = if self.is_background { BACKGROUND_AGE_MAX } else { Duration::ZERO };
        let known = self.known.get_or_try_init(|| symboliser.listing_cache().get_within(&self.tenant, age_max)).await?;
        let (listed, missing): (Vec<BuildId>, Vec<BuildId>) = ids.into_iter().partition(|id| known.contains(id));
        for id in &missing {
            symboliser.request_fetch(&self.tenant, id);
        }
        for ids in listed.chunks(READS_MAX) {
            let versions = try_join_all(ids.iter().map(|id| known.version_of(id)).collect::<Vec<_>>()).await?;
            tables.0.extend(ids.iter().zip(versions).filter_map(|(id, version)| Some((id.clone(), version?))));
        }
        Ok(tables)
    }
}
