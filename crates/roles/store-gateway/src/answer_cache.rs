//! Keeps the part of recent answers that merged days and weeks gave. A range that moves still covers the same blocks whole, so only its
//! ends are read again. It also keeps the sums of services over such blocks, from which other queries are answered.
//!
//! A block never changes, and a delete replaces it with another. So no entry can be outdated.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::flamelake::query::v1;
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_model::query::{FunctionSeriesQuery, PartialAnswer, PartialQuery, PartialResult};
use flamelake_model::top_k::Demand;
use flamelake_model::{MINUTE_MS, StatusError, TenantId, TimeRange, TimestampMs, TimestampNs};
use flamelake_query_engine::{ServiceSum, ServiceSumBuilder};
use foldhash::HashMap;
use moka::future::Cache;
use moka::ops::compute::Op;
use moka::policy::EvictionPolicy;
use parking_lot::Mutex;

use crate::error::StoreGatewayError;

/// One answer takes at most this many sixths of the cache, and one sum of a service the second number.
const ENTRY_SIXTHS: [u64; 2] = [1, 4];
/// While a sum is built, its indexes take as much memory again.
const BUILDING_FACTOR: usize = 2;
/// An answer that no query asks for, such as one from a deleted block, is dropped after this time.
const IDLE_MAX: Duration = Duration::from_secs(3600);
/// The times of at most this many blocks are known. At the limit, all are forgotten.
const BLOCKS_MAX: usize = 20_000;
/// Merging the paths of blocks is worth it from this many on, because they share most of them.
const TREES_MIN: usize = 4;

type Key = (TenantId, Vec<Ulid>, String);

#[derive(Clone, Debug)]
enum Entry {
    Answer(Arc<PartialAnswer>),
    Sum(Arc<ServiceSum>),
}

/// The part of a query that reads some of its blocks, and whose answer can be kept.
pub(crate) struct Subquery {
    key: Key,
    /// The part of the query's range in which the blocks have profiles.
    range: TimeRange,
    /// The timestamp of a table of functions that has a single step.
    timestamp: Option<TimestampMs>,
}

impl Subquery {
    fn new(tenant: &TenantId, blocks: Vec<Ulid>, range: TimeRange, mut query: PartialQuery) -> Option<Self> {
        let mut timestamp = None;
        match &mut query {
            // A flame graph of a few blocks is as quick from their own call tries. All nodes are demanded for the slices of a comparison.
            PartialQuery::TreeSet { demand, .. } if blocks.len() < TREES_MIN && demand.heaviest < usize::MAX => {
                return None;
            }
            PartialQuery::TreeSet { selection, demand, .. } => (selection.range, *demand) = (range, Demand::default()),
            PartialQuery::Tree { selection, .. } | PartialQuery::FunctionSums { selection, .. } => {
                selection.range = range
            }
            PartialQuery::Coverage(query) => query.selection.range = range,
            PartialQuery::FunctionSeries(query) => {
                timestamp = Some(query.last_point()).filter(|last| *last == query.selection.range.start());
                // The grid matters only by its step and its phase.
                let FunctionSeriesQuery { selection, filter, step_ms, .. } = query;
                *step_ms = if timestamp.is_some() { 0 } else { *step_ms };
                let phase_ms = selection.range.start().0.rem_euclid(1.max(*step_ms));
                // The first step also has the instant before it, which a later step would not have.
                if *step_ms > 0 && range.start().0.rem_euclid(*step_ms) == phase_ms {
                    return None;
                }
                (selection.range, filter.within) = (TimeRange::since(TimestampMs(phase_ms)), Some(range));
            }
            _ => return None,
        }
        Some(Self { key: (tenant.clone(), blocks, describe(&query)), range, timestamp })
    }

    /// In the order in which they were given.
    pub(crate) fn blocks(&self) -> &[Ulid] {
        &self.key.1
    }
}

/// Bounded by memory.
#[derive(Debug)]
pub(crate) struct AnswerCache {
    answers: Cache<Key, Entry, foldhash::fast::RandomState>,
    answer_bytes_max: usize,
    sum_bytes_max: usize,
    /// The first and last time of each block whose answers may be kept. With them, a kept answer needs no open block.
    spans: Mutex<HashMap<(TenantId, Ulid), [TimestampMs; 2]>>,
}

impl AnswerCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let weigh = |key: &Key, entry: &Entry| {
            let bytes = match entry {
                Entry::Answer(answer) => held_bytes(answer),
                Entry::Sum(sum) => sum.memory_bytes(),
            };
            u32::try_from(2 * (size_of_val(&*key.1) + key.2.len()) + bytes).unwrap_or(u32::MAX)
        };
        let builder = Cache::builder().max_capacity(bytes_max).weigher(weigh).time_to_idle(IDLE_MAX);
        let answers = builder.eviction_policy(EvictionPolicy::lru()).build_with_hasher(Default::default());
        let [answer_bytes_max, sum_bytes_max] = ENTRY_SIXTHS.map(|sixths| (bytes_max / 6 * sixths) as usize);
        Self { answers, answer_bytes_max, sum_bytes_max, spans: Mutex::default() }
    }

    /// Records a block that a query has opened. Lower levels are soon merged, and native addresses can get their names later.
    pub(crate) fn note(&self, tenant: &TenantId, block: &BlockMeta) {
        if block.level >= 2 && block.partitions.iter().all(|partition| partition.native_build_ids.is_empty()) {
            let mut spans = self.spans.lock();
            if spans.len() >= BLOCKS_MAX {
                spans.clear();
            }
            spans.insert(
                (tenant.clone(), block.ulid),
                [block.min_time_ns, block.max_time_ns].map(|it| TimestampNs(it).to_ms()),
            );
        }
    }

    /// Chooses the blocks that the range covers whole. Without any, it takes those that the range cuts at round times, as the slices
    /// of a comparison do.
    pub(crate) fn choose(&self, tenant: &TenantId, blocks: &[Ulid], query: &PartialQuery) -> Option<Subquery> {
        let (from, to) = (query.rows().0.to_ms(), query.rows().1.to_ms());
        let spans = self.spans.lock();
        let mut known: Vec<_> =
            blocks.iter().filter_map(|block| Some((*block, *spans.get(&(tenant.clone(), *block))?))).collect();
        drop(spans);
        // A moving range covers its outermost blocks only now and then. They must not change the key of all others.
        let [firsts, lasts] = [0, 1].map(|end| known.iter().map(move |(_, span)| span[end]));
        let (newest, oldest) = (firsts.max()?, lasts.min()?);
        let is_inner = |(_, [first, last]): &(Ulid, [TimestampMs; 2])| oldest < *first && *last < newest;
        if known.iter().filter(|it| is_inner(it)).count() >= TREES_MIN {
            known.retain(is_inner);
        }
        let is_whole = |(_, [first, last]): &(Ulid, [TimestampMs; 2])| from <= *first && *last <= to;
        if known.iter().any(is_whole) || (from.0 % MINUTE_MS, to.0 % MINUTE_MS) != (0, MINUTE_MS - 1) {
            known.retain(is_whole);
        }
        let times = || known.iter().flat_map(|(_, span)| *span);
        let range = TimeRange::new(times().min()?.max(from), times().max()?.min(to)).ok()?;
        Subquery::new(tenant, known.iter().map(|(block, _)| *block).collect(), range, query.clone())
    }

    pub(crate) async fn get(&self, subquery: &Subquery) -> Option<PartialAnswer> {
        let Entry::Answer(answer) = self.answers.get(&subquery.key).await? else { return None };
        let mut answer = PartialAnswer::clone(&answer);
        if let (PartialResult::FunctionSeries(series), Some(timestamp)) = (&mut answer.result, subquery.timestamp) {
            series.functions.iter_mut().flat_map(|it| &mut it.points).for_each(|point| point.timestamp = timestamp);
            series.totals.iter_mut().flat_map(|it| &mut it.points).for_each(|point| point.timestamp = timestamp);
        }
        Some(answer)
    }

    /// Prepares the sum from which a subquery is best answered, if there is one.
    pub(crate) fn plan_sum(&self, subquery: &Subquery, query: &PartialQuery) -> Option<ServiceSumBuilder> {
        let is_worth = subquery.blocks().len() >= TREES_MIN;
        ServiceSumBuilder::new(query, subquery.range, BUILDING_FACTOR * self.sum_bytes_max).filter(|_| is_worth)
    }

    /// Returns the kept sum, or else that of `build`, which also says whether it has all rows. The requests of a page arrive together,
    /// so only one builds a sum at a time.
    pub(crate) async fn sum(
        &self,
        subquery: &Subquery,
        builder: &ServiceSumBuilder,
        build: impl Future<Output = Result<(ServiceSum, bool), StatusError>>,
    ) -> Result<Arc<ServiceSum>, StatusError> {
        let (key, mut found) = ((subquery.key.0.clone(), subquery.key.1.clone(), describe(builder.query())), None);
        let get_or_build = |kept: Option<moka::Entry<Key, Entry>>| async {
            if let Some(Entry::Sum(sum)) = kept.map(moka::Entry::into_value) {
                found = Some(sum);
                return Ok::<_, StatusError>(Op::Nop);
            }
            let (sum, is_whole) = build.await?;
            let sum = Arc::clone(found.insert(Arc::new(sum)));
            Ok(if is_whole && sum.memory_bytes() <= self.sum_bytes_max { Op::Put(Entry::Sum(sum)) } else { Op::Nop })
        };
        self.answers.entry(key).and_try_compute_with(get_or_build).await?;
        self.answers.run_pending_tasks().await;
        found.ok_or_else(|| StatusError::internal("a sum was neither kept nor built"))
    }

    /// Keeps an answer if it is complete and small enough. Returns it in the form in which it is kept.
    pub(crate) async fn insert(
        &self,
        subquery: Subquery,
        mut answer: PartialAnswer,
    ) -> Result<PartialAnswer, StatusError> {
        if !answer.stats.excluded.is_empty() {
            return Ok(answer);
        }
        let bytes_max = self.answer_bytes_max;
        answer.result = match answer.result {
            PartialResult::TreeSet(mut trees) => {
                let compact = move || {
                    trees.compact(bytes_max);
                    PartialResult::TreeSet(trees)
                };
                let done = flamelake_runtime::spawn_blocking(compact).await;
                done.map_err(|error| StatusError::from_coded(&StoreGatewayError::Worker(error)))?
            }
            other => other,
        };
        if held_bytes(&answer) <= self.answer_bytes_max {
            self.answers.insert(subquery.key, Entry::Answer(Arc::new(answer.clone()))).await;
            self.answers.run_pending_tasks().await;
        }
        Ok(answer)
    }
}

fn describe(query: &PartialQuery) -> String {
    format!("{:?}", v1::PartialQuery::from(query))
}

fn held_bytes(answer: &PartialAnswer) -> usize {
    match &answer.result {
        PartialResult::TreeSet(trees) => trees.held_bytes(),
        other => other.memory_bytes(),
    }
}
