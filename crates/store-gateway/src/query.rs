//! One question: its blocks side by side, their answers merged as they come.

use std::sync::Arc;

use flamelake_api::roles::StoreGatewayQuery;
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::{AHEAD_BYTES_MAX, BlockReader};
use flamelake_debuginfo::Symbolised;
use flamelake_model::query::{PartialAnswer, PartialQuery};
use flamelake_model::{StatusError, TenantId, TimeRange, TimestampMs, TimestampNs};
use flamelake_query_engine::{BlockPlan, Merger, SomePartitions, SourceError, execute};
use futures::FutureExt as _;
use tokio::task::JoinSet;
use tracing::{Instrument, warn};

use crate::error::StoreGatewayError;
use crate::read_budget::Reservation;
use crate::shared::Shared;
use crate::shares::shares;

/// What reading one block gave.
enum BlockAnswer {
    /// Parts that add up to it.
    Answer(Vec<PartialAnswer>),
    /// Damaged: its name and what is wrong.
    SetAside(String),
}

pub(crate) async fn query(shared: &Arc<Shared>, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
    let blocks = parse(shared, &request).map_err(|error| StatusError::from_coded(&error))?;
    let query = Arc::new(request.query);
    let set_missing_aside = request.set_missing_aside;
    let mut merger = Merger::new(&query);
    // Dropping the set ends its tasks: a query that is given up reads no further.
    let mut tasks = JoinSet::new();
    let mut waiting = blocks.into_iter().peekable();
    loop {
        while let Some(&block) = waiting.peek()
            && let Some(reservation) = reserve(shared, tasks.len())
        {
            waiting.next();
            let read = read(Arc::clone(shared), request.tenant.clone(), block, Arc::clone(&query), set_missing_aside);
            let read = read.instrument(tracing::trace_span!(target: "flamelake::span", "read block", %block));
            tasks.spawn(read.map(|done| (done, reservation)));
        }
        let Some(done) = tasks.join_next().await else { break };
        // A partial answer holds its memory until it is merged.
        let (done, _reservation) = done.map_err(|error| StatusError::from_coded(&StoreGatewayError::Worker(error)))?;
        merger = merge(merger, done?).await?;
    }
    let answer = merger.finish()?;
    shared.metrics.samples.inc_by(answer.stats.samples);
    Ok(answer)
}

/// Room for the next block of a query that is `reading` some already.
fn reserve(shared: &Shared, reading: usize) -> Option<Reservation> {
    match reading {
        0 => Some(shared.budget.reserve()),
        _ if reading < shared.config.blocks_concurrent_max => shared.budget.try_reserve(),
        _ => None,
    }
}

/// Trees and profiles take milliseconds to merge: not on a thread that serves sockets.
async fn merge(mut merger: Merger, done: BlockAnswer) -> Result<Merger, StatusError> {
    match done {
        BlockAnswer::SetAside(note) => {
            merger.set_aside(note);
            Ok(merger)
        }
        BlockAnswer::Answer(parts) => {
            let is_quick = merger.is_quick(&parts);
            let add = move || parts.into_iter().try_for_each(|part| merger.add(part)).map(|()| merger);
            if is_quick {
                return add();
            }
            let added = flamelake_runtime::spawn_blocking(add).await;
            added.map_err(|error| StatusError::from_coded(&StoreGatewayError::Worker(error)))?
        }
    }
}

fn parse(shared: &Shared, request: &StoreGatewayQuery) -> Result<Vec<Ulid>, StoreGatewayError> {
    let (blocks, max) = (request.blocks.len(), shared.config.blocks_per_query_max);
    if blocks > max {
        return Err(StoreGatewayError::TooManyBlocks { blocks, max });
    }
    let parse = |name: &String| Ulid::from_string(name).map_err(|_| StoreGatewayError::BadName { block: name.clone() });
    let mut blocks = request.blocks.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    // A block that is named twice still counts once.
    blocks.sort_unstable();
    blocks.dedup();
    Ok(blocks)
}

async fn read(
    shared: Arc<Shared>,
    tenant: TenantId,
    block: Ulid,
    query: Arc<PartialQuery>,
    set_missing_aside: bool,
) -> Result<BlockAnswer, StatusError> {
    let _turn = shared.turns.acquire(&tenant).await;
    match execute_block(&shared, &tenant, block, &query).await {
        Ok(parts) => {
            shared.metrics.blocks_read.inc();
            Ok(BlockAnswer::Answer(parts))
        }
        Err(SourceError::Status(status)) => Err(status),
        Err(SourceError::Damaged { name, reason, missing: true }) if !set_missing_aside => {
            shared.metrics.blocks_missing.inc();
            shared.cache.forget(&tenant, block).await;
            Err(StatusError::from_coded(&StoreGatewayError::Missing { block: name, reason }))
        }
        Err(SourceError::Damaged { name, reason, missing: _ }) => {
            shared.metrics.blocks_set_aside.inc();
            shared.cache.forget(&tenant, block).await;
            if shared.is_news(&tenant, block) {
                warn!(%tenant, %block, %reason, "block is damaged: queries leave it out");
            }
            Ok(BlockAnswer::SetAside(format!("block {name}: {reason}")))
        }
    }
}

/// Partial answers that add up to the block's.
async fn execute_block(
    shared: &Arc<Shared>,
    tenant: &TenantId,
    block: Ulid,
    query: &Arc<PartialQuery>,
) -> Result<Vec<PartialAnswer>, SourceError> {
    let reader = shared.cache.get(tenant, block).await.map_err(|error| SourceError::from(&*error))?;
    let before = reader.memory_bytes();
    let query = whole_hours(reader.meta(), query);
    let answers = answers(shared, tenant, &reader, &query).await?;
    if reader.memory_bytes() != before {
        shared.cache.weigh_again(tenant, block, reader).await;
    }
    Ok(answers)
}

/// Where the range of a sum begins before the block's first profile, or ends after its last one, it may as well begin or end with the hour. Then no
/// hour is cut, for which single profiles would be read; most ranges end now.
fn whole_hours(meta: &BlockMeta, query: &Arc<PartialQuery>) -> Arc<PartialQuery> {
    const HOUR_MS: i64 = 3_600_000;
    let mut query = Arc::clone(query);
    if !matches!(*query, PartialQuery::Tree { .. } | PartialQuery::Pprof { .. }) {
        return query;
    }
    let (first, last) = (TimestampNs(meta.min_time_ns).to_ms().0, TimestampNs(meta.max_time_ns).to_ms().0);
    let (start, end) = (query.selection().range.start(), query.selection().range.end());
    let start = if start.0 <= first { TimestampMs(start.0.min(first.saturating_sub(HOUR_MS))) } else { start };
    let end = if end.0 >= last { TimestampMs(end.0.max(last.saturating_add(HOUR_MS))) } else { end };
    if let Ok(range) = TimeRange::new(start, end)
        && let PartialQuery::Tree { selection, .. } | PartialQuery::Pprof { selection, .. } = Arc::make_mut(&mut query)
    {
        selection.range = range;
    }
    query
}

async fn answers(
    shared: &Arc<Shared>,
    tenant: &TenantId,
    reader: &Arc<BlockReader>,
    query: &Arc<PartialQuery>,
) -> Result<Vec<PartialAnswer>, SourceError> {
    let plan = BlockPlan::new(reader, query, shared.symboliser.is_some());
    let plan = shared.cores.share(tenant.clone(), plan).await?;
    let Some(plan) = plan else {
        let answer = shared.cores.share(tenant.clone(), execute(&**reader, query)).await?;
        return Ok(vec![answer]);
    };
    let plan = Arc::new(plan);
    let mut answers = Vec::new();
    for run in plan.runs(reader)? {
        let _ahead = shared.cores.share(tenant.clone(), plan.read_ahead(reader, query, run)).await?;
        let shares = shares(run, |part| plan.work(reader, part), flamelake_runtime::cores());
        let ahead_bytes_max = AHEAD_BYTES_MAX / shares.len().max(1) as u64;
        let mut shares = shares.into_iter().map(|parts| {
            let (shared, tenant, reader) = (Arc::clone(shared), tenant.clone(), Arc::clone(reader));
            sum(shared, tenant, reader, Arc::clone(query), Arc::clone(&plan), parts.to_vec(), ahead_bytes_max)
        });
        // The first one here, so that a small question needs no task of its own.
        let first = shares.next();
        let mut others: JoinSet<_> = shares.map(Instrument::in_current_span).collect();
        if let Some(first) = first {
            answers.extend(first.await?);
        }
        while let Some(done) = others.join_next().await {
            answers.extend(done.map_err(|error| StatusError::from_coded(&StoreGatewayError::Worker(error)))??);
        }
    }
    Ok(answers)
}

/// Answers from some partitions: one for each step in which their samples are fetched.
async fn sum(
    shared: Arc<Shared>,
    tenant: TenantId,
    reader: Arc<BlockReader>,
    query: Arc<PartialQuery>,
    plan: Arc<BlockPlan>,
    parts: Vec<u16>,
    ahead_bytes_max: u64,
) -> Result<Vec<PartialAnswer>, SourceError> {
    let answers = async {
        let samples = plan.samples(&reader, &query, &parts).await?;
        let (mut answers, mut rest) = (Vec::new(), &*parts);
        while !rest.is_empty() {
            let step = samples.fitting(&reader, rest, ahead_bytes_max).boxed().await?;
            let _ahead = samples.fetch(&reader, step).boxed().await?;
            let some = SomePartitions::new(&*reader, step);
            let source = Symbolised::new(&some, &tenant, shared.symboliser.as_ref(), true);
            answers.push(execute(&source, &query).await?);
            rest = &rest[step.len()..];
        }
        Ok(answers)
    };
    shared.cores.share(tenant.clone(), answers).await
}
