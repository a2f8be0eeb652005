//! Adds up the selected samples of a partition, and caches the sum (docs/design/queries.md#a-partition-is-summed-once). The sum is stored as
//! values on the partition's *call trie*, the tree of all its call paths.
//!
//! Flame graphs, tables of functions and totals by service all start from this *partition sum*. Its cache key describes the selected rows,
//! and not the query that selected them. So the sum is reused by any query that covers the same rows of the partition, even with a shifted
//! range or other services.

#![deny(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flamelake_call_tree::top_k::{CallTrie, TrieSum};
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::{TimestampMs, label_name};
use flamelake_query_model::query::{Query, QueryStats, Reads, SampleFilter, SumDetail};
use flamelake_runtime::boxed;
use flamelake_symbols::SymbolSource;

use crate::cache_keys::{PartitionSumKey, StackFilterKey};
use crate::call_site::CallSite;
use crate::leaves::LeafMap;
use crate::sample_filter::RowFilter;
use crate::select::{SelectedPartition, SeriesFilter, reads_rollups, select_series};
use crate::shown_functions::{ShownRows, as_hiding_filter, list_hidden_functions};
use crate::stack_filter::{filtered_tree, join_addresses, must_join_addresses, shared_trie};
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{CacheableQueryResult, Keyed, ProfileSource, ProfileSourceError, QueryContext};

/// The values of the samples that a query selects in one partition, added up by call path. Only samples with a positive value count.
#[derive(Default)]
struct PartitionSum {
    /// The summed values, usually as one call tree. Data in an ingester's memory can need two. The first reuses the call paths that an
    /// earlier query has built, and the second holds the newer stacks.
    trees: Vec<TrieSum>,
    /// The number of profiles and samples that were read to compute the sum.
    stats: QueryStats,
    /// Set once a query has found no addresses to join. The sum then serves both our own views and Pyroscope's API.
    lacks_addresses: AtomicBool,
}

impl Keyed for PartitionSum {
    type Key = PartitionSumKey;
}

impl CacheableQueryResult for PartitionSum {
    fn own_bytes(&self) -> usize {
        self.trees.iter().map(|tree| size_of::<TrieSum>() + tree.memory_bytes_without_trie()).sum()
    }

    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        self.trees.iter().map(|tree| Arc::clone(tree.trie())).collect()
    }
}

/// Adds up the samples that one query selects in each partition of a block or an ingester's memory. It reuses cached sums where possible.
pub(crate) struct PartitionSumReader<'a> {
    source: &'a dyn ProfileSource,
    context: &'a QueryContext,
    series_filter: SeriesFilter<'a>,
    filter: &'a SampleFilter,
    /// Whether the query filters by span, trace or profile id. Such queries are rarely repeated, so the samples that they add up are not
    /// cached.
    selects_ids: bool,
}

impl<'a> PartitionSumReader<'a> {
    /// Creates a reader for a query that [starts from sums](starts_from_sums).
    pub(crate) fn new(source: &'a dyn ProfileSource, query: &'a Query, context: &'a QueryContext) -> Self {
        let filter = &query.filter;
        let has_id_matchers = !CorrelationIdMatcher::from_selector(&query.selection.selector).is_empty();
        let selects_ids = has_id_matchers || !RowFilter::new(filter).accepts_all();
        Self { source, context, series_filter: SeriesFilter::for_values(query), filter, selects_ids }
    }

    pub(crate) async fn select_partitions(&self) -> Result<Vec<SelectedPartition>, ProfileSourceError> {
        select_series(self.source, &self.series_filter).await
    }

    /// Returns the summed samples of a partition as call trees. The number of profiles and samples behind them is added to `stats`, even if
    /// the sum comes from the cache.
    pub(crate) async fn read_trees(
        &self,
        partition: &SelectedPartition,
        stats: &mut QueryStats,
    ) -> Result<Vec<TrieSum>, ProfileSourceError> {
        self.read_trees_with(self.filter, partition, stats).await
    }

    /// Returns the sums of a partition's functions without building a filtered call tree. Returns `None` if the query has a filter that
    /// does not allow this, has none, or if the filtered tree is already cached.
    pub(crate) async fn read_shown_functions(
        &self,
        partition: &SelectedPartition,
    ) -> Result<Option<Arc<ShownRows>>, ProfileSourceError> {
        let Some(stacks) = as_hiding_filter(self.filter) else { return Ok(None) };
        let mut key = self.make_key(self.filter, partition).await?;
        if let Some(shown) = key.as_ref().and_then(|key| self.context.cache.get::<ShownRows>(key)) {
            self.context.cache.record_sum_lookup(true);
            return Ok(Some(shown));
        }
        if key.as_mut().and_then(|key| self.find_sum(key)).is_some() {
            return Ok(None);
        }
        let Some(hidden) = list_hidden_functions(self.source, partition, stacks, &self.context.cache).await? else {
            return Ok(None);
        };
        let mut stats = QueryStats::default();
        let unfiltered = SampleFilter { stacks: None, ..self.filter.clone() };
        let trees = self.read_trees_with(&unfiltered, partition, &mut stats).await?;
        let parts = trees.iter().map(|tree| hidden.sum_shown_functions(tree)).collect();
        let shown = Arc::new(ShownRows { parts, stats });
        if let Some(key) = &key {
            self.context.cache.try_insert(key, &shown);
        }
        Ok(Some(shown))
    }

    /// Like [`read_trees`](Self::read_trees). `filter` may differ from the query's own only in what it does with stacks.
    async fn read_trees_with(
        &self,
        filter: &SampleFilter,
        partition: &SelectedPartition,
        stats: &mut QueryStats,
    ) -> Result<Vec<TrieSum>, ProfileSourceError> {
        let mut key = self.make_key(filter, partition).await?;
        let kept = key.as_mut().and_then(|key| self.find_sum(key));
        let (sum, is_kept) = match kept {
            Some(sum) => {
                self.context.cache.record_sum_lookup(true);
                (sum, true)
            }
            None => self.make_sum(filter, partition, key).await?,
        };
        stats.profiles += sum.stats.profiles;
        stats.samples += sum.stats.samples;
        // If the sum is in the cache, link each returned tree to its cache entry. The tree's memory is then counted once, against the
        // cache's limit, and not also against the query's memory limit.
        let hand_out = |tree: TrieSum| {
            if is_kept { tree.with_trie_owned_by_cache(Arc::<PartitionSum>::clone(&sum)) } else { tree }
        };
        Ok(sum.trees.iter().cloned().map(hand_out).collect())
    }

    /// Returns the cached sum for `key`, which is unchanged afterwards.
    fn find_sum(&self, key: &mut PartitionSumKey) -> Option<Arc<PartitionSum>> {
        let cache = &self.context.cache;
        let joins_addresses = std::mem::take(&mut key.joins_addresses);
        let plain = cache.get::<PartitionSum>(key);
        key.joins_addresses = joins_addresses;
        if !joins_addresses {
            return plain;
        }
        plain.filter(|sum| sum.lacks_addresses.load(Ordering::Relaxed)).or_else(|| cache.get(key))
    }

    /// Reads the symbols of a partition, and returns its sum and whether the cache keeps it. If there are no addresses to join, that is the
    /// plain sum, which may be cached already.
    async fn make_sum(
        &self,
        filter: &SampleFilter,
        partition: &SelectedPartition,
        key: Option<PartitionSumKey>,
    ) -> Result<(Arc<PartitionSum>, bool), ProfileSourceError> {
        let cache = &self.context.cache;
        let tree = filtered_tree(self.source, partition, filter, true, self.context).await?;
        let joins_addresses = must_join_addresses(&*tree, filter);
        let lacks_addresses = tree.is_known_to_lack_addresses() || (filter.joins_addresses && !joins_addresses);
        let key = key.map(|key| PartitionSumKey { joins_addresses, ..key });
        let kept = key.as_ref().filter(|_| lacks_addresses).and_then(|key| cache.get::<PartitionSum>(key));
        cache.record_sum_lookup(kept.is_some());
        if let Some(sum) = kept {
            sum.lacks_addresses.store(true, Ordering::Relaxed);
            return Ok((sum, true));
        }
        let sum = self.compute(filter, partition, tree, joins_addresses).await?;
        let sum = Arc::new(PartitionSum { lacks_addresses: lacks_addresses.into(), ..sum });
        let is_kept = key.is_some_and(|key| cache.try_insert(&key, &sum));
        Ok((sum, is_kept))
    }

    /// Computes the key under which the summed samples of a partition are cached. Returns `None` if they must not be cached.
    async fn make_key(
        &self,
        filter: &SampleFilter,
        partition: &SelectedPartition,
    ) -> Result<Option<PartitionSumKey>, ProfileSourceError> {
        let Some(rows_id) = partition.rows_id.filter(|_| !self.selects_ids) else { return Ok(None) };
        Ok(Some(PartitionSumKey {
            partition: rows_id,
            symbols_version: self.source.debug_info_version(partition.part).await?,
            rows: self.list_rows(partition),
            call_site: filter.call_site.clone(),
            leaf_skips: filter.leaf_skips.clone(),
            through: filter.through.clone(),
            stacks: filter
                .stacks
                .as_ref()
                .map(|stacks| (StackFilterKey::new(stacks, &partition.service), stacks.granularity)),
            joins_addresses: filter.joins_addresses,
        }))
    }

    /// Lists each selected series with the first and last nanosecond to read, for use in a cache key. The times are clamped to the time
    /// span of the series. Two queries with different ranges therefore get the same key if both ranges contain the whole series.
    fn list_rows(&self, partition: &SelectedPartition) -> Vec<(u32, i64, i64)> {
        let mut rows = Vec::with_capacity(partition.series.len());
        for &series in &partition.series {
            let entry = &partition.entries[series as usize];
            let from = self.series_filter.from.max(entry.min_time);
            let to = self.series_filter.to.min(entry.max_time);
            let Some(processes) = &self.filter.processes else {
                rows.push((series, from.0, to.0));
                continue;
            };
            for &(first_ms, last_ms) in processes.time_ranges_to_include(&entry.labels) {
                let first = from.max(TimestampMs(first_ms).to_ns());
                let last = to.min(TimestampMs(last_ms).last_ns_of_millisecond());
                rows.extend((first <= last).then_some((series, first.0, last.0)));
            }
        }
        rows
    }

    async fn compute(
        &self,
        filter: &SampleFilter,
        partition: &SelectedPartition,
        mut symbols: Arc<dyn SymbolSource>,
        joins_addresses: bool,
    ) -> Result<PartitionSum, ProfileSourceError> {
        let Self { source, context, ref series_filter, .. } = *self;
        let mut sum = PartitionSum::default();
        // A background query reads few of the stacks, so it joins the addresses only of those.
        let joins_later = joins_addresses && context.cache.is_background();
        if joins_addresses && !joins_later {
            symbols = join_addresses(&*symbols, None, context).await;
        }
        if !joins_later && resolve_site(&*symbols, filter).rejects_all() {
            return Ok(sum);
        }
        let sums = StackSums::with_partial_sums(symbols.stack_count());
        let sums = sum_stacks(source, partition, series_filter, filter, sums, true, &mut sum.stats).await?;
        let mut values = sums.into_parts();
        if values.is_empty() {
            return Ok(sum);
        }
        if joins_later {
            let stacks: Vec<_> = values.iter().map(|(stack, _)| *stack).collect();
            symbols = join_addresses(&*symbols, Some(&stacks), context).await;
        }
        // Building the tree of call paths (the call trie) is expensive, and an ingester keeps receiving new stacks. So reuse the tree of
        // an earlier query, and put the stacks that it lacks into a second, small tree.
        let mut newer = Vec::new();
        if let Some(shared) = shared_trie(&*symbols, &mut values, &mut newer, &context.cache) {
            let site = resolve_site(&*shared, filter);
            sum.trees.push(build_tree(&*shared, &site, filter, std::mem::replace(&mut values, newer)));
        }
        if !values.is_empty() {
            sum.trees.push(build_tree(&*symbols, &resolve_site(&*symbols, filter), filter, values));
        }
        Ok(sum)
    }
}

/// Lists the partitions for which the cache already has the sum of the samples that this query selects. Their symbols and samples need not be
/// fetched. To compute the cache keys, it reads the series of the partitions.
///
/// # Errors
/// Fails like [`execute_query`](crate::execute_query()).
#[boxed]
pub async fn partitions_with_cached_call_trees(
    source: &dyn ProfileSource,
    query: &Query,
    context: &QueryContext,
) -> Result<Vec<u32>, ProfileSourceError> {
    let mut summed = Vec::new();
    if !starts_from_sums(query) {
        return Ok(summed);
    }
    let reader = PartitionSumReader::new(source, query, context);
    for partition in reader.select_partitions().await? {
        let Some(mut key) = reader.make_key(reader.filter, &partition).await? else { continue };
        let has_table = matches!(query.reads(), Reads::Sums(SumDetail::Functions))
            && context.cache.get::<ShownRows>(&key).is_some();
        if has_table || reader.find_sum(&mut key).is_some() {
            summed.push(partition.part);
        }
    }
    Ok(summed)
}

/// Whether one sum for each service is enough to answer the query.
pub(crate) fn is_one_sum_per_service(query: &Query) -> bool {
    match query.reads() {
        Reads::Sums(SumDetail::Functions | SumDetail::Paths) => true,
        Reads::SumsOverTime(series) => {
            series.find_only_point(&query.selection).is_some()
                && series.group_by.iter().all(|name| name == label_name::SERVICE_NAME)
        }
        // A trie has no lines and addresses.
        Reads::Sums(SumDetail::Locations) => false,
        Reads::Metadata | Reads::Labels { .. } | Reads::FunctionNames | Reads::Rows { .. } => false,
        Reads::Totals | Reads::Pushes(_) | Reads::SpanIds | Reads::StacksOfEachProfile => false,
    }
}

/// Whether the query is answered from partition sums.
pub(crate) fn starts_from_sums(query: &Query) -> bool {
    let Reads::SumsOverTime(series) = query.reads() else { return is_one_sum_per_service(query) };
    // The total of the stacks that pass a filter needs no names, so it is cheaper without a trie.
    let needs_no_trie = series.functions.is_empty_name_set() && query.filter.stacks.is_some();
    is_one_sum_per_service(query) && reads_rollups(query, series) && query.filter.through.is_none() && !needs_no_trie
}

fn resolve_site(symbols: &dyn SymbolSource, filter: &SampleFilter) -> CallSite {
    CallSite::resolve(symbols, &filter.call_site).require_function(symbols, filter.through.as_deref())
}

/// Converts sums by stack id into a tree of functions. It drops the stacks that do not start with the call path in `site`. It also removes
/// the functions in `filter.leaf_skips` from the leaf end of each stack.
fn build_tree(
    symbols: &dyn SymbolSource,
    site: &CallSite,
    filter: &SampleFilter,
    mut values: Vec<(u32, i64)>,
) -> TrieSum {
    LeafMap::resolve(symbols, &filter.leaf_skips).replace_stacks(symbols, site, &mut values);
    let describe = |node| (symbols.function_node_parent(node), symbols.function_node_name(node));
    match symbols.trie() {
        Some(trie) => TrieSum::from_self_values(trie, values),
        None => TrieSum::new(values, symbols.function_node_count() as usize, describe, |name| symbols.name(name)),
    }
}
