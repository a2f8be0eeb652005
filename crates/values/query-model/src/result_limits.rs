//! Size limits of a query result (`docs/design/memory.md`). Partial and final results have the same limits.
//!
//! An error names the limit and what to change. If a result exceeds several limits, the error does not reveal which was exceeded first,
//! because that depends on how the data is stored.

use flamelake_model::StatusError;

use crate::function_index::FUNCTION_SEARCH_MATCHES_MAX;
use crate::function_series::FUNCTION_SERIES_POINTS_MAX;
use crate::heatmap::HEATMAP_DOTS_MAX;

/// Maximum number of label names, label values or label sets.
const LABELS_MAX: usize = 1_000_000;
/// Maximum number of points in all time series of one query result. A PromQL query may read the same number of points.
const POINTS_MAX: usize = 5_000_000;
/// The memory limit for queries is divided by this number to get the maximum number of items in a result. Items are labels, points and so
/// on. The largest allowed result then takes about a seventh of that memory.
const MEMORY_BYTES_PER_ITEM: u64 = 512;

/// The maximum number of items of each kind in one result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResultSizeLimits {
    /// Maximum number of label names, label values or label sets.
    pub labels: usize,
    /// Maximum number of points in time series.
    pub points: usize,
    /// Maximum number of points that have an exemplar.
    pub exemplars: usize,
    /// Maximum number of dots (individual profiles or spans) in a list, and of cells in a heatmap.
    pub dots: usize,
    /// Maximum number of points in the time series of functions.
    pub function_points: usize,
    /// Maximum number of (function, service) pairs in the result of a function search.
    pub function_occurrences: usize,
    /// Maximum bytes of memory for the call trees that a flame graph query keeps unmerged. Further trees are merged to save memory. A tree
    /// consists of call paths and their values, and the paths do not count if a cache already holds them.
    pub tree_bytes: usize,
}

impl ResultSizeLimits {
    /// Derives the size limits of a result from a memory limit in bytes. The limits for results about functions are fixed, because those
    /// results take at most a few dozen megabytes.
    pub fn for_memory_limit(memory_limit_bytes: u64) -> Self {
        let fitting = usize::try_from(memory_limit_bytes / MEMORY_BYTES_PER_ITEM).unwrap_or(usize::MAX);
        Self {
            labels: LABELS_MAX.min(fitting),
            points: POINTS_MAX.min(fitting),
            exemplars: HEATMAP_DOTS_MAX.min(fitting),
            dots: HEATMAP_DOTS_MAX.min(fitting),
            function_points: FUNCTION_SERIES_POINTS_MAX,
            function_occurrences: FUNCTION_SEARCH_MATCHES_MAX,
            tree_bytes: usize::try_from(memory_limit_bytes / 8).unwrap_or(usize::MAX),
        }
    }

    /// Fails with `resource_exhausted` if `count` exceeds [`labels`](Self::labels), the limit on label names, values or sets.
    pub fn check_label_count(&self, count: usize) -> Result<(), StatusError> {
        let max = self.labels;
        check(count, max, || {
            format!("{max} label names, values or sets: add matchers, shorten the range or request fewer label names")
        })
    }

    /// Fails with `resource_exhausted` if `count` exceeds [`points`](Self::points), the limit on points in time series.
    pub fn check_time_series_point_count(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.points, || self.too_many_points())
    }

    /// Fails with `resource_exhausted` if `count` exceeds [`exemplars`](Self::exemplars), the limit on points with an exemplar.
    pub fn check_exemplar_count(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.exemplars, || self.too_many_points())
    }

    /// Returns the part of the error message that names two limits: on points, and on exemplars. A result may exceed both, and the error
    /// must not depend on which was hit first, so they share one message.
    fn too_many_points(&self) -> String {
        let Self { points, exemplars, .. } = self;
        format!(
            "{points} points or {exemplars} exemplars: use a larger step, a shorter range or fewer group-by labels, \
             or turn exemplars off"
        )
    }

    /// Fails with `resource_exhausted` if `count` series and profile ids exceed [`points`](Self::points).
    pub(crate) fn check_compared_row_count(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.points, || {
            format!(
                "{} profiles that may have been pushed twice, and must be compared: shorten the range, select fewer services by \
                 service_name, or wait until the compactor has merged their blocks",
                self.points
            )
        })
    }

    /// Fails with `resource_exhausted` if `count` exceeds [`dots`](Self::dots), the limit on profiles or spans in a heatmap.
    pub fn check_heatmap_dot_count(&self, count: usize) -> Result<(), StatusError> {
        check(count, self.dots, || {
            format!("{} heatmap dots (profiles or spans): add matchers or shorten the range", self.dots)
        })
    }

    /// Fails with `resource_exhausted` if a heatmap has more cells than [`dots`](Self::dots), or its spans have more times than
    /// [`points`](Self::points).
    pub(crate) fn check_heatmap_size(&self, cells: usize, times: usize) -> Result<(), StatusError> {
        let Self { dots, points, .. } = *self;
        let advice = || {
            format!(
                "{dots} heatmap cells or {points} profiles with spans: use a larger step, a shorter range, fewer group-by labels or more \
                 matchers"
            )
        };
        check(cells, dots, advice)?;
        check(times, points, advice)
    }

    /// Fails with `resource_exhausted` if `count` exceeds [`function_points`](Self::function_points), the limit on points in the time
    /// series of functions.
    pub fn check_points_in_function_series(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_points;
        check(count, max, || {
            format!(
                "{max} points in the time series of functions: use a larger step, a shorter range, fewer functions or group-by labels, or a narrower selector"
            )
        })
    }

    /// Fails with `resource_exhausted` if `count` exceeds [`function_occurrences`](Self::function_occurrences), the limit on (function,
    /// service) pairs. Call it only for a final result, because the count of a partial result can still fall.
    pub(crate) fn check_function_places(&self, count: usize) -> Result<(), StatusError> {
        let max = self.function_occurrences;
        check(count, max, || {
            format!("{max} (function, service) pairs: use a more specific function name, a smaller limit or a selector")
        })
    }
}

fn check(count: usize, max: usize, limit_and_advice: impl FnOnce() -> String) -> Result<(), StatusError> {
    if count <= max {
        return Ok(());
    }
    let limit_and_advice = limit_and_advice();
    Err(StatusError::resource_exhausted(format!("the query result is too large. It has more than {limit_and_advice}")))
}
