//! The response of `POST /api/v1/findings/test-receivers`.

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
