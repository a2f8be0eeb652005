//! The maximum number of nodes in a flame graph, from the request and the limits of its tenants (docs/compatibility/query.md#limit-on-nodes).

use flamelake_model::StatusError;

/// A checked `max_nodes`; `None` = unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaxNodes(pub Option<usize>);

impl MaxNodes {
    /// `asked` = 0 selects `default`. If `max` is not 0, values above it and negative values are refused.
    pub fn check(asked: i64, default: i64, max: i64) -> Result<Self, StatusError> {
        let asked = if asked == 0 { default } else { asked };
        if max > 0 && asked > max {
            return Err(StatusError::invalid_argument(format!(
                "max flamegraph nodes limit {asked} is greater than allowed {max}"
            )));
        }
        if max > 0 && asked < 0 {
            return Err(StatusError::invalid_argument(format!(
                "max flamegraph nodes limit must be set (max allowed {max})"
            )));
        }
        Ok(Self::as_given(asked))
    }

    /// Without default and cap: 0 and less are unlimited.
    pub fn as_given(asked: i64) -> Self {
        Self(usize::try_from(asked).ok().filter(|nodes| *nodes > 0))
    }
}
