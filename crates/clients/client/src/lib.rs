//! The client of Flamelake's public API, used by the commands, the MCP tools, the canary and self-profiling.
//!
//! [`Client`] sends single requests. [`push`] and [`query`] build on it. The crate prints nothing, and does not depend
//! on the server's roles or storage.

mod options;
mod error;
mod redirects;
mod http;
mod retry;
pub mod push;
pub mod query;
pub mod functions;
pub mod function_name;
pub mod readings;
pub mod compare;
pub mod findings;
mod receivers;
pub mod overview;
pub mod refusals;
pub mod selector;

pub use error::{CallError, InvalidQueryError};
pub use http::{Client, has_json_content_type};
pub use options::ClientOptions;
pub use retry::retry_transient;
