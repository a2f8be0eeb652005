//! Builds the admin API and its web pages, which every process serves.

use std::sync::Arc;

use flamelake_admin::{AdminService, AdminServiceDeps};
use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_api::roles::meter::UsageMeter;
use flamelake_auth::TokensFile;
use flamelake_ingester::Ingester;
use flamelake_model::TenantId;
use flamelake_ring::ClusterRole;
use flamelake_rpc::RouterBuilder;

use super::store::Store;
use super::{Deps, LocalRoles};
use crate::contribution::Contribution;

pub(super) async fn build(
    deps: &Deps<'_>,
    store: &Store,
    local: &LocalRoles,
    ingester: Option<Arc<Ingester>>,
    token_file: Option<Arc<TokensFile>>,
    meters: Vec<Arc<UsageMeter>>,
) -> (Arc<AdminService>, Contribution) {
    let members = deps.cluster.members();
    let ring = deps.cluster.ring_handle();
    let has_peers = !deps.cluster.is_single_server();
    let owns = move |tenant: &TenantId| !has_peers || members.is_compactor_for(tenant);
    let own_ingester = ingester.clone();
    let admin = AdminService::new(AdminServiceDeps {
        directory: Arc::clone(&store.directory),
        token_file,
        catalog: Arc::clone(&store.catalog),
        ingesters: local.admin_targets(deps.cluster),
        members: Arc::clone(&deps.broadcaster) as _,
        meters,
        owns: deps.roles.has(ClusterRole::Compactor).then(|| Box::new(owns) as _),
        forget_head: Box::new(move |tenant| {
            ingester.as_ref().is_none_or(|ingester| ingester.forget_tenant_if_fully_flushed(tenant))
        }),
        list_unflushed_tenants: Box::new(move || {
            own_ingester.as_ref().map(|ingester| ingester.list_unflushed_tenants()).unwrap_or_default()
        }),
        writes_blocks: deps.roles.writes_blocks(),
        cleanup_interval: deps.settings.compactor.cleanup_interval,
        registry: deps.registry.clone(),
    });
    deps.broadcaster.register_topic_handler(ClusterBroadcastTopic::Admin, &admin);
    admin.load_tenants_and_tokens().await;
    let contribution = Contribution {
        public: RouterBuilder::new().with_http_routes(admin.tenant_routes(deps.settings.tenancy())),
        guarded: admin
            .admin_api_routes(Arc::new(move || flamelake_ring::build_ring_report(&ring)))
            .merge(flamelake_admin::query_list_routes(Arc::clone(&deps.broadcaster) as _))
            .merge(flamelake_web::admin_ui_routes()),
        members: RouterBuilder::new().with_grpc_service(Arc::clone(&deps.broadcaster).into_grpc_service()),
        ..Contribution::default()
    };
    (Arc::clone(&admin), contribution.with_task("admin API", |stop| admin.run_background_tasks(stop)))
}
