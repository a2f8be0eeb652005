//! Caches the part of a query's answer that comes from blocks entirely within the query's range. When a dashboard refreshes, its range
//! moves but still contains most of these blocks. Only the blocks at both ends must then be read again.
//!
//! This module also caches a service's samples over several days, summed by stack. Different kinds of query can be answered from such a
//! sum.
//!
//! No entry can become outdated. A block never changes, because a delete request replaces it with a new block. Each cache key also includes
//! the version of the uploaded symbols.

use std::any::Any;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_call_tree::top_k::CallTrie;
use flamelake_debuginfo::PerQuerySymbolTableLookup;
use flamelake_model::{MINUTE_MS, StatusError, TimeRange, TimestampMs, TimestampNs, label_name};
use flamelake_query_engine::{
    BlocksKey, BuiltServiceSum, CacheKey, CacheableQueryResult, Keyed, QueryCacheHandle, ServiceSum, ServiceSumBuilder,
    query_needs_location_trees, query_needs_symbols,
};
use flamelake_query_model::query::{CachedBlocks, Kind, PartialAnswer, PartialResult, Query, Reads, SumDetail, kind};

use crate::error::StoreGatewayError;

/// One cached answer may use at most `1 / ANSWER_SHARE` of the result cache. One cached sum of a service's samples may use at most `1 /
/// SUM_SHARE` of it.
const ANSWER_SHARE: u64 = 8;
const SUM_SHARE: u64 = 2;
/// While a service's samples are being summed by stack for the cache, the memory limit is this multiple of the limit for the finished sum.
/// The extra memory is for temporary lookup tables, which are as large as the sum itself.
const BUILDING_FACTOR: usize = 2;
/// A block of at least this compaction level is *lasting*. Blocks of lower levels are soon merged, which makes their cached answers
/// useless.
const LASTING_LEVEL: u32 = 2;

/// The metadata of a block that is needed to look up a cached answer without opening the block.
struct BlockOutline {
    ulid: Ulid,
    is_lasting: bool,
    first: TimestampMs,
    last: TimestampMs,
    native: Vec<NativeService>,
}

/// A service whose stacks contain addresses in native code. These addresses get function names once the symbols of the binaries in
/// `build_ids` are uploaded.
struct NativeService {
    name: String,
    build_ids: Vec<Arc<str>>,
}

impl BlockOutline {
    fn new(block: &BlockMeta) -> Self {
        let native = block.partitions.iter().filter(|partition| !partition.native_build_ids.is_empty());
        let native = native.map(|partition| NativeService {
            name: partition.service_name.clone(),
            build_ids: partition.native_build_ids.iter().map(|id| id.as_str().into()).collect(),
        });
        Self {
            ulid: block.ulid,
            is_lasting: block.level >= LASTING_LEVEL,
            first: TimestampNs(block.min_time_ns).to_ms(),
            last: TimestampNs(block.max_time_ns).to_ms(),
            native: native.collect(),
        }
    }
}

impl Keyed for BlockOutline {
    type Key = Ulid;
}

impl CacheableQueryResult for BlockOutline {
    fn own_bytes(&self) -> usize {
        const TEXT_BYTES: usize = 48;
        let ids = self.native.iter().flat_map(|service| &service.build_ids).map(|id| id.len());
        let names = self.native.iter().map(|service| service.name.len());
        ids.chain(names).map(|bytes| TEXT_BYTES + bytes).sum()
    }
}

struct CachedAnswer(PartialAnswer);

impl CachedAnswer {
    fn new(mut answer: PartialAnswer) -> Self {
        // Copy the call trees, so that the cached answer does not keep a reference to the query's `TopKDemand`. That request can
        // refer to all call paths in the querier's cache, which could then not be freed.
        if let PartialResult::Sums(trees) = &mut answer.result {
            let own = std::mem::take(&mut **trees);
            trees.append(own, usize::MAX);
        }
        Self(answer)
    }
}

impl Keyed for CachedAnswer {
    type Key = BlocksKey;
}

impl CacheableQueryResult for CachedAnswer {
    fn own_bytes(&self) -> usize {
        match &self.0.result {
            PartialResult::Sums(trees) => trees.memory_bytes_excluding_call_tries(),
            other => other.memory_bytes(),
        }
    }

    fn list_tries(&self) -> Vec<Arc<CallTrie>> {
        let PartialResult::Sums(trees) = &self.0.result else { return Vec::new() };
        trees.call_tries().cloned().collect()
    }
}

/// A cache entry which records that the merged call tree of some blocks is too large to cache. Later queries then do not merge it again.
struct OversizedTreeMarker;

impl Keyed for OversizedTreeMarker {
    type Key = BlocksKey;
}

impl CacheableQueryResult for OversizedTreeMarker {
    fn own_bytes(&self) -> usize {
        0
    }
}

/// A cache entry which records that a subquery has run. Merging its call trees by name costs more than computing them, so that is done
/// only if it runs again.
struct SeenMarker;

impl Keyed for SeenMarker {
    type Key = BlocksKey;
}

impl CacheableQueryResult for SeenMarker {
    fn own_bytes(&self) -> usize {
        0
    }
}

/// The cacheable part of a query: the query restricted to a subset of its blocks.
pub(crate) struct Subquery {
    /// The ids of the blocks, in ascending order.
    blocks: Vec<Ulid>,
    is_lasting: bool,
    /// The cache key of the subquery's answer.
    key: BlocksKey,
    /// The part of the query's range in which the blocks have profiles.
    range: TimeRange,
    /// If the query asks for per-function time series that have only one point, the timestamp of that point.
    timestamp: Option<TimestampMs>,
}

impl Subquery {
    /// Builds the part of `query` that covers the blocks in `outlines`. Returns `None` if its answer is not worth caching. The caller must
    /// not mix blocks below the compaction level `LASTING_LEVEL` with blocks at or above it.
    async fn new(
        outlines: &[Arc<BlockOutline>],
        query: &Query,
        names: &PerQuerySymbolTableLookup,
    ) -> Result<Option<Self>, StatusError> {
        let Some(range) = find_range(outlines, query) else { return Ok(None) };
        let is_lasting = outlines[0].is_lasting;
        let cached = CachedBlocks { range, count: outlines.len(), are_lasting: is_lasting };
        let Some(kept_query) = query.to_cache_key(cached) else { return Ok(None) };
        let blocks: Vec<_> = outlines.iter().map(|outline| outline.ulid).collect();
        let names_version = names.symbols_cache_key(&list_build_ids(outlines, query)).await?;
        let sources = CacheKey::from_inputs(&(&blocks, names_version));
        let timestamp = if let Reads::SumsOverTime(series) = query.reads() {
            series.find_only_point(&query.selection)
        } else {
            None
        };
        Ok(Some(Self { blocks, is_lasting, key: BlocksKey { blocks: sources, query: kept_query }, range, timestamp }))
    }

    /// Returns the ids of the subquery's blocks, in ascending order.
    pub(crate) fn blocks(&self) -> &[Ulid] {
        &self.blocks
    }

    /// Records that the subquery has run, and returns whether it had run before.
    fn mark_as_seen(&self, cache: &QueryCacheHandle) -> bool {
        let was_seen = cache.get::<SeenMarker>(&self.key).is_some();
        if !was_seen {
            cache.try_insert_long_lived(&self.key, &Arc::new(SeenMarker));
        }
        was_seen
    }

    /// Returns the key of the service sum that `builder` makes of these blocks.
    fn sum_key(&self, builder: &ServiceSumBuilder) -> BlocksKey {
        BlocksKey { blocks: self.key.blocks, query: Query::clone(builder.sample_selection_query()) }
    }
}

/// Returns the part of the query's range in which the blocks have profiles.
fn find_range(outlines: &[Arc<BlockOutline>], query: &Query) -> Option<TimeRange> {
    let (from, to) = query.scan_time_range();
    let first = outlines.iter().map(|outline| outline.first).min()?;
    let last = outlines.iter().map(|outline| outline.last).max()?;
    TimeRange::new(first.max(from.to_ms()), last.min(to.to_ms())).ok()
}

/// Lists the build ids of the binaries whose symbols can change the answer. Services that the query does not select are ignored.
fn list_build_ids(outlines: &[Arc<BlockOutline>], query: &Query) -> Vec<Arc<str>> {
    if !query_needs_symbols(query) {
        return Vec::new();
    }
    let selector = &query.selection.selector;
    let native = outlines.iter().flat_map(|outline| &outline.native);
    let selected =
        native.filter(|service| selector.may_match_series_with_label(label_name::SERVICE_NAME, &service.name));
    let mut ids: Vec<_> = selected.flat_map(|service| &service.build_ids).collect();
    ids.sort_unstable();
    ids.dedup();
    ids.into_iter().cloned().collect()
}

/// Caches the basic metadata of a block that a query has opened. Later queries need it to look up cached answers without opening the block.
pub(crate) fn cache_block_outline(cache: &QueryCacheHandle, block: &BlockMeta) {
    let key = &block.ulid;
    if cache.get::<BlockOutline>(key).is_none() {
        cache.try_insert(key, &Arc::new(BlockOutline::new(block)));
    }
}

/// Splits off up to two subqueries whose answers can be cached: one for compacted blocks (level `LASTING_LEVEL` or higher), and one for
/// newer blocks. They are separate so that a new block does not invalidate the cached answer for the compacted ones. `blocks` must be in
/// ascending order.
pub(crate) async fn choose_subqueries(
    cache: &QueryCacheHandle,
    names: &PerQuerySymbolTableLookup,
    blocks: &[Ulid],
    query: &Query,
) -> Result<Vec<Subquery>, StatusError> {
    let (from, to) = query.scan_time_range();
    let from = from.to_ms();
    let to = to.to_ms();
    let outlines = blocks.iter().filter_map(|block| cache.get::<BlockOutline>(block));
    let (mut lasting, mut newer): (Vec<_>, Vec<_>) = outlines.partition(|outline| outline.is_lasting);
    drop_outermost(&mut lasting);
    let is_whole = |outline: &Arc<BlockOutline>| from <= outline.first && outline.last <= to;
    // Normally only blocks that are entirely within the range are cached. The exception is a range of whole minutes that contains no whole
    // compacted block: there, cache the answer from the overlapping compacted blocks too. Comparisons split a day into such ranges, and
    // later comparisons query the same ranges again.
    let is_round = (from.0 % MINUTE_MS, to.0 % MINUTE_MS) == (0, MINUTE_MS - 1);
    if !is_round || lasting.iter().any(is_whole) {
        lasting.retain(is_whole);
    }
    newer.retain(|outline| is_whole(outline) && !is_cut_by_weights(outline, query));
    let mut subqueries = Vec::new();
    for outlines in [lasting, newer] {
        subqueries.extend(Subquery::new(&outlines, query, names).await?);
    }
    Ok(subqueries)
}

/// Records that a query has read `blocks`. Call it if some of them were unknown before, so that its subqueries could not be chosen.
pub(crate) async fn mark_subqueries_as_seen(
    cache: &QueryCacheHandle,
    names: &PerQuerySymbolTableLookup,
    blocks: &[Ulid],
    query: &Query,
) -> Result<(), StatusError> {
    if matches!(query.kind, Kind::CallTree(_)) {
        for subquery in choose_subqueries(cache, names, blocks, query).await? {
            subquery.mark_as_seen(cache);
        }
    }
    Ok(())
}

/// Whether [`cache_block_outline`] has been called for all `blocks`.
pub(crate) fn are_blocks_known(cache: &QueryCacheHandle, blocks: &[Ulid]) -> bool {
    blocks.iter().all(|block| cache.get::<BlockOutline>(block).is_some())
}

/// Whether a weight group of a table has only some of a process's profiles in the block. That is usual near the ends of the range, and
/// moves with it. Such a block would change the cache key of all others with each refresh.
fn is_cut_by_weights(outline: &BlockOutline, query: &Query) -> bool {
    let is_table = matches!(query.reads(), Reads::Sums(SumDetail::Functions));
    is_table
        && query.process_filter().is_some_and(|processes| processes.changes_within((outline.first.0, outline.last.0)))
}

/// Removes the oldest and the newest blocks from the set whose answer is cached, if enough blocks remain. As a dashboard's range moves,
/// these blocks enter and leave it. Each such change would alter the cache key of the whole set.
fn drop_outermost(outlines: &mut Vec<Arc<BlockOutline>>) {
    let Some(newest) = outlines.iter().map(|outline| outline.first).max() else { return };
    let Some(oldest) = outlines.iter().map(|outline| outline.last).min() else { return };
    let is_inner = |outline: &Arc<BlockOutline>| oldest < outline.first && outline.last < newest;
    if outlines.iter().filter(|outline| is_inner(outline)).count() >= kind::MERGED_BLOCKS_MIN {
        outlines.retain(is_inner);
    }
}

/// Stores the answers of subqueries in the cache of results.
#[derive(Debug)]
pub(crate) struct AnswerCache {
    answer_bytes_max: usize,
    sum_bytes_max: usize,
}

impl AnswerCache {
    /// Creates the cache. `bytes_max` is the size of the result cache in which the answers are stored.
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { answer_bytes_max: (bytes_max / ANSWER_SHARE) as usize, sum_bytes_max: (bytes_max / SUM_SHARE) as usize }
    }

    pub(crate) fn get(cache: &QueryCacheHandle, subquery: &Subquery, query: &Query) -> Option<PartialAnswer> {
        let kept = cache.get::<CachedAnswer>(&subquery.key)?;
        let mut result = if let (PartialResult::Sums(sums), Kind::CallTree(tree)) = (&kept.0.result, &query.kind) {
            let keeper: Arc<dyn Any + Send + Sync> = Arc::<CachedAnswer>::clone(&kept);
            Box::new(sums.clone_referencing_cache_entry(tree.demand.clone(), &keeper)).into()
        } else {
            kept.0.result.clone()
        };
        // The cached point has the timestamp of the query that computed it, so replace it with this query's timestamp.
        if let (PartialResult::FunctionSeries(series), Some(timestamp)) = (&mut result, subquery.timestamp) {
            for point in series.functions.iter_mut().flat_map(|line| &mut line.points) {
                point.timestamp = timestamp;
            }
            for point in series.totals.iter_mut().flat_map(|line| &mut line.points) {
                point.timestamp = timestamp;
            }
        }
        Some(PartialAnswer { result, stats: kept.0.stats.clone() })
    }

    /// Returns a builder that sums one service's samples by stack over the blocks of `subquery`. The query can then be answered from that
    /// sum, which is cached. Returns `None` if the sum cannot answer the query or is not worth building.
    ///
    /// Building a sum takes the location trees of all blocks. A query that needs only their function trees is cheaper without it, and uses
    /// it only if it is cached.
    pub(crate) fn plan_sum(
        &self,
        cache: &QueryCacheHandle,
        subquery: &Subquery,
        query: &Query,
    ) -> Option<ServiceSumBuilder> {
        if !subquery.is_lasting || subquery.blocks.len() < kind::MERGED_BLOCKS_MIN {
            return None;
        }
        let builder =
            ServiceSumBuilder::for_query_if_cacheable(query, subquery.range, BUILDING_FACTOR * self.sum_bytes_max)?;
        let is_cached = cache.get::<ServiceSum>(&subquery.sum_key(&builder)).is_some();
        (is_cached || query_needs_location_trees(query)).then_some(builder)
    }

    /// Returns a service's samples summed by stack, from the cache if possible. Otherwise it runs `build`, which returns the sum and
    /// whether it includes all rows.
    ///
    /// A web page sends several queries at once. Only one of them builds the sum, and the others wait for it.
    pub(crate) async fn get_or_build_sum(
        &self,
        cache: &QueryCacheHandle,
        subquery: &Subquery,
        builder: &ServiceSumBuilder,
        build: impl Future<Output = Result<BuiltServiceSum, StatusError>>,
    ) -> Result<Arc<ServiceSum>, StatusError> {
        let key = &subquery.sum_key(builder);
        let _only_builder = cache.lock_key::<ServiceSum>(key).await;
        if let Some(sum) = cache.get::<ServiceSum>(key) {
            return Ok(sum);
        }
        let BuiltServiceSum { sum, is_complete } = build.await?;
        let sum = Arc::new(sum);
        if is_complete && sum.memory_bytes() <= self.sum_bytes_max {
            cache.try_insert_long_lived(key, &sum);
        }
        Ok(sum)
    }

    /// If the cache has a sum of a service's samples that can answer `subquery`, marks that sum as recently used. This keeps it from being
    /// evicted while queries are served from cached answers. Rebuilding the sum would require reading the block of every day.
    pub(crate) fn touch_sum(&self, cache: &QueryCacheHandle, subquery: &Subquery, query: &Query) {
        // Planning looks the sum up, which counts as a use.
        self.plan_sum(cache, subquery, query);
    }

    /// Caches an answer if it is complete and small enough. Returns the answer, with its trees compacted.
    pub(crate) async fn insert(
        &self,
        cache: &QueryCacheHandle,
        subquery: &Subquery,
        mut answer: PartialAnswer,
    ) -> Result<PartialAnswer, StatusError> {
        if !answer.stats.excluded.is_empty() || cache.get::<OversizedTreeMarker>(&subquery.key).is_some() {
            return Ok(answer);
        }
        let bytes_max = self.answer_bytes_max;
        let fits = match answer.result {
            PartialResult::Sums(ref trees) if trees.call_tries().count() > 1 && !subquery.mark_as_seen(cache) => false,
            PartialResult::Sums(mut trees) => {
                let compact = move || {
                    (trees.try_merge_into_single_tree(bytes_max) && trees.current_memory_bytes() <= bytes_max, trees)
                };
                let done = flamelake_runtime::spawn_blocking(compact).await;
                let (fits, trees) =
                    done.map_err(|error| StatusError::from_error_with_code(&StoreGatewayError::Worker(error)))?;
                if !fits {
                    cache.try_insert_long_lived(&subquery.key, &Arc::new(OversizedTreeMarker));
                }
                answer.result = PartialResult::Sums(trees);
                fits
            }
            ref other => other.memory_bytes() <= bytes_max,
        };
        if fits {
            cache.try_insert_long_lived(&subquery.key, &Arc::new(CachedAnswer::new(answer.clone())));
        }
        Ok(answer)
    }
}
