//! The requests and responses of `/api/v1/findings/receivers` and `/api/v1/findings/test-receivers`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the tenant's receivers have answered to a test message.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ReceiverTest {
    /// One entry for each receiver, or for each of its replicas.
    pub receivers: Vec<ReceiverAnswer>,
}

/// What one receiver has answered.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ReceiverAnswer {
    /// The receiver's name, with the number of the URL if it has several.
    pub receiver: String,
    pub is_accepted: bool,
    /// The status and the start of the body, or why there is no response.
    pub answer: String,
}

/// A receiver that a tenant sets for itself.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnReceiverRequest {
    /// The URL of a chat's webhook or of an Alertmanager. No response contains it. Empty: the receiver keeps its URL.
    #[serde(default)]
    pub url: String,
    /// `slack` or `alertmanager`. Empty: `alertmanager` if the URL ends with `/api/v2/alerts`, and otherwise `slack`.
    #[serde(default)]
    pub format: String,
    /// The kinds of findings to send. `harm` stands for all findings with harm. Empty: those that the webhook gets.
    #[serde(default)]
    pub kinds: Vec<String>,
}

/// Leaves out the URL, which is a secret.
impl std::fmt::Debug for OwnReceiverRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OwnReceiverRequest").field("kinds", &self.kinds).finish_non_exhaustive()
    }
}

/// The receivers that a tenant has set for itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct OwnReceiverList {
    /// The receivers, sorted by name.
    pub receivers: Vec<OwnReceiver>,
    /// The hosts that a receiver's URL may have. Empty: the operator allows none.
    pub allowed_hosts: Vec<String>,
    /// The values that a receiver's `kinds` may have.
    pub known_kinds: Vec<String>,
}

/// A receiver that a tenant has set, without its URL.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct OwnReceiver {
    pub name: String,
    /// `slack` or `alertmanager`.
    pub format: String,
    /// The kinds of findings that it gets. Empty: those that the webhook gets.
    pub kinds: Vec<String>,
    /// When it was last set, in Unix milliseconds.
    pub changed_at_ms: i64,
    /// The token or user that last set it. Empty if the server requires no tokens.
    pub changed_by: String,
    /// Why it gets no findings, for example because its host is no longer allowed. Empty if it is in use.
    pub problem: String,
}
