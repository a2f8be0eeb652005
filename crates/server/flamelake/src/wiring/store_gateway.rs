//! Builds the store-gateway, which answers queries for committed blocks.

use std::sync::Arc;

use anyhow::Context as _;
use flamelake_api::roles::StoreGatewayApi;
use flamelake_object_storage::{ObjectDiskCache, ObjectDiskCacheConfig};
use flamelake_ring::ClusterRole;
use flamelake_rpc::RouterBuilder;
use flamelake_store_gateway::{StoreGateway, StoreGatewayConfig, StoreGatewayDeps, store_gateway_service};

use super::Deps;
use super::store::Store;
use crate::contribution::Contribution;
use crate::warm_up::WarmUp;

/// The interface through which the other roles of this process call the store-gateway.
type LocalGateway = Arc<dyn StoreGatewayApi>;

pub(super) async fn build(deps: &Deps<'_>, store: &Store) -> anyhow::Result<(Option<LocalGateway>, Contribution)> {
    if !deps.roles.has(ClusterRole::StoreGateway) {
        return Ok((None, Contribution::default()));
    }
    let cache = local_cache(deps).await?;
    let bucket = match &cache {
        Some(cache) => store.bucket.clone().with_local_cache(cache.clone()),
        None => store.bucket.clone(),
    };
    let gateway_deps = StoreGatewayDeps {
        bucket,
        symboliser: store.symboliser.clone(),
        memory: crate::memory::pressure(deps.settings),
        clock: Arc::clone(deps.clock),
        registry: deps.registry.clone(),
        budget: deps.budget.clone(),
    };
    let gateway = StoreGateway::new(deps.settings.store_gateway.clone(), gateway_deps);
    let warm_up = WarmUp {
        gateway: gateway.clone(),
        catalog: Arc::clone(&store.catalog),
        ring: deps.cluster.ring_handle(),
        own: deps.cluster.local_member_id().clone(),
    };
    let watched = gateway.clone();
    let forgetting = Contribution::default().with_cache(move |tenant| {
        let gateway = watched.clone();
        async move { gateway.evict_tenant_caches(&tenant).await }
    });
    let api: LocalGateway = Arc::new(gateway);
    deps.cluster.members().set_local_store_gateway(Arc::clone(&api));
    let service = store_gateway_service(Arc::clone(&api), deps.message_bytes_max());
    let contribution = Contribution { members: RouterBuilder::new().with_grpc_service(service), ..forgetting };
    let contribution = contribution.with_finite_task("warm-up", warm_up.run());
    Ok((
        Some(api),
        match cache {
            Some(cache) => contribution.with_finite_task("local cache", cache.run_expiry_loop()),
            None => contribution,
        },
    ))
}

/// Opens the disk cache in front of the bucket, if one is configured.
async fn local_cache(deps: &Deps<'_>) -> anyhow::Result<Option<ObjectDiskCache>> {
    let StoreGatewayConfig { local_cache_dir, local_cache_bytes_max, local_cache_age_max, .. } =
        &deps.settings.store_gateway;
    if local_cache_dir.is_empty() {
        return Ok(None);
    }
    let bytes_max = local_cache_bytes_max.0;
    let age_max = *local_cache_age_max;
    let config = ObjectDiskCacheConfig { dir: local_cache_dir.into(), bytes_max, age_max };
    let clock = Arc::clone(deps.clock);
    let registry = deps.registry.clone();
    let open = move || ObjectDiskCache::open(&config, clock, &registry);
    let opened = flamelake_runtime::spawn_blocking(open).await?;
    opened
        .map(Some)
        .with_context(|| format!("cannot open the local cache {local_cache_dir} (store-gateway.local-cache-dir)"))
}
