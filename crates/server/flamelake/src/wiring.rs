//! The one place that builds roles and hands them to each other. Roles of one process meet in memory, those of a cluster over gRPC, always
//! through the traits of `api::roles`.

mod store;
mod ingester;
mod store_gateway;
mod querier;
mod compactor;
mod distributor;

use std::sync::Arc;

use flamelake_api::roles::{Alone, IngesterApi, Ingesters, Member, StoreGatewayApi};
use flamelake_cluster::{Cluster, member_service};
use flamelake_config::{LimitsSource, TenantLimits};
use flamelake_ingester::Ingester;
use flamelake_rpc::App;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

use crate::config::ServerSettings;
use crate::contribution::Contribution;
use crate::limit_gauges;
use crate::process::Process;
use crate::single::Tenure;
use crate::target::Roles;
use store::LazyStore;

/// The roles of this process.
pub(crate) struct System {
    /// Of all of them.
    pub(crate) contribution: Contribution,
    pub(crate) ingester: Option<Arc<Ingester>>,
    /// Of a single server.
    pub(crate) tenure: Option<Arc<Tenure>>,
    pub(crate) limits: Arc<TenantLimits>,
}

/// Builds the roles of this process; when it returns, older logs are replayed and the roles can answer.
pub(crate) async fn build(process: &Process, cluster: &Arc<Cluster>) -> anyhow::Result<System> {
    let Process { settings, roles, clock, registry, .. } = process;
    let limits_file = Some(&settings.runtime_config_file).filter(|file| !file.is_empty()).map(Into::into);
    let limits = Arc::new(TenantLimits::open(settings.limits.clone(), limits_file)?);
    limit_gauges::register(&limits, registry)?;
    let deps = Deps { settings, roles, cluster, clock, registry, limits: Arc::clone(&limits) as _ };
    let store = LazyStore::default();
    // These two first: the other roles call them. A role that does not run here contributes nothing.
    let (ingester, ingesting) = ingester::build(&deps, &store).await?;
    let (gateway, answering_for_blocks) = store_gateway::build(&deps, &store).await?;
    let near = Near { ingester: ingester.as_ref().map(|built| Arc::clone(&built.api)), gateway };
    let contribution = Contribution::from_iter([
        membership(&deps),
        ingesting,
        answering_for_blocks,
        querier::build(&deps, &store, &near).await?,
        compactor::build(&deps, &store, &near).await?,
        distributor::build(&deps, &near)?,
        distributor::uploads(&deps, &store).await?,
        store.into_contribution(),
    ]);
    let (ingester, tenure) = ingester.map(|built| (built.ingester, built.tenure)).unzip();
    Ok(System { contribution, ingester, tenure: tenure.flatten(), limits })
}

/// What all builders take.
struct Deps<'a> {
    settings: &'a ServerSettings,
    roles: &'a Roles,
    cluster: &'a Arc<Cluster>,
    clock: &'a SharedClock,
    registry: &'a Registry,
    limits: Arc<dyn LimitsSource>,
}

impl Deps<'_> {
    /// Of a message between members.
    fn message_bytes_max(&self) -> usize {
        self.settings.peers.message_bytes_max.as_usize()
    }
}

/// Roles of this process that its other roles call in memory.
struct Near {
    ingester: Option<Arc<dyn IngesterApi>>,
    gateway: Option<Arc<dyn StoreGatewayApi>>,
}

impl Near {
    /// Whom queries and deletes ask. Without a ring that is the ingester of this process.
    fn ingesters(&self, cluster: &Cluster) -> Arc<dyn Ingesters> {
        match &self.ingester {
            Some(ingester) if cluster.is_alone() => {
                Arc::new(Alone(Member { name: cluster.own_id().to_string(), api: Arc::clone(ingester) }))
            }
            _ => cluster.members(),
        }
    }
}

/// What every member tells of the ring, to the others and to operators.
fn membership(deps: &Deps<'_>) -> Contribution {
    let ring = deps.cluster.handle();
    Contribution {
        operators: App::new().plain(flamelake_ring::routes(ring.clone())),
        members: App::new().grpc(member_service(ring, Arc::clone(deps.clock))),
        ..Contribution::default()
    }
}

/// One folder is the whole state: without `log.url` the log lies beside the blocks.
pub(crate) fn log_url(settings: &ServerSettings) -> String {
    match (settings.journal.url.as_str(), settings.log_folder_beside_blocks()) {
        ("", Some(folder)) => format!("file://{}", folder.display()),
        ("", None) => "bucket".to_owned(),
        (url, _) => url.to_owned(),
    }
}
