//! Builds the compactor, which merges blocks and deletes data that has expired or was selected for deletion.

use std::sync::Arc;

use flamelake_admin::{AdminService, TenantDirectory};
use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_cluster::LocalRingView;
use flamelake_compactor::{
    Compactor, CompactorDeps, CompactorIndexAndCount, TenantOwnership, compactor_status_grpc_service,
    compactor_status_routes, delete_api_routes,
};
use flamelake_distributor::PushStatisticsEraser;
use flamelake_findings::FindingStore;
use flamelake_model::TenantId;
use flamelake_ring::ClusterRole;
use flamelake_rpc::RouterBuilder;

use super::store::Store;
use super::{Deps, LocalRoles};
use crate::backup_gauges;
use crate::contribution::Contribution;

pub(super) async fn build(
    deps: &Deps<'_>,
    store: &Store,
    local: &LocalRoles,
    admin: Arc<AdminService>,
) -> Contribution {
    if !deps.roles.has(ClusterRole::Compactor) {
        return Contribution::default();
    }
    let members = (!deps.cluster.is_single_server()).then(|| deps.cluster.members());
    let ownership = Arc::new(OwnedTenants { members, directory: Arc::clone(&store.directory) });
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
    let compactor = if deps.settings.has_peers() { compactor } else { compactor.with_retention_by_size().await };
    let push_statistics = PushStatisticsEraser(Arc::clone(&deps.broadcaster) as _);
    let findings = FindingStore::new(store.bucket.clone(), Arc::clone(deps.clock));
    let compactor = compactor.with_removal_listener(Arc::new(findings)).with_removal_listener(admin);
    let compactor = Arc::new(compactor.with_removal_listener(Arc::new(push_statistics)));
    deps.broadcaster.register_topic_handler(ClusterBroadcastTopic::StoredBytes, &compactor);
    let contribution = Contribution {
        operators: RouterBuilder::new().with_http_routes(compactor_status_routes(Arc::clone(&compactor))),
        guarded: delete_api_routes(Arc::clone(&compactor), deps.settings.tenancy()),
        members: RouterBuilder::new().with_grpc_service(compactor_status_grpc_service(Arc::clone(&compactor))),
        ..Contribution::default()
    };
    let backups =
        backup_gauges::export(&deps.settings.compactor, store.bucket.clone(), Arc::clone(deps.clock), deps.registry);
    contribution
        .with_task("compactor", |stop| async move { compactor.run(stop).await })
        .with_finite_task("backup gauges", backups)
}

/// Decides which tenants this compactor works on. In a cluster, the ring assigns each tenant to one compactor.
#[derive(Debug)]
struct OwnedTenants {
    members: Option<Arc<LocalRingView>>,
    directory: Arc<TenantDirectory>,
}

impl TenantOwnership for OwnedTenants {
    fn owns(&self, tenant: &TenantId) -> bool {
        self.members.as_ref().is_none_or(|ring| ring.is_compactor_for(tenant)) && !self.is_barred(tenant)
    }

    fn is_barred(&self, tenant: &TenantId) -> bool {
        !self.directory.may_compact(tenant)
    }

    fn position(&self) -> Option<CompactorIndexAndCount> {
        self.members
            .as_ref()?
            .own_position_among_compactors()
            .filter(|position| position.count > 1)
            .map(|position| CompactorIndexAndCount { index: position.index, count: position.count })
    }

    fn is_ready(&self) -> bool {
        self.members.as_ref().is_none_or(|ring| ring.can_be_assigned_work(ClusterRole::Compactor))
    }
}
