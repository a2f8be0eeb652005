//! Answers queries, and everything that stands beside them on the web page.

use std::sync::Arc;

use flamelake_api::roles::StoreGatewayApi;
use flamelake_cluster::RingMembers;
use flamelake_model::TenantId;
use flamelake_querier::{Querier, QuerierDeps, ShardedGateways};
use flamelake_recording_rules::{OwnsAllRules, RecordingRules, RecordingRulesDeps, RuleOwnership};
use flamelake_ring::Role;
use flamelake_rpc::App;
use flamelake_tenant_documents::{AdHocProfiles, AsyncQueries, AsyncQueriesDeps, Settings};
use flamelake_vcs::{Vcs, VcsDeps};

use super::store::{LazyStore, Store};
use super::{Deps, Near};
use crate::adhoc_formats;
use crate::contribution::Contribution;

pub(super) async fn build(deps: &Deps<'_>, store: &LazyStore, near: &Near) -> anyhow::Result<Contribution> {
    if !deps.roles.has(Role::Querier) {
        return Ok(Contribution::default());
    }
    let store = store.open(deps).await?;
    let querier = querier(deps, store, near);
    let adhoc = adhoc_profiles(deps, store);
    Ok(Contribution::from_iter([
        queries(deps, store, &querier),
        for_assistants(deps, &querier),
        recording_rules(deps, store, querier)?,
        public(App::new().plain(flamelake_web::routes())),
        public(App::new().rpc(Settings::new(store.bucket.clone(), Arc::clone(deps.clock)).rpc())),
        public(App::new().rpc(adhoc.rpc()).plain(adhoc.http(deps.settings.tenancy()))),
        public(App::new().rpc(vcs(deps)?.rpc())),
    ]))
}

fn public(public: App) -> Contribution {
    Contribution { public, ..Contribution::default() }
}

fn querier(deps: &Deps<'_>, store: &Store, near: &Near) -> Querier {
    let config = deps.settings.querier.clone();
    let gateways: Arc<dyn StoreGatewayApi> = match &near.gateway {
        Some(gateway) if deps.cluster.is_alone() => Arc::clone(gateway),
        _ => Arc::new(ShardedGateways::new(deps.cluster.members(), config.partial_results)),
    };
    Querier::new(
        config,
        QuerierDeps {
            ingesters: near.ingesters(deps.cluster),
            gateways,
            catalog: Arc::clone(&store.catalog),
            limits: Arc::clone(&deps.limits),
            clock: Arc::clone(deps.clock),
            registry: deps.registry.clone(),
        },
    )
}

/// Answered at once, or later.
fn queries(deps: &Deps<'_>, store: &Store, querier: &Querier) -> Contribution {
    let later = || AsyncQueriesDeps {
        querier: Arc::new(querier.clone()),
        bucket: store.bucket.clone(),
        limits: Arc::clone(&deps.limits),
        result_bytes_max: deps.settings.querier.async_result_bytes_max,
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
    };
    let later = deps.settings.querier.async_queries_enabled.then(|| AsyncQueries::new(later()));
    let has_rules = deps.settings.recording_rules.enabled;
    let app = App::new().rpc(querier.rpc(later.clone(), has_rules)).plain(querier.http(deps.settings.tenancy()));
    match later {
        Some(later) => public(app).task("asynchronous queries", |stop| later.run(stop)),
        None => public(app),
    }
}

fn for_assistants(deps: &Deps<'_>, querier: &Querier) -> Contribution {
    let queries = App::new().rpc(querier.rpc(None::<AsyncQueries>, false)).plain(querier.http(deps.settings.tenancy()));
    Contribution { queries: Some(queries), ..Contribution::default() }
}

fn recording_rules(deps: &Deps<'_>, store: &Store, querier: Querier) -> anyhow::Result<Contribution> {
    if !deps.settings.recording_rules.enabled {
        return Ok(Contribution::default());
    }
    let ownership: Arc<dyn RuleOwnership> =
        if deps.cluster.is_alone() { Arc::new(OwnsAllRules) } else { Arc::new(OwnedByRing(deps.cluster.members())) };
    let rules = RecordingRules::new(
        deps.settings.recording_rules.clone(),
        RecordingRulesDeps {
            querier: Arc::new(querier),
            bucket: store.bucket.clone(),
            limits: Arc::clone(&deps.limits),
            ownership,
            clock: Arc::clone(deps.clock),
            registry: deps.registry.clone(),
        },
    )?;
    Ok(public(App::new().rpc(rules.rpc())).task("recording rules", |stop| rules.run(stop)))
}

/// The ring names one querier for the rules of each tenant.
#[derive(Debug)]
struct OwnedByRing(Arc<RingMembers>);

impl RuleOwnership for OwnedByRing {
    fn owns(&self, tenant: &TenantId) -> bool {
        self.0.evaluates_rules_of(tenant)
    }
}

fn adhoc_profiles(deps: &Deps<'_>, store: &Store) -> AdHocProfiles {
    let formats = Arc::new(adhoc_formats::pprofs);
    AdHocProfiles::new(store.bucket.clone(), Arc::clone(deps.clock), Arc::clone(&deps.limits), formats)
}

fn vcs(deps: &Deps<'_>) -> anyhow::Result<Vcs> {
    let vcs_deps = VcsDeps { clock: Arc::clone(deps.clock), registry: deps.registry.clone() };
    Ok(Vcs::new(&deps.settings.vcs, vcs_deps)?)
}
