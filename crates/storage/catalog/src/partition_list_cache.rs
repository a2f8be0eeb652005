//! Compact lists of the partitions of blocks, and a cache for these lists. A service that occurs in many blocks is
//! stored only once.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::{PartitionMeta, Ulid};
use flamelake_model::TenantId;
use flamelake_model::row_origin::RowOrigin;
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope, SharedPart};

use crate::CatalogConfig;
use crate::footprint::text_bytes;

/// The cached lists of block partitions may use the fraction `1 / CACHE_SHARE` of `catalog.cache-bytes-max`.
const CACHE_SHARE: usize = 4;
/// Estimated overhead of one cached partition list or service: its map entry and its allocation.
const OVERHEAD_BYTES: usize = 128;
/// A new list evicts only lists that were not used for this long. Otherwise a query that needs more lists than fit would evict each one
/// before its next use.
const KEPT_FOR: Duration = Duration::from_secs(15 * 60);

/// The partitions of a block.
pub type PartitionList = Arc<[PartitionSummary]>;

/// The metadata of one partition that is needed to plan a query.
#[derive(Clone, Debug)]
pub struct PartitionSummary {
    /// The partition's service. Cached lists share one allocation for equal services.
    pub service: Arc<ServiceWithProfileTypes>,
    /// Time of the earliest profile, in nanoseconds.
    pub min_time_ns: i64,
    /// Time of the latest profile, in nanoseconds.
    pub max_time_ns: i64,
    /// Number of profiles.
    pub profiles: u64,
    /// Number of samples.
    pub samples: u64,
    /// See [`PartitionMeta::list_origins`].
    pub origins: Box<[RowOrigin]>,
}

/// The name of a service, and the profile types for which one block partition has data of that service.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct ServiceWithProfileTypes {
    /// Value of the label `service_name`.
    pub name: String,
    /// Distinct profile type ids, sorted.
    pub profile_types: Vec<String>,
}

struct CachedList(PartitionList);

impl CacheValue for CachedList {
    fn own_bytes(&self) -> usize {
        OVERHEAD_BYTES + self.0.iter().map(|part| size_of_val(part) + size_of_val(&*part.origins)).sum::<usize>()
    }

    fn visit_shared_parts(&self, visit: &mut dyn FnMut(SharedPart)) {
        for PartitionSummary { service, .. } in self.0.iter() {
            let texts = service.profile_types.iter().chain([&service.name]);
            let bytes = OVERHEAD_BYTES + texts.map(|text| size_of::<String>() + text_bytes(text)).sum::<usize>();
            visit(SharedPart::new(service, bytes));
        }
    }
}

#[derive(Debug)]
pub(crate) struct PartitionListCache {
    lists: Cache<(Ulid, TenantId), CachedList>,
    /// The services of the cached lists.
    services: HashSet<Arc<ServiceWithProfileTypes>>,
}

impl PartitionListCache {
    pub(crate) fn new(config: &CatalogConfig) -> Self {
        Self { lists: Cache::new(config.cache_bytes_max.as_usize() / CACHE_SHARE), services: HashSet::new() }
    }

    /// `now` is a time on the monotonic clock.
    pub(crate) fn get(&mut self, tenant: &TenantId, block: Ulid, now: Duration) -> Option<PartitionList> {
        self.lists.set_time(now);
        self.lists.get(&(block, tenant.clone())).map(|list| Arc::clone(&list.0))
    }

    /// Converts a block's partitions to a compact list, and caches the list if there is room.
    pub(crate) fn add(&mut self, tenant: &TenantId, block: Ulid, parts: Vec<PartitionMeta>) -> PartitionList {
        let summarise = |part: PartitionMeta| {
            let origins = part.list_origins().collect();
            let PartitionMeta {
                service_name: name, profile_types, min_time_ns, max_time_ns, profiles, samples, ..
            } = part;
            let service = ServiceWithProfileTypes { name, profile_types };
            let service = self.services.get(&service).cloned().unwrap_or_else(|| Arc::new(service));
            PartitionSummary { service, min_time_ns, max_time_ns, profiles, samples, origins }
        };
        let list: PartitionList = parts.into_iter().map(summarise).collect();
        let cached = Arc::new(CachedList(Arc::clone(&list)));
        if self.lists.insert(&(block, tenant.clone()), cached, EvictionScope::IdleFor(KEPT_FOR), 0) {
            self.services.extend(list.iter().map(|part| Arc::clone(&part.service)));
        }
        self.drop_unused_services();
        list
    }

    pub(crate) fn forget_tenant(&mut self, tenant: &TenantId) {
        self.lists.remove_where(|(_, owner)| owner == tenant);
        self.drop_unused_services();
    }

    fn drop_unused_services(&mut self) {
        if !self.lists.take_evicted().is_empty() {
            self.services.retain(|service| Arc::strong_count(service) > 1);
        }
    }
}
