//! Wires up and runs each kind of process. Startup and shutdown use `flamelake_cluster::ProcessLifecycle`, as in the server, but with short
//! intervals.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{Budget, IngesterApi};
use flamelake_catalog::{CATALOG_FORMAT_MAX, CatalogConfig, CatalogStore};
use flamelake_cluster::{Cluster, ClusterConfig, ClusterDeps, ProcessLifecycle};
use flamelake_compactor::{Compactor, CompactorConfig, CompactorDeps};
use flamelake_config::{ByteSize, Limits, LimitsSource};
use flamelake_distributor::{DistributorConfig, DistributorCountFn, IngesterRouter, IngesterRouterDeps};
use flamelake_ingester::{Ingester, IngesterConfig, IngesterDeps};
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_pyroscope_api::PyroscopeApi;
use flamelake_querier::{Querier, QuerierConfig, QuerierDeps};
use flamelake_query_frontend::{QueryFrontend, QueryFrontendDeps};
use flamelake_ring::{ClusterRole, MemberId, MemberIdentity, Ring, RingConfig, RingDeps};
use flamelake_rpc::TenancyMode;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::format_error_chain;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_store_gateway::{StoreGateway, StoreGatewayConfig, StoreGatewayDeps};
use prometheus::Registry;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use ulid::Ulid;

use crate::endpoints::{Endpoints, FrontEnd, PeerApis, ShutdownMode};
use crate::layout::{CompactorOwnership, Layout, common_format};
use crate::mistake::ORPHAN_GRACE;
use crate::remote::SimRemote;
use crate::sickness::is_run_of_sickness;
use crate::world::etcd::SimEtcd;
use crate::world::store::SimStore;
use crate::world::{ProcessId, World};

/// How long the end marker of a write-ahead log is kept (`log.tombstone-keep`). It is short enough to elapse within a run, but more than
/// four times the usual error of a simulated clock.
pub(crate) const TOMBSTONE_KEEP: Duration = Duration::from_secs(120);
/// How long the files of a block are kept after its removal from the catalog. It is short enough to elapse within a run, but more than four
/// times the usual error of a simulated clock.
pub(crate) const DELETE_DELAY: Duration = Duration::from_secs(80);
const LEASE_TTL: Duration = Duration::from_secs(4);
const COMMIT_WITHIN: Duration = Duration::from_secs(120);

/// The identity and the dependencies with which a process starts.
#[derive(Clone)]
pub(crate) struct ProcessContext {
    pub(crate) world: Arc<World>,
    pub(crate) process: ProcessId,
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) clock: SharedClock,
    pub(crate) endpoints: Endpoints,
}

type Outcome = Result<&'static str, String>;

/// The distributor spreads a tenant over more ingesters as its push rate rises. A third of the runs set a very low rate per ingester, so
/// that the number of ingesters per tenant grows and shrinks during the run.
fn distributor_config(world: &World) -> DistributorConfig {
    let default = DistributorConfig::default();
    let tenant_rate_per_shard =
        if world.seed().is_multiple_of(3) { ByteSize(16) } else { default.tenant_rate_per_shard };
    DistributorConfig { tenant_rate_per_shard, ..default }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

struct Storage {
    bucket: Bucket,
    catalog: Arc<CatalogStore>,
    registry: Registry,
}

impl ProcessContext {
    /// Creates the process's bucket and catalog store. `members` returns the newest catalog format that all members can read.
    fn storage(&self, members: impl Fn() -> Option<u32> + Send + Sync + 'static) -> Storage {
        let registry = Registry::new();
        let world = Arc::clone(&self.world);
        let name = self.name.clone();
        let extra_latency = Layout(world.seed()).extra_latency(&name);
        let store = Arc::new(SimStore { world, process: self.process, name, extra_latency });
        let retry = RetryPolicy {
            attempts_max: 3,
            backoff: Duration::from_millis(40),
            backoff_max: Duration::from_millis(500),
            // With a short timeout, a slow store would be the same as one that hangs.
            attempt_timeout: Duration::from_millis(if is_run_of_sickness(self.world.seed()) { 30_000 } else { 900 }),
            ..RetryPolicy::default()
        };
        let bucket = Bucket::from_store(store, retry, BucketDependencies::new(Arc::clone(&self.clock), &registry));
        let config = CatalogConfig {
            delete_delay: DELETE_DELAY,
            orphan_grace: ORPHAN_GRACE,
            checkpoint_every: 4,
            upgrade_delay: Duration::from_secs(10),
            ..CatalogConfig::default()
        };
        let catalog = CatalogStore::new(bucket.clone(), Arc::clone(&self.clock), config, &registry);
        let catalog = Arc::new(catalog.with_automatic_format_upgrades(common_format(&self.world, members), drop));
        Storage { bucket, catalog, registry }
    }

    async fn cluster(&self, roles: &[ClusterRole]) -> Result<Arc<Cluster>, String> {
        let config = RingConfig {
            tokens: 4,
            lease_ttl: LEASE_TTL,
            forget_after: Duration::from_secs(3),
            drop_grace: Duration::from_secs(15),
            ..RingConfig::default()
        };
        let etcd = SimEtcd {
            world: Arc::clone(&self.world),
            process: self.process,
            name: self.name.clone(),
            clock: Arc::clone(&self.clock),
        };
        let deps = RingDeps { clock: Arc::clone(&self.clock), registry: Registry::new() };
        let ring = Ring::open_with_member_store(Arc::new(etcd), config, deps).await.map_err(text)?;
        let now_ms = u64::try_from(self.clock.unix_nanos() / 1_000_000).unwrap_or(0);
        let instance = MemberIdentity {
            id: MemberId::parse(&self.name)?,
            incarnation: Ulid::from_parts(now_ms, self.clock.random()),
            roles: roles.to_vec(),
            address: self.address.clone(),
            zone: String::new(),
            log_url: roles.contains(&ClusterRole::Ingester).then(|| "bucket".to_owned()),
            opens_marks: roles.contains(&ClusterRole::Ingester),
            storage_format: Some(CATALOG_FORMAT_MAX),
            reads_format: Some(CATALOG_FORMAT_MAX),
        };
        let remote = SimRemote {
            world: Arc::clone(&self.world),
            process: self.process,
            name: self.name.clone(),
            clock: Arc::clone(&self.clock),
        };
        let config =
            ClusterConfig { is_alone: false, leaves_at_stop: true, commit_within: COMMIT_WITHIN, lease_ttl: LEASE_TTL };
        let deps = ClusterDeps { ring, remote: Arc::new(remote), clock: Arc::clone(&self.clock) };
        Ok(Arc::new(Cluster::new(config, instance, deps)))
    }

    fn serve(&self, cluster: &Cluster, ingester: Option<Arc<dyn IngesterApi>>) {
        let ring = Some((cluster.ring_handle(), Arc::clone(&self.clock)));
        self.endpoints.set_service(PeerApis { ingester, ring, health: Some(cluster.health().clone()) });
    }

    /// Runs an ingester until it is stopped, or until another process takes over its name.
    pub(crate) async fn ingester(self, stop: oneshot::Receiver<ShutdownMode>) -> Outcome {
        let mut lifecycle = ProcessLifecycle::new(Arc::clone(&self.clock));
        let cluster = self.cluster(&[ClusterRole::Ingester]).await?;
        lifecycle.supervise_membership(&cluster);
        let members = Arc::downgrade(&cluster.members());
        let Storage { bucket, catalog, registry } =
            self.storage(move || members.upgrade()?.highest_mutually_readable_format());
        watch_bucket(&mut lifecycle, &cluster, &bucket);
        let journal =
            JournalConfig { url: "bucket".to_owned(), tombstone_keep: TOMBSTONE_KEEP, ..JournalConfig::default() };
        let logs = open_log_store(&journal, &bucket, Arc::clone(&self.clock), &registry).map_err(text)?;
        let config = IngesterConfig {
            head_bytes_max: ByteSize(64 << 20),
            flush_interval: Duration::from_secs(15),
            small_flush_interval: Duration::from_secs(30),
            // With the short time, ingesters often refuse outdated plans. With the long one, they answer for their blocks.
            retain_after_commit: Duration::from_secs(if self.world.seed() % 5 == 4 { 4 } else { 90 }),
            // With few ids, an ingester does not recognise many of the retries that it gets.
            dedup_ids_max: if self.world.seed().is_multiple_of(3) {
                2
            } else {
                IngesterConfig::default().dedup_ids_max
            },
            ..IngesterConfig::default()
        };
        let deps = IngesterDeps {
            symboliser: None,
            bucket,
            logs: self.world.plant.logs(logs),
            catalog,
            registrar: cluster.ring_registrar(),
            clock: Arc::clone(&self.clock),
            registry,
            budget: Budget::without_memory_limit(),
        };
        let ingester = Ingester::start(&self.name, config, journal, deps).await;
        let ingester = Arc::new(ingester.map_err(|error| format_error_chain(&error))?);
        self.serve(&cluster, Some(cluster.gate_pushes_on_membership(Arc::clone(&ingester) as _)));
        lifecycle.supervise_ingester(&ingester, &cluster);
        self.run_member(lifecycle, &cluster, Some(&ingester), stop).await
    }

    /// Runs a front-end process, which combines a distributor, a querier and a store-gateway.
    pub(crate) async fn front(self, stop: oneshot::Receiver<ShutdownMode>) -> Outcome {
        let mut lifecycle = ProcessLifecycle::new(Arc::clone(&self.clock));
        let cluster = self.cluster(&[ClusterRole::Distributor, ClusterRole::Querier]).await?;
        lifecycle.supervise_membership(&cluster);
        let Storage { bucket, catalog, registry } = self.storage(|| None);
        watch_bucket(&mut lifecycle, &cluster, &bucket);
        let routes = IngesterRouterDeps {
            members: cluster.members(),
            clock: Arc::clone(&self.clock),
            distributors: DistributorCountFn::single(),
            registry: registry.clone(),
        };
        let write = IngesterRouter::new(&distributor_config(&self.world), routes);
        let deps = StoreGatewayDeps {
            symboliser: None,
            memory: MemoryPressure::disabled(),
            bucket,
            clock: Arc::clone(&self.clock),
            registry: registry.clone(),
            budget: Budget::without_memory_limit(),
        };
        let gateway = StoreGateway::new(StoreGatewayConfig::default(), deps);
        let deps = QuerierDeps {
            ingesters: cluster.members(),
            gateways: Arc::new(gateway),
            catalog,
            limits: Arc::new(WorldLimits(Arc::clone(&self.world))),
            clock: Arc::clone(&self.clock),
            registry: registry.clone(),
        };
        let config = QuerierConfig { timeout: Duration::from_secs(30), ..QuerierConfig::default() };
        let frontend = QueryFrontend::new(QueryFrontendDeps {
            limits: Arc::clone(&deps.limits),
            executor: Arc::new(Querier::new(config, deps)),
            clock: Arc::clone(&self.clock),
            registry,
            budget: Budget::without_memory_limit(),
        });
        let read = PyroscopeApi::new(frontend).http_routes(TenancyMode::Multi);
        self.serve(&cluster, None);
        self.endpoints.set_front(FrontEnd {
            write: Arc::new(write),
            admin: cluster.members(),
            read,
            cluster: Arc::clone(&cluster),
        });
        self.run_member(lifecycle, &cluster, None, stop).await
    }

    /// Runs a compactor, which merges blocks and deletes unused files from the bucket.
    pub(crate) async fn compactor(self, stop: oneshot::Receiver<ShutdownMode>) -> Outcome {
        // The simulation assigns tenants to compactors in advance, so this compactor does not register in the ring (the list of cluster
        // members). It only reads the ring, to find the ingesters and the storage format of each member.
        let cluster = self.cluster(&[ClusterRole::Compactor]).await?;
        let ring = cluster.ring_handle();
        let layout = Layout(self.world.seed());
        let Storage { bucket, catalog, registry } =
            self.storage(move || Some(ring.snapshot().common_storage_format_version()));
        let config = CompactorConfig {
            cleanup_interval: Duration::from_secs(20),
            compaction_interval: Duration::from_secs(15),
            blocks_per_merge_max: 4,
            retention_grace: self.world.plant.retention_grace(),
            ..CompactorConfig::default()
        };
        let planted = self.world.plant.sweep(bucket.clone(), Arc::clone(&catalog), Arc::clone(&self.clock));
        let ownership = Arc::new(CompactorOwnership::new(layout, &self.name));
        let clock = Arc::clone(&self.clock);
        let deps = CompactorDeps {
            bucket,
            catalog,
            ownership,
            ingesters: cluster.members(),
            limits: Arc::new(WorldLimits(Arc::clone(&self.world))),
            clock,
            registry,
        };
        let compactor = Arc::new(Compactor::new(layout.compactor_config(config), deps));
        self.endpoints.set_compactor(Arc::clone(&compactor));
        let token = CancellationToken::new();
        tokio::select! {
            biased;
            _ = stop => {}
            () = planted => {}
            () = compactor.run(token) => {}
        }
        Ok("stopped on request")
    }

    /// Runs as a registered member of the cluster until the process is asked to stop, or until another process registers with the same id.
    async fn run_member(
        &self,
        lifecycle: ProcessLifecycle,
        cluster: &Cluster,
        ingester: Option<&Arc<Ingester>>,
        stop: oneshot::Receiver<ShutdownMode>,
    ) -> Outcome {
        let mut why = "stopped on request";
        let serve = async {
            self.world.trace(&self.name, || "is active".to_owned());
            tokio::select! {
                biased;
                ending = stop => cluster.set_should_leave_ring_at_shutdown(ending == Ok(ShutdownMode::Leave)),
                () = cluster.wait_for_id_takeover() => why = "another process took over its id",
            }
        };
        lifecycle.run(cluster, ingester, serve).await.map_err(|error| format_error_chain(&error))?;
        Ok(why)
    }
}

fn watch_bucket(lifecycle: &mut ProcessLifecycle, cluster: &Cluster, bucket: &Bucket) {
    cluster.health().add_checks(bucket.health_checks());
    let bucket = bucket.clone();
    lifecycle.spawn_background_task("health of the bucket", |stop| async move {
        stop.run_until_cancelled(bucket.watch_health(true)).await;
    });
}

/// The limits of all tenants. A simulated operator can change the retention.
#[derive(Debug)]
struct WorldLimits(Arc<World>);

impl LimitsSource for WorldLimits {
    fn for_tenant(&self, _: &TenantId) -> Arc<Limits> {
        self.default_limits()
    }

    fn tenants_with_overrides(&self) -> Vec<TenantId> {
        Vec::new()
    }

    fn default_limits(&self) -> Arc<Limits> {
        Arc::new(Limits {
            max_query_lookback: Duration::ZERO,
            max_query_length: Duration::ZERO,
            retention_period: *self.0.retention.lock(),
            ..Limits::default()
        })
    }
}

/// Formats the outcome of a push or a flush for the trace.
pub(crate) fn outcome_name(outcome: &Result<(), StatusError>) -> String {
    match outcome {
        Ok(()) => "acknowledged".to_owned(),
        Err(error) => format!("{}: {}", error.code.name(), error.message),
    }
}
