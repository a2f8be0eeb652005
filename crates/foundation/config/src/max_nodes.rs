//! The maximum number of nodes in a flame graph, from the request and the limits of its tenants
//! (docs/compatibility/query.md#limit-on-nodes).

use flamelake_model::StatusError;

/// A validated limit on the number of nodes in a flame graph. `None` means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlameGraphNodeLimit(pub Option<usize>);

impl FlameGraphNodeLimit {
    /// Validates the node limit of a request. If `requested_nodes` is 0, `default_nodes` applies. If `max_nodes` is not 0, values above it
    /// and negative values are refused.
    pub fn from_requested_limit(requested_nodes: i64, default_nodes: i64, max_nodes: i64) -> Result<Self, StatusError> {
        let requested_nodes = if requested_nodes == 0 { default_nodes } else { requested_nodes };
        if max_nodes > 0 && requested_nodes > max_nodes {
            return Err(StatusError::invalid_argument(format!(
                "max flamegraph nodes limit {requested_nodes} is greater than allowed {max_nodes}"
            )));
        }
        if max_nodes > 0 && requested_nodes < 0 {
            return Err(StatusError::invalid_argument(format!(
                "max flamegraph nodes limit must be set (max allowed {max_nodes})"
            )));
        }
        Ok(Self::unlimited_unless_positive(requested_nodes))
    }

    /// Uses the requested node limit without applying a default or a maximum. 0 and negative values mean unlimited.
    pub fn unlimited_unless_positive(requested_nodes: i64) -> Self {
        Self(usize::try_from(requested_nodes).ok().filter(|nodes| *nodes > 0))
    }
}
