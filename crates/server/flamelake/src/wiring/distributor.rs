//! Builds the distributor, which accepts profiles, and the service for uploads of debug information.

use std::sync::Arc;

use flamelake_api::roles::IngesterAppendApi;
use flamelake_debuginfo::Uploads;
use flamelake_distributor::{Distributor, DistributorDeps, Distributors, RouteDeps, RoutedIngesters};
use flamelake_ring::Role;
use flamelake_rpc::{App, RpcRouter};

use super::store::LazyStore;
use super::{Deps, LocalRoles};
use crate::contribution::Contribution;

pub(super) fn build(deps: &Deps<'_>, local: &LocalRoles) -> anyhow::Result<Contribution> {
    if !deps.roles.has(Role::Distributor) {
        return Ok(Contribution::default());
    }
    let distributor = distributor(deps, local)?;
    let body_bytes_max = body_bytes_max(deps.settings.limits.ingestion_body_limit_mb);
    let methods = flamelake_distributor::register(RpcRouter::new(), Arc::clone(&distributor), body_bytes_max);
    let refusals = flamelake_distributor::discarded_route(Arc::clone(&distributor), deps.settings.tenancy());
    let routes = flamelake_distributor::routes(distributor, deps.settings.tenancy());
    Ok(Contribution { public: App::new().rpc(methods).plain(routes), refusals, ..Contribution::default() })
}

/// Builds the service for uploads of debug information, which go directly to the bucket and bypass the ingesters.
pub(super) async fn uploads(deps: &Deps<'_>, store: &LazyStore) -> anyhow::Result<Contribution> {
    let config = &deps.settings.symbolizer;
    if !config.enabled || !deps.roles.has(Role::Distributor) {
        return Ok(Contribution::default());
    }
    let store = store.open(deps).await?;
    let (clock, symboliser) = (Arc::clone(deps.clock), store.symboliser.clone());
    let uploads = Uploads::new(config.clone(), store.bucket.clone(), clock, symboliser);
    let public = App::new().rpc(uploads.rpc()).plain(uploads.http(deps.settings.tenancy()));
    Ok(Contribution { public, ..Contribution::default() })
}

fn distributor(deps: &Deps<'_>, local: &LocalRoles) -> anyhow::Result<Arc<Distributor>> {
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
        },
    ))
}

/// Converts MiB to bytes. 0 means that the tenant has no limit, and gives a fixed maximum that still fits into memory.
fn body_bytes_max(mib: f64) -> usize {
    const UNBOUNDED: usize = 1 << 30;
    if mib <= 0.0 { UNBOUNDED } else { (mib * f64::from(1 << 20)) as usize }
}
