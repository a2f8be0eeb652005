//! Builds the admin API and its web pages, which every process serves.

use std::sync::Arc;

use flamelake_admin::{Admin, AdminDeps};
use flamelake_api::roles::inquiry::Topic;
use flamelake_api::roles::meter::Meter;
use flamelake_auth::Tokens;
use flamelake_ingester::Ingester;
use flamelake_model::TenantId;
use flamelake_ring::Role;
use flamelake_rpc::App;

use super::store::Store;
use super::{Deps, LocalRoles};
use crate::contribution::Contribution;

pub(super) async fn build(
    deps: &Deps<'_>,
    store: &Store,
    local: &LocalRoles,
    ingester: Option<Arc<Ingester>>,
    token_file: Option<Arc<Tokens>>,
    meters: Vec<Arc<Meter>>,
) -> (Arc<Admin>, Contribution) {
    let members = deps.cluster.members();
    let ring = deps.cluster.handle();
    let has_peers = !deps.cluster.is_alone();
    let owns = move |tenant: &TenantId| !has_peers || members.merges_blocks_of(tenant);
    let admin = Admin::new(AdminDeps {
        directory: Arc::clone(&store.directory),
        token_file,
        catalog: Arc::clone(&store.catalog),
        ingesters: local.admin_targets(deps.cluster),
        members: Arc::clone(&deps.inquiries) as _,
        meters,
        owns: deps.roles.has(Role::Compactor).then(|| Box::new(owns) as _),
        forget_head: Box::new(move |tenant| ingester.as_ref().is_none_or(|ingester| ingester.forget_tenant(tenant))),
        cleanup_interval: deps.settings.compactor.cleanup_interval,
        registry: deps.registry.clone(),
    });
    deps.inquiries.register(Topic::Admin, &admin);
    admin.start().await;
    let contribution = Contribution {
        public: App::new().plain(admin.tenant_routes(deps.settings.tenancy())),
        guarded: admin
            .operator_routes(Arc::new(move || flamelake_ring::report(&ring)))
            .merge(flamelake_web::admin_routes()),
        members: App::new().grpc(Arc::clone(&deps.inquiries).service()),
        ..Contribution::default()
    };
    (Arc::clone(&admin), contribution.with_task("admin API", |stop| admin.run(stop)))
}
