//! Builds the roles and connects them to each other. Roles always call each other through the traits of `api::roles`: in memory within a
//! process, and over gRPC in a cluster.

mod store;
mod removed_tenants;
mod ingester;
mod store_gateway;
mod querier;
mod findings_peers;
mod compactor;
mod distributor;
mod admin;

use std::sync::Arc;

use flamelake_admin::{AdminService, TenantDirectory};
use flamelake_api::roles::{
    Budget, ClusterMemberClient, IngesterAdminApi, IngesterApi, IngesterDiscoveryForDeletes, IngesterQueryApi,
    QueryIngesterLocator, StandaloneIngester, StoreGatewayApi,
};
use flamelake_auth::TokensFile;
use flamelake_cluster::{Cluster, ClusterRequestBroadcaster, member_list_grpc_service};
use flamelake_config::{LimitsSource, TenantLimits};
use flamelake_ingester::Ingester;
use flamelake_object_storage::Bucket;
use flamelake_ring::{ClusterRole, EtcdSpaceWatch};
use flamelake_rpc::RouterBuilder;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

use crate::config::ServerSettings;
use crate::contribution::Contribution;
use crate::limit_gauges;
use crate::process::Process;
use crate::single::Ownership;
use crate::target::Roles;

/// The roles of this process.
pub(crate) struct BuiltRoles {
    /// The HTTP routes and background tasks of all roles together.
    pub(crate) contribution: Contribution,
    pub(crate) ingester: Option<Arc<Ingester>>,
    /// This server's claim to be the only server that writes to the bucket. `None` in a cluster.
    pub(crate) ownership: Option<Arc<Ownership>>,
    pub(crate) limits: Arc<TenantLimits>,
    pub(crate) tokens: Option<Arc<TokensFile>>,
    pub(crate) directory: Arc<TenantDirectory>,
    pub(crate) admin: Arc<AdminService>,
}

/// Builds the roles of this process. When it returns, the write-ahead logs of earlier runs have been replayed, and the roles can serve
/// requests.
pub(crate) async fn build(process: &Process, cluster: &Arc<Cluster>, bucket: Bucket) -> anyhow::Result<BuiltRoles> {
    let Process { settings, roles, clock, registry, .. } = process;
    let limits = Arc::new(crate::tenant_keys::open_limits(settings)?);
    limit_gauges::register(&limits, registry);
    let tokens_file = Some(&settings.auth_tokens_file).filter(|file| !file.is_empty());
    let tokens = tokens_file.map(|file| TokensFile::open(file.as_ref()).map(Arc::new)).transpose()?;
    let peers = process.tls.peer_channels(settings);
    let broadcaster = ClusterRequestBroadcaster::new(cluster.ring_handle(), cluster.local_member_id().clone(), peers);
    let budget = crate::query_budget::create(process);
    let deps =
        Deps { budget, settings, roles, cluster, clock, registry, limits: Arc::clone(&limits) as _, broadcaster };
    let (store, fetching_symbols) = store::open(&deps, bucket, &limits).await?;
    // Build the ingester and the store-gateway first, because the other roles call them. A role that does not run in this process
    // contributes nothing.
    let (ingester, ingesting) = ingester::build(&deps, &store).await?;
    let (gateway, answering_for_blocks) = store_gateway::build(&deps, &store).await?;
    let local = LocalRoles { ingester: ingester.as_ref().map(|built| Arc::clone(&built.api)), gateway };
    let serving = Contribution::from_iter([
        membership(&deps),
        watch_etcd_space(&deps),
        ingesting,
        answering_for_blocks,
        querier::build(&deps, &store, &local)?,
        distributor::build(&deps, &store, &local)?,
        distributor::reports(&deps),
        distributor::uploads(&deps, &store),
        fetching_symbols,
    ]);
    let (ingester, ownership) = ingester.map(|built| (built.ingester, built.ownership)).unzip();
    let (admin, operating) =
        admin::build(&deps, &store, &local, ingester.clone(), tokens.clone(), serving.meters.clone()).await;
    let compacting = compactor::build(&deps, &store, &local, Arc::clone(&admin)).await;
    let forgetting = removed_tenants::watch(&deps, serving.caches.clone());
    let contribution = Contribution::from_iter([serving, operating, compacting, forgetting]);
    Ok(BuiltRoles {
        contribution,
        ingester,
        ownership: ownership.flatten(),
        limits,
        tokens,
        directory: store.directory,
        admin,
    })
}

/// The dependencies that the builders of all roles share.
struct Deps<'a> {
    settings: &'a ServerSettings,
    roles: &'a Roles,
    cluster: &'a Arc<Cluster>,
    clock: &'a SharedClock,
    registry: &'a Registry,
    limits: Arc<dyn LimitsSource>,
    broadcaster: Arc<ClusterRequestBroadcaster>,
    budget: Budget,
}

impl Deps<'_> {
    /// The maximum size of a message between the processes of a cluster.
    fn message_bytes_max(&self) -> usize {
        self.settings.peers.message_bytes_max.as_usize()
    }
}

/// The roles of this process that its other roles can call in memory.
struct LocalRoles {
    ingester: Option<Arc<dyn IngesterApi>>,
    gateway: Option<Arc<dyn StoreGatewayApi>>,
}

impl LocalRoles {
    /// Returns the ingesters to which queries are sent. Outside a cluster, that is only the ingester of this process.
    fn query_targets(&self, cluster: &Cluster) -> Arc<dyn QueryIngesterLocator> {
        match &self.ingester {
            Some(ingester) if cluster.is_single_server() => {
                let api: Arc<dyn IngesterQueryApi> = Arc::clone(ingester) as _;
                Arc::new(StandaloneIngester(ClusterMemberClient { name: cluster.local_member_id().to_string(), api }))
            }
            _ => cluster.members(),
        }
    }

    /// Returns the ingesters that a delete request asks to write their in-memory rows to blocks. Outside a cluster, that is only the
    /// ingester of this process.
    fn admin_targets(&self, cluster: &Cluster) -> Arc<dyn IngesterDiscoveryForDeletes> {
        match &self.ingester {
            Some(ingester) if cluster.is_single_server() => {
                let api: Arc<dyn IngesterAdminApi> = Arc::clone(ingester) as _;
                Arc::new(StandaloneIngester(ClusterMemberClient { name: cluster.local_member_id().to_string(), api }))
            }
            _ => cluster.members(),
        }
    }
}

/// Builds the routes at which this process reports its view of the ring to other processes and to operators.
fn membership(deps: &Deps<'_>) -> Contribution {
    let ring = deps.cluster.ring_handle();
    Contribution {
        operators: RouterBuilder::new().with_http_routes(flamelake_ring::ring_admin_routes(ring.clone())),
        members: RouterBuilder::new().with_grpc_service(member_list_grpc_service(
            ring,
            deps.cluster.health().clone(),
            Arc::clone(deps.clock),
        )),
        ..Contribution::default()
    }
}

/// Watches the space that etcd uses. Only compactors do that, because every cluster has them, and has only few.
fn watch_etcd_space(deps: &Deps<'_>) -> Contribution {
    let watch = EtcdSpaceWatch::new(Arc::clone(deps.clock), deps.registry);
    if !deps.settings.has_peers() || !deps.roles.has(ClusterRole::Compactor) {
        return Contribution::default();
    }
    Contribution::default().with_finite_task("space of etcd", watch.run(deps.settings.ring.clone()))
}

/// Resolves `log.url`. By default the log is stored beside the blocks, so that one folder or bucket holds all state.
pub(crate) fn log_url(settings: &ServerSettings) -> String {
    match (settings.journal.url.as_str(), settings.log_folder_beside_blocks()) {
        ("", Some(folder)) => format!("file://{}", folder.display()),
        ("", None) => "bucket".to_owned(),
        (url, _) => url.to_owned(),
    }
}
