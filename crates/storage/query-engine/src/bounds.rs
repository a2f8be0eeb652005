//! Checks the size limits of answers while a source is being read, so that an oversized query fails early.

use flamelake_model::merge::Bounds;

use crate::SourceError;

pub(crate) fn of_process() -> Bounds {
    Bounds::of_memory(flamelake_runtime::memory::limit())
}

/// See [`Bounds::labels`].
pub(crate) fn check_strings(count: usize) -> Result<(), SourceError> {
    Ok(of_process().check_labels(count)?)
}

/// See [`Bounds::labels`]. Label sets share that limit, because label values are sometimes read as sets with one label.
pub(crate) fn check_label_sets(count: usize) -> Result<(), SourceError> {
    check_strings(count)
}

/// See [`Bounds::points`].
pub(crate) fn check_points(count: usize) -> Result<(), SourceError> {
    Ok(of_process().check_points(count)?)
}

/// See [`Bounds::exemplars`].
pub(crate) fn check_exemplar_candidates(count: usize) -> Result<(), SourceError> {
    Ok(of_process().check_exemplars(count)?)
}

/// See [`Bounds::function_points`].
pub(crate) fn check_function_points(count: usize) -> Result<(), SourceError> {
    Ok(of_process().check_function_points(count)?)
}

/// See [`Bounds::dots`].
pub(crate) fn check_dots(count: usize) -> Result<(), SourceError> {
    Ok(of_process().check_dots(count)?)
}
