//! Merges the partial results of a query. Neither the result nor a limit error depends on how the data is spread over blocks and servers.
//!
//! All merging goes through this module. A store-gateway merges the results of its blocks, and a querier merges the results of other
//! servers and of several tenants. Merging is associative and commutative, including its errors, because every size limit is defined on the
//! final result.
//!
//! Merging only adds items. A partial result that exceeds a limit is therefore rejected at once, with the error that the final result would
//! get. The exception is the search for functions, whose result can shrink. It is checked at the end.

use flamelake_call_tree::top_k::SumSet;
use flamelake_model::StatusError;
use flamelake_pprof::PartialProfile;

use crate::query::{Merging, PartialAnswer, PartialResult, Query, QueryStats};
pub use crate::result_limits::ResultSizeLimits;

/// Merges the partial results of one query, in any order. Merging trees and profiles is CPU-heavy, so keep it off the I/O threads.
#[derive(Debug)]
pub struct QueryResultMerger {
    result: PartialResult,
    stats: QueryStats,
    bounds: ResultSizeLimits,
}

impl QueryResultMerger {
    /// Creates a merger with an empty result. The size limits of the result are derived from `memory_limit`, in bytes.
    pub fn new(query: &Query, memory_limit: u64) -> Self {
        Self::with_size_limits(query, ResultSizeLimits::for_memory_limit(memory_limit))
    }

    /// Like [`new`](Self::new), but the caller sets the size limits of the result.
    pub(crate) fn with_size_limits(query: &Query, size_limits: ResultSizeLimits) -> Self {
        let result = query.kind.empty_result(&size_limits);
        Self { result, stats: QueryStats::default(), bounds: size_limits }
    }

    /// Merges a partial result. Fails with `internal` if it belongs to another kind of query, and with `resource_exhausted` if the result
    /// exceeds a size limit.
    pub fn add(&mut self, answer: PartialAnswer) -> Result<(), StatusError> {
        self.stats.merge(answer.stats);
        self.result.merge(answer.result, &mut Merging { limits: &self.bounds })?;
        self.result.check_size(&self.bounds, false)
    }

    /// Memory that the merged result uses.
    pub fn memory_bytes(&self) -> usize {
        self.result.memory_bytes()
    }

    /// Estimates the memory of the merged result while it is being encoded for another process.
    pub fn estimate_send_memory_bytes(&self) -> usize {
        match as_profile(&self.result) {
            // The encoded profile is copied into the message.
            Some(profile) => profile.memory_bytes() + 2 * profile.estimate_encoded_bytes(),
            None => self.memory_bytes() / 2 * 3,
        }
    }

    /// Estimates the additional memory that merging these partial results needs. It excludes the memory that the merger and the partial
    /// results already use.
    pub fn estimate_merge_memory_bytes(&self, parts: &[PartialAnswer]) -> usize {
        let results = || parts.iter().map(|part| &part.result).chain([&self.result]);
        if as_profile(&self.result).is_some() {
            return PartialProfile::estimate_merge_bytes(results().filter_map(as_profile));
        }
        let sizes = || results().map(PartialResult::memory_bytes);
        self.result.estimate_merge_bytes(sizes().sum(), sizes().max().unwrap_or(0))
    }

    /// Whether merging these partial results is cheap enough to do on an I/O thread. In general, there must be at most four, and they and
    /// the result so far must all be small. Sets of call trees are an exception: they may be large, as long as their trees can be collected
    /// in one set without being merged.
    pub fn is_quick_to_merge(&self, parts: &[PartialAnswer]) -> bool {
        const PARTS_MAX: usize = 4;
        let results = || parts.iter().map(|part| &part.result).chain([&self.result]);
        if let Some(sum_sets) = results().map(as_sums).collect::<Option<Vec<_>>>() {
            return SumSet::is_append_cheap(&sum_sets, self.bounds.tree_bytes);
        }
        parts.len() <= PARTS_MAX && results().all(PartialResult::is_cheap_to_merge)
    }

    /// Records data that could not be read and is missing from the result.
    pub fn record_unreadable_data(&mut self, description: String) {
        self.stats.merge(QueryStats { excluded: vec![description], ..QueryStats::default() });
    }

    /// Returns the merged result. It is either the final result of the query, or a partial result that another merger will receive.
    pub fn finish(self) -> Result<PartialAnswer, StatusError> {
        Ok(PartialAnswer { result: self.result, stats: self.stats })
    }
}

fn as_sums(result: &PartialResult) -> Option<&SumSet> {
    if let PartialResult::Sums(sums) = result { Some(sums) } else { None }
}

fn as_profile(result: &PartialResult) -> Option<&PartialProfile> {
    if let PartialResult::Pprof(profile) = result { Some(profile) } else { None }
}

#[cfg(test)]
mod tests;
