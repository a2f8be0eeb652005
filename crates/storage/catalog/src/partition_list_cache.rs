//! Compact lists of the partitions of blocks, and a cache for these lists. A service that occurs in many blocks is
//! stored only once.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::{PartitionMeta, Ulid};
use flamelake_model::TenantId;

use crate::CatalogConfig;
use crate::footprint::text_bytes;

/// The cached lists of block partitions may use the fraction `1 / CACHE_SHARE` of `catalog.cache-bytes-max`.
const CACHE_SHARE: usize = 4;
/// Estimated overhead of one cached partition list or service: its map entry and its allocation.
const OVERHEAD_BYTES: usize = 128;
/// Minimum time between two clearings of the full cache. The cache is cleared as a whole instead of evicting the least recently used list.
/// With LRU, a query that needs more lists than fit would evict each list before its next use.
const FULL_FOR: Duration = Duration::from_secs(15 * 60);

/// The partitions of a block. A partition is the part of a block that holds the data of one service.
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
}

/// The name of a service, and the profile types for which one block partition has data of that service.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct ServiceWithProfileTypes {
    /// Value of the label `service_name`.
    pub name: String,
    /// Distinct profile type ids, sorted.
    pub profile_types: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct PartitionListCache {
    partition_lists: HashMap<(TenantId, Ulid), PartitionList>,
    services: HashSet<Arc<ServiceWithProfileTypes>>,
    bytes: usize,
    bytes_max: usize,
    emptied_at: Duration,
}

impl PartitionListCache {
    pub(crate) fn new(config: &CatalogConfig) -> Self {
        let bytes_max = config.cache_bytes_max.as_usize() / CACHE_SHARE;
        Self {
            partition_lists: HashMap::new(),
            services: HashSet::new(),
            bytes: 0,
            bytes_max,
            emptied_at: Duration::ZERO,
        }
    }

    pub(crate) fn get(&self, tenant: &TenantId, block: Ulid) -> Option<PartitionList> {
        self.partition_lists.get(&(tenant.clone(), block)).cloned()
    }

    /// Converts a block's partitions to a compact list, and caches the list if there is room. `now` is a time on the
    /// monotonic clock.
    pub(crate) fn add(
        &mut self,
        tenant: &TenantId,
        block: Ulid,
        parts: Vec<PartitionMeta>,
        now: Duration,
    ) -> PartitionList {
        if self.bytes >= self.bytes_max && now.saturating_sub(self.emptied_at) >= FULL_FOR {
            self.partition_lists = HashMap::new();
            self.services = HashSet::new();
            self.bytes = 0;
            self.emptied_at = now;
        }
        let has_room = self.bytes < self.bytes_max;
        let entry = |part: PartitionMeta| {
            let PartitionMeta {
                service_name: name, profile_types, min_time_ns, max_time_ns, profiles, samples, ..
            } = part;
            let service = self.share(ServiceWithProfileTypes { name, profile_types }, has_room);
            PartitionSummary { service, min_time_ns, max_time_ns, profiles, samples }
        };
        let partition_list: PartitionList = parts.into_iter().map(entry).collect();
        if has_room && self.partition_lists.insert((tenant.clone(), block), Arc::clone(&partition_list)).is_none() {
            self.bytes += OVERHEAD_BYTES + size_of_val(&*partition_list);
        }
        partition_list
    }

    fn share(&mut self, service: ServiceWithProfileTypes, has_room: bool) -> Arc<ServiceWithProfileTypes> {
        if let Some(known) = self.services.get(&service) {
            return Arc::clone(known);
        }
        let service = Arc::new(service);
        if has_room {
            let texts = service.profile_types.iter().chain([&service.name]);
            self.bytes += OVERHEAD_BYTES + texts.map(|text| size_of::<String>() + text_bytes(text)).sum::<usize>();
            self.services.insert(Arc::clone(&service));
        }
        service
    }
}
