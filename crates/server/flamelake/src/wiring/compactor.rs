//! Builds the compactor, which merges blocks and deletes data that has expired or was selected for deletion.

use std::sync::Arc;

use flamelake_cluster::RingMembers;
use flamelake_compactor::{
    Compactor, CompactorDeps, Ownership, OwnsAll, Seat, compactor_service, delete_routes, status_routes,
};
use flamelake_findings::FindingStore;
use flamelake_model::TenantId;
use flamelake_ring::Role;
use flamelake_rpc::App;

use super::store::LazyStore;
use super::{Deps, LocalRoles};
use crate::contribution::Contribution;

pub(super) async fn build(deps: &Deps<'_>, store: &LazyStore, local: &LocalRoles) -> anyhow::Result<Contribution> {
    if !deps.roles.has(Role::Compactor) {
        return Ok(Contribution::default());
    }
    let store = store.open(deps).await?;
    let ownership: Arc<dyn Ownership> =
        if deps.cluster.is_alone() { Arc::new(OwnsAll) } else { Arc::new(OwnedByRing(deps.cluster.members())) };
    let compactor = Compactor::new(
        deps.settings.compactor.clone(),
        CompactorDeps {
            bucket: store.bucket.clone(),
            catalog: Arc::clone(&store.catalog),
            ownership,
            ingesters: local.admin_targets(deps.cluster),
            limits: Arc::clone(&deps.limits),
            clock: Arc::clone(deps.clock),
            registry: deps.registry.clone(),
        },
    );
    let findings = FindingStore::new(store.bucket.clone(), Arc::clone(deps.clock));
    let compactor = Arc::new(compactor.erasing(Arc::new(findings)));
    let contribution = Contribution {
        operators: App::new().plain(status_routes(Arc::clone(&compactor))),
        deletes: delete_routes(Arc::clone(&compactor), deps.settings.tenancy()),
        members: App::new().grpc(compactor_service(Arc::clone(&compactor))),
        ..Contribution::default()
    };
    Ok(contribution.task("compactor", |stop| async move { compactor.run(stop).await }))
}

/// The ring assigns the blocks of each tenant to one compactor.
#[derive(Debug)]
struct OwnedByRing(Arc<RingMembers>);

impl Ownership for OwnedByRing {
    fn owns(&self, tenant: &TenantId) -> bool {
        self.0.merges_blocks_of(tenant)
    }

    fn seat(&self) -> Option<Seat> {
        self.0.compactor_seat().filter(|(_, count)| *count > 1).map(|(index, count)| Seat { index, count })
    }

    fn is_ready(&self) -> bool {
        self.0.is_usable()
    }
}
