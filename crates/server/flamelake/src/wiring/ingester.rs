//! Builds the ingester, which makes profiles durable and answers queries for recent ones.

use std::sync::Arc;

use flamelake_api::roles::IngesterApi;
use flamelake_ingester::{Ingester, IngesterDeps, ingester_grpc_service};
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_ring::ClusterRole;
use flamelake_rpc::RouterBuilder;

use super::store::Store;
use super::{Deps, log_url};
use crate::contribution::Contribution;
use crate::leftovers;
use crate::single::{Ownership, Takeover};

/// The ingester of this process.
pub(super) struct LocalIngester {
    pub(super) ingester: Arc<Ingester>,
    /// The interface through which the other roles of this process call the ingester.
    pub(super) api: Arc<dyn IngesterApi>,
    /// This server's claim to be the only server that writes to the bucket. `None` in a cluster.
    pub(super) ownership: Option<Arc<Ownership>>,
}

/// Builds and starts the ingester. Returns after the write-ahead logs of earlier runs have been replayed.
pub(super) async fn build(deps: &Deps<'_>, store: &Store) -> anyhow::Result<(Option<LocalIngester>, Contribution)> {
    if !deps.roles.has(ClusterRole::Ingester) {
        return Ok((None, Contribution::default()));
    }
    let (ingester, ownership) = start(deps, store).await?;
    let ingester = Arc::new(ingester);
    let api: Arc<dyn IngesterApi> = Arc::clone(&ingester) as _;
    let api = deps.cluster.gate_pushes_on_membership(
        ownership.as_ref().map_or(Arc::clone(&api), |ownership| ownership.guard(api, ingester.is_log_on_local_disk())),
    );
    let service = ingester_grpc_service(Arc::clone(&api), deps.message_bytes_max());
    let contribution =
        Contribution { members: RouterBuilder::new().with_grpc_service(service), ..Contribution::default() };
    let running = Arc::clone(&ingester);
    let cluster = Arc::clone(deps.cluster);
    Ok((
        Some(LocalIngester { ingester, api, ownership }),
        contribution.on_start(move |lifecycle| lifecycle.supervise_ingester(&running, &cluster)),
    ))
}

async fn start(deps: &Deps<'_>, store: &Store) -> anyhow::Result<(Ingester, Option<Arc<Ownership>>)> {
    let settings = deps.settings;
    let journal = JournalConfig { url: log_url(settings), ..settings.journal.clone() };
    // After this step, no other process can write to this ingester's write-ahead log. A single server also keeps other processes out of its
    // storage folder.
    let takeover = match deps.cluster.is_single_server() {
        true => Some(Takeover::begin(settings, &journal, &store.bucket, deps.clock, deps.registry).await?),
        false => None,
    };
    let (logs, registrar) = match &takeover {
        Some(takeover) => (Arc::clone(&takeover.logs), Arc::clone(&takeover.ownership) as _),
        None => (
            open_log_store(&journal, &store.bucket, Arc::clone(deps.clock), deps.registry)?,
            deps.cluster.ring_registrar(),
        ),
    };
    leftovers::remove(settings, deps.clock).await;
    let ingester_deps = IngesterDeps {
        bucket: store.bucket.clone(),
        logs,
        catalog: Arc::clone(&store.catalog),
        registrar,
        symboliser: store.symboliser.clone(),
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
        budget: deps.budget.clone(),
    };
    let name = deps.cluster.local_member_id().as_str();
    let ingester = Ingester::start(name, settings.ingester.clone(), journal, ingester_deps).await?;
    let Some(takeover) = takeover else { return Ok((ingester, None)) };
    let ownership = Arc::clone(&takeover.ownership);
    takeover.complete(&ingester, name).await?;
    Ok((ingester, Some(ownership)))
}
