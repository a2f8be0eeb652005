//! Completes a query plan for the blocks of which the catalog has only a summary (docs/design/shards.md#queries). A summary does not list
//! the block's partitions.
//!
//! The summary is enough for most queries. The partition lists are read only to list services, or to check whether a query exceeds the
//! limit on samples.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use flamelake_catalog::{ServiceWithProfileTypes, Ulid};
use flamelake_model::{Labels, StatusError};
use flamelake_query_model::merge::ResultSizeLimits;
use flamelake_query_model::query::{Kind, PartialAnswer, PartialResult, Query, QueryStats};
use flamelake_query_model::service_list::{labels_from_service_and_type, labels_if_query_lists_services};
use flamelake_rpc::large_answers::run_blocking;
use futures::stream::{self, StreamExt as _};

use super::{BlockFilter, Catalog, Plan};

/// Maximum number of partition lists that one query reads concurrently.
const LISTS_CONCURRENT: usize = 16;

impl Plan {
    /// Finishes planning for blocks whose per-service details are not in the catalog, by reading these details if the query needs them.
    /// Fails if the query covers more than `samples_max` rows; 0 = no limit.
    pub(crate) async fn complete(mut self, catalog: &dyn Catalog, samples_max: u64) -> Result<Self, StatusError> {
        if !self.summarised.is_empty() {
            let query = self.ingesters.query.clone();
            match labels_if_query_lists_services(&query) {
                Some(names) => self.list_services(catalog, &query, names).await?,
                None => self.count_rows(catalog, &query, samples_max).await,
            }
        }
        self.check_size(samples_max)
    }

    /// Adds the blocks for which the catalog has only a summary to the estimate of matching rows. This requires reading their partition
    /// lists. It reads none if the query would stay within `samples_max` even with all rows of these blocks. It stops as soon as the limit
    /// is exceeded.
    async fn count_rows(&mut self, catalog: &dyn Catalog, query: &Query, samples_max: u64) {
        let filter = BlockFilter::new(query);
        let tenant = &self.ingesters.tenant;
        let all = self.summarised.iter().map(|block| filter.work.rows(block.profile_count(), block.sample_count()));
        if samples_max == 0 || all.fold(self.rows, u64::saturating_add) <= samples_max {
            return;
        }
        let blocks: Vec<Ulid> = self.summarised.iter().map(|block| block.ulid).collect();
        let mut partition_lists =
            stream::iter(blocks).map(|block| catalog.partition_list(tenant, block)).buffered(LISTS_CONCURRENT);
        let mut rows = self.rows as f64;
        while rows.round() <= samples_max as f64
            && let Some(partition_list) = partition_lists.next().await
        {
            for part in partition_list.as_deref().unwrap_or_default() {
                let ServiceWithProfileTypes { name, profile_types } = &*part.service;
                let own = filter.work.rows(part.profiles, part.samples);
                rows += filter.rows_in(name, profile_types, part.min_time_ns, part.max_time_ns, own);
            }
        }
        self.rows = rows.round() as u64;
    }

    /// Lists the services or profile types in the blocks for which the catalog has only a summary. It gets them from each block's list of
    /// partitions. Each block whose list could be read is removed from the requests.
    async fn list_services(
        &mut self,
        catalog: &dyn Catalog,
        query: &Query,
        names: &[String],
    ) -> Result<(), StatusError> {
        let filter = BlockFilter::new(query);
        let tenant = &self.ingesters.tenant;
        let read = |blocks: Vec<Ulid>| async move { (catalog.partition_list(tenant, blocks[0]).await, blocks) };
        let mut partition_lists =
            stream::iter(self.blocks_with_equal_lists(&filter)).map(read).buffered(LISTS_CONCURRENT);
        let mut services = HashSet::new();
        let mut addresses = HashSet::new();
        let mut answered = HashSet::new();
        while let Some((partition_list, blocks)) = partition_lists.next().await {
            let Some(partition_list) = partition_list else { continue };
            for part in partition_list.iter().filter(|part| filter.overlaps(part.min_time_ns, part.max_time_ns)) {
                // Skip services that were seen before by comparing their addresses in memory, which is faster than hashing them. An address
                // is recorded only while `services` keeps its `Arc` alive, so no other service can get that address.
                let address = Arc::as_ptr(&part.service).addr();
                if !addresses.contains(&address) && services.insert(Arc::clone(&part.service)) {
                    addresses.insert(address);
                }
            }
            answered.extend(blocks.iter().map(Ulid::to_string));
            flamelake_runtime::yield_to_other_tasks().await;
        }
        drop(partition_lists);
        let names = names.to_vec();
        let wants_values = matches!(query.kind, Kind::LabelValues(_));
        let result = run_blocking(move || list(&services, &names, wants_values)).await??;
        self.catalog_answer = Some(PartialAnswer { result, stats: QueryStats::default() });
        if let Some(gateways) = &mut self.gateways {
            gateways.blocks.retain(|block| !answered.contains(block));
        }
        self.ingesters.offered_blocks.retain(|block| !answered.contains(&block.id));
        self.gateways.take_if(|gateways| gateways.blocks.is_empty());
        Ok(())
    }

    /// Groups the blocks for which the catalog has only a summary. Blocks are in the same group if they have the same services and are
    /// entirely within the query's range. The caller then needs to read the list of services of only one block per group.
    fn blocks_with_equal_lists(&self, filter: &BlockFilter<'_>) -> Vec<Vec<Ulid>> {
        let mut inside: BTreeMap<&str, Vec<Ulid>> = BTreeMap::new();
        let mut cut = Vec::new();
        for block in &self.summarised {
            match &block.summary {
                Some(summary) if filter.from.0 <= block.min_time_ns && block.max_time_ns <= filter.to.0 => {
                    inside.entry(&summary.digest).or_default().push(block.ulid);
                }
                _ => cut.push(vec![block.ulid]),
            }
        }
        inside.into_values().chain(cut).collect()
    }
}

fn list(
    services: &HashSet<Arc<ServiceWithProfileTypes>>,
    names: &[String],
    wants_values: bool,
) -> Result<PartialResult, StatusError> {
    let mut sets = BTreeSet::new();
    for service in services {
        let all = service.profile_types.iter().map(|id| labels_from_service_and_type(&service.name, id, names));
        sets.extend(all.filter(|set| !set.is_empty()));
        ResultSizeLimits::for_memory_limit(flamelake_runtime::memory::memory_limit_bytes())
            .check_label_count(sets.len())?;
    }
    if !wants_values {
        return Ok(PartialResult::LabelSets(sets));
    }
    let value = |set: &Labels| set.get(&names[0]).map(str::to_owned);
    Ok(PartialResult::Strings(sets.iter().filter_map(value).collect()))
}
