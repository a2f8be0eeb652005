//! Fences the sender of a tenant's chat messages when the tenant moves to another querier (docs/design/life.md#one-writer).

use flamelake_model::SECOND_MS;
use serde::{Deserialize, Serialize};

/// The previous owner may have been posting when it was fenced. This time outlasts its request, and the storing of its receipt.
const HANDOVER_MS: i64 = 30 * SECOND_MS;

/// The querier that has last taken over a tenant's findings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Owner {
    /// Its name in the ring. A restarted process keeps its name, and need not wait for its dead predecessor.
    pub(crate) name: String,
    /// When it took over from another querier.
    #[serde(skip_serializing_if = "Option::is_none")]
    handover_ms: Option<i64>,
}

impl Owner {
    pub(super) fn succeed(previous: Option<&Self>, name: &str, now_ms: i64) -> Self {
        Self { name: name.to_owned(), handover_ms: previous.map(|_| now_ms) }
    }

    /// Whether the querier of this `name` may post to a chat.
    pub(crate) fn admits(&self, name: &str, now_ms: i64) -> bool {
        // A clock that was far ahead must not block the chat.
        self.name == name && self.handover_ms.is_none_or(|at_ms| (now_ms - at_ms).abs() >= HANDOVER_MS)
    }
}
