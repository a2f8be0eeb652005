//! Size limits of a query result (`docs/operations/memory.md`). Partial and final results have the same bounds.
//!
//! An error names the bound and what to change. It never reveals which of several counts overflowed first, because that depends on the
//! layout of the data.

use crate::StatusError;
use crate::function_index::FUNCTION_OCCURRENCES_MAX;
use crate::function_series::FUNCTION_POINTS_MAX;
use crate::heatmap::{DOTS_MAX, count_dots};
use crate::query::PartialResult;
use crate::time_series::{count_exemplars, count_points};

/// Maximum number of label names, label values or label sets.
const LABELS_MAX: usize = 1_000_000;
/// Maximum number of points in time series. It equals the number that PromQL may read.
const POINTS_MAX: usize = 5_000_000;
/// A result may have one item per this many bytes of the memory limit. The largest result then takes about a seventh of the memory.
const MEMORY_BYTES_PER_ITEM: u64 = 512;

/// The maximum number of items of each kind in one result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Label names, label values or label sets.
    pub labels: usize,
    /// Points of time series.
    pub points: usize,
    /// Candidate profiles for exemplars. Like dots, all of them are sent to the querier.
    pub exemplars: usize,
    /// Dots of a heatmap.
    pub dots: usize,
    /// Points of functions over time.
    pub function_points: usize,
    /// Pairs of function and service.
    pub function_occurrences: usize,
    /// Memory of the trees that a flame graph keeps apart, without the call tries of caches. Further trees are merged.
    pub tree_bytes: usize,
}

impl Bounds {
    /// The bounds for a memory limit in bytes. Those for functions are not scaled, because they amount to only a few dozen megabytes.
    pub fn of_memory(limit: u64) -> Self {
        let fitting = usize::try_from(limit / MEMORY_BYTES_PER_ITEM).unwrap_or(usize::MAX);
        Self {
            labels: LABELS_MAX.min(fitting),
            points: POINTS_MAX.min(fitting),
            exemplars: DOTS_MAX.min(fitting),
            dots: DOTS_MAX.min(fitting),
            function_points: FUNCTION_POINTS_MAX,
            function_occurrences: FUNCTION_OCCURRENCES_MAX,
            tree_bytes: usize::try_from(limit / 8).unwrap_or(usize::MAX),
        }
    }

    /// Checks a partial result. Fails with `resource_exhausted` if every final result that includes it would exceed a bound.
    pub fn check_part(&self, result: &PartialResult) -> Result<(), StatusError> {
        match result {
            PartialResult::Strings(all) => self.check_labels(all.len()),
            PartialResult::LabelSets(all) => self.check_labels(all.len()),
            PartialResult::TimeSeries(all) => {
                self.check_points(count_points(all))?;
                self.check_exemplars(count_exemplars(all))
            }
            PartialResult::FunctionSeries(all) => self.check_function_points(all.count_points()),
            PartialResult::FunctionSums(all) => self.check_function_points(all.len()),
            PartialResult::Coverage(all) => self.check_points(all.count_points()),
            PartialResult::Heatmap(all) => self.check_dots(count_dots(all)),
            // Other parts may have earlier names that displace these, so the count can still fall.
            PartialResult::Functions(_) => Ok(()),
            // These are no larger than the symbols that their sources already hold in memory.
            PartialResult::Tree(_)
            | PartialResult::TreeSet(_)
            | PartialResult::LocalTopK(_)
            | PartialResult::Pprof(_) => Ok(()),
            PartialResult::TimeSpan(_) => Ok(()),
        }
    }

    /// Checks a final result.
    pub fn check_whole(&self, result: &PartialResult) -> Result<(), StatusError> {
        match result {
            PartialResult::Functions(all) => self.check_function_places(all.count_occurrences()),
            other => self.check_part(other),
        }
    }

    /// Checks a count against [`labels`](Self::labels).
    pub fn check_labels(&self, count: usize) -> Result<(), StatusError> {
        let max = self.labels;
        check(count, max, || {
            format!("{max} label names, values or sets: add matchers, shorten the range or ask for fewer label names")
        })
    }

    /// Checks a count against [`points`](Self::points).
    pub fn check_points(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.points, || self.too_many_points())
    }

    /// Checks a count against [`exemplars`](Self::exemplars).
    pub fn check_exemplars(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.exemplars, || self.too_many_points())
    }

    /// One message covers points and exemplars. A result may exceed both bounds, and the error must not depend on which was hit first.
    fn too_many_points(&self) -> String {
        let Self { points, exemplars, .. } = self;
        format!(
            "{points} points or {exemplars} profiles to choose exemplars from: use a larger step, a shorter range or fewer group-by labels, \
             or ask without exemplars"
        )
    }

    /// Checks a count against [`dots`](Self::dots).
    pub fn check_dots(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.dots, || format!("{} dots: add matchers or shorten the range", self.dots))
    }

    /// Checks a count against [`function_points`](Self::function_points).
    pub fn check_function_points(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_points;
        check(count, max, || {
            format!(
                "{max} points of functions: use a larger step, a shorter range, fewer functions or group-by labels, or a narrower selector"
            )
        })
    }

    /// Checks a count against [`function_occurrences`](Self::function_occurrences). Valid only for a final result.
    fn check_function_places(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_occurrences;
        check(count, max, || {
            format!("{max} functions of services: give more of the name, a smaller limit or a selector of services")
        })
    }
}

fn check(count: usize, max: usize, what: impl FnOnce() -> String) -> Result<(), StatusError> {
    if count <= max {
        return Ok(());
    }
    Err(StatusError::resource_exhausted(format!("the answer has more than {}", what())))
}
