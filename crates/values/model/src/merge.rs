//! Merges the partial results of a query. Neither the result nor a limit error depends on how the data is spread over blocks and servers.
//!
//! All merging goes through this module. A store-gateway merges the results of its blocks, and a querier merges the results of other
//! servers and of several tenants. Merging is associative and commutative, including its errors, because every size limit is defined on the
//! final result.
//!
//! Merging only adds items. A partial result that exceeds a limit is therefore rejected at once, with the error that the final result would
//! get. The exception is [`FunctionSearchResult`], which can shrink, so [`ResultSizeLimits::check_final_result_size`] checks it at the end.

mod bounds;

use std::collections::BTreeSet;

pub use self::bounds::ResultSizeLimits;
use crate::StatusError;
use crate::function_index::FunctionSearchResult;
use crate::heatmap::merge_heatmaps;
use crate::query::{PartialQuery, PartialResult, PartialResultWithStats, QueryStats, TimeSpan};
use crate::time_series::add_time_series;
use crate::top_k::CallTreeSet;

/// Sums encoded profiles. This crate cannot parse pprof, so the caller supplies the implementation.
pub trait PprofAccumulator: Default {
    /// Adds the samples of one profile. The error explains why the bytes are invalid.
    fn add(&mut self, profile: &[u8]) -> Result<(), String>;
    /// Encodes the sum as one profile. Empty if it has no samples.
    fn encode(&self) -> Vec<u8>;
    /// Memory that the sum uses.
    fn memory_bytes(&self) -> usize;
}

/// Adding an encoded pprof profile to a sum needs this many times its encoded size in memory. That covers the parsed message and the growth
/// of the sum.
const PPROF_MERGE_MEMORY_PER_ENCODED_BYTE: usize = 6;

/// Estimates the bytes of memory that are needed to add an encoded pprof profile to a sum.
pub fn estimate_pprof_merge_bytes(encoded_profile_bytes: usize) -> usize {
    encoded_profile_bytes * PPROF_MERGE_MEMORY_PER_ENCODED_BYTE
}

/// Merges the partial results of one query, in any order. Merging trees and profiles is CPU-heavy, so keep it off the I/O threads.
#[derive(Debug)]
pub struct QueryResultMerger<P> {
    result: PartialResult,
    /// The sum of the pprof profiles. It is created only when a second profile arrives. Until then the first profile stays encoded in
    /// `result`, because many queries get only one.
    profiles: Option<P>,
    stats: QueryStats,
    bounds: ResultSizeLimits,
}

impl<P: PprofAccumulator> QueryResultMerger<P> {
    /// Creates a merger with an empty result. The size limits of the result are derived from `memory_limit`, in bytes.
    pub fn new(query: &PartialQuery, memory_limit: u64) -> Self {
        Self::with_size_limits(query, ResultSizeLimits::for_memory_limit(memory_limit))
    }

    /// Like [`new`](Self::new), but the caller sets the size limits of the result.
    pub(crate) fn with_size_limits(query: &PartialQuery, size_limits: ResultSizeLimits) -> Self {
        let result = match query {
            PartialQuery::Functions(query) => PartialResult::Functions(FunctionSearchResult::with_occurrence_limit(
                query.limit,
                size_limits.function_occurrences,
            )),
            other => PartialResult::empty(other),
        };
        Self { result, profiles: None, stats: QueryStats::default(), bounds: size_limits }
    }

    /// Merges a partial result. Fails with `internal` if it belongs to another kind of query, and with `resource_exhausted` if the result
    /// exceeds a size limit.
    pub fn add(&mut self, answer: PartialResultWithStats) -> Result<(), StatusError> {
        self.stats.merge(answer.stats);
        match (&mut self.result, answer.result) {
            (PartialResult::Strings(all), PartialResult::Strings(part)) => unite(all, part),
            (PartialResult::LabelSets(all), PartialResult::LabelSets(part)) => unite(all, part),
            (PartialResult::Tree(all), PartialResult::Tree(mut part)) => {
                // Merge the smaller tree into the larger, so that the larger is never in memory twice.
                if all.len() < part.len() {
                    std::mem::swap(all, &mut part);
                }
                all.merge(&part);
            }
            (PartialResult::Pprof(first), PartialResult::Pprof(part)) => {
                add_profile(first, &mut self.profiles, part).map_err(|why| {
                    StatusError::internal(format!("internal error: the query failed because one part of its result could not be merged as a pprof profile; please report this. Cause: {why}"))
                })?;
            }
            (PartialResult::TimeSeries(all), PartialResult::TimeSeries(part)) => add_time_series(all, part),
            (PartialResult::FunctionSeries(all), PartialResult::FunctionSeries(part)) => all.merge(part),
            (PartialResult::Coverage(all), PartialResult::Coverage(part)) => all.merge(part),
            (PartialResult::Functions(all), PartialResult::Functions(part)) => all.merge(part),
            (PartialResult::Heatmap(all), PartialResult::Heatmap(part)) => {
                *all = merge_heatmaps([std::mem::take(all), part]);
            }
            (PartialResult::TimeSpan(all), PartialResult::TimeSpan(part)) => *all = TimeSpan::covering_both(*all, part),
            (PartialResult::TreeSet(all), part) => {
                all.append(part.into_tree_set().ok_or_else(mismatch)?, self.bounds.tree_bytes)
            }
            (PartialResult::FunctionSums(all), part) => all.merge(part.into_function_sum_set().ok_or_else(mismatch)?),
            _ => return Err(mismatch()),
        }
        self.bounds.check_partial_result_size(&self.result)
    }

    /// Memory that the merged result uses.
    pub fn memory_bytes(&self) -> usize {
        self.result.memory_bytes() + self.profiles.as_ref().map_or(0, P::memory_bytes)
    }

    /// Estimates the additional memory that merging these partial results needs. It excludes the memory that the merger and the partial
    /// results already use.
    pub fn estimate_merge_memory_bytes(&self, parts: &[PartialResultWithStats]) -> usize {
        let sizes = || parts.iter().map(|part| &part.result).chain([&self.result]).map(PartialResult::memory_bytes);
        let sum = sizes().sum::<usize>();
        let largest = sizes().max().unwrap_or(0);
        match self.result {
            PartialResult::Pprof(_) if self.profiles.is_some() || sum > largest => estimate_pprof_merge_bytes(sum),
            PartialResult::FunctionSums(_) => sum,
            // Estimate the extra memory as half the size of all partial results except the largest. The largest becomes the merged result,
            // so it needs none. The others mostly repeat its entries, and each is freed once it is merged.
            _ => (sum - largest) / 2,
        }
    }

    /// Whether merging these partial results is cheap enough to do on an I/O thread. In general, there must be at most four, and they and
    /// the result so far must all be small. Sets of call trees are an exception: they may be large, as long as their trees can be collected
    /// in one set without being merged.
    pub fn is_quick_to_merge(&self, parts: &[PartialResultWithStats]) -> bool {
        const PARTS_MAX: usize = 4;
        let results = || parts.iter().map(|part| &part.result).chain([&self.result]);
        if let Some(tree_sets) = results().map(PartialResult::as_tree_set).collect::<Option<Vec<_>>>() {
            return CallTreeSet::is_append_cheap(&tree_sets, self.bounds.tree_bytes);
        }
        parts.len() <= PARTS_MAX && results().all(PartialResult::is_cheap_to_merge)
    }

    /// Records data that could not be read and is missing from the result.
    pub fn record_unreadable_data(&mut self, description: String) {
        self.stats.merge(QueryStats { excluded: vec![description], ..QueryStats::default() });
    }

    /// Returns the merged result. It is either the final result of the query, or a partial result that another merger will receive.
    pub fn finish(self) -> Result<PartialResultWithStats, StatusError> {
        let result = match self.profiles {
            Some(profiles) => PartialResult::Pprof(profiles.encode()),
            None => self.result,
        };
        Ok(PartialResultWithStats { result, stats: self.stats })
    }
}

fn mismatch() -> StatusError {
    StatusError::internal("internal error: a partial result does not match the query; please report this")
}

/// Computes the union by moving the smaller set into the larger.
fn unite<T: Ord>(all: &mut BTreeSet<T>, mut part: BTreeSet<T>) {
    if all.len() < part.len() {
        std::mem::swap(all, &mut part);
    }
    all.extend(part);
}

/// Adds an encoded profile. A lone profile stays encoded in `first`. When a second one arrives, both are decoded into `sum`.
fn add_profile<P: PprofAccumulator>(first: &mut Vec<u8>, sum: &mut Option<P>, part: Vec<u8>) -> Result<(), String> {
    if part.is_empty() {
        return Ok(());
    }
    if let Some(sum) = sum {
        return sum.add(&part);
    }
    if first.is_empty() {
        *first = part;
        return Ok(());
    }
    let both = sum.insert(P::default());
    both.add(&std::mem::take(first))?;
    both.add(&part)
}

#[cfg(test)]
mod tests;
