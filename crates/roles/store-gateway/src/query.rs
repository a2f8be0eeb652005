//! Runs one query: reads its blocks concurrently and merges their results as they arrive.

use std::ops::Range;
use std::sync::Arc;

use flamelake_api::roles::StoreGatewayQuery;
use flamelake_block::meta::{BlockMeta, PartitionMeta, Ulid};
use flamelake_block::reader::{BlockReader, READ_AHEAD_BYTES_MAX, ReadCounter};
use flamelake_debuginfo::{PerQuerySymbolTableLookup, SymbolisedProfileSource};
use flamelake_model::{StatusError, TenantId, TimeRange, TimestampMs, TimestampNs, label_name};
use flamelake_query_engine::{
    BlockReadPlan, BuiltServiceSum, PartitionSubsetView, ProfileSourceError, QueryContext, ServiceSumBuilder,
    execute_query, execute_query_in_context, partitions_with_cached_call_trees,
};
use flamelake_query_model::query::{PartialAnswer, Query, Reads};
use flamelake_runtime::fair::JobId;
use futures::FutureExt as _;
use futures::future::try_join_all;
use tokio::task::JoinSet;
use tracing::{Instrument, warn};

use crate::answer_cache::{
    AnswerCache, Subquery, are_blocks_known, cache_block_outline, choose_subqueries, mark_subqueries_as_seen,
};
use crate::block_cache::CacheTier;
use crate::error::StoreGatewayError;
use crate::shared::GatewayState;
use crate::shares::split_by_work;
use crate::total::{MergedAnswer, PartialAnswers};

/// A query that is short of memory reads a block in batches of about this many stacks. A service is never split, so one with more stacks
/// makes a larger batch.
const FRUGAL_STACKS_MAX: u64 = 200_000;

/// The result of reading one block.
enum BlockAnswer {
    /// Partial answers that add up to the block's answer.
    Answer(PartialAnswers),
    /// The block is damaged. The text gives its name and the reason.
    Excluded(String),
}

pub(crate) async fn query(
    shared: &Arc<GatewayState>,
    request: StoreGatewayQuery,
) -> Result<PartialAnswer, StatusError> {
    let blocks = parse(shared, &request).map_err(|error| StatusError::from_error_with_code(&error))?;
    let StoreGatewayQuery { tenant, query, exclude_missing, is_background, memory, .. } = request;
    if is_background {
        shared.cache.make_room_in_background(&tenant).await;
    }
    let cache = shared.results.begin_query(&tenant, shared.clock.monotonic()).in_background(is_background);
    let names = PerQuerySymbolTableLookup::new(&tenant, shared.symboliser.as_ref()).in_background(is_background);
    let read = BlockRead {
        shared: Arc::clone(shared),
        context: QueryContext { cache, memory },
        names: Arc::new(names),
        tenant,
        query: Arc::new(query),
        exclude_missing,
        tier: if is_background { CacheTier::Background } else { CacheTier::Main },
        job: JobId::unique(),
        counter: ReadCounter::default(),
        sum: None,
    };
    let attempt = async |memory| {
        let mut read = read.clone();
        read.context.memory = memory;
        match read.context.memory.should_minimise_memory_use() {
            true => Box::pin(read_sequentially(&read, &blocks)).await?.finish().await,
            false => Box::pin(read_with_cache(&read, &blocks)).await?.finish().await,
        }
    };
    let mut answer = shared.budget.run_query(&read.context.memory, attempt).await?;
    answer.stats.block_bytes = read.counter.bytes();
    shared.metrics.samples.inc_by(answer.stats.samples);
    let lookups = read.context.cache.hits_and_misses();
    shared.metrics.sums_computed.inc_by(lookups.misses);
    shared.metrics.sums_reused.inc_by(lookups.hits);
    shared.metrics.result_cache_bytes.set(shared.results.memory_bytes() as i64);
    Ok(answer)
}

/// The context that all block reads of one query share.
#[derive(Clone)]
struct BlockRead {
    shared: Arc<GatewayState>,
    context: QueryContext,
    names: Arc<PerQuerySymbolTableLookup>,
    tenant: TenantId,
    query: Arc<Query>,
    exclude_missing: bool,
    tier: CacheTier,
    job: JobId,
    counter: ReadCounter,
    /// If set, this builder adds up the samples of all blocks by stack, so that later queries of the same service can reuse the totals.
    /// Reading a block then returns a partial answer only for the rows that the builder could not take.
    sum: Option<Arc<ServiceSumBuilder>>,
}

/// Answers the cacheable parts of the query, its *subqueries*, through the answer cache. Reads the remaining blocks directly.
async fn read_with_cache(read: &BlockRead, blocks: &[Ulid]) -> Result<MergedAnswer, StatusError> {
    // The answers of a background query are not cached, so they need not be computed in parts. Blocks with copies are soon merged,
    // and the sum of a service cannot hide any rows.
    if read.tier == CacheTier::Background || read.query.filter.copies.is_some() {
        return Box::pin(read_concurrently(read, blocks)).await;
    }
    let were_known = are_blocks_known(&read.context.cache, blocks);
    let subqueries = choose_subqueries(&read.context.cache, &read.names, blocks, &read.query).await?;
    let is_in_subquery =
        |block: &Ulid| subqueries.iter().any(|subquery| subquery.blocks().binary_search(block).is_ok());
    let others: Vec<_> = blocks.iter().copied().filter(|block| !is_in_subquery(block)).collect();
    let of_subqueries =
        try_join_all(subqueries.iter().map(|subquery| answer_subquery(read, subquery)).collect::<Vec<_>>());
    let (answers, mut total) = futures::try_join!(of_subqueries, Box::pin(read_concurrently(read, &others)))?;
    if !were_known {
        mark_subqueries_as_seen(&read.context.cache, &read.names, blocks, &read.query).await?;
    }
    for parts in answers {
        total = total.add(parts).await?;
    }
    Ok(total)
}

/// Returns the cached answer for the blocks of `subquery`, or else computes and caches it.
async fn answer_subquery(read: &BlockRead, subquery: &Subquery) -> Result<PartialAnswers, StatusError> {
    read.shared.answers.touch_sum(&read.context.cache, subquery, &read.query);
    let answer = match AnswerCache::get(&read.context.cache, subquery, &read.query) {
        Some(answer) => answer,
        None => {
            let answer = Box::pin(read_subquery(read, subquery)).await?.finish().await?;
            read.shared.answers.insert(&read.context.cache, subquery, answer).await?
        }
    };
    let mut parts = PartialAnswers::default();
    parts.push(answer, &read.context.memory).await;
    Ok(parts)
}

/// Computes the answer for the blocks of `subquery`. If possible, it uses the service's per-stack sample totals, which are cached for later
/// queries. Otherwise it reads each block.
async fn read_subquery(read: &BlockRead, subquery: &Subquery) -> Result<MergedAnswer, StatusError> {
    let BlockRead { shared, query, .. } = read;
    let Some(builder) = shared.answers.plan_sum(&read.context.cache, subquery, query).map(Arc::new) else {
        return read_concurrently(read, subquery.blocks()).await;
    };
    let mut total = MergedAnswer::new(query, &read.context.memory);
    let build = async {
        total = read_concurrently(&BlockRead { sum: Some(Arc::clone(&builder)), ..read.clone() }, subquery.blocks())
            .await?;
        let BuiltServiceSum { sum, is_complete } = builder.finish();
        Ok(BuiltServiceSum { sum, is_complete: is_complete && total.is_complete() })
    };
    let sum = shared.answers.get_or_build_sum(&read.context.cache, subquery, &builder, Box::pin(build)).await?;
    let _charge = read.context.memory.reserve(sum.memory_bytes()).await;
    let mut parts = PartialAnswers::default();
    match read.compute(sum.run_query(query, &read.context)).await {
        Ok(answer) => parts.push(answer, &read.context.memory).await,
        Err(ProfileSourceError::Status(status)) => return Err(status),
        Err(error) => return Err(StatusError::internal(error.to_string())),
    }
    total.add(parts).await
}

/// Reads several blocks at a time. This is fast, but each block in progress holds its own answer in memory.
async fn read_concurrently(read: &BlockRead, blocks: &[Ulid]) -> Result<MergedAnswer, StatusError> {
    let mut total = MergedAnswer::new(&read.query, &read.context.memory);
    // Dropping the set aborts its tasks, so a cancelled query stops reading.
    let mut tasks = JoinSet::new();
    let mut sum_charge = read.context.memory.reserve_nothing();
    let mut waiting = blocks.iter().copied().peekable();
    loop {
        while let Some(&block) = waiting.peek() {
            let permits = &read.shared.permits;
            let permit = if tasks.is_empty() {
                Some(permits.take_first(&read.tenant).await)
            } else {
                permits.try_take_further()
            };
            let Some(permit) = permit else { break };
            waiting.next();
            let span = tracing::trace_span!(target: "flamelake::span", "read block", %block);
            tasks.spawn(read.clone().execute_all(block).instrument(span).map(|done| (done, permit)));
        }
        let Some(done) = tasks.join_next().await else { return Ok(total) };
        // The permit is kept until the answer is merged, because that uses memory until then.
        let (done, _permit) =
            done.map_err(|error| StatusError::from_error_with_code(&StoreGatewayError::Worker(error)))?;
        match done? {
            BlockAnswer::Answer(parts) => total = total.add(parts).await?,
            BlockAnswer::Excluded(note) => total.exclude(note),
        }
        sum_charge.resize_to_bytes(read.sum.as_ref().map_or(0, |sum| sum.memory_bytes())).await;
    }
}

/// Reads the blocks one at a time, and a few services of each block at a time. This needs little more memory than the merged answer itself.
/// If a block is damaged, the services that were already read from it remain in the answer.
async fn read_sequentially(read: &BlockRead, blocks: &[Ulid]) -> Result<MergedAnswer, StatusError> {
    let BlockRead { shared, tenant, query, .. } = read;
    let mut total = MergedAnswer::new(query, &read.context.memory);
    for &block in blocks {
        let _permit = shared.permits.take_first(tenant).await;
        let mut next = Some(0);
        while let Some(first) = next.take() {
            let few = execute_block(read, block, |meta| next_partition_batch(meta, first)).await;
            match few {
                Ok((parts, rest)) => {
                    total = total.add(parts).await?;
                    next = rest;
                }
                Err(error) => total.exclude(read.exclude(block, error).await?),
            }
        }
        shared.metrics.blocks_read.inc();
    }
    Ok(total)
}

/// The next batch of partitions, starting at `first`, with about [`FRUGAL_STACKS_MAX`] stacks in total. It has at least one partition.
fn next_partition_batch(meta: &BlockMeta, first: usize) -> Range<usize> {
    let mut stacks = 0;
    let has_room = |partition: &&PartitionMeta| {
        let before = stacks;
        stacks += partition.tables.stacks.count;
        before < FRUGAL_STACKS_MAX
    };
    first..first + meta.partitions.iter().skip(first).take_while(has_room).count()
}

fn parse(shared: &GatewayState, request: &StoreGatewayQuery) -> Result<Vec<Ulid>, StoreGatewayError> {
    let blocks = request.blocks.len();
    let max = shared.config.blocks_per_query_max;
    if blocks > max {
        return Err(StoreGatewayError::TooManyBlocks { blocks, max });
    }
    let parse = |name: &String| Ulid::from_string(name).map_err(|_| StoreGatewayError::BadName { block: name.clone() });
    let mut blocks = request.blocks.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    // A block that is named twice must be counted only once.
    blocks.sort_unstable();
    blocks.dedup();
    Ok(blocks)
}

impl BlockRead {
    /// Runs a part of the query in its turns on the CPU cores, and counts the bytes that it reads.
    fn compute<F: Future>(&self, part: F) -> impl Future<Output = F::Output> + use<F> {
        self.shared.budget.compute(&self.tenant, self.counter.count_reads_of(part)).part_of(self.job)
    }

    async fn execute_all(self, block: Ulid) -> Result<BlockAnswer, StatusError> {
        let shared = &self.shared;
        match execute_block(&self, block, |meta| 0..meta.partitions.len()).await {
            Ok((parts, _)) => {
                shared.metrics.blocks_read.inc();
                Ok(BlockAnswer::Answer(parts))
            }
            Err(error) => self.exclude(block, error).await.map(BlockAnswer::Excluded),
        }
    }

    /// Handles a failed read of `block`. If the query can continue without the block, returns a warning for the answer that names the block
    /// and its damage. Otherwise returns the error that fails the query.
    async fn exclude(&self, block: Ulid, error: ProfileSourceError) -> Result<String, StatusError> {
        let Self { shared, tenant, exclude_missing, .. } = self;
        match error {
            ProfileSourceError::Status(status) => Err(status),
            // The compactor may have replaced the block since the query was planned. This error makes the querier plan again.
            ProfileSourceError::Damaged { name, reason, missing: true } if !exclude_missing => {
                shared.metrics.blocks_missing.with_label_values(&[tenant.as_str()]).inc();
                shared.cache.evict(tenant, block).await;
                Err(StatusError::from_error_with_code(&StoreGatewayError::Missing { block: name, reason }))
            }
            ProfileSourceError::Damaged { name, reason, missing: _ } => {
                shared.metrics.blocks_excluded.with_label_values(&[tenant.as_str()]).inc();
                shared.cache.evict(tenant, block).await;
                // Log the warning once per block, not for every query that reads the block.
                if shared.record_damage(tenant, block) {
                    warn!(%tenant, %block, %reason, "a block is damaged, so queries cannot read its profiles: see docs/runbooks/storage.md#flamelakeblockdamaged");
                }
                Ok(format!("block {name}: {reason}"))
            }
        }
    }
}

/// Runs the query on the range of the block's partitions that `select` returns. Returns the partial answers, and the index of the next
/// partition if the block has more.
async fn execute_block(
    read: &BlockRead,
    block: Ulid,
    select: impl FnOnce(&BlockMeta) -> Range<usize>,
) -> Result<(PartialAnswers, Option<usize>), ProfileSourceError> {
    let BlockRead { shared, tenant, query, sum, .. } = read;
    let reader = shared.cache.get(read.tier, tenant, block).await.map_err(|error| ProfileSourceError::from(&*error))?;
    // A background query caches no results, so each one would build this outline of all services in vain.
    if read.tier == CacheTier::Main {
        cache_block_outline(&read.context.cache, reader.meta());
    }
    let before = reader.memory_bytes();
    let selected = select(reader.meta());
    let query = widen_to_whole_days(reader.meta(), sum.as_ref().map_or(query, |sum| sum.sample_selection_query()));
    let mut unread = list_selected_services(&reader.meta().partitions[selected.clone()], &query);
    let mut parts = PartialAnswers::default();
    let planning = async {
        if sum.is_none() {
            parts = answer_from_sums(read, &reader, &query, &mut unread).await?;
        }
        let some = PartitionSubsetView::new(&reader, &unread);
        BlockReadPlan::for_query(
            &reader,
            &SymbolisedProfileSource::new(&some, &read.names, &read.context.cache),
            &query,
        )
        .await
    };
    let plan = read.compute(Box::pin(planning)).await?;
    let mut rest = None;
    match plan {
        Some(plan) => {
            parts.append(execute_plan(read, &reader, &query, plan).await?);
            rest = Some(selected.end).filter(|rest| *rest < reader.meta().partitions.len());
        }
        None => parts.push(read.compute(execute_query(&*reader, &query)).await?, &read.context.memory).await,
    }
    // A reader caches the data that it has loaded, so update its size in the block cache.
    if reader.memory_bytes() != before {
        shared.cache.update_weight(read.tier, tenant, block, reader).await;
    }
    Ok((parts, rest))
}

fn list_selected_services(partitions: &[PartitionMeta], query: &Query) -> Vec<u16> {
    let selector = &query.selection.selector;
    let selected = partitions
        .iter()
        .filter(|partition| selector.may_match_series_with_label(label_name::SERVICE_NAME, &partition.service_name));
    selected.map(|partition| partition.part).collect()
}

/// Answers the query from cached sums of samples where possible, without reading from the bucket. `unread` lists partitions of the block,
/// each of which holds data of one service. The partitions that were answered are removed from it.
async fn answer_from_sums(
    read: &BlockRead,
    reader: &BlockReader,
    query: &Query,
    unread: &mut Vec<u16>,
) -> Result<PartialAnswers, ProfileSourceError> {
    let BlockRead { names, context, .. } = read;
    let mut summed: Vec<_> = unread.iter().copied().filter(|part| reader.are_series_cached(*part)).collect();
    let candidates = PartitionSubsetView::new(reader, &summed);
    let found = partitions_with_cached_call_trees(
        &SymbolisedProfileSource::new(&candidates, names, &context.cache),
        query,
        context,
    )
    .await?;
    summed.retain(|part| found.binary_search(&u32::from(*part)).is_ok());
    unread.retain(|part| summed.binary_search(part).is_err());
    let mut parts = PartialAnswers::default();
    if !summed.is_empty() {
        let some = PartitionSubsetView::new(reader, &summed);
        parts
            .push(
                execute_query_in_context(&SymbolisedProfileSource::new(&some, names, &context.cache), query, context)
                    .await?,
                &read.context.memory,
            )
            .await;
    }
    Ok(parts)
}

/// Widens the time range of a query for one block, so that the block's precomputed daily sums can be read instead of single profiles. For
/// example, a range that ends now does not cover all of today, although it covers all of today's profiles in the block.
///
/// An end of the range is moved only if the block has no profiles beyond it, so the result does not change. It is moved to at least one day
/// before the block's first profile, or after its last. Only queries for one sum are widened.
fn widen_to_whole_days(meta: &BlockMeta, query: &Arc<Query>) -> Arc<Query> {
    const DAY_MS: i64 = 86_400_000;
    let mut query = Arc::clone(query);
    if !matches!(query.reads(), Reads::Sums(_)) {
        return query;
    }
    let first = TimestampNs(meta.min_time_ns).to_ms().0;
    let last = TimestampNs(meta.max_time_ns).to_ms().0;
    let start = query.selection.range.start();
    let end = query.selection.range.end();
    let start = if start.0 <= first { TimestampMs(start.0.min(first.saturating_sub(DAY_MS))) } else { start };
    let end = if end.0 >= last { TimestampMs(end.0.max(last.saturating_add(DAY_MS))) } else { end };
    if let Ok(range) = TimeRange::new(start, end) {
        Arc::make_mut(&mut query).selection.range = range;
    }
    query
}

async fn execute_plan(
    read: &BlockRead,
    reader: &Arc<BlockReader>,
    query: &Arc<Query>,
    plan: BlockReadPlan,
) -> Result<PartialAnswers, ProfileSourceError> {
    let plan = Arc::new(plan);
    let mut answers = PartialAnswers::default();
    for run in plan.split_into_prefetch_batches(reader)? {
        let _ahead = read.compute(plan.prefetch_query_inputs(reader, query, run)).await?;
        let shares = split_by_work(
            run,
            |part| plan.estimate_partition_cost(reader, part),
            flamelake_runtime::usable_cpu_cores(),
        );
        let ahead_bytes_max = READ_AHEAD_BYTES_MAX / shares.len().max(1) as u64;
        let mut shares = shares.into_iter().map(|parts| {
            let reader = Arc::clone(reader);
            let query = Arc::clone(query);
            let plan = Arc::clone(&plan);
            execute_partitions(read.clone(), reader, query, plan, parts.to_vec(), ahead_bytes_max)
        });
        // Run the first group of partitions in the current task, so that a small query spawns no tasks.
        let first = shares.next();
        let mut others: JoinSet<_> = shares.map(Instrument::in_current_span).collect();
        if let Some(first) = first {
            answers.append(first.await?);
        }
        while let Some(done) = others.join_next().await {
            answers
                .append(done.map_err(|error| StatusError::from_error_with_code(&StoreGatewayError::Worker(error)))??);
        }
    }
    Ok(answers)
}

/// Runs the query on the partitions `parts` of one block. The samples are fetched in batches, and each batch gives one partial answer.
async fn execute_partitions(
    read: BlockRead,
    reader: Arc<BlockReader>,
    query: Arc<Query>,
    plan: Arc<BlockReadPlan>,
    parts: Vec<u16>,
    ahead_bytes_max: u64,
) -> Result<PartialAnswers, ProfileSourceError> {
    let answers = async {
        let samples = plan.locate_samples(&reader, &query, &parts).await?;
        let mut answers = PartialAnswers::default();
        let mut rest = &*parts;
        while !rest.is_empty() {
            let step = samples.leading_partitions_that_fit(&reader, rest, ahead_bytes_max).boxed().await?;
            let _ahead = samples.prefetch_samples(&reader, step).boxed().await?;
            samples.decode_into_cache(&reader, step).boxed().await?;
            let together = plan.list_partitions_to_run(&reader, &query, step);
            let some = plan.view(&reader, &together);
            let source = SymbolisedProfileSource::new(&some, &read.names, &read.context.cache);
            match &read.sum {
                None => {
                    answers
                        .push(execute_query_in_context(&source, &query, &read.context).await?, &read.context.memory)
                        .await
                }
                Some(sum) => {
                    let uncached = QueryContext { memory: read.context.memory.clone(), ..QueryContext::default() };
                    for full in sum.add_samples_and_spill(&source, &query).await? {
                        answers.push(full.run_query(&read.query, &uncached).await?, &read.context.memory).await;
                    }
                }
            }
            rest = &rest[step.len()..];
        }
        Ok(answers)
    };
    read.compute(answers).await
}
