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
    /// Maximum number of label names, label values or label sets.
    pub labels: usize,
    /// Maximum number of points in time series.
    pub points: usize,
    /// Maximum number of candidate profiles for exemplars. All candidates are sent to the querier, as the dots of a heatmap are.
    pub exemplars: usize,
    /// Maximum number of dots in a heatmap.
    pub dots: usize,
    /// Maximum number of points in the time series of functions.
    pub function_points: usize,
    /// Maximum number of (function, service) pairs in the result of a function search.
    pub function_occurrences: usize,
    /// Maximum memory of the trees that a flame graph query keeps unmerged, not counting cached call tries. Trees beyond this limit are
    /// merged.
    pub tree_bytes: usize,
}

impl Bounds {
    /// Returns the bounds for a memory limit in bytes. The bounds for functions do not scale with the limit, because those results take
    /// only a few dozen megabytes.
    pub fn for_memory_limit(limit: u64) -> Self {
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
    pub fn check_partial(&self, result: &PartialResult) -> Result<(), StatusError> {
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
            // Trees and profiles need no bound: they are no larger than the symbols that their sources already hold in memory.
            PartialResult::Tree(_)
            | PartialResult::TreeSet(_)
            | PartialResult::LocalTopK(_)
            | PartialResult::Pprof(_) => Ok(()),
            PartialResult::TimeSpan(_) => Ok(()),
        }
    }

    /// Checks a final result. Fails with `resource_exhausted` if it exceeds a bound.
    pub fn check_final(&self, result: &PartialResult) -> Result<(), StatusError> {
        match result {
            PartialResult::Functions(all) => self.check_function_places(all.count_occurrences()),
            other => self.check_partial(other),
        }
    }

    /// Checks a count against [`labels`](Self::labels).
    pub fn check_labels(&self, count: usize) -> Result<(), StatusError> {
        let max = self.labels;
        check(count, max, || {
            format!("{max} label names, values or sets: add matchers, shorten the range or request fewer label names")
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
             or turn exemplars off"
        )
    }

    /// Checks a count against [`dots`](Self::dots).
    pub fn check_dots(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.dots, || {
            format!("{} heatmap dots (profiles or spans): add matchers or shorten the range", self.dots)
        })
    }

    /// Checks a count against [`function_points`](Self::function_points).
    pub fn check_function_points(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_points;
        check(count, max, || {
            format!(
                "{max} points in the time series of functions: use a larger step, a shorter range, fewer functions or group-by labels, or a narrower selector"
            )
        })
    }

    /// Checks a count against [`function_occurrences`](Self::function_occurrences). Valid only for a final result.
    fn check_function_places(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_occurrences;
        check(count, max, || {
            format!("{max} (function, service) pairs: use a more specific function name, a smaller limit or a selector")
        })
    }
}

fn check(count: usize, max: usize, what: impl FnOnce() -> String) -> Result<(), StatusError> {
    if count <= max {
        return Ok(());
    }
    Err(StatusError::resource_exhausted(format!("the answer has more than {}", what())))
}
