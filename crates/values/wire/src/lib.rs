//! The requests and responses of Flamelake's own HTTP API, which servers and clients share. The types for reports on profiles, for
//! comparisons and for findings are in the crates `flamelake_readings`, `flamelake_comparison` and `flamelake_detection`.
//!
//! The OpenAPI document, the manual's API page and the web UI's types are generated from these crates, including their doc comments (`make
//! docs`). A client may talk to an older server, so a new field of a response needs a default.
#![expect(missing_docs, reason = "a comment that repeats the name of a field would only lengthen the manual")]

pub mod parameters;
pub mod moment;
pub mod request_id;
pub mod compare;
pub mod functions;
pub mod pushes;
pub mod deletes;
pub mod receivers;
pub mod alerts;
pub mod admin;
pub mod billing;
pub mod cluster;
pub mod queries;
pub mod response;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The JSON body of an error response from the HTTP API.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServerError")]
pub struct ApiErrorBody {
    /// The code of the Connect protocol, such as `invalid_argument`.
    pub code: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}
