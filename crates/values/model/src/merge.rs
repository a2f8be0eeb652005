//! Partial answers to one, the same whichever way the rows are spread over sources (promise P8), and refused alike (P5).
//!
//! Whoever puts answers together does it here: a store-gateway those of its blocks, a querier those of members and tenants. Merging is
//! associative and commutative, refusals included, because every bound is one on the whole. Counts only grow as rows come in, so a part
//! above a bound is refused at once: the whole would be, with the same words. For functions by name that does not hold, see
//! [`FunctionIndex`]; they are judged when the whole is there, by [`Bounds::check_whole`].

mod bounds;

use std::collections::BTreeSet;

pub use self::bounds::{Bounds, set_memory_limit};
use crate::StatusError;
use crate::function_index::FunctionIndex;
use crate::heatmap::merge_heatmaps;
use crate::query::{PartialAnswer, PartialQuery, PartialResult, QueryStats, TimeSpan};
use crate::time_series::add_time_series;

/// Adds up encoded profiles. This crate cannot read them, so whoever merges brings one who can.
pub trait ProfileSum: Default {
    /// Adds the samples of one profile, or tells why it is none.
    fn add(&mut self, profile: &[u8]) -> Result<(), String>;
    /// The sum as one profile; no bytes when it has no samples.
    fn encode(&self) -> Vec<u8>;
    /// The memory that the sum holds.
    fn memory_bytes(&self) -> usize;
}

/// Memory for each byte of an encoded profile while it is added: the scanned message, and what the sum grows by.
pub const PROFILE_READ_FACTOR: usize = 6;

/// Collects partial answers to one question, in any order. Merging trees and profiles takes CPU: keep it off socket threads.
#[derive(Debug)]
pub struct Merger<P> {
    result: PartialResult,
    /// From the second profile on; the first stays in `result` as it came, for it is often the only one.
    profiles: Option<P>,
    stats: QueryStats,
    bounds: Bounds,
}

impl<P: ProfileSum> Merger<P> {
    /// The answer over no rows.
    pub fn new(query: &PartialQuery) -> Self {
        Self::within(query, Bounds::of_process())
    }

    /// The same with other bounds.
    pub fn within(query: &PartialQuery, bounds: Bounds) -> Self {
        let result = match query {
            PartialQuery::Functions(asked) => {
                PartialResult::Functions(FunctionIndex::within(asked.limit, bounds.function_places))
            }
            other => PartialResult::empty(other),
        };
        Self { result, profiles: None, stats: QueryStats::default(), bounds }
    }

    /// Adds the answer over further rows. `internal` when it answers another question, `resource_exhausted` at a bound.
    pub fn add(&mut self, answer: PartialAnswer) -> Result<(), StatusError> {
        self.stats.merge(answer.stats);
        match (&mut self.result, answer.result) {
            (PartialResult::Strings(all), PartialResult::Strings(part)) => unite(all, part),
            (PartialResult::LabelSets(all), PartialResult::LabelSets(part)) => unite(all, part),
            (PartialResult::Tree(all), PartialResult::Tree(mut part)) => {
                // The smaller tree goes into the larger, so that the larger is never held twice.
                if all.len() < part.len() {
                    std::mem::swap(all, &mut part);
                }
                all.merge(&part);
            }
            (PartialResult::Pprof(first), PartialResult::Pprof(part)) => {
                add_profile(first, &mut self.profiles, part).map_err(|why| {
                    StatusError::internal(format!("internal error: a partial result is not a pprof profile: {why}"))
                })?;
            }
            (PartialResult::TimeSeries(all), PartialResult::TimeSeries(part)) => add_time_series(all, part),
            (PartialResult::FunctionSeries(all), PartialResult::FunctionSeries(part)) => all.merge(part),
            (PartialResult::Functions(all), PartialResult::Functions(part)) => all.merge(part),
            (PartialResult::Heatmap(all), PartialResult::Heatmap(part)) => {
                *all = merge_heatmaps([std::mem::take(all), part]);
            }
            (PartialResult::TimeSpan(all), PartialResult::TimeSpan(part)) => *all = TimeSpan::join(*all, part),
            _ => {
                return Err(StatusError::internal(
                    "internal error: a partial result does not match the query; please report this",
                ));
            }
        }
        self.bounds.check_part(&self.result)
    }

    /// The memory that it holds.
    pub fn memory_bytes(&self) -> usize {
        self.result.memory_bytes() + self.profiles.as_ref().map_or(0, P::memory_bytes)
    }

    /// By how much adding these parts can raise the memory beyond what it and the parts hold now.
    pub fn bytes_to_add(&self, parts: &[PartialAnswer]) -> usize {
        let sizes = || parts.iter().map(|part| &part.result).chain([&self.result]).map(PartialResult::memory_bytes);
        let (sum, largest) = (sizes().sum::<usize>(), sizes().max().unwrap_or(0));
        match self.result {
            PartialResult::Pprof(_) if self.profiles.is_some() || sum > largest => sum * PROFILE_READ_FACTOR,
            // The largest stays where it is. The others are freed one by one, and have much in common with it.
            _ => (sum - largest) / 2,
        }
    }

    /// May a thread that serves sockets add these parts? Only if they are few and small, and so is what it has.
    pub fn is_quick(&self, parts: &[PartialAnswer]) -> bool {
        const PARTS_MAX: usize = 4;
        parts.len() <= PARTS_MAX && self.result.is_small() && parts.iter().all(|part| part.result.is_small())
    }

    /// Notes data that could not be read.
    pub fn set_aside(&mut self, note: String) {
        self.stats.merge(QueryStats { set_aside: vec![note], ..QueryStats::default() });
    }

    /// The answer over all rows that were added: a whole one, or a part for the next merger.
    pub fn finish(self) -> Result<PartialAnswer, StatusError> {
        let result = match self.profiles {
            Some(profiles) => PartialResult::Pprof(profiles.encode()),
            None => self.result,
        };
        Ok(PartialAnswer { result, stats: self.stats })
    }
}

/// The smaller set goes into the larger.
fn unite<T: Ord>(all: &mut BTreeSet<T>, mut part: BTreeSet<T>) {
    if all.len() < part.len() {
        std::mem::swap(all, &mut part);
    }
    all.extend(part);
}

fn add_profile<P: ProfileSum>(first: &mut Vec<u8>, sum: &mut Option<P>, part: Vec<u8>) -> Result<(), String> {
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
