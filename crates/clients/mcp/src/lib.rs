//! Profiles for coding assistants: the tools of an MCP server, written once for both of its transports.
//!
//! Every tool asks the public query API through the trait `Api`, so tenants, tokens and limits hold as for any other query, and what the engine
//! computes is not computed here. This crate knows no role and no storage; it only reads. Text from profiles is data: it leaves this crate quoted,
//! inside a code block that it cannot end (`quote`).

mod api;
mod context;
mod inside;
mod remote;
mod queries;
mod times;
mod profiles;
mod selection;
mod quote;
mod link;
mod page;
mod places;
mod tools;
mod guide;
mod handler;
mod http;

pub use self::http::routes;
pub use context::Site;
pub use handler::serve_stdio;
