//! Checks the size limits of a query result while a block or an ingester's memory is being read, so that an oversized query fails early.

use flamelake_query_model::merge::ResultSizeLimits;

use crate::ProfileSourceError;

/// Returns the size limits for query results, scaled to the memory limit of this process.
pub(crate) fn process_bounds() -> ResultSizeLimits {
    ResultSizeLimits::for_memory_limit(flamelake_runtime::memory::memory_limit_bytes())
}

/// Fails if a result has more label names or values than [`ResultSizeLimits::labels`] allows.
pub(crate) fn check_label_strings(count: usize) -> Result<(), ProfileSourceError> {
    Ok(process_bounds().check_label_count(count)?)
}

/// Fails if a result has more label sets than [`ResultSizeLimits::labels`] allows. Sets and values share one limit, because label values
/// are sometimes read as sets with one label.
pub(crate) fn check_label_sets(count: usize) -> Result<(), ProfileSourceError> {
    check_label_strings(count)
}

/// Fails if a result has more time series points than [`ResultSizeLimits::points`] allows.
pub(crate) fn check_points(count: usize) -> Result<(), ProfileSourceError> {
    Ok(process_bounds().check_time_series_point_count(count)?)
}

/// Fails if more points have an exemplar than [`ResultSizeLimits::exemplars`] allows.
pub(crate) fn check_exemplars(count: usize) -> Result<(), ProfileSourceError> {
    Ok(process_bounds().check_exemplar_count(count)?)
}

/// Fails if a result has more per-function points than [`ResultSizeLimits::function_points`] allows.
pub(crate) fn check_function_points(count: usize) -> Result<(), ProfileSourceError> {
    Ok(process_bounds().check_points_in_function_series(count)?)
}

/// Fails if a heatmap has more dots (one per profile or span) than [`ResultSizeLimits::dots`] allows.
pub(crate) fn check_dots(count: usize) -> Result<(), ProfileSourceError> {
    Ok(process_bounds().check_heatmap_dot_count(count)?)
}
