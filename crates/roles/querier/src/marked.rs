//! Chooses the ingesters that may hold rows of a tenant, and the watermarks that each of them needs
//! (docs/design/tenants.md#which-ingesters-a-query-asks).

use std::collections::BTreeSet;

use flamelake_api::roles::IngesterQuery;
use flamelake_catalog::CatalogState;

/// The ingesters that one version of a tenant's catalog names in its open marks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MarkedIngesters {
    /// Any ingester may hold rows.
    Unknown,
    Known(BTreeSet<String>),
}

impl MarkedIngesters {
    pub(crate) fn of(state: &CatalogState) -> Self {
        let owned = |names: BTreeSet<&str>| Self::Known(names.into_iter().map(str::to_owned).collect());
        state.marked_ingesters().map_or(Self::Unknown, owned)
    }

    /// Returns whether a query must reach the member of a given name. `marking` has those of the `members` that open marks.
    pub(crate) fn among<'a>(
        &'a self,
        members: &BTreeSet<&str>,
        marking: &'a BTreeSet<String>,
    ) -> impl Fn(&str) -> bool + use<'a> {
        let marked = match self {
            // An unknown name may be a member that this process has missed. The answers of the others then name a newer ring.
            Self::Known(marked) if marked.iter().all(|name| members.contains(name.as_str())) => Some(marked),
            Self::Known(_) | Self::Unknown => None,
        };
        move |name| marked.is_none_or(|marked| marked.contains(name) || !marking.contains(name))
    }
}

/// Returns the request with only the watermarks of this ingester's logs.
pub(crate) fn request_for(ingester: &str, request: &IngesterQuery) -> IngesterQuery {
    let IngesterQuery { tenant, catalog_version, watermarks, query } = request;
    let own = watermarks.iter().filter(|mark| mark.log.split_once('/').is_none_or(|(name, _)| name == ingester));
    IngesterQuery {
        tenant: tenant.clone(),
        catalog_version: *catalog_version,
        watermarks: own.cloned().collect(),
        query: query.clone(),
    }
}
