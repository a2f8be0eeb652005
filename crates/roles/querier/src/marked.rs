//! Chooses the ingesters that may hold rows of a tenant, and the watermarks that each of them needs
//! (docs/design/tenants.md#which-ingesters-a-query-asks).

use std::collections::BTreeSet;

use flamelake_api::roles::IngesterQuery;
use flamelake_catalog::CatalogState;

/// The ingesters that have an open mark in one version of a tenant's catalog. An open mark announces that an ingester may hold rows of the
/// tenant that are not in blocks yet, so queries can skip the ingesters without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MarkedIngesters {
    /// Any ingester may hold rows.
    Unknown,
    /// The names of the ingesters that have an open mark.
    Known(BTreeSet<String>),
}

impl MarkedIngesters {
    pub(crate) fn from_catalog(state: &CatalogState) -> Self {
        let owned = |names: BTreeSet<&str>| Self::Known(names.into_iter().map(str::to_owned).collect());
        state.marked_ingesters().map_or(Self::Unknown, owned)
    }

    /// Returns a test of whether a query must be sent to the ingester of a given name. `marking` lists the `members` that announce their
    /// tenants with marks. All other members are always queried.
    pub(crate) fn ingester_filter<'a>(
        &'a self,
        members: &BTreeSet<&str>,
        marking: &'a BTreeSet<String>,
    ) -> impl Fn(&str) -> bool + use<'a> {
        let marked = match self {
            // A marked name that is not among the members may have just joined. All members are then queried, so that their answers reveal
            // the newer version of the ring.
            Self::Known(marked) if marked.iter().all(|name| members.contains(name.as_str())) => Some(marked),
            Self::Known(_) | Self::Unknown => None,
        };
        move |name| marked.is_none_or(|marked| marked.contains(name) || !marking.contains(name))
    }
}

/// Returns a copy of the request that has only the watermarks of the named ingester's logs.
pub(crate) fn request_for_ingester(ingester: &str, request: &IngesterQuery) -> IngesterQuery {
    let IngesterQuery { tenant, catalog_version, watermarks, query } = request;
    let own = watermarks.iter().filter(|mark| mark.log.split_once('/').is_none_or(|(name, _)| name == ingester));
    IngesterQuery {
        tenant: tenant.clone(),
        catalog_version: *catalog_version,
        watermarks: own.cloned().collect(),
        query: query.clone(),
    }
}
