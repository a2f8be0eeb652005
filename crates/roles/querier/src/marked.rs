//! Chooses the ingesters that may hold rows of a tenant (docs/design/pushes.md#which-ingesters-a-query-asks), and builds the request for
//! each.
//!
//! A request carries the watermarks of the ingester's write-ahead logs. A watermark is the last log segment whose rows the query reads from
//! blocks.

use std::collections::BTreeSet;

use flamelake_api::roles::IngesterQuery;
use flamelake_catalog::{CatalogState, IngestersToQuery};

/// The ingesters that may hold rows of a tenant that are not in blocks yet, according to the tenant's catalog. Before an ingester accepts
/// such rows, it registers in that catalog with an entry called a mark. Queries can skip the ingesters that are not registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MarkedIngesters {
    /// The catalog does not say which ingesters hold rows of the tenant, so all must be queried.
    Unknown,
    /// The names of the ingesters that, according to the catalog, may hold rows of the tenant that are not in blocks yet.
    Known(BTreeSet<String>),
}

impl MarkedIngesters {
    pub(crate) fn from_catalog(state: &CatalogState) -> Self {
        match state.ingesters_with_unflushed_rows() {
            IngestersToQuery::All => Self::Unknown,
            IngestersToQuery::Only(names) => Self::Known(names.into_iter().map(str::to_owned).collect()),
        }
    }

    /// Returns a function that takes an ingester's name and says whether the query must be sent to it.
    ///
    /// `marking` lists the ingesters that register in a tenant's catalog before they accept its rows. They are skipped if the catalog does
    /// not name them. All other `members` are always queried.
    pub(crate) fn ingester_filter<'a>(
        &'a self,
        members: &BTreeSet<&str>,
        marking: &'a BTreeSet<String>,
    ) -> impl Fn(&str) -> bool + use<'a> {
        let marked = match self {
            // If the catalog names an ingester that is not among `members`, that ingester may have just joined. Query all members then, so
            // that their answers reveal the newer member list.
            Self::Known(marked) if marked.iter().all(|name| members.contains(name.as_str())) => Some(marked),
            Self::Known(_) | Self::Unknown => None,
        };
        move |name| marked.is_none_or(|marked| marked.contains(name) || !marking.contains(name))
    }
}

/// Returns a copy of the request that has only the watermarks and the blocks of the named ingester's write-ahead logs.
pub(crate) fn request_for_ingester(ingester: &str, request: &IngesterQuery) -> IngesterQuery {
    let IngesterQuery { tenant, catalog_version, watermarks, offered_blocks, query, is_background, memory } = request;
    let is_own = |log: &str| log.split_once('/').is_none_or(|(name, _)| name == ingester);
    IngesterQuery {
        tenant: tenant.clone(),
        catalog_version: *catalog_version,
        watermarks: watermarks.iter().filter(|mark| is_own(&mark.log)).cloned().collect(),
        offered_blocks: offered_blocks.iter().filter(|block| is_own(&block.log)).cloned().collect(),
        query: query.clone(),
        is_background: *is_background,
        memory: memory.clone(),
    }
}
