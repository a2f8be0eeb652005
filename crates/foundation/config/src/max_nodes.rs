//! The maximum number of nodes in a flame graph, from the request and the limits of its tenants (docs/compatibility/query.md#limit-on-nodes).

use flamelake_model::StatusError;

/// A validated limit on the number of nodes in a flame graph. `None` means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaxNodes(pub Option<usize>);

impl MaxNodes {
    /// Validates the node limit of a request. A `requested` value of 0 selects `default`. If `max` is not 0, values above it and negative
    /// values are refused.
    pub fn check(requested: i64, default: i64, max: i64) -> Result<Self, StatusError> {
        let requested = if requested == 0 { default } else { requested };
        if max > 0 && requested > max {
            return Err(StatusError::invalid_argument(format!(
                "max flamegraph nodes limit {requested} is greater than allowed {max}"
            )));
        }
        if max > 0 && requested < 0 {
            return Err(StatusError::invalid_argument(format!(
                "max flamegraph nodes limit must be set (max allowed {max})"
            )));
        }
        Ok(Self::without_default_or_max(requested))
    }

    /// Uses the requested node limit without applying a default or a maximum. 0 and negative values mean unlimited.
    pub fn without_default_or_max(requested: i64) -> Self {
        Self(usize::try_from(requested).ok().filter(|nodes| *nodes > 0))
    }
}
