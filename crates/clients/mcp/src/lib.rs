//! Profiles for coding assistants: the tools of an MCP server, shared by its HTTP and stdio transports.
//!
//! Every tool uses the public query API through `flamelake_client`. Tenants, tokens and limits therefore apply as for any other query, and the
//! query engine's work is not repeated here. The crate only reads, and knows neither the roles nor the storage.
//!
//! Text from profiles is untrusted data. It is always quoted, and placed inside a code block that it cannot close (see `quote`).

mod error;
mod context;
mod local;
mod times;
mod profiles;
mod selection;
mod quote;
mod link;
mod destination;
mod page;
mod readings;
mod source_locations;
mod tools;
mod guide;
mod handler;
mod blocking;
mod http;

pub use self::http::routes;
pub use context::Site;
pub use handler::serve_stdio;
