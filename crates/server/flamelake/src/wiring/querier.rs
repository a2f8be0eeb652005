//! Builds the querier with its query APIs, the web UI, and the other services that the web UI calls.

use std::sync::Arc;

use flamelake_admin::{TenantDirectory, list_unflushed_tenants};
use flamelake_analysis_api::AnalysisApi;
use flamelake_api::roles::StoreGatewayApi;
use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_cluster::LocalRingView;
use flamelake_distributor::read_arrivals;
use flamelake_findings::{FindingsService, FindingsServiceDeps, MinuteCheck, ShouldCheckTenantFn};
use flamelake_model::TenantId;
use flamelake_overview::Overviews;
use flamelake_prometheus_api::PrometheusApi;
use flamelake_pyroscope_api::PyroscopeApi;
use flamelake_querier::{Querier, QuerierDeps, ShardedStoreGatewayClient};
use flamelake_query_frontend::{QueryFrontend, QueryFrontendDeps};
use flamelake_recording_rules::{RecordingRuleOwnership, RecordingRules, RecordingRulesDeps};
use flamelake_ring::ClusterRole;
use flamelake_rpc::RouterBuilder;
use flamelake_tenant_documents::{AdHocProfiles, AsyncQueries, AsyncQueriesDeps, TenantSettingsService};
use flamelake_vcs::{SourceCodeService, SourceCodeServiceDeps};

use super::findings_peers::RingPeers;
use super::store::Store;
use super::{Deps, LocalRoles};
use crate::adhoc_formats;
use crate::contribution::Contribution;

pub(super) fn build(deps: &Deps<'_>, store: &Store, local: &LocalRoles) -> anyhow::Result<Contribution> {
    if !deps.roles.has(ClusterRole::Querier) {
        return Ok(Contribution::default());
    }
    let settings = TenantSettingsService::new(store.bucket.clone(), Arc::clone(deps.clock), deps.limits.lives());
    let querier = querier(deps, store, local).with_own_code_rules(Arc::new(settings.clone()));
    deps.broadcaster.register_topic_handler(ClusterBroadcastTopic::Queries, querier.tracker());
    let apis = query_apis(deps, &querier);
    let adhoc = adhoc_profiles(deps, store);
    let findings = findings(deps, store, &apis)?;
    let for_incidents = findings.clone();
    let for_answers = findings.clone();
    let for_receivers = findings.clone();
    let watched = querier.clone();
    let watched_api = apis.analysis.clone();
    let catalog = Arc::clone(&store.catalog);
    let forgetting = Contribution::default().with_cache(move |tenant| {
        watched.evict_tenant_caches(&tenant);
        watched_api.evict_tenant_caches(&tenant);
        catalog.forget_partition_lists(&tenant);
        std::future::ready(())
    });
    Ok(Contribution::from_iter([
        forgetting,
        Contribution { meters: vec![Arc::clone(querier.usage_meter())], ..queries(deps, store, &apis, &findings) },
        mcp_queries(deps, &apis, &findings),
        Contribution::default().with_task("incidents", |stop| for_incidents.run_incident_job(stop)),
        Contribution::default().with_task("findings", |stop| findings.run(stop)),
        Contribution::default().with_task("answers", |stop| for_answers.run_answers(stop)),
        Contribution::default().with_task("receivers", |stop| for_receivers.run_senders(stop)),
        recording_rules(deps, store, apis.frontend)?,
        public(RouterBuilder::new().with_http_routes(flamelake_web::web_ui_routes())),
        public(RouterBuilder::new().with_rpc_methods(settings.rpc_routes())),
        public(
            RouterBuilder::new()
                .with_rpc_methods(adhoc.rpc_routes())
                .with_http_routes(adhoc.http_routes(deps.settings.tenancy())),
        ),
        public(RouterBuilder::new().with_rpc_methods(vcs(deps)?.rpc_routes())),
    ]))
}

fn public(public: RouterBuilder) -> Contribution {
    Contribution { public, ..Contribution::default() }
}

/// Returns the part of `querier.cache-bytes-max` for the paths of comparisons. The check for incidents gets as much. The rest is for the
/// tries that other processes send, and a single server does not get any.
fn size_own_cache(deps: &Deps<'_>) -> u64 {
    let bytes = deps.settings.querier.cache_bytes_max.0;
    if deps.cluster.is_single_server() { bytes / 2 } else { bytes / 4 }
}

fn querier(deps: &Deps<'_>, store: &Store, local: &LocalRoles) -> Querier {
    let mut config = deps.settings.querier.clone();
    config.cache_bytes_max.0 -= 2 * size_own_cache(deps);
    let gateways: Arc<dyn StoreGatewayApi> = match &local.gateway {
        Some(gateway) if deps.cluster.is_single_server() => Arc::clone(gateway),
        _ => Arc::new(ShardedStoreGatewayClient::new(
            deps.cluster.members(),
            config.partial_results,
            Arc::clone(deps.clock),
        )),
    };
    Querier::new(
        config,
        QuerierDeps {
            ingesters: local.query_targets(deps.cluster),
            gateways,
            catalog: Arc::clone(&store.catalog),
            limits: Arc::clone(&deps.limits),
            clock: Arc::clone(deps.clock),
            registry: deps.registry.clone(),
        },
    )
}

/// The query APIs, and the frontend that they share.
struct QueryApis {
    frontend: QueryFrontend,
    pyroscope: PyroscopeApi,
    analysis: AnalysisApi,
    prometheus: PrometheusApi,
    overviews: Overviews,
}

fn query_apis(deps: &Deps<'_>, querier: &Querier) -> QueryApis {
    let frontend = QueryFrontend::new(QueryFrontendDeps {
        executor: Arc::new(querier.clone()),
        limits: Arc::clone(&deps.limits),
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
        budget: deps.budget.clone(),
    });
    QueryApis {
        pyroscope: PyroscopeApi::new(frontend.clone()),
        analysis: AnalysisApi::new(frontend.clone(), size_own_cache(deps) as usize),
        prometheus: PrometheusApi::new(frontend.clone(), deps.settings.querier.promql_samples_max),
        overviews: Overviews::new(frontend.clone()),
        frontend,
    }
}

/// Returns the routes of the query APIs, with asynchronous queries if they are enabled.
fn queries(deps: &Deps<'_>, store: &Store, apis: &QueryApis, findings: &FindingsService) -> Contribution {
    let async_queries = || AsyncQueriesDeps {
        querier: Arc::new(apis.pyroscope.clone()),
        bucket: store.bucket.clone(),
        limits: Arc::clone(&deps.limits),
        result_bytes_max: deps.settings.querier.async_result_bytes_max,
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
    };
    let async_queries = deps.settings.querier.async_queries_enabled.then(|| AsyncQueries::new(async_queries()));
    let has_rules = deps.settings.recording_rules.enabled;
    let app = RouterBuilder::new()
        .with_rpc_methods(
            apis.pyroscope.rpc_routes(async_queries.clone().map(|queries| Arc::new(queries) as _), has_rules),
        )
        .with_http_routes(plain_routes(deps, apis, findings));
    match async_queries {
        Some(async_queries) => public(app).with_task("asynchronous queries", |stop| async_queries.run(stop)),
        None => public(app),
    }
}

fn mcp_queries(deps: &Deps<'_>, apis: &QueryApis, findings: &FindingsService) -> Contribution {
    let queries = RouterBuilder::new()
        .with_rpc_methods(apis.pyroscope.rpc_routes(None, false))
        .with_http_routes(plain_routes(deps, apis, findings));
    Contribution { queries: Some(queries), ..Contribution::default() }
}

fn plain_routes(deps: &Deps<'_>, apis: &QueryApis, findings: &FindingsService) -> axum::Router {
    let tenancy = deps.settings.tenancy();
    let stored = Arc::new(findings.clone());
    apis.pyroscope
        .http_routes(tenancy)
        .merge(apis.analysis.http_routes(tenancy))
        .merge(apis.prometheus.http_routes(tenancy))
        .merge(apis.overviews.http_routes(tenancy, stored))
        .merge(findings.http_routes(tenancy))
}

fn findings(deps: &Deps<'_>, store: &Store, apis: &QueryApis) -> anyhow::Result<FindingsService> {
    // The querier that evaluates a tenant's recording rules also owns its findings. All queriers share its check for incidents.
    let owned = OwnedTenants::new(deps, store);
    let OwnedTenants(ring, directory) = OwnedTenants::new(deps, store);
    let owns: ShouldCheckTenantFn = Arc::new(move |tenant| owned.owns(tenant));
    let members = Arc::clone(&deps.broadcaster);
    let distributors = Arc::clone(&deps.broadcaster);
    let findings_deps = FindingsServiceDeps {
        querier: Arc::new(apis.frontend.clone()),
        incidents: MinuteCheck::new(apis.overviews.clone(), size_own_cache(deps) as usize),
        list_unflushed_tenants: Arc::new(move || {
            let members = Arc::clone(&members);
            Box::pin(async move { list_unflushed_tenants(&*members).await.tenants })
        }),
        read_arrivals: Arc::new(move |tenant| {
            let distributors = Arc::clone(&distributors);
            Box::pin(async move { read_arrivals(&*distributors, &tenant).await })
        }),
        bucket: store.bucket.clone(),
        limits: Arc::clone(&deps.limits),
        catalog: Arc::clone(&store.catalog),
        retention_grace: deps.settings.compactor.retention_grace,
        has_tenants: deps.settings.multitenancy_enabled,
        owns,
        is_active: Arc::new(move |tenant| directory.is_tenant_active(tenant)),
        owns_service: Arc::new(move |tenant, service| ring.as_ref().is_none_or(|it| it.is_checker_of(tenant, service))),
        members: Arc::clone(&deps.broadcaster) as _,
        peers: Arc::new(RingPeers::new(deps)),
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
    };
    let findings = FindingsService::new(&deps.settings.findings, findings_deps)?;
    if let Some(handler) = findings.peer_handler() {
        deps.broadcaster.register_topic_handler(ClusterBroadcastTopic::Checks, handler);
    }
    Ok(findings)
}

fn recording_rules(deps: &Deps<'_>, store: &Store, frontend: QueryFrontend) -> anyhow::Result<Contribution> {
    if !deps.settings.recording_rules.enabled {
        return Ok(Contribution::default());
    }
    let ownership = Arc::new(OwnedTenants::new(deps, store));
    let rules = RecordingRules::new(
        deps.settings.recording_rules.clone(),
        RecordingRulesDeps {
            querier: Arc::new(frontend),
            bucket: store.bucket.clone(),
            limits: Arc::clone(&deps.limits),
            ownership,
            clock: Arc::clone(deps.clock),
            registry: deps.registry.clone(),
        },
    )?;
    Ok(public(RouterBuilder::new().with_rpc_methods(rules.rpc_routes()))
        .with_task("recording rules", |stop| rules.run(stop)))
}

/// Decides for which tenants this querier evaluates recording rules. In a cluster, the ring assigns each active tenant to one querier.
#[derive(Debug)]
struct OwnedTenants(Option<Arc<LocalRingView>>, Arc<TenantDirectory>);

impl OwnedTenants {
    fn new(deps: &Deps<'_>, store: &Store) -> Self {
        Self((!deps.cluster.is_single_server()).then(|| deps.cluster.members()), Arc::clone(&store.directory))
    }
}

impl RecordingRuleOwnership for OwnedTenants {
    fn owns(&self, tenant: &TenantId) -> bool {
        self.0.as_ref().is_none_or(|ring| ring.is_rule_evaluator_for(tenant)) && self.1.is_tenant_active(tenant)
    }
}

fn adhoc_profiles(deps: &Deps<'_>, store: &Store) -> AdHocProfiles {
    let formats = Arc::new(adhoc_formats::decode_pprofs);
    AdHocProfiles::new(
        store.bucket.clone(),
        store.upload_quota(deps),
        Arc::clone(deps.clock),
        Arc::clone(&deps.limits),
        formats,
    )
}

fn vcs(deps: &Deps<'_>) -> anyhow::Result<SourceCodeService> {
    let vcs_deps = SourceCodeServiceDeps { clock: Arc::clone(deps.clock), registry: deps.registry.clone() };
    Ok(SourceCodeService::new(&deps.settings.vcs, vcs_deps)?)
}
