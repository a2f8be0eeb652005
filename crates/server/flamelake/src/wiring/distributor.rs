//! Builds the distributor, which accepts profiles, and the service for uploads of debug information.

use std::sync::Arc;

use flamelake_api::roles::IngesterAppendApi;
use flamelake_api::roles::inquiry::Topic;
use flamelake_debuginfo::Uploads;
use flamelake_distributor::{Distributor, DistributorDeps, Distributors, RouteDeps, RoutedIngesters};
use flamelake_ring::Role;
use flamelake_rpc::{App, RpcRouter};

use super::store::Store;
use super::{Deps, LocalRoles};
use crate::contribution::Contribution;

pub(super) fn build(deps: &Deps<'_>, store: &Store, local: &LocalRoles) -> anyhow::Result<Contribution> {
    if !deps.roles.has(Role::Distributor) {
        return Ok(Contribution::default());
    }
    let distributor = distributor(deps, store, local)?;
    let body_bytes_max = body_bytes_max(deps.settings.limits.ingestion_body_limit_mb);
    let methods = flamelake_distributor::register(RpcRouter::new(), Arc::clone(&distributor), body_bytes_max);
    let meters = vec![Arc::clone(distributor.meter())];
    deps.inquiries.register(Topic::Pushes, &distributor);
    let routes = flamelake_distributor::routes(distributor, deps.settings.tenancy());
    Ok(Contribution { public: App::new().rpc(methods).plain(routes), meters, ..Contribution::default() })
}

/// Builds the routes of three reports that cover all distributors: refused pushes, ingestion costs, and label cardinality.
pub(super) fn reports(deps: &Deps<'_>) -> Contribution {
    let refusals = flamelake_distributor::report_routes(
        Arc::clone(&deps.inquiries) as _,
        deps.settings.tenancy(),
        Arc::clone(deps.clock),
    );
    Contribution { public: App::new().plain(refusals.clone()), refusals, ..Contribution::default() }
}

/// Builds the service for uploads of debug information, which go directly to the bucket and bypass the ingesters.
pub(super) fn uploads(deps: &Deps<'_>, store: &Store) -> Contribution {
    let config = &deps.settings.symbolizer;
    if !config.enabled || !deps.roles.has(Role::Distributor) {
        return Contribution::default();
    }
    let clock = Arc::clone(deps.clock);
    let symboliser = store.symboliser.clone();
    let uploads = Uploads::new(config.clone(), store.bucket.clone(), clock, symboliser);
    let public = App::new().rpc(uploads.rpc()).plain(uploads.http(deps.settings.tenancy()));
    Contribution { public, ..Contribution::default() }
}

fn distributor(deps: &Deps<'_>, store: &Store, local: &LocalRoles) -> anyhow::Result<Arc<Distributor>> {
    let ring = deps.cluster.handle();
    let distributors = Distributors(Arc::new(move || ring.snapshot().usable(Role::Distributor)));
    let ingester: Arc<dyn IngesterAppendApi> = match &local.ingester {
        Some(ingester) if deps.cluster.is_alone() => Arc::clone(ingester) as _,
        _ => Arc::new(RoutedIngesters::new(
            &deps.settings.distributor,
            RouteDeps {
                members: deps.cluster.members(),
                clock: Arc::clone(deps.clock),
                distributors: distributors.clone(),
                registry: deps.registry.clone(),
            },
        )),
    };
    Ok(Distributor::new(
        deps.settings.distributor.clone(),
        DistributorDeps {
            clock: Arc::clone(deps.clock),
            limits: Arc::clone(&deps.limits),
            ingester,
            distributors,
            registry: deps.registry.clone(),
            source_maps: store.symboliser.clone().map(|symboliser| Arc::new(symboliser) as _),
        },
    ))
}

/// Converts a tenant's limit on request bodies from MiB to bytes. If `mib` is 0 (no limit), returns a fixed maximum that still fits into
/// memory.
fn body_bytes_max(mib: f64) -> usize {
    const UNBOUNDED: usize = 1 << 30;
    if mib <= 0.0 { UNBOUNDED } else { (mib * f64::from(1 << 20)) as usize }
}
