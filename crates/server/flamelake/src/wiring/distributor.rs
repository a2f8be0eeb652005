//! Builds the distributor, which accepts profiles, and the service for uploads of debug information.

use std::sync::Arc;

use flamelake_api::roles::IngesterAppendApi;
use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_debuginfo::DebugInfoUploads;
use flamelake_distributor::{Distributor, DistributorCountFn, DistributorDeps, IngesterRouter, IngesterRouterDeps};
use flamelake_ring::ClusterRole;
use flamelake_rpc::{RouterBuilder, RpcRouter};

use super::store::Store;
use super::{Deps, LocalRoles};
use crate::contribution::Contribution;

pub(super) fn build(deps: &Deps<'_>, store: &Store, local: &LocalRoles) -> anyhow::Result<Contribution> {
    if !deps.roles.has(ClusterRole::Distributor) {
        return Ok(Contribution::default());
    }
    let distributor = distributor(deps, store, local)?;
    let body_bytes_max = body_bytes_max(deps.settings.limits.ingestion_body_limit_mb);
    let methods =
        flamelake_distributor::register_push_methods(RpcRouter::new(), Arc::clone(&distributor), body_bytes_max);
    let meters = vec![Arc::clone(distributor.usage_meter())];
    deps.broadcaster.register_topic_handler(ClusterBroadcastTopic::Pushes, &distributor);
    let refused_pushes = Some(Arc::clone(&distributor) as _);
    let routes = flamelake_distributor::ingest_routes(distributor, deps.settings.tenancy());
    Ok(Contribution {
        public: RouterBuilder::new().with_rpc_methods(methods).with_http_routes(routes),
        meters,
        refused_pushes,
        ..Contribution::default()
    })
}

/// Builds the routes of three reports that cover all distributors: refused pushes, ingestion costs, and label cardinality.
pub(super) fn reports(deps: &Deps<'_>) -> Contribution {
    let refusals = flamelake_distributor::routes_for_push_statistics(
        Arc::clone(&deps.broadcaster) as _,
        deps.settings.tenancy(),
        Arc::clone(deps.clock),
    );
    Contribution {
        public: RouterBuilder::new().with_http_routes(refusals.clone()),
        refusals,
        ..Contribution::default()
    }
}

/// Builds the service for uploads of debug information, which go directly to the bucket and bypass the ingesters.
pub(super) fn uploads(deps: &Deps<'_>, store: &Store) -> Contribution {
    let config = &deps.settings.symbolizer;
    if !config.enabled || !deps.roles.has(ClusterRole::Distributor) {
        return Contribution::default();
    }
    let clock = Arc::clone(deps.clock);
    let symboliser = store.symboliser.clone();
    let uploads =
        DebugInfoUploads::new(config.clone(), store.bucket.clone(), store.upload_quota(deps), clock, symboliser);
    let public = RouterBuilder::new()
        .with_rpc_methods(uploads.rpc_routes())
        .with_http_routes(uploads.http_routes(deps.settings.tenancy()));
    Contribution { public, ..Contribution::default() }
}

fn distributor(deps: &Deps<'_>, store: &Store, local: &LocalRoles) -> anyhow::Result<Arc<Distributor>> {
    let ring = deps.cluster.ring_handle();
    let distributors =
        DistributorCountFn(Arc::new(move || ring.snapshot().count_members_accepting_work(ClusterRole::Distributor)));
    let ingester: Arc<dyn IngesterAppendApi> = match &local.ingester {
        Some(ingester) if deps.cluster.is_single_server() => Arc::clone(ingester) as _,
        _ => Arc::new(IngesterRouter::new(
            &deps.settings.distributor,
            IngesterRouterDeps {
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
            budget: deps.budget.clone(),
        },
    ))
}

/// Converts the default limit on request bodies from MiB to bytes. If `mib` is 0 (no limit), returns a fixed maximum that still fits into
/// memory.
fn body_bytes_max(mib: f64) -> usize {
    const UNBOUNDED: usize = 1 << 30;
    if mib <= 0.0 { UNBOUNDED } else { (mib * f64::from(1 << 20)) as usize }
}
