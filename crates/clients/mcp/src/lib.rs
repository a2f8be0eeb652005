//! An MCP server that gives coding assistants access to profiles. Its HTTP and stdio transports share the same tools.
//!
//! Every tool uses the public query API through `flamelake_client`, so tenants, tokens and limits apply as for any
//! other query. The crate only reads, and does not depend on the server's roles or storage.
//!
//! Text from profiles is untrusted data. It is always quoted, and placed inside a code block that it cannot close (see
//! `quote`).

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

pub use self::http::build_mcp_routes;
pub use context::McpToolSettings;
pub use handler::serve_mcp_on_stdio;
