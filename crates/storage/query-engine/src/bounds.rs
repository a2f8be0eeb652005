//! The bounds of answers where sources are read: what is too much already is not read to its end.

use flamelake_model::merge::Bounds;

use crate::SourceError;

/// See [`Bounds::labels`].
pub(crate) fn check_strings(count: usize) -> Result<(), SourceError> {
    Ok(Bounds::of_process().check_labels(count)?)
}

/// See [`Bounds::labels`]: values of labels are sometimes read as sets of one.
pub(crate) fn check_label_sets(count: usize) -> Result<(), SourceError> {
    check_strings(count)
}

/// See [`Bounds::points`].
pub(crate) fn check_points(count: usize) -> Result<(), SourceError> {
    Ok(Bounds::of_process().check_points(count)?)
}

/// See [`Bounds::exemplars`].
pub(crate) fn check_exemplar_candidates(count: usize) -> Result<(), SourceError> {
    Ok(Bounds::of_process().check_exemplars(count)?)
}

/// See [`Bounds::function_points`].
pub(crate) fn check_function_points(count: usize) -> Result<(), SourceError> {
    Ok(Bounds::of_process().check_function_points(count)?)
}

/// See [`Bounds::dots`].
pub(crate) fn check_dots(count: usize) -> Result<(), SourceError> {
    Ok(Bounds::of_process().check_dots(count)?)
}
